//! Numbers as serde_json passes them if some crate of the program has turned on its feature `arbitrary_precision`.

/// The name of the struct, and of its one field, in which serde_json passes the text of a number.
pub(crate) const NUMBER: &str = "$serde_json::private::Number";

/// Returns whether the first key of a map shows that serde_json passes a number as its text.
pub(crate) fn is_number_key(key: &str) -> bool {
    key == NUMBER && serde_json::Number::from_u128(u128::MAX).is_some()
}

/// Reads the text of such a number.
pub(crate) fn float_of<E: serde::de::Error>(text: &str) -> Result<f64, E> {
    text.parse().ok().filter(|number: &f64| number.is_finite()).ok_or_else(|| E::custom("number out of range"))
}
