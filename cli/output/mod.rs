//! What the program prints: its streams, its log, tables and progress.

pub(crate) mod escape;
pub(crate) mod listing;
pub(crate) mod log_lines;
pub(crate) mod logging;
pub(crate) mod outputs;
pub(crate) mod quote;
pub(crate) mod screen;
pub(crate) mod waiting;
