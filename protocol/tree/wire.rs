//! The arguments of `local.comm.relay`, and its answers.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Reduce;
use crate::{
    PeerId as _,
    call::{self, CallError, ErrorKind, MAX_DEADLINE, Remote, Reply, reply_from_pair, reply_to_pair},
    group::Group,
    identity::{Gid, NodeAddr},
    routing::mix,
    value::Value,
};

/// What every member does.
#[derive(Clone, Debug, PartialEq)]
pub struct Task {
    /// The group that is called.
    pub gid: Gid,
    /// The method of each member.
    pub remote: Remote,
    /// Its arguments.
    pub arguments: Vec<Value>,
    /// How the answers are reduced, if they are.
    pub reduce: Option<Reduce>,
    /// How long the first caller waits, and so how long a member can be asked again.
    pub lasts: Duration,
}

/// The members of a part, beginning with the relay.
#[derive(Clone, Debug, PartialEq)]
pub enum Members {
    /// Their hash.
    Hashed(u64),
    /// Their addresses.
    Listed(Vec<NodeAddr>),
}

impl Members {
    /// Returns the hash of members.
    pub fn hashed(members: &[NodeAddr]) -> Members {
        Members::Hashed(members.iter().fold(0, |hash, member| mix(hash ^ member.key().bits())))
    }

    /// Returns the addresses, unless the relay's view of the group has others.
    pub fn find(self, count: usize, relay: &NodeAddr, view: Option<&Group>) -> Option<Vec<NodeAddr>> {
        if let Members::Listed(members) = self {
            return Some(members);
        }
        let own = view?.in_key_order(relay.key()..).take(count).map(|(_, member)| member.node.clone());
        Some(own.collect::<Vec<_>>()).filter(|own| own.len() == count && Members::hashed(own) == self)
    }
}

/// A task for a part.
#[derive(Clone, Debug, PartialEq)]
pub struct Work {
    /// The task.
    pub task: Task,
    /// The members.
    pub members: Members,
    /// Whether another relay may have reached them.
    pub is_repeated: bool,
}

/// A request to a relay.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// Names the call on the group, and after a slash the member that is asked.
    pub id: String,
    /// The number of members in the part. It tells the parts of one call apart that have the same relay.
    pub count: usize,
    /// `None` only asks whether the relay is working.
    pub work: Option<Work>,
}

#[derive(Serialize, Deserialize)]
struct Header {
    gid: String,
    remote: Value,
    reduce: Option<Reduce>,
    lasts: u32,
    again: bool,
    /// The hash in hexadecimal, or empty beside a list.
    hash: String,
    members: Vec<String>,
}

impl Request {
    /// Returns the arguments: the id, the count, a header, and then those of the task.
    ///
    /// # Errors
    /// None in practice: every header has a form on the wire.
    pub fn into_arguments(self) -> Result<Vec<Value>, CallError> {
        let mut arguments = vec![self.id.into(), (self.count as f64).into()];
        if let Some(Work { task, members, is_repeated }) = self.work {
            let (hash, members) = match members {
                Members::Hashed(hash) => (format!("{hash:x}"), Vec::new()),
                Members::Listed(members) => (String::new(), members.iter().map(NodeAddr::to_string).collect()),
            };
            let gid = task.gid.to_string();
            let remote = task.remote.to_value();
            let lasts = task.lasts.as_millis() as u32;
            let header = Header { gid, remote, reduce: task.reduce, lasts, again: is_repeated, hash, members };
            arguments.push(Value::from_serialize(&header)?);
            arguments.extend(task.arguments);
        }
        Ok(arguments)
    }

    /// Reads the arguments.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`] if they are malformed.
    pub fn read(mut arguments: Vec<Value>) -> Result<Request, CallError> {
        let own = arguments.split_off(arguments.len().min(3));
        let (id, count, header): (String, usize, Option<Header>) =
            call::FromArguments::from_arguments("comm.relay", arguments)?;
        let malformed = || CallError::new(ErrorKind::BadArgument, "the request to relay a call is malformed");
        if id.len() > 128 || count == 0 {
            return Err(malformed());
        }
        let Some(Header { gid, remote, reduce, lasts, again, hash, members }) = header else {
            return Ok(Request { id, count, work: None });
        };
        let members = match u64::from_str_radix(&hash, 16) {
            Ok(hash) => Members::Hashed(hash),
            Err(_) if members.len() != count => return Err(malformed()),
            Err(_) => Members::Listed(members.iter().map(|member| member.parse()).collect::<Result<_, _>>()?),
        };
        let lasts = Duration::from_millis(lasts.into()).min(MAX_DEADLINE);
        let task = Task { gid: Gid::new(&*gid)?, remote: Remote::from_value(&remote)?, arguments: own, reduce, lasts };
        Ok(Request { id, count, work: Some(Work { task, members, is_repeated: again }) })
    }
}

/// What members have answered. Each member is in exactly one of the three lists.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Gathered {
    /// The replies that are not reduced, by the places of their members.
    pub replies: Vec<(usize, Reply)>,
    /// Reduced values, each of one or more members.
    pub reduced: Vec<Value>,
    /// The places of the members that have not been called, because they cannot relay.
    pub unable: Vec<usize>,
}

impl Gathered {
    /// Returns the reply of the member at a place.
    pub fn of_one(place: usize, reply: Reply, reduce: Option<Reduce>) -> Gathered {
        let mut gathered = Gathered::default();
        match (reduce, reply) {
            (Some(reduce), reply) => match reduce.lift_reply(reply) {
                Ok(value) => gathered.reduced.push(value),
                Err(why) => gathered.replies.push((place, Err(why))),
            },
            (_, reply) => gathered.replies.push((place, reply)),
        }
        gathered
    }

    /// Adds what other members have answered.
    pub fn extend(&mut self, other: Gathered) {
        self.replies.extend(other.replies);
        self.reduced.extend(other.reduced);
        self.unable.extend(other.unable);
    }

    /// Returns about how many bytes of memory the answers take.
    pub fn memory_bytes(&self) -> usize {
        let replies = self.replies.iter().map(|(_, reply)| size_of::<Reply>() + call::reply_bytes(reply));
        replies.chain(self.reduced.iter().map(Value::memory_bytes)).sum()
    }

    pub(super) fn moved_by(mut self, first: usize) -> Gathered {
        let places = self.replies.iter_mut().map(|(place, _)| place);
        for place in places.chain(&mut self.unable) {
            *place += first;
        }
        self
    }
}

/// The answer of a relay.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    /// It has the task, and waits for members.
    Working,
    /// It does not have the task.
    Lacks,
    /// Its view of the group has other members than the part.
    Differs,
    /// What the members of the part have answered.
    Done(Gathered),
}

fn items(value: Value) -> Option<Vec<Value>> {
    match value {
        Value::Array(array) => Some(array.into_values()),
        _ => None,
    }
}

impl Answer {
    /// Returns a word, or `[[[place, error, value], …], [reduced, …], [place, …]]`.
    pub fn into_value(self) -> Value {
        let Gathered { replies, reduced, unable } = match self {
            Answer::Working => return "working".into(),
            Answer::Lacks => return "lacks".into(),
            Answer::Differs => return "differs".into(),
            Answer::Done(gathered) => gathered,
        };
        let place = |place: usize| Value::from(place as f64);
        let reply = |(at, reply)| {
            let (error, value) = reply_to_pair(reply);
            Value::from(vec![place(at), error, value])
        };
        let lists: [Vec<Value>; 3] =
            [replies.into_iter().map(reply).collect(), reduced, unable.into_iter().map(place).collect()];
        Vec::from(lists.map(Value::from)).into()
    }

    /// Reads the answer for a part of `count` members.
    ///
    /// # Errors
    /// [`ErrorKind::BadAnswer`] if it is malformed.
    pub fn read(value: Value, count: usize) -> Result<Answer, CallError> {
        let place = |place: Value| place.as_f64().map(|place| place as usize).filter(|place| *place < count);
        let reply = |reply: Value| {
            let [at, error, value] = items(reply)?.try_into().ok()?;
            Some((place(at)?, reply_from_pair(error, value)))
        };
        let done = |value: Value| {
            let [replies, reduced, unable] = items(value)?.try_into().ok()?;
            Some(Answer::Done(Gathered {
                replies: items(replies)?.into_iter().map(reply).collect::<Option<_>>()?,
                reduced: items(reduced)?,
                unable: items(unable)?.into_iter().map(place).collect::<Option<_>>()?,
            }))
        };
        match value.as_str() {
            Some("working") => Ok(Answer::Working),
            Some("lacks") => Ok(Answer::Lacks),
            Some("differs") => Ok(Answer::Differs),
            _ => done(value).ok_or_else(|| CallError::new(ErrorKind::BadAnswer, "the answer of a relay is malformed")),
        }
    }
}
