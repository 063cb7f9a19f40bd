//! What is written down of a run: counts, the trace, and the recording that the page shows.

pub(crate) mod assumptions;
pub(crate) mod contents;
pub(crate) mod labels;
pub(crate) mod recorder;
pub(crate) mod recording;
pub(crate) mod senders;
pub(crate) mod sightings;
pub(crate) mod trace;
