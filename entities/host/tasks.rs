//! [`Tasks`]: the tasks of a host, and [`Queues`], of which each has one.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use chinwag::actors::extension::watch;
use futures_util::future::LocalBoxFuture;

/// Starts tasks that end with the actor of the host. Their receiver closes then.
#[derive(Clone)]
pub(super) struct Tasks(pub watch::Receiver<()>);

impl Tasks {
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        let mut alive = self.0.clone();
        let task: LocalBoxFuture<'static, ()> = Box::pin(task);
        actix::spawn(async move {
            tokio::select! {
                biased;
                () = task => {}
                _ = alive.changed() => {}
            }
        });
    }
}

pub(super) trait Queue: Default + 'static {
    type Item;

    fn pop(&mut self) -> Option<Self::Item>;
}

/// Queues that do not wait for each other. Each exists, and has a task, until it is empty and its last item has been served.
pub(super) struct Queues<K, Q> {
    open: Rc<RefCell<BTreeMap<K, Q>>>,
    tasks: Tasks,
}

impl<K: Ord + Clone + 'static, Q: Queue> Queues<K, Q> {
    pub(super) fn new(tasks: Tasks) -> Queues<K, Q> {
        Queues { open: Rc::default(), tasks }
    }

    pub(super) fn look<T>(&self, key: &K, look: impl FnOnce(&Q) -> T) -> Option<T> {
        self.open.borrow().get(key).map(look)
    }

    /// Adds to a queue. If that is new, `serve` gets its items one by one.
    pub(super) fn push(&self, key: K, add: impl FnOnce(&mut Q), serve: impl AsyncFn(Q::Item) + 'static) {
        let mut open = self.open.borrow_mut();
        if let Some(queue) = open.get_mut(&key) {
            return add(queue);
        }
        add(open.entry(key.clone()).or_default());
        let open = self.open.clone();
        self.tasks.spawn(async move {
            let pop = || open.borrow_mut().get_mut(&key)?.pop();
            while let Some(item) = pop() {
                serve(item).await;
            }
            open.borrow_mut().remove(&key);
        });
    }
}
