//! Whether the actor behind a [`RemoteRecipient`] still runs.

use std::{
    future::ready,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use chinwag_protocol::{
    call::{Call, DEFAULT_DEADLINE, ErrorKind},
    identity::Gid,
    keys::KeyAddress,
    monitor::{Down, Endings, News, registry::EPOCH},
    value::{Text, Value},
};
use futures_util::{
    FutureExt as _,
    future::{BoxFuture, OptionFuture},
};
use tokio::sync::oneshot;

use super::{listener::Listener, requests::Interest, state::Inquiry};
use crate::{
    cluster::{
        facts::{MemberFacts, endings},
        offered::Offered,
        providers::{is_unnamed, offer_key},
    },
    offer::{
        address::RemoteRecipient,
        endpoint::{Destination, Endpoint},
        receiver::RemoteMessage,
    },
    placement::keys::{hosts::Hosts, locating::locate, routing::start_router},
    wiring::{caller::Caller, outboxes::Instance},
};

/// How often a node is asked whether it still has an actor, if it would not tell: it is no member, or a reference node. A guess.
const INQUIRY_INTERVAL: Duration = Duration::from_secs(1);

/// After how many such questions in a row without an answer a node that is no member counts as gone. A guess: each takes up to five
/// seconds, and a node that is only busy answers one of them.
const MAX_UNANSWERED: u32 = 3;

impl<M: RemoteMessage> RemoteRecipient<M> {
    /// Returns whether the actor runs, as far as this node knows. An actor that was not offered under a name counts as
    /// running until its node answers a message with the opposite, or [`closed`](RemoteRecipient::closed) has found
    /// out. Its address then stays closed, and sends fail at once. Only a monitor notices that the actor's node
    /// has stopped answering. This is then false until that node is a member again.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let total = node.recipient::<Total>(node.addr(), "inventory", "total");
    /// assert!(total.connected());
    /// node.withdraw("inventory").await?;
    /// assert!(!total.connected());
    /// # Ok(()) });
    /// ```
    pub fn connected(&self) -> bool {
        self.0.is_connected()
    }

    /// Monitors the actor from now on. The future returns why it is gone: it has stopped, was restarted or withdrawn, or its node is gone.
    ///
    /// A member tells its monitors, which do not poll while they wait. The membership decides whether a member is gone. Any other node
    /// is asked once a second, tells of no restarts, and is gone once it has left several questions in a row unanswered.
    ///
    /// The future ends after the one-way messages that the actor's node had sent here are in their mailboxes. It does not wait for an actor
    /// with a backlog. Pass the result to an actor as a message, so that it keeps this order.
    ///
    /// actix does not report that an actor has stopped. A node notices it at once if it has [created](crate::offer::Offer::supervised) the actor,
    /// and otherwise within a second.
    ///
    /// The end of an actor with an address from `address_of` wakes only its own monitors, and reaches only their nodes, however many actors
    /// end at once. The notice is repeated while both nodes are members, and bypasses a cut link. A node keeps 524,288 monitors of such
    /// actors, of keys and of ties, counted once for each actor and monitoring node. Further monitors ask once a second.
    ///
    /// ```
    /// # use actix::{Actor, ActorContext, Context, Handler, Message};
    /// # use chinwag_actors::offer::Offer;
    /// # use serde::{Deserialize, Serialize};
    /// # #[derive(Message, Serialize, Deserialize)]
    /// # #[rtype(result = "()")]
    /// # struct Leave;
    /// # struct Guest;
    /// # impl Actor for Guest { type Context = Context<Guest>; }
    /// # impl Handler<Leave> for Guest {
    /// #     type Result = ();
    /// #     fn handle(&mut self, _: Leave, context: &mut Context<Guest>) { context.stop(); }
    /// # }
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// # node.offer(Offer::new("guest", Guest.start()).handles::<Leave>("leave")).await?;
    /// let guest = node.recipient::<Leave>(node.addr(), "guest", "leave");
    /// assert!(guest.connected());
    /// let down = guest.monitor();
    /// guest.send(Leave).await?;
    /// assert_eq!(down.await, chinwag_actors::prelude::Down::Stopped);
    /// assert!(!guest.connected());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn monitor(&self) -> impl Future<Output = Down> + Send + use<M> {
        self.0.monitor()
    }

    /// Waits until the actor is gone. Unlike [`monitor`](Self::monitor), it begins at its first poll and returns no reason.
    pub async fn closed(&self) {
        self.monitor().await;
    }
}

impl Endpoint {
    pub(crate) fn is_connected(&self) -> bool {
        let Ok(caller) = self.caller() else { return false };
        let wiring = caller.wiring();
        let to = &self.resolved().to;
        if let Some(key) = &to.key {
            return Hosts::read(&wiring.cluster, &key.name.gid, &key.name.name).has_holder();
        }
        match to.local(wiring) {
            Err(_) => false,
            Ok(Some(_)) => true,
            Ok(None) => match to.closing(&wiring.traffic) {
                Some(closing) => !closing.is_closed() && !to.lacks_node(wiring),
                None => to.stated(caller, |_| ()).0,
            },
        }
    }

    pub(crate) fn monitor(&self) -> impl Future<Output = Down> + Send + use<> {
        let end = self.until_down();
        async move { end.await.after_last_messages().await }
    }

    /// Monitors the actor from now on, and ends as soon as this node knows. The actor's last messages may still be under way then.
    pub(super) fn until_down(&self) -> BoxFuture<'static, ActorEnd> {
        match (self.caller(), &self.to.key) {
            (Ok(caller), Some(key)) => monitor_key(caller.clone(), key.clone()),
            (Ok(caller), None) => {
                let actor = Some(self.clone());
                let watch = Watch::new(caller.clone(), self.resolved().to.clone());
                watch.until_down().map(|why| ActorEnd { why, actor }).boxed()
            }
            (Err(_), _) => ready(ActorEnd { why: Down::Absent, actor: None }).boxed(),
        }
    }
}

/// The end of a monitored actor.
#[derive(Clone)]
pub(super) struct ActorEnd {
    pub why: Down,
    /// The address of the actor, or of the last instance of a key, if it had one.
    pub actor: Option<Endpoint>,
}

impl ActorEnd {
    /// Returns why the actor has ended, once its last messages are in the mailboxes of the actors without a backlog.
    pub(super) async fn after_last_messages(self) -> Down {
        if let Some(actor) = &self.actor {
            let (held, released) = oneshot::channel::<()>();
            Listener::UNKNOWN.hold(actor, held);
            // the error says that it was dropped
            let _ = released.await;
        }
        self.why
    }
}

/// Monitors the state of a key, from now on. The node's thread follows it from instance to instance.
fn monitor_key(caller: Caller, key: Arc<KeyAddress>) -> BoxFuture<'static, ActorEnd> {
    let (mut tell, told) = oneshot::channel();
    let wiring = caller.wiring().clone();
    let following = async move {
        tokio::select! {
            biased;
            () = tell.closed() => {}
            end = Box::pin(follow_state(&caller, &key)) => drop(tell.send(end)),
        }
    };
    // a node that has ended drops the sender
    let _ = start_router(&wiring).and_then(|()| wiring.post(Box::pin(following)));
    told.map(|end| end.unwrap_or(ActorEnd { why: Down::NodeGone, actor: None })).boxed()
}

/// Waits until the state that a key has now has ended or is lost.
async fn follow_state(caller: &Caller, key: &KeyAddress) -> ActorEnd {
    let wiring = caller.wiring();
    let Ok(Some(mut located)) = locate(wiring, &key.name, key.may_start).await else {
        return ActorEnd { why: Down::Absent, actor: None };
    };
    loop {
        let Instance { node, key: name, .. } = &located.instance;
        let end = Endpoint::new(Some(caller.clone()), node, name.actor.clone(), Text::default()).until_down().await;
        if end.why == Down::Stopped {
            return end;
        }
        let may_start = false;
        match locate(wiring, &key.name, may_start).await {
            Ok(Some(next)) if next.birth == located.birth => located = next,
            _ => return end,
        }
    }
}

/// A monitor.
struct Watch {
    caller: Caller,
    to: Arc<Destination>,
    /// The actor if it is one of this node, with its restarts when the monitor began.
    here: Option<(Arc<Offered>, usize)>,
    /// The count of the endings of its node that this monitor has read.
    seen: Option<u64>,
    /// Whether its node said that it offers the actor when the monitor began.
    was_listed: bool,
    /// Set for an unnamed actor of another node, unless that node takes no registrations.
    interest: Option<Interest>,
    notice: Option<oneshot::Receiver<Down>>,
}

/// How the node of an actor that runs will tell of its end, beside withdrawing its offer.
#[derive(PartialEq)]
enum Channel {
    /// It will not, so the monitor has to ask again.
    None,
    /// By its endings, if it states any.
    Endings,
    /// By a notice, as long as it states this epoch.
    Notice(Text),
}

/// What the node of an actor says when it is asked.
enum Finding {
    Runs(Channel),
    Absent,
    /// The node has not answered, and may still have the actor.
    Unknown,
}

impl Destination {
    /// Returns whether the node of the actor is a member and says that it offers the actor, and what `read` finds in its other facts.
    fn stated<T>(&self, caller: &Caller, read: impl FnOnce(&MemberFacts) -> T) -> (bool, Option<T>) {
        let known = caller.wiring().cluster.facts.known();
        let member = known.members.get(&self.node().key());
        let is_listed = member.is_some_and(|member| member.entries.contains_key(offer_key(self.service()).as_str()));
        (is_listed, member.map(|member| read(member)))
    }
}

impl Watch {
    fn new(caller: Caller, to: Arc<Destination>) -> Watch {
        let wiring = caller.wiring();
        let here = match wiring.offers.find(to.service()) {
            Some(offered) if to.node().is_same_node(&wiring.me) => Some((offered.clone(), offered.restarts())),
            _ => None,
        };
        let registers = is_unnamed(to.service()) && !to.target.is_of(&wiring.me);
        let (interest, notice) = registers.then(|| Interest::new(wiring.clone(), to.target.clone())).unzip();
        let mut watch = Watch { caller, to, here, seen: None, was_listed: false, interest, notice };
        let (is_listed, endings) = watch.read_facts();
        watch.was_listed = is_listed;
        watch.seen = endings.map(|endings| endings.count());
        watch
    }

    /// Returns whether the node of the actor says that it offers it, and its endings.
    fn read_facts(&self) -> (bool, Option<Endings>) {
        let (is_listed, endings) = self.to.stated(&self.caller, endings);
        (is_listed, endings.flatten())
    }

    async fn until_down(mut self) -> Down {
        let Some((offered, restarts)) = self.here.take() else {
            let why = tokio::select! {
                biased;
                Some(Ok(why)) = OptionFuture::from(self.notice.take()) => why,
                why = self.until_told() => why,
            };
            match why {
                Down::Stopped | Down::Withdrawn => self.to.note_end(&self.caller.wiring().traffic),
                Down::Restarted => {}
                _ => self.to.has_lost_node.store(true, Ordering::Relaxed),
            }
            return why;
        };
        offered.until(|| offered.is_withdrawn() || offered.restarts() != restarts).await;
        match offered.end() {
            _ if offered.restarts() != restarts => Down::Restarted,
            Down::Withdrawn if self.caller.wiring().stage.has_ended() => Down::NodeGone,
            end => end,
        }
    }

    /// Waits for the end of an actor of another node.
    async fn until_told(&mut self) -> Down {
        let wiring = self.caller.wiring().clone();
        let mut facts = wiring.cluster.facts.changes();
        let mut groups = wiring.cluster.group_changes.subscribe();
        let mut was_member = false;
        let mut channel = Channel::None;
        let mut unanswered = 0;
        loop {
            facts.mark_unchanged();
            let (is_listed, endings) = self.read_facts();
            let is_member = self.is_on_a_member(was_member).await;
            match endings.as_ref().map(|endings| endings.since(self.seen.unwrap_or(0), self.to.service())) {
                Some(News::Down(why)) => return why,
                Some(News::Nothing) => {}
                Some(News::Unknown) | None => {
                    if channel == Channel::Endings && self.seen.is_some() {
                        channel = Channel::None;
                    }
                }
            }
            if wiring.stage.has_ended() || was_member && !is_member {
                return Down::NodeGone;
            }
            if self.was_listed && !is_listed {
                // the facts of a member can vanish before it leaves the groups, and its endings may not reach back far enough
                let has_facts = wiring.cluster.facts.known().members.contains_key(&self.to.node().key());
                return if has_facts { Down::Absent } else { Down::NodeGone };
            }
            self.was_listed = is_listed;
            was_member = is_member;
            self.seen = endings.map(|endings| endings.count());
            let mut is_told = is_listed || self.is_open(&channel);
            if !is_told {
                (channel, unanswered) = match self.ask_whether_it_runs(is_member).await {
                    Finding::Runs(channel) => (channel, 0),
                    Finding::Absent => return Down::Absent,
                    Finding::Unknown => (Channel::None, unanswered + 1),
                };
                // the membership decides whether a silent member is gone
                if unanswered >= MAX_UNANSWERED && !is_member {
                    return Down::NodeGone;
                }
                is_told = self.is_open(&channel);
            }
            // an error means that this node has ended
            tokio::select! {
                biased;
                changed = facts.changed() => if changed.is_err() { return Down::NodeGone },
                changed = groups.changed() => if changed.is_err() { return Down::NodeGone },
                () = wiring.time.clock.sleep(INQUIRY_INTERVAL), if !is_told => {}
            }
        }
    }

    /// Returns whether the monitor can rely on a channel.
    fn is_open(&self, channel: &Channel) -> bool {
        match channel {
            Channel::None => false,
            Channel::Endings => self.seen.is_some(),
            Channel::Notice(epoch) => {
                let has_epoch = |facts: &MemberFacts| facts.entries.get(EPOCH).and_then(Value::as_str) == Some(epoch);
                self.to.stated(&self.caller, has_epoch).1 == Some(true)
            }
        }
    }

    /// Returns whether the node of the actor is a member, as far as a membership watches it. `before` is the last answer, which
    /// holds if this node cannot tell now.
    async fn is_on_a_member(&self, before: bool) -> bool {
        let caller = &self.caller;
        let is_watched = caller.wiring().actors.membership.is_some();
        is_watched && caller.members(&Gid::all()).await.map_or(before, |all| all.contains(&self.to.node().key()))
    }

    /// Asks the node whether it has the actor.
    async fn ask_whether_it_runs(&mut self, is_member: bool) -> Finding {
        let Some(interest) = &mut self.interest else { return self.look_up_route().await };
        match interest.inquire().await {
            Inquiry::Registered(epoch) => Finding::Runs(Channel::Notice(epoch)),
            Inquiry::Unregistered => Finding::Runs(Channel::None),
            Inquiry::Absent => {
                self.to.note_end(&self.caller.wiring().traffic);
                Finding::Absent
            }
            // whoever hears of the end of a member's actor must not find that member in the views
            Inquiry::NodeEnded if is_member => Finding::Unknown,
            Inquiry::NodeEnded => Finding::Absent,
            Inquiry::Silent => Finding::Unknown,
            Inquiry::Unsupported => {
                self.interest = None;
                self.look_up_route().await
            }
        }
    }

    /// Asks by `routes.get`, which every node has.
    async fn look_up_route(&self) -> Finding {
        // how long calls of the application may take says nothing of the node
        let caller = self.caller.on_its_own().with_deadline(DEFAULT_DEADLINE);
        let call = Call::new(Gid::local(), "routes", "get", vec![Value::from(self.to.service().as_str())]);
        let runs = match caller.call_on(self.to.node(), call).await {
            Err(why) if why.is_refusal() => false,
            Err(why) => match why.kind {
                ErrorKind::UnknownService => {
                    self.to.note_end(&caller.wiring().traffic);
                    false
                }
                ErrorKind::Stopping => false,
                ErrorKind::DeadlineExceeded
                | ErrorKind::Interrupted
                | ErrorKind::Unreachable
                | ErrorKind::BadAnswer => return Finding::Unknown,
                _ => true,
            },
            Ok(_) => true,
        };
        // the endings leave out the end of an unnamed actor
        let channel = if is_unnamed(self.to.service()) { Channel::None } else { Channel::Endings };
        if runs { Finding::Runs(channel) } else { Finding::Absent }
    }
}
