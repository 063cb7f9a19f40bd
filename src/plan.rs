//! What a thread needs to start the actors of a node.

use std::{rc::Rc, sync::Arc, time::Duration};

use chinwag_actors::{
    durable::Durable,
    environment::{Environment, GroupServices, NewPart},
    handle::NodeHandle,
    lifecycle::{Part, Progress},
    load::CERTIFICATE,
    node,
    offer::AnyOffer,
    service::AnyService,
    settings::{MembershipSettings, Settings},
    transport::Transport,
};
use chinwag_protocol::{call::CallError, group::Group, identity::NodeAddr, wire::Limits};
use tokio::sync::{mpsc, oneshot, watch};

use crate::{
    about::about,
    clock::{microseconds, milliseconds},
    engine,
    faults::{Faults, FaultyTransport},
    heap::heap,
    http::{HttpTransport, state::ServerState},
    keys::Keys,
    launcher::Children,
    store::StoreLoad,
    tls::Tls,
};

/// How long a node may take to create a group that it starts in. A guess: it takes less than a millisecond.
pub(crate) const ENTRY: Duration = Duration::from_secs(1);

/// What a thread needs to start the actors of a node. It is sent there once.
pub(crate) struct Plan {
    pub me: NodeAddr,
    pub limits: Limits,
    /// How the node connects to others. `None` for plain connections.
    pub tls: Option<Tls>,
    pub settings: Settings,
    pub services: Vec<AnyService>,
    pub distributed: Vec<AnyService>,
    pub parts: Vec<NewPart>,
    pub children: Children,
    pub seed: [u8; 32],
    /// The keys with which the node signs its requests, if it has any.
    pub keys: Option<Arc<Keys>>,
    /// The folder for the node's state, and the life that was reserved there.
    pub durable: Option<(Durable, u64)>,
    /// The faults of the node's network, if callers may add some.
    pub faults: Option<Faults>,
    /// Gets a message when the node is told to stop.
    pub stop: mpsc::UnboundedSender<()>,
    /// Whether other nodes can reach the node, or `None` if they can from the start.
    pub reachable: Option<watch::Receiver<bool>>,
    /// Gets the members of `all` if the thread ends while the node runs.
    pub lost: Option<oneshot::Sender<Arc<Group>>>,
    /// The state of the node's server, which knows how full the server is.
    pub server: Arc<ServerState>,
    /// How full the store is, if the node has one.
    pub store: Option<StoreLoad>,
}

impl Plan {
    /// Starts the actors on the current thread.
    pub(crate) fn start(self) -> NodeHandle {
        let Plan { me, limits, tls, settings, services, distributed, children, seed, durable, stop, .. } = self;
        let (reachable, lost, keys, server, faults) = (self.reachable, self.lost, self.keys, self.server, self.faults);

        let (watched, certified) = (tls.clone(), tls.clone());
        let (peers, resolver) = (server.peers.clone(), crate::http::resolve::Resolver::default());
        let transport = move || -> Rc<dyn Transport> {
            let transport =
                HttpTransport::new(limits.clone()).sharing(peers.clone()).with_keys(keys.clone()).secured(tls.clone());
            let transport = transport.resolving(resolver.clone()).of_node();
            match faults.clone() {
                Some(faults) => Rc::new(FaultyTransport::new(transport, faults)),
                None => Rc::new(transport),
            }
        };
        let mut environment = Environment::new(me, transport(), seed);
        environment.transports = Some(Arc::new(move || transport()));
        environment.launcher = children.launcher(settings.grandchildren());
        environment.interpreter = engine::INTERPRETER;
        environment.engines = engine::starter(settings.scripts.enabled);
        environment.time_of_day = Some(Arc::new(microseconds));
        environment.heap = heap;
        environment.about = about;
        let stored = move || self.store.as_ref().map(|load| load.borrow().clone()).unwrap_or_default();
        let certificate =
            move || Vec::from_iter(certified.as_ref().and_then(Tls::validity).map(|fill| (CERTIFICATE, fill)));
        environment.load = Some(Box::new(move || [server.load(), stored(), certificate()].concat()));
        let life = durable.as_ref().map_or_else(incarnation, |(_, life)| *life);
        environment.incarnation = life;
        environment.durable = durable.map(|(durable, _)| durable);
        environment.settings = settings;
        environment.services = services;
        environment.parts = self.parts;
        environment.group_services = GroupServices::with(distributed);
        environment.reachable = reachable;
        environment.on_lost = lost.map(|lost| -> Box<dyn FnOnce(Arc<Group>)> {
            Box::new(move |members| {
                // an error means that the node was stopped before
                let _ = lost.send(members);
            })
        });
        environment.on_stop = Box::new(move || {
            // an error means that the node is gone already
            let _ = stop.send(());
        });
        let node = node::start(environment);
        if let Some(tls) = watched {
            tokio::spawn(tls.watch(node.clone()));
        }
        node
    }
}

/// Waits until a node is in the groups that it is in from its start.
pub(crate) async fn enter_groups(node: &NodeHandle, settings: &MembershipSettings) {
    let node = node.with_deadline(ENTRY);
    for gid in settings.groups.iter().filter(|_| settings.on) {
        // the node has logged why it does not create a group, and runs without the group
        let _ = node.group(gid.as_str()).known().await;
    }
}

/// The actors that a node starts with. It is not ready until it offers them.
pub(crate) struct Offers {
    actors: Vec<AnyOffer>,
    /// Dropping this ends the wait of [`Offering`].
    pending: watch::Sender<()>,
}

struct Offering(watch::Receiver<()>);

impl Offers {
    /// Returns the actors, and the part that waits for them if there are any.
    pub(crate) fn new(actors: Vec<AnyOffer>) -> (Offers, Option<NewPart>) {
        let (pending, offering) = watch::channel(());
        let part = (!actors.is_empty()).then(|| NewPart::new("offers", |_| Offering(offering)));
        (Offers { actors, pending }, part)
    }

    /// Makes a node offer the actors.
    pub(crate) async fn offer(self, node: &NodeHandle) -> Result<(), Box<CallError>> {
        for offer in self.actors {
            node.offer(offer).await?;
        }
        drop(self.pending);
        Ok(())
    }
}

impl Part for Offering {
    async fn catch_up(&self, progress: &Progress) {
        progress.waits_for("the actors that the node starts with");
        // nothing is ever sent
        let _ = self.0.clone().changed().await;
    }
}

/// The seed of a node's generator. `None` draws it from the operating system.
pub(crate) fn seed_of(number: Option<u64>) -> [u8; 32] {
    let Some(number) = number else { return rand::random() };
    let mut seed = [0; 32];
    seed[..8].copy_from_slice(&number.to_le_bytes());
    seed
}

/// The number of this life of the node: the time in milliseconds since 1970, which is higher after every start unless the
/// clock was set back.
pub(crate) fn incarnation() -> u64 {
    milliseconds().max(1)
}
