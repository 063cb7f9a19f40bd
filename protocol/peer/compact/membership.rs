//! Probes and comparisons of views.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::fields::{Address, List, StatedForm, bad, exact, pack};
use crate::{
    call::CallError,
    group::Member,
    identity::{Gid, Nid},
    packed::Packed,
    peer::{
        Answer, Body, Compared, Entry, MAX_HEARD, MAX_LISTED_GROUPS, Method, Ping, Pong, Relay, Relayed, Reply,
        Request, Stated, Sync, fields,
        membership::{MORE_GROUPS, divide, unite},
    },
    swim::{Claim, Incarnation, MAX_ENTRIES, MAX_PARTS, Update},
};

type Groups = Option<List<Gid, MAX_LISTED_GROUPS>>;

/// The further groups of the entry in a pong. They follow the answer, where earlier releases do not look.
type MoreGroups = [List<Gid, MORE_GROUPS>; 2];

fn groups_of(groups: &Option<Vec<Gid>>) -> Groups {
    divide(groups.clone()).0.map(List)
}

fn read_groups(groups: Groups) -> Option<Vec<Gid>> {
    groups.map(|groups| groups.0)
}

/// A statement with the hashes of the view and of the facts, and the number of calls.
#[derive(Serialize, Deserialize)]
struct Head<'a>(#[serde(borrow)] StatedForm<'a>, u64, Option<u64>, Option<u32>);

impl<'a> Head<'a> {
    fn of(stated: &'a Stated) -> Head<'a> {
        Head(StatedForm::of(stated), stated.statement.view, stated.facts, stated.calls)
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
struct EntryForm<'a> {
    #[serde(borrow)]
    node: Address<'a>,
    incarnation: (u64, u32),
    claim: Claim,
    by: [u8; 32],
    groups: [Groups; 2],
}

impl<'a> EntryForm<'a> {
    fn of(Entry { update, node, groups, remembered }: &'a Entry) -> EntryForm<'a> {
        let Update { incarnation: Incarnation { life, turn }, claim, by, .. } = *update;
        let groups = [groups, remembered].map(groups_of);
        EntryForm { node: Address::of(node), incarnation: (life, turn), claim, by: *by.as_bytes(), groups }
    }

    fn read(self) -> Result<Entry, CallError> {
        let EntryForm { node, incarnation: (life, turn), claim, by, groups } = self;
        let node = node.read()?;
        let [life] = exact([life])?;
        let [groups, remembered] = groups.map(read_groups);
        let update =
            Update { peer: node.key(), incarnation: Incarnation { life, turn }, claim, by: Nid::from_bytes(by) };
        Ok(Entry { update, node, groups, remembered })
    }
}

#[derive(Serialize, Deserialize)]
enum RequestForm<'a> {
    Ping {
        #[serde(borrow)]
        about: Option<EntryForm<'a>>,
        inquire: Option<Address<'a>>,
        heard: List<(Gid, u64), MAX_HEARD>,
        welcome: Groups,
        kept: bool,
        merge: Option<u64>,
    },
    Relay(Address<'a>, Duration),
    Sync {
        parts: List<u64, MAX_PARTS>,
        first: usize,
        news: List<EntryForm<'a>, MAX_ENTRIES>,
        merge: Option<u64>,
        joining: bool,
        groups: [Groups; 2],
    },
}

pub(super) fn write_request(Request { from, stated, body }: &Request) -> Option<Packed> {
    let form = match body {
        // these are written as values
        Body::Ping(Ping { about: Some(entry), .. }) if entry.has_many_groups() => return None,
        Body::Sync(Sync { groups: Some(groups), .. }) if groups.len() > MAX_LISTED_GROUPS => return None,
        Body::Ping(Ping { about, inquire, heard, welcome, kept, merge }) => RequestForm::Ping {
            about: about.as_deref().map(EntryForm::of),
            inquire: inquire.as_ref().map(Address::of),
            heard: List(heard.iter().take(MAX_HEARD).cloned().collect()),
            welcome: groups_of(welcome),
            kept: *kept,
            merge: *merge,
        },
        Body::Relay(Relay { to, budget }) => RequestForm::Relay(Address::of(to), *budget),
        Body::Sync(Sync { parts, first, news, merge, joining, groups, remembered }) => RequestForm::Sync {
            parts: List(parts.clone()),
            first: *first,
            news: List(news.iter().map(EntryForm::of).collect()),
            merge: *merge,
            joining: *joining,
            groups: [groups, remembered].map(groups_of),
        },
        Body::Gossip(_) | Body::Listing(_) | Body::Facts(_) => return None,
    };
    Some(pack(&(Address::of(&from.as_ref()?.node), Head::of(stated), form)))
}

pub(super) fn read_request(bytes: &[u8], last: &mut Option<Member>) -> Result<Request, CallError> {
    let (from, head, form): (Address<'_>, Head<'_>, _) = postcard::from_bytes(bytes).map_err(bad)?;
    let body = match form {
        RequestForm::Ping { about, inquire, heard, welcome, kept, merge } => Body::Ping(Ping {
            about: about.map(EntryForm::read).transpose()?.map(Box::new),
            inquire: inquire.map(Address::read).transpose()?,
            heard: heard.0,
            welcome: read_groups(welcome),
            kept,
            merge,
        }),
        RequestForm::Relay(to, budget) => Body::Relay(Relay { to: to.read()?, budget }),
        RequestForm::Sync { parts, first, news, merge, joining, groups } => {
            let news = news.read(EntryForm::read)?;
            let [groups, remembered] = groups.map(read_groups);
            Body::Sync(Sync { parts: parts.0, first, news, merge, joining, groups, remembered })
        }
    };
    Ok(Request { from: from.read_sender(last)?, stated: head.read()?, body })
}

#[derive(Serialize, Deserialize)]
enum AnswerForm<'a> {
    Pong(#[serde(borrow)] Option<EntryForm<'a>>),
    Relayed(bool, Option<Head<'a>>),
    Compared {
        from: Option<Address<'a>>,
        #[serde(deserialize_with = "fields::part")]
        parts: usize,
        #[serde(deserialize_with = "fields::parts")]
        differing: Vec<usize>,
        entries: List<EntryForm<'a>, MAX_ENTRIES>,
        next: Option<usize>,
    },
}

pub(super) fn write_answer(answer: &Answer) -> Option<Packed> {
    let (stated, form) = match answer {
        Answer::Pong(Pong { stated, about: Some(entry) }) if entry.has_many_groups() => {
            let more: MoreGroups = [&entry.groups, &entry.remembered].map(|groups| List(divide(groups.clone()).1));
            return Some(pack(&(Head::of(stated), AnswerForm::Pong(Some(EntryForm::of(entry))), more)));
        }
        Answer::Pong(Pong { stated, about }) => (stated, AnswerForm::Pong(about.as_deref().map(EntryForm::of))),
        Answer::Relayed(Relayed { stated, reached, peer }) => {
            (stated, AnswerForm::Relayed(*reached, peer.as_ref().map(Head::of)))
        }
        Answer::Compared(Compared { stated, from, parts, differing, entries, next }) => {
            let from = from.as_ref().map(Address::of);
            let entries = List(entries.iter().map(EntryForm::of).collect());
            (stated, AnswerForm::Compared { from, parts: *parts, differing: differing.clone(), entries, next: *next })
        }
        Answer::Gossip(_) | Answer::Performed(_) | Answer::Listed(_) | Answer::Facts(..) => return None,
    };
    Some(pack(&(Head::of(stated), form)))
}

pub(super) fn read_answer(method: Method, bytes: &[u8]) -> Reply {
    let ((head, form), rest): ((Head<'_>, _), _) = postcard::take_from_bytes(bytes).map_err(bad)?;
    let stated = head.read()?;
    Ok(match (method, form) {
        (Method::Ping, AnswerForm::Pong(about)) => {
            let mut about = about.map(EntryForm::read).transpose()?.map(Box::new);
            if let Some((entry, [groups, remembered])) =
                about.as_mut().zip(postcard::from_bytes::<MoreGroups>(rest).ok())
            {
                entry.groups = unite(entry.groups.take(), groups.0);
                entry.remembered = unite(entry.remembered.take(), remembered.0);
            }
            Answer::Pong(Pong { stated, about })
        }
        (Method::Relay, AnswerForm::Relayed(reached, peer)) => {
            Answer::Relayed(Relayed { stated, reached, peer: peer.map(Head::read).transpose()? })
        }
        (Method::Sync, AnswerForm::Compared { from, parts, differing, entries, next }) => {
            let from = from.map(Address::read).transpose()?;
            let entries = entries.read(EntryForm::read)?;
            Answer::Compared(Compared { stated, from, parts, differing, entries, next })
        }
        _ => return Err(bad("it belongs to another method")),
    })
}
