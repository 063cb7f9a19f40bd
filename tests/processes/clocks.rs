//! Processes with wrong clocks.
