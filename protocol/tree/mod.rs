//! Calls on large groups, which travel down a tree of members.
//!
//! The caller orders its members by their keys and [cuts](cut) them into *parts*. The first member of each part is its *relay*: it runs
//! the call, does the same with the rest of its part, and answers for all of it.
//!
//! ```text
//! A                                                  B, the first of 1,500
//! Request(id, 1500, the task, hash of the part) ->   finds the part in its own view, or answers that it `Differs`
//! Request(id, 1500, the task, the members)      ->   only then
//! Request(id, 1500)                             ->   `Working`, or `Lacks` if the task was lost
//!                                               <-   `Done`: what each member has answered, or one reduced value
//! ```
//!
//! A relay that fails or stays silent is [replaced](Part::after): the rest of its part goes to two others, and it is asked for its own
//! answer alone. Each member keeps its answer under the id of the call, so it runs the call once however it is asked. Only one answer
//! is taken for a part, so nobody is counted twice.
//!
//! Nodes that cannot relay keep no answers. They are reported to the caller, which calls each of them once.
//!
//! The models are MRNet (Roth, Arnold and Miller, 2003) and the gateways of ClusterShell.

mod asking;
mod reduce;
mod repeats;
#[cfg(test)]
mod tests;
mod wire;

use std::ops::Range;

pub use self::repeats::{MemberTime, Repeats, call_id};
pub use self::{
    asking::{Asking, Form, Step, Verdict},
    reduce::Reduce,
    wire::{Answer, Gathered, Members, Request, Task, Work},
};
use crate::{
    call::{CallError, ErrorKind, Performed},
    identity::NodeAddr,
};

/// The largest group whose members the caller calls itself by default. Up to this size all calls are under way at once and take one round trip,
/// while a tree takes two.
pub const MOST_DIRECT: usize = 512;

/// The most parts that a node asks at first. Three steps reach 266,304 members.
pub const WIDTH: usize = 64;

/// Members that follow each other in the order of their keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// Their places among the members that this node answers for. It is not empty.
    pub places: Range<usize>,
    /// Whether another relay may have reached them.
    pub is_repeated: bool,
}

/// Cuts places into parts of nearly the same size, and into no more than `width`.
pub fn cut(places: Range<usize>, width: usize, is_repeated: bool) -> impl Iterator<Item = Part> {
    let first = places.start;
    let count = places.len();
    let parts = width.min(count);
    let border = move |part: usize| first + count * part / parts;
    (0..parts).map(move |part| Part { places: border(part)..border(part + 1), is_repeated })
}

impl Part {
    /// Returns what a verdict settles, and the parts that have to be asked instead. `members` are all that this node answers for.
    pub fn after(self, verdict: Verdict, members: &[NodeAddr]) -> (Gathered, Vec<Part>) {
        let Part { places, is_repeated } = self;
        let relay = places.start;
        let mut settled = Gathered::default();
        let (asks_relay, is_repeated) = match verdict {
            Verdict::Done(gathered) => return (gathered.moved_by(relay), Vec::new()),
            Verdict::Late => {
                let late =
                    |member| CallError::new(ErrorKind::DeadlineExceeded, format!("{member} did not answer in time"));
                let members = members.iter().enumerate().skip(relay).take(places.len());
                settled.replies = members.map(|(place, member)| (place, Err(late(member)))).collect();
                return (settled, Vec::new());
            }
            Verdict::Unable => {
                settled.unable.push(relay);
                (false, is_repeated)
            }
            Verdict::Silent => (true, true),
            Verdict::Failed(why) => {
                let was_refused = why.performed() == Performed::No;
                // A relay may fail only because its part is too large. One that has broken off may be a new process without its answer.
                let asks_relay = places.len() > 1 && why.kind != ErrorKind::Interrupted;
                if !asks_relay {
                    let why = if was_refused && is_repeated {
                        CallError::new(ErrorKind::Interrupted, format!("{why}; a relay may have reached it"))
                    } else {
                        why
                    };
                    settled.replies.push((relay, Err(why)));
                }
                (asks_relay, is_repeated || !was_refused)
            }
        };
        // halves get past many members that cannot relay in a few steps
        let alone = asks_relay.then_some(Part { places: relay..relay + 1, is_repeated });
        (settled, alone.into_iter().chain(cut(relay + 1..places.end, 2, is_repeated)).collect())
    }
}
