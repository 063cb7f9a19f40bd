//! The JSON of a message, in which hash maps and hash sets are sorted. The id of an awaited call follows from it.
//!
//! All else is as `serde_json` writes it, and has to stay so, because stored rows remember these ids.

use serde::{Serialize, Serializer, ser};
use serde_json::{Error, Result, to_string};

pub(crate) fn sorted_json(value: &(impl Serialize + ?Sized)) -> Result<String> {
    value.serialize(Sorted)
}

struct Sorted;

/// An array or an object that is being written.
struct Items {
    texts: Vec<String>,
    brackets: [char; 2],
    is_sorted: bool,
    variant: Option<&'static str>,
}

const ARRAY: [char; 2] = ['[', ']'];
const OBJECT: [char; 2] = ['{', '}'];

impl Items {
    fn new(brackets: [char; 2], variant: Option<&'static str>) -> Items {
        Items { texts: Vec::new(), brackets, is_sorted: false, variant }
    }

    /// Serde tells a hash set from a list by nothing but the name of its type.
    fn of<C>(brackets: [char; 2]) -> Items {
        let is_sorted = std::any::type_name::<C>().split('<').next().is_some_and(|name| name.contains("Hash"));
        Items { is_sorted, ..Items::new(brackets, None) }
    }

    fn push(&mut self, value: &(impl Serialize + ?Sized)) -> Result<()> {
        sorted_json(value).map(|text| self.texts.push(text))
    }

    fn push_key(&mut self, key: &(impl Serialize + ?Sized)) -> Result<()> {
        let key = sorted_json(key)?;
        self.texts.push(if key.starts_with('"') { format!("{key}:") } else { format!("\"{key}\":") });
        Ok(())
    }

    fn push_value(&mut self, value: &(impl Serialize + ?Sized)) -> Result<()> {
        sorted_json(value).map(|text| {
            if let Some(key) = self.texts.last_mut() {
                key.push_str(&text);
            }
        })
    }

    fn finish(mut self) -> Result<String> {
        if self.is_sorted {
            self.texts.sort_unstable();
        }
        let text = format!("{}{}{}", self.brackets[0], self.texts.join(","), self.brackets[1]);
        self.variant.map_or(Ok(text.clone()), |variant| tagged(variant, &text))
    }
}

fn tagged(variant: &str, text: &str) -> Result<String> {
    Ok(format!("{{{}:{text}}}", to_string(variant)?))
}

macro_rules! plain {
    ($($method:ident: $type:ty),*) => {
        $(fn $method(self, value: $type) -> Result<String> { to_string(&value) })*
    };
}

impl Serializer for Sorted {
    type Ok = String;
    type Error = Error;
    type SerializeSeq = Items;
    type SerializeTuple = Items;
    type SerializeTupleStruct = Items;
    type SerializeTupleVariant = Items;
    type SerializeMap = Items;
    type SerializeStruct = Items;
    type SerializeStructVariant = Items;

    plain!(serialize_bool: bool, serialize_char: char, serialize_str: &str, serialize_bytes: &[u8]);
    plain!(serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64, serialize_i128: i128);
    plain!(serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64, serialize_u128: u128);
    plain!(serialize_f32: f32, serialize_f64: f64);

    fn serialize_unit(self) -> Result<String> {
        to_string(&())
    }

    fn serialize_none(self) -> Result<String> {
        to_string(&())
    }

    fn serialize_unit_struct(self, _: &str) -> Result<String> {
        to_string(&())
    }

    fn serialize_unit_variant(self, _: &str, _: u32, variant: &str) -> Result<String> {
        to_string(variant)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<String> {
        sorted_json(value)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Result<String> {
        sorted_json(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, _: &str, _: u32, tag: &str, value: &T) -> Result<String> {
        tagged(tag, &sorted_json(value)?)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Items> {
        Ok(Items::new(ARRAY, None))
    }

    fn serialize_tuple(self, _: usize) -> Result<Items> {
        Ok(Items::new(ARRAY, None))
    }

    fn serialize_tuple_struct(self, _: &str, _: usize) -> Result<Items> {
        Ok(Items::new(ARRAY, None))
    }

    fn serialize_tuple_variant(self, _: &str, _: u32, variant: &'static str, _: usize) -> Result<Items> {
        Ok(Items::new(ARRAY, Some(variant)))
    }

    /// This is a struct with flattened fields, which may be hash maps, or a map that does not say its type.
    fn serialize_map(self, _: Option<usize>) -> Result<Items> {
        Ok(Items { is_sorted: true, ..Items::new(OBJECT, None) })
    }

    fn serialize_struct(self, _: &str, _: usize) -> Result<Items> {
        Ok(Items::new(OBJECT, None))
    }

    fn serialize_struct_variant(self, _: &str, _: u32, variant: &'static str, _: usize) -> Result<Items> {
        Ok(Items::new(OBJECT, Some(variant)))
    }

    fn collect_seq<C: IntoIterator<Item: Serialize>>(self, values: C) -> Result<String> {
        let mut items = Items::of::<C>(ARRAY);
        values.into_iter().try_for_each(|value| items.push(&value))?;
        items.finish()
    }

    fn collect_map<K: Serialize, V: Serialize, C: IntoIterator<Item = (K, V)>>(self, entries: C) -> Result<String> {
        let mut items = Items::of::<C>(OBJECT);
        entries
            .into_iter()
            .try_for_each(|(key, value)| items.push_key(&key).and_then(|()| items.push_value(&value)))?;
        items.finish()
    }
}

macro_rules! items {
    ($name:ident: $(fn $method:ident($items:ident, $([$key:ident],)? $value:ident) $body:block)*) => {
        impl ser::$name for Items {
            type Ok = String;
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($key: &'static str,)? $value: &T) -> Result<()> {
                let $items = self;
                $body
            })*

            fn end(self) -> Result<String> {
                self.finish()
            }
        }
    };
}

items!(SerializeSeq: fn serialize_element(items, value) { items.push(value) });
items!(SerializeTuple: fn serialize_element(items, value) { items.push(value) });
items!(SerializeTupleStruct: fn serialize_field(items, value) { items.push(value) });
items!(SerializeTupleVariant: fn serialize_field(items, value) { items.push(value) });
items!(SerializeMap: fn serialize_key(items, key) { items.push_key(key) } fn serialize_value(items, value) { items.push_value(value) });
items!(SerializeStruct: fn serialize_field(items, [key], value) { items.push_key(key).and_then(|()| items.push_value(value)) });
items!(SerializeStructVariant: fn serialize_field(items, [key], value) { items.push_key(key).and_then(|()| items.push_value(value)) });

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, HashMap, HashSet};

    use super::*;

    #[derive(Serialize)]
    enum Order {
        Empty,
        Pair(u8, f32),
        Named { zone: Option<String>, counts: BTreeMap<u32, Vec<i128>>, inner: std::result::Result<(), char> },
    }

    #[derive(Serialize)]
    struct Unordered {
        map: HashMap<u32, HashSet<u32>>,
        #[serde(flatten)]
        more: HashMap<String, u32>,
    }

    #[test]
    fn a_message_without_hash_maps_has_the_text_that_serde_json_writes() {
        let counts = BTreeMap::from([(2, vec![3, 1]), (10, vec![])]);
        let orders =
            [Order::Empty, Order::Pair(1, 0.1), Order::Named { zone: Some("\"é".into()), counts, inner: Err('x') }];
        assert_eq!(sorted_json(&orders).unwrap(), to_string(&orders).unwrap());
    }

    #[test]
    fn equal_hash_maps_and_sets_have_the_same_text() {
        let make = || Unordered {
            map: (0..20).map(|key| (key, (0..20).collect())).collect(),
            more: (0..20).map(|key| (key.to_string(), key)).collect(),
        };
        assert_ne!(to_string(&make()).unwrap(), to_string(&make()).unwrap());
        assert_eq!(sorted_json(&make()).unwrap(), sorted_json(&make()).unwrap());
    }
}
