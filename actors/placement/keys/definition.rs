//! [`PerKey`]: describes an actor of which a group has one instance for each key.

use std::{fmt, future::ready, sync::Arc, time::Duration};

use actix::{Actor, Context};
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::Gid,
    keys::{Config, fact_key},
    packed::Packed,
    value::Text,
};
use futures_util::FutureExt as _;
use serde::{Serialize, de::DeserializeOwned};

use super::{
    host::{Plan, keep_hosting},
    instance::KeyInstance,
    recipe::{Moving, Recipe, Source, Storing, Unwritten},
    revocable::with_revocable,
    status::{Hostings, KEYS_PART_PREFIX, resume},
    store::KeyStore,
    threads::Threads,
};
use crate::{
    handle::{Group, NodeHandle},
    offer::{
        definition::{AnyOffer, Offer},
        receiver::{Accepts, Named, RemoteMessage},
        whole_actor::{RemoteActor, TakenBy},
    },
    placement::{
        singletons::definition::Term,
        written_state::{Versions, WrittenState},
    },
    runtime::task::spawn,
    service::Scope,
};

/// The default of [`PerKey::max_instances`]. A guess: it leaves a node room for as many sessions as one process usually has.
const MAX_INSTANCES: usize = 100_000;

/// The longest time that an instance may be idle. A longer one could overflow the clock.
const MAX_IDLE_TIME: Duration = Duration::from_secs(365 * 24 * 3_600);

/// An actor of which a group has one instance for each key. Returned by [`Group::per_key`].
///
/// Two instances of a key run only if a live host was declared failed, or if all former members have left while two new hosts joined that
/// do not know each other yet. The instance with the higher term stays. If a host that was declared failed returns with its instance, new
/// messages wait until the earlier calls on that instance have ended.
///
/// The mailbox of a busy key holds up to 512 one-way messages of each sending node. Further ones wait, and follow the key to its next host.
/// When an instance stops or moves, an answer that is still pending in its context has one second to finish. Then its call fails with
/// `Crashed`.
///
/// A key has at most 512 bytes, and a message for a longer one fails with `BadArgument`. At most 4,096 calls of a node wait for the next
/// instance of a key, or `Settings::calls_waiting_for_a_peer`, and further ones fail with `Busy`.
#[must_use = "a node hosts keys only after `start`"]
pub struct PerKey<A: Actor<Context = Context<A>>> {
    group: Group,
    name: Text,
    /// Only its methods are used.
    offer: Offer<KeyInstance<A>>,
    recipe: Recipe<A>,
    min_members: usize,
    max_instances: usize,
    threads: usize,
}

impl<A: Actor<Context = Context<A>>> fmt::Debug for PerKey<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PerKey({:?})", self.offer)
    }
}

impl Group {
    /// An actor of which the group has one instance for each key, on one of the members that call [`start`](PerKey::start). `make` creates
    /// the actor of a key in a [`Term`].
    ///
    /// A key starts with its first message, and stays on its host when others join. Joins, drains, idle stops and the actor's own stop lose,
    /// repeat and reorder no message. A crash loses the states and the mailboxes of its host, which
    /// [monitors](crate::offer::RemoteAddr::monitor) report.
    ///
    /// An actor that stops itself or panics loses its state. The rest of its mailbox goes to a new instance on the same host, unless all
    /// of these messages were sent by [`if_running`](crate::offer::RemoteAddr::if_running).
    ///
    /// # During a partition, each side can run an instance
    ///
    /// When the partition heals, the instance with the higher term stays. See [`PerKey::when_outranked`] and [`PerKey::min_members`].
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use actix::{Actor, Context, Handler, Message};
    /// use serde::{Deserialize, Serialize};
    ///
    /// #[derive(Message, Serialize, Deserialize)]
    /// #[rtype(result = "u32")]
    /// struct Visit;
    ///
    /// struct Page(u32);
    /// chinwag::takes!(Page: Visit = "visit");
    /// impl Actor for Page { type Context = Context<Page>; }
    /// impl Handler<Visit> for Page {
    ///     type Result = u32;
    ///     fn handle(&mut self, _: Visit, _: &mut Context<Page>) -> u32 {
    ///         self.0 += 1;
    ///         self.0
    ///     }
    /// }
    /// # chinwag_actors::example::run(async |node, site| {
    ///
    /// site.per_key("pages", |_key, _term| Page(0)).takes_all().start().await?;
    /// let pages = site.addr::<Page>("pages");
    /// assert_eq!(pages.key("home").send(Visit).await?, 1);
    /// assert_eq!(pages.key("home").send(Visit).await?, 2);
    /// assert_eq!(pages.key("about").send(Visit).await?, 1);
    /// # Ok(()) });
    /// ```
    pub fn per_key<A: Actor<Context = Context<A>>>(
        &self,
        name: impl Into<Text>,
        make: impl Fn(String, Term) -> A + Send + Sync + 'static,
    ) -> PerKey<A> {
        self.per_key_async(name, move |key, term| ready(Ok::<A, String>(make(key, term))))
    }

    /// The same as [`per_key`](Group::per_key), with a constructor that can wait and fail.
    ///
    /// Messages wait for the constructor of their own key. If it fails, they fail as not performed, with [`ErrorKind::NoOffer`] and the
    /// text of its error. A later message tries again, half a second after the failure at the earliest. Thousands of constructors can run
    /// at once, so bound their use of a database with a pool.
    ///
    /// An `async` block has to name the type of its error:
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # async fn count_in_database(_: &str) -> std::io::Result<u32> { Ok(0) }
    /// # run(async |node, shop| {
    /// let shelves = shop.per_key_async("shelves", |key, _term| async move {
    ///     let count = count_in_database(&key).await?;
    ///     Ok::<_, std::io::Error>(Inventory(count))
    /// });
    /// shelves.handles::<Total>("total").start().await?;
    /// # Ok(()) });
    /// ```
    pub fn per_key_async<A, E, F>(
        &self,
        name: impl Into<Text>,
        make: impl Fn(String, Term) -> F + Send + Sync + 'static,
    ) -> PerKey<A>
    where
        A: Actor<Context = Context<A>>,
        E: fmt::Display + 'static,
        F: Future<Output = Result<A, E>> + 'static,
    {
        let name = name.into();
        let construct = Box::new(move |key, term| make(key, term).map(as_text).boxed_local());
        PerKey {
            group: self.clone(),
            offer: Offer::new(name.clone(), KeyInstance::new(Arc::default()).0),
            name,
            recipe: Recipe::new(construct),
            min_members: 1,
            max_instances: MAX_INSTANCES,
            threads: 0,
        }
    }

    /// Does what [`report_term`](Group::report_term) does, for the instance of a key on this node. One with a lower term finishes its
    /// mailbox and stops, and the next one that this node starts has a higher term than the reported one.
    ///
    /// # Errors
    /// [`ErrorKind::NoOffer`] if this node does not host the name.
    pub fn report_term_of(&self, name: &str, key: &str, higher: Term) -> Result<(), CallError> {
        let gid = self.gid()?;
        let hosting = Hostings::of(self.caller().wiring()).find(&fact_key(gid, name));
        let not_hosted =
            || CallError::new(ErrorKind::NoOffer, format!("this node does not host the keys of {name} in {gid}"));
        hosting.ok_or_else(not_hosted)?.report_term(key.into(), higher);
        Ok(())
    }
}

fn as_text<T, E: fmt::Display>(result: Result<T, E>) -> Result<T, String> {
    result.map_err(|why| why.to_string())
}

fn unwritable(why: impl fmt::Display) -> String {
    format!("it cannot be written: {why}")
}

fn read_source<S: DeserializeOwned + 'static>(source: Source, versions: &Versions) -> Result<S, String> {
    match source {
        Source::Written(state) => versions.read(state),
        Source::Unwritten(state) => Ok(*state.downcast().map_err(|_| "its state has another type")?),
    }
}

impl<A: Actor<Context = Context<A>>> PerKey<A> {
    /// Adds a type of message, which the members can send to a key by this name.
    pub fn handles<M: RemoteMessage>(mut self, method: impl Into<Text>) -> PerKey<A>
    where
        KeyInstance<A>: Accepts<M>,
    {
        self.offer = self.offer.handles::<M>(method);
        self
    }

    /// Adds a type of message that states its own name. See [`Named`].
    pub fn takes<M: Named>(self) -> PerKey<A>
    where
        KeyInstance<A>: Accepts<M>,
    {
        self.handles::<M>(M::NAME)
    }

    /// Adds all messages that [`takes!`](crate::takes) lists for the actor.
    pub fn takes_all(mut self) -> PerKey<A>
    where
        A: RemoteActor<KeyInstance<A>>,
    {
        self.offer = self.offer.takes_all();
        self
    }

    /// Stops an instance that has had no message for this long. Its state ends, and the next message starts another one. Its timers do not
    /// count as messages. A pending answer or a [`Tie`](crate::offer::Tie) keeps it running. Default: it runs until it stops itself.
    pub fn idle_after(mut self, time: Duration) -> PerKey<A> {
        self.recipe.idle_after = Some(time.clamp(Duration::from_millis(1), MAX_IDLE_TIME));
        self
    }

    /// Lets the state of an instance move to another host, when its own host drains or the key returns to its owner.
    ///
    /// `save` runs after the instance's last message, and just before its `stopped`. `restore` then constructs the next instance, before
    /// its `started`. Either can leave a note in the actor that tells these two of the move. Timers and other futures of the context end.
    ///
    /// Addresses in the state work on the next host. Other actors get the messages of the old instance before those of the new one, because
    /// the state moves only once the one-way messages from the old host have arrived. It waits at most 2 s for a receiver that hangs.
    ///
    /// # Rebalancing
    ///
    /// Once the hosts have stayed the same for 30 s, each key returns to its owner, which is the host on which it would start now. A host
    /// moves up to 200 keys a second in this way. An instance that owes answers stays until it has given them. If the move fails, `restore`
    /// starts the key again where it was.
    ///
    /// # When a state cannot move
    ///
    /// A state may have 64 MiB. It goes to the first host that has room and can read it, and is safe once that host has its bytes. If none
    /// can read it, one keeps its bytes, and the key's messages fail until a host can, or the state is
    /// [dropped](crate::offer::RemoteAddr::drop_unreadable_state). A host that is full, or whose constructor fails, is asked again for ten
    /// minutes.
    ///
    /// A drain loses a state that is larger, cannot be written, or finds no room. The last host loses its states, unless it has
    /// [`before_stop`](PerKey::before_stop). A state whose `save` panics is lost at once. The log names each such key, and the result of
    /// the drain names the first.
    ///
    /// # Examples
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let shelves = shop.per_key("shelves", |_key, _term| Inventory(0)).handles::<Total>("total");
    /// shelves.moves_state(|shelf| shelf.0, |_key, _term, count| Inventory(count)).start().await?;
    /// # Ok(()) });
    /// ```
    pub fn moves_state<S: Serialize + DeserializeOwned + Send + 'static>(
        self,
        save: impl Fn(&mut A) -> S + Send + Sync + 'static,
        restore: impl Fn(String, Term, S) -> A + Send + Sync + 'static,
    ) -> PerKey<A> {
        self.moves_state_async(save, move |key, term, state| ready(Ok::<A, String>(restore(key, term, state))))
    }

    /// The same as [`moves_state`](PerKey::moves_state), with a constructor that can wait and fail.
    ///
    /// If `restore` fails on the host with the only copy of a state, that host tries again for ten minutes. The key's messages wait as for
    /// a key that is starting, and no key returns from that host to its owner meanwhile. Then the state is lost, and is reported with its
    /// key. A state that cannot be written has only one attempt, because `restore` consumes it.
    pub fn moves_state_async<S, E, F>(
        mut self,
        save: impl Fn(&mut A) -> S + Send + Sync + 'static,
        restore: impl Fn(String, Term, S) -> F + Send + Sync + 'static,
    ) -> PerKey<A>
    where
        S: Serialize + DeserializeOwned + Send + 'static,
        E: fmt::Display + 'static,
        F: Future<Output = Result<A, E>> + 'static,
    {
        let save = move |actor: &mut A| {
            let state = save(actor);
            Packed::write(&state).map_err(|why| Unwritten { state: Some(Box::new(state)), why: unwritable(why) })
        };
        let restore = move |key, term, source, versions: &Versions| {
            Ok(restore(key, term, read_source(source, versions)?).map(as_text).boxed_local())
        };
        let discard = |state: &WrittenState| drop(state.read::<S>());
        self.recipe.moving = Some(Moving { save: Box::new(save), restore: Box::new(restore), discard });
        self
    }

    /// Does what [`moves_state`](PerKey::moves_state) does, for an actor that is its own state. Its `stopped` sees the default value.
    pub fn moves(self) -> PerKey<A>
    where
        A: Serialize + DeserializeOwned + Default + Send,
    {
        self.moves_state(std::mem::take, |_key, _term, actor| actor)
    }

    /// Keeps each actor in a store, as JSON, and lets it move. `stored` of the crate `chinwag-entities` calls this with a database, and
    /// says what is promised. `open` gets the group and the name, and `write` makes the JSON.
    pub fn stored_in<K: KeyStore>(
        mut self,
        open: impl FnOnce(&Group, &str) -> K,
        write: fn(&A) -> Result<String, String>,
    ) -> PerKey<A>
    where
        A: Serialize + DeserializeOwned,
    {
        let store = Arc::new(open(&self.group, &self.name));
        self.recipe.storing = Some(Storing { store, write, read: Versions::read });
        let save = |actor: &mut A| Packed::write(actor).map_err(|why| Unwritten { state: None, why: unwritable(why) });
        let restore =
            |_key, _term, source, versions: &Versions| Ok(ready(Ok(read_source(source, versions)?)).boxed_local());
        let discard = |state: &WrittenState| drop(state.read::<A>());
        self.recipe.moving.get_or_insert(Moving { save: Box::new(save), restore: Box::new(restore), discard });
        self
    }

    /// States the version of the state's type, which is 0 by default. `migrate` reads a state with a lower version, whether that has moved or
    /// was stored. It returns the type that `restore` takes, or the actor if that is its own state.
    ///
    /// A state with a higher version, or whose migration fails, cannot be read on this host, and stays as it is.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let shelves = shop.per_key("shelves", |_key, _term| Inventory(0)).handles::<Total>("total");
    /// let shelves = shelves.moves_state(|shelf| shelf.0, |_key, _term, count| Inventory(count));
    /// // version 0 had a list of items
    /// shelves.state_version(1, |old| old.read::<Vec<String>>().map(|items| items.len() as u32)).start().await?;
    /// # Ok(()) });
    /// ```
    pub fn state_version<S: 'static, E: fmt::Display>(
        mut self,
        version: u32,
        migrate: impl Fn(WrittenState) -> Result<S, E> + Send + Sync + 'static,
    ) -> PerKey<A> {
        self.recipe.versions = Versions::new(version, migrate);
        self
    }

    /// Runs before the `started` of each instance, whether its actor is new, has moved or was stored. It sets the fields that serde skips,
    /// such as a handle of the node.
    pub fn before_start(mut self, hook: impl Fn(&mut A, String, Term) + Send + Sync + 'static) -> PerKey<A> {
        self.recipe.before_start = Some(Box::new(hook));
        self
    }

    /// Runs when the [alarm](crate::placement::keys::Stored::set_alarm) of a key with a store fires, as a handler does. The actor is saved afterwards.
    pub fn on_alarm(mut self, hook: impl Fn(&mut A, &mut Context<A>) + Send + Sync + 'static) -> PerKey<A> {
        self.recipe.on_alarm = Some(Arc::new(hook));
        self
    }

    /// Offers the state of an instance that has lost to another one, as after a pause or a partition, to the one that stays. `hook` makes a
    /// message from the actor after its last one, and the key gets that message. Its handler decides what to keep.
    pub fn when_outranked<M: TakenBy<A>>(mut self, hook: impl Fn(&mut A) -> M + Send + Sync + 'static) -> PerKey<A> {
        let group = self.group.clone();
        let name = self.name.clone();
        let send = move |actor: &mut A, key: &Text| group.key_addr::<A>(&name, key.clone()).do_send(hook(actor));
        self.recipe.when_outranked = Some(Box::new(send));
        self
    }

    /// Runs a future before an instance stops because it is idle, drains or moves, for example to save its state in a database. The
    /// instance has finished its mailbox by then, and the next one starts only afterwards.
    ///
    /// After an error, the state counts as lost, unless it moves to another host or has a store. The error is logged in each case. The hook
    /// does not run for an instance that stops itself, panics or is [outranked](PerKey::when_outranked).
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # async fn write_to_database(_: u32) -> std::io::Result<()> { Ok(()) }
    /// # run(async |node, shop| {
    /// let shelves = shop.per_key("shelves", |_key, _term| Inventory(0)).handles::<Total>("total");
    /// let shelves = shelves.before_stop(|shelf| {
    ///     let count = shelf.0;
    ///     async move {
    ///         write_to_database(count).await?;
    ///         Ok::<_, std::io::Error>(())
    ///     }
    /// });
    /// shelves.start().await?;
    /// # Ok(()) });
    /// ```
    pub fn before_stop<E, F>(mut self, hook: impl Fn(&mut A) -> F + Send + Sync + 'static) -> PerKey<A>
    where
        E: fmt::Display + 'static,
        F: Future<Output = Result<(), E>> + 'static,
    {
        self.recipe.before_stop = Some(Box::new(move |actor| hook(actor).map(as_text).boxed_local()));
        self
    }

    /// Runs the instances on this many threads of their own. Default: on the node's thread, which they must not block.
    pub fn threads(mut self, threads: usize) -> PerKey<A> {
        self.threads = threads;
        self
    }

    /// Starts keys and gives instances messages only while at least `members` nodes of the group, this node included, have answered it within
    /// the last five seconds. The instances keep their states meanwhile. With more than half of the members, only one side of a partition
    /// serves a key.
    ///
    /// Two instances can still overlap for a moment, as when a frozen host resumes. An instance that writes to a database can pass its
    /// [`Term`] with each write as a fencing token. Call [`Group::report_term_of`] if the database refuses the term.
    pub fn min_members(mut self, members: usize) -> PerKey<A> {
        self.min_members = members;
        self
    }

    /// Sets the most instances on this node. A message for a further key fails with [`ErrorKind::Busy`]. Default: 100,000. They also count
    /// among the 131,072 unnamed actors of the node.
    ///
    /// A new key that belongs on a full host does not start on another one. Leave the hosts room for the keys of one that drains.
    pub fn max_instances(mut self, instances: usize) -> PerKey<A> {
        self.max_instances = instances;
        self
    }

    /// Makes this node one of the hosts, until it drains, leaves the group or [resigns](Group::resign). On a node that has joined, this
    /// returns once each member knows of the new host or was declared failed. Until then, the host starts no key, and its node is not
    /// ready.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`], [`ErrorKind::BadArgument`] if this node is not in the group, a name is not valid or there is no
    /// message, [`ErrorKind::Reserved`] if the node hosts or offers this name already, and [`ErrorKind::Unsupported`] if it takes no part
    /// in membership.
    pub async fn start(self) -> Result<(), CallError> {
        let PerKey { group, name, offer, recipe, min_members, max_instances, threads } = self;
        let gid = group.gid()?.clone();
        let wiring = group.caller().wiring().clone();
        let node = NodeHandle::new(wiring.clone());
        let methods = offer.methods_in(&Scope::new(node.clone(), Gid::local()));
        let listed = methods.iter().map(|method| method.name.to_string()).collect();
        let methods = with_revocable::<A>(methods).into();
        AnyOffer::from(offer).check()?;
        group.check_can_host(&name).await?;
        let threads = Threads::start(&name, if wiring.settings.has_threads { threads } else { 0 })
            .map_err(|why| CallError::new(ErrorKind::Busy, format!("the threads of {name} do not start: {why}")))?;
        let fact = fact_key(&gid, &name);
        let hostings = Hostings::of(&wiring);
        let is_hosted =
            || CallError::new(ErrorKind::Reserved, format!("this node hosts the keys of {name} in {gid} already"));
        let hosting = hostings.add(&fact).ok_or_else(is_hosted)?;
        let part_name = format!("{KEYS_PART_PREFIX}{gid}.{name}");
        let mut config = Config::new(recipe.moving.is_some(), max_instances);
        config.has_store = recipe.storing.is_some();
        let saves_state = recipe.before_stop.is_some();
        let store = recipe.storing.as_ref().map(|storing| storing.store.clone());
        let plan = Plan {
            gid,
            name,
            recipe: Arc::new(recipe),
            store,
            saves_state,
            listed,
            methods,
            config,
            min_members,
            threads,
        };
        let of_node = wiring.clone();
        let of_name = hosting.clone();
        wiring.post(Box::pin(async move { drop(spawn(keep_hosting(of_node, plan, of_name))) }))?;
        match hostings.new_part(&fact) {
            Some(part) => node.add_part(part_name, part).await?,
            None => resume(&hosting),
        }
        // a node that is still joining begins to host once it knows the members
        if wiring.stage.knows_members() {
            hosting.until_begun(&wiring).await;
        }
        Ok(())
    }
}

impl Group {
    async fn check_can_host(&self, name: &str) -> Result<(), CallError> {
        let gid = self.gid()?;
        let wiring = self.caller().wiring();
        self.caller().refuse_new_offer()?;
        if wiring.actors.membership.is_none() {
            return Err(CallError::new(
                ErrorKind::Unsupported,
                "a node that takes no part in membership cannot host keys",
            ));
        }
        if !self.members().await?.contains(&wiring.me.key()) {
            let why = format!("this node is not in {gid}, and cannot host the keys of its {name}");
            return Err(CallError::new(ErrorKind::BadArgument, why));
        }
        let names = [name.to_owned(), format!("{name}@{gid}"), format!("{name}@{gid}@")];
        if names.iter().any(|name| wiring.offers.find(name).is_some()) {
            return Err(CallError::new(ErrorKind::Reserved, format!("this node offers an actor {name} already")));
        }
        Ok(())
    }
}
