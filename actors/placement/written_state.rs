//! [`WrittenState`]: the state of a key or a singleton between two instances, with the version of its type.

use std::{any::Any, cmp::Ordering, fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    packed::Packed,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// A state as an earlier version of the program has written it. The migration of [`PerKey::state_version`](crate::offer::PerKey::state_version)
/// or of [`Singleton::state_version`](crate::offer::Singleton::state_version) gets it.
pub struct WrittenState {
    version: u32,
    form: Form,
}

enum Form {
    Moved(Packed),
    Stored(Arc<str>),
}

impl WrittenState {
    pub(super) const fn stored(version: u32, json: Arc<str>) -> WrittenState {
        WrittenState { version, form: Form::Stored(json) }
    }

    /// Returns the version that the state had when it was written. That is 0 if the program has stated none.
    pub const fn version(&self) -> u32 {
        self.version
    }

    /// Reads it as the type that it had then, or as any other that fits.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`] if it does not fit the type.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, CallError> {
        let unfit = |why: &dyn fmt::Display| CallError::new(ErrorKind::BadArgument, why.to_string());
        match &self.form {
            Form::Moved(state) => state.read_state().map_err(|why| unfit(&why)),
            Form::Stored(json) => serde_json::from_str(json).map_err(|why| unfit(&why)),
        }
    }
}

impl fmt::Debug for WrittenState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WrittenState").field("version", &self.version).finish_non_exhaustive()
    }
}

/// What travels with a state that moves. It follows the state's bytes, and its own length is the last byte.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Label {
    pub version: u32,
    /// Set if the key has a store.
    pub row: Option<RowLabel>,
}

/// What the last instance of a stored key knew of its row.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct RowLabel {
    /// The row's last saver when the instance began, and the instance itself. A row with any other one is newer than the state.
    pub savers: [u64; 2],
    /// Whether the store has confirmed this very state.
    pub is_saved: bool,
    /// The time until its alarm.
    pub alarm: Option<Duration>,
}

impl Label {
    /// Adds the label to the bytes of a state.
    pub(super) fn attach(self, mut state: Vec<u8>) -> Packed {
        // it has only numbers, which can be written in fewer than 256 bytes
        let label = Packed::write(&self).unwrap_or_default();
        state.extend_from_slice(&label);
        state.push(label.len() as u8);
        Packed::from_vec(state)
    }

    pub(super) fn detach(labelled: &Packed) -> Result<(Label, WrittenState), String> {
        let bytes = Bytes::from(labelled.clone());
        let read = || {
            let (length, rest) = bytes.split_last()?;
            let end = rest.len().checked_sub(usize::from(*length))?;
            let label: Label = Packed::from(bytes.slice(end..rest.len())).read().ok()?;
            Some((label, WrittenState { version: label.version, form: Form::Moved(bytes.slice(..end).into()) }))
        };
        read().ok_or_else(|| "its state is damaged".to_owned())
    }
}

type Migrate = dyn Fn(WrittenState) -> Result<Box<dyn Any>, String> + Send + Sync;

/// The version of a state's type in this program, and how it reads earlier ones.
#[derive(Default)]
pub(super) struct Versions {
    pub current: u32,
    migrate: Option<Box<Migrate>>,
}

impl Versions {
    pub(super) fn new<S: 'static, E: fmt::Display>(
        current: u32,
        migrate: impl Fn(WrittenState) -> Result<S, E> + Send + Sync + 'static,
    ) -> Versions {
        let migrate = move |state| match migrate(state) {
            Ok(state) => Ok(Box::new(state) as Box<dyn Any>),
            Err(why) => Err(why.to_string()),
        };
        Versions { current, migrate: Some(Box::new(migrate)) }
    }

    pub(super) fn read<S: DeserializeOwned + 'static>(&self, state: WrittenState) -> Result<S, String> {
        let version = state.version;
        match (version.cmp(&self.current), &self.migrate) {
            (Ordering::Greater, _) => {
                Err(format!("its state has the version {version}, and this host knows only {}", self.current))
            }
            (Ordering::Less, Some(migrate)) => {
                let state = migrate(state)
                    .map_err(|why| format!("its state of version {version} cannot be migrated: {why}"))?;
                let of_other_type =
                    |_| format!("the migration of its state has to return a {}", std::any::type_name::<S>());
                state.downcast().map(|state| *state).map_err(of_other_type)
            }
            _ => state.read().map_err(|why| format!("its state cannot be read: {}", why.message)),
        }
    }
}
