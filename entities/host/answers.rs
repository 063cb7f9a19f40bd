//! [`Answers`]: a cache of the answers of watched messages, so that a handler runs once for each state, however many nodes ask.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
};

use chinwag::CallError;
use tokio::sync::OnceCell;

use crate::wire::Envelope;

/// The bytes at which the cache is emptied, and those of an entry beside its texts.
const MAX_BYTES: usize = 32 << 20;
const OVERHEAD: usize = 320;

type Answer = Result<String, CallError>;

#[derive(Default)]
pub(super) struct Answers {
    keys: RefCell<BTreeMap<String, AnswersOfKey>>,
    bytes: Cell<usize>,
}

/// The answers for the last state of a key that was observed.
struct AnswersOfKey {
    state: u64,
    bytes: usize,
    /// By method and message.
    answers: BTreeMap<[String; 2], Rc<OnceCell<Answer>>>,
}

impl Answers {
    /// Returns the answer of a call on the state with this hash. Calls at the same time share one run. A failure is not kept beyond that.
    pub(super) async fn find_or_run<F: Future<Output = Answer>>(
        &self,
        call: &Envelope,
        state: u64,
        run: impl FnOnce() -> F,
    ) -> Answer {
        if self.keys.borrow().get(&call.key).is_some_and(|of_key| of_key.state != state) {
            self.forget(&call.key);
        }
        let name = [call.method.clone(), call.body.clone()];
        let cell = {
            let mut keys = self.keys.borrow_mut();
            let empty = AnswersOfKey { state, bytes: 0, answers: BTreeMap::new() };
            keys.entry(call.key.clone()).or_insert(empty).answers.entry(name.clone()).or_default().clone()
        };
        let first = async || {
            let answer = run().await;
            self.note(&call.key, &name, &answer);
            answer
        };
        cell.get_or_init(first).await.clone()
    }

    fn note(&self, key: &str, name: &[String; 2], answer: &Answer) {
        let mut keys = self.keys.borrow_mut();
        let Some(of_key) = keys.get_mut(key) else { return };
        if answer.is_err() {
            of_key.answers.remove(name);
        }
        let bytes = OVERHEAD + key.len() + name.iter().chain(answer).map(String::len).sum::<usize>();
        of_key.bytes += bytes;
        self.bytes.update(|all| all + bytes);
        if self.bytes.get() > MAX_BYTES {
            keys.clear();
            self.bytes.set(0);
        }
    }

    pub(super) fn forget(&self, key: &str) {
        let freed = self.keys.borrow_mut().remove(key).map_or(0, |of_key| of_key.bytes);
        self.bytes.update(|all| all - freed);
    }
}
