//! The former items of `chinwag::launcher`.

use std::path::PathBuf;

use chinwag_actors::{
    launcher::{Launched, Launcher},
    settings::Settings,
};
use chinwag_protocol::{call::CallError, value::Value};

use crate::{launcher::ChildLauncher, program::Program};

/// Starts a program with `--config` and the new node's configuration. The child outlives this program.
#[deprecated(note = "name the program with `chinwag::Builder::program`, and call `status.spawn`")]
#[derive(Clone, Debug)]
pub struct ProcessLauncher {
    program: PathBuf,
}

impl ProcessLauncher {
    /// Creates a launcher that starts this program.
    pub fn new(program: impl Into<PathBuf>) -> ProcessLauncher {
        ProcessLauncher { program: program.into() }
    }
}

impl Launcher for ProcessLauncher {
    fn launch(&self, config: &Value) -> Result<Launched, CallError> {
        let mut launcher = ChildLauncher::new(Program::Named(self.program.clone())).detached(true);
        launcher.grandchildren = Settings::default().grandchildren();
        launcher.launch(config)
    }
}
