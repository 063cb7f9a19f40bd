//! [`OldState`]: what a kind gets to bring a stored state to its current shape.

use std::fmt::Display;

use serde::de::DeserializeOwned;

/// A stored state whose version is lower than that of its kind. [`Entity::migrate_state`](crate::Entity::migrate_state) gets it.
#[derive(Clone, Copy, Debug)]
pub struct OldState<'a> {
    pub(crate) json: &'a str,
    pub(crate) version: u32,
}

impl OldState<'_> {
    /// Returns the version that its kind had when it was written. That is 0 for a kind that has stated none.
    pub fn version(&self) -> u32 {
        self.version
    }

    /// Reads it as the type that it had then, or as any other that fits its JSON.
    ///
    /// # Errors
    /// If the JSON does not fit the type.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, MigrationError> {
        serde_json::from_str(self.json).map_err(MigrationError::new)
    }
}

/// Why a state cannot be migrated. Its calls then fail, and it stays as it is.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct MigrationError(String);

impl MigrationError {
    /// Creates an error from its description.
    pub fn new(why: impl Display) -> MigrationError {
        MigrationError(why.to_string())
    }
}
