//! What an application adds to a scenario: the setup of its nodes, and its own actions and checks.

use std::{collections::BTreeMap, fmt, future::Future, rc::Rc, time::Duration};

use futures_util::{FutureExt as _, future::LocalBoxFuture};

use crate::{
    Net,
    checks::{CheckFuture, Property, history::History},
    machine::{action_tasks::ActionTasks, process::Ending, remains::IDLE_TIME},
    net::Setup,
    testing::{
        activities::Activity,
        trial::within,
        witness::{Witness, expectation},
    },
};

/// The pause between two runs of the checks that must always hold.
pub(crate) const LOOK: Duration = Duration::from_millis(250);

/// How long an action may take after healing, and a check at any time, by default. A guess: several of the longest deadlines.
const TIME_LIMIT: Duration = Duration::from_mins(5);

/// What an application does in an event of a scenario, on a node that is up.
type Act = Rc<dyn Fn(Net, usize) -> LocalBoxFuture<'static, ()>>;

/// What an application adds to a scenario.
#[derive(Clone, Default)]
pub(crate) struct Application {
    pub setup: Setup,
    /// The actions, by name.
    pub actions: BTreeMap<String, Act>,
    pub checks: Vec<OwnCheck>,
    /// Whether only the application is judged, and not chinwag.
    pub is_tested: bool,
    /// The name of an action that has replaced another, or of two conditions of which one would hide the other.
    pub repeated: Option<String>,
}

impl fmt::Debug for Application {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Application")
            .field("services", &self.setup.services)
            .field("distributed", &self.setup.distributed)
            .field("actions", &self.actions.keys())
            .field("checks", &Vec::from_iter(self.checks.iter().map(|check| check.name)))
            .finish_non_exhaustive()
    }
}

/// When a check of an application has to hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum When {
    /// At some time after healing.
    Eventually,
    Always,
    /// At some time in some run.
    Sometimes,
}

/// A check of an application.
#[derive(Clone)]
pub(crate) struct OwnCheck {
    name: &'static str,
    when: When,
    find: Rc<dyn Fn(Net) -> LocalBoxFuture<'static, Result<(), String>>>,
}

impl Application {
    pub(crate) fn act<F: Future<Output = ()> + 'static>(
        &mut self,
        name: String,
        act: impl Fn(Net, usize) -> F + 'static,
    ) {
        if self.actions.insert(name.clone(), Rc::new(move |net, node| act(net, node).boxed_local())).is_some() {
            self.repeated = Some(name);
        }
    }

    pub(crate) fn check<F: Future<Output = Result<(), String>> + 'static>(
        &mut self,
        name: &'static str,
        when: When,
        check: impl Fn(Net) -> F + 'static,
    ) {
        if when == When::Sometimes && self.checks.iter().any(|known| known.when == when && known.name == name) {
            self.repeated = Some(name.to_owned());
        }
        self.checks.push(OwnCheck { name, when, find: Rc::new(move |net| check(net).boxed_local()) });
    }

    /// Whether it has code that can start rumors, of which the built-in checks know nothing.
    pub(crate) fn has_code(&self) -> bool {
        !self.actions.is_empty() || !self.setup.on_start.is_empty() || self.setup.build.is_some()
    }

    pub(crate) fn has_eventual_checks(&self) -> bool {
        self.checks.iter().any(|check| check.when == When::Eventually)
    }

    /// Returns what has to happen in some run.
    pub(crate) fn wanted(&self) -> Vec<String> {
        let sometimes =
            self.checks.iter().filter(|check| check.when == When::Sometimes).map(|check| check.name.to_owned());
        sometimes.chain(self.setup.expected_panics.iter().map(|text| expectation(text))).collect()
    }

    /// Returns the checks that have to hold at some time after healing.
    pub(crate) fn eventual(&self, witness: &Rc<Witness>) -> Vec<Eventual> {
        let checks = self.checks.iter().filter(|check| check.when == When::Eventually).cloned();
        checks.map(|check| Eventual { check, witness: witness.clone(), limit: self.time_limit() }).collect()
    }

    fn time_limit(&self) -> Duration {
        self.setup.time_limit.unwrap_or(TIME_LIMIT)
    }

    /// Begins an action once the application has started on its node, unless that is not up.
    pub(crate) fn begin(&self, net: &Net, name: &str, node: usize) {
        let Some(act) = self.actions.get(name).cloned() else { return };
        if !net.is_up(node) {
            return;
        }
        let tasks = ActionTasks::new(net.process(node), net.0.network.tasks.clone());
        let acting = {
            let net = net.clone();
            let name = name.to_owned();
            let tasks = tasks.clone();
            async move {
                net.until_started(node).await;
                if net.is_up(node) && tasks.process.ending().is_none() {
                    net.0.network.event(format_args!("act {name} {node}"));
                    tasks.run(Box::pin(async move { act(net, node).await })).await;
                }
            }
        };
        let network = net.0.network.clone();
        let is_orphaned = move || {
            let was_killed = tasks.process.ending() == Some(Ending::Kill);
            if was_killed {
                network.event(format_args!(
                    "drop what an action has started on node {node}, because it seems to wait for that"
                ));
                tasks.cancel();
            }
            was_killed
        };
        net.0.activities.spawn(Activity::Action(name.to_owned(), node), acting.boxed_local(), is_orphaned);
    }

    /// Begins a run of the checks that must always or sometimes hold. It does not wait for them, because they can wait for a paused node.
    pub(crate) fn look(&self, net: &Net, witness: &Rc<Witness>) -> u64 {
        if net.is_in_first_start() {
            return 0;
        }
        let is_due = |check: &&OwnCheck| match check.when {
            When::Eventually => false,
            When::Always => true,
            When::Sometimes => !witness.findings.borrow().happened.contains(check.name),
        };
        let mut begun = 0;
        for &OwnCheck { name, when, ref find } in self.checks.iter().filter(is_due) {
            let witness = witness.clone();
            let checking = find(net.clone()).map(move |found| match (when, found) {
                (When::Sometimes, Ok(())) => witness.note_happened(name.to_owned()),
                (When::Always, Err(what)) => witness.report(name, what),
                _ => {}
            });
            let remains = net.0.network.remains.clone();
            net.0.activities.spawn(Activity::Check(name), checking.boxed_local(), move || !remains.is_empty());
            begun += 1;
        }
        begun
    }

    /// Runs those checks again and again, and counts their runs.
    pub(crate) async fn keep_looking(&self, net: &Net, witness: &Rc<Witness>, checked: &mut u64) {
        while self.checks.iter().any(|check| check.when != When::Eventually) {
            *checked += self.look(net, witness);
            net.advance(LOOK).await;
        }
        std::future::pending().await
    }

    /// Waits for some of the activities that are under way, within the time limit.
    pub(crate) async fn finish(&self, net: &Net, witness: &Witness, is_meant: fn(&Activity) -> bool) {
        within(self.time_limit(), net, witness, net.0.activities.until_ended(is_meant)).await;
    }
}

impl OwnCheck {
    /// Returns what the check finds.
    fn run(&self, net: &Net) -> CheckFuture<'static> {
        net.0
            .activities
            .run(Activity::Check(self.name), (self.find)(net.clone()))
            .map(|found| found?.err())
            .boxed_local()
    }
}

/// A check of an application that runs among the built-in ones.
pub(crate) struct Eventual {
    check: OwnCheck,
    witness: Rc<Witness>,
    limit: Duration,
}

impl Property for Eventual {
    fn name(&self) -> &'static str {
        self.check.name
    }

    fn is_final(&self) -> bool {
        false
    }

    fn find<'a>(&'a self, net: &'a Net, _: &'a History) -> CheckFuture<'a> {
        Box::pin(within(self.limit, net, &self.witness, net.unblocking(IDLE_TIME, self.check.run(net))))
    }
}
