//! How many members a node calls at once, so that the copies of the arguments fit its memory.

use chinwag_protocol::{
    tree::MOST_DIRECT,
    value::{Value, memory_bytes},
    wire::{self, Limits},
};

use crate::{limits::limiter::Permit, wiring::caller::Caller};

/// The most calls at once. A guess: enough to call a hundred nodes concurrently, and few enough that a large group does not
/// fill every queue of this node.
pub(crate) const MAX_CONCURRENT_CALLS: usize = MOST_DIRECT;

/// The memory that the arguments of these calls may take together, in bytes, and how much they may take even if the node's budget is
/// spent. Both are guesses.
const MAX_BYTES: usize = 32 << 20;
const FREE_BYTES: usize = 256 << 10;

/// Returns how many members are called at once, and the memory for it. Each call has its own copy of the arguments, and their text.
pub(super) fn calls_at_once(caller: &Caller, arguments: &[Value], members: usize) -> (usize, Option<Permit>) {
    let longest = Limits::default().written;
    let mut text = 0;
    for argument in arguments {
        text = wire::encoded_len_within(argument, longest - text).map_or(longest, |length| text + length);
    }
    let bytes = text.max(memory_bytes(arguments)).max(1);
    let mut calls = members.min(MAX_BYTES / bytes).clamp(1, MAX_CONCURRENT_CALLS);
    while calls > 1 && calls * bytes > FREE_BYTES {
        match caller.wiring().budgets.arguments.take(caller.client(), calls * bytes) {
            Ok(spent) => return (calls, Some(spent)),
            Err(_) => calls /= 2,
        }
    }
    (calls, None)
}
