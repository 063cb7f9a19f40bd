//! What holds for the source text of the crates.
#![allow(clippy::unwrap_used)]

mod exemptions;
mod layers;
mod links;
mod properties;
mod surface;
