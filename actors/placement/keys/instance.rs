//! The life of one instance of a key, on its own thread: from its constructor to its state.

use std::{
    any::Any,
    fmt,
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::pin,
    rc::Rc,
    sync::Arc,
    task::Poll,
    time::Duration,
};

use actix::{
    Actor, ActorContext as _, Addr, Context, Handler, Message,
    dev::{
        Envelope, SendError,
        channel::{AddressReceiver, AddressSender, channel},
    },
};
use chinwag_protocol::{
    keys::{Closing, Failure, KeyName, NO_HEIR, Term},
    packed::Packed,
    sync::Mutex,
};
use futures_util::{FutureExt as _, future::LocalBoxFuture};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep_until, timeout_at},
};

use super::{
    persisting::Persistence,
    recipe::{Constructed, Moving, Recipe, State, Unwritten, writer_of},
    saving::{SaveFigures, Saver},
    store::{Claim, SaveError},
    threads::MakeTask,
    unanswered::UnansweredMessages,
};
use crate::{
    cluster::offered::AnyAddress,
    delivery::Sent,
    offer::{
        receiver::{Accepts, Erased, Instance},
        supervision::ANSWERING_TIME,
        whole_actor::ActorAddress,
    },
    placement::written_state::Label,
    runtime::{
        instance::{ActorInstance, InstanceEnd},
        last_words::with_last_words,
        lasting_mailbox::LastingMailbox,
        residents::{Dismissal, Residence, Resident},
        turn::{KeyTurn, lent},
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
    pub saves: Arc<Mutex<SaveFigures>>,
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
    /// Why the actor's last changes are lost, if it has a store.
    pub loss: Option<String>,
}

/// What an instance has left.
pub(super) enum Ending {
    Nothing,
    Backlog(Backlog),
    State(Packed),
    /// Its state cannot be written for this reason.
    Unwritten(Box<dyn Any + Send>, String),
    /// Its state should have moved or been saved, and was not.
    Lost(String),
    /// It has stopped before its first message. A further instance would probably do the same.
    StoppedAtOnce,
}

impl<A: Actor<Context = Context<A>>> AnyRecipe for Recipe<A> {
    fn prepare(self: Arc<Recipe<A>>, launch: Launch) -> Prepared {
        let unanswered = launch.backlog.as_ref().map_or_else(Arc::default, |backlog| backlog.unanswered.clone());
        let (address, receiver) = KeyInstance::<A>::new(unanswered.clone());
        let own = Addr::new(address.sender.clone());
        Prepared {
            address: Box::new(move || Box::new(Erased(address.clone()))),
            unanswered: unanswered.clone(),
            task: Box::new(move || Box::pin(live(Box::pin(begin(self, launch, own, receiver, unanswered))))),
        }
    }

    fn discard(&self, wiring: &Arc<NodeWiring>, state: &Packed) {
        if let (Some(Moving { discard, .. }), Ok((_, state))) = (&self.moving, Label::detach(state)) {
            // the ties in a state that cannot be read break when their time is over
            let _ = catch_unwind(AssertUnwindSafe(|| reading_as(Caller::new(wiring.clone()), || discard(&state))));
        }
    }
}

/// A running instance.
struct Life<A: Actor<Context = Context<A>>> {
    recipe: Arc<Recipe<A>>,
    actor: ActorInstance<A>,
    /// What the code of the actor can learn of its key.
    turn: KeyTurn,
    /// Set if the key has a store.
    persistence: Option<Box<Persistence<A>>>,
    dismissal: Arc<Dismissal>,
    unanswered: Arc<UnansweredMessages>,
    /// False if it has come from another host.
    is_new: bool,
    /// How many messages it had taken when it last took one, and when that was.
    taken: u64,
    active_at: Instant,
    /// Set while it works off its mailbox before it stops. A drain goes on while it does.
    awaited_by: Option<Arc<Stage>>,
}

/// An instance that has been constructed, with the means to talk to its host.
struct Begun<A: Actor<Context = Context<A>>> {
    life: Life<A>,
    wiring: Arc<NodeWiring>,
    ask_to_close: Rc<dyn Fn(Closing)>,
    order: oneshot::Receiver<Order>,
}

/// Constructs an instance, and tells its host the outcome.
async fn begin<A: Actor<Context = Context<A>>>(
    recipe: Arc<Recipe<A>>,
    launch: Launch,
    own: Addr<A>,
    receiver: AddressReceiver<A>,
    unanswered: Arc<UnansweredMessages>,
) -> Option<Begun<A>> {
    let Launch { wiring, name, term, state, backlog, saves, started, ask_to_close, order } = launch;
    let is_new = state.is_none();
    let may_start = true;
    let turn = KeyTurn::new(name.service(may_start));
    turn.lend(Rc::new(own));
    let Constructed { actor, claim, alarm } = match construct(&recipe, &wiring, &turn, &name.key, term, state).await {
        Ok(constructed) => constructed,
        Err(why) => {
            let _ = started.send(Err(why));
            return None;
        }
    };
    let ask_to_close: Rc<dyn Fn(Closing)> = Rc::new(ask_to_close);
    let persistence = claim.zip(recipe.storing.as_ref()).map(|(Claim { snapshot, last_saver, row }, storing)| {
        let saver = Rc::new(Saver::new(name, saves, storing.write, recipe.versions.current, snapshot));
        saver.alarm.set(alarm);
        turn.lend(saver.clone());
        Box::new(Persistence::new(
            saver,
            [last_saver, writer_of(term)],
            row,
            recipe.on_alarm.clone(),
            ask_to_close.clone(),
        ))
    });
    let dismissal = Dismissal::new(Residence::Managed);
    let mut mailbox =
        LastingMailbox::new(receiver, Some(Resident::new(wiring.stage.residents.clone(), dismissal.clone())));
    if let Some(Ok(messages)) = backlog.map(|backlog| backlog.messages.downcast::<Vec<Envelope<A>>>()) {
        mailbox.inherit(*messages);
    }
    let actor = ActorInstance::new(|| actor, mailbox);
    let active_at = Instant::now();
    let life =
        Life { recipe, actor, turn, persistence, dismissal, unanswered, is_new, taken: 0, active_at, awaited_by: None };
    // an error means that the node has ended, and so does the order
    let _ = started.send(Ok(()));
    Some(Begun { life, wiring, ask_to_close, order })
}

/// Runs an instance. Its beginning and its end are in boxes, which keeps the task small while it waits for messages.
async fn live<A: Actor<Context = Context<A>>>(beginning: LocalBoxFuture<'static, Option<Begun<A>>>) {
    let Some(Begun { mut life, wiring, ask_to_close, mut order }) = beginning.await else { return };
    let served = life.serve(&wiring, &mut order, &*ask_to_close).await;
    Box::pin(end(Begun { life, wiring, ask_to_close, order }, served)).await;
}

/// Ends an instance that its host has closed or that has stopped by itself, and tells the host what it has left.
async fn end<A: Actor<Context = Context<A>>>(begun: Begun<A>, served: Result<Option<Order>, InstanceEnd<A>>) {
    let Begun { mut life, wiring, ask_to_close, order } = begun;
    let (ended, closing, finished) = match served {
        Ok(None) => return,
        Ok(Some(Order { name, closing, ended })) => (ended, closing, life.finish(&wiring, name, closing).await),
        Err(end) => {
            ask_to_close(Closing::Stopped);
            let Ok(Order { ended, closing, .. }) = order.await else { return };
            (ended, closing, Err(end))
        }
    };
    let ending = match finished {
        Ok(ending) => ending,
        Err(end) => life.remains_of(end, closing).await,
    };
    drop(life);
    let _ = ended.send(ending);
}

async fn construct<A: Actor<Context = Context<A>>>(
    recipe: &Recipe<A>,
    wiring: &Arc<NodeWiring>,
    turn: &KeyTurn,
    key: &str,
    term: Term,
    state: Option<State>,
) -> Result<Constructed<A>, Failure> {
    if state.is_some() {
        turn.set_moving(true);
        turn.set_moved();
    }
    let constructing = recipe.make(Caller::new(wiring.clone()), key, term, state);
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
            let last_look = |actor: &A| {
                if let Some(persistence) = &self.persistence {
                    persistence.saver.seal(actor);
                }
            };
            if let Poll::Ready(end) = self.turn.within(|| self.actor.poll_with(task, last_look)) {
                return Poll::Ready(Err(end));
            }
            if let Some(persistence) = &mut self.persistence {
                persistence.poll(task, &mut self.actor);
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
                let lacks_store = self.persistence.as_ref().is_some_and(|persistence| persistence.saver.lacks_store());
                if self.unanswered.work.unfinished() == 0 && !self.turn.is_held() && !lacks_store {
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
        let mut step = Some(step);
        poll_fn(|task| Poll::Ready(step.take().map(|step| self.actor.enqueue(task, Box::new(step))))).await;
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
        let recipe_has_store = recipe.storing.is_some();
        let mut ending = Ending::Nothing;
        if recipe.before_stop.is_some() && closing != Closing::Outranked {
            let recipe = recipe.clone();
            let saved = self.after_mailbox(move |actor, context, done| recipe.run_hook(actor, context, done)).await;
            match self.run_until(saved).await? {
                Ok(Err(why)) if closing == Closing::Moving || recipe_has_store => {
                    log::warn!(target: "chinwag::keys", cause:% = why; "`before_stop` has failed for {name}, whose state is kept: {why}");
                }
                Ok(Err(why)) => ending = Ending::Lost(format!("`before_stop` has failed: {why}")),
                Ok(Ok(())) | Err(_) => {}
            }
        } else if recipe.moving.is_some() && !recipe_has_store && closing == Closing::Draining {
            ending = Ending::Lost(NO_HEIR.to_owned());
        }
        wiring.stage.note_progress();
        self.turn.set_moving(closing == Closing::Moving);
        let last_step = move |actor: &mut A, context: &mut Context<A>, done: oneshot::Sender<_>| {
            if let (Closing::Outranked, Some(hook)) = (closing, &recipe.when_outranked)
                && let Err(why) = with_last_words(|| hook(actor, &name.key))
            {
                log::warn!(target: "chinwag::keys", cause:% = why; "the state of {name} does not reach the instance that stays: {why}");
            }
            let moving = recipe.moving.as_ref().filter(|_| closing == Closing::Moving);
            if let (Some(_), Some(saver)) = (moving, lent::<Saver<A>>()) {
                saver.seal(actor);
            }
            let _ = done.send(moving.map(|Moving { save, .. }| save(actor)));
            // no timer and no message may change the state from now on
            context.terminate();
        };
        let mut state = self.after_mailbox(last_step).await;
        self.dismissal.request();
        let Err(end) = self.run_until(std::future::pending::<!>()).await;
        let ending = match state.try_recv() {
            Ok(Some(Ok(state))) => {
                // the label says whether this has failed
                let _ = self.save_last_state(Closing::Moving).await;
                let row = self.persistence.as_ref().map(|persistence| persistence.label());
                return Ok(Ending::State(Label { version: self.recipe.versions.current, row }.attach(state)));
            }
            Ok(Some(Err(_))) if recipe_has_store => Ending::Nothing,
            Ok(Some(Err(Unwritten { state: Some(state), why }))) => Ending::Unwritten(state, why),
            Ok(Some(Err(Unwritten { state: None, why }))) => Ending::Lost(why),
            Ok(None) => ending,
            Err(_) if matches!(end, InstanceEnd::Panicked(_)) => {
                Ending::Lost("it has panicked while it stopped".to_owned())
            }
            Err(_) => return Err(end),
        };
        let closing = if closing == Closing::Moving { Closing::Stopped } else { closing };
        Ok(self.save_last_state(closing).await.map_or_else(Ending::Lost, |()| ending))
    }

    /// Waits until the store, if there is one, has the last state of an actor that has ended. An error says why changes are lost.
    async fn save_last_state(&mut self, closing: Closing) -> Result<(), String> {
        let Some(persistence) = &mut self.persistence else { return Ok(()) };
        match persistence.finish(closing).await {
            Err(SaveError::Edited) => {}
            // the host has counted that
            Err(SaveError::Outranked) if closing == Closing::Outranked => {}
            Err(SaveError::Outranked) => persistence.saver.note_outranked(),
            saved => saved.map_err(|why| format!("its last changes are not saved: {why}"))?,
        }
        Ok(())
    }

    /// Returns what an actor has left that has stopped by itself.
    async fn remains_of(&mut self, end: InstanceEnd<A>, closing: Closing) -> Ending {
        let has_just_started = self.active_at.elapsed() < FIRST_MESSAGE_TIME;
        let closing = if closing == Closing::Outranked { closing } else { Closing::Stopped };
        let loss = self.save_last_state(closing).await.err();
        // a further instance for its mailbox would outrank the one that is to stay
        if closing == Closing::Outranked || self.persistence.as_ref().is_some_and(|stored| stored.saver.is_outranked())
        {
            return loss.map_or(Ending::Nothing, Ending::Lost);
        }
        let (InstanceEnd::Stopped(Some(mailbox)) | InstanceEnd::Panicked(mailbox)) = end else {
            return loss.map_or(Ending::Nothing, Ending::Lost);
        };
        let (taken, messages) = mailbox.into_rest().await;
        if taken == 0 && self.is_new && has_just_started && loss.is_none() {
            Ending::StoppedAtOnce
        } else if self.unanswered.revoke_until_start(messages.len()) {
            Ending::Backlog(Backlog { messages: Box::new(messages), unanswered: self.unanswered.clone(), loss })
        } else {
            loss.map_or(Ending::Nothing, Ending::Lost)
        }
    }
}
