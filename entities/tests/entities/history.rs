//! Clients that keep a history of their calls, and its check by the algorithm of Wing, Gong and Lowe.
//!
//! The entity is a list, so its last state shows which calls with an unknown outcome have taken effect.

use std::{
    cell::{Cell, RefCell},
    time::Duration,
};

use chinwag::{Group, Performed, actors::extension::mix};
use chinwag_entities::{Context, Entities, Entity, GroupExt, Handle, Message, Store};
use serde::{Deserialize, Serialize};
use todc_utils::{Action, WGLChecker, specifications::Specification};

pub(crate) const KEYS: usize = 4;

/// The topic on which a list publishes its key and each new digest.
pub(crate) const DIGESTS: &str = "digests";

/// The length and a hash of a list.
pub(crate) type Digest = (usize, u64);

pub(crate) fn extended((length, hash): Digest, entry: u64) -> Digest {
    (length + 1, mix(hash ^ entry))
}

/// Whether a list refuses an entry, which depends on its state.
fn refuses((_, hash): Digest, entry: u64) -> bool {
    mix(hash.wrapping_add(entry)).is_multiple_of(4)
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct List {
    pub entries: Vec<u64>,
    pub digest: Digest,
    /// The length at the last alarm.
    at_alarm: usize,
}

impl Entity for List {
    const KIND: &str = "list";

    async fn wake(&mut self, _: &mut Context<Self>) {
        self.at_alarm = self.entries.len();
    }
}

#[derive(Serialize, Deserialize)]
struct Append(u64);

impl Message for Append {
    const NAME: &str = "append";
    type Reply = Result<Digest, Digest>;
}

impl Handle<Append> for List {
    async fn handle(&mut self, Append(entry): Append, context: &mut Context<Self>) -> Result<Digest, Digest> {
        if refuses(self.digest, entry) {
            return Err(self.digest);
        }
        self.entries.push(entry);
        self.digest = extended(self.digest, entry);
        context.entity::<List>(format!("copy of {}", context.key())).tell(Copy(entry));
        context.wake_after(Duration::from_millis(300));
        context.publish(DIGESTS, (context.key(), self.digest));
        Ok(self.digest)
    }
}

#[derive(Serialize, Deserialize)]
struct Copy(u64);

impl Message for Copy {
    const NAME: &str = "copy";
    type Reply = ();
}

impl Handle<Copy> for List {
    async fn handle(&mut self, Copy(entry): Copy, _: &mut Context<Self>) {
        self.entries.push(entry);
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Read;

impl Message for Read {
    const NAME: &str = "read";
    type Reply = List;
}

impl Handle<Read> for List {
    async fn handle(&mut self, _: Read, _: &mut Context<Self>) -> List {
        self.clone()
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ReadDigest;

impl Message for ReadDigest {
    const NAME: &str = "digest";
    type Reply = Digest;
}

impl Handle<ReadDigest> for List {
    async fn handle(&mut self, _: ReadDigest, _: &mut Context<Self>) -> Digest {
        self.digest
    }
}

pub(crate) async fn host(store: Store, group: &Group) -> Result<(), chinwag::CallError> {
    Entities::<List>::new(store)
        .takes::<Append>()
        .takes::<Copy>()
        .takes::<Read>()
        .takes::<ReadDigest>()
        .host(group)
        .await
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Call {
    /// The outcome is unknown. It is `Took` if the entry turns out to be in the list.
    Open(u64),
    Took(u64, usize),
    Appended(u64, Result<Digest, Digest>),
    Read(Digest),
    /// It has had no effect, and no answer.
    Nothing,
}

/// A call, and the events at which it began and ended.
#[derive(Clone, Copy)]
struct Operation {
    call: Call,
    began: i64,
    ended: i64,
}

struct ListModel;

impl Specification for ListModel {
    type State = Digest;
    type Operation = Call;

    fn init() -> Digest {
        (0, 0)
    }

    fn apply(call: &Call, list: &Digest) -> (bool, Digest) {
        let append = |entry| if refuses(*list, entry) { Err(*list) } else { Ok(extended(*list, entry)) };
        match *call {
            Call::Took(entry, place) => (place == list.0 && append(entry).is_ok(), extended(*list, entry)),
            Call::Appended(entry, answer) => (answer == append(entry), answer.unwrap_or(*list)),
            Call::Read(seen) => (seen == *list, *list),
            Call::Open(_) | Call::Nothing => unreachable!("these are left out"),
        }
    }
}

fn is_linearizable(operations: &[Operation]) -> bool {
    // each call is a process of its own for the checker
    let events = operations.iter().enumerate().flat_map(|(process, &Operation { call, began, ended })| {
        [(began, (process, Action::Call(call))), (ended, (process, Action::Response(call)))]
    });
    let mut events = Vec::from_iter(events);
    events.sort_by_key(|(at, _)| *at);
    let actions = events.into_iter().map(|(_, action)| action).collect();
    WGLChecker::<ListModel>::is_linearizable(todc_utils::History::from_actions(actions))
}

/// The calls of all clients, by key. All clients run on one thread, so a counter orders their events.
#[derive(Default)]
pub(crate) struct History {
    calls: [RefCell<Vec<Operation>>; KEYS],
    events: Cell<i64>,
    /// Makes reads skip the store, which the check has to notice.
    pub reads_cached: Cell<bool>,
    pub answered: Cell<usize>,
    pub failed: Cell<usize>,
}

impl History {
    fn tick(&self) -> i64 {
        self.events.replace(self.events.get() + 1)
    }

    /// Records a call. It stays `open` if the future is dropped or returns `None`.
    async fn record(&self, key: usize, open: Call, call: impl Future<Output = Option<Call>>) {
        let calls = &self.calls[key];
        let index = calls.borrow().len();
        calls.borrow_mut().push(Operation { call: open, began: self.tick(), ended: i64::MAX });
        let outcome = call.await;
        let count = if matches!(outcome, None | Some(Call::Nothing)) { &self.failed } else { &self.answered };
        count.set(count.get() + 1);
        if let Some(outcome) = outcome {
            let operation = &mut calls.borrow_mut()[index];
            operation.call = outcome;
            operation.ended = self.tick();
        }
    }

    /// Makes a call that `draw` chooses: a read, an append, or an append with an id that is repeated after a failure.
    pub(crate) async fn call(&self, group: &Group, draw: u64) {
        let key = (draw >> 8) as usize % KEYS;
        let (list, entry) = (group.entity::<List>(key.to_string()), self.tick() as u64);
        if draw % 5 < 2 {
            let read =
                async { if self.reads_cached.get() { list.read_cached(Read).await } else { list.send(Read).await } };
            return self.record(key, Call::Nothing, async { Some(Call::Read(read.await.ok()?.digest)) }).await;
        }
        let append = async {
            if draw % 5 == 2 {
                // the first attempt is often given up while it is under way
                let hurried = list.with_deadline(Duration::from_millis(1 + (draw >> 16) % 20));
                let first = hurried.send_with_id(&entry.to_string(), Append(entry)).await;
                let second = list.send_with_id(&entry.to_string(), Append(entry)).await;
                return second.or(first).ok().map(|answer| Call::Appended(entry, answer));
            }
            match list.send(Append(entry)).await {
                Ok(answer) => Some(Call::Appended(entry, answer)),
                Err(why) => (why.performed() == Performed::No).then_some(Call::Nothing),
            }
        };
        self.record(key, Call::Open(entry), append).await;
    }

    /// Checks the history once the clients have ended. A list whose messages or alarm are still under way fails the check for now.
    pub(crate) async fn check(&self, group: &Group) -> Result<(), String> {
        let read = async |key: String| group.entity::<List>(key).send(Read).await.map_err(|why| why.to_string());
        for key in 0..KEYS {
            let began = self.tick();
            let list = read(key.to_string()).await?;
            let last = Operation { call: Call::Read(list.digest), began, ended: self.tick() };
            let resolved = |operation: Operation| match operation.call {
                Call::Nothing => None,
                Call::Open(entry) => Some(Operation {
                    call: Call::Took(entry, list.entries.iter().position(|held| *held == entry)?),
                    ..operation
                }),
                _ => Some(operation),
            };
            let calls: Vec<_> = self.calls[key].borrow().iter().copied().filter_map(resolved).chain([last]).collect();
            if !is_linearizable(&calls) {
                return Err(format!("the {} calls on the key {key} are not linearizable", calls.len()));
            }
            let copy = read(format!("copy of {key}")).await?.entries;
            if copy != list.entries || list.at_alarm != copy.len() {
                return Err(format!(
                    "{key} has {} entries, its copy {}, and its alarm saw {}",
                    list.digest.0,
                    copy.len(),
                    list.at_alarm
                ));
            }
        }
        Ok(())
    }
}
