//! [`Publishing`]: the publications of handlers, between their commit and their topic.
//!
//! A publication has its room before the commit, so none is dropped for lack of it. Each topic has a queue, so a slow subscriber holds up
//! no other topic. Nothing here is stored: topics have no history, and could not recognize a duplicate.

use std::{collections::VecDeque, sync::Arc};

use chinwag::{CallError, ErrorKind, actors::sharing::Publication};

use super::{
    status::{Room, Status},
    tasks::{Queue, Queues, Tasks},
};

/// From how many publications in the queue of a topic on, or from how many bytes, the calls that publish on it are refused.
const MAX_QUEUED: usize = 2_048;
const MAX_QUEUED_BYTES: usize = 8 << 20;

/// A publication that counts among the calls of its host, so that a drain waits for it.
pub(super) struct Reserved(Publication, Room);

pub(super) struct Publishing {
    topics: Queues<String, OfTopic>,
    status: Arc<Status>,
}

#[derive(Default)]
struct OfTopic {
    waiting: VecDeque<Reserved>,
    bytes: usize,
}

impl Queue for OfTopic {
    type Item = Reserved;

    fn pop(&mut self) -> Option<Reserved> {
        self.waiting.pop_front().inspect(|first| self.bytes -= first.0.bytes())
    }
}

impl Publishing {
    pub(super) fn new(tasks: Tasks, status: Arc<Status>) -> Publishing {
        Publishing { topics: Queues::new(tasks), status }
    }

    pub(super) fn reserve(&self, publication: Publication) -> Result<Reserved, CallError> {
        let is_full = |queue: &OfTopic| queue.waiting.len() >= MAX_QUEUED || queue.bytes >= MAX_QUEUED_BYTES;
        let topic = publication.topic().to_owned();
        let has_room = self.topics.look(&topic, is_full) != Some(true);
        let room = has_room.then(|| self.status.admit(topic.len() + publication.bytes())).flatten();
        let why = || format!("too many publications wait for the subscribers of {topic:?}");
        room.map(|room| Reserved(publication, room)).ok_or_else(|| CallError::new(ErrorKind::Busy, why()))
    }

    /// Publishes a committed publication after the earlier ones of its topic.
    pub(super) fn push(&self, reserved: Reserved) {
        let topic = reserved.0.topic().to_owned();
        let status = self.status.clone();
        let add = |queue: &mut OfTopic| {
            queue.bytes += reserved.0.bytes();
            queue.waiting.push_back(reserved);
        };
        self.topics.push(topic, add, async move |Reserved(publication, _room)| {
            if let Err(why) = publication.publish().await {
                status.note_lost_publications(1, &why);
            }
        });
    }
}
