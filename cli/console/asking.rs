//! What the reader of lines asks of the node.

use tokio::sync::{mpsc, oneshot};

/// A request of the reader.
pub(super) enum Ask {
    /// Runs a line. The answer says whether it succeeded, and that the next line may be read.
    Run(String, oneshot::Sender<bool>),
    /// Asks for the names that can follow a dotted path.
    Names(String, std::sync::mpsc::Sender<Vec<String>>),
    /// Stops the code that runs while nobody waits for it, such as that of a timer.
    Interrupt,
}

/// Sends the requests of the line reader. The input ends when the last clone is dropped.
#[derive(Clone)]
pub(super) struct Questions(mpsc::UnboundedSender<Ask>);

impl Questions {
    /// Returns both sides.
    pub(super) fn channel() -> (Questions, mpsc::UnboundedReceiver<Ask>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        (Questions(sender), receiver)
    }

    /// Runs a line, and waits for its end. Returns whether it succeeded, or `None` if the node is gone.
    pub(super) fn run(&self, line: String) -> Option<bool> {
        let (done, ran) = oneshot::channel();
        self.0.send(Ask::Run(line, done)).ok()?;
        ran.blocking_recv().ok()
    }

    /// Returns the names that can follow a dotted path.
    pub(super) fn names(&self, path: &str) -> Vec<String> {
        let (reply, names) = std::sync::mpsc::channel();
        if self.0.send(Ask::Names(path.to_owned(), reply)).is_err() {
            return Vec::new();
        }
        names.recv().unwrap_or_default()
    }

    /// Stops the code that runs.
    pub(super) fn interrupt(&self) {
        // a node that is gone runs nothing
        let _ = self.0.send(Ask::Interrupt);
    }
}
