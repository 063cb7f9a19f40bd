//! [`Threads`]: where the instances of a name run.

use std::{io, thread};

use actix::System;
use chinwag_protocol::routing::mix;
use futures_util::future::LocalBoxFuture;
use tokio::sync::mpsc;

use crate::runtime::{application, task::spawn_boxed};

/// Makes the task of an instance, on the thread that runs it.
pub(super) type MakeTask = Box<dyn FnOnce() -> LocalBoxFuture<'static, ()> + Send>;

/// The threads of a name. Without any, its instances run on the node's thread. Each ends, with its tasks, when this is dropped.
#[derive(Default)]
pub(super) struct Threads(Vec<mpsc::UnboundedSender<MakeTask>>);

impl Threads {
    pub(super) fn start(name: &str, count: usize) -> io::Result<Threads> {
        (0..count).map(|_| start_thread(name)).collect::<io::Result<_>>().map(Threads)
    }

    /// Runs the task of a key with this hash.
    pub(super) fn spawn(&self, hash: u64, make: MakeTask) {
        if self.0.is_empty() {
            return drop(spawn_boxed(application::future(make())));
        }
        // a thread that has ended drops the task, which its keeper notices
        let _ = self.0[(mix(hash) % self.0.len() as u64) as usize].send(make);
    }
}

/// Starts a thread that sees the `System` of this one, and is no arbiter of it.
fn start_thread(name: &str) -> io::Result<mpsc::UnboundedSender<MakeTask>> {
    let (sender, mut tasks) = mpsc::unbounded_channel::<MakeTask>();
    let system = System::try_current();
    thread::Builder::new().name(name.replace('\0', "")).spawn(move || {
        System::new().block_on(async {
            if let Some(system) = system {
                System::set_current(system);
            }
            while let Some(make) = tasks.recv().await {
                actix::spawn(make());
            }
        });
    })?;
    Ok(sender)
}
