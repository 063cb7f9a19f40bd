//! Takes the messages for a key, and finds their instance while they wait.

use std::{
    pin::pin,
    sync::{Arc, OnceLock, atomic::Ordering},
    time::Duration,
};

use chinwag_protocol::{
    call::{Call, CallError, Client, ErrorCode, ErrorKind, MAX_DEADLINE},
    identity::Nid,
    keys::{IF_RUNNING_SUFFIX, KeyName},
    link::{Lane, posts::Letter},
    packed::Packed,
};
use futures_util::future::{OptionFuture, join_all};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep_until},
};

use super::{
    locating::{PAUSES, follow_hosts, hosts_of, locate, until_gone},
    sending::{OpenLine, fail},
};
use crate::{
    limits::limiter::client_of,
    outbound::{posting::PATIENCE, typed::Answering},
    platform::transport::{Replier, Typed},
    runtime::{errors::stopping, task::spawn, work::WorkToken},
    wiring::{
        caller::Caller,
        keys::{KeyLine, LineRoute, LineState, Located, Refused},
        node_wiring::NodeWiring,
        outboxes::{Appended, Draft, Item, Outgoing, Pacing, Place, QueuedCall},
    },
};

/// How long a node remembers where a key is that it has no address of, at the least. A guess; it takes a question to find out again.
const MEMORY_TIME: Duration = Duration::from_mins(1);

/// About the memory of a line whose messages wait, with its task and its question.
const WAITING_LINE_BYTES: usize = 6 << 10;

/// The destination that all such lines count as among the one-way messages of a node.
pub(crate) fn waiting_lines() -> Client {
    client_of(Client::NODE, "keys")
}

/// A key, as the addresses of one node lead to it.
pub(crate) struct KeyAddress {
    pub name: KeyName,
    /// Whether its messages start the key.
    pub may_start: bool,
    /// Found with the first message.
    line: OnceLock<Arc<KeyLine>>,
}

impl KeyAddress {
    /// Reads the service of an address, if that is a key's.
    pub(crate) fn of_service(service: &str) -> Option<KeyAddress> {
        let (name, may_start) = KeyName::of_service(service)?;
        Some(KeyAddress { name, may_start, line: OnceLock::new() })
    }

    pub(crate) fn line(&self, wiring: &Arc<NodeWiring>) -> Result<&Arc<KeyLine>, CallError> {
        if let Some(line) = self.line.get() {
            return Ok(line);
        }
        KeyName::check_key(&self.name.key)?;
        start_router(wiring)?;
        Ok(self.line.get_or_init(|| wiring.keys.line(&self.name)))
    }

    /// Returns whether messages of this node wait for the key's instance.
    pub(crate) fn is_waiting(&self) -> bool {
        self.line.get().is_some_and(|line| line.is_waiting())
    }

    /// Adds a one-way message to the last one, if that still waits and is like it.
    pub(crate) fn append(&self, draft: &Draft<'_>, pacing: Pacing) -> Option<Appended> {
        let mut state = self.line.get().filter(|_| self.may_start)?.lock();
        if let LineRoute::Open(instance) = &state.route {
            let appended = instance.outbox.append(draft, pacing)?;
            state.number(1);
            return Some(appended);
        }
        let queue = state.waiting.as_mut()?;
        queue.append(draft).then(|| Appended { room: queue.room(pacing) })
    }

    /// Accepts a one-way message. If many wait, this returns what ends once some have left.
    ///
    /// # Errors
    /// [`ErrorKind::NoOffer`] if the name has no host, and [`ErrorKind::Stopping`].
    pub(crate) fn post(
        &self,
        wiring: &Arc<NodeWiring>,
        mut letter: Outgoing,
        pacing: Pacing,
    ) -> Result<Option<oneshot::Receiver<()>>, CallError> {
        let line = self.line(wiring)?;
        letter.place = Some(Place { number: 0, may_start: self.may_start });
        if !self.may_start {
            let Letter { method, message } = letter.letters.first().clone();
            letter.letters = Letter { method: method + IF_RUNNING_SUFFIX, message }.into();
        }
        let mut state = line.lock();
        let number = if matches!(state.route, LineRoute::Open(_)) { state.number(1) } else { 0 };
        if let LineRoute::Open(instance) = &state.route {
            return OpenLine { wiring, line, instance }.pass_letters(letter, number, pacing);
        }
        self.check_hosted(wiring)?;
        // `do_send` cannot wait, and would be refused in a burst to keys that start as fast as they can
        if pacing != Pacing::None {
            state.charge.get_or_insert_with(|| wiring.budgets.posted.charge(waiting_lines(), WAITING_LINE_BYTES));
        }
        let room = state.queue().room(pacing);
        state.queue().push(Item::Letter(letter));
        wiring.keys.ensure_task(line);
        Ok(room)
    }

    /// Sends a call whose service is that of this address. `work` ends when the answer arrives.
    pub(crate) fn call(
        &self,
        wiring: &Arc<NodeWiring>,
        call: Call,
        message: Packed,
        work: Option<WorkToken>,
    ) -> Result<Answering, CallError> {
        let line = self.line(wiring)?;
        let (mut replier, answer) = Replier::with_answer();
        replier.work = work;
        let client = call.context.client();
        let deadline = wiring.time.clock.after(call.context.time_left);
        let mut call =
            QueuedCall { typed: Typed { call, message, lane: Lane::of("") }, deadline, replier, waiting: None };
        let mut state = line.lock();
        let number = if matches!(state.route, LineRoute::Open(_)) { state.number(1) } else { 0 };
        if let LineRoute::Open(instance) = &state.route {
            OpenLine { wiring, line, instance }.pass_call(call, number);
            return Ok(Answering::Awaited(answer));
        }
        self.check_hosted(wiring)?;
        let too_many = |why| CallError::new(ErrorKind::Busy, format!("too many calls wait for {}: {why}", self.name));
        call.waiting = Some(state.queue().waiting().take(client, 1).map_err(too_many)?);
        state.queue().push(Item::Call(Box::new(call)));
        line.has_new_call.notify_one();
        wiring.keys.ensure_task(line);
        Ok(Answering::Awaited(answer))
    }

    /// Checks that a message has somebody to wait for. A node that is joining cannot tell yet.
    fn check_hosted(&self, wiring: &Arc<NodeWiring>) -> Result<(), CallError> {
        if wiring.stage.has_ended() {
            return Err(stopping(&"this message"));
        }
        if Caller::new(wiring.clone()).is_joining() {
            return Ok(());
        }
        wiring.cluster.views.borrow().get(&self.name.gid)?;
        let hosts = hosts_of(wiring, &self.name.gid, &self.name.name);
        if hosts.has_holder() { Ok(()) } else { Err(hosts.no_host()) }
    }
}

/// Starts the task that looks after the lines of a node, unless it runs.
pub(crate) fn start_router(wiring: &Arc<NodeWiring>) -> Result<(), CallError> {
    if wiring.keys.has_router.swap(true, Ordering::AcqRel) {
        return Ok(());
    }
    wiring.post(Box::pin(KeyRouter(wiring.clone()).run()))
}

/// That task. The lines end when it is dropped with its node.
struct KeyRouter(Arc<NodeWiring>);

impl KeyRouter {
    async fn run(self) {
        let wiring = &self.0;
        let mut facts = wiring.cluster.facts.changes();
        let mut groups = wiring.cluster.group_changes.subscribe();
        let mut forget_at = wiring.time.clock.after(MEMORY_TIME);
        follow_hosts(wiring);
        loop {
            tokio::select! {
                biased;
                Ok(()) = facts.changed() => follow_hosts(wiring),
                Ok(()) = groups.changed() => follow_hosts(wiring),
                () = wiring.keys.needs_tasks.notified() => {
                    for line in wiring.keys.take_without_task() {
                        spawn(LineTask { wiring: wiring.clone(), line }.run());
                    }
                }
                () = sleep_until(forget_at) => {
                    wiring.keys.forget_unused();
                    forget_at = wiring.time.clock.after(MEMORY_TIME);
                }
            }
        }
    }
}

impl Drop for KeyRouter {
    fn drop(&mut self) {
        self.0.keys.close();
    }
}

/// The task of a line whose messages wait.
struct LineTask {
    wiring: Arc<NodeWiring>,
    line: Arc<KeyLine>,
}

impl LineTask {
    async fn run(self) {
        let LineTask { wiring, line } = &self;
        if matches!(line.lock().route, LineRoute::Left(_)) {
            Box::pin(self.leave_instance()).await;
        }
        while let Some(may_start) = self.next_need() {
            let locating = async {
                tokio::select! {
                    biased;
                    located = self.locate_idle(may_start) => Some(located),
                    () = self.until_given_up() => None,
                }
            };
            match self.expiring(locating, |state| state.waiting.is_none()).await {
                Some(Some(Ok(Some(instance)))) => self.open(instance),
                Some(Some(Ok(None))) => {
                    let why = CallError::new(ErrorKind::NoOffer, format!("{} does not run", line.name));
                    self.fail_first(|item| !may_start_with(item), &why.with_code(ErrorCode::KeyNotRunning));
                }
                Some(Some(Err(why))) => self.fail_first(|_| true, &why),
                Some(None) => self.fail_first(|_| true, &self.too_late()),
                None => {}
            }
        }
        if line.has_refusals() {
            wiring.keys.ensure_task(line);
        }
    }

    /// Waits until one-way messages have waited long enough. A host that drains may still work off the key's mailbox.
    async fn until_given_up(&self) {
        let LineTask { wiring, line } = self;
        let latest = wiring.time.now() + MAX_DEADLINE;
        loop {
            wiring.time.clock.sleep(PATIENCE).await;
            if wiring.time.now() >= latest || !hosts_of(wiring, &line.name.gid, &line.name.name).view.has_draining() {
                return;
            }
        }
    }

    /// Locates the key, and waits until nothing is under way to its instance.
    ///
    /// A host that was declared failed can return with the instance that the line has given up. Messages for it may still wait in the queue
    /// of their thread, and those that the line passes on would overtake them.
    async fn locate_idle(&self, may_start: bool) -> Result<Option<Located>, CallError> {
        let mut pauses = PAUSES;
        loop {
            match locate(&self.wiring, &self.line.name, may_start).await? {
                Some(instance) if !instance.outbox.is_idle() => {}
                located => return Ok(located),
            }
            self.wiring.time.clock.sleep(pauses.pause()).await;
        }
    }

    /// Returns whether the first message that waits may start the key. If none waits, the line has no task from now on.
    fn next_need(&self) -> Option<bool> {
        let mut state = self.line.lock();
        state.waiting.take_if(|queue| queue.items.is_empty());
        let need = match (&state.route, &state.waiting) {
            (LineRoute::Unknown, Some(queue)) => queue.items.front().map(may_start_with),
            _ => None,
        };
        state.charge.take_if(|_| need.is_none());
        self.line.has_task.store(need.is_some(), Ordering::SeqCst);
        need
    }

    /// Waits until the instance has taken or refused all that the line has sent, or its host is gone.
    async fn leave_instance(&self) {
        let LineTask { wiring, line } = self;
        let (arrivals, calls, host) = match &line.lock().route {
            LineRoute::Left(instance) => (instance.outbox.arrivals(), instance.calls.clone(), instance.host),
            LineRoute::Open(_) | LineRoute::Unknown => return,
        };
        let settled = async {
            join_all(arrivals).await;
            calls.until_idle().await;
        };
        let settled_or_gone = async {
            tokio::select! {
                biased;
                () = settled => {}
                () = self.until_failed(host) => {}
            }
        };
        self.expiring(settled_or_gone, |_| false).await;
        let passed = line.give_up_instance(&mut line.lock());
        for Refused { item, why, .. } in passed {
            fail(wiring, &line.name, item, &why);
        }
    }

    /// Waits until a host is no member any more. One that has only stopped hosting still answers.
    async fn until_failed(&self, host: Nid) {
        until_gone(&self.wiring, &self.line.name, host).await;
        let mut groups = self.wiring.cluster.group_changes.subscribe();
        while self.wiring.has_member(&host) && groups.changed().await.is_ok() {}
    }

    /// Passes all messages that wait to an instance, and lets further ones follow them.
    fn open(&self, instance: Located) {
        let LineTask { wiring, line } = self;
        instance.outbox.line.get_or_init(|| Box::new(line.service.clone()));
        let open = OpenLine { wiring, line, instance: &instance };
        let mut state = line.lock();
        line.expect_refusals(&state);
        for item in state.waiting.take().into_iter().flat_map(|mut queue| queue.end_pump()) {
            match item {
                Item::Letter(letters) => {
                    let number = state.number(letters.letters.count());
                    // an error means that the node has ended
                    let _ = open.pass_letters(letters, number, Pacing::None);
                }
                Item::Call(mut call) => {
                    call.typed.call.context.time_left = wiring.time.clock.until(call.deadline);
                    open.pass_call(*call, state.number(1));
                }
                Item::Watcher(_) => {}
            }
        }
        state.route = LineRoute::Open(instance);
    }

    /// Ends the messages at the front for which something holds.
    fn fail_first(&self, holds: impl Fn(&Item) -> bool, why: &CallError) {
        let mut failed = Vec::new();
        if let Some(queue) = &mut self.line.lock().waiting {
            failed.extend(std::iter::from_fn(|| queue.pop_if(&holds)));
        }
        for item in failed {
            fail(&self.wiring, &self.line.name, item, why);
        }
    }

    fn too_late(&self) -> CallError {
        let why = format!(
            "{} has got no instance in time: it is starting or moving, or its host waits for a member; if that lasts, `chinwag doctor` says why",
            self.line.name
        );
        CallError::new(ErrorKind::Busy, why)
    }

    /// Waits for something, and meanwhile ends the calls whose time is over. Returns `None` once that has made the wait `needless`.
    async fn expiring<T>(&self, awaited: impl Future<Output = T>, needless: impl Fn(&LineState) -> bool) -> Option<T> {
        let mut awaited = pin!(awaited);
        loop {
            let mut over = Vec::new();
            let mut next = None;
            let is_needless = {
                let mut state = self.line.lock();
                if let Some(queue) = state.waiting.as_mut().filter(|queue| queue.calls_waiting() > 0) {
                    let now = Instant::now();
                    over = queue.extract(|item| deadline_of(item).is_some_and(|deadline| deadline <= now));
                    next = queue.items.iter().filter_map(deadline_of).min();
                }
                state.waiting.take_if(|queue| queue.items.is_empty());
                needless(&state)
            };
            for item in over {
                fail(&self.wiring, &self.line.name, item, &self.too_late());
            }
            if is_needless {
                return None;
            }
            tokio::select! {
                biased;
                result = &mut awaited => return Some(result),
                () = self.line.has_new_call.notified() => {}
                Some(()) = OptionFuture::from(next.map(sleep_until)) => {}
            }
        }
    }
}

fn deadline_of(item: &Item) -> Option<Instant> {
    if let Item::Call(call) = item { Some(call.deadline) } else { None }
}

fn may_start_with(item: &Item) -> bool {
    match item {
        Item::Letter(letter) => letter.place.is_some_and(|place| place.may_start),
        Item::Call(call) => KeyName::may_start(&call.typed.call.service),
        Item::Watcher(_) => false,
    }
}
