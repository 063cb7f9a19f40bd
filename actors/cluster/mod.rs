//! What a node knows of the members: their events, their facts, and the actors that they offer.

pub(crate) mod calls;
pub(crate) mod events;
pub(crate) mod facts;
pub(crate) mod listing;
pub(crate) mod numbers;
pub(crate) mod offered;
pub(crate) mod offers;
pub(crate) mod providers;
pub(crate) mod zone_meter;
