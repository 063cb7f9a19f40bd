//! Stands for the crate that has `simulated.rs` as its `src/tests.rs`.

mod board;
#[cfg(test)]
mod simulated;
