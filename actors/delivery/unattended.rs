//! Letters for which nobody waits, and which are never tried again: those for an unnamed actor that keeps up, and a lone rumor.
//!
//! They need no task. Each is counted, and reported if it has failed, on the thread that answers it, which wakes nobody.

use std::{
    collections::VecDeque,
    sync::{Arc, Weak, atomic::Ordering},
    task::Waker,
};

use chinwag_protocol::{
    call::{CallContext, ErrorKind},
    stream::Letter,
    sync::{Mutex, MutexGuard},
    value::Text,
};
use tokio::time::Instant;

use super::{
    answer::{Completion, Note, SeriesTarget, SlowMessages, Unanswered},
    inlet::Outcome,
    letters::{LetterBatch, LetterPart},
    queue::ThreadQueue,
    queues::Queues,
};
use crate::{
    limits::limiter::Permit,
    request::letters::LetterSet,
    runtime::{clock::Clock, thread::ThreadName, work::WorkToken},
    telemetry::{meters::Meter, reports::MessageKind},
};

/// What a letter is charged beside its length, for its place in the mailbox and the channel of its answer.
const ENVELOPE_BYTES: usize = 256;

/// Returns about how much memory some letters take until they have their answers. `bytes` is the sum of their lengths.
pub(crate) fn charge_of(letters: usize, bytes: usize) -> usize {
    letters * ENVELOPE_BYTES + bytes
}

/// Returns the [charge](charge_of) of these letters.
pub(crate) fn charge_of_all(letters: &[Letter]) -> usize {
    charge_of(letters.len(), letters.iter().map(|letter| letter.message.bytes().len()).sum())
}

/// Letters that are about to be delivered.
pub(crate) struct UnattendedLetters {
    pub set: Arc<LetterSet>,
    /// The tag of each is an index of `meters`.
    pub parts: Vec<LetterPart>,
    pub meters: Vec<Arc<Meter>>,
    pub kind: MessageKind,
    pub context: CallContext,
    pub clock: Clock,
    /// What bounds them. It shrinks to the charge of those that have no answer.
    pub permit: Option<Permit>,
    /// Held until the last one has ended.
    pub work: [Option<WorkToken>; 2],
}

/// The parts of such letters that join one queue.
struct QueueShare {
    queue: Arc<ThreadQueue>,
    parts: VecDeque<LetterPart>,
}

impl UnattendedLetters {
    /// Adds the letters to the queues of their actors.
    pub(crate) fn deliver(mut self, queues: &Arc<Queues>) -> Weak<Unattended> {
        let completion = self.completion(queues);
        let mut shares = Vec::<QueueShare>::new();
        // The last thread and the index of its share. This saves most lookups, because most actors of a batch run on one thread.
        let mut last: Option<(ThreadName, usize)> = None;
        for part in std::mem::take(&mut self.parts) {
            let inlet = part.actor.inlet();
            let thread = match inlet.thread() {
                Some(thread) if !inlet.has_waiting() => Some(thread.name),
                _ => None,
            };
            let index = match last {
                Some((last_thread, index)) if thread == Some(last_thread) => index,
                _ => share_of(&mut shares, queues.queue_for(inlet)),
            };
            if let Some(thread) = thread {
                last = Some((thread, index));
            }
            inlet.join_queue(!shares[index].queue.is_of_node);
            shares[index].parts.push_back(part);
        }
        let weak = Arc::downgrade(&completion);
        for QueueShare { queue, parts } in shares {
            let count = parts.iter().map(|part| part.indices.len()).sum();
            queues.add(&queue, Box::new(self.batch(parts, completion.clone())), count);
        }
        weak
    }

    /// Puts the letters into their mailboxes now. Their actors must have none in a queue.
    pub(crate) fn deliver_now(mut self, queues: &Arc<Queues>) -> Weak<Unattended> {
        let completion = self.completion(queues);
        let parts = VecDeque::from(std::mem::take(&mut self.parts));
        for part in &parts {
            let is_of_own_thread = false;
            part.actor.inlet().join_queue(is_of_own_thread);
        }
        let weak = Arc::downgrade(&completion);
        queues.begin_now(&mut self.batch(parts, completion));
        weak
    }

    fn completion(&mut self, queues: &Arc<Queues>) -> Arc<Unattended> {
        let mut unended = 0;
        let mut bytes = 0;
        for LetterPart { actor, indices, .. } in &self.parts {
            let letters = &self.set.letters[indices.clone()];
            let charge = charge_of_all(letters);
            actor.inlet().unattended_bytes.fetch_add(charge, Ordering::Relaxed);
            unended += letters.len();
            bytes += charge;
        }
        let holdings = Holdings { unended, bytes, permit: self.permit.take(), slow: SlowMessages::default() };
        Arc::new(Unattended {
            queues: Arc::downgrade(queues),
            kind: self.kind,
            arrived: Instant::now(),
            meters: std::mem::take(&mut self.meters),
            holdings: Mutex::new(holdings),
            _work: std::mem::take(&mut self.work),
        })
    }

    fn batch(&self, parts: VecDeque<LetterPart>, completion: Arc<Unattended>) -> LetterBatch {
        LetterBatch { parts, set: self.set.clone(), context: self.context.clone(), clock: self.clock, completion }
    }
}

/// Returns the index of the share of a queue, which it adds if necessary.
fn share_of(shares: &mut Vec<QueueShare>, queue: Arc<ThreadQueue>) -> usize {
    if let Some(index) = shares.iter().position(|share| Arc::ptr_eq(&share.queue, &queue)) {
        return index;
    }
    shares.push(QueueShare { queue, parts: VecDeque::new() });
    shares.len() - 1
}

/// The completion of such letters. It lives until the last one has ended.
pub(crate) struct Unattended {
    queues: Weak<Queues>,
    pub kind: MessageKind,
    pub arrived: Instant,
    meters: Vec<Arc<Meter>>,
    holdings: Mutex<Holdings>,
    _work: [Option<WorkToken>; 2],
}

struct Holdings {
    /// The letters that have not ended, and their charge.
    unended: usize,
    bytes: usize,
    permit: Option<Permit>,
    slow: SlowMessages,
}

impl Holdings {
    /// Gives back the charge of the letters that have ended. One that hangs must not keep that of its whole batch.
    fn shrink(&mut self) {
        self.slow.prune(self.unended);
        if let Some(permit) = &mut self.permit {
            permit.shrink_to(self.bytes);
        }
    }
}

impl Unattended {
    fn lock(&self) -> MutexGuard<'_, Holdings> {
        self.holdings.lock()
    }

    pub(crate) fn unended(&self) -> usize {
        self.lock().unended
    }

    /// Returns the actor of each letter whose answer takes a while.
    pub(crate) fn slow_actors(&self) -> Vec<Text> {
        let slow = self.lock().slow.living();
        slow.iter().filter_map(|message| Some(message.actor()?.name(0).service)).collect()
    }
}

impl Completion for Unattended {
    fn end(&self, to: &SeriesTarget, note: Note, outcome: Outcome) -> Option<Waker> {
        self.meters[to.tag].count_many(note.count, self.arrived.elapsed(), outcome.is_err().into());
        // a node that ends reports its messages together
        if let Err(why) = outcome
            && !why.is_refused_as(&ErrorKind::Stopping)
            && let Some(queues) = self.queues.upgrade().filter(|queues| !queues.has_ended())
        {
            queues.reports.message_failed(self.kind, &format_args!("local.{}", to.name()), &why);
        }
        let charge = charge_of(note.count, note.bytes);
        to.actor.inlet().unattended_bytes.fetch_sub(charge, Ordering::Relaxed);
        let mut holdings = self.lock();
        holdings.unended -= note.count;
        holdings.bytes -= charge;
        if !holdings.slow.is_empty() {
            holdings.shrink();
        }
        None
    }

    fn keep(&self, message: Weak<Unanswered>) -> bool {
        let mut holdings = self.lock();
        holdings.slow.add(message);
        holdings.shrink();
        true
    }
}
