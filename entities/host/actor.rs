//! [`HostActor`]: the actor by which a node offers a kind.

use std::{future::ready, rc::Rc, sync::Arc, time::Duration};

use actix::{Actor, Context, Handler, ResponseFuture};
use chinwag::{
    CallError, ErrorKind, Scoped,
    actors::extension::watch,
    protocol::call::{MAX_DEADLINE, Rights},
};
use futures_util::{FutureExt, future::Either, join};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

use super::{
    job::{Call, Job},
    posts::Posts,
    queries,
    setup::Setup,
    snapshot::Snapshot,
    state::{Host, Input},
    status::{COMMITS, Room, STORE, count},
    sweep,
    tasks::Tasks,
    turn,
};
use crate::{
    batches::LOAD_BYTES,
    hosts::Mismatch,
    record::State,
    store::{Write, one_for_each},
    trace::Trace,
    wire::{Envelope, Ping, Reply, WAITING},
};

pub(crate) struct HostActor {
    host: Rc<Host>,
    posts: Rc<Posts>,
    _alive: watch::Sender<()>,
}

impl HostActor {
    pub(crate) fn new(setup: Arc<Setup>) -> HostActor {
        let alive = watch::Sender::new(());
        HostActor { host: Rc::new(Host::new(setup, Tasks(alive.subscribe()))), posts: Rc::default(), _alive: alive }
    }

    fn take(&self, mut envelope: Envelope) -> Result<ResponseFuture<Reply>, CallError> {
        if let Some(Mismatch { why, is_of_places, .. }) = &self.host.setup.sender.hosts().mismatch {
            return Err(CallError::new(if *is_of_places { ErrorKind::Busy } else { ErrorKind::Unsupported }, why));
        }
        match envelope.post.take() {
            Some(post) => self.posts.take(&self.host, envelope, post, &|envelope| self.take_one(envelope)),
            None => self.take_one(envelope),
        }
    }

    /// Takes one call, message or query. Queries do not count in the rate and the latency of the kind.
    fn take_one(&self, envelope: Envelope) -> Result<ResponseFuture<Reply>, CallError> {
        let status = self.host.setup.status.clone();
        let began = Instant::now();
        let end = began + Duration::from_millis(envelope.left).min(MAX_DEADLINE);
        if envelope.is_query() || envelope.method == WAITING {
            let room = self.admit(&envelope)?;
            let answering = timeout_at(end, queries::answer(self.host.clone(), envelope));
            let late = |_| Reply::unserved("the store was busy until the deadline");
            return Ok(Box::pin(answering.inspect(|_| drop(room)).map(move |reply| reply.unwrap_or_else(late))));
        }
        let room = self.admit(&envelope).inspect_err(|_| status.note_failed_call(Duration::ZERO))?;
        Ok(Box::pin(self.begin_call(envelope, room, end).inspect(move |reply| {
            if matches!(reply, Reply::Failed(_) | Reply::Away { .. }) {
                status.note_failed_call(began.elapsed());
            } else {
                status.note_call(began.elapsed());
            }
        })))
    }

    fn admit(&self, envelope: &Envelope) -> Result<Room, CallError> {
        let Setup { sender, status, .. } = &*self.host.setup;
        envelope.check()?;
        let busy =
            || CallError::new(ErrorKind::Busy, format!("too many calls wait for the entities of {}", sender.kind));
        status.admit(envelope.body.len()).ok_or_else(busy)
    }

    fn begin_call(&self, mut envelope: Envelope, room: Room, end: Instant) -> impl Future<Output = Reply> + use<> {
        // one-way messages store the trace, so it must have its usual size
        envelope.trace = envelope.trace.and_then(|trace| trace.read()).map(|(parent, state)| Trace::new(parent, state));
        let host = &self.host;
        let envelope = Rc::new(envelope);
        if let Some(stored) = envelope.is_cached.then(|| host.keys.borrow().copy(&envelope.key)).flatten()
            && let Ok(state) = State::of(stored.as_deref())
            && state.as_ref().is_none_or(|state| state.version <= host.setup.version)
        {
            let running = host.run(envelope, Input { state, ..Input::default() }, end);
            return Either::Left(async move {
                let _room = room;
                running.await.handled.map_or_else(Reply::Failed, |handled| Reply::Answer(handled.answer))
            });
        }
        let (caller, reply) = oneshot::channel();
        let call = Call { envelope: envelope.clone(), end, caller, may_have_run: false, _room: room };
        turn::enqueue(host, &envelope.key, Job::Call(call));
        let ended = |_| Reply::cut_off("the host has ended");
        Either::Right(async move { reply.await.unwrap_or_else(ended) })
    }
}

impl Actor for HostActor {
    type Context = Context<HostActor>;

    fn started(&mut self, _: &mut Context<HostActor>) {
        self.host.tasks.spawn(run_batches(self.host.clone()));
        self.host.tasks.spawn(sweep::run(self.host.clone()));
        self.host.tasks.spawn(sweep::expire(self.host.clone()));
    }
}

async fn run_batches(host: Rc<Host>) {
    let setup = &host.setup;
    let store = host.setup.store.backend();
    let kind = &host.setup.sender.kind;
    let commit = async |writes: &[Write]| {
        count(&setup.status.counts.commits);
        one_for_each(setup.ask(COMMITS, store.commit_with_entries(kind, writes)).await?, writes.len())
    };
    let load = async |keys: &[Arc<str>]| {
        // rows that are loaded faster than they are written would fill the memory
        host.commits.until_short().await;
        setup.ask(STORE, store.load_within(kind, keys, LOAD_BYTES)).await
    };
    join!(
        host.commits.run(&commit),
        host.hindered_commits.run(&commit),
        host.loads.run(load),
        host.entries.run(async |keys| setup.ask(STORE, store.load_entries(kind, keys, LOAD_BYTES)).await),
        host.checks.run(async |keys| one_for_each(setup.ask(STORE, store.tokens(kind, keys)).await?, keys.len())),
        host.snapshots.run(async |keys| Snapshot::load(setup, keys).await),
    );
}

impl Handler<Envelope> for HostActor {
    type Result = ResponseFuture<Reply>;

    fn handle(&mut self, envelope: Envelope, _: &mut Context<HostActor>) -> ResponseFuture<Reply> {
        self.take(envelope).unwrap_or_else(|why| Box::pin(ready(Reply::Failed(why))))
    }
}

/// Takes the calls of a kind that has messages for entities alone.
impl Handler<Scoped<Envelope>> for HostActor {
    type Result = ResponseFuture<Reply>;

    fn handle(
        &mut self,
        Scoped { scope, message }: Scoped<Envelope>,
        context: &mut Context<HostActor>,
    ) -> Self::Result {
        let checked = match &message.post {
            _ if scope.rights().has(Rights::PROTOCOL) && !message.is_plain => Ok(()),
            // its number could make the receiver skip the real messages of that sender
            Some(_) => {
                Err(CallError::new(ErrorKind::Forbidden, "only a node may send a message in the name of an entity"))
            }
            None => self.host.setup.check_public(&message.method),
        };
        match checked {
            Ok(()) => self.handle(message, context),
            Err(why) => Box::pin(ready(Reply::Failed(why))),
        }
    }
}

impl Handler<Ping> for HostActor {
    type Result = bool;

    fn handle(&mut self, _: Ping, _: &mut Context<HostActor>) -> bool {
        !self.host.setup.status.has_trouble(STORE)
    }
}
