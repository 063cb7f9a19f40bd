//! Why a call failed, and whether it was run.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::ErrorCode;
use crate::{
    identity::{AddrError, NameError},
    value::{ConversionError, ErrorValue, Object, Value},
    wire::EncodeError,
};

/// Why a call failed.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::{CallError, ErrorKind, Performed};
///
/// let error = CallError::new(ErrorKind::DeadlineExceeded, "browncs.status.get did not answer in time");
/// assert_eq!(error.to_string(), "browncs.status.get did not answer in time");
/// assert_eq!(error.kind.name(), "DeadlineExceeded");
/// assert_eq!(error.kind.performed(), Performed::Unknown);
/// ```
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct CallError {
    /// The kind of failure.
    pub kind: ErrorKind,
    /// The description for people. It quotes what was refused.
    pub message: String,
    /// Further data about the failure, most often `undefined`.
    pub cause: Value,
    /// How JavaScript shows what was thrown, with the place in the code, if a script of this node threw it. Not sent.
    pub shown: Option<Box<str>>,
    /// Whether the error has left a handler, although its kind is one of a refusal or of a missing answer.
    has_run: bool,
}

/// Two errors are equal if their kinds, messages and causes are.
impl PartialEq for CallError {
    fn eq(&self, other: &CallError) -> bool {
        (&self.kind, &self.message, &self.cause) == (&other.kind, &other.message, &other.cause)
    }
}

/// The kind of a failure. On the wire it is the error's `name`. [`performed`](ErrorKind::performed) says what each
/// means for the call.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::{CallError, ErrorKind, Performed};
///
/// fn can_try_again(error: &CallError) -> bool {
///     error.kind == ErrorKind::Busy || error.performed() == Performed::No
/// }
/// assert!(can_try_again(&CallError::refused("nobody listens")));
/// assert!(!can_try_again(&CallError::other("no such key")));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The call itself is malformed: its body, a name, or its path.
    BadCall,
    /// An argument is missing or of the wrong type.
    BadArgument,
    /// The node knows no such group.
    UnknownGroup,
    /// The node knows no such service.
    UnknownService,
    /// The service has no such method.
    UnknownMethod,
    /// No member offers the actor.
    NoOffer,
    /// The thing that the call names exists but cannot be changed.
    Reserved,
    /// The thing that the call asks for does not exist.
    NotFound,
    /// The message was received before.
    AlreadyReceived,
    /// The message belongs to an earlier life of its origin than the node knows.
    Stale,
    /// The node, or the way to it, has as many calls under way as it accepts.
    Busy,
    /// No answer came within the deadline.
    DeadlineExceeded,
    /// There is no connection to the node.
    Unreachable,
    /// The connection broke before the answer arrived.
    Interrupted,
    /// The node does not admit the caller: the two have different secrets, users or versions of the protocol.
    Unauthorized,
    /// The caller may not make this call.
    Forbidden,
    /// What came back is not an answer.
    BadAnswer,
    /// The service failed while it answered, and has been replaced.
    Crashed,
    /// The node is stopping or has stopped.
    Stopping,
    /// Calls are nested too deep.
    TooDeep,
    /// The node is not set up to do this.
    Unsupported,
    /// A new node did not start.
    SpawnFailed,
    /// Some members of a group failed.
    Partial,
    /// An actor ran the message and returned an error, which is the cause.
    ActorError,
    /// An error of the service's own, under the name that the service gave it.
    Other(String),
}

/// Whether a call that failed was run nevertheless, which decides whether it can safely be made again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Performed {
    /// It was refused before it had any effect.
    No,
    /// It may have been run, in whole or in part: the answer is missing.
    Unknown,
    /// It was run, and the failure is its answer.
    Yes,
}

const LIMIT_EXCEEDED: &str = "LimitExceeded";

/// The key of a cause that has an [`ErrorCode`], as in the errors of Node.js.
const CODE_KEY: &str = "code";

/// The key of a cause that says whether the call was run.
const PERFORMED_KEY: &str = "performed";

/// The key of a cause that has the HTTP status with which a proxy has answered.
const PROXY_STATUS_KEY: &str = "proxyStatus";

/// The key under which a cause that is no object stands beside [`PERFORMED_KEY`].
const PERFORMED_CAUSE: &str = "performedCause";

/// Every kind but [`ErrorKind::Other`].
const NAMED: [ErrorKind; 24] = [
    ErrorKind::BadCall,
    ErrorKind::BadArgument,
    ErrorKind::UnknownGroup,
    ErrorKind::UnknownService,
    ErrorKind::UnknownMethod,
    ErrorKind::NoOffer,
    ErrorKind::Reserved,
    ErrorKind::NotFound,
    ErrorKind::AlreadyReceived,
    ErrorKind::Stale,
    ErrorKind::Busy,
    ErrorKind::DeadlineExceeded,
    ErrorKind::Unreachable,
    ErrorKind::Interrupted,
    ErrorKind::Unauthorized,
    ErrorKind::Forbidden,
    ErrorKind::BadAnswer,
    ErrorKind::Crashed,
    ErrorKind::Stopping,
    ErrorKind::TooDeep,
    ErrorKind::Unsupported,
    ErrorKind::SpawnFailed,
    ErrorKind::Partial,
    ErrorKind::ActorError,
];

impl ErrorKind {
    /// Returns the error's name on the wire.
    pub fn name(&self) -> &str {
        match self {
            ErrorKind::BadCall => "BadCall",
            ErrorKind::BadArgument => "BadArgument",
            ErrorKind::UnknownGroup => "UnknownGroup",
            ErrorKind::UnknownService => "UnknownService",
            ErrorKind::UnknownMethod => "UnknownMethod",
            ErrorKind::NoOffer => "NoOffer",
            ErrorKind::Reserved => "Reserved",
            ErrorKind::NotFound => "NotFound",
            ErrorKind::AlreadyReceived => "AlreadyReceived",
            ErrorKind::Stale => "Stale",
            ErrorKind::Busy => "Busy",
            ErrorKind::DeadlineExceeded => "DeadlineExceeded",
            ErrorKind::Unreachable => "Unreachable",
            ErrorKind::Interrupted => "Interrupted",
            ErrorKind::Unauthorized => "Unauthorized",
            ErrorKind::Forbidden => "Forbidden",
            ErrorKind::BadAnswer => "BadAnswer",
            ErrorKind::Crashed => "Crashed",
            ErrorKind::Stopping => "Stopping",
            ErrorKind::TooDeep => "TooDeep",
            ErrorKind::Unsupported => "Unsupported",
            ErrorKind::SpawnFailed => "SpawnFailed",
            ErrorKind::Partial => "Partial",
            ErrorKind::ActorError => "ActorError",
            ErrorKind::Other(name) => name,
        }
    }

    /// Returns the kind of an error that has this name on the wire.
    pub fn of_name(name: &str) -> ErrorKind {
        let known = NAMED.iter().find(|kind| kind.name() == name);
        known.cloned().unwrap_or_else(|| ErrorKind::Other(name.to_owned()))
    }

    /// Returns whether a call was run that a *node* has failed in this way. A handler can return an error of any kind, so ask
    /// [`CallError::performed`] before you make a call again.
    pub const fn performed(&self) -> Performed {
        match self {
            ErrorKind::BadCall
            | ErrorKind::BadArgument
            | ErrorKind::UnknownGroup
            | ErrorKind::UnknownService
            | ErrorKind::UnknownMethod
            | ErrorKind::NoOffer
            | ErrorKind::Reserved
            | ErrorKind::AlreadyReceived
            | ErrorKind::Stale
            | ErrorKind::Busy
            | ErrorKind::Unreachable
            | ErrorKind::Unauthorized
            | ErrorKind::Forbidden
            | ErrorKind::TooDeep
            | ErrorKind::Unsupported => Performed::No,
            ErrorKind::DeadlineExceeded
            | ErrorKind::Interrupted
            | ErrorKind::BadAnswer
            | ErrorKind::Crashed
            | ErrorKind::Stopping => Performed::Unknown,
            ErrorKind::NotFound
            | ErrorKind::SpawnFailed
            | ErrorKind::Partial
            | ErrorKind::ActorError
            | ErrorKind::Other(_) => Performed::Yes,
        }
    }

    /// Returns whether a failure of this kind is an answer of the node that was called, so that the node is alive.
    ///
    /// Where it is unknown whether a call was run, no answer came. Two cases may look like one: the mailbox of a
    /// service outlives a node that has ended in the same process (`Crashed`), and a node that is stopping answers for
    /// the last time (`Stopping`).
    pub const fn is_answer(&self) -> bool {
        match self.performed() {
            Performed::Yes => true,
            // a node that does not accept this node's key or version is no member of the same cluster
            Performed::No => !matches!(self, ErrorKind::Unreachable | ErrorKind::Unauthorized),
            Performed::Unknown => false,
        }
    }
}

impl CallError {
    /// Creates an error without a cause.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> CallError {
        CallError { kind, message: message.into(), cause: Value::Undefined, shown: None, has_run: false }
    }

    /// Creates the error of a node that is stopping and has refused a call before it had any effect. The cause says so, because a
    /// call that was under way when the node stopped has the same kind.
    ///
    /// ```
    /// # use chinwag_protocol::prelude as chinwag;
    /// use chinwag::{CallError, ErrorKind, Performed};
    ///
    /// assert_eq!(CallError::stopping("the node is stopping").performed(), Performed::No);
    /// assert_eq!(CallError::new(ErrorKind::Stopping, "the node has ended").performed(), Performed::Unknown);
    /// ```
    pub fn stopping(message: impl Into<String>) -> CallError {
        CallError::new(ErrorKind::Stopping, message).without_effect()
    }

    /// Creates an error of the name `LimitExceeded` for a call that has changed nothing. The cause says so.
    pub fn over_limit(message: impl Into<String>) -> CallError {
        CallError::limit_exceeded(message).without_effect()
    }

    fn without_effect(self) -> CallError {
        self.caused_by(Value::Object([(PERFORMED_KEY, Value::Boolean(false))].into_iter().collect()))
    }

    /// Creates the error of a call whose answer this node has dropped, because it holds too many large ones. The kind is not
    /// [`ErrorKind::Busy`], because the call was run.
    pub fn no_room_for_answer(from: &dyn std::fmt::Display) -> CallError {
        CallError::new(
            ErrorKind::Interrupted,
            format!("this node has no room for the large answer of {from} at present"),
        )
    }

    /// Returns whether the call was run. Some errors say more than their [kind](ErrorKind::performed).
    pub fn performed(&self) -> Performed {
        let is_refused = || self.cause.get(PERFORMED_KEY) == Some(&Value::Boolean(false));
        match &self.kind {
            _ if self.has_run => Performed::Yes,
            ErrorKind::Stopping if is_refused() => Performed::No,
            ErrorKind::Other(name) if name == LIMIT_EXCEEDED && is_refused() => Performed::No,
            _ => self.kind.performed(),
        }
    }

    /// Returns the error as the answer of a handler that has run, whatever its kind. A handler can pass on the `Busy` of a call that it
    /// made, and must not run again because of that. A node does this to every error that leaves a handler.
    ///
    /// On the wire, the cause has `performed: true`, unless the kind says so already.
    ///
    /// ```
    /// # use chinwag_protocol::prelude as chinwag;
    /// use chinwag::{CallError, ErrorKind, Performed};
    /// let busy = CallError::new(ErrorKind::Busy, "the database is full").of_handler();
    /// assert_eq!(CallError::from_value(busy.into()).performed(), Performed::Yes);
    /// ```
    #[must_use]
    pub fn of_handler(mut self) -> CallError {
        self.has_run |= self.performed() != Performed::Yes;
        self
    }

    /// Returns whether the call was refused with this kind of error, and not answered with it by a handler.
    pub fn is_refused_as(&self, kind: &ErrorKind) -> bool {
        self.kind == *kind && self.performed() == Performed::No
    }

    /// Returns the error of a call that a proxy has answered with this status, because it has lost the node or does not reach it.
    #[doc(hidden)]
    pub fn of_proxy(node: &dyn std::fmt::Display, status: u16, reason: &str) -> CallError {
        let cause = Value::Object([(PROXY_STATUS_KEY, Value::from(f64::from(status)))].into_iter().collect());
        // the proxy may have passed the request on before it lost the node
        CallError::new(ErrorKind::Interrupted, format!("a proxy has answered for {node}: {status} {reason}"))
            .caused_by(cause)
    }

    /// Returns whether a proxy has found no node behind it. Its status 504 does not say so: the node may only be slow.
    #[doc(hidden)]
    pub fn is_missing_behind_proxy(&self) -> bool {
        let status = self.cause.get(PROXY_STATUS_KEY).and_then(Value::as_f64);
        self.kind == ErrorKind::Interrupted && matches!(status, Some(502.0 | 503.0))
    }

    /// Returns whether the error is an answer of the node that was called. See [`ErrorKind::is_answer`].
    pub const fn is_answer(&self) -> bool {
        self.has_run || self.kind.is_answer()
    }

    /// Returns the error with a cause from the wire, which says whether it has left a handler.
    fn with_stated_cause(self, cause: Value) -> CallError {
        let has_run =
            cause.get(PERFORMED_KEY) == Some(&Value::Boolean(true)) && self.kind.performed() != Performed::Yes;
        match cause {
            Value::Object(mut cause) if has_run => {
                cause.remove(PERFORMED_KEY);
                let own = cause.remove(PERFORMED_CAUSE).or_else(|| (!cause.is_empty()).then_some(Value::Object(cause)));
                self.caused_by(own.unwrap_or_default()).of_handler()
            }
            cause => self.caused_by(cause),
        }
    }

    /// Returns the error with a cause that has this code.
    #[must_use]
    pub fn with_code(self, code: ErrorCode) -> CallError {
        self.caused_by(Value::Object([(CODE_KEY, code.name())].into_iter().collect()))
    }

    /// Returns whether the error's cause has this code.
    pub fn has_code(&self, code: ErrorCode) -> bool {
        self.cause.get(CODE_KEY).and_then(Value::as_str) == Some(code.name())
    }

    /// Creates the error for a refused connection: nobody listens at the node's address. As in Node.js, the cause names
    /// the code.
    pub fn refused(message: impl Into<String>) -> CallError {
        CallError::new(ErrorKind::Unreachable, message).with_code(ErrorCode::ConnectionRefused)
    }

    /// Returns whether the host refused the connection, which is evidence that no node runs at the address. The reason
    /// for any other [`ErrorKind::Unreachable`] may be on this side, such as too many open files.
    pub fn is_refusal(&self) -> bool {
        self.is_refused_as(&ErrorKind::Unreachable) && self.has_code(ErrorCode::ConnectionRefused)
    }

    /// Returns whether another node has refused the request, because it has the address and not the name of the one that was called.
    #[doc(hidden)]
    pub fn is_misdirected(&self) -> bool {
        self.is_refused_as(&ErrorKind::BadCall) && self.has_code(ErrorCode::Misdirected)
    }

    /// Returns whether the error shows that the node which was called runs.
    #[doc(hidden)]
    pub fn is_sign_of_life(&self) -> bool {
        self.is_answer() && !self.is_misdirected()
    }

    /// Returns whether the node that was called has no such method, as nodes of the JavaScript reference do not have
    /// most methods of the protocols.
    pub fn lacks_method(&self) -> bool {
        match &self.kind {
            ErrorKind::UnknownMethod => !self.has_run,
            // the words of the reference
            ErrorKind::Other(_) => self.message.starts_with("Method ") && self.message.contains("not found in service"),
            _ => false,
        }
    }

    /// Creates an error of the name `LimitExceeded`: the call was run until it needed more than it may have.
    pub fn limit_exceeded(message: impl Into<String>) -> CallError {
        CallError::new(ErrorKind::Other(LIMIT_EXCEEDED.to_owned()), message)
    }

    /// Creates the error for an answer that cannot be written. The call was run, and its service is at fault.
    pub fn unwritten_answer(why: &EncodeError) -> CallError {
        CallError::limit_exceeded(format!("the call was performed, and its answer cannot be sent: {why}"))
    }

    /// Creates the error for an answer of `bytes` bytes, which is more than this node reads.
    pub fn unread_answer(bytes: usize, most: usize) -> CallError {
        CallError::limit_exceeded(format!(
            "the call was performed, and its answer has {bytes} bytes, of which this node reads {most} (--max-message)"
        ))
    }

    /// Creates the error for arguments that cannot be written. Nothing was sent, and the caller is at fault.
    pub fn unwritten_arguments(call: impl std::fmt::Display, why: &EncodeError) -> CallError {
        let message = format!("{call} was not called, because an argument is too large: {why}");
        CallError::new(ErrorKind::BadArgument, message)
    }

    /// Creates an error of a service's own, like JavaScript's `new Error(message)`.
    pub fn other(message: impl Into<String>) -> CallError {
        CallError::new(ErrorKind::Other("Error".to_owned()), message)
    }

    /// Returns the error with a cause.
    ///
    /// ```
    /// # use chinwag_protocol::prelude as chinwag;
    /// use chinwag::{CallError, Value};
    ///
    /// let error = CallError::other("too few nuts").caused_by(Value::from(3));
    /// assert_eq!(error.cause, Value::from(3));
    /// ```
    #[must_use]
    pub fn caused_by(mut self, cause: Value) -> CallError {
        self.cause = cause;
        self
    }

    /// Returns the error with the text by which JavaScript shows it.
    #[must_use]
    pub fn shown_as(mut self, shown: impl Into<Box<str>>) -> CallError {
        self.shown = Some(shown.into());
        self
    }

    /// Creates the error for an argument that a method refuses. Positions count from 1.
    pub fn argument(method: &str, position: usize, name: &str, why: impl std::fmt::Display) -> CallError {
        CallError::new(ErrorKind::BadArgument, format!("{method}: argument {position} ({name}): {why}"))
    }

    /// Reads an error from the wire. JavaScript can throw anything: a value that is not an error becomes the cause of
    /// one.
    pub fn from_value(value: Value) -> CallError {
        match value {
            Value::Error(error) => {
                let ErrorValue { name, message, cause } = *error;
                CallError::new(ErrorKind::of_name(&name), message).with_stated_cause(cause)
            }
            Value::String(text) => CallError::other(text),
            // an error in plain JSON
            Value::Object(object) if object.get("message").and_then(Value::as_str).is_some() => {
                let text = |key: &str| object.get(key).and_then(Value::as_str).unwrap_or("Error").to_owned();
                let cause = object.get("cause").filter(|cause| !cause.is_nullish()).cloned().unwrap_or_default();
                CallError::new(ErrorKind::of_name(&text("name")), text("message")).with_stated_cause(cause)
            }
            other => {
                let message = format!("failed with {}", other.type_name());
                CallError::other(message).caused_by(other)
            }
        }
    }
}

/// An error can be part of a message or of an actor's result.
impl Serialize for CallError {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Value::from(self.clone()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for CallError {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<CallError, D::Error> {
        <Value as Deserialize>::deserialize(deserializer).map(CallError::from_value)
    }
}

impl From<CallError> for Value {
    fn from(error: CallError) -> Value {
        let name = error.kind.name().to_owned();
        let cause = if error.has_run {
            let mut stated = match error.cause {
                Value::Object(cause) => cause,
                Value::Undefined => Object::new(),
                other => [(PERFORMED_CAUSE, other)].into_iter().collect(),
            };
            stated.insert(PERFORMED_KEY, Value::Boolean(true));
            Value::Object(stated)
        } else {
            error.cause
        };
        Value::Error(Box::new(ErrorValue { name, message: error.message, cause }))
    }
}

/// The value that a service answered cannot be converted, which is the service's fault.
impl From<ConversionError> for CallError {
    fn from(error: ConversionError) -> CallError {
        CallError::new(ErrorKind::BadAnswer, error.to_string())
    }
}

impl From<NameError> for CallError {
    fn from(error: NameError) -> CallError {
        CallError::new(ErrorKind::BadArgument, error.to_string())
    }
}

impl From<AddrError> for CallError {
    fn from(error: AddrError) -> CallError {
        CallError::new(ErrorKind::BadArgument, error.to_string())
    }
}

impl From<&str> for CallError {
    fn from(message: &str) -> CallError {
        CallError::other(message)
    }
}

impl From<String> for CallError {
    fn from(message: String) -> CallError {
        CallError::other(message)
    }
}

impl From<std::convert::Infallible> for CallError {
    fn from(never: std::convert::Infallible) -> CallError {
        match never {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_is_found_by_its_name() {
        for kind in NAMED {
            assert_eq!(ErrorKind::of_name(kind.name()), kind);
        }
        assert_eq!(ErrorKind::of_name("TypeError"), ErrorKind::Other("TypeError".to_owned()));
    }

    #[test]
    fn an_error_of_a_handler_counts_as_performed_across_the_wire_and_keeps_its_cause() {
        let causes = [Value::Undefined, Value::from(7), vec![Value::Null].into(), CallError::refused("").cause];
        for (kind, cause) in NAMED.iter().flat_map(|kind| causes.iter().map(move |cause| (kind, cause))) {
            let error = CallError::new(kind.clone(), "why").caused_by(cause.clone());
            assert_eq!(CallError::from_value(error.clone().into()).performed(), kind.performed());
            let read = CallError::from_value(error.clone().of_handler().into());
            assert_eq!((read.performed(), &read), (Performed::Yes, &error));
            assert!(read.is_answer() && !read.is_refusal() && !read.lacks_method() && !read.is_refused_as(kind));
        }
        assert_eq!(CallError::from_value(CallError::stopping("").of_handler().into()).performed(), Performed::Yes);
    }
}
