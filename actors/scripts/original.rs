//! Functions that the node holds for the engine that they belong to.
//!
//! ```text
//! code      local.routes.put({f}, 'x')     -> the engine keeps f under a number; the node gets its text and the number
//! node      calls x.f, or answers routes.get -> the engine finds f by the number, with its variables
//! node      drops the service               -> the engine drops f
//! ```
//!
//! What the code of such a function makes counts for its number, and ends with it, too.
//!
//! Numbers are never used again, so a number that belongs to an engine that has been replaced is not found, and the text
//! is evaluated instead.

use std::sync::atomic::{AtomicBool, Ordering};

use super::ended::{Ended, Numbered};

/// Stands for a function of an engine.
#[derive(Debug)]
pub struct Original {
    number: u64,
    /// Reports that the node no longer holds the function; `None` inside an engine.
    _held: Option<Numbered>,
    /// Whether a caller was told that the function is gone.
    told: AtomicBool,
}

/// Where the variables are that a function uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variables {
    /// With the function, in the engine.
    Kept,
    /// Where the function was written, because it arrived as text.
    LeftBehind,
    /// They were in an engine that is gone.
    Lost,
}

impl Original {
    /// Stands for the function with this number, inside its engine.
    pub fn new(number: u64) -> Original {
        Original { number, _held: None, told: AtomicBool::new(false) }
    }

    /// Stands for the function with this `number` while the node holds it.
    pub fn held(number: u64, ended: &Ended) -> Original {
        Original { number, _held: Some(Numbered { number, ended: ended.clone() }), told: AtomicBool::new(false) }
    }

    /// Returns the number by which the engine finds the function.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Notes that a caller is told that the function is gone. Returns whether it is the first.
    pub fn tell(&self) -> bool {
        !self.told.swap(true, Ordering::AcqRel)
    }
}
