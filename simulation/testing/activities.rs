//! [`Activities`]: the code of an application and of its test that has begun and not ended.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    fmt,
    future::poll_fn,
    rc::Rc,
    time::Duration,
};

use futures_util::{FutureExt as _, StreamExt as _, future::LocalBoxFuture, stream::FuturesUnordered};
use tokio::sync::Notify;

use crate::machine::{
    moment::{Moment, Seconds, on_node},
    remains::{IDLE_TIME, unless_idle},
    runtime,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Activity {
    Test,
    /// What the application does when this node has started.
    Start(usize),
    Action(String, usize),
    Check(&'static str),
}

impl fmt::Display for Activity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Activity::Test => f.write_str("the test"),
            Activity::Start(node) => write!(f, "the start of node {node}"),
            Activity::Action(name, node) => write!(f, "the action {name:?} on node {node}"),
            Activity::Check(name) => write!(f, "the check {name:?}"),
        }
    }
}

/// An activity that is under way.
struct OpenActivity {
    activity: Activity,
    began: Duration,
    /// When it last ran.
    ran: Duration,
}

#[derive(Default)]
pub(crate) struct Activities {
    open: RefCell<BTreeMap<u64, OpenActivity>>,
    count: Cell<u64>,
    ended: Notify,
}

/// Ends an activity, also one that has panicked or whose node has ended.
struct Closing(Rc<Activities>, u64);

impl Drop for Closing {
    fn drop(&mut self) {
        self.0.open.borrow_mut().remove(&self.1);
        self.0.ended.notify_waiters();
    }
}

impl Activities {
    /// Notes that an activity begins, and returns the future that runs it.
    pub(crate) fn run<'a, T: 'a>(
        self: &Rc<Self>,
        activity: Activity,
        mut work: LocalBoxFuture<'a, T>,
    ) -> LocalBoxFuture<'a, Option<T>> {
        let node = if let Activity::Start(node) | Activity::Action(_, node) = activity { Some(node) } else { None };
        let closing = Closing(self.clone(), self.count.replace(self.count.get() + 1));
        self.open
            .borrow_mut()
            .insert(closing.1, OpenActivity { activity, began: Moment::elapsed(), ran: Moment::elapsed() });
        let noted = poll_fn(move |task| {
            let Closing(activities, number) = &closing;
            activities.open.borrow_mut().entry(*number).and_modify(|open| open.ran = Moment::elapsed());
            on_node(node, || work.poll_unpin(task))
        });
        // this polls the work only when it was woken, even in the main future, which tokio polls whenever any task runs
        FuturesUnordered::from_iter([noted]).into_future().map(|(result, _)| result).boxed_local()
    }

    /// Runs an activity in a task of its own. Whenever it has been idle for long, `is_orphaned` says whether it may wait for a killed
    /// process. If it stays idle after that, nobody waits for it any more.
    pub(crate) fn spawn(
        self: &Rc<Self>,
        activity: Activity,
        work: LocalBoxFuture<'static, ()>,
        is_orphaned: impl Fn() -> bool + 'static,
    ) {
        let closing = Closing(self.clone(), self.count.get());
        let mut work = self.run(activity, work);
        runtime::spawn(async move {
            let mut was_orphaned = false;
            while unless_idle(IDLE_TIME, work.as_mut()).await.is_none() {
                if was_orphaned {
                    drop(closing);
                    work.await;
                    return;
                }
                was_orphaned = is_orphaned();
            }
        });
    }

    /// Returns when the oldest of some activities began.
    pub(crate) fn since(&self, is_meant: impl Fn(&Activity) -> bool) -> Option<Duration> {
        self.open.borrow().values().find(|open| is_meant(&open.activity)).map(|open| open.began)
    }

    /// Waits until none of some activities is under way.
    pub(crate) async fn until_ended(&self, is_meant: impl Fn(&Activity) -> bool) {
        while self.since(&is_meant).is_some() {
            self.ended.notified().await;
        }
    }

    /// Returns a line for each of the oldest activities.
    pub(crate) fn describe(&self) -> Vec<String> {
        const SHOWN: usize = 6;
        let open = self.open.borrow();
        let line = |OpenActivity { activity, began, ran }: &OpenActivity| {
            format!("{activity} began at {}, and last ran at {}", Seconds(*began), Seconds(*ran))
        };
        let more = (open.len() > SHOWN).then(|| format!("{} later ones have not ended either", open.len() - SHOWN));
        open.values().take(SHOWN).map(line).chain(more).collect()
    }
}
