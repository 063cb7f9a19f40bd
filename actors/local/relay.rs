//! `local.comm.relay`: runs a call on a large group for a part of it. See [`chinwag_protocol::tree`].

use std::{cell::RefCell, collections::BTreeMap, pin::pin, rc::Rc, time::Duration};

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, FromArguments as _, Reply, Rights},
    identity::{Gid, NodeAddr},
    packed::Packed,
    tree::{Answer, Gathered, MemberTime, Members, Reduce, Repeats, Request, Task, Work},
    value::Value,
};
use futures_util::{
    FutureExt as _, StreamExt as _,
    future::{LocalBoxFuture, Shared},
    stream,
};

use crate::{
    cluster::providers::OwnNames,
    outbound::tree::Branches,
    request::{Source, value},
    runtime::task::spawn,
    settings::defaults,
    wiring::{caller::Caller, messages::DispatchPacked},
};

/// The memory that the answers of a part may take, in bytes. More would not fit into an answer, and the caller asks for smaller parts.
const MAX_BYTES: usize = 16 << 20;

/// What the members of a part have answered, or will.
type KeptAnswers = Shared<LocalBoxFuture<'static, Result<Gathered, CallError>>>;

/// Names a kept answer.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct AnswerKey {
    call: String,
    /// The size of the part. The node's own answer is that of a part of one.
    members: usize,
    /// A reader that knows the id of another caller's call must neither get its answer nor supply it.
    is_of_reader: bool,
}

impl AnswerKey {
    fn new(caller: &Caller, call: &str, members: usize) -> AnswerKey {
        AnswerKey { call: call.to_owned(), members, is_of_reader: !caller.rights().has(Rights::CALL) }
    }
}

/// The answers that this node keeps.
#[derive(Clone, Default)]
pub(super) struct Relay {
    answers: Rc<RefCell<BTreeMap<AnswerKey, KeptAnswers>>>,
    repeats: Rc<RefCell<Repeats>>,
}

impl Relay {
    pub(super) async fn answer(self, caller: Caller, arguments: Vec<Value>) -> Reply {
        let Request { id, count, mut work } = Request::read(arguments)?;
        if let Some(Work { task, members, .. }) = work.as_mut()
            && !caller.rights().has(Rights::CALL)
        {
            if matches!(members, Members::Listed(_)) || !task.remote.gid.is_local() || task.remote.service == "comm" {
                return Err(CallError::new(
                    ErrorKind::Forbidden,
                    "a reader only reads what the members of a group say of themselves",
                ));
            }
            // a read can be repeated, so its answer need not outlive this request
            task.lasts = task.lasts.min(caller.origin().time_left());
        }
        let key = AnswerKey::new(&caller, &id, count);
        let kept = self.answers.borrow().get(&key).cloned();
        let kept = match (kept, work) {
            (None, None) => return value(Answer::Lacks.into_value()),
            (Some(kept), None) if kept.peek().is_none() => return value(Answer::Working.into_value()),
            (Some(kept), _) => kept,
            (None, Some(work)) if count == 1 => self.perform(&caller, id, work.task)?,
            (None, Some(Work { task, members, is_repeated })) => {
                let view = caller.members(&task.gid).await.ok();
                let Some(members) = members.find(count, &caller.wiring().me, view.as_deref()) else {
                    return value(Answer::Differs.into_value());
                };
                let lasts = task.lasts;
                let gathering = self.clone().gather(caller.clone(), id, task, members, is_repeated);
                self.keep(&caller, key, lasts, gathering)?
            }
        };
        value(Answer::Done(kept.await?).into_value())
    }

    /// Runs the task on this node, unless it may have done so.
    fn perform(&self, caller: &Caller, id: String, task: Task) -> Result<KeptAnswers, CallError> {
        let own = caller.clone();
        let wiring = caller.wiring();
        let member = MemberTime {
            life: wiring.cluster.facts.life(),
            uptime: wiring.time.now(),
            clock: wiring.time.time_of_day(),
        };
        let is_new = self.repeats.borrow().check(&id, task.lasts, member);
        let kept = self.keep(caller, AnswerKey::new(caller, &id, 1), task.lasts, async move {
            let reply = match is_new {
                Ok(()) => call_here(&own, &task, &task.remote.method, task.arguments.clone()).await,
                Err(why) => Err(why),
            };
            Ok(Gathered::of_one(0, reply, task.reduce))
        })?;
        if caller.rights().has(Rights::CALL) {
            self.repeats.borrow_mut().note(&id);
        }
        Ok(kept)
    }

    async fn gather(
        self,
        caller: Caller,
        id: String,
        task: Task,
        members: Vec<NodeAddr>,
        is_repeated: bool,
    ) -> Result<Gathered, CallError> {
        let own = self.perform(&caller, id.clone(), task.clone())?;
        let end = caller.time_limit().instant();
        let id = id.rsplit_once('/').map_or(&*id, |(call, _)| call).to_owned();
        let others = Branches { caller: caller.clone(), id, task: task.clone(), members, end }.gather(1, is_repeated);
        let mut parts = pin!(stream::select(stream::once(own), others.map(Ok)));
        let mut all = Gathered::default();
        let mut bytes = 0;
        while let Some(part) = parts.next().await.transpose()? {
            bytes += part.memory_bytes();
            if bytes > MAX_BYTES {
                return Err(CallError::limit_exceeded("the answers of a part of the group are too large"));
            }
            all.extend(part);
        }
        if all.reduced.len() <= 1 {
            return Ok(all);
        }
        match task.reduce {
            None => {}
            Some(Reduce::Own) => {
                // without the method, the next node reduces them
                let method = Reduce::method_for(&task.remote.method);
                if let Ok(reduced) = call_here(&caller, &task, &method, vec![all.reduced.clone().into()]).await {
                    all.reduced = vec![reduced.into_value()];
                }
            }
            Some(reduce) => all.reduced = vec![reduce.fold(all.reduced)],
        }
        Ok(all)
    }

    /// Returns what is kept under a key. If nothing is, it runs `work` to its end, whoever waits for it, and keeps the result for a time.
    fn keep(
        &self,
        caller: &Caller,
        key: AnswerKey,
        lasts: Duration,
        work: impl Future<Output = Result<Gathered, CallError>> + 'static,
    ) -> Result<KeptAnswers, CallError> {
        if let Some(kept) = self.answers.borrow().get(&key) {
            return Ok(kept.clone());
        }
        let budgets = caller.wiring().budgets.clone();
        let client = caller.client();
        let clock = caller.wiring().time.clock;
        let full = |why| CallError::new(ErrorKind::Busy, format!("this node keeps too many answers for groups: {why}"));
        let place = budgets.answers.take(client, defaults::TASK_BYTES).map_err(full)?;
        let kept = work.boxed_local().shared();
        let all = self.clone();
        self.answers.borrow_mut().insert(key.clone(), kept.clone());
        let running = kept.clone();
        spawn(async move {
            let bytes = running.await.map_or(0, |gathered| gathered.memory_bytes());
            let _held = (place, budgets.answers.charge(client, bytes));
            clock.sleep(lasts).await;
            all.answers.borrow_mut().remove(&key);
        });
        Ok(kept)
    }
}

/// Calls a method of the task's service on this node.
async fn call_here(caller: &Caller, task: &Task, method: &str, arguments: Vec<Value>) -> Reply {
    let wiring = caller.wiring();
    let remote = &task.remote;
    let service = if remote.gid.is_local() {
        OwnNames::new(&wiring.cluster.facts.known(), &task.gid, &remote.service).on(&wiring.me.key()).clone()
    } else {
        remote.service.clone()
    };
    caller.call(remote.gid.clone(), &service, method, arguments).await
}

/// Runs `comm.deliver(gid, actor, method, message)`, the task of a typed call on a large group. The message and the result are
/// packed, so that they are the same as on a link.
pub(super) async fn deliver(caller: Caller, arguments: Vec<Value>) -> Reply {
    let (gid, actor, method, message) = <(Gid, String, String, Value)>::from_arguments("comm.deliver", arguments)?;
    let wiring = caller.wiring();
    let message = Packed::from_text(&message)?;
    let service = OwnNames::new(&wiring.cluster.facts.known(), &gid, &actor.into()).on(&wiring.me.key()).clone();
    let call = Call::new(Gid::local(), service, method, Vec::new()).within(caller.context()?);
    let dispatch = DispatchPacked(Source::Nested, crate::request::Request::new(call, wiring.time.clock), message);
    value(wiring.actors.routes.deliver(dispatch).await??.to_text())
}
