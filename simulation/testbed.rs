//! A simulated network on which a test starts each node itself, and decides what happens to single methods.
//!
//! Unlike in a [`Simulation`](crate::Simulation), requests of gossip and membership travel as calls with values, as they do over
//! HTTP. This is slower, but a test can name their methods and change their answers. No connection stays open, so peers notice a
//! crash only when they call the node.

use std::{cell::RefCell, collections::BTreeMap, fmt, rc::Rc, sync::Arc, time::Duration};

use chinwag_actors::{
    environment::Environment, handle::NodeHandle, local::membership::Settings as Membership, node, transport::Transport,
};
use chinwag_protocol::{
    call::{Answer, Call, CallError, ErrorKind, MAX_DEADLINE, Reply},
    identity::{Nid, NodeAddr},
    value::Value,
    wire::Limits,
};
use futures_util::{FutureExt as _, future::LocalBoxFuture};
use tokio::time::{Instant, sleep, timeout_at};

use super::{
    error::SimulationError,
    machine::{
        runtime::{self, Runtime},
        slot::{NodeSlot, NodeState, Past},
    },
    net::booting::SHIPPED,
    network::{Conditions, Network, NodeTransport, address::address},
    records::{recorder::Recorder, trace::Tracing},
    seeds::{NETWORK, generator, seed_of},
    skew::{Skew, WallClock},
};

/// A simulated network that starts without nodes. Each message takes 1 ms. A clone is cheap and controls the same network.
///
/// # Panics
/// Every method that acts on the node at an address panics if no node has been started there.
///
/// ```
/// use std::time::Duration;
/// use chinwag_actors::local::membership::Settings;
/// use chinwag_protocol::identity::NodeAddr;
/// use chinwag_simulation::Testbed;
///
/// Testbed::run(1, async |network| {
///     let seed = NodeAddr::new("10.0.0.1", 1);
///     network.start_life(&seed, 1, Settings::default());
///     network.set_name("seeds.example", [seed.clone()]);
///     let mut joining = Settings::default();
///     joining.seeds.push("seeds.example:1".parse().unwrap());
///     network.start_life(&NodeAddr::new("10.0.0.2", 1), 1, joining);
///     tokio::time::sleep(Duration::from_secs(1)).await;
///     assert!(network.receivers_of("sync").contains(&seed));
/// })?;
/// # Ok::<(), chinwag_simulation::SimulationError>(())
/// ```
#[derive(Clone)]
pub struct Testbed {
    seed: u64,
    network: Rc<Network>,
    state: Rc<RefCell<TestbedState>>,
    /// Each request that is under way holds a weak reference.
    under_way: Rc<()>,
}

#[derive(Default)]
struct TestbedState {
    /// The number of the node that each address leads to.
    routes: BTreeMap<Nid, usize>,
    names: BTreeMap<String, Result<Vec<NodeAddr>, CallError>>,
    forgeries: Vec<Forgery>,
    /// How much longer the answers of each method take.
    delays: BTreeMap<String, Duration>,
    /// The receiver and the method of each request.
    requests: Vec<(NodeAddr, String)>,
    errors: Vec<ErrorKind>,
    stopped: Vec<NodeAddr>,
}

/// A value that the network puts into the answers of one node to one method.
struct Forgery {
    node: NodeAddr,
    method: String,
    key: String,
    value: Value,
}

impl fmt::Debug for Testbed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Testbed of {} nodes at {:?}", self.network.addresses.borrow().len(), self.network.now())
    }
}

impl Testbed {
    /// Runs `test` in virtual time. Everything that is still under way ends with it. The call blocks this thread.
    ///
    /// # Errors
    /// [`SimulationError::Runtime`] if no runtime starts. Nothing has run then.
    ///
    /// # Panics
    /// If `test` panics, or if this thread already runs a runtime.
    pub fn run<T>(seed: u64, test: impl AsyncFnOnce(Testbed) -> T) -> Result<T, SimulationError> {
        let runtime = Runtime::new(seed)?;
        let tasks = runtime.tasks();
        Ok(runtime.block_on(async {
            let rng = generator(seed, NETWORK, 0);
            let network = Rc::new(Network::new(
                Arc::new(Recorder::new(0)),
                Conditions::IDEAL,
                None,
                rng,
                None,
                Tracing::Off,
                tasks,
            ));
            runtime::spawn(network.clone().run());
            let testbed = Testbed { seed, network: network.clone(), state: Rc::default(), under_way: Rc::default() };
            let result = test(testbed).await;
            network.shut_down();
            result
        }))
    }

    /// Starts a node that states this incarnation. A node that runs at the address crashes first.
    pub fn start_life(&self, at: &NodeAddr, incarnation: u64, membership: Membership) -> NodeHandle {
        self.start_prepared(at, incarnation, membership, |_| {})
    }

    /// [Starts a node](Testbed::start_life) that states `incarnation`, after `prepare` has changed what the node is given.
    pub fn start_prepared(
        &self,
        at: &NodeAddr,
        incarnation: u64,
        membership: Membership,
        prepare: impl FnOnce(&mut Environment),
    ) -> NodeHandle {
        let former = self.find(at);
        if former.is_some() {
            self.crash(at);
        }
        let index = former.unwrap_or_else(|| self.network.addresses.borrow().len());
        let life = self.network.slots.borrow().get(index).map_or(0, |slot| slot.life + 1);
        let clock = Skew::none(index).clock();
        let inner =
            NodeTransport { network: self.network.clone(), index, life, clock, limits: Limits::default(), links: None };
        let transport = Rc::new(TestbedTransport { testbed: self.clone(), inner });
        let mut environment = Environment::new(at.clone(), transport, seed_of(self.seed, index as u64, life));
        #[cfg(feature = "scripts")]
        environment.interpreter.replace(chinwag_scripts::interpreter);
        let state = self.state.clone();
        let addr = at.clone();
        environment.on_stop = Box::new(move || state.borrow_mut().stopped.push(addr));
        environment.incarnation = incarnation;
        environment.threads = false;
        environment.settings = membership.into();
        prepare(&mut environment);
        environment.settings.scripts.inline.get_or_insert(SHIPPED);
        let (process, node) = self.network.start_process(index, || node::start(environment));
        let slot = NodeSlot {
            node: node.clone(),
            process,
            server: Rc::default(),
            clock: Arc::new(WallClock::new(Skew::none(index), self.network.started)),
            state: NodeState::Up,
            has_stopped: false,
            life,
            incarnation,
            entered: Rc::default(),
            past: Past::default(),
        };
        let mut slots = self.network.slots.borrow_mut();
        match slots.get_mut(index) {
            Some(former) => *former = slot,
            None => {
                slots.push(slot);
                self.network.addresses.borrow_mut().push(at.clone());
            }
        }
        self.network.mended.notify_waiters();
        self.state.borrow_mut().routes.insert(at.nid(), index);
        node
    }

    fn find(&self, at: &NodeAddr) -> Option<usize> {
        self.network.addresses.borrow().iter().position(|known| known == at)
    }

    #[allow(clippy::panic)] // a test that names a node that is not there is wrong
    fn index(&self, at: &NodeAddr) -> usize {
        self.find(at).unwrap_or_else(|| panic!("no node has been started at {at}"))
    }

    /// Ends a node at once, as [`Net::crash`](crate::Net::crash) does.
    pub fn crash(&self, at: &NodeAddr) {
        self.network.end(self.index(at), NodeState::Crashed);
    }

    /// Makes a host name resolve to these addresses. Any other name resolves to itself.
    pub fn set_name(&self, host: &str, addresses: impl IntoIterator<Item = NodeAddr>) {
        self.state.borrow_mut().names.insert(host.to_owned(), Ok(addresses.into_iter().collect()));
    }

    /// Makes the lookups of a name fail, as when the name server is down, until it is [set](Testbed::set_name) again.
    pub fn fail_name(&self, host: &str) {
        self.state.borrow_mut().names.insert(host.to_owned(), Err(CallError::other("the name server fails")));
    }

    /// Makes calls to `address` reach the node that was started at `node`.
    pub fn route(&self, address: &NodeAddr, node: &NodeAddr) {
        self.state.borrow_mut().routes.insert(address.nid(), self.index(node));
    }

    /// Refuses calls to an address. The node behind it still runs, and can call others.
    pub fn unroute(&self, address: &NodeAddr) {
        self.state.borrow_mut().routes.remove(&address.nid());
    }

    /// Loses the requests for a method on their way to a node, until [`heal`](Testbed::heal) is called.
    pub fn lose(&self, to: &NodeAddr, method: &str) {
        self.network.lost_calls.borrow_mut().push((self.index(to), method.to_owned()));
    }

    /// Loses no more requests.
    pub fn heal(&self) {
        self.network.lost_calls.borrow_mut().clear();
    }

    /// Delays every answer to a method by this time.
    pub fn delay(&self, method: &str, time: Duration) {
        self.state.borrow_mut().delays.insert(method.to_owned(), time);
    }

    /// Sets a key in every object with which a node answers a method.
    pub fn forge(&self, node: &NodeAddr, method: &str, key: &str, value: Value) {
        let forgery = Forgery { node: node.clone(), method: method.to_owned(), key: key.to_owned(), value };
        self.state.borrow_mut().forgeries.push(forgery);
    }

    /// The number of requests since the start, or since [`forget_requests`](Testbed::forget_requests).
    pub fn requests(&self) -> usize {
        self.state.borrow().requests.len()
    }

    /// The receivers of those requests that were for a method, in order.
    pub fn receivers_of(&self, method: &str) -> Vec<NodeAddr> {
        let state = self.state.borrow();
        state.requests.iter().filter(|(_, requested)| requested == method).map(|(to, _)| to.clone()).collect()
    }

    /// Forgets the requests that have been made so far.
    pub fn forget_requests(&self) {
        self.state.borrow_mut().requests.clear();
    }

    /// The number of requests whose senders still wait for the answers.
    pub fn requests_under_way(&self) -> usize {
        Rc::weak_count(&self.under_way)
    }

    /// The number of requests that have failed with an error of this kind.
    pub fn errors(&self, kind: &ErrorKind) -> usize {
        self.state.borrow().errors.iter().filter(|error| *error == kind).count()
    }

    /// The nodes that were told to stop, in order. They run until they [crash](Testbed::crash).
    pub fn stopped(&self) -> Vec<NodeAddr> {
        self.state.borrow().stopped.clone()
    }
}

/// The transport of one node, which applies the test's names, routes, delays and forgeries.
struct TestbedTransport {
    testbed: Testbed,
    inner: NodeTransport,
}

impl Transport for TestbedTransport {
    fn call(&self, to: &NodeAddr, call: Call) -> LocalBoxFuture<'static, Reply> {
        let testbed = self.testbed.clone();
        let method = call.method.to_string();
        let mut state = self.testbed.state.borrow_mut();
        state.requests.push((to.clone(), method.clone()));
        let index = state.routes.get(&to.nid()).copied();
        let delay = state.delays.get(&method).copied();
        drop(state);
        let deadline = Instant::now() + call.context.time_left.min(MAX_DEADLINE);
        let outside = || NodeAddr::new(to.ip(), 0);
        let asking = self.inner.call(&index.map_or_else(outside, address), call);
        let to = to.clone();
        let under_way = Rc::downgrade(&testbed.under_way);
        let answered = async move {
            let _under_way = under_way;
            let mut reply = asking.await;
            testbed.state.borrow_mut().errors.extend(reply.as_ref().err().map(|error| error.kind.clone()));
            if let Some((index, delay)) = index.zip(delay) {
                timeout_at(deadline, sleep(delay)).await.map_err(|_| testbed.network.late(index))?;
            }
            if let Ok(Answer::Value(Value::Object(answer))) = &mut reply {
                for forgery in &testbed.state.borrow().forgeries {
                    if forgery.node == to && forgery.method == method {
                        answer.insert(forgery.key.as_str(), forgery.value.clone());
                    }
                }
            }
            reply
        };
        answered.boxed_local()
    }

    fn resolve(&self, host: &str, port: u16) -> LocalBoxFuture<'static, Result<Vec<NodeAddr>, CallError>> {
        let named = self.testbed.state.borrow().names.get(host).cloned();
        std::future::ready(named.unwrap_or_else(|| Ok(vec![NodeAddr::new(host, port)]))).boxed_local()
    }
}
