//! [`Part`]: whatever holds state on a node, and so has a say in when the node is ready and when it may go.

use std::{cell::RefCell, fmt, future::ready, rc::Rc};

use chinwag_protocol::{call::CallError, value::Text};
use futures_util::future::LocalBoxFuture;

use super::report::PartReport;
use crate::runtime::{application, last_words::as_last_words};

/// Something that holds state on a node. The node is ready only when each part has caught up, and a drain waits until each has handed over.
/// Gossip, topics and shared values are parts, and [`NodeHandle::add_part`](crate::handle::NodeHandle::add_part) adds one of yours.
///
/// The methods run on the node's own thread, one at a time, and must not block it. Their futures are dropped when the node stops waiting.
///
/// ```
/// # use chinwag_actors::{environment::Environment, node, prelude as chinwag};
/// use chinwag::{CallError, Part, Progress};
///
/// struct Cache;
///
/// impl Part for Cache {
///     async fn catch_up(&self, progress: &Progress) {
///         progress.waits_for("the prices from the database");
///         // load them
///     }
///
///     async fn hand_over(&self, progress: &Progress) -> Result<(), CallError> {
///         progress.waits_for("the database to take the changed prices");
///         // write them back
///         Ok(())
///     }
/// }
///
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// node.add_part("cache", Cache).await?;
/// node.ready().await?;
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
pub trait Part: 'static {
    /// Ends once the part has what came before this node. It is called when the node knows the members of its groups, and again when it
    /// returns after it has left. There is no deadline: only an operator ends the wait.
    fn catch_up(&self, progress: &Progress) -> impl Future<Output = ()> {
        let _ = progress;
        ready(())
    }

    /// Ends once nothing is lost if the node ends. A drain calls this while the node still takes calls, and again after the
    /// [last](Progress::is_last) one. A stop and a leave call it once. It can call other members and their actors each time.
    ///
    /// # Errors
    /// What cannot be handed over. The error of the last call is logged, and is in the result of the drain.
    fn hand_over(&self, progress: &Progress) -> impl Future<Output = Result<(), CallError>> {
        let _ = progress;
        ready(Ok(()))
    }

    /// Says how full the part is, what it has done, and what is wrong with it. It is called whenever somebody looks at the node.
    fn report(&self, report: &mut PartReport) {
        let _ = report;
    }
}

/// Lets a [`Part`] say what it waits for.
pub struct Progress {
    report: Rc<dyn Fn(String)>,
    is_last: bool,
}

impl fmt::Debug for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Progress").field("is_last", &self.is_last).finish_non_exhaustive()
    }
}

impl Progress {
    pub(crate) fn new(is_last: bool, report: impl Fn(String) + 'static) -> Progress {
        Progress { report: Rc::new(report), is_last }
    }

    fn share(&self) -> Progress {
        Progress { report: self.report.clone(), is_last: self.is_last }
    }

    /// Says what the part waits for, in words that can follow "waits for". `chinwag doctor` shows them, and so does the log if a drain runs
    /// out of time.
    pub fn waits_for(&self, what: impl Into<String>) {
        (self.report)(what.into());
    }

    /// Whether the part hands over for the last time. The node then takes no more work, or has left its groups.
    pub fn is_last(&self) -> bool {
        self.is_last
    }
}

/// The parts of a node, with their names.
pub(crate) type Parts = RefCell<Vec<(Text, Rc<dyn AnyPart>)>>;

/// A [`Part`] of any type.
pub(crate) trait AnyPart {
    fn catch_up<'a>(&'a self, progress: &'a Progress) -> LocalBoxFuture<'a, ()>;

    fn hand_over<'a>(&'a self, progress: &'a Progress) -> LocalBoxFuture<'a, Result<(), CallError>>;
    fn report(&self) -> PartReport;
}

/// A part of the application, which is [marked](application) as such.
pub(crate) struct ApplicationPart(pub Rc<dyn AnyPart>);

impl AnyPart for ApplicationPart {
    fn catch_up<'a>(&'a self, progress: &'a Progress) -> LocalBoxFuture<'a, ()> {
        let part = self.0.clone();
        let progress = progress.share();
        application::future(Box::pin(async move { part.catch_up(&progress).await }))
    }

    fn hand_over<'a>(&'a self, progress: &'a Progress) -> LocalBoxFuture<'a, Result<(), CallError>> {
        let part = self.0.clone();
        let progress = progress.share();
        application::future(Box::pin(async move { as_last_words(part.hand_over(&progress)).await }))
    }

    fn report(&self) -> PartReport {
        self.0.report()
    }
}

impl Drop for ApplicationPart {
    fn drop(&mut self) {
        application::discard(self.0.clone());
    }
}

impl<P: Part> AnyPart for P {
    fn catch_up<'a>(&'a self, progress: &'a Progress) -> LocalBoxFuture<'a, ()> {
        Box::pin(Part::catch_up(self, progress))
    }

    fn hand_over<'a>(&'a self, progress: &'a Progress) -> LocalBoxFuture<'a, Result<(), CallError>> {
        Box::pin(Part::hand_over(self, progress))
    }

    fn report(&self) -> PartReport {
        let mut report = PartReport::default();
        Part::report(self, &mut report);
        report
    }
}
