//! What a thread needs to start the actors of a node.

use std::{rc::Rc, sync::Arc};

use actix_web::rt::System;
use chinwag_actors::{
    durable::Durable,
    environment::{Environment, GroupServices, NewPart},
    handle::NodeHandle,
    load::CERTIFICATE,
    node,
    service::AnyService,
    settings::Settings,
    transport::Transport,
};
use chinwag_protocol::{group::Group, identity::NodeAddr, wire::Limits};
use tokio::sync::{mpsc, oneshot, watch};

use crate::{
    about::{about, about_with_unknown_users},
    clock::{microseconds, milliseconds},
    engine,
    faults::{Faults, FaultyTransport},
    heap::heap,
    http::{HttpTransport, state::ServerState, users::Users},
    keys::Keys,
    launcher::Children,
    store::StoreLoad,
    tls::Tls,
};

/// What a thread needs to start the actors of a node. It is sent there once.
pub(crate) struct Plan {
    pub me: NodeAddr,
    /// Whether the port was stated, and not chosen by the system.
    pub has_lasting_address: bool,
    pub limits: Limits,
    /// How the node connects to others. `None` for plain connections.
    pub tls: Option<Tls>,
    /// How many links of a thread stay open while unused, or `None` for the default.
    pub kept_links: Option<usize>,
    pub settings: Settings,
    pub services: Vec<AnyService>,
    pub distributed: Vec<AnyService>,
    pub parts: Vec<NewPart>,
    pub children: Children,
    pub seed: [u8; 32],
    /// The program's system, in which the actors that the node creates find their services.
    pub system: Option<System>,
    /// The keys with which the node encrypts its connections, if it has any.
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
        let Plan { me, limits, tls, mut settings, services, distributed, children, seed, durable, stop, .. } = self;
        settings.fit_limits(&limits);
        let reachable = self.reachable;
        let lost = self.lost;
        let keys = self.keys;
        let server = self.server;
        let faults = self.faults;

        // This does not make the thread an arbiter, which would end with the system.
        if let Some(system) = self.system
            && !System::is_registered()
        {
            System::set_current(system);
        }
        let watched = tls.clone();
        let certified = tls.clone();
        let peers = server.peers.clone();
        let users = server.gate.entry().users();
        let admitted = server.gate.entry().admitted.clone();
        let resolver = crate::http::resolve::Resolver::default();
        let transport = move || -> Rc<dyn Transport> {
            let transport =
                HttpTransport::new(limits.clone()).sharing(peers.clone()).with_keys(keys.clone()).secured(tls.clone());
            let transport =
                transport.resolving(resolver.clone()).calling(users).admitting(&admitted).of_node(self.kept_links);
            match faults.clone() {
                Some(faults) => Rc::new(FaultyTransport::new(transport, faults)),
                None => Rc::new(transport),
            }
        };
        let mut environment = Environment::new(me, transport(), seed);
        environment.transports = Some(Arc::new(move || transport()));
        environment.has_lasting_address = self.has_lasting_address;
        environment.launcher = children.launcher(settings.grandchildren());
        environment.interpreter = engine::INTERPRETER;
        environment.engines = engine::starter(settings.scripts.enabled);
        environment.time_of_day = Some(Arc::new(microseconds));
        environment.boot_clock = crate::clock::BOOT_CLOCK;
        environment.heap = heap;
        environment.about = if users == Users::Unknown { about_with_unknown_users } else { about };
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
