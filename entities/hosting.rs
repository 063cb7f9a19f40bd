//! [`Entities`]: makes a node a host of one kind.

use std::{
    cell::{Cell, OnceCell},
    collections::{BTreeMap, BTreeSet},
    fmt,
    marker::PhantomData,
    sync::Arc,
    time::Duration,
};

use chinwag::{
    AnyOffer, Builder, CallError, ErrorKind, Gid, Group, Named, NodeHandle, Offer, Part, PartReport, Phase, Progress,
    actors::extension::watch, watchable::Watchable,
};
use tokio::time::sleep;

use crate::{
    entity::{Entity, Handle, Message},
    host::{HostActor, Setup, Status},
    hosts::{Mismatch, mismatch},
    method::{self, Method},
    plain,
    quota::Quota,
    resources::Resources,
    sender::Sender,
    store::{Identity, Store},
    wire::{DELETE, Envelope, PLACE, Ping, STORE, VERSION, WAKE, bad_argument, check_name_of_type, host_name},
};

/// The pause before a host that cannot begin looks again.
const PAUSE: Duration = Duration::from_millis(250);

/// The entities of one kind, as a node hosts them: their store, their messages and their bounds.
#[must_use = "nothing is hosted until a builder or `host` gets the entities"]
pub struct Entities<E> {
    store: Store,
    methods: Vec<(&'static str, Method)>,
    /// The names of the messages that only entities may send.
    internal: BTreeSet<&'static str>,
    resources: Resources,
    quota: Quota,
    idle: Duration,
    id_time: Duration,
    memory: Option<usize>,
    wakes_per_second: usize,
    own_thread: bool,
    entity: PhantomData<fn() -> E>,
}

impl<E: Entity> Entities<E> {
    /// Begins with a store that all hosts of the kind share. Several kinds can share one store.
    pub fn new(store: Store) -> Entities<E> {
        let idle = Duration::from_mins(2);
        Entities {
            store,
            methods: Vec::new(),
            internal: BTreeSet::new(),
            resources: Resources::default(),
            quota: Quota::new(1_024),
            idle,
            id_time: Duration::from_mins(10),
            memory: None,
            wakes_per_second: 1_000,
            own_thread: false,
            entity: PhantomData,
        }
    }

    /// Adds a type of message.
    pub fn takes<M: Message>(mut self) -> Entities<E>
    where
        E: Handle<M>,
    {
        self.methods.push((M::NAME, method::handle::<E, M>));
        self
    }

    /// Adds a type of message that is meant for entities alone, such as the expiry of a hold. Calls in plain JSON and watches cannot send
    /// it, and the host refuses it from every caller without the rights of a node. Rust code in a node has these rights.
    pub fn takes_from_entities<M: Message>(mut self) -> Entities<E>
    where
        E: Handle<M>,
    {
        self.internal.insert(M::NAME);
        self.takes::<M>()
    }

    /// Gives the handlers a resource, such as a pool, a client or the configuration. They find it by its type, with
    /// [`Context::resource`](crate::Context::resource). It replaces an earlier one of the same type.
    pub fn with<R: Send + Sync + 'static>(mut self, resource: R) -> Entities<E> {
        self.resources.insert(resource);
        self
    }

    /// Sets after how long without a call an entity leaves memory. Cached reads do not count. Default: 2 minutes.
    pub fn idle_after(self, idle: Duration) -> Entities<E> {
        Entities { idle, ..self }
    }

    /// Sets how long an entity remembers an id that a caller has chosen, however many calls follow. A key takes 262,144 such calls in
    /// this time, and refuses further ones with `Busy`. Default: 10 minutes.
    pub fn keep_ids_for(self, id_time: Duration) -> Entities<E> {
        Entities { id_time, ..self }
    }

    /// Sets how many bytes the idle entities of this kind may take. Past it, the longest idle ones leave memory. Default: a sixteenth of the
    /// node's memory, or 1 GiB if it has no limit.
    pub fn memory(self, bytes: usize) -> Entities<E> {
        Entities { memory: Some(bytes), ..self }
    }

    /// Sets how many entities of this kind are woken in a second for alarms and delayed messages, on all hosts
    /// together. Range: from 1. Default: 1,000.
    ///
    /// Messages that wait for a busy receiver or are retried do not count toward this rate.
    pub fn alarms_per_second(self, wakes_per_second: usize) -> Entities<E> {
        Entities { wakes_per_second: wakes_per_second.max(1), ..self }
    }

    /// Sets the limit on the one-way messages of one handler, on those that wait in an entity, and on its delayed ones.
    /// The handler of a one-way message may fill the outbox to 8 times as many, and the hard bound for accepted work is
    /// 16 times as many. Each write of an entity writes all its messages. Range: 1 to 4,096. Default: 1,024.
    ///
    /// Accepted work finishes even if outboxes are full, up to that hard bound.
    pub fn outbox_limit(self, messages: usize) -> Entities<E> {
        Entities { quota: Quota::new(messages), ..self }
    }

    /// Runs the handlers on a thread of their own. Use this if they compute for long.
    pub fn on_own_thread(self) -> Entities<E> {
        Entities { own_thread: true, ..self }
    }

    /// Makes the node of this handle a host in its group. The node is ready once it has reached the store, and has found that the other
    /// hosts have the same one. This function waits for that, unless the node has yet to join.
    ///
    /// Until this call, the node is ready without the entities. Prefer [`BuilderExt::host`], with which it never is.
    ///
    /// # Errors
    /// `BadArgument` for a name that is invalid or taken twice, `Reserved` if the node hosts the kind already or has a service of its
    /// name, and `Unsupported` if the hosts that it knows have another store.
    pub async fn host(self, group: &Group) -> Result<(), CallError> {
        self.prepare(group.gid()?.clone())?(&group.node()).add().await
    }

    /// Checks the names. Returns what makes the host on a node.
    fn prepare(self, gid: Gid) -> Result<MakeHost, CallError> {
        let mut methods = BTreeMap::from([(WAKE, method::wake::<E> as Method), (DELETE, method::delete::<E>)]);
        check_name_of_type(E::KIND)?;
        for (name, method) in &self.methods {
            check_name_of_type(name)?;
            if methods.insert(name, *method).is_some() {
                return Err(bad_argument(format!("{} takes two messages with the name {name}", E::KIND)));
            }
        }
        let kind = E::KIND;
        let version = E::STATE_VERSION;
        let names = self.methods.iter().map(|(name, _)| *name).collect();
        let Entities { store, internal, resources, quota, idle, id_time, memory, wakes_per_second, own_thread, .. } =
            self;
        Ok(Box::new(move |node| {
            let sender = Sender::of(node, &gid, kind);
            let status = Status::new(kind, memory.or(node.memory().map(|bytes| bytes / 16)).unwrap_or(1 << 30));
            let plain = plain::offer(sender.clone(), names, internal.clone());
            let in_use = Some((store.begin_use(), node.keep_topics_open())).into();
            let stated = None.into();
            plain::Watches(sender.clone()).serve(node, gid, kind);
            let setup = Arc::new(Setup {
                sender,
                store,
                version,
                check_state: |state| method::read::<E>(state).map(drop),
                methods,
                internal,
                resources: Arc::new(resources),
                quota,
                idle,
                id_time,
                wakes_per_second,
                status,
                in_use,
                stated,
            });
            HostPart { setup, plain, own_thread, obstacle: watch::Sender::default(), offered: watch::Sender::default() }
        }))
    }
}

type MakeHost = Box<dyn FnOnce(&NodeHandle) -> HostPart + Send>;

/// Adds entities to a [`Builder`].
pub trait BuilderExt: Sized {
    /// Puts the node into a group, and makes it a host there. The node is not ready until it has reached the store, and has found that the
    /// other hosts have the same one.
    ///
    /// # Errors
    /// `BadArgument` for a name that is invalid or taken twice.
    fn host<E: Entity>(self, gid: &str, entities: Entities<E>) -> Result<Self, CallError>;
}

impl BuilderExt for Builder {
    fn host<E: Entity>(self, gid: &str, entities: Entities<E>) -> Result<Builder, CallError> {
        let name = part_name(gid, E::KIND);
        let read = Gid::new(gid)?;
        let builder = if read.is_all() { self } else { self.group(gid) };
        let make = entities.prepare(read)?;
        Ok(builder.part(&name, |node| Built { node, make: Cell::new(Some(make)), host: OnceCell::new() }))
    }
}

fn part_name(gid: &str, kind: &str) -> String {
    format!("entities.{gid}.{kind}")
}

/// The part of a builder. It makes its host once the node runs.
struct Built {
    node: NodeHandle,
    make: Cell<Option<MakeHost>>,
    host: OnceCell<HostPart>,
}

impl Built {
    fn host(&self) -> Option<&HostPart> {
        self.make.take().map(|make| self.host.get_or_init(|| make(&self.node))).or(self.host.get())
    }
}

impl Part for Built {
    async fn catch_up(&self, progress: &Progress) {
        if let Some(host) = self.host() {
            host.catch_up(progress).await;
        }
    }

    async fn hand_over(&self, progress: &Progress) -> Result<(), CallError> {
        // also a host that has never begun closes its store
        let Some(host) = self.host() else { return Ok(()) };
        host.hand_over(progress).await
    }

    fn report(&self, report: &mut PartReport) {
        if let Some(host) = self.host.get() {
            host.report(report);
        }
    }
}

impl<E: Entity> fmt::Debug for Entities<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Entities({})", E::KIND)
    }
}

/// The host's part in the life of its node.
#[derive(Clone)]
struct HostPart {
    setup: Arc<Setup>,
    plain: AnyOffer,
    own_thread: bool,
    /// Why the host has not begun yet. `None` before the first attempt.
    obstacle: watch::Sender<Option<String>>,
    /// The outcome of the offers.
    offered: watch::Sender<Option<Result<(), CallError>>>,
}

impl HostPart {
    async fn add(self) -> Result<(), CallError> {
        let sender = self.setup.sender.clone();
        let Sender { node, gid, kind, .. } = &*sender;
        // A node in an application's server joins only once that server runs.
        let has_joined = node.health().await.joined;
        while let Some(mismatch) = self.find_mismatch(self.setup.store.identity()).await
            && has_joined
        {
            // a host that has ended stays listed for a few seconds
            let other = sender.group().actor_for::<Ping>(host_name(kind)).on(&mismatch.other);
            if !mismatch.is_of_places || other.send(Ping).await.is_ok() {
                return Err(CallError::new(ErrorKind::Unsupported, mismatch.why));
            }
            sleep(PAUSE).await;
        }
        let mut offered = self.offered.subscribe();
        node.add_part(part_name(gid.as_str(), kind), self).await?;
        if !has_joined {
            return Ok(());
        }
        tokio::select! {
            biased;
            Ok(outcome) = offered.wait_for(Option::is_some) => outcome.clone().unwrap_or(Ok(())),
            Err(why) = node.ready() => Err(why),
            else => Err(CallError::stopping("the node has ended")),
        }
    }

    async fn find_mismatch(&self, store: Identity) -> Option<Mismatch> {
        let sender = &self.setup.sender;
        let providers = sender.group().offers(&host_name(&sender.kind)).await.unwrap_or_default();
        mismatch(&providers, &sender.node.addr().to_string(), &facts_of(store), &sender.kind)
    }

    /// Returns the store once it has answered, if the other hosts have the same one.
    async fn check(&self) -> Result<Identity, String> {
        self.setup.list_due(None, 1).await.map_err(|why| why.to_string())?;
        let store = self.setup.store.identity();
        self.find_mismatch(store).await.map_or(Ok(store), |mismatch| Err(mismatch.why))
    }

    /// Offers the actor as soon as the host can serve.
    async fn offer(&self, plain: Option<AnyOffer>) -> Result<(), CallError> {
        let setup = self.setup.clone();
        let Sender { node, gid, kind, .. } = &*self.setup.sender;
        let store = loop {
            match self.check().await {
                Ok(store) => break store,
                Err(why) => {
                    self.obstacle.send_replace(Some(format!("its store: {why}")));
                    setup.status.note("start", why);
                    sleep(PAUSE).await;
                }
            }
        };
        setup.status.clear("start");
        setup.state(Some(store));
        let actor = Offer::supervised(host_name(kind), move |_| HostActor::new(setup.clone()))
            .only_in(gid.clone())
            .ending_at_once();
        let actor = if self.own_thread { actor.on_own_thread() } else { actor };
        // only a scope has the rights of the caller, and it costs each call a little
        let actor = if self.setup.internal.is_empty() {
            actor.takes::<Envelope>()
        } else {
            actor.handles_scoped::<Envelope>(Envelope::NAME)
        };
        if let Some(plain) = plain {
            node.offer(plain).await?;
        }
        let facts = std::iter::once(format!("{VERSION}{}", self.setup.version)).chain(facts_of(store));
        node.offer(facts.fold(actor.takes::<Ping>(), Offer::handles::<Ping>)).await?;
        let version = self.setup.store.backend().tables_version();
        log::info!("this node hosts {kind} in {gid}, on tables of version {version}");
        Ok(())
    }

    /// Hosts the kind. If another database takes the place of its own, the host begins anew, so that it never states a store that it has lost.
    async fn run(self) {
        let Sender { node, gid, kind, .. } = &*self.setup.sender;
        let mut outcome = self.offer(Some(self.plain.clone())).await;
        self.offered.send_replace(Some(outcome.clone()));
        while outcome.is_ok() && self.setup.store.identity().place.is_some() {
            sleep(PAUSE).await;
            if self.setup.is_replaced() {
                log::warn!("the database of {kind} has been replaced, so its host begins anew");
                // an error means that the node ends, which the next offer finds
                let _ = node.withdraw(&format!("{}@{gid}", host_name(kind))).await;
                self.setup.state(None);
                outcome = self.offer(None).await;
                self.offered.send_replace(Some(outcome.clone()));
            }
        }
    }
}

/// Returns the names of the methods by which a host states its store.
fn facts_of(Identity { id, place }: Identity) -> Vec<String> {
    let place = place.map(|[server, database]| format!("{PLACE}{server}-{database}"));
    [format!("{STORE}{id:016x}")].into_iter().chain(place).collect()
}

impl Part for HostPart {
    async fn catch_up(&self, progress: &Progress) {
        if self.obstacle.borrow().is_none() {
            self.obstacle.send_replace(Some("its store".to_owned()));
            // A task of its own goes on if an operator declares the node ready. An error means that the node has ended.
            let _ = self.setup.sender.node.spawn_own_task(self.clone().run());
        }
        let mut offered = self.offered.subscribe();
        let mut obstacle = self.obstacle.subscribe();
        loop {
            progress.waits_for(obstacle.borrow_and_update().clone().unwrap_or_default());
            tokio::select! {
                biased;
                _ = offered.wait_for(Option::is_some) => return,
                _ = obstacle.changed() => {}
            }
        }
    }

    async fn hand_over(&self, progress: &Progress) -> Result<(), CallError> {
        // all that was answered is in the store, so only the calls under way need this node
        if progress.is_last() && self.setup.sender.node.phase() != Phase::Left {
            progress.waits_for("the calls on its entities, and their publications");
            self.setup.status.until_no_calls().await;
            progress.waits_for("its store to close");
            self.setup.close().await.map_err(|why| CallError::other(format!("its store was not closed: {why}")))?;
        }
        Ok(())
    }

    fn report(&self, report: &mut PartReport) {
        self.setup.status.report(report);
        let failure = self.offered.borrow().clone().and_then(Result::err).map(|why| why.message);
        let mismatch = self.setup.sender.hosts().mismatch.as_ref().map(|mismatch| mismatch.why.clone());
        if let Some(why) = failure.or(mismatch) {
            report.trouble(why);
        }
    }
}
