//! Measures how the state machines of membership recover from the incidents of `chinwag simulate --incident`, at sizes at which whole
//! nodes do not fit in memory. Gossip is a model: each node passes its news to three random ones every 100 ms, and compares once a second.
//!
//! ```text
//! cargo run --release -p chinwag-protocol --example incidents -- [n] [seed] [incident]...
//! cargo run --release -p chinwag-protocol --example incidents -- 10000 1 half
//! ```

#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../tests/swim_world/mod.rs"]
mod swim_world;

use std::{
    error::Error,
    time::{Duration, Instant},
};

use swim_world::{INCIDENTS, go_through};

/// The time between two lines of progress.
const NOTES: Duration = Duration::from_secs(30);

fn main() -> Result<(), Box<dyn Error>> {
    let mut given = std::env::args().skip(1);
    let n: u32 = given.next().map_or(Ok(1_000), |text| text.parse())?;
    let seed: u64 = given.next().map_or(Ok(1), |text| text.parse())?;
    let chosen: Vec<String> = given.collect();
    if n < 4 || chosen.iter().any(|name| !INCIDENTS.contains(&name.as_str())) {
        return Err(format!("expected at least 4 nodes, a seed, and some of {}", INCIDENTS.join(", ")).into());
    }
    for incident in
        INCIDENTS.into_iter().filter(|incident| chosen.is_empty() || chosen.iter().any(|name| name == incident))
    {
        let (began, mut noted) = (Instant::now(), Instant::now());
        let recovery = go_through(incident, n, seed, |now| {
            if noted.elapsed() >= NOTES {
                noted = Instant::now();
                eprintln!("{incident}: {:.1} virtual seconds", now.as_secs_f64());
            }
        });
        println!(
            "{incident}, {n} nodes: right after {}, {} false removals, {:.1} pieces of news for each affected node; took {:.0} s",
            recovery
                .time
                .map_or_else(|| "more than a minute".to_owned(), |time| format!("{:.1} s", time.as_secs_f64())),
            recovery.false_removals,
            recovery.news,
            began.elapsed().as_secs_f64(),
        );
    }
    Ok(())
}
