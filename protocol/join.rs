//! Joining a cluster, from the seeds to "settled". [`Joining`] is the machine.
//!
//! ```text
//! newcomer -- sync(joining) --> seed      the seed admits it (`check_newcomer`), and the two compare their views
//! newcomer -- settled() ------> seed      was the seed settled by then? If so, the newcomer is, too
//! newcomer -- settled() ------> all       otherwise, in rounds: all seeds, the seeds of new ones, and some members
//!   one is settled                        the newcomer joins through it
//!   none is                               the gravest answer decides between waiting and starting a cluster
//! ```
//!
//! | part | decides |
//! |---|---|
//! | [`Join`] | through whom the node tries to join next, and when |
//! | [`Settling`] | when it knows the members that came before it, or that there are none |
//! | `SponsorCheck` | whether it can still rely on the member through which it has settled |
//! | [`SeedState`] | what each seed has answered. Readiness, the log and `doctor` read that one table. |
//! | [`check_newcomer`] | whether a node may join through this one |

mod admission;
mod machine;
mod settling;
mod sponsor;
mod steps;
mod table;

pub use self::sponsor::{SponsorCheck, SponsorVerdict};
pub use self::{
    admission::{Host, STRANGER, check_newcomer, failed_call_back, other_cluster, other_name},
    machine::{Heard, Joining},
    settling::{Finding, LINGER, LINGER_ALONE, Report, Settling, Stage},
    steps::{Failure, Join, MAX_CANDIDATES, Outcome, Reason, Start, Step},
    table::{Lead, SAMPLE, SeedRow, SeedState},
};
