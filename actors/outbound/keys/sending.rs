//! Passes a message of a line to the outbox of its instance, so that it comes back if the instance refuses it.

use std::{fmt, sync::Arc};

use chinwag_protocol::{
    call::{CallError, ErrorCode},
    keys::{IF_RUNNING_SUFFIX, KeyName, listed_method},
};
use tokio::{sync::oneshot, time::Instant};

use crate::{
    cluster::calls::UnderWay,
    outbound::typed::{enqueue_call, post},
    platform::transport::{Replier, SecondChance, Typed},
    runtime::work::WorkToken,
    telemetry::reports::MessageKind,
    wiring::{
        keys::{KeyLine, Located, Refused, is_gone},
        node_wiring::NodeWiring,
        outboxes::{Item, Outgoing, Pacing, Place, QueuedCall, Target},
    },
};

/// A line and its instance.
#[derive(Clone, Copy)]
pub(super) struct OpenLine<'a> {
    pub wiring: &'a Arc<NodeWiring>,
    pub line: &'a Arc<KeyLine>,
    pub instance: &'a Located,
}

impl OpenLine<'_> {
    /// Passes on one-way messages, of which the first has this number.
    pub(super) fn pass_letters(
        self,
        mut letters: Outgoing,
        number: u64,
        pacing: Pacing,
    ) -> Result<Option<oneshot::Receiver<()>>, CallError> {
        letters.place = letters.place.map(|place| Place { number, ..place });
        post(self.wiring, &self.instance.target, letters, pacing)
    }

    /// Passes on a call that names its key.
    pub(super) fn pass_call(self, QueuedCall { typed, deadline, mut replier, .. }: QueuedCall, number: u64) {
        let OpenLine { wiring, line, instance } = self;
        let mut call = typed.call.clone();
        if !KeyName::may_start(&call.service) {
            call.method = call.method + IF_RUNNING_SUFFIX;
        }
        call.service = instance.target.key.actor.clone();
        let passed = Typed { call, message: typed.message.clone(), lane: instance.target.lane };
        replier.second_chance = Some(Box::new(CallOfLine {
            wiring: wiring.clone(),
            line: line.clone(),
            instance: instance.target.clone(),
            typed,
            deadline,
            number,
            _of_line: instance.calls.begin(),
            _on_host: instance.calls_on_host.count(),
        }));
        enqueue_call((wiring, &instance.target, &instance.outbox), passed, replier);
    }
}

/// What a line keeps of a call until that has its answer.
struct CallOfLine {
    wiring: Arc<NodeWiring>,
    line: Arc<KeyLine>,
    instance: Arc<Target>,
    typed: Typed,
    deadline: Instant,
    number: u64,
    _of_line: WorkToken,
    _on_host: UnderWay,
}

impl fmt::Debug for CallOfLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CallOfLine({})", self.line.name)
    }
}

impl SecondChance for CallOfLine {
    fn take(self: Box<CallOfLine>, replier: Replier, mut why: CallError) {
        // the host knows the instance by a name that means nothing to the caller
        why.message = why
            .message
            .replace(self.instance.key.actor.as_str(), &self.line.name.actor())
            .replace(IF_RUNNING_SUFFIX, "");
        // later messages may have started the key again, and this one must not come after them
        if !is_gone(&why) || why.has_code(ErrorCode::KeyNotRunning) {
            return replier.reply(Err(why));
        }
        let CallOfLine { wiring, line, typed, deadline, number, _of_line, _on_host, .. } = *self;
        let item = Item::Call(Box::new(QueuedCall { typed, deadline, replier, waiting: None }));
        match line.note_refusal(Refused { number, item, why }) {
            Some(Refused { item, why, .. }) => fail(&wiring, &line.name, item, &why),
            None => wiring.keys.ensure_task(&line),
        }
    }
}

/// Ends a message that has not been run.
pub(super) fn fail(wiring: &NodeWiring, name: &KeyName, item: Item, why: &CallError) {
    match item {
        Item::Letter(Outgoing { letters, .. }) => {
            let method = format_args!("{}.{} of {}", name.name, listed_method(&letters.first().method), name.gid);
            wiring.reports.messages_failed(letters.count(), MessageKind::OneWay, &method, why);
        }
        Item::Call(call) => call.replier.reply(Err(why.clone())),
        Item::Watcher(_) => {}
    }
}
