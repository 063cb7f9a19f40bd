//! [`Publishing`]: the publications of handlers, between their commit and their topic.
//!
//! A publication has its room before the commit, so none is dropped for lack of it. Each topic has a queue, so a slow subscriber holds up
//! no other topic. Nothing here is stored: topics have no history, and could not recognize a duplicate.

use std::{
    cell::RefCell,
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use chinwag::{CallError, ErrorKind, actors::sharing::Publication};

use super::status::{Room, Status};

/// From how many publications in the queue of a topic on, or from how many bytes, the calls that publish on it are refused.
const MOST_QUEUED: usize = 2_048;
const MOST_QUEUED_BYTES: usize = 8 << 20;

/// A publication that counts among the calls of its host, so that a drain waits for it.
pub(super) struct Reserved(Publication, Room);

/// The queues by topic. Each has a task.
#[derive(Default)]
pub(super) struct Publishing(RefCell<BTreeMap<String, Queue>>);

#[derive(Default)]
struct Queue {
    waiting: VecDeque<Reserved>,
    bytes: usize,
}

impl Publishing {
    pub(super) fn reserve(&self, status: &Arc<Status>, publication: Publication) -> Result<Reserved, CallError> {
        let has_room = |queue: &Queue| queue.waiting.len() < MOST_QUEUED && queue.bytes < MOST_QUEUED_BYTES;
        let topic = publication.topic();
        let room =
            self.0.borrow().get(topic).is_none_or(has_room).then(|| status.admit(topic.len() + publication.bytes()));
        match room.flatten() {
            Some(room) => Ok(Reserved(publication, room)),
            None => Err(CallError::new(
                ErrorKind::Busy,
                format!("too many publications wait for the subscribers of {topic:?}"),
            )),
        }
    }

    /// Adds a committed publication. Returns its topic if that now needs a task to [run](Publishing::run) it.
    pub(super) fn push(&self, reserved: Reserved) -> Option<String> {
        let (mut queues, topic) = (self.0.borrow_mut(), reserved.0.topic().to_owned());
        let needs_task = (!queues.contains_key(&topic)).then(|| topic.clone());
        let queue = queues.entry(topic).or_default();
        queue.bytes += reserved.0.bytes();
        queue.waiting.push_back(reserved);
        needs_task
    }

    /// Publishes until the queue of a topic is empty.
    pub(super) async fn run(&self, topic: &str, status: &Status) {
        while let Some(Reserved(publication, _room)) = self.pop(topic) {
            if let Err(why) = publication.publish().await {
                status.note_lost_publications(1, &why);
            }
        }
        self.0.borrow_mut().remove(topic);
    }

    fn pop(&self, topic: &str) -> Option<Reserved> {
        let mut queues = self.0.borrow_mut();
        let queue = queues.get_mut(topic)?;
        queue.waiting.pop_front().inspect(|first| queue.bytes -= first.0.bytes())
    }
}
