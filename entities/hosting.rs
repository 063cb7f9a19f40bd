//! [`Entities`]: makes a node a host of one kind.

use std::{collections::BTreeMap, fmt, marker::PhantomData, sync::Arc, time::Duration};

use chinwag::{AnyOffer, CallError, ErrorKind, Group, Offer, Part, PartReport, Phase, Progress};
use futures_util::TryFutureExt;
use tokio::{sync::watch, time::sleep};

use crate::{
    entity::{Entity, Handle, Message},
    host::{HostActor, Setup, Status},
    hosts::mismatch,
    method::{self, Method},
    plain,
    sender::Sender,
    store::Store,
    wire::{DELETE, Envelope, Ping, STORE, WAKE, bad_argument, host_name},
};

/// The pause before a host that cannot begin looks again.
const PAUSE: Duration = Duration::from_millis(250);

/// The entities of one kind, as a node hosts them: their store, their messages and their bounds.
#[must_use = "nothing is hosted until `host` is called"]
pub struct Entities<E> {
    store: Store,
    methods: Vec<(&'static str, Method)>,
    idle: Duration,
    memory: Option<usize>,
    wakes_per_second: usize,
    own_thread: bool,
    entity: PhantomData<fn() -> E>,
}

impl<E: Entity> Entities<E> {
    /// Begins with a store that all hosts of the kind share. Several kinds can share one store.
    pub fn new(store: Store) -> Entities<E> {
        let idle = Duration::from_secs(120);
        Entities {
            store,
            methods: Vec::new(),
            idle,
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

    /// Sets after how long without a call an entity leaves memory. Cached reads do not count. Default: 2 minutes.
    pub fn idle_after(self, idle: Duration) -> Entities<E> {
        Entities { idle, ..self }
    }

    /// Sets how many bytes the idle entities of this kind may take. Past it, the longest idle ones leave memory. Default: a sixteenth of the
    /// node's memory, or 1 GiB if it has no limit.
    pub fn memory(self, bytes: usize) -> Entities<E> {
        Entities { memory: Some(bytes), ..self }
    }

    /// Sets how many alarms of this kind fire in a second at the most, on all hosts together. Range: from 1. Default: 1,000.
    pub fn alarms_per_second(self, wakes_per_second: usize) -> Entities<E> {
        Entities { wakes_per_second: wakes_per_second.max(1), ..self }
    }

    /// Runs the handlers on a thread of their own. Use this if they compute for long.
    pub fn on_own_thread(self) -> Entities<E> {
        Entities { own_thread: true, ..self }
    }

    /// Makes the node of this handle a host in its group. The node is ready once it has reached the store, and has found that the other
    /// hosts have the same one. This function waits for that, unless the node has yet to join.
    ///
    /// # Errors
    /// `BadArgument` for a name that is invalid or taken twice, `Reserved` if the node hosts the kind already or has a service of its
    /// name, and `Unsupported` if the hosts that it knows have another store.
    pub async fn host(self, group: &Group) -> Result<(), CallError> {
        let mut methods = BTreeMap::from([(WAKE, method::wake::<E> as Method), (DELETE, method::delete::<E>)]);
        check_name(E::KIND)?;
        for (name, method) in &self.methods {
            check_name(name)?;
            if methods.insert(name, *method).is_some() {
                return Err(bad_argument(format!("{} takes two messages with the name {name}", E::KIND)));
            }
        }
        let (node, names) = (group.node(), self.methods.iter().map(|(name, _)| *name).collect());
        let sender = Sender::of(&node, group.gid()?, E::KIND);
        let memory = self.memory.or(node.memory().map(|bytes| bytes / 16)).unwrap_or(1 << 30);
        let (store, idle, wakes_per_second) = (self.store, self.idle, self.wakes_per_second);
        let status = Status::new(E::KIND, memory);
        let setup = Arc::new(Setup { sender: sender.clone(), store, methods, idle, wakes_per_second, status });
        HostPart::add(setup, plain::offer(sender, names), self.own_thread).await
    }
}

impl<E: Entity> fmt::Debug for Entities<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Entities({})", E::KIND)
    }
}

fn check_name(name: &str) -> Result<(), CallError> {
    let is_valid = (1..=64).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
    is_valid
        .then_some(())
        .ok_or_else(|| bad_argument(format!("the name {name:?} must have 1 to 64 ASCII letters, digits, _ and -")))
}

/// The host's part in the life of its node.
#[derive(Clone)]
struct HostPart {
    setup: Arc<Setup>,
    offers: [AnyOffer; 2],
    /// Why the host has not begun yet. `None` before the first attempt.
    obstacle: watch::Sender<Option<String>>,
    /// The outcome of the offers.
    offered: watch::Sender<Option<Result<(), CallError>>>,
}

impl HostPart {
    async fn add(setup: Arc<Setup>, plain: AnyOffer, own_thread: bool) -> Result<(), CallError> {
        let (of_actor, Sender { node, gid, kind, .. }) = (setup.clone(), &*setup.sender);
        let actor = Offer::supervised(host_name(kind), move |_| HostActor::new(of_actor.clone()));
        let actor = if own_thread { actor.on_own_thread() } else { actor }.only_in(gid.clone());
        let actor = actor.takes::<Envelope>().takes::<Ping>().handles::<Ping>(format!("{STORE}{}", setup.store.id()));
        let part = HostPart {
            setup: setup.clone(),
            offers: [actor.into(), plain],
            obstacle: watch::Sender::default(),
            offered: watch::Sender::default(),
        };

        // A node in an application's server joins only once that server runs.
        let has_joined = node.health().await.joined;
        if let Some(why) = part.find_mismatch().await.filter(|_| has_joined) {
            return Err(CallError::new(ErrorKind::Unsupported, why));
        }
        let mut offered = part.offered.subscribe();
        node.add_part(format!("entities.{gid}.{kind}"), part).await?;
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

    async fn find_mismatch(&self) -> Option<String> {
        let sender = &self.setup.sender;
        let providers = sender.group().offers(&host_name(&sender.kind)).await.unwrap_or_default();
        mismatch(&providers, &sender.node.addr().to_string(), self.setup.store.id(), &sender.kind)
    }

    async fn check(&self) -> Result<(), String> {
        self.find_mismatch().await.map_or(Ok(()), Err)?;
        self.setup.list_due(None, 1).await.map(drop).map_err(|why| why.to_string())
    }

    async fn begin(self) {
        let Setup { sender, status, .. } = &*self.setup;
        while let Err(why) = self.check().await {
            self.obstacle.send_replace(Some(format!("its store: {why}")));
            status.note("start", why);
            sleep(PAUSE).await;
        }
        status.clear("start");
        let [actor, plain] = self.offers;
        let outcome = sender.node.offer(plain).and_then(|()| sender.node.offer(actor)).await;
        outcome.iter().for_each(|()| log::info!("this node hosts {} in {}", sender.kind, sender.gid));
        self.offered.send_replace(Some(outcome));
    }
}

impl Part for HostPart {
    async fn catch_up(&self, progress: &Progress) {
        if self.obstacle.borrow().is_none() {
            self.obstacle.send_replace(Some("its store".to_owned()));
            // A task of its own goes on if an operator declares the node ready. An error means that the node has ended.
            let _ = self.setup.sender.node.spawn_task(self.clone().begin());
        }
        let (mut offered, mut obstacle) = (self.offered.subscribe(), self.obstacle.subscribe());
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
            progress.waits_for("the calls on its entities");
            self.setup.status.until_no_calls().await;
        }
        Ok(())
    }

    fn report(&self, report: &mut PartReport) {
        self.setup.status.report(report);
        let failure = self.offered.borrow().clone().and_then(Result::err).map(|why| why.message);
        failure.or(self.setup.sender.hosts().mismatch.clone()).into_iter().for_each(|why| report.trouble(why));
    }
}
