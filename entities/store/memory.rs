//! [`MemoryStore`]: a store for tests and for the simulator.

use std::{collections::BTreeMap, ops::Bound, sync::Arc, time::Duration};

use chinwag::actors::extension::{Mutex, MutexGuard, STEP, mix};
use tokio::time::{Instant, sleep};

use super::backend::{
    Backend, Change, DueRow, DueRows, Entry, ListedKey, Pending, Row, StoreError, Write, Written, bytes_of_entries,
    bytes_of_row, commit_alone, read_within,
};

/// The time of the store when it is created: the beginning of 2030.
const BEGINNING: i64 = 1_893_456_000_000;

/// How late a commit can still take effect after it has failed.
const MAX_COMMIT_DELAY: Duration = Duration::from_secs(2);

/// A store in memory that can be slow and can fail. It takes its time from tokio, and its chance from a seed. Clones
/// share the rows.
///
/// Its clock begins on 1 January 2030.
#[derive(Clone, Debug)]
pub struct MemoryStore(Arc<Mutex<Memory>>);

#[derive(Debug)]
struct Memory {
    id: u64,
    chance: u64,
    created: Instant,
    /// How far the clock has been advanced.
    ahead: Duration,
    latency: Duration,
    is_away: bool,
    doubt: f64,
    kinds: BTreeMap<String, BTreeMap<Arc<str>, RowWithEntries>>,
    /// The commits that have failed and still take effect.
    late: Vec<(Instant, String, Vec<Write>)>,
}

/// A row and its entries.
type RowWithEntries = (Arc<Row>, BTreeMap<i64, String>);

impl MemoryStore {
    /// Creates an empty store that answers at once. Stores with different seeds count as different stores.
    pub fn new(seed: u64) -> MemoryStore {
        let id = mix(seed);
        let created = Instant::now();
        MemoryStore(Arc::new(Mutex::new(Memory {
            id,
            chance: id,
            created,
            ahead: Default::default(),
            latency: Default::default(),
            is_away: false,
            doubt: 0.0,
            kinds: Default::default(),
            late: Default::default(),
        })))
    }

    /// Makes each request and each answer take up to this long.
    pub fn set_latency(&self, most: Duration) {
        self.lock().latency = most;
    }

    /// Begins or ends an outage. The rows outlast it, and the answers under way do not.
    pub fn set_away(&self, is_away: bool) {
        self.lock().is_away = is_away;
    }

    /// Makes this share of the commits fail with an unknown outcome. Half of them take effect, up to 2 s later.
    pub fn set_doubt(&self, share: f64) {
        self.lock().doubt = share;
    }

    /// Advances the clock of the store, so that a test need not wait for an alarm.
    pub fn advance_clock(&self, time: Duration) {
        self.lock().ahead += time;
    }

    fn lock(&self) -> MutexGuard<'_, Memory> {
        self.0.lock()
    }

    async fn travel(&self) -> Result<(), StoreError> {
        let time = {
            let mut memory = self.lock();
            memory.latency.mul_f64(memory.draw())
        };
        if !time.is_zero() {
            sleep(time).await;
        }
        if self.lock().is_away { Err(StoreError::new("it is away")) } else { Ok(()) }
    }

    fn perform<'a, T: Send + 'a>(
        &'a self,
        operation: impl FnOnce(&mut Memory) -> Result<T, StoreError> + Send + 'a,
    ) -> Pending<'a, T> {
        Box::pin(async move {
            self.travel().await?;
            let outcome = operation(self.lock().with_late_commits());
            self.travel().await?;
            outcome
        })
    }
}

impl Memory {
    /// Draws a number from 0 to 1.
    fn draw(&mut self) -> f64 {
        self.chance = self.chance.wrapping_add(STEP);
        mix(self.chance) as f64 / u64::MAX as f64
    }

    fn now(&self) -> i64 {
        BEGINNING + (self.created.elapsed() + self.ahead).as_millis() as i64
    }

    fn rows(&mut self, kind: &str) -> &mut BTreeMap<Arc<str>, RowWithEntries> {
        self.kinds.entry(kind.to_owned()).or_default()
    }

    fn with_late_commits(&mut self) -> &mut Memory {
        let landed: Vec<_> = self.late.extract_if(.., |(time, ..)| *time <= Instant::now()).collect();
        for (_, kind, writes) in &landed {
            drop(self.write(kind, writes));
        }
        self
    }

    fn write(&mut self, kind: &str, writes: &[Write]) -> Vec<Written> {
        let rows = self.rows(kind);
        let write = |Write { change: Change { key, expected, row }, entries }: &Write| {
            if rows.get(key).map(|(row, _)| row.token) != *expected {
                return Written::No;
            }
            let stored = rows.entry(key.clone()).or_default();
            stored.0 = row.clone();
            for entry in entries {
                stored.1.remove(&entry.place);
                stored.1.extend(entry.text.clone().map(|text| (entry.place, text)));
            }
            Written::Yes
        };
        writes.iter().map(write).collect()
    }
}

impl Backend for MemoryStore {
    fn id(&self) -> u64 {
        self.lock().id
    }

    fn tables_version(&self) -> u32 {
        2
    }

    fn load<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>]) -> Pending<'a, Vec<Option<Row>>> {
        self.load_within(kind, keys, usize::MAX)
    }

    fn load_within<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>], bytes: usize) -> Pending<'a, Vec<Option<Row>>> {
        self.perform(move |memory| {
            let rows = memory.rows(kind);
            read_within(keys, bytes, bytes_of_row, |key| Ok(rows.get(key).map(|(row, _)| Row::clone(row))))
        })
    }

    fn load_entries<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>], bytes: usize) -> Pending<'a, Vec<Vec<Entry>>> {
        self.perform(move |memory| {
            let rows = memory.rows(kind);
            let entry = |(place, text): (&i64, &String)| Entry { place: *place, text: text.clone() };
            read_within(keys, bytes, bytes_of_entries, |key| {
                Ok(rows.get(key).into_iter().flat_map(|(_, entries)| entries).map(entry).collect())
            })
        })
    }

    fn commit<'a>(&'a self, kind: &'a str, changes: &'a [Change]) -> Pending<'a, Vec<bool>> {
        commit_alone(self, kind, changes)
    }

    fn commit_with_entries<'a>(&'a self, kind: &'a str, writes: &'a [Write]) -> Pending<'a, Vec<Written>> {
        self.perform(move |memory| {
            if memory.draw() >= memory.doubt {
                return Ok(memory.write(kind, writes));
            }
            if memory.draw() < 0.5 {
                // most are there at once
                let time = Instant::now() + MAX_COMMIT_DELAY.mul_f64(memory.draw().powi(4));
                memory.late.push((time, kind.to_owned(), writes.to_vec()));
            }
            Err(StoreError::new("the connection broke during a commit"))
        })
    }

    fn due<'a>(&'a self, kind: &'a str, after: Option<&'a DueRow>, most: usize) -> Pending<'a, DueRows> {
        self.perform(move |memory| {
            let now = memory.now();
            let due = |(key, (row, _)): (&Arc<str>, &RowWithEntries)| {
                Some(DueRow { due: row.due.filter(|due| *due <= now)?, key: key.to_string() })
            };
            let mut rows: Vec<DueRow> =
                memory.rows(kind).iter().filter_map(due).filter(|row| Some(row) > after).collect();
            rows.sort_unstable();
            rows.truncate(most);
            Ok(DueRows { now, rows })
        })
    }

    fn list_keys<'a>(&'a self, kind: &'a str, from: &'a str, most: usize) -> Pending<'a, Option<Vec<ListedKey>>> {
        self.perform(move |memory| {
            let rows = memory.rows(kind).range::<str, _>((Bound::Included(from), Bound::Unbounded)).take(most);
            Ok(Some(
                rows.map(|(key, (row, _))| ListedKey { key: key.to_string(), has_state: row.state.is_some() })
                    .collect(),
            ))
        })
    }

    fn purge<'a>(&'a self, kind: &'a str, most: usize) -> Pending<'a, usize> {
        self.perform(move |memory| {
            let now = memory.now();
            let mut count = 0;
            memory.rows(kind).retain(|_, (row, _)| {
                let is_purged = count < most && row.expires.is_some_and(|time| time <= now);
                count += usize::from(is_purged);
                !is_purged
            });
            Ok(count)
        })
    }
}
