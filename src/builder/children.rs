//! The nodes that the node of a [`Builder`] starts by `status.spawn`.

use std::{ffi::OsString, path::PathBuf};

use super::Builder;
use crate::{
    launcher::{ChildExit, RunningChildren},
    output::Output,
    program::Program,
};

impl Builder {
    /// Sets the program that `status.spawn` starts. It must take `--config`, `--end-with-stdin` and `--children` as `chinwag` does.
    ///
    /// Default: the `chinwag` program, in the directory of the running executable or else in a directory of `PATH`. If there is
    /// none, `spawn` fails with `SpawnFailed`. The application itself is never started again, because it would not become a
    /// node.
    ///
    /// ```no_run
    /// use chinwag::{Node, NodeAddr};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::builder()
    ///     .port(0)
    ///     .program("/usr/local/bin/chinwag")
    ///     .child_argument("--log-level=warn")
    ///     .on_child_exit(|child| println!("{child:?}"))
    ///     .start()
    ///     .await?;
    /// let child = node.spawn(NodeAddr::new("127.0.0.1", 0)).await?;
    /// println!("{child} is up");
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn program(mut self, program: impl Into<PathBuf>) -> Builder {
        self.children.program = Program::Named(program.into());
        self
    }

    /// Sets whether the node starts other nodes by `status.spawn`. A node that starts none fails these calls with
    /// `Unsupported`. Default: yes.
    ///
    /// ```
    /// use chinwag::{ErrorKind, Node, NodeAddr};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::builder().port(0).spawns(false).start().await?;
    /// let refused = node.spawn(NodeAddr::new("127.0.0.1", 0)).await.unwrap_err();
    /// assert_eq!(refused.kind, ErrorKind::Unsupported);
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn spawns(mut self, on: bool) -> Builder {
        self.children.none = !on;
        self
    }

    /// Lets the nodes that this node spawns outlive it. Default: they end when the node ends, even if its process is killed.
    /// [`Settings::children`](chinwag_actors::settings::Settings::children) bounds their number.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().program("/usr/local/bin/chinwag").children_outlive_it();
    /// ```
    pub fn children_outlive_it(mut self) -> Builder {
        self.children.detached = true;
        self
    }

    /// Sets the list in which the node keeps the spawned nodes that are up.
    #[doc(hidden)]
    pub fn list_children_in(mut self, running: RunningChildren) -> Builder {
        self.children.running = running;
        self
    }

    /// Adds an argument with which the program of spawned nodes starts, besides those that a node passes on by itself. Default: none.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().child_argument("--log-level=warn");
    /// ```
    pub fn child_argument(mut self, argument: impl Into<OsString>) -> Builder {
        self.children.inherited.arguments.push(argument.into());
        self
    }

    /// Sets the output that gets the lines that spawned nodes write. Default: the standard error of this process.
    ///
    /// ```no_run
    /// use chinwag::{Node, Output};
    /// let log = std::fs::File::create("children.log")?;
    /// let builder = Node::builder().child_output(Output::new(log));
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn child_output(mut self, output: Output) -> Builder {
        self.children.output = Some(output);
        self
    }

    /// Sets what to call, on the node's thread, when a spawned node that had been up has ended. Default: a log line.
    ///
    /// ```
    /// let builder = chinwag::Node::builder().on_child_exit(|child| eprintln!("a node has ended: {child:?}"));
    /// ```
    pub fn on_child_exit(mut self, on_exit: impl Fn(&ChildExit) + Send + 'static) -> Builder {
        self.children.on_exit = Some(Box::new(on_exit));
        self
    }
}
