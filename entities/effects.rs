//! [`Effects`]: what a handler asks for beside its state, and the calls that it awaits.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use chinwag::{CallError, ErrorKind, Group, actors::sharing::Publication};
use serde::Serialize;
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use crate::{
    outbox::{Delayed, Letter, name_in_id},
    quota::{Quota, Volume},
    resources::Resources,
    sender::Sender,
    store::Store,
    wire::{CallNumber, Envelope, bad_argument, brief, check_name_of_type},
};

/// The most entities in a chain of calls.
const LONGEST_CHAIN: usize = 16;

/// The most bytes of the name of a delayed message. Even if each is escaped, it fits into the id of a call.
const MAX_NAME_BYTES: usize = 128;

/// One run of a handler.
pub(crate) struct Effects {
    /// The sender for the entity's own kind.
    pub sender: Arc<Sender>,
    pub store: Store,
    pub resources: Arc<Resources>,
    pub quota: Quota,
    pub call: Rc<Envelope>,
    /// The delayed messages of the entity. `None` if the handler runs on the state alone, and may change nothing.
    pub delayed: Option<Delayed>,
    /// The time of the alarm, if that is the cause.
    pub alarm: Option<i64>,
    pub end: Instant,
    /// The host reads this while the handler runs, so that no cancelled message leaves.
    pub wanted: Rc<RefCell<Wanted>>,
}

/// What is committed with the state.
#[derive(Default)]
pub(crate) struct Wanted {
    pub alarm: Option<AlarmChange>,
    pub deletes: bool,
    pub letters: Vec<Letter>,
    pub publications: Vec<Publication>,
    /// The ids of the delayed messages that are cancelled.
    pub cancelled: BTreeSet<String>,
    /// The time up to which the host has let the other delayed messages leave. The clock of the store can be set back.
    pub released: i64,
    /// All that the handler has told and published.
    told: Volume,
    /// Why a one-way message or a publication cannot be sent. The call then fails.
    pub failure: Option<CallError>,
    /// Whether a call has failed because this node stops. The handler then runs again on another host.
    pub is_cut_off: bool,
    /// How often the handler has made each call.
    calls: BTreeMap<String, u32>,
}

/// What a handler wants of its entity's alarm.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AlarmChange {
    WakeAfter(Duration),
    Cancel,
}

impl Wanted {
    /// Counts a further one-way message or publication, if it is within the limits.
    fn admit(&mut self, quota: Quota, bytes: usize) -> Result<(), CallError> {
        self.told += Volume::of(bytes);
        quota.check_handler(self.told)
    }

    /// Whether the handler asks for anything that has to be committed.
    pub(crate) fn is_change(&self) -> bool {
        let has_messages = !self.letters.is_empty() || !self.cancelled.is_empty() || !self.publications.is_empty();
        self.alarm.is_some() || self.deletes || has_messages
    }

    /// Whether the handler has called another entity, which no failure undoes.
    pub(crate) fn has_called(&self) -> bool {
        !self.calls.is_empty()
    }
}

impl Effects {
    /// Returns the id of a call that the handler makes. Another run of the handler gives the same call the same id.
    fn id_of(&self, kind: &str, call: &Envelope, sorted: &str) -> String {
        let CallNumber { sender, number, .. } = self.call.number;
        let cause = match (&self.call.id, self.alarm) {
            (_, Some(time)) => format!("alarm {time}"),
            (Some(id), None) => format!("id {id}"),
            (None, None) => format!("call {sender} {number}"),
        };
        let mut hash = Sha256::new();
        for part in [self.sender.kind.as_str(), &self.call.key, &cause, kind, &call.key, &call.method, sorted] {
            hash.update((part.len() as u64).to_be_bytes());
            hash.update(part);
        }
        let digest: String = hash.finalize().iter().take(12).map(|byte| format!("{byte:02x}")).collect();
        let mut wanted = self.wanted.borrow_mut();
        let count = wanted.calls.entry(digest.clone()).or_default();
        *count += 1;
        format!("{digest}.{count}")
    }

    /// Calls another entity, within the deadline of the handler. `sorted` is the [sorted](crate::sorted) message.
    pub(crate) async fn send(&self, kind: &str, mut call: Envelope, sorted: &str) -> Result<String, CallError> {
        if self.call.is_cached {
            return Err(CallError::new(ErrorKind::Unsupported, "a cached read or a watch cannot call other entities"));
        }
        call.trace.clone_from(&self.call.trace);
        call.priority = self.call.priority();
        call.chain.clone_from(&self.call.chain);
        call.chain.push(format!("{}/{}", self.sender.kind, self.call.key));
        let target = format!("{kind}/{}", call.key);
        if call.chain.contains(&target) || call.chain.len() >= LONGEST_CHAIN {
            let fault = if call.chain.contains(&target) { "form a circle" } else { "are nested too deep" };
            return Err(CallError::new(
                ErrorKind::TooDeep,
                brief(format_args!("the calls {:?} and {target:?} {fault}", call.chain)),
            ));
        }
        call.id = Some(self.id_of(kind, &call, sorted));
        call.has_brief_id = !self.call.has_lasting_id();
        // the handler keeps an eighth of its time to deal with a failure
        let time = self.end.saturating_duration_since(Instant::now()).mul_f64(0.875);
        let answer = Sender::of(&self.sender.node, &self.sender.gid, kind).finish(call, time, None).await;
        self.wanted.borrow_mut().is_cut_off |= answer.is_err() && self.sender.node.is_stopping();
        answer
    }

    /// Returns the group, whose calls belong to the trace of the handler.
    pub(crate) fn group(&self) -> Group {
        let Sender { node, gid, .. } = &*self.sender;
        self.call.trace.as_ref().map(|trace| trace.apply(node)).as_ref().unwrap_or(node).group(gid.as_str())
    }

    /// Adds something to what is committed. An error fails the call when its handler ends.
    fn want(&self, add: impl FnOnce(&mut Wanted) -> Result<(), CallError>) {
        let mut wanted = self.wanted.borrow_mut();
        if let Err(why) = add(&mut wanted) {
            wanted.failure.get_or_insert(why);
        }
    }

    pub(crate) fn tell(
        &self,
        kind: &str,
        call: Result<Envelope, CallError>,
        delay: Option<Duration>,
        name: Option<&str>,
    ) {
        self.want(|wanted| {
            let call = call?;
            [kind, &call.method].into_iter().try_for_each(check_name_of_type)?;
            call.check()?;
            wanted.admit(self.quota, call.body.len())?;
            let mut letter = Letter::new(kind, call.key, call.method, call.body);
            letter.trace.clone_from(&self.call.trace);
            letter.delayed_until = delay.map(|delay| self.store.clock().after(delay));
            letter.id = name.map(name_in_id);
            wanted.letters.push(letter);
            Ok(())
        });
    }

    /// Cancels the delayed message with this name, unless it has fallen due. Returns whether it has.
    pub(crate) fn cancel(&self, name: &str) -> bool {
        let mut has_cancelled = false;
        self.want(|wanted| {
            if !(1..=MAX_NAME_BYTES).contains(&name.len()) {
                let bytes = name.len();
                return Err(bad_argument(format!(
                    "the name of a message has {bytes} bytes, and must have 1 to {MAX_NAME_BYTES}"
                )));
            }
            let delayed = self
                .delayed
                .as_ref()
                .ok_or_else(|| bad_argument("a cached read or a watch cannot cancel a message"))?;
            let name = name_in_id(name);
            let now = self.store.clock().now().max(wanted.released);
            has_cancelled = wanted.letters.extract_if(.., |letter| letter.is_named(&name)).count() > 0;
            let named = delayed.iter().filter(|letter| letter.delayed_until > Some(now) && letter.is_named(&name));
            for id in named.filter_map(|letter| letter.id.clone()) {
                has_cancelled |= wanted.cancelled.insert(id);
            }
            Ok(())
        });
        has_cancelled
    }

    pub(crate) fn publish(&self, topic: &str, message: &impl Serialize) {
        let publication =
            self.sender.node.despite_drain().group(self.sender.gid.as_str()).topic(topic).prepare(message);
        self.want(|wanted| {
            let publication = publication?;
            wanted.admit(self.quota, publication.bytes()).map(|()| wanted.publications.push(publication))
        });
    }
}
