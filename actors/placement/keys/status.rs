//! [`Hosting`]: what the rest of a node sees of the task of a name, and what it asks of that task.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    keys::Term,
    lifecycle::Phase,
    sync::Mutex,
    value::Text,
};
use futures_util::FutureExt as _;
use tokio::sync::Notify;

use super::saving::SaveFigures;
use crate::{
    lifecycle::{Part, PartReport, Progress},
    runtime::watch,
    wiring::node_wiring::NodeWiring,
};

/// The beginning of the name of each [`KeysPart`].
pub(crate) const KEYS_PART_PREFIX: &str = "keys.";

/// What the lifecycle or the program wants of a host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum HostingGoal {
    Host,
    /// It gives up its keys if another host can take over.
    Drain,
    /// It gives them up in any case.
    #[default]
    End,
}

/// What a host has been asked, until its task has read it.
#[derive(Default)]
pub(super) struct HostRequests {
    pub of_lifecycle: HostingGoal,
    pub has_resigned: bool,
    /// The highest term that the program has reported for each of some keys.
    pub reported: BTreeMap<Text, Term>,
}

/// The state of a host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Figures {
    /// Whether the node says that it hosts the name.
    pub is_stated: bool,
    pub is_outside: bool,
    pub held: usize,
    pub max_instances: usize,
    /// A member whose answer it needs before it starts a key.
    pub unmet: Option<String>,
    pub trouble: Option<String>,
    /// The key that has been starting or stopping for the longest time.
    pub slowest: Option<Text>,
    pub starts: u64,
    pub failed_starts: u64,
    pub moves: u64,
    pub lost: u64,
    /// How often no host could read a state, and how many instances have stopped because another one had a higher term.
    pub unreadable: u64,
    pub outranked: u64,
    /// The first state that was lost since the lifecycle last asked for a hand-over.
    pub first_loss: Option<String>,
    /// How many states have been lost since then, with that one.
    pub recent_losses: u64,
}

/// One name that a node hosts.
#[derive(Default)]
pub(crate) struct Hosting {
    pub(super) requests: Mutex<HostRequests>,
    pub(super) has_requests: Notify,
    pub(super) figures: watch::Sender<Figures>,
    pub(super) saves: Arc<Mutex<SaveFigures>>,
}

impl Hosting {
    fn request(&self, change: impl FnOnce(&mut HostRequests)) {
        change(&mut self.requests.lock());
        self.has_requests.notify_one();
    }

    /// Waits until each member knows that the node hosts the name, or the node has a reason not to.
    pub(super) async fn until_begun(&self, wiring: &NodeWiring) {
        let mut figures = self.figures.subscribe();
        tokio::select! {
            biased;
            () = figures.wait_for(|figures| figures.is_stated && figures.unmet.is_none() || figures.is_outside).map(drop) => {}
            () = wiring.stage.until(|lifecycle| !matches!(lifecycle.phase(), Phase::CatchingUp | Phase::Ready)) => {}
        }
    }

    /// Gives up all keys, and waits until the node no longer hosts the name.
    pub(crate) async fn resign(&self) {
        self.request(|requests| requests.has_resigned = true);
        drop(self.figures.subscribe().wait_for(|figures| !figures.is_stated).await);
    }

    pub(crate) fn report_term(&self, key: Text, term: Term) {
        self.request(|requests| {
            let highest = requests.reported.entry(key).or_insert(term);
            *highest = term.max(*highest);
        });
    }
}

/// The names that a node hosts, by the keys of their facts.
#[derive(Default)]
pub(crate) struct Hostings {
    running: Mutex<BTreeMap<Text, Arc<Hosting>>>,
    /// The names that have a part. A part cannot be removed, so it serves each later hosting of its name.
    with_part: Mutex<BTreeSet<Text>>,
}

impl Hostings {
    pub(crate) fn of(wiring: &NodeWiring) -> Arc<Hostings> {
        wiring.extensions.find_or_add(Hostings::default)
    }

    pub(crate) fn find(&self, fact: &str) -> Option<Arc<Hosting>> {
        self.running.lock().get(fact).cloned()
    }

    /// Adds a name, unless the node hosts it already.
    pub(super) fn add(&self, fact: &Text) -> Option<Arc<Hosting>> {
        let mut running = self.running.lock();
        if running.contains_key(fact) {
            return None;
        }
        Some(running.entry(fact.clone()).or_default().clone())
    }

    pub(super) fn remove(&self, fact: &str) {
        self.running.lock().remove(fact);
    }

    /// Returns the part of a name, unless the node has it already.
    pub(super) fn new_part(self: &Arc<Hostings>, fact: &Text) -> Option<KeysPart> {
        self.with_part.lock().insert(fact.clone()).then(|| KeysPart { hostings: self.clone(), fact: fact.clone() })
    }
}

/// The keys of one name as a [`Part`] of the lifecycle.
pub(super) struct KeysPart {
    hostings: Arc<Hostings>,
    fact: Text,
}

impl Part for KeysPart {
    /// Ends once every member knows this node as a host, so that the next node of a rolling restart has an heir.
    async fn catch_up(&self, progress: &Progress) {
        let Some(hosting) = self.hostings.find(&self.fact) else { return };
        hosting.request(|requests| requests.of_lifecycle = HostingGoal::Host);
        let mut figures = hosting.figures.subscribe();
        loop {
            let Figures { is_stated, is_outside, unmet, .. } = figures.borrow_and_update().clone();
            match unmet {
                Some(member) => progress.waits_for(format!("{member} to say which keys it holds")),
                None if is_stated || is_outside => return,
                None => {}
            }
            if figures.changed().await.is_err() {
                return;
            }
        }
    }

    async fn hand_over(&self, progress: &Progress) -> Result<(), CallError> {
        let Some(hosting) = self.hostings.find(&self.fact) else { return Ok(()) };
        if hosting.requests.lock().of_lifecycle == HostingGoal::Host {
            hosting.figures.send_modify(|figures| (figures.first_loss, figures.recent_losses) = (None, 0));
        }
        hosting.request(|requests| {
            requests.of_lifecycle = if progress.is_last() { HostingGoal::End } else { HostingGoal::Drain }
        });
        if !progress.is_last() {
            return Ok(());
        }
        let mut figures = hosting.figures.subscribe();
        loop {
            let Figures { held, slowest, .. } = figures.borrow_and_update().clone();
            let slowest = slowest.map(|key| format!(", such as {:?}", key.as_str())).unwrap_or_default();
            match held {
                0 => break,
                1 => progress.waits_for(format!("a key to finish its messages and to move{slowest}")),
                _ => progress.waits_for(format!("{held} keys to finish their messages and to move{slowest}")),
            }
            if figures.changed().await.is_err() {
                break;
            }
        }
        let Figures { first_loss, recent_losses, .. } = figures.borrow().clone();
        let more = if recent_losses > 1 {
            format!("; the log names the keys of all {recent_losses} lost states")
        } else {
            String::new()
        };
        first_loss.map_or(Ok(()), |why| Err(CallError::new(ErrorKind::Stopping, why + &more)))
    }

    fn report(&self, report: &mut PartReport) {
        let Some(hosting) = self.hostings.find(&self.fact) else { return };
        let figures = hosting.figures.borrow().clone();
        let saves = hosting.saves.lock();
        report.holds("instances", figures.held, figures.max_instances);
        report.count("starts", figures.starts);
        report.count("failedStarts", figures.failed_starts);
        report.count("moves", figures.moves);
        report.count("lostStates", figures.lost);
        report.count("unreadableStates", figures.unreadable);
        report.count("outrankedStates", figures.outranked + saves.outranked);
        report.count("saves", saves.saves);
        report.count("failedSaves", saves.failed);
        if let Some(trouble) = saves.trouble().or(figures.trouble) {
            report.trouble(trouble);
        }
    }
}

/// Lets a node whose part has caught up before host a name again.
pub(super) fn resume(hosting: &Hosting) {
    hosting.request(|requests| requests.of_lifecycle = HostingGoal::Host);
}
