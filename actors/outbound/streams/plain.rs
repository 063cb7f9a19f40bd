//! Sends the letters of a queue to a node without `comm.post`, such as a reference node: as calls, one after the other.

use std::sync::Arc;

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind},
    identity::Gid,
    link::Lane,
    stream::Letter,
};

use super::way::{PATIENCE, RETRY_PAUSE, Way};
use crate::{
    platform::transport::Typed,
    wiring::{
        node_wiring::NodeWiring,
        outboxes::{Item, QueueRef, StreamList},
    },
};

/// The task that has a listed queue while letters are at its front.
pub(super) struct PlainSender {
    pub wiring: Arc<NodeWiring>,
    pub list: Arc<StreamList>,
    pub queue: QueueRef,
}

impl PlainSender {
    pub(super) async fn run(self) {
        // a letter stays in the queue until its call has ended, because this thread can end first
        while let Some(typed) = self.first() {
            let method = typed.call.method.clone();
            let answer = Way::to_peer(&self.wiring, &self.list).exchange(&self.wiring, &self.list, typed);
            match answer.await {
                Err(why) if why.is_refused_as(&ErrorKind::Busy) => self.wiring.time.clock.sleep(RETRY_PAUSE).await,
                Err(why) if why.is_refusal() => return self.give_up(&why),
                reply => {
                    self.drop_first();
                    if let Err(why) = reply {
                        self.wiring.report_lost(&self.queue.outbox, Some(&self.list.node), 1, &method, &why);
                    }
                }
            }
        }
    }

    fn first(&self) -> Option<Typed> {
        let QueueRef { outbox, index } = &self.queue;
        let state = outbox.lock();
        let first = state.queues.get(*index)?.frames.first_letters()?;
        let actor = state.instance_of(*index).map_or(&outbox.actor, |instance| &instance.key.actor);
        let Letter { method, message } = first.letters.first().clone();
        let mut call = Call::new(Gid::local(), actor.clone(), method, Vec::new()).within(first.cause.to_context());
        call.context.time_left = PATIENCE;
        Some(Typed { call, message, lane: Lane::of(actor) })
    }

    fn drop_first(&self) {
        let mut state = self.queue.outbox.lock();
        let Some(queue) = state.queues.get_mut(self.queue.index) else { return };
        if !queue.frames.shorten(|first| first.letters.advance()) && queue.frames.first_letters().is_some() {
            queue.frames.pop();
        }
        queue.release_senders();
        queue.frames.pass_marks(|_| false);
    }

    fn give_up(&self, why: &CallError) {
        let QueueRef { outbox, index } = &self.queue;
        let lost = match outbox.lock().queues.get_mut(*index) {
            Some(queue) => queue.frames.extract(|item| matches!(item, Item::Letters(_))),
            None => Vec::new(),
        };
        self.wiring.fail(outbox, Some(&self.list.node), lost, why);
    }
}

impl Drop for PlainSender {
    /// Gives the queue back, also if the thread has ended.
    fn drop(&mut self) {
        let PlainSender { wiring, list, queue: QueueRef { outbox, index } } = &*self;
        let mut state = outbox.lock();
        if let Some(queue) = state.queues.get_mut(*index) {
            queue.listed = None;
        }
        let followup = state.advance(*index, &wiring.time, wiring.traffic.outboxes.bounds);
        drop(state);
        wiring.follow_up(outbox, Some(list.peer()), followup);
    }
}
