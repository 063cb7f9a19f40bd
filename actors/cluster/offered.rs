//! The actors that this node offers, by name.
//!
//! Every thread of the program reads the registry, so that a message to an actor of the same node needs no message to the node.

use std::{
    any::Any,
    collections::BTreeMap,
    fmt,
    ops::Bound,
    sync::{
        Arc, Mutex, OnceLock, PoisonError, RwLock,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    packed::Packed,
    value::{Object, Text, Value},
};
use futures_util::future::BoxFuture;

use super::calls::locked;
use crate::{
    request::{
        Invoke, Request, Response,
        form::{Form, Values},
        letters::{Letters, LoneOutcome, Outcomes},
        span::Span,
    },
    runtime::{errors::unknown_method, ferry::Ferry, home::MIN_CROSSING, owner::Owner, watch, work::Work},
};

/// The most messages in a row that an actor can leave unanswered until their callers give up. Then it gets one message at a time,
/// so that its mailbox takes no more memory. A guess: more than a node admits at a time by default.
pub(crate) const MAX_ABANDONED: usize = 4_096;

/// The most actors that one step of a sweep looks at. A guess: they take about a tenth of a millisecond.
const MAX_SWEPT: usize = 1_024;

/// What one step of a sweep has found.
pub(crate) struct Swept {
    /// The names of the actors that have stopped.
    pub stopped: Vec<Text>,
    /// The last name that it has looked at, if further actors may follow.
    pub resumes_after: Option<Text>,
}

/// The actors that a node offers. `local/routes/` owns them.
#[derive(Default)]
pub(crate) struct Offers {
    offered: RwLock<BTreeMap<Text, Arc<Offered>>>,
    /// The services of the actors without names, by their identities.
    unnamed: Mutex<BTreeMap<u64, Text>>,
}

impl Owner<Offers> {
    /// Adds an actor, in place of one that had its name.
    pub(crate) fn add(&self, offered: Arc<Offered>) {
        if let Some(identity) = offered.identity {
            locked(&self.unnamed).insert(identity, offered.name.clone());
        }
        let replaced =
            self.offered.write().unwrap_or_else(PoisonError::into_inner).insert(offered.name.clone(), offered.clone());
        if let Some(replaced) = replaced.filter(|replaced| !Arc::ptr_eq(replaced, &offered)) {
            replaced.withdraw();
        }
    }

    /// Removes an actor.
    pub(crate) fn remove(&self, name: &str) {
        let removed = self.offered.write().unwrap_or_else(PoisonError::into_inner).remove(name);
        if let Some(removed) = removed {
            if let Some(identity) = removed.identity {
                locked(&self.unnamed).remove(&identity);
            }
            removed.withdraw();
        }
    }

    /// Removes all actors, because the node ends.
    pub(crate) fn withdraw_all(&self) {
        let removed = std::mem::take(&mut *self.offered.write().unwrap_or_else(PoisonError::into_inner));
        for removed in removed.into_values() {
            removed.withdraw();
        }
    }
}

impl Offers {
    /// Returns the actor that is offered under a name.
    pub(crate) fn find(&self, name: &str) -> Option<Arc<Offered>> {
        self.offered.read().unwrap_or_else(PoisonError::into_inner).get(name).cloned()
    }

    /// Returns the actor without a name that has an identity.
    pub(crate) fn find_unnamed(&self, identity: u64) -> Option<Arc<Offered>> {
        self.find(locked(&self.unnamed).get(&identity)?)
    }

    /// Returns the names of all actors.
    pub(crate) fn names(&self) -> Vec<Text> {
        self.offered.read().unwrap_or_else(PoisonError::into_inner).keys().cloned().collect()
    }

    /// Looks at the next few actors after a name, or at the first ones.
    pub(crate) fn sweep(&self, after: Option<&Text>) -> Swept {
        let offered = self.offered.read().unwrap_or_else(PoisonError::into_inner);
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut swept = Swept { stopped: Vec::new(), resumes_after: None };
        for (index, (name, actor)) in offered.range::<Text, _>((start, Bound::Unbounded)).take(MAX_SWEPT).enumerate() {
            if !actor.is_connected() {
                swept.stopped.push(name.clone());
            }
            if index + 1 == MAX_SWEPT {
                swept.resumes_after = Some(name.clone());
            }
        }
        swept
    }

    /// Whether the node offers nothing.
    pub(crate) fn is_empty(&self) -> bool {
        self.offered.read().unwrap_or_else(PoisonError::into_inner).is_empty()
    }
}

/// An actor that a node offers.
pub(crate) struct Offered {
    /// The name under which the actor is one of the node's own services.
    pub name: Text,
    methods: MethodList,
    /// What all addresses of an actor without a name have in common.
    pub identity: Option<u64>,
    /// Keeps such an actor alive, once the node was given an address that is not weak.
    pub strong_address: OnceLock<Box<dyn Any + Send + Sync>>,
    /// Lets an actor that the node has created answer the messages that it has, and then stops it.
    pub finish: Box<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>,
    is_connected: Box<dyn Fn() -> bool + Send + Sync>,
    is_withdrawn: AtomicBool,
    withdrawn: watch::Sender<bool>,
    /// Whether the actor has stopped before it was withdrawn.
    pub has_stopped: AtomicBool,
    /// Whether a node of an earlier release has asked for the actor, and so waits to read of its end in the fact `endings`.
    pub is_monitored: AtomicBool,
    restarts: AtomicUsize,
    under_way: AtomicUsize,
    /// How many callers have given up since the actor last answered.
    abandoned: AtomicUsize,
    /// The batches of one-way messages that the inbox has for an actor of one group, such as a singleton.
    pub in_inbox: OnceLock<Work>,
    /// Made when the actor first has many calls at a time.
    ferry: OnceLock<Arc<Ferry>>,
}

/// Methods, to which the node's thread can add while others read them.
struct MethodList {
    first: Vec<Method>,
    rest: OnceLock<Box<MethodList>>,
}

/// A type of message that an offered actor handles.
pub(crate) struct Method {
    pub name: Text,
    /// Performs a call, which holds the message as a value.
    pub perform: Perform<Values>,
    /// Performs a call whose message is packed.
    pub perform_packed: Perform<Packed>,
    /// Performs a batch of one-way messages.
    pub perform_letters: Option<PerformLetters>,
    /// Begins a single one-way message, if the actor runs on another thread and takes it now.
    pub perform_lone: Option<PerformLone>,
    /// The JSON schemas of the message and its result, `{message, result}`, if the offer states them.
    pub schema: Option<Value>,
    /// The address for messages of the same program, a `LocalAddress<M>`.
    pub local: Arc<dyn Any + Send + Sync>,
}

/// Performs a call of this form.
pub(crate) type Perform<F> = Box<dyn Fn(Request, F, MailboxSeat) -> Response<<F as Form>::Answer> + Send + Sync>;

/// Performs one-way messages, or returns `None` if each needs a request of its own. Nobody abandons them, so they take no [`MailboxSeat`].
pub(crate) type PerformLetters = Box<dyn Fn(&Letters<'_>) -> Option<Outcomes> + Send + Sync>;
pub(crate) type PerformLone = Box<dyn Fn(&Packed) -> Option<LoneOutcome> + Send + Sync>;

impl Invoke for Arc<Offered> {
    fn invoke(&self, request: Request) -> Response {
        self.perform(request, Values, |method| &method.perform)
    }

    fn invoke_packed(&self, request: Request, message: Packed) -> Response<Packed> {
        self.perform(request, message, |method| &method.perform_packed)
    }

    fn invoke_lone(&self, method: &str, message: &Packed) -> Option<LoneOutcome> {
        let perform = self.method(method)?.perform_lone.as_ref()?;
        if Span::is_enabled() { None } else { perform(message) }
    }

    fn invoke_letters(&self, letters: Letters<'_>) -> Outcomes {
        self.flush_calls();
        let method = self.method(&letters.call.method);
        // a span needs the context of each letter
        if let Some(perform) = method.and_then(|method| method.perform_letters.as_ref())
            && !Span::is_enabled()
            && let Some(outcomes) = perform(&letters)
        {
            return outcomes;
        }
        letters.one_by_one(|request, message| self.invoke_packed(request, message))
    }
}

impl Offered {
    pub(crate) fn new(name: Text, methods: Vec<Method>, is_connected: Box<dyn Fn() -> bool + Send + Sync>) -> Offered {
        Offered {
            name,
            methods: MethodList { first: methods, rest: OnceLock::new() },
            identity: None,
            strong_address: OnceLock::new(),
            finish: Box::new(|| Box::pin(std::future::ready(()))),
            is_connected,
            is_withdrawn: AtomicBool::new(false),
            withdrawn: watch::Sender::new(false),
            has_stopped: AtomicBool::new(false),
            is_monitored: AtomicBool::new(false),
            restarts: AtomicUsize::new(0),
            under_way: AtomicUsize::new(0),
            abandoned: AtomicUsize::new(0),
            in_inbox: OnceLock::new(),
            ferry: OnceLock::new(),
        }
    }

    fn method_lists(&self) -> impl Iterator<Item = &MethodList> {
        std::iter::successors(Some(&self.methods), |list| list.rest.get().map(Box::as_ref))
    }

    pub(crate) fn methods(&self) -> impl Iterator<Item = &Method> {
        self.method_lists().flat_map(|list| &list.first)
    }

    pub(crate) fn method(&self, name: &str) -> Option<&Method> {
        self.methods().find(|method| method.name == name)
    }

    /// Adds a method to an actor without a name. Only the node's thread may call this.
    pub(crate) fn add_method(&self, method: Method) {
        if let Some(last) = self.method_lists().last() {
            last.rest.get_or_init(|| Box::new(MethodList { first: vec![method], rest: OnceLock::new() }));
        }
    }

    /// Performs a call on the thread of the node.
    fn perform<F: Form>(
        self: &Arc<Offered>,
        request: Request,
        form: F,
        performer_of: fn(&Method) -> &Perform<F>,
    ) -> Response<F::Answer> {
        let Some(method) = self.method(&request.call.method) else {
            return Response::Now(Err(unknown_method(&request.call.service, &request.call.method)));
        };
        match self.enter(request.is_one_way) {
            Ok(seat) => {
                let span = Span::of(&request.call);
                span.around(|| performer_of(method)(request, form, seat))
            }
            Err(error) => Response::Now(Err(error)),
        }
    }

    /// Returns the schemas of the methods, by their names.
    pub(crate) fn schemas(&self) -> Value {
        let schema = |method: &Method| (method.name.clone(), method.schema.clone().unwrap_or(Value::Null));
        Value::Object(self.methods().map(schema).collect::<Object>())
    }

    /// Whether the actor runs.
    pub(crate) fn is_connected(&self) -> bool {
        (self.is_connected)()
    }

    /// Whether the node no longer offers the actor.
    pub(crate) fn is_withdrawn(&self) -> bool {
        self.is_withdrawn.load(Ordering::Relaxed)
    }

    /// Waits until the node no longer offers the actor.
    pub(crate) async fn withdrawn(&self) {
        // the sender lives as long as this
        drop(self.withdrawn.subscribe().wait_for(|withdrawn| *withdrawn).await);
    }

    /// Returns how often the actor has been created anew.
    pub(crate) fn restarts(&self) -> usize {
        self.restarts.load(Ordering::Relaxed)
    }

    /// Tells those who monitor the actor that it has been created anew.
    pub(crate) fn note_restart(&self) {
        self.withdrawn.send_modify(|_| {
            self.restarts.fetch_add(1, Ordering::Relaxed);
        });
    }

    /// Reports when the actor is restarted or withdrawn, and when it has been removed.
    pub(crate) fn changes(&self) -> watch::Receiver<bool> {
        self.withdrawn.subscribe()
    }

    /// Tells those who use the actor that the node no longer offers it.
    pub(crate) fn withdraw(&self) {
        self.flush_calls();
        self.is_withdrawn.store(true, Ordering::Relaxed);
        self.withdrawn.send_replace(true);
    }

    /// Puts the calls that are on their way to the actor's thread into its mailbox.
    fn flush_calls(&self) {
        if let Some(ferry) = self.ferry.get() {
            ferry.flush();
        }
    }

    /// Takes a seat among the messages that the actor has yet to answer. Nobody abandons a one-way message.
    fn enter(self: &Arc<Offered>, is_one_way: bool) -> Result<MailboxSeat, CallError> {
        let others = self.under_way.fetch_add(1, Ordering::Relaxed);
        let seat = MailboxSeat { offered: self.clone(), is_unanswered: true };
        if self.abandoned.load(Ordering::Relaxed) >= MAX_ABANDONED && others > 0 && !is_one_way {
            seat.refused();
            let message = format!("{} has left {MAX_ABANDONED} messages unanswered", self.name);
            return Err(CallError::new(ErrorKind::Busy, message));
        }
        Ok(seat)
    }
}

impl fmt::Debug for Offered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Offered({})", self.name)
    }
}

/// The seat of a message among those that an actor has yet to answer. If it is dropped before the answer, the caller has given up,
/// and the message may still take memory in the mailbox.
pub(crate) struct MailboxSeat {
    offered: Arc<Offered>,
    is_unanswered: bool,
}

impl MailboxSeat {
    /// Returns the ferry that a message has to take, unless it may go straight into the mailbox.
    pub(crate) fn ferry(&self, request: &Request) -> Option<&Arc<Ferry>> {
        let Offered { ferry, under_way, .. } = &*self.offered;
        if request.is_one_way {
            self.offered.flush_calls();
            return None;
        }
        let is_busy = under_way.load(Ordering::Relaxed) > MIN_CROSSING;
        let ferry = if is_busy { ferry.get_or_init(Arc::default) } else { ferry.get()? };
        (!ferry.is_useless() && (is_busy || ferry.is_in_use())).then_some(ferry)
    }

    /// Gives the seat back, because the actor has answered. It had then taken all earlier messages out of its mailbox.
    pub(crate) fn answered(mut self) {
        self.is_unanswered = false;
        self.offered.abandoned.store(0, Ordering::Relaxed);
    }

    /// Gives the seat back, because the message was not sent to the actor.
    pub(crate) fn refused(mut self) {
        self.is_unanswered = false;
    }
}

impl Drop for MailboxSeat {
    fn drop(&mut self) {
        self.offered.under_way.fetch_sub(1, Ordering::Relaxed);
        if self.is_unanswered {
            self.offered.abandoned.fetch_add(1, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sweep_finds_each_stopped_actor_in_steps_whose_size_does_not_grow() {
        for count in [2 * MAX_SWEPT, 10 * MAX_SWEPT + 1] {
            let offers = Owner::new(Offers::default());
            let looks = Arc::new(AtomicUsize::new(0));
            for number in 0..count {
                let looks = looks.clone();
                let is_connected = move || {
                    looks.fetch_add(1, Ordering::Relaxed);
                    number % 3 != 0
                };
                offers.add(Arc::new(Offered::new(number.to_string().into(), Vec::new(), Box::new(is_connected))));
            }
            let mut stopped = 0;
            let mut after = None;
            loop {
                let swept = offers.sweep(after.as_ref());
                assert!(looks.swap(0, Ordering::Relaxed) <= MAX_SWEPT);
                stopped += swept.stopped.len();
                after = swept.resumes_after;
                if after.is_none() {
                    break;
                }
            }
            assert_eq!(stopped, count.div_ceil(3));
        }
    }

    #[test]
    fn an_actor_that_answers_nobody_gets_one_message_at_a_time_until_it_answers() {
        let silent = Arc::new(Offered::new("silent".into(), Vec::new(), Box::new(|| true)));
        for _ in 0..MAX_ABANDONED {
            drop(silent.enter(false).ok().unwrap());
        }
        let first = silent.enter(false).ok().unwrap();
        for _ in 0..3 {
            assert_eq!(silent.enter(false).err().map(|error| error.kind), Some(ErrorKind::Busy));
        }
        first.answered();
        let both = [silent.enter(false), silent.enter(false)];
        assert!(both.iter().all(Result::is_ok));
    }
}
