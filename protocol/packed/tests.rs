use std::{collections::BTreeMap, fmt::Debug, net::SocketAddr};

use proptest::prelude::*;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::json;

use super::*;
use crate::{
    value::{Date, Function, Object, Reference},
    wire::{self, Limits},
};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Integer(i64),
    Float(f64),
    Address(SocketAddr),
    Bytes(Vec<u8>),
    Nothing,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Tagged {
    Unit,
    Fields { bytes: Vec<u8>, unit: () },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Shape {
    Unit,
    Newtype(Box<Shape>),
    Tuple(i128, u128, char),
    Struct {
        float: f32,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        text: Option<String>,
        #[serde(flatten)]
        rest: BTreeMap<String, Untagged>,
    },
    List(Vec<Shape>),
    Keys(BTreeMap<u128, bool>, BTreeMap<i128, [u8; 2]>),
    Tagged(Tagged),
}

fn shapes() -> impl Strategy<Value = Shape> {
    use proptest::collection::{btree_map, vec};
    let untagged = prop_oneof![
        any::<i64>().prop_map(Untagged::Integer),
        prop_oneof![any::<f64>(), Just(2.0), Just(-0.0), Just(f64::INFINITY)].prop_map(Untagged::Float),
        any::<([u8; 4], u16)>().prop_map(|address| Untagged::Address(address.into())),
        vec(any::<u8>(), 0..40).prop_map(Untagged::Bytes),
        Just(Untagged::Nothing),
    ];
    let leaf = prop_oneof![
        Just(Shape::Unit),
        any::<(i128, u128, char)>().prop_map(|(signed, unsigned, letter)| Shape::Tuple(signed, unsigned, letter)),
        (any::<f32>(), any::<Option<String>>(), btree_map("[0-9x]{1,3}", untagged, 0..4))
            .prop_map(|(float, text, rest)| Shape::Struct { float, text, rest }),
        (btree_map(any::<u128>(), any::<bool>(), 0..3), btree_map(any::<i128>(), any::<[u8; 2]>(), 0..3))
            .prop_map(|(unsigned, signed)| Shape::Keys(unsigned, signed)),
        vec(any::<u8>(), 0..300).prop_map(|bytes| Shape::Tagged(Tagged::Fields { bytes, unit: () })),
        Just(Shape::Tagged(Tagged::Unit)),
    ];
    leaf.prop_recursive(3, 12, 30, |inner| {
        prop_oneof![
            inner.clone().prop_map(|shape| Shape::Newtype(Box::new(shape))),
            vec(inner, 0..4).prop_map(Shape::List)
        ]
    })
}

/// Compares as text, which tells -0 from 0 and lets NaN equal itself.
fn survives<T: Serialize + DeserializeOwned + Debug>(message: &T) {
    let read: T = Packed::new(message).unwrap().read().unwrap();
    assert_eq!(format!("{read:?}"), format!("{message:?}"));
}

proptest! {
    #![proptest_config(crate::properties::seeded(256))]

    #[test]
    fn typed_values_arrive_unchanged(shape in shapes()) {
        survives(&shape);
    }

    #[test]
    fn a_receiver_of_values_gets_what_it_would_get_without_a_link(shape in shapes()) {
        prop_assert_eq!(Packed::new(&shape)?.to_value()?, Value::from_serialize(&shape)?);
    }

    #[test]
    fn a_message_that_is_cut_off_is_refused(shape in shapes(), at in any::<prop::sample::Index>()) {
        let bytes = Bytes::from(Packed::new(&shape)?);
        let cut = Packed::from(bytes.slice(..at.index(bytes.len())));
        prop_assert!(cut.read::<Shape>().is_err() && cut.to_value().is_err());
    }
}

#[test]
fn integers_and_lengths_are_read_at_the_bounds_of_each_head() {
    for number in [0, 23, 24, 255, 256, 65_535, 65_536, u32::MAX.into(), u64::from(u32::MAX) + 1] {
        survives(&(number, -(number as i64), vec![true; number.min(65_536) as usize]));
        let bytes = Bytes::from(Packed::new(&number).unwrap());
        assert!(Packed::from(bytes.slice(..bytes.len() - 1)).read::<u64>().is_err(), "{number}");
        assert_eq!(Packed::from(bytes).read::<u8>().ok(), u8::try_from(number).ok());
    }
}

#[test]
fn numbers_keep_their_kind_and_sign() {
    survives(&(-0.0, f64::NAN, f32::NEG_INFINITY, json!([2.0, 2, -2, u64::MAX]), Untagged::Float(2.0)));
}

#[test]
#[expect(clippy::option_option, reason = "these are tested")]
fn options_in_options_and_keys_of_any_type_arrive_unchanged() {
    #[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    struct Mark;
    #[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    enum Place {
        Home,
        Cell { row: u8 },
    }
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Buffered {
        Patch { name: Option<Option<String>>, cells: BTreeMap<(u8, u8), u8> },
    }
    survives(&[None, Some(None), Some(Some(None)), Some(Some(Some(()))), None]);
    survives(&(Some(Mark), Some(json!(null)), Some(Value::Null), Some(Some(0))));
    survives(&BTreeMap::from([((1, "a".to_owned()), Some(())), ((2, String::new()), None)]));
    survives(&BTreeMap::from([(Place::Home, 1), (Place::Cell { row: 2 }, 2)]));
    survives(&BTreeMap::from([(None, vec![1_u8]), (Some(7), vec![])]));
    survives(&BTreeMap::from([(vec![1_u8, 2], Mark), (vec![], Mark)]));
    survives(&Buffered::Patch { name: Some(None), cells: [((1, 2), 3)].into() });
}

#[test]
#[expect(clippy::option_option, reason = "these are tested")]
fn a_field_that_tells_absent_from_null_by_itself_is_read_beside_plain_options() {
    fn present<'de, D: serde::Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
        T::deserialize(deserializer).map(Some)
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct Patch {
        #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
        age: Option<Option<u8>>,
    }
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Buffered {
        Patch(Patch),
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct AnyPatch(#[serde(deserialize_with = "present")] Option<Option<serde_json::Value>>);
    survives(&AnyPatch(Some(None)));
    let patches = [None, Some(None), Some(Some(1))].map(|age| Patch { age });
    survives(&(Some(None::<u8>), patches, Some(None::<u8>)));
    survives(&Buffered::Patch(Patch { age: Some(None) }));
    assert_eq!(Packed::new(&Some(None::<u8>)).unwrap().read::<Option<u8>>(), Ok(None));
}

#[test]
fn values_and_stored_values_have_only_what_json_has() {
    assert_eq!(Packed::new(&Some(Some(()))).unwrap().to_value(), Ok(Value::Null));
    assert_eq!(Packed::stored(&Some(Some(()))).unwrap().bytes(), [0xf6]);
    let cells = BTreeMap::from([((1, 2), 3)]);
    let why = Value::from_serialize(&cells).unwrap_err();
    assert_eq!(Packed::stored(&cells), Err(why.clone()));
    assert_eq!(Packed::new(&cells).unwrap().to_value(), Err(why));
}

#[test]
fn a_byte_takes_a_byte() {
    let bytes = vec![200_u8; 2_000_000];
    let packed = Packed::new(&bytes).unwrap();
    assert_eq!(packed.bytes().len(), bytes.len() + 5);
    assert!(packed.read::<Vec<u8>>().unwrap() == bytes);
}

#[test]
fn values_inside_a_type_stay_what_they_are() {
    let cycle = Value::from(Object::from_iter([("self", Reference::ancestor(1))]));
    let message = (cycle, Some(Function::new("() => 1")), Date::INVALID, Value::Undefined);
    survives(&message);
    assert!(Packed::new(&message).unwrap().may_embed_values());
    assert!(Packed::new(&"() => 1").unwrap().read::<Function>().is_err(), "text does not become code");
}

#[test]
fn versions_can_differ_by_optional_fields() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Old {
        id: u32,
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct New {
        added: Option<(Vec<u8>, Value)>,
        id: u64,
    }
    let new = New { added: Some((vec![1], Value::Undefined)), id: 7 };
    assert_eq!(Packed::new(&new).unwrap().read::<Old>().unwrap(), Old { id: 7 });
    assert_eq!(Packed::new(&Old { id: 7 }).unwrap().read::<New>().unwrap(), New { added: None, id: 7 });
}

#[test]
fn errors_name_the_field_as_they_do_for_values() {
    type Rows = BTreeMap<String, Vec<(u8, u8)>>;
    for wrong in [json!({"rows": [[1, 2], [1, "two"]]}), json!({"rows": [[1, 2], [1, 2, 3]]})] {
        let why = Packed::new(&wrong).unwrap().read::<Rows>().unwrap_err();
        assert!(why.to_string().contains("rows[1]"), "{why}");
        assert_eq!(why, Value::from_json(wrong).deserialize::<Rows>().unwrap_err());
    }
}

#[test]
fn reading_is_bounded_in_depth_and_in_values() {
    let why = |bytes: Vec<u8>| Packed::from(Bytes::from(bytes)).read::<serde_json::Value>().unwrap_err().to_string();
    assert!(why(vec![0x81; 100_000]).contains("128 levels"));
    assert!(why(write::SOME_OPTION.repeat(100_000)).contains("end too early"));
    assert!(why([vec![0x9f], vec![0xf6; 1_000_001], vec![0xff]].concat()).contains("1000000 values"));
    assert!(why(vec![0x9b, 0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]).contains("end too early"));
}

#[test]
fn a_result_is_read_whether_or_not_both_ends_have_a_result_type() {
    let packed = |result: Result<u8, String>| Packed::of_result(&result);
    assert_eq!(read_result::<u8>(packed(Ok(1))), Ok(1));
    assert_eq!(read_result::<Result<u8, String>>(Packed::of_result(&1)), Ok(Ok(1)));
    assert_eq!(read_result::<Result<u8, String>>(packed(Err("no".into()))), Ok(Err("no".into())));
    assert_eq!(read_result::<u8>(packed(Err("no".into()))).unwrap_err().kind, ErrorKind::ActorError);
    assert_eq!(read_result::<()>(Ok(Packed::NOTHING)), Ok(()));
}

#[test]
fn plain_json_carries_large_integers_bytes_and_negative_zero() {
    let text = br#"[9007199254740993, -9007199254740993, 1000000000000000000, {"$bytes": "AQID"}, -0.0]"#;
    let value = wire::decode_plain(text, &Limits::default()).unwrap();
    let read: (u64, i64, u64, Vec<u8>, f64) = value.deserialize().unwrap();
    assert_eq!(format!("{read:?}"), "(9007199254740993, -9007199254740993, 1000000000000000000, [1, 2, 3], -0.0)");
}

#[test]
fn raw_json_and_short_floats_keep_their_digits() {
    #[derive(Serialize, Deserialize)]
    struct Purchase {
        price: f32,
        details: Box<serde_json::value::RawValue>,
    }
    const JSON: &str = r#"{"price":19.99,"details":{"id":1234567890123456789,"wide":123456789012345678901234567890}}"#;
    let from_client = wire::decode_plain(JSON.as_bytes(), &Limits::default()).unwrap();
    let from_node = Packed::new(&serde_json::from_str::<Purchase>(JSON).unwrap()).unwrap();
    let orders: [Purchase; 3] = [
        from_client.clone().deserialize().unwrap(),
        Packed::new(&from_client).unwrap().read().unwrap(),
        from_node.read().unwrap(),
    ];
    for order in orders {
        assert_eq!(serde_json::to_string(&order).unwrap(), JSON);
        for answer in [Value::from_serialize(&order).unwrap(), Packed::new(&order).unwrap().to_value().unwrap()] {
            assert_eq!(wire::encode_plain_within(&answer, 1_000).unwrap(), JSON);
        }
    }
}

#[test]
fn the_fields_of_a_struct_are_read_in_any_order_and_beside_similar_names() {
    #[derive(Debug, PartialEq, serde::Deserialize)]
    struct Point {
        x: u8,
        xy: u8,
    }
    #[derive(serde::Serialize)]
    struct Later {
        xy: u8,
        xz: u8,
        x: u8,
    }
    assert_eq!(Packed::new(&Later { xy: 1, xz: 2, x: 3 }).unwrap().read(), Ok(Point { x: 3, xy: 1 }));
}
