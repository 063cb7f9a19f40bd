//! Any dependency of an application can turn on features of serde_json. Numbers and objects stay the same with them.
#![cfg(test)]

use chinwag_protocol::{
    packed::Packed,
    value::{Limits, Value},
    wire::decode_plain,
};

fn plain(text: &str) -> Option<Value> {
    decode_plain(text.as_bytes(), &Limits::default()).ok()
}

#[test]
fn a_number_in_plain_json_is_a_number() {
    for (text, number) in [("1.5", 1.5), ("-0", -0.0), ("1e3", 1_000.0), ("0.10", 0.1), ("7", 7.0)] {
        assert_eq!(plain(text), Some(Value::Number(number)), "{text}");
        assert_eq!(serde_json::from_str::<Value>(text).unwrap(), Value::Number(number), "{text}");
    }
    let wide = plain("[1.5, 1e30, 340282366920938463463374607431768211455]").unwrap();
    assert_eq!(wide.deserialize::<(f64, f64, u128)>().unwrap(), (1.5, 1e30, u128::MAX));
    assert_eq!(plain("1e999"), None);
}

#[test]
fn a_value_of_serde_json_travels_as_it_would_without_the_features() {
    let json = serde_json::json!({"list": [1.5, 2.0, -3, u64::MAX]});
    let expected = Packed::new(&std::collections::BTreeMap::from([("list", (1.5, 2.0, -3, u64::MAX))])).unwrap();
    let packed = Packed::new(&json).unwrap();
    assert_eq!(packed.bytes(), expected.bytes());
    assert_eq!(packed.read::<serde_json::Value>().unwrap(), json);
    assert_eq!(Value::from_serialize(&json).ok(), plain(&json.to_string()));
    assert_eq!(plain("[1.5]").unwrap().to_json().unwrap(), serde_json::json!([1.5]));
}
