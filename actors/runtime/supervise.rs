//! Supervised actors: an actor that panics is replaced, and its address leads to the replacement.
//!
//! ```text
//! Supervised::new(name)          an address, before there is an actor: the services of a node address each other
//! start(make)                    a task runs make(), and then the actor; messages wait meanwhile
//!   the actor, or make, panics   the messages that it has begun get `Crashed`, and the others stay in the mailbox
//!   the task catches the panic   and runs make() again: at once if a message may be the cause, and else after a growing pause
//! close()                        the actor ends at once and is not replaced; callers that wait get `Crashed`, and later ones `Stopping`
//! ```
//!
//! The `Supervisor` of actix restarts an actor that *stops*, not one that panics. State that must survive a panic is not held by
//! the actor; `make` hands it to each instance.

use std::{
    fmt,
    future::poll_fn,
    io,
    sync::{Arc, OnceLock},
    task::Poll,
    thread,
    time::Duration,
};

use actix::{
    Actor, Context, Handler, Message, System,
    dev::{
        SendError, ToEnvelope,
        channel::{AddressSender, channel},
    },
};
#[cfg(any(doc, test))]
use chinwag_protocol::call::ErrorKind;
use chinwag_protocol::{
    call::CallError,
    monitor::Down,
    sync::{Mutex, MutexGuard},
};
use futures_util::future::BoxFuture;
use tokio::{
    sync::oneshot,
    task::{AbortHandle, JoinHandle},
};

use super::{
    application,
    backoff::Backoff,
    errors::crashed,
    instance::{ActorInstance, InstanceEnd, LastLook},
    last_words::with_last_words,
    lasting_mailbox::LastingMailbox,
    mailbox_identity::mailbox_of,
    residents::{Dismissal, Resident, Residents},
    task::spawn_boxed,
};

/// The pauses before the replacements from the second panic on, so that a service that always panics costs little and still comes back.
/// A guess, as Erlang's supervisors pause not at all.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(1), Duration::from_secs(5));

/// Panics further apart than this count as separate, so the pause starts over.
const BACKOFF_RESET_TIME: Duration = Duration::from_mins(1);

/// The result of a message, or why the actor did not return one.
pub(crate) type Delivery<T> = BoxFuture<'static, Result<T, CallError>>;

/// Delivers messages of one type to the actor that handles them, which the sender need not know.
pub(crate) trait Deliver<M: Message>: Send + Sync {
    /// Puts a message into the actor's mailbox. Dropping the returned future before the actor has reached the message
    /// takes the message back.
    ///
    /// # Errors
    /// [`ErrorKind::Crashed`] if the actor panicked or was closed after it got the message, and [`ErrorKind::Stopping`] if it had ended
    /// before or never starts.
    fn deliver(&self, message: M) -> Delivery<M::Result>;
}

/// Starts an actor that is only started when it is first needed. Resolves when the actor has started or never will.
pub(crate) type StartOnDemand = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

/// What follows an offered actor.
pub(crate) struct Observer {
    /// Hears that the actor has stopped or has been replaced, on the thread of the actor. It also gets the identity of its addresses.
    pub report: Box<dyn Fn(Down, Option<u64>) + Send + Sync>,
    pub residents: Arc<Residents>,
    pub dismissal: Arc<Dismissal>,
}

/// The address of a supervised actor. It stays valid when the actor is replaced.
pub(crate) struct Supervised<A: Actor>(Arc<Slot<A>>);

struct Slot<A: Actor> {
    name: Arc<str>,
    on_demand: Option<StartOnDemand>,
    observer: Option<Box<Observer>>,
    last_look: Option<LastLook<A>>,
    /// Empty until the actor has been started.
    instance: OnceLock<Mutex<LiveActor<A>>>,
}

struct LiveActor<A: Actor> {
    addr: AddressSender<A>,
    /// Ends the actor, and the task that would replace it.
    task: AbortHandle,
    /// Set before the observer hears of it, when the task has not finished yet.
    has_stopped: bool,
    /// How many messages have come through this address. Those that the actor sends itself do not count.
    sent: u64,
}

impl<A: Actor> Clone for Supervised<A> {
    fn clone(&self) -> Supervised<A> {
        Supervised(self.0.clone())
    }
}

impl<A: Actor> fmt::Debug for Supervised<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Supervised({})", self.0.name)
    }
}

impl<A: Actor> Supervised<A> {
    /// The address of an actor that has yet to be started.
    pub(crate) fn new(name: impl Into<Arc<str>>) -> Supervised<A> {
        Supervised(Arc::new(Slot {
            name: name.into(),
            on_demand: None,
            observer: None,
            last_look: None,
            instance: OnceLock::new(),
        }))
    }

    /// Creates the address of an actor that has yet to be started, and whose fate is reported to `observer`.
    pub(crate) fn observed(
        name: impl Into<Arc<str>>,
        observer: Observer,
        last_look: Option<LastLook<A>>,
    ) -> Supervised<A> {
        Supervised(Arc::new(Slot {
            name: name.into(),
            on_demand: None,
            observer: Some(Box::new(observer)),
            last_look,
            instance: OnceLock::new(),
        }))
    }

    /// Returns what all addresses of the actor have in common, once it has been started.
    pub(crate) fn identity(&self) -> Option<u64> {
        mailbox_of(&self.instance()?.addr)
    }

    /// The address of an actor that its first message starts. Only the node's own thread can start actors, so
    /// `start` asks that thread.
    pub(crate) fn on_demand(name: impl Into<Arc<str>>, start: StartOnDemand) -> Supervised<A> {
        Supervised(Arc::new(Slot {
            name: name.into(),
            on_demand: Some(start),
            observer: None,
            last_look: None,
            instance: OnceLock::new(),
        }))
    }

    fn instance(&self) -> Option<MutexGuard<'_, LiveActor<A>>> {
        self.0.instance.get().map(|instance| instance.lock())
    }

    /// Puts a message into the mailbox, or returns it if the actor has not been started or has ended.
    pub(crate) fn send<M>(&self, message: M) -> Result<oneshot::Receiver<M::Result>, M>
    where
        A: Handler<M>,
        A::Context: ToEnvelope<A, M>,
        M: Message + Send + 'static,
        M::Result: Send,
    {
        let Some(mut instance) = self.instance().filter(|instance| !instance.has_stopped) else { return Err(message) };
        if self.0.observer.as_ref().is_some_and(|observer| observer.dismissal.is_noticed()) {
            return Err(message);
        }
        instance.sent += 1;
        let sent = match instance.addr.send(message) {
            // The actor has set a capacity, beside which each new clone has a place.
            Err(SendError::Full(message)) => instance.addr.clone().send(message),
            sent => sent,
        };
        sent.map_err(SendError::into_inner)
    }

    pub(crate) fn has_started(&self) -> bool {
        self.0.instance.get().is_some()
    }

    /// Whether the actor has stopped or was closed, so that it is not replaced.
    pub(crate) fn has_ended(&self) -> bool {
        self.instance().is_some_and(|instance| instance.has_stopped || instance.task.is_finished())
    }

    /// Lets an observed actor handle the messages that it has, and waits until it has stopped.
    pub(crate) async fn dismiss(&self) {
        if let Some(observer) = &self.0.observer {
            observer.dismissal.request();
            observer.dismissal.until_ended().await;
        }
    }

    /// Ends the actor at once, and does not replace it. Tasks that it has spawned continue.
    pub(crate) fn close(&self) {
        if let Some(mut instance) = self.instance() {
            instance.has_stopped = true;
            instance.task.abort();
        }
    }
}

impl<A, M> Deliver<M> for Supervised<A>
where
    A: Actor<Context = Context<A>> + Handler<M>,
    M: Message + Send + 'static,
    M::Result: Send,
{
    fn deliver(&self, message: M) -> Delivery<M::Result> {
        if self.has_ended() {
            return Box::pin(std::future::ready(Err(not_running())));
        }
        let address = self.clone();
        let sent = self.send(message);
        // The start is asked for here, and not when the answer is first awaited.
        let starting = match (&sent, &self.0.on_demand) {
            (Err(_), Some(start)) => Some(start()),
            _ => None,
        };
        Box::pin(async move {
            let request = match sent {
                Ok(request) => request,
                Err(message) => {
                    starting.ok_or_else(not_running)?.await;
                    address.send(message).map_err(|_| not_running())?
                }
            };
            request.await.map_err(|_| crashed(&address.0.name))
        })
    }
}

pub(crate) fn not_running() -> CallError {
    CallError::stopping("the node has not started, or has stopped")
}

impl<A: Actor<Context = Context<A>>> Supervised<A> {
    /// Starts the actor, and replaces it whenever it panics. `make` constructs each instance. Starting
    /// an actor a second time has no effect.
    pub(crate) fn start(&self, make: impl Fn() -> A + 'static) {
        if !self.has_started() {
            drop(self.spawn(make));
        }
    }

    /// Starts and supervises the actor on a new thread that ends with the actor. Returns once the actor has a mailbox.
    ///
    /// The actor sees the `System` of this thread, if there is one. Its thread is no arbiter of that system, and so does not end with it.
    pub(crate) fn start_on_own_thread(&self, make: impl Fn() -> A + Send + 'static) -> io::Result<()> {
        let actor = self.clone();
        let system = System::try_current();
        let (started, starting) = std::sync::mpsc::sync_channel::<()>(0);
        let remains = self.0.observer.as_ref().map(|observer| observer.dismissal.remains.begin());
        thread::Builder::new().name(self.0.name.replace('\0', "")).spawn(move || {
            let runtime = System::new();
            runtime.block_on(async {
                if let Some(system) = system {
                    System::set_current(system);
                }
                let running = actor.spawn(make);
                drop(started);
                // an error means that the actor was closed
                let _ = running.await;
            });
            // this stops the actors that it has started on its thread
            with_last_words(|| drop(runtime));
            drop(remains);
        })?;
        // nothing is sent, so the wait ends when the channel closes
        let _ = starting.recv();
        Ok(())
    }

    /// Puts a message into the mailbox, which the actor handles although nobody waits for the result.
    pub(crate) fn tell<M: Message<Result: Send> + Send + 'static>(&self, message: M)
    where
        A: Handler<M>,
    {
        if let Some(mut instance) = self.instance() {
            instance.sent += 1;
            // an error means that the actor has ended
            let _ = instance.addr.do_send(message);
        }
    }

    fn spawn(&self, make: impl Fn() -> A + 'static) -> JoinHandle<()> {
        // The mailbox has no bound of its own, as admission bounds the calls. actix's bound holds back no sender for long (each clone of
        // an address has a place beside it), makes a sender past it wait in a queue of wakers, and lets messages overtake each other.
        let (addr, mailbox) = channel(0);
        let observer = self.0.observer.as_ref();
        let resident = observer.map(|observer| Resident::new(observer.residents.clone(), observer.dismissal.clone()));
        let is_offered = resident.is_some();
        let supervising = Box::pin(self.clone().supervise(Box::new(make), LastingMailbox::new(mailbox, resident)));
        let running = spawn_boxed(if is_offered { application::future(supervising) } else { supervising });
        // this cannot fail: only the node's thread asks for actors to start
        let _ = self.0.instance.set(Mutex::new(LiveActor {
            addr,
            task: running.abort_handle(),
            has_stopped: false,
            sent: 0,
        }));
        running
    }

    /// Runs one instance after the other, until one stops.
    async fn supervise(self, make: Box<dyn Fn() -> A>, mut mailbox: LastingMailbox<A>) {
        let mut restarts = Restarts::new();
        loop {
            let before = mailbox.queue.taken;
            mailbox = match ActorInstance::new(&make, mailbox).run_to_end(self.0.last_look.clone()).await {
                InstanceEnd::Panicked(mailbox) => mailbox,
                InstanceEnd::Dismissed => return,
                InstanceEnd::Stopped(_) => break,
            };
            let sent = self.instance().map_or(0, |instance| instance.sent);
            let taken = mailbox.queue.taken - before;
            let pause = restarts.note_panic(sent, taken);
            log::error!(target: "chinwag::node", "{} panicked and is replaced (recent panics: {})", self.0.name, restarts.panics);
            // A pause would only delay a message that has come by another address, unless the actor has sent that itself.
            let has_news =
                poll_fn(
                    |task| if taken > 0 && mailbox.queue.has_foreign(task) { Poll::Ready(()) } else { Poll::Pending },
                );
            // the box keeps the task small
            if let Some(pause) = pause
                && Box::pin(tokio::time::timeout(pause, has_news)).await.is_ok()
            {
                restarts.pauses = PAUSES;
            }
            tokio::task::yield_now().await;
            self.report(Down::Restarted);
        }
        if let Some(mut instance) = self.instance() {
            instance.has_stopped = true;
        }
        self.report(Down::Stopped);
    }

    fn report(&self, why: Down) {
        if let Some(observer) = &self.0.observer {
            let identity = self.identity();
            (observer.report)(why, identity);
        }
    }
}

/// Decides how long a supervisor pauses after a panic.
struct Restarts {
    /// The panics since the last calm period, and the time of the last one.
    panics: u32,
    last: tokio::time::Instant,
    pauses: Backoff,
    /// How many messages of other senders the former instances have taken, at the most.
    taken: u64,
}

impl Restarts {
    fn new() -> Restarts {
        Restarts { panics: 0, last: tokio::time::Instant::now(), pauses: PAUSES, taken: 0 }
    }

    /// Returns the pause, given how many messages were ever sent, and how many the instance has taken. A message that causes a panic is
    /// gone afterwards, so a pause would only delay the next ones.
    fn note_panic(&mut self, sent: u64, taken: u64) -> Option<Duration> {
        let is_calm = self.last.elapsed() > BACKOFF_RESET_TIME;
        let has_advanced = taken > 0 && self.taken < sent;
        self.last = tokio::time::Instant::now();
        self.taken = sent.min(self.taken + taken);
        self.panics = if is_calm { 1 } else { self.panics.saturating_add(1) };
        if self.panics == 1 || has_advanced {
            self.pauses = PAUSES;
            return None;
        }
        Some(self.pauses.pause())
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, rc::Rc};

    use actix::ActorContext;

    use super::*;

    struct Fragile;

    impl Actor for Fragile {
        type Context = Context<Fragile>;
    }

    #[derive(Message)]
    #[rtype(result = "u32")]
    enum Do {
        Answer,
        Panic,
        Stop,
    }

    impl Handler<Do> for Fragile {
        type Result = u32;

        fn handle(&mut self, message: Do, context: &mut Context<Fragile>) -> u32 {
            match message {
                Do::Answer => 7,
                Do::Panic => panic!("on purpose"),
                Do::Stop => {
                    context.stop();
                    0
                }
            }
        }
    }

    async fn until(condition: impl Fn() -> bool) {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    #[actix::test]
    async fn an_actor_that_panics_is_replaced_each_time() {
        let made = Rc::new(Cell::new(0));
        let count = made.clone();
        let fragile = Supervised::new("fragile");
        let make = move || {
            count.set(count.get() + 1);
            Fragile
        };
        fragile.start(make);
        for replaced in 1..=5 {
            assert_eq!(fragile.deliver(Do::Answer).await, Ok(7));
            assert_eq!(fragile.deliver(Do::Panic).await.unwrap_err().kind, ErrorKind::Crashed);
            until(|| made.get() == replaced + 1).await;
        }
    }

    #[actix::test]
    async fn an_actor_whose_constructor_panics_is_constructed_again() {
        let made = Rc::new(Cell::new(0));
        let count = made.clone();
        let fragile = Supervised::new("fragile");
        let make = move || {
            count.set(count.get() + 1);
            // the second instance and the third cannot be constructed
            assert!(!(2..=3).contains(&count.get()), "on purpose");
            Fragile
        };
        fragile.start(make);
        assert_eq!(fragile.deliver(Do::Answer).await, Ok(7));
        assert!(fragile.deliver(Do::Panic).await.is_err());
        until(|| made.get() == 4).await;
        assert_eq!(fragile.deliver(Do::Answer).await, Ok(7));
    }

    #[actix::test]
    async fn the_first_message_starts_an_actor_that_is_started_on_demand() {
        let address: Rc<OnceLock<Supervised<Fragile>>> = Rc::default();
        let (ask, mut asked) = tokio::sync::mpsc::unbounded_channel::<oneshot::Sender<()>>();
        let start: StartOnDemand = Arc::new(move || {
            let (done, started) = oneshot::channel();
            ask.send(done).unwrap();
            Box::pin(async move { started.await.unwrap() })
        });
        let lazy = address.get_or_init(|| Supervised::on_demand("lazy", start)).clone();
        let starts = address.clone();
        actix::spawn(async move {
            while let Some(done) = asked.recv().await {
                starts.get().unwrap().start(|| Fragile);
                done.send(()).unwrap();
            }
        });
        assert_eq!(lazy.deliver(Do::Answer).await, Ok(7));
        assert_eq!(lazy.deliver(Do::Answer).await, Ok(7));
        let never = Supervised::<Fragile>::new("never");
        assert_eq!(never.deliver(Do::Answer).await.unwrap_err().kind, ErrorKind::Stopping);
    }

    #[actix::test]
    async fn an_actor_that_stops_or_is_closed_is_left_alone() {
        for close in [true, false] {
            let made = Rc::new(Cell::new(0));
            let count = made.clone();
            let leaving = Supervised::new("leaving");
            let make = move || {
                count.set(count.get() + 1);
                Fragile
            };
            leaving.start(make);
            assert_eq!(leaving.deliver(Do::Answer).await, Ok(7));
            if close {
                leaving.close();
            } else {
                let _ = leaving.deliver(Do::Stop).await;
            }
            until(|| !leaving.instance().unwrap().addr.connected() && leaving.has_ended()).await;
            assert_eq!(made.get(), 1);
            assert!(leaving.deliver(Do::Answer).await.unwrap_err().is_refused_as(&ErrorKind::Stopping));
        }
    }
}
