//! The singleton that clients call, and the record of its instances.

use std::{cell::RefCell, collections::BTreeMap, sync::Arc, time::Duration};

use actix::{Actor, AsyncContext as _, Context, Handler, WrapFuture as _};
use chinwag_actors::{
    handle::Group,
    offer::{RemoteRecipient, Term},
};
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    sync::{Mutex, MutexGuard},
};
use tokio::time::sleep;

use super::handlers::{Record, Work, batch};
use crate::{checks::timeline::ProcessId, machine::moment::Moment, net::Net};

pub(crate) const ACTOR: &str = "leader";
pub(crate) const METHOD: &str = "work";

/// How long an instance is busy with each message, so that it has a mailbox to hand over.
const WORK_TIME: Duration = Duration::from_millis(20);

/// How often an instance with a fence writes to its database.
const WRITE_INTERVAL: Duration = Duration::from_secs(1);

/// For each node, the addresses of the singleton on all nodes, as it has made them at its start.
#[derive(Default)]
struct EarlyAddresses(RefCell<BTreeMap<usize, Vec<RemoteRecipient<Work>>>>);

/// One instance of the singleton.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tenure {
    pub process: ProcessId,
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
        self.0.lock()
    }
}

struct Leader {
    tenures: Tenures,
    /// The index of its own tenure.
    index: usize,
    record: Record,
    term: Term,
    /// Set if the instances share a database that refuses lower terms. It has seen those of all tenures.
    fenced_in: Option<Group>,
}

impl Actor for Leader {
    type Context = Context<Leader>;

    fn started(&mut self, context: &mut Context<Leader>) {
        let Some(group) = self.fenced_in.clone() else { return };
        context.run_interval(WRITE_INTERVAL, move |leader, _| {
            let highest = leader.tenures.lock().iter().map(|tenure| tenure.term).max();
            if let Some(higher) = highest.filter(|highest| *highest > leader.term) {
                // an error means that the node stops
                let _ = group.report_term(ACTOR, higher);
            }
        });
    }

    fn stopped(&mut self, _: &mut Context<Leader>) {
        self.tenures.lock()[self.index].to = Moment::elapsed();
    }
}

impl Handler<Work> for Leader {
    type Result = ();

    fn handle(&mut self, Work(message): Work, context: &mut Context<Leader>) {
        self.record.write(message);
        context.wait(sleep(WORK_TIME).into_actor(self));
    }
}

/// Makes a node that has started a candidate.
pub(crate) async fn start(net: Net, node: usize, has_fence: bool) {
    let fenced_in = has_fence.then(|| net.node(node).group(net.group()));
    let tenures = Tenures::clone(&net.state());
    let leader = net.node(node).group(net.group()).actor(ACTOR, METHOD);
    let addresses = (0..net.len()).map(|host| leader.on(&net.addr(host))).collect();
    net.state::<EarlyAddresses>().0.borrow_mut().insert(node, addresses);
    let life = net.life(node);
    let record = Record { recorder: net.0.recorder.clone(), node, life };
    let make = move |term| {
        let mut all = tenures.lock();
        all.push(Tenure { process: (node, life), term, from: Moment::elapsed(), to: Duration::MAX });
        Leader {
            tenures: tenures.clone(),
            index: all.len() - 1,
            record: record.clone(),
            term,
            fenced_in: fenced_in.clone(),
        }
    };
    // an error means that the node stops
    let _ = net.node(node).group(net.group()).singleton(ACTOR, make).handles::<Work>(METHOD).start().await;
}

/// Sends a batch of one-way messages to the singleton.
pub(crate) async fn post(net: &Net, from: usize, message: &str) -> Result<(), CallError> {
    let leader = net.node(from).group(net.group()).actor(ACTOR, METHOD).any();
    for message in batch(message) {
        leader.tell(Work(message)).await?;
    }
    Ok(())
}

/// Finds the host of the singleton, and calls it by the address from the node's start.
pub(crate) async fn visit(net: &Net, from: usize, message: String) -> Result<(), CallError> {
    let hosts = net.node(from).group(net.group()).offers(ACTOR).await?;
    let addresses = net.state::<EarlyAddresses>().0.borrow().get(&from).cloned().unwrap_or_default();
    let address = addresses.iter().find(|address| hosts.iter().any(|host| host.node == *address.node()));
    address.ok_or_else(|| CallError::new(ErrorKind::UnknownService, "no instance is known"))?.send(Work(message)).await
}
