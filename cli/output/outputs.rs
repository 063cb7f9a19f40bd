//! The program's standard output and standard error.

use std::{
    io::{self, IsTerminal},
    time::Duration,
};

use chinwag::Output;

use crate::output::{
    logging::{Log, LogArgs},
    screen::Screen,
};

/// How long the program waits at its end until its output has been read.
const FINAL_FLUSH: Duration = Duration::from_secs(1);

/// This program's standard output and standard error, to which writing never blocks, and the terminal that both share
/// with the line that a person types.
#[derive(Clone, Debug)]
pub(crate) struct Outputs {
    pub(crate) out: Output,
    pub(crate) err: Output,
    pub(crate) screen: Screen,
    pub(crate) log: Log,
}

impl Outputs {
    pub(crate) fn open(log: LogArgs) -> Outputs {
        let screen = Screen::default();
        let out = io::stdout();
        let err = io::stderr();
        let out_is_terminal = out.is_terminal();
        let err_is_terminal = err.is_terminal();
        let err = Output::new(screen.writer(err, err_is_terminal));
        let log = Log::new(err.clone(), log);
        Outputs { out: Output::new(screen.writer(out, out_is_terminal)), err, screen, log }
    }
}

impl Drop for Outputs {
    fn drop(&mut self) {
        self.err.flush_within(FINAL_FLUSH);
        self.out.flush_within(FINAL_FLUSH);
    }
}
