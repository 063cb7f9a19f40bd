//! The one-way messages of a swarm: from senders that are written all the time, to a slow receiver each and to a popular one.
//!
//! The receivers have a store of their own, whose clock leaps by a day every few seconds. They thus reach every limit of their memory
//! while messages are on their way, and any pause of a host is a long one.

use std::{cell::RefCell, collections::BTreeSet, time::Duration};

use chinwag_entities::{
    Context, Entities, Entity, GroupExt, Handle, Message, Store,
    store::{Backend, MemoryStore},
};
use chinwag_simulation::{GROUP, Net};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::time::sleep;

const POPULAR: &str = "popular";

const DELAY: Duration = Duration::from_secs(4);

#[derive(Default, Serialize, Deserialize)]
struct Writer {
    writes: u64,
}

impl Entity for Writer {
    const KIND: &str = "writer";
}

#[derive(Default, Serialize, Deserialize)]
struct Reader {
    notes: Vec<Note>,
}

impl Entity for Reader {
    const KIND: &str = "reader";
}

/// Writes the entity. Only the first one tells anything.
#[derive(Serialize, Deserialize)]
struct Write;

impl Message for Write {
    const NAME: &str = "write";
    type Reply = ();
}

/// The key of the sender, and which of its three notes this is. The last one is told first, with a delay.
#[derive(Serialize, Deserialize)]
struct Note(String, u8);

impl Message for Note {
    const NAME: &str = "note";
    type Reply = ();
}

impl Handle<Write> for Writer {
    async fn handle(&mut self, _: Write, context: &mut Context<Self>) {
        self.writes += 1;
        for to in [POPULAR, context.key()].into_iter().filter(|_| self.writes == 1) {
            context.entity::<Reader>(to).tell_after(DELAY, Note(context.key().to_owned(), 2));
            (0..2).for_each(|index| context.entity::<Reader>(to).tell(Note(context.key().to_owned(), index)));
        }
    }
}

impl Handle<Note> for Reader {
    async fn handle(&mut self, note: Note, context: &mut Context<Self>) {
        if context.key() != POPULAR && note.1 < 2 {
            sleep(Duration::from_secs(3)).await;
        }
        self.notes.push(note);
    }
}

pub(crate) struct Mail {
    writers: MemoryStore,
    readers: MemoryStore,
    begun: RefCell<BTreeSet<u64>>,
    /// The writers whose notes have not all been seen.
    open: RefCell<BTreeSet<u64>>,
}

impl Default for Mail {
    fn default() -> Mail {
        let [writers, readers] = [2, 3].map(MemoryStore::new);
        for store in [&writers, &readers] {
            store.set_latency(Duration::from_millis(2));
            store.set_doubt(0.02);
        }
        Mail { writers, readers, begun: RefCell::default(), open: RefCell::default() }
    }
}

async fn state<E: Entity + DeserializeOwned>(store: &MemoryStore, key: &str) -> E {
    let row = store.load(E::KIND, &[key.into()]).await.unwrap().remove(0);
    row.and_then(|row| row.state).map(|state| serde_json::from_str(&state).unwrap()).unwrap_or_default()
}

/// Makes a node a host. Until `end` it begins a writer every two seconds, and it writes each one until its notes have arrived.
pub(crate) async fn start(net: Net, index: usize, end: Duration) {
    let (mail, group) = (net.state::<Mail>(), net.node(index).group(GROUP));
    // these fail only if the node is stopped meanwhile
    let _ = Entities::<Writer>::new(Store::new(mail.writers.clone())).takes::<Write>().host(&group).await;
    let _ = Entities::<Reader>::new(Store::new(mail.readers.clone())).takes::<Note>().host(&group).await;
    actix::spawn(async move {
        while net.now() < end || !mail.open.borrow().is_empty() {
            let serial = net.now().as_secs() / 2;
            if net.now() < end && mail.begun.borrow_mut().insert(serial) {
                mail.open.borrow_mut().insert(serial);
                mail.readers.advance_clock(Duration::from_secs(if serial.is_multiple_of(2) { 25 * 3_600 } else { 0 }));
            }
            for serial in mail.open.clone().into_inner() {
                actix::spawn(
                    group.entity::<Writer>(serial.to_string()).with_deadline(Duration::from_secs(3)).send(Write),
                );
                if state::<Reader>(&mail.readers, &serial.to_string()).await.notes.len() >= 2 {
                    mail.open.borrow_mut().remove(&serial);
                }
            }
            sleep(Duration::from_millis(1_500)).await;
        }
    });
}

impl Mail {
    /// Checks that each note has run once, and in its order.
    pub(crate) async fn check(&self) -> Result<(), String> {
        let popular = state::<Reader>(&self.readers, POPULAR).await;
        for from in self.begun.clone().into_inner().iter().map(u64::to_string) {
            for reader in [&popular, &state(&self.readers, &from).await] {
                let got = Vec::from_iter(reader.notes.iter().filter(|note| note.0 == from).map(|note| note.1));
                if got != [0, 1, 2] {
                    let fault =
                        if [0, 1, 2].starts_with(&got) { "have not arrived" } else { "ran twice or out of order" };
                    return Err(format!("the notes of the writer {from} {fault}: {got:?}"));
                }
            }
        }
        Ok(())
    }
}
