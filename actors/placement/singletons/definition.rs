//! Actors of which a group has one instance.
//!
//! `candidate.rs` runs the instance, and `outbound/succession.rs` lets messages wait for the next one.

use std::{fmt, sync::Arc};

use actix::Actor;
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::{Gid, Nid},
    keys::fact_key,
    lifecycle::Phase,
    singleton,
    sync::Mutex,
    value::Text,
};
use serde::{Serialize, de::DeserializeOwned};
use tokio::sync::oneshot;

use super::{
    candidate::{Candidate, ReportedTerms, TermSlot},
    state_transfer::{AnyState, StateOptions, StateSlots},
};
use crate::{
    cluster::{offered::Offered, providers::name_in},
    handle::Group,
    offer::{
        definition::{AnyOffer, Offer},
        each_group::withdraw_all,
        receiver::{Accepts, Created, RemoteMessage},
        whole_actor::{RemoteActor, TakenBy},
    },
    placement::{
        keys::Hostings,
        written_state::{Versions, WrittenState},
    },
    runtime::departure::departing,
    wiring::messages::AddOffer,
};

/// The term of an instance of a singleton. Later instances have greater terms, as far as the members can know.
///
/// A term consists of a `number` and the id of its node, `by`, and implements serde's traits.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use chinwag::Term;
/// # use chinwag_actors::example::*;
/// # run(async |node, shop| {
/// // a table that refuses what an instance of an earlier term writes, and says which term it has seen
/// let by = node.addr().key();
/// let mut latest = Term { number: 7, by };
/// let mut write = |term: Term| {
///     latest = latest.max(term);
///     if term == latest { Ok(()) } else { Err(latest) }
/// };
/// # shop.singleton("scheduler", Scheduler).start().await?;
/// # let own = Term { number: 1, by };
/// assert_eq!(write(own), Err(Term { number: 7, by }));
/// // in a handler of the singleton
/// if let Err(higher) = write(own) {
///     shop.report_term("scheduler", higher)?;
/// }
/// # Ok(()) });
/// ```
pub type Term = singleton::Term<Nid>;

/// An actor of which a group has one instance. Returned by [`Group::singleton`].
///
/// ```
/// # use chinwag_actors::example::*;
/// # run(async |node, shop| {
/// let scheduler = shop.singleton("scheduler", Scheduler).handles::<Plan>("plan");
/// scheduler.start().await?;
/// # Ok(()) });
/// ```
///
/// # Drains
///
/// A drain that ends in its time fails no call on a singleton, and loses none of its messages, if the members know of another candidate.
/// A candidate is a member that has called [`start`](Singleton::start). The instance works off its mailbox. Messages by `any` and `by_key`
/// wait for the next instance: calls within their deadlines, and other messages while there is a candidate. At most 4,096 calls of a node
/// wait, or `Settings::calls_waiting_for_a_peer`, and further ones fail with `Busy`.
///
/// The instance of the last candidate answers the last calls of its drain. A backlog delays the waiting calls, and has to fit into the time
/// of the drain. The drain reports the messages that are left. Let a busy singleton catch up between two drains.
///
/// # Instances and terms
///
/// - A node starts no instance until it knows its members. Nodes that start together can each run one until they have met.
/// - Two instances overlap only while a fault keeps their hosts from hearing of each other, and for some seconds after it. A restart or a
///   drain is no such fault: the next host tells the other candidates of its claim, and waits for their answers.
/// - The instance that remains has the highest [`Term`] that any member knows. No running instance changes its term.
/// - An instance that loses its role stops at once, and its mailbox never passes to an instance of another term. After a panic, the next
///   instance takes over the mailbox, as with [`Offer::supervised`].
/// - The address of a certain member reaches the instance whenever that runs there, even if the address was made earlier.
#[must_use = "a singleton runs only after `start`"]
pub struct Singleton<A: Actor<Context = actix::Context<A>>> {
    group: Group,
    term: TermSlot,
    make: Arc<dyn Fn(Term) -> A + Send + Sync>,
    slots: Option<Arc<StateSlots>>,
    options: StateOptions,
    offer: Offer<Created<A>>,
    min_members: usize,
}

impl<A: Actor<Context = actix::Context<A>>> fmt::Debug for Singleton<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Singleton({:?})", self.offer)
    }
}

impl Group {
    /// An actor of which the group has one instance, on one of the members that call [`start`](Singleton::start). `make` creates
    /// the actor in a term.
    ///
    /// The instance stays on its member. When that member fails, drains, leaves or [resigns](Group::resign), the one with the lowest key
    /// starts another instance, a second after it knows. Messages by `any` and `by_key` wait for it. The actor is created anew when it
    /// panics, then in the same term.
    ///
    /// # During a partition, each side runs an instance
    ///
    /// Members that cannot reach each other cannot agree, so each side of a partition runs one instance until the partition heals.
    /// A member that is cut off, or was suspended, also runs its instance until it notices. If the actor changes something that
    /// may not be changed twice, such as a row of a database, pass it the [`Term`] with each change. Let the database keep the
    /// greatest term that it has seen and refuse every lower one. Then only the latest instance has an effect. A refused instance
    /// has to [report](Group::report_term) the greater term, whose node may have ended before any other has heard of it.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use actix::{Actor, Context, Handler, Message};
    /// use chinwag::Term;
    /// use serde::{Deserialize, Serialize};
    ///
    /// #[derive(Message, Serialize, Deserialize)]
    /// #[rtype(result = "u64")]
    /// struct Plan;
    ///
    /// struct Scheduler(Term);
    /// impl Actor for Scheduler { type Context = Context<Scheduler>; }
    /// impl Handler<Plan> for Scheduler {
    ///     type Result = u64;
    ///     fn handle(&mut self, _: Plan, _: &mut Context<Scheduler>) -> u64 { self.0.number }
    /// }
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.groups().put("shop", [node.addr().clone()]).await?;
    /// let shop = node.group("shop");
    /// shop.singleton("scheduler", Scheduler).handles::<Plan>("plan").start().await?;
    /// // every member can call the instance, wherever it runs
    /// let plan = shop.actor::<Plan>("scheduler", "plan");
    /// plan.offered().await?;
    /// assert!(plan.any().send(Plan).await? > 0);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn singleton<A: Actor<Context = actix::Context<A>>>(
        &self,
        name: impl Into<Text>,
        make: impl Fn(Term) -> A + Send + Sync + 'static,
    ) -> Singleton<A> {
        let term = TermSlot::new(Mutex::new(Term { number: 1, by: self.caller().wiring().me.key() }));
        let make = Arc::new(make);
        let present = term.clone();
        let construct = make.clone();
        let offer = Offer::supervised(name, move |_| construct(read_term(&present))).ending_at_once();
        Singleton {
            group: self.clone(),
            term,
            make,
            slots: None,
            options: StateOptions::default(),
            offer,
            min_members: 1,
        }
    }

    /// Makes this node run no instance of a singleton any more. Returns once its instance has ended. Another member that can run
    /// the actor starts one.
    ///
    /// For an actor [for each key](Group::per_key), the node gives up its keys as in a drain.
    ///
    /// # Errors
    /// [`ErrorKind::NoOffer`] if this node has called neither [`Singleton::start`] nor [`PerKey::start`](crate::offer::PerKey::start).
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// shop.singleton("scheduler", Scheduler).handles::<Plan>("plan").start().await?;
    /// // before maintenance, for example
    /// shop.resign("scheduler").await?;
    /// assert!(shop.offers("scheduler").await?.is_empty());
    /// # Ok(()) });
    /// ```
    pub async fn resign(&self, name: &str) -> Result<(), CallError> {
        let gid = self.gid()?;
        let wiring = self.caller().wiring();
        if let Some(hosting) = Hostings::of(wiring).find(&fact_key(gid, name)) {
            tokio::select! {
                biased;
                () = hosting.resign() => {}
                () = wiring.stage.until(|lifecycle| lifecycle.phase() == Phase::Ended) => {}
            }
            return Ok(());
        }
        let candidacy = wiring.offers.find(&candidacy(gid, name)).ok_or_else(|| no_candidate(gid, name))?;
        withdraw_all(&wiring.offers, &candidacy).await;
        Ok(())
    }

    /// Reports the term that a database has seen, for an instance of a singleton that it has refused. See [`Term`].
    ///
    /// An instance with a lower term ends, and its mailbox with it. If this node is still chosen, it starts one above the reported term. That
    /// takes a second, and up to 17 s if instances are refused again and again.
    ///
    /// # Errors
    /// [`ErrorKind::NoOffer`] if this node has not called [`Singleton::start`].
    pub fn report_term(&self, name: &str, higher: Term) -> Result<(), CallError> {
        let gid = self.gid()?;
        let is_reported = ReportedTerms::of(self.caller().wiring()).report(&name_in(gid, name), higher);
        if is_reported { Ok(()) } else { Err(no_candidate(gid, name)) }
    }
}

/// Returns the term of the instance that starts, and holds no lock while its constructor runs.
fn read_term(slot: &TermSlot) -> Term {
    *slot.lock()
}

fn no_candidate(gid: &Gid, name: &str) -> CallError {
    CallError::new(ErrorKind::NoOffer, format!("this node does not run the singleton {name} of {gid}"))
}

/// The name that stands for a node that can run a singleton.
fn candidacy(gid: &Gid, name: &str) -> Text {
    name_in(gid, name) + "@"
}

impl<A: Actor<Context = actix::Context<A>>> Singleton<A> {
    /// Adds a type of message, which the members can send to the instance by this name. See [`Group::actor`].
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// shop.singleton("scheduler", Scheduler).handles::<Plan>("plan").start().await?;
    /// let plan = shop.actor::<Plan>("scheduler", "plan");
    /// plan.offered().await?;
    /// println!("the present term is {}", plan.any().send(Plan).await?);
    /// # Ok(()) });
    /// ```
    pub fn handles<M: RemoteMessage>(mut self, method: impl Into<Text>) -> Singleton<A>
    where
        Created<A>: Accepts<M>,
    {
        self.offer = self.offer.handles::<M>(method);
        self
    }

    /// Adds a type of message that states its own name. See [`Named`](crate::offer::Named).
    pub fn takes<M: crate::offer::Named>(self) -> Singleton<A>
    where
        Created<A>: Accepts<M>,
    {
        self.handles::<M>(M::NAME)
    }

    /// Adds all messages that [`takes!`](crate::takes) lists for the actor, also those whose errors travel as text.
    pub fn takes_all(mut self) -> Singleton<A>
    where
        A: RemoteActor<Created<A>>,
    {
        self.offer = self.offer.takes_all();
        self
    }

    /// Runs the actor on a thread of its own. See [`Offer::on_own_thread`]. A handler that runs when the instance ends is not interrupted.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let stock = shop.singleton("stock", |_| Inventory(5)).handles::<Total>("total");
    /// stock.on_own_thread().start().await?;
    /// # Ok(()) });
    /// ```
    pub fn on_own_thread(mut self) -> Singleton<A> {
        self.offer = self.offer.on_own_thread();
        self
    }

    /// Lets the state move to the next instance when this node drains, resigns or leaves the group, as [that of a
    /// key](crate::offer::PerKey::moves_state) does.
    ///
    /// `save` runs after the instance's last message, and just before its `stopped`. `restore` constructs the next instance. A crash or a
    /// panic loses the state, and the next instance then begins without one. A state that has over 64 MiB, or that finds no other
    /// candidate, is lost, too. The log and the result of the drain say so.
    ///
    /// A drain goes on for up to five minutes while the instance works off its backlog, and takes what is still at the senders for
    /// the first half of that time. Calls wait for the next instance meanwhile, within their deadlines. If the instance answers no message
    /// for 6 s, the drain can end without its state.
    ///
    /// If no candidate can read a state, one keeps its bytes, and passes them on in its own drain. No instance starts meanwhile, and messages
    /// fail with the reason. A call of the method `dropUnreadable` gives the state up.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let stock = shop.singleton("stock", |_term| Inventory(0)).handles::<Total>("total");
    /// stock.moves_state(|stock| stock.0, |_term, count| Inventory(count)).start().await?;
    /// # Ok(()) });
    /// ```
    pub fn moves_state<S: Serialize + DeserializeOwned + Send + 'static>(
        mut self,
        save: impl Fn(&mut A) -> S + Send + Sync + 'static,
        restore: impl Fn(Term, S) -> A + Send + Sync + 'static,
    ) -> Singleton<A> {
        let slots = Arc::new(StateSlots::new::<S>());
        self.slots = Some(slots.clone());
        let inherited = slots.clone();
        let term = self.term.clone();
        let make = self.make.clone();
        let construct = move |_: &_| match inherited.take_inherited() {
            Some(state) => restore(read_term(&term), state),
            None => make(read_term(&term)),
        };
        self.offer =
            self.offer.with_last_look(construct, Arc::new(move |actor| departing(|| slots.save(&save(actor)))));
        self
    }

    /// States the version of a state that [moves](Singleton::moves_state), as [that of a key](crate::offer::PerKey::state_version). `migrate` returns
    /// the type that `restore` takes.
    pub fn state_version<S: 'static, E: fmt::Display>(
        mut self,
        version: u32,
        migrate: impl Fn(WrittenState) -> Result<S, E> + Send + Sync + 'static,
    ) -> Singleton<A> {
        self.options.versions = Versions::new(version, migrate);
        self
    }

    /// Offers the state of an instance that has lost to another one, as after a pause or a partition, to the one that stays. `hook` makes a
    /// message for it from what the `save` of [`moves_state`](Singleton::moves_state) returns. The instance that has lost first finishes its
    /// mailbox.
    pub fn when_outranked<S: 'static, M: TakenBy<A>>(
        mut self,
        hook: impl Fn(S) -> M + Send + Sync + 'static,
    ) -> Singleton<A> {
        let winner = self.group.addr::<A>(AnyOffer::from(self.offer.clone()).name()).any();
        let send = move |state: AnyState| {
            let of_other_type =
                |_| CallError::new(ErrorKind::BadArgument, "`when_outranked` takes another type than `save` returns");
            winner.do_send(hook(*state.downcast().map_err(of_other_type)?))
        };
        self.options.when_outranked = Some(Box::new(send));
        self
    }

    /// Lets the actor run here only while at least `members` nodes of the group, this node included, have answered it within the last
    /// five seconds. With more than half of the members, only one side of a partition runs it. Two can still overlap for a moment, so the
    /// [`Term`] is needed all the same.
    ///
    /// When such a partition begins, the smaller side stops its instance within 5.5 s. Two instances can overlap for 1.5 s, or for 3.5 s if
    /// a firewall refuses the connections. A suspended process stops its instance when it wakes, but may first handle the messages that
    /// were waiting. The time that its machine sleeps counts towards the five seconds.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// // the group usually has five members
    /// shop.singleton("scheduler", Scheduler).min_members(3).handles::<Plan>("plan").start().await?;
    /// # Ok(()) });
    /// ```
    pub fn min_members(mut self, members: usize) -> Singleton<A> {
        self.min_members = members;
        self
    }

    /// Makes this node one of those that can run the actor. It starts the actor when it is its turn. Once this has returned,
    /// the node's messages for the actor wait for an instance, unless the node lacks its [`min_members`](Singleton::min_members).
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`], [`ErrorKind::BadArgument`] if this node is not in the group or a name is not valid,
    /// [`ErrorKind::Reserved`] if the node has called this before for the same name, and [`ErrorKind::Unsupported`] if it takes no
    /// part in membership.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::ErrorKind;
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let scheduler = || shop.singleton("scheduler", Scheduler).handles::<Plan>("plan");
    /// scheduler().start().await?;
    /// assert_eq!(scheduler().start().await.unwrap_err().kind, ErrorKind::Reserved);
    /// # Ok(()) });
    /// ```
    pub async fn start(self) -> Result<(), CallError> {
        let Singleton { group, term, slots, options, offer, min_members, .. } = self;
        match &slots {
            Some(slots) => drop(slots.options.set(options)),
            None if options.when_outranked.is_some() => {
                return Err(CallError::new(
                    ErrorKind::BadArgument,
                    "`when_outranked` of a singleton needs `moves_state`",
                ));
            }
            None => {}
        }
        let gid = group.gid()?.clone();
        let caller = group.caller();
        let wiring = caller.wiring();
        let offer = AnyOffer::from(offer.only_in(gid.clone()));
        caller.refuse_new_offer()?;
        offer.check_names()?;
        if wiring.actors.membership.is_none() {
            let why = "a node that takes no part in membership cannot run a singleton";
            return Err(CallError::new(ErrorKind::Unsupported, why));
        }
        if !group.members().await?.contains(&wiring.me.key()) {
            let why = format!("this node is not in {gid}, and cannot run its singleton {}", offer.name());
            return Err(CallError::new(ErrorKind::BadArgument, why));
        }
        let name = candidacy(&gid, offer.name());
        if wiring.offers.find(&name).is_some() {
            let why = format!("this node can run the singleton {} of {gid} already", offer.name());
            return Err(CallError::new(ErrorKind::Reserved, why));
        }
        let candidate = Candidate::new(wiring.clone(), gid, offer, term, slots, min_members);
        let (stated, is_stated) = oneshot::channel();
        let start = move || -> (Arc<Offered>, Box<dyn Fn()>) {
            let candidacy = Arc::new(Offered::without_actor(name, Vec::new()));
            crate::runtime::task::spawn(candidate.keep(candidacy.clone(), stated));
            (candidacy, Box::new(|| {}))
        };
        wiring.actors.routes.deliver(AddOffer(Box::new(start))).await??;
        // nothing is sent, and the channel closes
        let _ = is_stated.await;
        Ok(())
    }
}
