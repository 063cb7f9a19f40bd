//! What the compact forms of gossip and membership have in common.

use serde::{Deserialize, Serialize};

use crate::{
    call::{CallError, ErrorKind},
    clock::ClockReading,
    group::Member,
    identity::NodeAddr,
    life::MOST,
    packed::{Packed, append_postcard},
    peer::{Stated, fields::bounded},
    swim::{ClusterId, FORMER_IDS, Incarnation, Statement},
};

pub(super) fn bad(why: impl ToString) -> CallError {
    CallError::new(ErrorKind::BadArgument, format!("a message of a peer is malformed: {}", why.to_string()))
}

pub(super) fn pack(form: &impl Serialize) -> Packed {
    Packed::blob(|bytes| append_postcard(form, bytes))
}

/// Checks numbers that a node may have to pass on as those of JavaScript.
pub(super) fn exact<const N: usize>(numbers: [u64; N]) -> Result<[u64; N], CallError> {
    if numbers.iter().all(|number| *number <= MOST) {
        Ok(numbers)
    } else {
        Err(bad(format_args!("a number is above {MOST}")))
    }
}

/// A list of at most `N` elements.
#[derive(Serialize, Deserialize)]
#[serde(bound(deserialize = "T: Deserialize<'de>"))]
pub(super) struct List<T, const N: usize>(#[serde(deserialize_with = "bounded::<_, _, N>")] pub Vec<T>);

impl<T, const N: usize> List<T, N> {
    pub(super) fn read<U>(self, read: impl FnMut(T) -> Result<U, CallError>) -> Result<Vec<U>, CallError> {
        self.0.into_iter().map(read).collect()
    }
}

/// The host, the port and the prefix of a node.
#[derive(PartialEq, Serialize, Deserialize)]
pub(super) struct CompactAddress<'a>(&'a str, u16, &'a str);

impl<'a> CompactAddress<'a> {
    pub(super) fn of(node: &'a NodeAddr) -> CompactAddress<'a> {
        CompactAddress(node.ip(), node.port(), node.prefix())
    }

    pub(super) fn read(self) -> Result<NodeAddr, CallError> {
        let node = NodeAddr::new(self.0, self.1).with_prefix(self.2);
        node.check()?;
        Ok(node)
    }

    /// Reads the sender of a request, which is usually the `last` one.
    pub(super) fn read_sender(self, last: &mut Option<Member>) -> Result<Option<Member>, CallError> {
        if last.as_ref().is_none_or(|last| CompactAddress::of(&last.node) != self) {
            *last = Some(self.read()?.into());
        }
        Ok(last.clone())
    }
}

/// The life, turn, cluster, former clusters and clock of a node, the name of its cluster, and its hybrid time.
#[derive(Serialize, Deserialize)]
pub(super) struct CompactStatement<'a>(u64, u32, u64, [u64; FORMER_IDS], Option<u64>, &'a str, Option<ClockReading>);

impl<'a> CompactStatement<'a> {
    pub(super) fn of(stated: &'a Stated) -> CompactStatement<'a> {
        let Statement { incarnation: Incarnation { life, turn }, cluster, formerly, clock, .. } = stated.statement;
        let number = |cluster: Option<ClusterId>| cluster.map_or(0, ClusterId::number);
        CompactStatement(life, turn, number(cluster), formerly.map(number), clock, stated.name.as_str(), stated.time)
    }

    pub(super) fn read(self) -> Result<Stated, CallError> {
        let CompactStatement(life, turn, cluster, formerly, clock, name, time) = self;
        exact([life, clock.unwrap_or(0)])?;
        let cluster = ClusterId::new(cluster);
        let formerly = formerly.map(ClusterId::new);
        let statement = Statement { cluster, formerly, clock, ..Statement::of(Incarnation { life, turn }) };
        Ok(Stated { statement, name: name.into(), time, ..Stated::default() })
    }
}
