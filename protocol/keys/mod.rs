//! One actor for each key, on the members that host its name.
//!
//! A key starts on the host that ranks first for it by [rendezvous hashing](crate::routing), and stays there when others join. That hashing
//! ranks two hosts alike in every view, so hosts agree in pairs, and need neither a coordinator nor numbered views.
//!
//! | question | answer |
//! |---|---|
//! | `Meet` | the keys that the host holds and for which the asker ranks higher, and the hosts that it knows |
//! | `Holds` | whether the host holds a key; if both run it, the lower term closes |
//! | `Locate` | the address of the key's instance, or whom to ask |
//! | `Take` | whether the host has taken this state |
//! | `Read` | the next part of a large state that the host offers |
//! | `Claim` | nothing; the host has noted that the asker holds a key out of rank |
//! | `Discard` | as for `Locate`, once the host has dropped a state that no host can read |
//!
//! A key is absent, arriving (its state is on its way), starting, open, closed (it finishes its mailbox) or stopped (its state waits to be
//! taken). All but the first count as *held*.
//!
//! # Why a key has one instance
//!
//! 1. A new host starts nothing until it has met every member, and every host that these name. A member answers only once it knows the
//!    asker as a host. Of two new hosts that share a member, one therefore meets the other.
//! 2. A host starts a key only if it ranks first among the hosts that do not drain. Before that, it asks those that have listed or claimed
//!    the key, and draining hosts of a higher rank. Usually there are none, so a start asks nobody. A host takes a state out of rank only
//!    once each higher host has noted its claim.
//! 3. A question is repeated until it has an answer, or its member is gone. No timeout counts as "no".
//! 4. A host that returns from a verdict is met again, and meets again those that tell it so.
//!
//! Two instances thus run only if a live host was declared failed, or if two new hosts share no member.
//!
//! # Why no message is lost or passed
//!
//! An address on the wire names one instance. A closed instance finishes its mailbox, and refuses all later messages. Nothing is forwarded.
//! A sender locates the key anew only once all that it has sent is taken or refused, and then sends the refused messages first.
//!
//! # What is not here
//!
//! Nothing is stored, and two states of one key are never merged.

mod batch;
mod host;
pub mod listing;
mod names;
mod parts;
mod view;
mod wire;

pub use self::{
    batch::{Batch, MAX_BATCHES},
    host::{Closing, Config, Failure, Host, NO_HEIR, Origin, Output, Remains, Time},
    names::{
        DELETE_METHOD, IF_RUNNING_SUFFIX, KeyAddress, KeyName, MAX_KEY_BYTES, STORE_METHODS, fact_key, hash_of,
        listed_method, store_offer_of, text_of,
    },
    parts::{ArrivingState, check_state_length, offered_part, part_at},
    view::{Standing, Statement, View},
    wire::{Answer, Handover, MAX_PART_BYTES, MAX_STATE_BYTES, Question, Request, Term},
};
