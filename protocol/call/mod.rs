//! Calls and replies: the message that every service takes, and the message that comes back.
//!
//! ```text
//! Call { gid, service, method, arguments, context }  ->  Reply = Result<Answer, CallError>
//!
//! a service of one node     ->  Answer::Value(value)                      on the wire  [null, value]
//! a service of a group      ->  Answer::Group { errors, value }           on the wire  [{SID: error}, value]
//! a call that failed        ->  CallError                                 on the wire  [error, null]
//! ```
//!
//! The `value` of a group is a map from SID to value, or an aggregate over it, such as a sum. The failure of a member
//! is in `errors`, and never makes the call fail.

mod arguments;
mod client;
mod code;
mod error;
mod methods;
pub(crate) mod outcome;
mod reply;
mod rights;
mod trace;

use std::{net::SocketAddr, time::Duration};

pub use self::{
    arguments::{FromArguments, IntoArguments},
    client::Client,
    code::ErrorCode,
    error::{CallError, ErrorKind, Performed},
    methods::PROTOCOL_METHODS,
    outcome::{reply_from_result, result_from_reply},
    reply::{Aggregate, Answer, GroupReply, Reply, reply_bytes, reply_from_pair, reply_to_pair},
    rights::Rights,
    trace::{TraceParent, TraceParentError, TraceState},
};
use crate::{
    identity::{Gid, NodeAddr, is_path_segment},
    value::{Object, Text, Value},
};

/// The depth to which calls may be nested in calls, so that no service calls itself forever.
pub const MAX_DEPTH: u16 = 16;

/// The time that a call may take unless its caller sets another.
pub const DEFAULT_DEADLINE: Duration = Duration::from_secs(5);

/// The longest time that a caller can set for a call.
pub const MAX_DEADLINE: Duration = Duration::from_mins(10);

/// A call on a service of one node or of a group.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use std::time::Duration;
/// use chinwag::{Call, Gid, protocol::call::CallContext};
///
/// let call = Call::new(Gid::all(), "status", "get", vec!["sid".into()]);
/// let patient = call.within(CallContext::new(Duration::from_mins(1)));
/// assert_eq!(patient.context.time_left.as_secs(), 60);
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Call {
    /// The group whose service is called, or `local` for a service of the node itself.
    pub gid: Gid,
    /// The name of the service in the route table.
    pub service: Text,
    /// The method of the service.
    pub method: Text,
    /// The arguments, each a self-contained value, without the callback.
    pub arguments: Vec<Value>,
    /// The context that travels with the call.
    pub context: CallContext,
}

impl Call {
    /// Creates a call with the default deadline that is not nested in another.
    ///
    /// ```
    /// # use chinwag_protocol::prelude as chinwag;
    /// use chinwag::{Call, Gid, Value};
    /// let call = Call::new(Gid::local(), "status", "get", vec![Value::from("nid")]);
    /// assert_eq!(call.to_string(), "local.status.get");
    /// ```
    pub fn new(gid: Gid, service: impl Into<Text>, method: impl Into<Text>, arguments: Vec<Value>) -> Call {
        Call { gid, service: service.into(), method: method.into(), arguments, context: CallContext::default() }
    }

    /// Returns the call in another context.
    #[must_use]
    pub fn within(mut self, context: CallContext) -> Call {
        self.context = context;
        self
    }

    /// Checks that the names can be part of the path of a request.
    ///
    /// # Errors
    /// [`ErrorKind::BadCall`], naming the one that cannot.
    pub fn check_names(&self) -> Result<(), CallError> {
        for (what, name) in [("service", &self.service), ("method", &self.method)] {
            if !is_path_segment(name) {
                let shown: String = name.chars().take(64).collect();
                return Err(CallError::new(ErrorKind::BadCall, format!("not the name of a {what}: {shown:?}")));
            }
        }
        Ok(())
    }
}

impl std::fmt::Display for Call {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}.{}", self.gid, self.service, self.method)
    }
}

/// The context of a call, which travels with it from node to node.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::protocol::call::CallContext;
/// use std::time::Duration;
///
/// let context = CallContext::new(Duration::from_secs(3));
/// let nested = context.nested(Duration::from_secs(2)).unwrap();
/// assert_eq!((nested.depth, nested.time_left), (1, Duration::from_secs(2)));
/// ```
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct CallContext {
    /// How much longer the caller waits. A relay passes on the time that is left.
    pub time_left: Duration,
    /// The number of calls that this one is nested in, at most [`MAX_DEPTH`].
    pub depth: u16,
    /// An id that follows the call across nodes and appears in their logs.
    pub request: Option<Text>,
    /// The place of the call in a distributed trace, which calls that serve it inherit.
    pub trace: Option<TraceParent>,
    /// What tracing systems have added to that trace.
    pub trace_state: Option<TraceState>,
    /// Whether the call came from another node or program, or serves a call that did. It is not sent; the entry point
    /// of outside calls sets it.
    pub outside: bool,
    /// The address that this call, or the one that it serves, came from, if it came over the network. It is not sent.
    pub peer: Option<SocketAddr>,
    /// Who made this call, or the one that it serves, if the caller has proved it. It is not sent.
    pub identity: Option<Client>,
    /// What the caller may do. It is sent if it is not everything.
    pub rights: Rights,
    /// Set for a typed message that follows one-way messages of its sender, until its receiver has put it in its place.
    #[doc(hidden)]
    pub after: Option<Box<Position>>,
}

/// The place of a post or a call in a [stream](crate::stream).
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Position {
    /// The stream.
    pub stream: u32,
    /// How many posts come before it.
    pub number: u64,
    /// The sender knows of all refusals in the posts before this number.
    pub confirmed: u64,
}

impl Default for CallContext {
    fn default() -> CallContext {
        CallContext::new(DEFAULT_DEADLINE)
    }
}

impl CallContext {
    /// Creates the context of a call of this program, which serves no other call and has no request id.
    pub fn new(time_left: Duration) -> CallContext {
        CallContext {
            time_left,
            depth: 0,
            request: None,
            trace: None,
            trace_state: None,
            outside: false,
            peer: None,
            identity: None,
            rights: Rights::ALL,
            after: None,
        }
    }

    /// Creates the context of a call from outside, from what its caller stated. An id that is long or has invisible characters, and a
    /// malformed trace, are as good as none.
    ///
    /// # Errors
    /// [`ErrorKind::TooDeep`] if the call is nested deeper than [`MAX_DEPTH`].
    pub fn stated(
        time_left: Duration,
        depth: u64,
        request: Option<&str>,
        trace: Option<&str>,
    ) -> Result<CallContext, CallError> {
        if depth > u64::from(MAX_DEPTH) {
            let message = format!("calls are nested {depth} deep, {MAX_DEPTH} at the most; something calls itself");
            return Err(CallError::new(ErrorKind::TooDeep, message));
        }
        let visible = |id: &&str| id.len() <= 64 && id.bytes().all(|byte| byte.is_ascii_graphic());
        Ok(CallContext {
            depth: depth as u16,
            request: request.filter(visible).map(Into::into),
            trace: trace.and_then(|trace| trace.parse().ok()),
            outside: true,
            ..CallContext::new(time_left)
        })
    }

    /// Returns the client that makes the call, or that made the call that it serves. Every bound that clients share asks this.
    pub fn client(&self) -> Client {
        self.identity.unwrap_or_else(|| Client::at(self.peer))
    }

    /// Creates the context of a call that serves this one and may take `time_left`.
    ///
    /// # Errors
    /// [`ErrorKind::TooDeep`] if the call would be nested deeper than [`MAX_DEPTH`].
    pub fn nested(&self, time_left: Duration) -> Result<CallContext, CallError> {
        if self.depth >= MAX_DEPTH {
            let message = format!("calls are nested {MAX_DEPTH} deep; something calls itself");
            return Err(CallError::new(ErrorKind::TooDeep, message));
        }
        Ok(CallContext { time_left, depth: self.depth + 1, ..self.clone() })
    }
}

/// A method of a service, possibly on a certain node: the second argument of `comm.send`.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::{NodeAddr, Remote, Value};
///
/// let remote = Remote::new("status", "get").on(NodeAddr::new("127.0.0.1", 8081));
/// assert_eq!(remote.to_value().get("method"), Some(&Value::from("get")));
/// assert_eq!(Remote::from_value(&remote.to_value()).unwrap(), remote);
/// // the method of a group's service
/// let of_group = Remote::new("status", "get").of("browncs".parse()?);
/// assert_eq!(of_group.gid.as_str(), "browncs");
/// # Ok::<(), chinwag_protocol::identity::NameError>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Remote {
    /// The node, unless the group decides which nodes are called.
    pub node: Option<NodeAddr>,
    /// The group whose service is called. Default `local`.
    pub gid: Gid,
    /// The service.
    pub service: Text,
    /// The method.
    pub method: Text,
}

impl Remote {
    /// Creates a method of a local service, on no particular node.
    pub fn new(service: impl Into<Text>, method: impl Into<Text>) -> Remote {
        Remote { node: None, gid: Gid::local(), service: service.into(), method: method.into() }
    }

    /// Returns the method on `node`.
    #[must_use]
    pub fn on(mut self, node: NodeAddr) -> Remote {
        self.node = Some(node);
        self
    }

    /// Returns the method of the service of the group `gid`.
    #[must_use]
    pub fn of(mut self, gid: Gid) -> Remote {
        self.gid = gid;
        self
    }

    /// Returns the form on the wire.
    pub fn to_value(&self) -> Value {
        let mut object = Object::new();
        if let Some(node) = &self.node {
            object.insert("node", node.to_value());
        }
        object.insert("service", Value::from(self.service.as_str()));
        object.insert("method", Value::from(self.method.as_str()));
        if !self.gid.is_local() {
            object.insert("gid", Value::from(self.gid.as_str()));
        }
        Value::Object(object)
    }

    /// Reads `{service, method[, gid][, node]}`.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`], saying what is missing or wrong.
    pub fn from_value(value: &Value) -> Result<Remote, CallError> {
        let bad = |why: String| CallError::new(ErrorKind::BadArgument, why);
        let object = value.as_object();
        let object = object.ok_or_else(|| bad(format!("a remote is an object, not {}", value.type_name())))?;
        let text = |key: &str| match object.get(key) {
            None | Some(Value::Undefined | Value::Null) => Err(bad(format!("the remote has no {key}"))),
            Some(Value::String(text)) => Ok(text.clone()),
            Some(other) => Err(bad(format!("the remote's {key} is {}, not a string", other.type_name()))),
        };
        let gid = match object.get("gid") {
            None | Some(Value::Undefined | Value::Null) => Gid::local(),
            Some(_) => Gid::new(text("gid")?.as_str()).map_err(|why| bad(why.to_string()))?,
        };
        let node = match object.get("node") {
            None | Some(Value::Undefined | Value::Null) => None,
            Some(node) => Some(NodeAddr::from_value(node).map_err(|why| bad(why.to_string()))?),
        };
        Ok(Remote { node, gid, service: text("service")?, method: text("method")? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_calls_itself_forever() {
        let mut context = CallContext::default();
        for _ in 0..MAX_DEPTH {
            context = context.nested(DEFAULT_DEADLINE).unwrap();
        }
        assert_eq!(context.nested(DEFAULT_DEADLINE).unwrap_err().kind, ErrorKind::TooDeep);
    }

    #[test]
    fn a_remote_says_what_it_lacks() {
        for (json, says) in [
            (serde_json::json!("x"), "not string"),
            (serde_json::json!({"method": "get"}), "no service"),
            (serde_json::json!({"service": "status"}), "no method"),
            (serde_json::json!({"service": 3, "method": "get"}), "service is number"),
            (serde_json::json!({"service": "s", "method": "m", "gid": "a/b"}), "a/b"),
            (serde_json::json!({"service": "s", "method": "m", "node": {"ip": "h"}}), "no port"),
        ] {
            let error = Remote::from_value(&Value::from_json(json)).unwrap_err();
            assert_eq!(error.kind, ErrorKind::BadArgument);
            assert!(error.message.contains(says), "{error}");
        }
        let whole = Remote::new("s", "m").of(Gid::all()).on(NodeAddr::new("h", 1));
        assert_eq!(Remote::from_value(&whole.to_value()).unwrap(), whole);
    }
}
