//! The result of an actor as a reply, and a reply as the result of an actor.
//!
//! ```text
//! the actor's result    on the wire                                     the caller in Rust     the callback in JavaScript
//! value                 [null, value]                                   Ok(value)              (null, value)
//! Ok(value)             [null, value]                                   Ok(Ok(value))          (null, value)
//! Err(error)            [ActorError { message, cause: error }, null]    Ok(Err(error))         (error, null)
//! none, it panicked     [Crashed { message }, null]                     Err(CallError)         (error, null)
//! ```
//!
//! serde tells a `Result` from other types by its name and its variants, so actors need no other trait.

use std::fmt;

use serde::{
    Serialize,
    de::{self, DeserializeOwned, Deserializer, Visitor},
    forward_to_deserialize_any,
};

use super::{Answer, CallError, ErrorKind, Reply};
use crate::{
    value::{Object, Value},
    wire,
};

/// The length of the longest error that is quoted in a message, in bytes.
const QUOTED: usize = 512;

/// Returns the reply of an actor whose result this is.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::{ErrorKind, Value, protocol::call::reply_from_result};
/// let answer = reply_from_result(&Ok::<u32, String>(3)).unwrap();
/// assert_eq!(answer.into_value(), Value::from(3));
/// let error = reply_from_result(&Err::<u32, _>("out of stock".to_owned())).unwrap_err();
/// assert_eq!((error.kind, error.message.as_str()), (ErrorKind::ActorError, "out of stock"));
/// ```
///
/// # Errors
/// [`ErrorKind::ActorError`] with the error, if the result is one, and [`ErrorKind::BadAnswer`] if the result has no form on the
/// wire.
pub fn reply_from_result<R: Serialize + DeserializeOwned>(result: &R) -> Reply {
    let value = Value::from_serialize(result).map_err(|why| CallError::from(why).of_handler())?;
    if !is_result::<R>() {
        return Ok(Answer::Value(value));
    }
    match value {
        Value::Object(mut variant) => match variant.remove("Ok") {
            Some(value) => Ok(Answer::Value(value)),
            None => Err(actor_error(variant.remove("Err").unwrap_or_default())),
        },
        // serde writes no result like this
        other => Ok(Answer::Value(other)),
    }
}

fn actor_error(error: Value) -> CallError {
    let message = match error.as_str() {
        Some(text) => text.to_owned(),
        None => wire::encode_plain_within(&error, QUOTED).unwrap_or_else(|_| "the actor returned an error".to_owned()),
    };
    CallError::new(ErrorKind::ActorError, message).caused_by(error)
}

/// Reads the result of an actor from its reply.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::protocol::call::{reply_from_result, result_from_reply};
/// for result in [Ok(3), Err("out of stock".to_owned())] {
///     let reply = reply_from_result::<Result<u32, String>>(&result);
///     assert_eq!(result_from_reply::<Result<u32, String>>(reply)?, result);
/// }
/// # Ok::<(), chinwag_protocol::call::CallError>(())
/// ```
///
/// # Errors
/// The error of the call, unless it is one that the actor returned and that `R` can hold. [`ErrorKind::BadAnswer`] if the reply is
/// of another type.
pub fn result_from_reply<R: DeserializeOwned>(reply: Reply) -> Result<R, CallError> {
    let variant = |name: &str, value: Value| Value::Object([(name, value)].into_iter().collect::<Object>());
    let value = match reply {
        Ok(answer) if is_result::<R>() => variant("Ok", answer.into_value()),
        Ok(answer) => answer.into_value(),
        Err(error) if error.kind == ErrorKind::ActorError && is_result::<R>() => variant("Err", error.cause),
        Err(error) => return Err(error),
    };
    value.deserialize().map_err(|why| CallError::new(ErrorKind::BadAnswer, format!("the actor's result: {why}")))
}

/// Returns whether a type is a `Result`.
pub(crate) fn is_result<R: DeserializeOwned>() -> bool {
    matches!(R::deserialize(TypeProbe), Err(Found::Result))
}

/// A deserializer that only finds out what type it is asked for.
struct TypeProbe;

#[derive(Debug)]
enum Found {
    Result,
    Other,
}

impl fmt::Display for Found {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the type is known")
    }
}

impl std::error::Error for Found {}

impl de::Error for Found {
    fn custom<T: fmt::Display>(_: T) -> Found {
        Found::Other
    }
}

impl<'de> Deserializer<'de> for TypeProbe {
    type Error = Found;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Found> {
        Err(Found::Other)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        _: V,
    ) -> Result<V::Value, Found> {
        Err(if name == "Result" && variants == ["Ok", "Err"] { Found::Result } else { Found::Other })
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;

    use super::*;

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct OutOfStock {
        left: u32,
    }

    /// A type of a user that only looks like a result.
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    enum ResultLookalike {
        Ok(u32),
        Err(u32),
    }

    fn passes<R: Clone + PartialEq + fmt::Debug + Serialize + DeserializeOwned>(result: R) {
        assert_eq!(result_from_reply::<R>(reply_from_result(&result)), Ok(result));
    }

    #[test]
    fn results_of_all_types_reach_the_caller_unchanged() {
        passes(());
        passes(Some(3));
        passes(None::<u32>);
        passes(vec!["a".to_owned()]);
        passes(BTreeMap::from([("Ok".to_owned(), 1)]));
        passes(Ok::<(), OutOfStock>(()));
        passes(Ok::<Option<u32>, String>(None));
        passes(Err::<Option<u32>, Option<u32>>(None));
        passes(Ok::<Result<u32, u32>, u32>(Err(1)));
        passes(Err::<u32, _>(CallError::other("no connection to the database")));
        passes(ResultLookalike::Ok(3));
        let looks_like_an_error = reply_from_result(&ResultLookalike::Err(3)).unwrap().into_value();
        assert_eq!(looks_like_an_error.get("Err"), Some(&Value::from(3)));
    }

    #[test]
    fn the_error_of_an_actor_is_the_error_of_the_call() {
        let error = reply_from_result(&Err::<u32, _>(OutOfStock { left: 2 })).unwrap_err();
        assert_eq!((error.kind.clone(), error.message.as_str()), (ErrorKind::ActorError, r#"{"left":2}"#));
        assert_eq!(error.cause.get("left"), Some(&Value::from(2)));
        // a caller that expects no result gets the error of the call
        assert_eq!(result_from_reply::<u32>(Err(error.clone())), Err(error));
        let long = "x".repeat(2 * QUOTED);
        let error = reply_from_result(&Err::<(), _>(vec![long.clone()])).unwrap_err();
        assert!(error.message.len() < QUOTED && error.cause == Value::from(vec![Value::from(long)]));
    }

    #[test]
    fn a_reply_of_another_type_names_the_problem() {
        let reply = Ok(Answer::Value(Value::from("three")));
        let error = result_from_reply::<Result<u32, OutOfStock>>(reply).unwrap_err();
        assert_eq!(error.kind, ErrorKind::BadAnswer);
        assert!(error.message.contains("expected u32, found string \"three\""), "{error}");
        let failed = CallError::new(ErrorKind::Busy, "too many calls");
        assert_eq!(result_from_reply::<Result<u32, OutOfStock>>(Err(failed.clone())), Err(failed));
    }
}
