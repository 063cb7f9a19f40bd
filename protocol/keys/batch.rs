//! [`Batch`]: the questions that a node sends to a member in one request, and how long the member may keep them.
//!
//! A host keeps a question until it has the answer, for example while a constructor runs. The request takes one of a few places meanwhile.
//! Questions that find no place gather in one batch, so the number of places bounds neither the keys that start nor those that move.

use std::{collections::VecDeque, time::Duration};

use serde::{Deserialize, Serialize};

use super::wire::{MAX_PART_BYTES, Question, Request};

/// How many batches of one kind about one group a node has under way to a member. A guess: far fewer than a member admits.
pub const MAX_BATCHES: usize = 128;

/// The most questions of a batch, and the bytes beyond which it takes no further one. Both are guesses.
const MAX_QUESTIONS: usize = 256;
const MAX_BYTES: usize = 128 << 10;

/// About the longest page of a list.
const PAGE_BYTES: usize = 96 << 10;

/// How long a host keeps a batch that has no answer yet, before it says so. A guess: most constructors and moves take less.
const MAX_HOLDING_TIME: Duration = Duration::from_secs(1);

/// The same while places are scarce, unless the batch is so large that asking again costs more. Both are guesses.
const SHORT_HOLDING_TIME: Duration = Duration::from_millis(100);
const HOLDING_TIME_PER_QUESTION: Duration = Duration::from_millis(4);

/// How long the first answer of a batch waits for each other one. A guess: some times what a plain constructor takes.
const GATHERING_TIME_PER_QUESTION: Duration = Duration::from_micros(250);

/// Questions about the names of the envelope's group. The reply has an [`Answer`](super::Answer) for each, in their order.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Batch {
    holding_time: Duration,
    /// The questions.
    pub requests: Vec<Request>,
}

impl Batch {
    /// Takes a batch from the front of the questions that wait, and returns it with their askers. Other batches have `free` places left.
    pub fn take<A>(waiting: &mut VecDeque<(Request, A)>, free: usize) -> (Batch, Vec<A>) {
        let mut requests = Vec::new();
        let mut askers = Vec::new();
        let mut bytes = 0;
        while requests.len() < MAX_QUESTIONS
            && let Some((request, asker)) =
                waiting.pop_front_if(|(next, _)| requests.is_empty() || bytes + bytes_of(next) <= MAX_BYTES)
        {
            bytes += bytes_of(&request);
            requests.push(request);
            askers.push(asker);
        }
        let holding_time = if free >= MAX_BATCHES / 2 {
            MAX_HOLDING_TIME
        } else {
            SHORT_HOLDING_TIME.max(HOLDING_TIME_PER_QUESTION * requests.len() as u32)
        };
        (Batch { holding_time, requests }, askers)
    }

    /// Returns whether a node can have sent the batch.
    pub const fn is_valid(&self) -> bool {
        self.requests.len() <= MAX_QUESTIONS
    }

    /// Returns how long the host waits for the first answer.
    pub fn holding_time(&self) -> Duration {
        self.holding_time.min(MAX_HOLDING_TIME)
    }

    /// Returns how long it then waits for the others. Those that have none are asked again.
    pub fn gathering_time(&self) -> Duration {
        GATHERING_TIME_PER_QUESTION * self.requests.len() as u32
    }

    /// Returns about how long the reply can be.
    pub fn reply_bytes(&self) -> usize {
        let is_long = |request: &&Request| {
            matches!(request.question, Question::Meet { .. } | Question::Read { .. } | Question::List { .. })
        };
        self.requests.iter().filter(is_long).map(bytes_of).sum()
    }
}

/// Returns about how many bytes a question or its answer has.
fn bytes_of(request: &Request) -> usize {
    request.name.len()
        + match &request.question {
            Question::Meet { .. } => PAGE_BYTES,
            Question::Read { .. } | Question::List { .. } => MAX_PART_BYTES,
            Question::Mark | Question::Loads => 0,
            Question::Holds { key, .. }
            | Question::Locate { key, .. }
            | Question::Claim { key }
            | Question::Discard { key }
            | Question::Delete { key } => key.len(),
            Question::Take { key, state, .. } => key.len() + state.bytes().len(),
        }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waiting(key_bytes: impl IntoIterator<Item = usize>) -> VecDeque<(Request, usize)> {
        let locate =
            |bytes| Question::Locate { key: "k".repeat(bytes).into(), may_start: true, waited: Duration::ZERO };
        let requests =
            key_bytes.into_iter().map(|bytes| Request { name: "n".into(), hosting: None, question: locate(bytes) });
        requests.zip(0..).collect()
    }

    #[test]
    fn batches_keep_the_order_and_their_bounds_but_take_one_question_of_any_size() {
        let mut questions = waiting([2 * MAX_BYTES, MAX_BYTES / 2, MAX_BYTES / 2].into_iter().chain([1; 300]));
        let batches = Vec::from_iter((0..4).map(|_| Batch::take(&mut questions, MAX_BATCHES).1));
        assert_eq!(Vec::from_iter(batches.iter().map(Vec::len)), [1, 1, MAX_QUESTIONS, 45]);
        assert_eq!(batches.concat(), Vec::from_iter(0..303));
    }

    #[test]
    fn a_small_batch_gives_up_its_place_sooner_while_places_are_scarce() {
        let holding_time = |count, free| Batch::take(&mut waiting(vec![1; count]), free).0.holding_time();
        assert_eq!(holding_time(1, MAX_BATCHES / 2), MAX_HOLDING_TIME);
        assert_eq!(holding_time(1, 0), SHORT_HOLDING_TIME);
        assert_eq!(holding_time(MAX_QUESTIONS, 0), MAX_HOLDING_TIME);
    }
}
