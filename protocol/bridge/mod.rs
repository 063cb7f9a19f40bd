//! The bridges from values to other forms: to the types of a service by serde, and to plain JSON.
//!
//! The methods are those of [`Value`](crate::value::Value); see the module [`value`](crate::value).

pub(crate) mod de;
mod json;
pub(crate) mod native;
pub(crate) mod passage;
pub(crate) mod precision;
pub(crate) mod ser;

#[cfg(test)]
mod tests;
