//! Probes and comparisons of views.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::fields::{CompactAddress, CompactStatement, List, bad, exact, pack};
use crate::{
    call::CallError,
    group::{MAX_GROUPS, Member},
    identity::{Gid, Nid},
    packed::Packed,
    peer::{
        Answer, Body, Compared, Declared, Entry, MAX_HEARD, MAX_LISTED_GROUPS, Method, Ping, Pong, Relay, Relayed,
        Reply, Request, Stated, Sync, fields,
    },
    swim::{Claim, Incarnation, MAX_ENTRIES, MAX_PARTS, Update},
};

#[derive(Serialize, Deserialize)]
struct CompactDeclared {
    groups: List<Gid, MAX_GROUPS>,
    remembered: Option<List<Gid, MAX_GROUPS>>,
    started: Option<u64>,
}

impl CompactDeclared {
    fn of(declared: &Declared) -> CompactDeclared {
        let Declared { groups, remembered, started } = declared.clone();
        CompactDeclared { groups: List(groups), remembered: remembered.map(List), started }
    }

    fn read(self) -> Result<Declared, CallError> {
        let CompactDeclared { groups, remembered, started } = self;
        exact([started.unwrap_or(0)])?;
        Ok(Declared { groups: groups.0, remembered: remembered.map(|remembered| remembered.0), started })
    }
}

/// A statement with the hashes of the view and of the facts, and the number of calls.
#[derive(Serialize, Deserialize)]
struct CompactHead<'a>(#[serde(borrow)] CompactStatement<'a>, u64, Option<u64>, Option<u32>);

impl<'a> CompactHead<'a> {
    fn of(stated: &'a Stated) -> CompactHead<'a> {
        CompactHead(CompactStatement::of(stated), stated.statement.view, stated.facts, stated.calls)
    }

    fn read(self) -> Result<Stated, CallError> {
        let mut stated = self.0.read()?;
        stated.statement.view = self.1;
        stated.facts = self.2;
        stated.calls = self.3;
        Ok(stated)
    }
}

#[derive(Serialize, Deserialize)]
struct CompactEntry<'a> {
    #[serde(borrow)]
    node: CompactAddress<'a>,
    incarnation: (u64, u32),
    claim: Claim,
    by: [u8; 32],
    declared: Option<CompactDeclared>,
}

impl<'a> CompactEntry<'a> {
    fn of(Entry { update, node, declared }: &'a Entry) -> CompactEntry<'a> {
        let Update { incarnation: Incarnation { life, turn }, claim, by, .. } = *update;
        let declared = declared.as_ref().map(CompactDeclared::of);
        CompactEntry { node: CompactAddress::of(node), incarnation: (life, turn), claim, by: *by.as_bytes(), declared }
    }

    fn read(self) -> Result<Entry, CallError> {
        let CompactEntry { node, incarnation: (life, turn), claim, by, declared } = self;
        let node = node.read()?;
        let [life] = exact([life])?;
        let declared = declared.map(CompactDeclared::read).transpose()?;
        let update =
            Update { peer: node.key(), incarnation: Incarnation { life, turn }, claim, by: Nid::from_bytes(by) };
        Ok(Entry { update, node, declared })
    }
}

#[derive(Serialize, Deserialize)]
enum CompactMembershipRequest<'a> {
    Ping {
        #[serde(borrow)]
        about: Option<CompactEntry<'a>>,
        inquire: Option<CompactAddress<'a>>,
        heard: List<(Gid, u64), MAX_HEARD>,
        welcome: Option<List<Gid, MAX_LISTED_GROUPS>>,
        kept: bool,
        merge: Option<u64>,
    },
    Relay(CompactAddress<'a>, Duration),
    Sync {
        parts: List<u64, MAX_PARTS>,
        first: usize,
        news: List<CompactEntry<'a>, MAX_ENTRIES>,
        merge: Option<u64>,
        joining: Option<CompactDeclared>,
    },
}

pub(super) fn write_request(Request { from, stated, body }: &Request) -> Option<Packed> {
    let form = match body {
        Body::Ping(Ping { about, inquire, heard, welcome, kept, merge }) => CompactMembershipRequest::Ping {
            about: about.as_deref().map(CompactEntry::of),
            inquire: inquire.as_ref().map(CompactAddress::of),
            heard: List(heard.iter().take(MAX_HEARD).cloned().collect()),
            welcome: welcome.clone().map(List),
            kept: *kept,
            merge: *merge,
        },
        Body::Relay(Relay { to, budget }) => CompactMembershipRequest::Relay(CompactAddress::of(to), *budget),
        Body::Sync(Sync { parts, first, news, merge, joining }) => CompactMembershipRequest::Sync {
            parts: List(parts.clone()),
            first: *first,
            news: List(news.iter().map(CompactEntry::of).collect()),
            merge: *merge,
            joining: joining.as_ref().map(CompactDeclared::of),
        },
        Body::Gossip(_) | Body::Facts(_) => return None,
    };
    Some(pack(&(CompactAddress::of(&from.as_ref()?.node), CompactHead::of(stated), form)))
}

pub(super) fn read_request(bytes: &[u8], last: &mut Option<Member>) -> Result<Request, CallError> {
    let (from, head, form): (CompactAddress<'_>, CompactHead<'_>, _) = postcard::from_bytes(bytes).map_err(bad)?;
    let body = match form {
        CompactMembershipRequest::Ping { about, inquire, heard, welcome, kept, merge } => Body::Ping(Ping {
            about: about.map(CompactEntry::read).transpose()?.map(Box::new),
            inquire: inquire.map(CompactAddress::read).transpose()?,
            heard: heard.0,
            welcome: welcome.map(|welcome| welcome.0),
            kept,
            merge,
        }),
        CompactMembershipRequest::Relay(to, budget) => Body::Relay(Relay { to: to.read()?, budget }),
        CompactMembershipRequest::Sync { parts, first, news, merge, joining } => {
            let news = news.read(CompactEntry::read)?;
            let joining = joining.map(CompactDeclared::read).transpose()?;
            Body::Sync(Sync { parts: parts.0, first, news, merge, joining })
        }
    };
    Ok(Request { from: from.read_sender(last)?, stated: head.read()?, body })
}

#[derive(Serialize, Deserialize)]
enum AnswerForm<'a> {
    Pong(#[serde(borrow)] Option<CompactEntry<'a>>),
    Relayed(bool, Option<CompactHead<'a>>),
    Compared {
        from: Option<CompactAddress<'a>>,
        #[serde(deserialize_with = "fields::part")]
        parts: usize,
        #[serde(deserialize_with = "fields::parts")]
        differing: Vec<usize>,
        entries: List<CompactEntry<'a>, MAX_ENTRIES>,
        next: Option<usize>,
    },
}

pub(super) fn write_answer(answer: &Answer) -> Option<Packed> {
    let (stated, form) = match answer {
        Answer::Pong(Pong { stated, about }) => (stated, AnswerForm::Pong(about.as_deref().map(CompactEntry::of))),
        Answer::Relayed(Relayed { stated, reached, peer }) => {
            (stated, AnswerForm::Relayed(*reached, peer.as_ref().map(CompactHead::of)))
        }
        Answer::Compared(Compared { stated, from, parts, differing, entries, next }) => {
            let from = from.as_ref().map(CompactAddress::of);
            let entries = List(entries.iter().map(CompactEntry::of).collect());
            (stated, AnswerForm::Compared { from, parts: *parts, differing: differing.clone(), entries, next: *next })
        }
        Answer::Gossip(_) | Answer::Performed(_) | Answer::Facts(..) => return None,
    };
    Some(pack(&(CompactHead::of(stated), form)))
}

pub(super) fn read_answer(method: Method, bytes: &[u8]) -> Reply {
    let (head, form): (CompactHead<'_>, _) = postcard::from_bytes(bytes).map_err(bad)?;
    let stated = head.read()?;
    Ok(match (method, form) {
        (Method::Ping, AnswerForm::Pong(about)) => {
            let about = about.map(CompactEntry::read).transpose()?.map(Box::new);
            Answer::Pong(Pong { stated, about })
        }
        (Method::Relay, AnswerForm::Relayed(reached, peer)) => {
            Answer::Relayed(Relayed { stated, reached, peer: peer.map(CompactHead::read).transpose()? })
        }
        (Method::Sync, AnswerForm::Compared { from, parts, differing, entries, next }) => {
            let from = from.map(CompactAddress::read).transpose()?;
            let entries = entries.read(CompactEntry::read)?;
            Answer::Compared(Compared { stated, from, parts, differing, entries, next })
        }
        _ => return Err(bad("it belongs to another method")),
    })
}
