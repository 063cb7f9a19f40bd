//! [`QuestionQueue`]: the questions about keys that wait to leave for one member.

use std::{collections::VecDeque, sync::Arc};

use chinwag_protocol::{
    call::CallError,
    keys::{Answer, Batch, MAX_BATCHES, Request},
    sync::Mutex,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// Takes the answer to one question.
pub(crate) type Asker = oneshot::Sender<Result<Answer, CallError>>;

/// The questions of one kind about one group. Each key and each monitor has a few at the most.
pub(crate) struct QuestionQueue {
    places: Arc<Semaphore>,
    /// `None` unless a task empties the queue.
    waiting: Mutex<Option<VecDeque<(Request, Asker)>>>,
}

/// A batch that has its place.
pub(crate) struct PlacedBatch {
    pub batch: Batch,
    pub askers: Vec<Asker>,
    pub place: OwnedSemaphorePermit,
}

impl QuestionQueue {
    pub(super) fn new() -> QuestionQueue {
        QuestionQueue { places: Arc::new(Semaphore::new(MAX_BATCHES)), waiting: Mutex::new(None) }
    }

    /// Adds a question, and returns whether the queue needs a task.
    pub(crate) fn push(&self, request: Request, asker: Asker) -> bool {
        let mut waiting = self.waiting.lock();
        let needs_task = waiting.is_none();
        waiting.get_or_insert_default().push_back((request, asker));
        needs_task
    }

    /// Waits for a place, and returns the next batch. After `None`, the queue has no task.
    pub(crate) async fn next_batch(&self) -> Option<PlacedBatch> {
        let place = self.places.clone().acquire_owned().await.ok()?;
        let mut waiting = self.waiting.lock();
        let questions = waiting.as_mut()?;
        while questions.pop_front_if(|(_, asker)| asker.is_closed()).is_some() {}
        if questions.is_empty() {
            *waiting = None;
            return None;
        }
        let (batch, askers) = Batch::take(questions, self.places.available_permits());
        Some(PlacedBatch { batch, askers, place })
    }
}
