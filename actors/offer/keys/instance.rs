//! The life of one instance of a key, on its own thread: from its constructor to its state.

use std::{
    any::Any,
    fmt,
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::pin,
    sync::Arc,
    task::Poll,
    time::Duration,
};

use actix::{
    Actor, ActorContext as _, ActorFutureExt as _, AsyncContext as _, Context, Handler, Message,
    dev::{
        Envelope, SendError,
        channel::{AddressReceiver, AddressSender, channel},
    },
    fut::wrap_future,
};
use chinwag_protocol::{
    keys::{Closing, Failure, KeyName, NO_HEIR, Term},
    packed::Packed,
    value::Text,
};
use futures_util::{FutureExt as _, future::LocalBoxFuture};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep_until, timeout_at},
};

use super::{threads::MakeTask, unanswered::UnansweredMessages};
use crate::{
    cluster::offered::AnyAddress,
    delivery::Sent,
    offer::{
        receiver::{Accepts, Erased, Instance},
        supervision::ANSWERING_TIME,
        whole_actor::ActorAddress,
    },
    runtime::{
        instance::{ActorInstance, InstanceEnd},
        last_words::{as_last_words, with_last_words},
        lasting_mailbox::LastingMailbox,
        residents::{Dismissal, Residence, Resident},
        turn::KeyTurn,
    },
    wiring::{caller::Caller, node_wiring::NodeWiring, reading::reading_as, stage::Stage},
};

/// How long a new instance has for its first message, which its sender sends only once it knows the address. A guess: some round trips.
const FIRST_MESSAGE_TIME: Duration = Duration::from_secs(2);

/// The address of one instance of a key, as its host has it.
#[doc(hidden)]
pub struct KeyInstance<A: Actor> {
    sender: AddressSender<A>,
    pub(super) unanswered: Arc<UnansweredMessages>,
}

impl<A: Actor> KeyInstance<A> {
    pub(super) fn new(unanswered: Arc<UnansweredMessages>) -> (KeyInstance<A>, AddressReceiver<A>) {
        // admission bounds the messages, as for any supervised actor
        let (sender, receiver) = channel(0);
        (KeyInstance { sender, unanswered }, receiver)
    }
}

impl<A: Actor> Clone for KeyInstance<A> {
    fn clone(&self) -> KeyInstance<A> {
        KeyInstance { sender: self.sender.clone(), unanswered: self.unanswered.clone() }
    }
}

impl<A: Actor> fmt::Debug for KeyInstance<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyInstance")
    }
}

impl<A: Actor> Instance for KeyInstance<A> {
    /// Only its host ends it, by its gate.
    fn is_connected(&self) -> bool {
        true
    }
}

impl<A: Actor> ActorAddress for KeyInstance<A> {
    type Actor = A;
}

#[diagnostic::do_not_recommend]
impl<A, M> Accepts<M> for KeyInstance<A>
where
    A: Actor<Context = Context<A>> + Handler<M>,
    M: Message<Result: Send> + Send + 'static,
{
    fn send_to_mailbox(&self, message: M) -> Option<Sent<M::Result>> {
        let work = self.unanswered.begin();
        let sent = match self.sender.send(message) {
            // The actor has set a capacity, beside which each new clone has a place.
            Err(SendError::Full(message)) => self.sender.clone().send(message),
            sent => sent,
        };
        Some(Sent::supervised(sent.ok()?, work))
    }
}

/// The future of an actor, or of why there is none.
pub(super) type Constructing<A> = LocalBoxFuture<'static, Result<A, String>>;

type Construct<A> = dyn Fn(String, Term) -> Constructing<A> + Send + Sync;
type Save<A> = dyn Fn(&mut A) -> Result<Packed, Unwritten> + Send + Sync;
type Restore<A> = dyn Fn(String, Term, State) -> Result<Constructing<A>, String> + Send + Sync;
type Hook<A> = dyn Fn(&mut A) -> LocalBoxFuture<'static, Result<(), String>> + Send + Sync;

/// How a state leaves one instance, and enters the next.
pub(super) struct Moving<A> {
    pub save: Box<Save<A>>,
    /// An error means that the state cannot be read.
    pub restore: Box<Restore<A>>,
    /// Reads a state, and drops it.
    pub discard: fn(&Packed),
}

/// What `save` has returned.
pub(super) enum State {
    Written(Packed),
    Unwritten(Box<dyn Any + Send>),
}

/// A state that cannot be written, and so can only start an instance on the same host.
pub(super) struct Unwritten {
    pub state: Box<dyn Any + Send>,
    pub why: String,
}

/// What the program has given for the instances of a name.
pub(super) struct Recipe<A> {
    pub construct: Box<Construct<A>>,
    pub moving: Option<Moving<A>>,
    pub before_stop: Option<Box<Hook<A>>>,
    pub idle_after: Option<Duration>,
}

/// A recipe without the type of its actor.
pub(super) trait AnyRecipe: Send + Sync {
    fn prepare(self: Arc<Self>, launch: Launch) -> Prepared;

    /// Breaks the ties in a state that is lost, whose other ends would wait for it to arrive.
    fn discard(&self, wiring: &Arc<NodeWiring>, state: &Packed);
}

/// What an instance begins with, and how it talks to its host.
pub(super) struct Launch {
    pub wiring: Arc<NodeWiring>,
    pub name: KeyName,
    pub term: Term,
    pub state: Option<State>,
    pub backlog: Option<Backlog>,
    /// Gets the outcome of the constructor, and of `started`.
    pub started: oneshot::Sender<Result<(), Failure>>,
    /// Asks the host to close the instance.
    pub ask_to_close: Box<dyn Fn(Closing) + Send>,
    /// Comes once all messages that the node has taken for the instance are in its mailbox.
    pub order: oneshot::Receiver<Order>,
}

pub(super) struct Order {
    pub name: Box<KeyName>,
    pub closing: Closing,
    pub ended: oneshot::Sender<Ending>,
}

/// An instance that has yet to run.
pub(super) struct Prepared {
    /// Makes an address for each name under which the node offers it.
    pub address: Box<dyn Fn() -> Box<dyn AnyAddress>>,
    pub unanswered: Arc<UnansweredMessages>,
    pub task: MakeTask,
}

/// The messages that an actor has left when it stopped.
pub(super) struct Backlog {
    /// A `Vec<Envelope<A>>`.
    messages: Box<dyn Any + Send>,
    unanswered: Arc<UnansweredMessages>,
}

/// What an instance has left.
pub(super) enum Ending {
    Nothing,
    Backlog(Backlog),
    State(Packed),
    Unwritten(Unwritten),
    /// Its state should have moved or been saved, and was not.
    Lost(String),
    /// It has stopped before its first message. A further instance would probably do the same.
    StoppedAtOnce,
}

impl<A: Actor<Context = Context<A>>> AnyRecipe for Recipe<A> {
    fn prepare(self: Arc<Recipe<A>>, launch: Launch) -> Prepared {
        let unanswered = launch.backlog.as_ref().map_or_else(Arc::default, |backlog| backlog.unanswered.clone());
        let (address, receiver) = KeyInstance::<A>::new(unanswered.clone());
        Prepared {
            address: Box::new(move || Box::new(Erased(address.clone()))),
            unanswered: unanswered.clone(),
            task: Box::new(move || Box::pin(live(self, launch, receiver, unanswered))),
        }
    }

    fn discard(&self, wiring: &Arc<NodeWiring>, state: &Packed) {
        if let Some(Moving { discard, .. }) = &self.moving {
            // the ties in a state that cannot be read break when their time is over
            let _ = catch_unwind(AssertUnwindSafe(|| reading_as(Caller::new(wiring.clone()), || discard(state))));
        }
    }
}

/// A running instance.
struct Life<A: Actor<Context = Context<A>>> {
    recipe: Arc<Recipe<A>>,
    actor: ActorInstance<A>,
    /// What the code of the actor can learn of its key.
    turn: KeyTurn,
    dismissal: Arc<Dismissal>,
    unanswered: Arc<UnansweredMessages>,
    /// How many messages it had taken when it last took one, and when that was.
    taken: u64,
    active_at: Instant,
    /// Set while it works off its mailbox before it stops. A drain goes on while it does.
    awaited_by: Option<Arc<Stage>>,
}

async fn live<A: Actor<Context = Context<A>>>(
    recipe: Arc<Recipe<A>>,
    launch: Launch,
    receiver: AddressReceiver<A>,
    unanswered: Arc<UnansweredMessages>,
) {
    let Launch { wiring, name, term, state, backlog, started, ask_to_close, mut order } = launch;
    let is_new = state.is_none();
    let may_start = true;
    let turn = KeyTurn::new(name.service(may_start));
    // the boxes keep the task small while it waits for messages
    let actor = match Box::pin(construct(&recipe, &wiring, &turn, name.key, term, state)).await {
        Ok(actor) => actor,
        Err(why) => return drop(started.send(Err(why))),
    };
    let dismissal = Dismissal::new(Residence::Managed);
    let mut mailbox =
        LastingMailbox::new(receiver, Some(Resident::new(wiring.stage.residents.clone(), dismissal.clone())));
    if let Some(Ok(messages)) = backlog.map(|backlog| backlog.messages.downcast::<Vec<Envelope<A>>>()) {
        mailbox.inherit(*messages);
    }
    let actor = ActorInstance::new(|| actor, mailbox);
    let mut life =
        Life { recipe, actor, turn, dismissal, unanswered, taken: 0, active_at: Instant::now(), awaited_by: None };
    // an error means that the node has ended, and so does the order
    let _ = started.send(Ok(()));
    let (ended, ending) = match life.serve(&wiring, &mut order, &*ask_to_close).await {
        Ok(None) => return,
        Ok(Some(Order { name, closing, ended })) => (ended, Box::pin(life.finish(&wiring, name, closing)).await),
        Err(end) => {
            ask_to_close(Closing::Stopped);
            let Ok(Order { ended, .. }) = order.await else { return };
            (ended, Err(end))
        }
    };
    let ending = match ending {
        Ok(ending) => ending,
        Err(end) => life.remains_of(end, is_new).await,
    };
    drop(life);
    let _ = ended.send(ending);
}

async fn construct<A>(
    recipe: &Recipe<A>,
    wiring: &Arc<NodeWiring>,
    turn: &KeyTurn,
    key: Text,
    term: Term,
    state: Option<State>,
) -> Result<A, Failure> {
    turn.set_moving(state.is_some());
    let constructing = async {
        let key = key.to_string();
        let constructing = match (state, &recipe.moving) {
            (Some(state), Some(Moving { restore, .. })) => {
                reading_as(Caller::new(wiring.clone()), || restore(key, term, state))
            }
            (Some(_), None) => Err("this host takes no states, because it lacks `moves_state`".to_owned()),
            (None, _) => Ok((recipe.construct)(key, term)),
        };
        constructing.map_err(Failure::Unreadable)?.await.map_err(Failure::Transient)
    };
    let mut constructing = pin!(AssertUnwindSafe(constructing).catch_unwind());
    let constructed = poll_fn(|task| turn.within(|| constructing.poll_unpin(task))).await;
    turn.set_moving(false);
    constructed.unwrap_or_else(|_| Err(Failure::Transient("its constructor has panicked".to_owned())))
}

impl<A: Actor<Context = Context<A>>> Life<A> {
    /// Runs the actor until something else has ended.
    async fn run_until<T>(&mut self, other: impl Future<Output = T>) -> Result<T, InstanceEnd<A>> {
        let mut other = pin!(other);
        poll_fn(|task| {
            if let Poll::Ready(end) = self.turn.within(|| self.actor.poll_unpin(task)) {
                return Poll::Ready(Err(end));
            }
            if self.actor.taken() != self.taken {
                self.taken = self.actor.taken();
                self.active_at = Instant::now();
                if let Some(stage) = &self.awaited_by {
                    stage.note_progress();
                }
            }
            other.as_mut().poll(task).map(Ok)
        })
        .await
    }

    /// Runs the actor until the host has closed it. Returns `None` if the node has ended.
    async fn serve(
        &mut self,
        wiring: &NodeWiring,
        order: &mut oneshot::Receiver<Order>,
        ask_to_close: &dyn Fn(Closing),
    ) -> Result<Option<Order>, InstanceEnd<A>> {
        let Some(idle_after) = self.recipe.idle_after.map(|time| wiring.time.clock.to_real(time)) else {
            return self.run_until(order).await.map(Result::ok);
        };
        loop {
            let since = self.active_at;
            let patience = if self.taken == 0 { idle_after.max(FIRST_MESSAGE_TIME) } else { idle_after };
            // a first message makes the wait shorter
            let mut idle = Box::pin(sleep_until((since + patience).min(Instant::now() + idle_after)));
            let ordered = poll_fn(|task| match order.poll_unpin(task) {
                Poll::Ready(order) => Poll::Ready(Some(order.ok())),
                Poll::Pending => idle.poll_unpin(task).map(|()| None),
            });
            if let Some(order) = self.run_until(ordered).await? {
                return Ok(order);
            }
            if self.active_at == since && since.elapsed() >= patience {
                if self.unanswered.work.unfinished() == 0 && !self.turn.is_held() {
                    ask_to_close(Closing::Idle);
                }
                // a host that lacks its members keeps the instance
                self.active_at = Instant::now();
            }
        }
    }

    /// Lets the actor take a step after the messages in its mailbox. The step sends its result when it is done.
    async fn after_mailbox<T: Send + 'static>(
        &mut self,
        step: impl FnOnce(&mut A, &mut Context<A>, oneshot::Sender<T>) + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (done, result) = oneshot::channel();
        // The step stays in the backlog of an actor that stops before it, and must not run in the next instance.
        let step = move |actor: &mut A, context: &mut Context<A>| {
            if !done.is_closed() {
                step(actor, context, done);
            }
        };
        self.actor.enqueue(Box::new(step)).await;
        result
    }

    /// Lets the actor finish its mailbox, takes or saves its state, and stops it.
    async fn finish(
        &mut self,
        wiring: &NodeWiring,
        name: Box<KeyName>,
        closing: Closing,
    ) -> Result<Ending, InstanceEnd<A>> {
        let emptied = self.after_mailbox(|_, _, done| _ = done.send(())).await;
        self.awaited_by = Some(wiring.stage.clone());
        let _ = self.run_until(emptied).await?;
        self.awaited_by = None;
        let unanswered = self.unanswered.clone();
        let answered = timeout_at(wiring.time.clock.after(ANSWERING_TIME), unanswered.work.until_idle());
        let _ = self.run_until(answered).await?;
        let recipe = self.recipe.clone();
        let mut ending = Ending::Nothing;
        if recipe.before_stop.is_some() && closing != Closing::Outranked {
            let recipe = recipe.clone();
            let saved = self.after_mailbox(move |actor, context, done| recipe.run_hook(actor, context, done)).await;
            match self.run_until(saved).await? {
                Ok(Err(why)) if closing == Closing::Moving => {
                    log::warn!(target: "chinwag::keys", cause:% = why; "`before_stop` has failed for {name}, whose state moves: {why}");
                }
                Ok(Err(why)) => ending = Ending::Lost(format!("`before_stop` has failed: {why}")),
                Ok(Ok(())) | Err(_) => {}
            }
        } else if recipe.moving.is_some() && closing == Closing::Draining {
            ending = Ending::Lost(NO_HEIR.to_owned());
        }
        wiring.stage.note_progress();
        self.turn.set_moving(closing == Closing::Moving);
        let last_step = move |actor: &mut A, context: &mut Context<A>, done: oneshot::Sender<_>| {
            let moving = recipe.moving.as_ref().filter(|_| closing == Closing::Moving);
            let _ = done.send(moving.map(|Moving { save, .. }| save(actor)));
            // no timer and no message may change the state from now on
            context.terminate();
        };
        let mut state = self.after_mailbox(last_step).await;
        self.dismissal.request();
        let Err(end) = self.run_until(std::future::pending::<!>()).await;
        match state.try_recv() {
            Ok(Some(Ok(state))) => Ok(Ending::State(state)),
            Ok(Some(Err(unwritten))) => Ok(Ending::Unwritten(unwritten)),
            Ok(None) => Ok(ending),
            Err(_) if matches!(end, InstanceEnd::Panicked(_)) => {
                Ok(Ending::Lost("it has panicked while it stopped".to_owned()))
            }
            Err(_) => Err(end),
        }
    }

    /// Returns what an actor has left that has stopped by itself. One that `is_new` has not come from another host.
    async fn remains_of(&mut self, end: InstanceEnd<A>, is_new: bool) -> Ending {
        let (InstanceEnd::Stopped(Some(mailbox)) | InstanceEnd::Panicked(mailbox)) = end else {
            return Ending::Nothing;
        };
        let (taken, messages) = mailbox.into_rest().await;
        if taken == 0 && is_new && self.active_at.elapsed() < FIRST_MESSAGE_TIME {
            Ending::StoppedAtOnce
        } else if self.unanswered.revoke_until_start(messages.len()) {
            Ending::Backlog(Backlog { messages: Box::new(messages), unanswered: self.unanswered.clone() })
        } else {
            Ending::Nothing
        }
    }
}

impl<A: Actor<Context = Context<A>>> Recipe<A> {
    /// Runs `before_stop`. The actor handles nothing else meanwhile, and a node that drains still takes what the hook sends.
    fn run_hook(&self, actor: &mut A, context: &mut Context<A>, done: oneshot::Sender<Result<(), String>>) {
        let Some(hook) = &self.before_stop else { return };
        let panicked = || Err("it has panicked".to_owned());
        let Ok(saving) = catch_unwind(AssertUnwindSafe(|| with_last_words(|| hook(actor)))) else {
            return drop(done.send(panicked()));
        };
        let saving = AssertUnwindSafe(as_last_words(saving))
            .catch_unwind()
            .map(move |saved| saved.unwrap_or_else(|_| panicked()));
        context.wait(wrap_future::<_, A>(saving).map(|saved, _, _| drop(done.send(saved))));
    }
}
