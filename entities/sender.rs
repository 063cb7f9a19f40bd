//! [`Sender`]: brings a call to a host, and repeats it until it has an answer or its time is over.

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::Arc,
    time::{Duration, SystemTime},
};

use chinwag::{
    CallError, ErrorKind, Gid, Group, NodeHandle, Performed, Phase,
    actors::extension::{Backoff, Mutex, watch},
    actors::offer::{Attempt, Numbers, OpenCall},
};
use tokio::{
    runtime::Handle,
    sync::oneshot,
    time::{Instant, sleep_until, timeout_at},
};

use crate::{
    hosts::{Hosts, Mismatch, Peer, QUIET},
    wire::{Envelope, Reply, WAKE, host_name},
};

/// The first and the longest pause before a call goes to a host that has just failed it. Both are guesses.
const PAUSES: [Duration; 2] = [Duration::from_millis(5), Duration::from_millis(200)];

/// Makes the calls of one node on one kind in one group.
pub(crate) struct Sender {
    pub node: NodeHandle,
    pub gid: Gid,
    pub kind: String,
    hosts: watch::Sender<Arc<Hosts>>,
    numbers: Numbers,
}

/// The senders of a node, by group and kind.
struct Senders(NodeHandle, Mutex<BTreeMap<Gid, BTreeMap<String, Arc<Sender>>>>);

fn numbers(node: &NodeHandle) -> Numbers {
    Numbers::new(node.random(), node.addr(), micros(node))
}

/// Returns a number that no other node and no other life of this node draws, even if their seeds are the same.
pub(crate) fn unique(node: &NodeHandle) -> u64 {
    numbers(node).sender()
}

fn micros(node: &NodeHandle) -> u64 {
    node.time_of_day().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |time| time.as_micros() as u64)
}

impl Sender {
    /// Returns the sender of a node, which begins to follow the hosts when it is first needed.
    pub(crate) fn of(node: &NodeHandle, gid: &Gid, kind: &str) -> Arc<Sender> {
        let senders = node.extension(|node| Senders(node, Mutex::default()));
        let node = &senders.0;
        let mut groups = senders.1.lock();
        if let Some(sender) = groups.get(gid).and_then(|kinds| kinds.get(kind)) {
            return sender.clone();
        }
        let hosts = watch::Sender::default();
        let numbers = numbers(node);
        let sender = Arc::new(Sender { node: node.clone(), gid: gid.clone(), kind: kind.to_owned(), hosts, numbers });
        // an error means that the node has ended, which each call then finds
        let _ = node.spawn_own_task(sender.clone().follow_hosts());
        groups.entry(gid.clone()).or_default().insert(kind.to_owned(), sender.clone());
        sender
    }

    pub(crate) fn group(&self) -> Group {
        self.node.group(self.gid.as_str())
    }

    pub(crate) fn hosts(&self) -> Arc<Hosts> {
        self.hosts.borrow().clone()
    }

    /// Whether this node sends the calls on a key to itself.
    pub(crate) fn is_host_of(&self, key: &str) -> bool {
        self.hosts().choose(key).is_some_and(|host| host.calls.node().is_same_node(self.node.addr()))
    }

    async fn follow_hosts(self: Arc<Sender>) {
        let group = self.node.despite_drain().group(self.gid.as_str());
        let Ok(mut changes) = group.offer_changes(&host_name(&self.kind)) else { return };
        while let Some(providers) = changes.next().await {
            self.hosts.send_replace(Arc::new(self.hosts().after(&group, &self.kind, providers)));
        }
    }

    /// Makes a call unless the node is stopping, and returns its answer as JSON.
    pub(crate) async fn call(self: Arc<Sender>, call: Envelope, time: Duration) -> Result<String, CallError> {
        if self.node.refuses_sends() {
            return Err(CallError::stopping("this node is stopping"));
        }
        if Handle::try_current().is_ok() {
            return self.finish(call, time, None).await;
        }
        // a thread without a runtime has no timers
        let node = self.node.clone();
        let (answer, answered) = oneshot::channel();
        node.spawn_own_task(async move { drop(answer.send(self.finish(call, time, None).await)) })?;
        answered.await.unwrap_or_else(|_| Err(CallError::new(ErrorKind::Interrupted, "this node has ended")))
    }

    /// Makes a call for work that the node has taken, also while it drains. `given` is the number that another node has given it.
    pub(crate) async fn finish(
        &self,
        call: Envelope,
        time: Duration,
        given: Option<Attempt>,
    ) -> Result<String, CallError> {
        match self.exchange(call, time, given).await? {
            Reply::Answer(answer) => Ok(answer),
            _ => Err(CallError::new(ErrorKind::BadAnswer, "the host has answered as to a one-way message")),
        }
    }

    async fn open<'a>(&'a self, key: &'a str, least: u64, end: Instant) -> Result<OpenCall<'a>, CallError> {
        let least = least.max(micros(&self.node));
        let busy = |_| CallError::new(ErrorKind::Busy, format!("too many calls wait for the {} {key:?}", self.kind));
        match self.numbers.try_open(key, least) {
            Some(open) => Ok(open),
            None => timeout_at(end, self.numbers.open(key, least)).await.map_err(busy),
        }
    }

    /// Completes `call` within `time`, and returns a [`Reply::Answer`] or a [`Reply::Posted`].
    pub(crate) async fn exchange(
        &self,
        call: Envelope,
        time: Duration,
        given: Option<Attempt>,
    ) -> Result<Reply, CallError> {
        call.check()?;
        let end = Instant::now() + time;
        let mut open = if given.is_none() { Some(self.open(&call.key, 0, end).await?) } else { None };
        let mut may_have_run = given.is_some_and(|given| given.is_repeat);
        let mut stated = None;
        let mut pauses = Backoff::new(PAUSES[0], PAUSES[1]);
        let mut version = 0;
        let why = loop {
            let mut changes = self.hosts.subscribe();
            let hosts = changes.borrow_and_update().clone();
            let why = match (&hosts.mismatch, hosts.choose_for(&call.key, version)) {
                (Some(Mismatch { why, is_of_places: true, .. }), _) => CallError::new(ErrorKind::Unsupported, why),
                (Some(Mismatch { why, .. }), _) => break CallError::new(ErrorKind::Unsupported, why),
                (None, None) if version > 0 => {
                    let Sender { kind, gid, .. } = self;
                    let why = format!(
                        "the stored {kind} {:?} has the version {version}, which no host in {gid} can read",
                        call.key
                    );
                    CallError::new(ErrorKind::Unsupported, why)
                }
                (None, None) => {
                    CallError::new(ErrorKind::NoOffer, format!("no member of {} hosts {}", self.gid, self.kind))
                }
                (None, Some(host)) => {
                    let number = open.as_ref().map(OpenCall::number).or(given.map(|given| given.number));
                    let attempt =
                        Envelope { number: number.unwrap_or_default().into(), is_repeat: may_have_run, ..call.clone() };
                    let why = match self.attempt(host, attempt, end, version, &mut changes).await {
                        Ok(reply @ (Reply::Answer(_) | Reply::Posted(_))) => return Ok(reply),
                        Ok(Reply::Failed(why)) if why.kind == ErrorKind::Busy => {
                            stated = Some(why.message.clone());
                            why
                        }
                        Ok(Reply::Failed(why)) => break why,
                        Ok(Reply::Forgotten(_)) if may_have_run => {
                            break CallError::other("the entity has forgotten it");
                        }
                        // only the node that has numbered a call knows whether it has made another attempt
                        Ok(Reply::Forgotten(horizon)) if given.is_some() => {
                            break Attempt::too_low(horizon.saturating_add(1));
                        }
                        Ok(Reply::Forgotten(horizon)) => {
                            drop(open);
                            open = Some(self.open(&call.key, horizon.saturating_add(1), end).await?);
                            continue;
                        }
                        // the host keeps its other keys
                        Ok(Reply::Away { needs_version: Some(needed), may_have_run: has_begun, .. })
                            if needed > version =>
                        {
                            may_have_run = may_have_run || has_begun;
                            version = needed;
                            continue;
                        }
                        Ok(Reply::Away { why, may_have_run: has_begun, .. }) => {
                            may_have_run = may_have_run || has_begun;
                            stated = Some(why.clone());
                            CallError::new(ErrorKind::Unreachable, why)
                        }
                        Err(why) if is_final(&why) => break why,
                        Err(why) => {
                            may_have_run |= why.performed() != Performed::No;
                            // what a host has said explains more than the end of the time
                            let stated = stated.take_if(|_| why.kind == ErrorKind::DeadlineExceeded);
                            stated.map_or(why, |stated| CallError::new(ErrorKind::DeadlineExceeded, stated))
                        }
                    };
                    // a full host keeps its keys, because a second one would add conflicts to the load
                    if why.kind != ErrorKind::Busy && Instant::now() < end {
                        host.avoid(&self.node, &self.hosts);
                    }
                    why
                }
            };
            if self.node.phase() == Phase::Ended {
                break CallError::stopping("this node has ended");
            }
            // a one-way message has longer pauses in its row, and a row that is due is found again
            let is_wake = call.method == WAKE;
            if (call.post.is_some() || is_wake) && pauses.is_longest() || is_wake && why.kind == ErrorKind::Unsupported
            {
                break why;
            }
            if matches!(why.kind, ErrorKind::Busy | ErrorKind::Unsupported)
                || self.hosts().choose_for(&call.key, version).is_none_or(|next| next.is_avoided())
            {
                let _ = timeout_at(end.min(Instant::now() + pauses.pause()), changes.changed()).await;
            }
            // an attempt without time could only turn a clear reason into an unknown outcome
            if Instant::now() + PAUSES[0] >= end {
                break why;
            }
        };
        Err(if may_have_run && !call.is_query() { self.unknown(&call.key, &why, end) } else { why })
    }

    /// Sends a call to a host, and waits until it answers or another one is better.
    async fn attempt(
        &self,
        host: &Arc<Peer>,
        mut call: Envelope,
        end: Instant,
        version: u32,
        changes: &mut watch::Receiver<Arc<Hosts>>,
    ) -> Result<Reply, CallError> {
        let left = end.saturating_duration_since(Instant::now());
        call.left = left.as_millis() as u64;
        let traced = call.trace.as_ref().map(|trace| host.calls.through(trace.apply(&self.node.despite_drain())));
        let mut reply = pin!(traced.as_ref().unwrap_or(&host.calls).with_deadline(left).send(call));
        loop {
            tokio::select! {
                biased;
                reply = &mut reply => return reply.inspect(|_| host.note_answer()),
                _ = changes.changed() => {}
                () = sleep_until(Instant::now() + QUIET) => host.watch(&self.node, &self.hosts),
            }
            if self.hosts().has_better_than(host, version) {
                return Err(CallError::new(ErrorKind::Interrupted, format!("{} is silent", host.calls.node())));
            }
        }
    }

    /// Returns the error of a call that an attempt may have performed, unless it is known to have been.
    fn unknown(&self, key: &str, why: &CallError, end: Instant) -> CallError {
        if why.kind == ErrorKind::BadAnswer && why.performed() == Performed::Yes {
            return why.clone();
        }
        let kind = if Instant::now() + PAUSES[0] >= end { ErrorKind::DeadlineExceeded } else { ErrorKind::Interrupted };
        CallError::new(kind, format!("the call on the {} {key:?} may or may not take effect: {why}", self.kind))
    }
}

/// Whether a failure to reach a host is a fault of the call or of the configuration.
fn is_final(why: &CallError) -> bool {
    use ErrorKind::{BadArgument, BadCall, Forbidden, TooDeep, Unauthorized, Unsupported};
    matches!(why.kind, BadArgument | BadCall | Forbidden | TooDeep | Unauthorized | Unsupported)
}
