//! Converts values to JavaScript values and back.
//!
//! Both directions preserve shared and cyclic structure: a reference becomes the object that it refers to, and an
//! object that occurs a second time becomes a reference.
//!
//! # What is sent of an object
//!
//! Its own enumerable properties, as the JavaScript reference sends them, of an instance of a class as well. Reading them
//! runs no code of the caller. A getter and a `Proxy` are therefore errors (the reference calls getters, and the traps of a
//! proxy). So are a `Map`, a `Set`, a `RegExp` and the other objects whose content is not in their properties, and symbols: the
//! reference sends them as `{}`, or breaks. The error names the path to the value, such as `[0].items.index`, and what to send
//! instead.

mod to_js;
mod to_value;

pub(super) use to_js::{define, original_number, text_into_js, to_js};
pub(super) use to_value::to_value;
