//! `local.chaos`: makes the network of a node worse than it is, so that people can see what a cluster does then.
//!
//! | method | does | answers |
//! |---|---|---|
//! | `get()` | | the faults that hold |
//! | `set({cut, loss, delay})` | replaces those of the faults that are named | the faults that hold |
//! | `pause(ms)` | stops the node's thread for this long, as if the process was suspended | nothing |
//! | `kill()` | ends the process at once, without a farewell | nothing |
//!
//! A node has this service only if its owner allows it (`--chaos`). `chinwag chaos` calls it on all nodes. The faults concern what the
//! node sends to others, and the answers. What tools send to the node always arrives, so that faults can also be ended.

use std::{rc::Rc, sync::Arc, time::Duration};

use chinwag_actors::{
    service::{AnyService, Service},
    task,
    transport::{Replier, Transport, TransportFuture, Typed},
};
use chinwag_protocol::{
    call::{Call, CallContext, CallError, ErrorKind, Reply},
    identity::{Nid, NodeAddr},
    link::Lane,
    peer::{self, Outgoing},
    rumor::Ring,
    sync::{Mutex, MutexGuard},
    value::Value,
};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// The longest delay and the longest pause.
const MAX_DURATION: Duration = Duration::from_mins(10);

/// How long a node that is about to pause or to end goes on, so that the answer to the call arrives.
const ANSWER_TIME: Duration = Duration::from_millis(20);

/// The faults that hold at a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct State {
    /// The nodes to which nothing arrives.
    cut: Vec<NodeAddr>,
    /// The share of messages that are lost, requests and answers each.
    loss: f64,
    /// How much longer a message takes in each direction, in milliseconds.
    delay: u32,
}

/// What `set` changes.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Change {
    cut: Option<Vec<NodeAddr>>,
    loss: Option<f64>,
    delay: Option<u32>,
}

/// The faults that callers have added to the network of a node. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Faults(Arc<Mutex<State>>);

/// What happens to one call.
struct Fate {
    request_arrives: bool,
    answer_arrives: bool,
    delay: Duration,
}

impl Faults {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    fn change(&self, change: Change) -> Result<State, CallError> {
        let refuse = |why: String| Err(CallError::new(ErrorKind::BadArgument, why));
        if let Some(loss) = change.loss
            && !(0.0..1.0).contains(&loss)
        {
            return refuse(format!("the loss is a share from 0 to less than 1, not {loss}"));
        }
        if let Some(delay) = change.delay
            && Duration::from_millis(delay.into()) > MAX_DURATION
        {
            return refuse(format!("a delay is at most {MAX_DURATION:?}, not {delay} ms"));
        }
        let mut state = self.state();
        let before = state.clone();
        state.cut = change.cut.unwrap_or_else(|| std::mem::take(&mut state.cut));
        state.loss = change.loss.unwrap_or(state.loss);
        state.delay = change.delay.unwrap_or(state.delay);
        if *state != before {
            let State { cut, loss, delay } = &*state;
            let loss = loss * 100.0;
            log::info!(
                target: "chinwag::chaos",
                "the network now loses {loss:.0}% of the messages, delays them by {delay} ms, and does not reach {} nodes",
                cut.len()
            );
        }
        Ok(state.clone())
    }

    fn are_none(&self) -> bool {
        *self.state() == State::default()
    }

    /// Decides what happens to a call, or returns `None` if nothing does.
    fn fate(&self, to: &NodeAddr) -> Option<Fate> {
        let state = self.state();
        if *state == State::default() {
            return None;
        }
        let is_cut = state.cut.iter().any(|cut| cut.is_same_node(to));
        let arrives = || !is_cut && rand::random::<f64>() >= state.loss;
        Some(Fate {
            request_arrives: arrives(),
            answer_arrives: arrives(),
            delay: Duration::from_millis(state.delay.into()),
        })
    }

    /// The service by which callers change the faults.
    pub(crate) fn service(&self) -> AnyService {
        let faults = self.clone();
        Service::new("chaos", move |_| faults.clone())
            .method("get", |faults: &mut Faults, ()| faults.state().clone())
            .method("set", |faults: &mut Faults, (change,): (Change,)| faults.change(change))
            .method("pause", |_, (milliseconds,): (u32,)| {
                let pause = Duration::from_millis(milliseconds.into());
                if pause > MAX_DURATION {
                    let why = format!("a pause is at most {MAX_DURATION:?}, not {milliseconds} ms");
                    return Err(CallError::new(ErrorKind::BadArgument, why));
                }
                task::spawn(async move {
                    sleep(ANSWER_TIME).await;
                    // this stops everything that the node does, which is the purpose
                    std::thread::sleep(pause);
                });
                Ok(Value::Undefined)
            })
            .method("kill", |_, ()| {
                task::spawn(async {
                    sleep(ANSWER_TIME).await;
                    std::process::exit(1);
                });
            })
            .into()
    }
}

/// A transport with faults.
pub(crate) struct FaultyTransport<T> {
    transport: Rc<T>,
    faults: Faults,
}

impl<T> Clone for FaultyTransport<T> {
    fn clone(&self) -> FaultyTransport<T> {
        FaultyTransport { transport: self.transport.clone(), faults: self.faults.clone() }
    }
}

impl<T: Transport + 'static> FaultyTransport<T> {
    pub(crate) fn new(transport: T, faults: Faults) -> FaultyTransport<T> {
        FaultyTransport { transport: Rc::new(transport), faults }
    }

    /// Makes a call by this method of the transport.
    fn disturb(
        &self,
        to: &NodeAddr,
        mut call: Call,
        send: impl Fn(&T, &NodeAddr, Call) -> TransportFuture<Reply> + 'static,
    ) -> TransportFuture<Reply> {
        let Some(fate) = self.faults.fate(to) else { return send(&self.transport, to, call) };
        let deadline = Instant::now() + call.context.time_left;
        let late = CallError::new(ErrorKind::DeadlineExceeded, format!("{to} did not answer {call} in time"));
        let transport = self.transport.clone();
        let to = to.clone();
        let exchange = async move {
            sleep(fate.delay).await;
            if !fate.request_arrives {
                return std::future::pending().await;
            }
            call.context.time_left = deadline.saturating_duration_since(Instant::now());
            let reply = send(&transport, &to, call).await;
            if !fate.answer_arrives {
                return std::future::pending().await;
            }
            sleep(fate.delay).await;
            reply
        };
        Box::pin(async move {
            match timeout_at(deadline, exchange).await {
                Ok(reply) => reply,
                Err(_) => {
                    // a timer may fire a moment early
                    sleep_until(deadline).await;
                    Err(late)
                }
            }
        })
    }
}

impl<T: Transport + 'static> Transport for FaultyTransport<T> {
    fn call(&self, to: &NodeAddr, call: Call) -> TransportFuture<Reply> {
        self.disturb(to, call, T::call)
    }

    fn call_kept(&self, to: &NodeAddr, call: Call) -> TransportFuture<Reply> {
        self.disturb(to, call, T::call_kept)
    }

    fn ask(&self, to: &NodeAddr, request: Outgoing, time_left: Duration) -> TransportFuture<peer::Reply> {
        if self.faults.are_none() {
            return self.transport.ask(to, request, time_left);
        }
        let method = request.request().method();
        let call = request.call().within(CallContext::new(time_left));
        let reply = if request.request().keeps_connection() { self.call_kept(to, call) } else { self.call(to, call) };
        Box::pin(async move { method.read_reply(reply.await) })
    }

    fn notify(&self, to: &NodeAddr, request: Outgoing, time_left: Duration) -> TransportFuture<Option<peer::Reply>> {
        if self.faults.are_none() {
            self.transport.notify(to, request, time_left)
        } else {
            Box::pin(futures_util::FutureExt::map(self.ask(to, request, time_left), Some))
        }
    }

    /// A link loses nothing, so a message that is to meet faults becomes a call of its own.
    fn send(&self, to: &NodeAddr, typed: Typed, replier: Replier) {
        if self.faults.are_none() {
            self.transport.send(to, typed, replier)
        } else {
            let (transport, to) = (self.clone(), to.clone());
            typed.send_unlinked(replier, move |call| transport.call(&to, call));
        }
    }

    fn stalled_for(&self, to: &NodeAddr) -> Option<Duration> {
        let stalled = self.transport.stalled_for(to)?;
        if self.faults.are_none() { Some(stalled) } else { None }
    }

    fn is_congested(&self, to: &NodeAddr, lane: Lane) -> bool {
        self.transport.is_congested(to, lane)
    }

    fn is_linked(&self, to: &NodeAddr) -> bool {
        self.faults.are_none() && self.transport.is_linked(to)
    }

    fn linked(&self) -> Option<Rc<Ring<Nid>>> {
        let linked = self.transport.linked()?;
        if self.faults.are_none() { Some(linked) } else { None }
    }

    fn count_bytes(&self, count: chinwag_actors::transport::CountBytes) {
        self.transport.count_bytes(count);
    }

    fn keep_link(&self, to: &NodeAddr) {
        self.transport.keep_link(to);
    }

    fn links(&self) -> Vec<chinwag_actors::transport::ListedLink> {
        self.transport.links()
    }

    fn resolve(&self, host: &str, port: u16) -> TransportFuture<Result<Vec<NodeAddr>, CallError>> {
        self.transport.resolve(host, port)
    }

    fn resolved(&self, host: &str, nodes: &[NodeAddr]) {
        self.transport.resolved(host, nodes);
    }

    fn disconnect(&self, to: &NodeAddr) {
        self.transport.disconnect(to);
    }

    fn renew_link(&self, to: &NodeAddr, age: Duration) {
        self.transport.renew_link(to, age);
    }
}

#[cfg(test)]
mod tests {
    use chinwag_protocol::{
        call::{Answer, CallContext},
        identity::Gid,
    };

    use super::*;

    /// A network on which every call is answered at once.
    struct Perfect;

    impl Transport for Perfect {
        fn call(&self, _: &NodeAddr, _: Call) -> TransportFuture<Reply> {
            Box::pin(std::future::ready(Ok(Answer::Value(Value::Null))))
        }
    }

    async fn ask(transport: &impl Transport, to: &str) -> (Result<(), ErrorKind>, Duration) {
        let call =
            Call::new(Gid::local(), "status", "get", Vec::new()).within(CallContext::new(Duration::from_secs(5)));
        let began = Instant::now();
        let reply = transport.call(&to.parse().unwrap(), call).await;
        (reply.map(drop).map_err(|why| why.kind), began.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn calls_are_cut_delayed_and_lost_until_the_network_heals() {
        let faults = Faults::default();
        let transport = FaultyTransport::new(Perfect, faults.clone());
        let one = "127.0.0.1:1";
        let other = "127.0.0.1:2";
        let lost = (Err(ErrorKind::DeadlineExceeded), Duration::from_secs(5));
        let delayed = (Ok(()), Duration::from_millis(60));
        assert_eq!(ask(&transport, one).await, (Ok(()), Duration::ZERO));

        faults.change(Change { cut: Some(vec![one.parse().unwrap()]), delay: Some(30), loss: None }).unwrap();
        assert_eq!(ask(&transport, one).await, lost);
        assert_eq!(ask(&transport, other).await, delayed);

        faults.change(Change { cut: Some(Vec::new()), delay: None, loss: Some(0.5) }).unwrap();
        let mut arrived = 0;
        for _ in 0..400 {
            let answer = ask(&transport, one).await;
            assert!(answer == lost || answer == delayed, "{answer:?}");
            arrived += u32::from(answer == delayed);
        }
        // a quarter, because requests and answers are lost independently
        assert!((50..150).contains(&arrived), "{arrived}");
        let error = faults.change(Change { loss: Some(1.0), ..Change::default() }).unwrap_err();
        assert!(error.message.contains("less than 1"), "{error}");
    }
}
