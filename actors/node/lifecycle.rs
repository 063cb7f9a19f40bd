//! The actor that starts and ends the supervisors of groups, takes the inputs of the lifecycle, and ends the node's own actors.

use std::{cell::RefCell, collections::BTreeMap, fmt, rc::Rc, sync::Arc};

use actix::{Actor, Context, Handler, ResponseFuture};
use chinwag_protocol::{call::CallError, identity::Gid, lifecycle::Input};
use futures_util::{FutureExt as _, future::join};

use crate::{
    dispatch::inbox::Inbox,
    handle::NodeHandle,
    lifecycle::part::AnyPart,
    node::{
        phases::Phases,
        supervisor::{Ready, Supervisor},
    },
    offer::keep,
    persistence::timers::PermanentTimers,
    runtime::supervise::{Deliver, Supervised},
    service::{AnyService, Scope},
    wiring::{
        messages::{
            AddPart, Advance, Close, Deleted, FinishSaving, Keep, Observed, Reconcile, RemoveGroup, SaveChanges, Stop,
        },
        state::NodeState,
    },
};

/// Starts and ends what the node runs.
pub(crate) struct Lifecycle {
    state: Rc<NodeState>,
    node: NodeHandle,
    /// The services of every group, and its fallbacks.
    services: [Arc<[AnyService]>; 2],
    running: Rc<RefCell<RunningActors>>,
    phases: Rc<Phases>,
    inbox: Rc<Inbox>,
}

/// What runs. It is kept outside the actor, so that a panic loses none of it.
#[derive(Default)]
pub(crate) struct RunningActors {
    groups: BTreeMap<Gid, Supervised<Supervisor>>,
    /// Called once, when the node is told to stop.
    on_stop: Option<Box<dyn FnOnce()>>,
    /// Each ends one of the node's own actors.
    closers: Vec<Box<dyn Fn()>>,
}

impl RunningActors {
    /// Nothing runs yet. `on_stop` is called once, when the node is told to stop.
    pub(crate) fn new(on_stop: Box<dyn FnOnce()>) -> RunningActors {
        RunningActors { on_stop: Some(on_stop), ..RunningActors::default() }
    }

    /// Adds closures that are called when the node is closed. Each ends one of the node's own actors.
    pub(crate) fn close_with(&mut self, closers: impl IntoIterator<Item = Box<dyn Fn()>>) {
        self.closers.extend(closers);
    }
}

impl fmt::Debug for Lifecycle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Lifecycle({})", self.state.me)
    }
}

impl Lifecycle {
    pub(crate) fn new(
        state: Rc<NodeState>,
        node: NodeHandle,
        services: [Arc<[AnyService]>; 2],
        running: Rc<RefCell<RunningActors>>,
        phases: Rc<Phases>,
        inbox: Rc<Inbox>,
    ) -> Lifecycle {
        Lifecycle { state, node, services, running, phases, inbox }
    }

    /// Gives the phases an input. A stop is dated at once, because an edit that follows its answer has to be later than the farewell.
    fn advance(&self, input: Input) {
        if matches!(input, Input::Stop)
            && self.state.saving.is_none()
            && let Some(membership) = &self.node.caller().wiring().actors.membership
        {
            // Delivery fails if the node has ended.
            crate::runtime::task::spawn(membership.deliver(Observed::Stop(self.state.self_removal_stamp())).map(drop));
        }
        self.phases.give(input);
    }

    /// Returns the supervisor of a group, and starts it unless it runs.
    fn open(&self, gid: &Gid) -> Supervised<Supervisor> {
        if let Some(supervisor) = self.running.borrow().groups.get(gid) {
            return supervisor.clone();
        }
        let services = self.services.clone();
        let scope = Scope::new(self.node.clone(), gid.clone());
        let supervisor = Supervised::new(gid.as_str());
        supervisor.start(move || Supervisor::new(services.clone(), scope.clone()));
        self.running.borrow_mut().groups.insert(gid.clone(), supervisor.clone());
        supervisor
    }
}

impl Actor for Lifecycle {
    type Context = Context<Lifecycle>;
}

impl Handler<Reconcile> for Lifecycle {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, Reconcile(gid): Reconcile, _: &mut Context<Lifecycle>) -> Self::Result {
        // the map decides as it is now, because messages can overtake each other
        let config = self.state.groups.borrow().entry(&gid).ok().map(|entry| entry.config.clone());
        if let Some(config) = config {
            self.state.scripts.directory.configure(&config);
            let ready = self.open(&gid).deliver(Ready);
            return Box::pin(async move {
                // an answer means that the services run; on an error, the supervisor panicked and is replaced
                let _ = ready.await;
            });
        }
        let wiring = self.node.caller().wiring();
        wiring.hubs().note_whole(&gid, None);
        if PermanentTimers::of(&wiring.extensions).remove(&gid, None) {
            wiring.hubs().touch();
        }
        let supervisor = self.running.borrow_mut().groups.remove(&gid);
        if let Some(supervisor) = supervisor {
            supervisor.close();
        }
        let deleting =
            join(wiring.actors.routes.deliver(RemoveGroup(gid.clone())), wiring.actors.gossip.deliver(Deleted(gid)));
        Box::pin(async move {
            // on an error, the replacement of the gossip actor finds out by itself
            let _ = deleting.await;
        })
    }
}

impl Handler<Keep> for Lifecycle {
    type Result = ();

    fn handle(&mut self, Keep(posted): Keep, _: &mut Context<Lifecycle>) {
        use crate::runtime::task::spawn;

        let wiring = self.node.caller().wiring();
        let tasks = [spawn(keep(wiring.clone(), posted)), spawn(wiring.queues.serve()), spawn(wiring.queues.oversee())];
        self.running.borrow_mut().close_with(tasks.map(|task| Box::new(move || task.abort()) as Box<dyn Fn()>));
    }
}

impl Handler<AddPart> for Lifecycle {
    type Result = Result<(), CallError>;

    fn handle(&mut self, AddPart(name, part): AddPart, _: &mut Context<Lifecycle>) -> Self::Result {
        self.phases.add(name, Rc::<dyn AnyPart + Send>::from(part))
    }
}

impl Handler<Advance> for Lifecycle {
    type Result = ();

    fn handle(&mut self, Advance(input): Advance, _: &mut Context<Lifecycle>) {
        self.advance(input);
    }
}

impl Handler<Stop> for Lifecycle {
    type Result = ();

    fn handle(&mut self, _: Stop, _: &mut Context<Lifecycle>) {
        // this happens before the answer, so that a node runs no call of a caller that has the answer
        self.node.refuse_calls();
        self.advance(Input::Stop);
        let on_stop = self.running.borrow_mut().on_stop.take();
        if let Some(on_stop) = on_stop {
            on_stop();
        }
    }
}

impl Handler<SaveChanges> for Lifecycle {
    type Result = ResponseFuture<bool>;

    fn handle(&mut self, _: SaveChanges, _: &mut Context<Lifecycle>) -> Self::Result {
        let Some(saving) = self.state.saving.clone() else { return Box::pin(std::future::ready(true)) };
        Box::pin(async move {
            saving.saved().await;
            !saving.is_failing()
        })
    }
}

impl Handler<FinishSaving> for Lifecycle {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: FinishSaving, _: &mut Context<Lifecycle>) -> Self::Result {
        let saving = self.state.saving.clone();
        let time_left = self.node.time_to_drain();
        Box::pin(async move {
            if let Some(saving) = saving {
                saving.finish(time_left).await;
            }
        })
    }
}

impl Handler<Close> for Lifecycle {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: Close, _: &mut Context<Lifecycle>) -> Self::Result {
        // a node with a folder for its state has said what becomes of its rumors, but not of other messages
        let budgets = &self.state.budgets;
        let has_rumors = budgets.held_back.held() > 0 || budgets.has_messages() && self.inbox.has_messages_of_users();
        let loses = budgets.posted.held() > 0 || self.state.saving.is_none() && has_rumors;
        if loses && self.node.is_stopping() {
            log::warn!(target: "chinwag::messages", "this node ends while rumors or one-way messages wait, which are not performed");
        }
        self.phases.give(Input::End);
        let state = self.state.clone();
        let wiring = self.node.caller().wiring().clone();
        let running = self.running.clone();
        let closing = wiring.actors.routes.deliver(Close);
        Box::pin(async move {
            // on an error, the table is emptied when its actor ends
            let _ = closing.await;
            // wakes the callers that wait for a change: there will be none
            wiring.cluster.group_changes.report();
            state.scripts.close();
            let RunningActors { groups, closers, .. } = running.take();
            for supervisor in groups.into_values() {
                supervisor.close();
            }
            for close in closers {
                close();
            }
        })
    }
}
