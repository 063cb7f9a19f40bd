//! [`HostTask`]: drives the [`Host`] of one name, on the node's thread.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc, sync::Arc, time::Duration};

use chinwag_protocol::{
    identity::{Gid, Nid, NodeAddr},
    keys::{
        Answer, Closing, Config, Failure, Host, KeyName, Origin, Output, Question, Remains, Request, Standing,
        Statement, Term, Time, fact_key, hash_of, listing::busiest,
    },
    packed::Packed,
    singleton::{PRESENT, RollCall},
    value::{Text, Value},
};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep_until},
};

use super::{
    hosts::Hosts,
    instance::{AnyRecipe, Backlog, Ending, Launch, Prepared},
    keeping::Kept,
    pending::PendingKeys,
    recipe::State,
    status::{Hosting, HostingGoal, Hostings},
    store::KeyStore,
    store_tasks::{find_alarms, operators_offer},
    threads::Threads,
};
use crate::{
    cluster::offered::Method,
    offer::keeper::withdraw,
    placement::{asking::ask, parting::until_heard, roll_call::is_present, state::Asked, written_state::Label},
    runtime::{backoff::Backoff, task::spawn},
    wiring::{caller::Caller, node_wiring::NodeWiring},
};

/// How often the host looks at its timers while it has something to do, and otherwise.
const BUSY_INTERVAL: Duration = Duration::from_millis(25);
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// The pauses before a question is asked again. A guess: news of members takes some tens of milliseconds.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(500));

/// After how long a member that has not answered, or a lack of members, counts as trouble. Nodes that start together have met by then.
const TROUBLE_TIME: Duration = PRESENT;

/// What the program has described.
pub(super) struct Plan {
    pub gid: Gid,
    pub name: Text,
    pub recipe: Arc<dyn AnyRecipe>,
    pub store: Option<Arc<dyn KeyStore>>,
    /// Whether the instances have a `before_stop`.
    pub saves_state: bool,
    /// The names of the messages that the program has listed, and all methods of an instance.
    pub listed: Vec<String>,
    pub methods: Arc<[Method]>,
    pub config: Config,
    pub min_members: usize,
    pub threads: Threads,
}

/// What instances and the host's other tasks tell it. Each instance, question and member has a few under way at the most.
enum HostEvent {
    /// An instance has an address, which may be a further one.
    Opened(Text, Term, Result<Text, Failure>),
    WantsToClose(Text, Term, Closing),
    Ended(Text, Ending),
    /// The receivers have what this node had sent when these instances stopped.
    Parted(Vec<(Text, Packed)>),
    /// The machine has taken an answer.
    Answered,
    Present(Nid, Duration),
    /// The stored alarm of a key is due.
    Due(Text),
}

/// What the tasks of one hosting share.
struct Shared {
    wiring: Arc<NodeWiring>,
    plan: Rc<Plan>,
    /// The group and the name, for the gates of the instances.
    hosted: Arc<(Gid, Text)>,
    number: u64,
    machine: RefCell<Host>,
    events: mpsc::UnboundedSender<HostEvent>,
}

impl Shared {
    fn time(&self) -> Time {
        Time { now: self.wiring.time.now(), of_day: Duration::from_micros(self.wiring.time.time_of_day()) }
    }

    fn tell(&self, event: HostEvent) {
        // an error means that the hosting has ended
        let _ = self.events.send(event);
    }

    /// Asks a member until the machine has its answer, or no longer needs it.
    async fn ask_until_answered(self: Rc<Shared>, member: Nid, node: NodeAddr, token: u64) {
        let Shared { wiring, plan, .. } = &*self;
        let mut pauses = PAUSES;
        while !self.events.is_closed() {
            let Some(question) = self.machine.borrow().question(token).cloned() else { return };
            let request = Request { name: plan.name.clone(), hosting: Some(self.number), question };
            let answer = match ask(wiring, &node, &plan.gid, request).await {
                Ok(answer) => answer,
                Err(why) if self.holds_nothing(member, why.lacks_method()).await => {
                    Answer::Met { keys: Vec::new(), has_more: false, holders: Vec::new() }
                }
                Err(_) => Answer::Later,
            };
            if self.machine.borrow_mut().note_answer(self.time(), token, answer) {
                return self.tell(HostEvent::Answered);
            }
            wiring.time.clock.sleep(pauses.pause()).await;
        }
    }

    /// Returns whether a member cannot be a host: it is a reference node, or has never answered anybody.
    async fn holds_nothing(&self, member: Nid, lacks_method: bool) -> bool {
        let is_plain = self.machine.borrow().view().0.get(&member) == Some(&Standing::Member);
        is_plain && (lacks_method || Caller::new(self.wiring.clone()).unreachable().await.contains(&member))
    }
}

/// Hosts a name whenever the node may, until it resigns or ends.
pub(super) async fn keep_hosting(wiring: Arc<NodeWiring>, plan: Plan, hosting: Arc<Hosting>) {
    let plan = Rc::new(plan);
    let fact = fact_key(&plan.gid, &plan.name);
    let mut groups = wiring.cluster.group_changes.subscribe();
    let mut number = 0;
    hosting.figures.send_modify(|figures| figures.max_instances = plan.config.max_keys);
    while !hosting.requests.lock().has_resigned {
        if goal_of(&wiring, &plan.gid, &hosting) == HostingGoal::Host {
            number = wiring.time.time_of_day().max(number + 1);
            let task = HostTask::new(wiring.clone(), plan.clone(), hosting.clone(), number);
            match &plan.store {
                Some(store) => task.run_with(store).await,
                None => task.run().await,
            }
            // an error means that the node has ended
            let _ = wiring.set_fact(&fact, None).await;
            if hosting.requests.lock().has_resigned {
                break;
            }
        }
        let is_outside = !is_in_group(&wiring, &plan.gid);
        hosting.figures.send_modify(|figures| {
            figures.is_stated = false;
            figures.is_outside = is_outside;
            figures.unmet = None;
        });
        if goal_of(&wiring, &plan.gid, &hosting) != HostingGoal::Host {
            tokio::select! {
                biased;
                () = hosting.has_requests.notified() => {}
                Ok(()) = groups.changed() => {}
            }
        }
    }
    Hostings::of(&wiring).remove(&fact);
    hosting.figures.send_modify(|figures| {
        figures.is_stated = false;
        figures.is_outside = true;
        figures.unmet = None;
    });
}

fn is_in_group(wiring: &NodeWiring, gid: &Gid) -> bool {
    wiring.cluster.views.borrow().get(gid).is_ok_and(|group| group.contains(&wiring.nid))
}

/// Returns what the node wants of a host. Resigning and a removal from the group are drains.
fn goal_of(wiring: &NodeWiring, gid: &Gid, hosting: &Hosting) -> HostingGoal {
    let requests = hosting.requests.lock();
    if requests.has_resigned || !is_in_group(wiring, gid) { HostingGoal::End } else { requests.of_lifecycle }
}

/// One hosting of a name.
struct HostTask {
    shared: Rc<Shared>,
    hosting: Arc<Hosting>,
    events: mpsc::UnboundedReceiver<HostEvent>,
    hosts: Hosts,
    /// The strongest goal so far. A host that has begun to drain never turns back.
    goal: Option<HostingGoal>,
    instances: BTreeMap<Text, (Term, Rc<Kept>)>,
    backlogs: BTreeMap<Text, Backlog>,
    /// The states that cannot be written, until the machine has said what becomes of them.
    unwritten: BTreeMap<Text, State>,
    pending: PendingKeys,
    /// The questions that have no answer yet, by their keys.
    waiting: BTreeMap<Option<Text>, Vec<Asked>>,
    /// The states of stopped instances that have yet to wait for the node's earlier messages.
    parting: Vec<(Text, Packed)>,
    roll_call: RollCall<Nid>,
    has_quorum: bool,
    /// How many states have been given up since the figures were published. These are no progress of a drain.
    lost: usize,
    /// Since when the host cannot start keys.
    blocked_since: Option<Duration>,
}

impl HostTask {
    fn new(wiring: Arc<NodeWiring>, plan: Rc<Plan>, hosting: Arc<Hosting>, number: u64) -> HostTask {
        let (tell, events) = mpsc::unbounded_channel();
        let has_quorum = plan.min_members <= 1;
        let mut machine = Host::new(wiring.me.key(), plan.config);
        machine.set_quorum(has_quorum);
        HostTask {
            hosts: Hosts::read(&wiring.cluster, &plan.gid, &plan.name),
            roll_call: RollCall::new(plan.min_members),
            shared: Rc::new(Shared {
                wiring,
                hosted: Arc::new((plan.gid.clone(), plan.name.clone())),
                plan,
                number,
                machine: RefCell::new(machine),
                events: tell,
            }),
            hosting,
            events,
            goal: None,
            instances: BTreeMap::new(),
            backlogs: BTreeMap::new(),
            unwritten: BTreeMap::new(),
            pending: PendingKeys::default(),
            waiting: BTreeMap::new(),
            parting: Vec::new(),
            has_quorum,
            lost: 0,
            blocked_since: None,
        }
    }

    /// Runs beside the tasks of the keys' store.
    async fn run_with(self, store: &Arc<dyn KeyStore>) {
        let shared = self.shared.clone();
        let Shared { wiring, plan, .. } = &*shared;
        let saves = self.hosting.saves.clone();
        let offer = operators_offer(wiring, &plan.gid, &plan.name, store.clone());
        let service = offer.service();
        if let Err(why) = offer.begin(wiring).await {
            log::warn!(target: "chinwag::keys", cause:% = why; "operators do not reach the store of {} here: {why}", plan.name);
        }
        let hosting = async {
            tokio::select! {
                biased;
                () = self.run() => {}
                never = find_alarms(&**store, &saves, |key| shared.tell(HostEvent::Due(key))) => never,
            }
        };
        // the store needs a turn first
        tokio::select! {
            biased;
            () = store.serve() => {}
            () = hosting => {}
        }
        store.close().await;
        // an error means that the node has ended
        let _ = withdraw(wiring, service).await;
    }

    /// Runs until the host has given up its last key.
    async fn run(mut self) {
        let shared = self.shared.clone();
        let Shared { wiring, plan, machine, .. } = &*shared;
        let hosting = self.hosting.clone();
        let mut questions = wiring.placement().host(fact_key(&plan.gid, &plan.name));
        let mut facts = wiring.cluster.facts.changes();
        let mut groups = wiring.cluster.group_changes.subscribe();
        let mut tick_at = Instant::now();
        let _saving = plan.saves_state.then(|| wiring.stage.savers.begin());
        self.follow().await;
        while !machine.borrow().is_draining() || machine.borrow().held() > 0 {
            // The view comes first, so that the host knows that it drains before it answers anybody who does.
            tokio::select! {
                biased;
                Ok(()) = facts.changed() => self.follow().await,
                Ok(()) = groups.changed() => self.follow().await,
                () = hosting.has_requests.notified() => self.follow().await,
                () = sleep_until(tick_at) => {
                    let is_busy = self.tick();
                    tick_at = wiring.time.clock.after(if is_busy { BUSY_INTERVAL } else { IDLE_INTERVAL });
                }
                Some(event) = self.events.recv() => self.take(event),
                Some(asked) = questions.recv() => self.answer(asked),
            }
            self.carry_out();
            if machine.borrow().has_timers() || !self.parting.is_empty() {
                tick_at = tick_at.min(wiring.time.clock.after(BUSY_INTERVAL));
            }
        }
        self.publish_figures();
    }

    /// Reads the requests and the view.
    async fn follow(&mut self) {
        let shared = self.shared.clone();
        let Shared { wiring, plan, machine, number, .. } = &*shared;
        let goal = goal_of(wiring, &plan.gid, &self.hosting).max(self.goal.unwrap_or(HostingGoal::Host));
        let is_new =
            self.goal.replace(goal).is_none_or(|former| (former == HostingGoal::Host) != (goal == HostingGoal::Host));
        let mut is_changed = false;
        if is_new {
            let methods = plan.listed.clone();
            let statement =
                Value::from_serialize(&Statement { hosting: *number, drains: goal != HostingGoal::Host, methods });
            match wiring.cluster.facts.set(wiring.me.key(), &fact_key(&plan.gid, &plan.name), statement.ok()) {
                Ok(is_set) => is_changed = is_set,
                Err(why) => {
                    log::error!(target: "chinwag::keys", cause:% = why; "the members do not hear that this node hosts {}: {why}", plan.name);
                }
            }
        }
        self.hosts = Hosts::read(&wiring.cluster, &plan.gid, &plan.name);
        if goal != HostingGoal::Host {
            // a node that has left is in none of its own views
            self.hosts.view.0.insert(wiring.me.key(), Standing::Draining(*number));
        }
        machine.borrow_mut().follow(shared.time(), self.hosts.view.clone());
        if goal == HostingGoal::End {
            machine.borrow_mut().end();
        }
        let reported = std::mem::take(&mut self.hosting.requests.lock().reported);
        for (key, term) in reported {
            machine.borrow_mut().note_term(&key, term);
        }
        self.carry_out();
        if is_changed {
            wiring.actors.spread_facts().await;
        }
    }

    /// Does what is due, and returns whether more is due soon.
    fn tick(&mut self) -> bool {
        self.call_roll();
        self.waiting.retain(|_, waiting| {
            waiting.retain(|asked| !asked.answer.is_closed());
            !waiting.is_empty()
        });
        if !self.parting.is_empty() {
            spawn(part(self.shared.clone(), std::mem::take(&mut self.parting)));
        }
        let mut machine = self.shared.machine.borrow_mut();
        let time = self.shared.time();
        self.pending.review(time.now, |key| machine.holds(key) && !machine.is_open(key));
        let is_answering = |key: &Text| self.instances.get(key).is_some_and(|(_, kept)| kept.is_answering());
        let is_busy = machine.tick(time, is_answering);
        is_busy || !self.has_quorum
    }

    /// Asks the members whether they are there, and closes or opens the gates of all instances.
    fn call_roll(&mut self) {
        let shared = self.shared.clone();
        let wiring = &shared.wiring;
        let now = wiring.time.now();
        let group = wiring.cluster.views.borrow().get(&shared.plan.gid).unwrap_or_default();
        if self.roll_call.begin_round(now) {
            for (_, member) in group.iter().filter(|(_, member)| member.nid != wiring.nid) {
                spawn(ask_for_presence(shared.clone(), member.nid, member.node.clone(), now));
            }
        }
        let has_quorum = group.len().max(1) >= self.roll_call.least() && self.roll_call.is_complete(now) == Some(true);
        if std::mem::replace(&mut self.has_quorum, has_quorum) == has_quorum {
            return;
        }
        shared.machine.borrow_mut().set_quorum(has_quorum);
        for (key, (term, kept)) in self.instances.clone() {
            let shared = shared.clone();
            if !shared.machine.borrow().is_open(&key) {
                continue;
            }
            spawn(async move {
                if has_quorum { open(&shared, key, term, &kept).await } else { kept.suspend(&shared.wiring).await }
            });
        }
    }

    fn answer(&mut self, asked: Asked) {
        if asked.answer.is_closed() {
            return;
        }
        let Request { hosting, question, .. } = &asked.request;
        let time = self.shared.time();
        let answer = if *question == Question::Loads {
            let loads = self.instances.iter().map(|(key, (_, kept))| kept.load(key, time.now)).collect();
            Answer::Loads(busiest(loads, |load| load))
        } else {
            self.shared.machine.borrow_mut().answer(time, asked.from, *hosting, question)
        };
        if matches!(answer, Answer::Part(_)) {
            self.shared.wiring.stage.note_progress();
        }
        match answer {
            Answer::Later => self.waiting.entry(question.key().cloned()).or_default().push(asked),
            // an error means that the asker no longer waits
            answer => drop(asked.answer.send(answer)),
        }
    }

    fn take(&mut self, event: HostEvent) {
        let shared = self.shared.clone();
        let is_current = |key: &Text, term: Term| self.instances.get(key).is_some_and(|(current, _)| *current == term);
        match event {
            HostEvent::Opened(key, term, _) | HostEvent::WantsToClose(key, term, _) if !is_current(&key, term) => {}
            HostEvent::Opened(key, _, Ok(address)) => {
                self.pending.remove(&key);
                shared.machine.borrow_mut().note_start(&key, address);
            }
            HostEvent::Opened(key, _, Err(failure)) => self.note_failure(&key, &failure),
            HostEvent::WantsToClose(_, _, Closing::Idle) if !self.has_quorum => {}
            HostEvent::WantsToClose(key, _, closing) => shared.machine.borrow_mut().close(&key, closing),
            HostEvent::Ended(key, ending) => self.note_end(key, ending),
            HostEvent::Parted(states) => {
                for (key, state) in states {
                    shared.machine.borrow_mut().note_end(shared.time(), &key, Remains::State(state));
                }
            }
            HostEvent::Answered => {}
            // only the key's owner starts it, and it hears of the alarm, too
            HostEvent::Due(key) => {
                let locate = Question::Locate { key, may_start: true, waited: Duration::ZERO };
                shared.machine.borrow_mut().answer(shared.time(), shared.wiring.me.key(), None, &locate);
            }
            HostEvent::Present(member, asked) => {
                self.roll_call.answered(member, asked);
                self.call_roll();
            }
        }
    }

    fn note_end(&mut self, key: Text, ending: Ending) {
        self.instances.remove(&key);
        let remains = match ending {
            Ending::State(state) => return self.parting.push((key, state)),
            Ending::Unwritten(state, why) => {
                if !self.shared.machine.borrow().is_draining() {
                    log::warn!(target: "chinwag::keys", "the state of {} stays here, and a drain would lose it: {why}", self.name_of(&key));
                }
                self.unwritten.insert(key.clone(), State::Unwritten(state));
                Remains::Unwritten(why)
            }
            Ending::StoppedAtOnce => {
                let failure = Failure::Transient("it has stopped before its first message".to_owned());
                return self.note_failure(&key, &failure);
            }
            Ending::Nothing => Remains::Nothing,
            Ending::Lost(why) => {
                self.report_loss(&key, &why);
                Remains::Nothing
            }
            Ending::Backlog(backlog) => {
                if let Some(why) = &backlog.loss {
                    self.report_loss(&key, why);
                }
                self.backlogs.insert(key.clone(), backlog);
                Remains::Backlog
            }
        };
        self.shared.machine.borrow_mut().note_end(self.shared.time(), &key, remains);
    }

    /// Fails the messages that have waited for an instance, unless the host tries again with its state.
    fn note_failure(&mut self, key: &Text, failure: &Failure) {
        let why = failure.why();
        self.instances.remove(key);
        log::info!(target: "chinwag::keys", "{} has not started: {why}", self.name_of(key));
        self.hosting.figures.send_modify(|figures| figures.failed_starts += 1);
        self.shared.machine.borrow_mut().note_failure(self.shared.time(), key, failure);
        if self.shared.machine.borrow().holds(key) {
            return self.pending.note_failure(key, why);
        }
        self.pending.remove(key);
        for asked in self.waiting.remove(&Some(key.clone())).unwrap_or_default() {
            match asked.request.question {
                Question::Locate { may_start: true, .. } => drop(asked.answer.send(Answer::Failed(why.to_owned()))),
                _ => self.answer(asked),
            }
        }
    }

    fn name_of(&self, key: &Text) -> KeyName {
        let Plan { gid, name, .. } = &*self.shared.plan;
        KeyName { gid: gid.clone(), name: name.clone(), key: key.clone() }
    }

    fn report_loss(&self, key: &Text, why: &str) {
        let loss = format!("the state of {} is lost: {why}", self.name_of(key));
        log::warn!(target: "chinwag::keys", "{loss}");
        self.hosting.figures.send_modify(|figures| {
            figures.lost += 1;
            figures.recent_losses += 1;
            figures.first_loss.get_or_insert(loss);
        });
    }

    /// Does what the machine says.
    fn carry_out(&mut self) {
        let shared = self.shared.clone();
        loop {
            let Some(output) = shared.machine.borrow_mut().next_output() else { break };
            match output {
                Output::Ask(member, token) => {
                    if let Some(node) = self.hosts.nodes.get(&member) {
                        spawn(shared.clone().ask_until_answered(member, node.clone(), token));
                    }
                }
                Output::Start(key, term, origin) => self.start(key, term, origin),
                Output::Close(key, closing) => self.close(key, closing),
                Output::Changed(key) => {
                    for asked in self.waiting.remove(&Some(key)).unwrap_or_default() {
                        self.answer(asked);
                    }
                }
                Output::AllChanged => {
                    for asked in std::mem::take(&mut self.waiting).into_values().flatten() {
                        self.answer(asked);
                    }
                }
                Output::Unreadable(key, why) => {
                    let name = self.name_of(&key);
                    log::warn!(target: "chinwag::keys", "no host can use the state of {name}, so this one keeps it: {why}");
                    self.hosting.figures.send_modify(|figures| figures.unreadable += 1);
                    self.pending.add(shared.wiring.time.now(), &key, "without a host that can use its state");
                }
                Output::Lost(key, why, state) => {
                    if !state.as_ref().is_some_and(is_stored) {
                        self.report_loss(&key, &why);
                    }
                    self.lost += 1;
                    self.unwritten.remove(&key);
                    if let Some(state) = state {
                        shared.plan.recipe.discard(&shared.wiring, &state);
                    }
                }
            }
        }
        self.publish_figures();
    }

    fn start(&mut self, key: Text, term: Term, origin: Origin) {
        let shared = self.shared.clone();
        let (started, starting) = oneshot::channel();
        let (order, ordered) = oneshot::channel();
        let events = shared.events.clone();
        let own_key = key.clone();
        let state = match origin {
            Origin::State(state) => Some(State::Written(state)),
            Origin::Unwritten => self.unwritten.remove(&key),
            Origin::Fresh | Origin::Backlog => None,
        };
        self.pending.add(shared.wiring.time.now(), &key, "starting");
        self.hosting
            .figures
            .send_modify(|figures| if state.is_some() { figures.moves += 1 } else { figures.starts += 1 });
        let Prepared { address, unanswered, task } = shared.plan.recipe.clone().prepare(Launch {
            wiring: shared.wiring.clone(),
            name: self.name_of(&key),
            term,
            state,
            backlog: self.backlogs.remove(&key),
            saves: self.hosting.saves.clone(),
            started,
            ask_to_close: Box::new(move |closing| {
                drop(events.send(HostEvent::WantsToClose(own_key.clone(), term, closing)))
            }),
            order: ordered,
        });
        shared.plan.threads.spawn(hash_of(&key), task);
        let kept = Rc::new(Kept::new(address, unanswered, order, shared.wiring.time.now()));
        self.instances.insert(key.clone(), (term, kept.clone()));
        spawn(async move {
            match starting.await.unwrap_or_else(|_| Err(Failure::Transient("its thread has ended".to_owned()))) {
                Ok(()) => open(&shared, key, term, &kept).await,
                Err(why) => shared.tell(HostEvent::Opened(key, term, Err(why))),
            }
        });
    }

    fn close(&mut self, key: Text, closing: Closing) {
        let Some((_, kept)) = self.instances.get(&key).cloned() else { return };
        let name = self.name_of(&key);
        if closing == Closing::Outranked {
            log::warn!(target: "chinwag::keys", "{name} has also run in a higher term, so its instance here stops, and its state ends");
            self.hosting.figures.send_modify(|figures| figures.outranked += 1);
        }
        let shared = self.shared.clone();
        self.pending.add(shared.wiring.time.now(), &key, "stopping");
        spawn(async move {
            let ending = kept.close(&shared.wiring, name, closing).await;
            shared.tell(HostEvent::Ended(key, ending));
        });
    }

    fn publish_figures(&mut self) {
        let Shared { wiring, plan, machine, .. } = &*self.shared;
        let machine = machine.borrow();
        let unmet = machine.unmet().next().and_then(|member| self.hosts.nodes.get(member)).map(ToString::to_string);
        let is_blocked = !machine.is_draining() && (unmet.is_some() || !self.has_quorum);
        self.blocked_since = if is_blocked { self.blocked_since.or_else(|| Some(wiring.time.now())) } else { None };
        let trouble =
            self.blocked_since.filter(|since| wiring.time.now() >= *since + TROUBLE_TIME).map(|_| match &unmet {
                Some(member) => format!("it starts no key until {member} has said which keys it holds"),
                None => format!("it needs {} members, and fewer answer this node", plan.min_members),
            });
        let trouble = trouble.or_else(|| self.pending.trouble());
        let slowest = self.pending.oldest();
        let lost = std::mem::take(&mut self.lost);
        self.hosting.figures.send_if_modified(|figures| {
            if machine.is_draining() && machine.held() + lost < figures.held {
                wiring.stage.note_progress();
            }
            let is_same = figures.is_stated
                && figures.slowest.as_ref() == slowest
                && figures.held == machine.held()
                && figures.unmet == unmet
                && figures.trouble == trouble;
            figures.is_stated = true;
            figures.is_outside = false;
            figures.held = machine.held();
            figures.unmet = unmet;
            figures.trouble = trouble;
            figures.slowest = slowest.cloned();
            !is_same
        });
    }
}

/// Returns whether the store has a state that was on its way.
fn is_stored(state: &Packed) -> bool {
    state.bytes().is_empty() || Label::detach(state).is_ok_and(|(label, _)| label.row.is_some_and(|row| row.is_saved))
}

async fn open(shared: &Shared, key: Text, term: Term, kept: &Kept) {
    let address = kept.open(&shared.wiring, shared.hosted.clone(), shared.plan.methods.clone()).await;
    shared.tell(HostEvent::Opened(key, term, address.map_err(|why| Failure::Transient(why.message))));
}

async fn ask_for_presence(shared: Rc<Shared>, member: Nid, node: NodeAddr, now: Duration) {
    if is_present(shared.wiring.clone(), node).await {
        shared.tell(HostEvent::Present(member, now));
    }
}

/// Lets states go once the node's earlier messages have arrived.
async fn part(shared: Rc<Shared>, states: Vec<(Text, Packed)>) {
    let Shared { wiring, plan, machine, .. } = &*shared;
    let is_own = |name: &KeyName| name.name == plan.name && name.gid == plan.gid && machine.borrow().holds(&name.key);
    // the messages for a key of this host wait for its state in turn
    until_heard(wiring, |service| KeyName::of_service(service).is_some_and(|(name, _)| !is_own(&name))).await;
    shared.tell(HostEvent::Parted(states));
}
