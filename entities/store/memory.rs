//! [`MemoryStore`]: a store for tests and for the simulator.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use chinwag::protocol::routing::{STEP, mix};
use tokio::time::{Instant, sleep};

use super::backend::{Backend, Change, DueRow, DueRows, Pending, Row, StoreError};

/// The time of the store when it is created: the beginning of 2030.
const BEGINNING: i64 = 1_893_456_000_000;

/// How late a commit can still take effect after it has failed.
const LATEST: Duration = Duration::from_secs(2);

/// A store in memory that can be slow and can fail. It takes its time from tokio, and its chance from a seed. Clones share the rows.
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
    kinds: BTreeMap<String, BTreeMap<Arc<str>, Arc<Row>>>,
    /// The commits that have failed and still take effect.
    late: Vec<(Instant, String, Vec<Change>)>,
}

impl MemoryStore {
    /// Creates an empty store that answers at once. Stores with different seeds count as different stores.
    pub fn new(seed: u64) -> MemoryStore {
        let (ahead, latency, kinds, late) = Default::default();
        let (id, created) = (mix(seed), Instant::now());
        MemoryStore(Arc::new(Mutex::new(Memory {
            id,
            chance: id,
            created,
            ahead,
            latency,
            is_away: false,
            doubt: 0.0,
            kinds,
            late,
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
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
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

    fn rows(&mut self, kind: &str) -> &mut BTreeMap<Arc<str>, Arc<Row>> {
        self.kinds.entry(kind.to_owned()).or_default()
    }

    fn with_late_commits(&mut self) -> &mut Memory {
        let landed: Vec<_> = self.late.extract_if(.., |(time, ..)| *time <= Instant::now()).collect();
        landed.iter().for_each(|(_, kind, changes)| drop(self.write(kind, changes)));
        self
    }

    fn write(&mut self, kind: &str, changes: &[Change]) -> Vec<bool> {
        let rows = self.rows(kind);
        let write = |Change { key, expected, row }: &Change| {
            let is_expected = rows.get(key).map(|row| row.token) == *expected;
            rows.extend(is_expected.then(|| (key.clone(), row.clone())));
            is_expected
        };
        changes.iter().map(write).collect()
    }
}

impl Backend for MemoryStore {
    fn id(&self) -> u64 {
        self.lock().id
    }

    fn load<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>]) -> Pending<'a, Vec<Option<Row>>> {
        self.perform(move |memory| {
            let rows = memory.rows(kind);
            Ok(keys.iter().map(|key| rows.get(key).map(|row| Row::clone(row))).collect())
        })
    }

    fn commit<'a>(&'a self, kind: &'a str, changes: &'a [Change]) -> Pending<'a, Vec<bool>> {
        self.perform(move |memory| {
            if memory.draw() >= memory.doubt {
                return Ok(memory.write(kind, changes));
            }
            if memory.draw() < 0.5 {
                // most are there at once
                let time = Instant::now() + LATEST.mul_f64(memory.draw().powi(4));
                memory.late.push((time, kind.to_owned(), changes.to_vec()));
            }
            Err(StoreError::new("the connection broke during a commit"))
        })
    }

    fn due<'a>(&'a self, kind: &'a str, after: Option<&'a DueRow>, most: usize) -> Pending<'a, DueRows> {
        self.perform(move |memory| {
            let now = memory.now();
            let due = |(key, row): (&Arc<str>, &Arc<Row>)| {
                Some(DueRow { due: row.due.filter(|due| *due <= now)?, key: key.to_string() })
            };
            let mut rows: Vec<DueRow> =
                memory.rows(kind).iter().filter_map(due).filter(|row| Some(row) > after).collect();
            rows.sort_unstable();
            rows.truncate(most);
            Ok(DueRows { now, rows })
        })
    }

    fn purge<'a>(&'a self, kind: &'a str, most: usize) -> Pending<'a, usize> {
        self.perform(move |memory| {
            let (now, mut count) = (memory.now(), 0);
            memory.rows(kind).retain(|_, row| {
                let is_purged = count < most && row.expires.is_some_and(|time| time <= now);
                count += usize::from(is_purged);
                !is_purged
            });
            Ok(count)
        })
    }
}
