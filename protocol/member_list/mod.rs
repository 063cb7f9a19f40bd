//! What the membership of a node keeps beside [who is alive](crate::swim): where its members are, news that waits for a collector,
//! and changes of groups that wait for members ([`Handoff`]).

mod addresses;
mod collecting;
pub(crate) mod handoff;

pub use addresses::AddressBook;
pub use collecting::Collecting;
pub use handoff::{Delivery, GroupChange, Handoff};
pub use handoff::{Membership, MissedEdit};

pub use crate::peer::known::Known;
