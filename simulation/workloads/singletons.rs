//! The singleton that clients call, and the record of its instances.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use actix::{Actor, Context, Handler};
use chinwag_actors::offer::Term;

use super::handlers::{Record, Work};
use crate::{checks::timeline::Process, machine::moment::Moment, net::Net};

pub(crate) const ACTOR: &str = "leader";
pub(crate) const METHOD: &str = "work";

/// One instance of the singleton.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tenure {
    pub process: Process,
    pub term: Term,
    pub from: Duration,
    /// [`Duration::MAX`] if it runs, or was killed.
    pub to: Duration,
}

/// The instances of a run, in the order of their starts.
#[derive(Clone, Default)]
pub(crate) struct Tenures(Arc<Mutex<Vec<Tenure>>>);

impl Tenures {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Vec<Tenure>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Leader {
    tenures: Tenures,
    /// The index of its own tenure.
    index: usize,
    record: Record,
}

impl Actor for Leader {
    type Context = Context<Leader>;

    fn stopped(&mut self, _: &mut Context<Leader>) {
        self.tenures.lock()[self.index].to = Moment::elapsed();
    }
}

impl Handler<Work> for Leader {
    type Result = ();

    fn handle(&mut self, Work(message): Work, _: &mut Context<Leader>) {
        self.record.write(message);
    }
}

/// Makes a node that has started a candidate.
pub(crate) async fn start(net: Net, node: usize) {
    let tenures = Tenures::clone(&net.state());
    let life = net.life(node);
    let record = Record { recorder: net.0.recorder.clone(), node, life };
    let make = move |term| {
        let mut all = tenures.lock();
        all.push(Tenure { process: (node, life), term, from: Moment::elapsed(), to: Duration::MAX });
        Leader { tenures: tenures.clone(), index: all.len() - 1, record: record.clone() }
    };
    // an error means that the node stops
    let _ = net.node(node).group(net.group()).singleton(ACTOR, make).handles::<Work>(METHOD).start().await;
}
