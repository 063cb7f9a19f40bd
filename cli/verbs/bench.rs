//! `chinwag bench`: how many calls a node answers, and how fast.

use std::{cell::RefCell, time::Duration};

use chinwag::{Call, Gid, NodeAddr};
use clap::Args;
use futures_util::future::join_all;
use tokio::time::Instant;

use crate::{
    options::values,
    output::{
        listing::{Listing, Tone, millis, print_json},
        waiting::waiting,
    },
    system::{
        ending::{note, print_error},
        profile,
    },
    verbs::{
        call::arguments,
        client::{Client, ConnectArgs, Failure, named},
    },
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag bench 127.0.0.1:8080
  chinwag bench 127.0.0.1:8080 --in-flight 1 --for 10s
  chinwag bench 127.0.0.1:8080 inventory total --group shop

This program runs on one processor, and can be slower than the node.")]
pub(crate) struct BenchArgs {
    /// Node to call, as with --connect
    #[arg(value_name = "HOST:PORT", value_parser = values::address)]
    node: Option<NodeAddr>,
    /// Service to call
    #[arg(default_value = "status")]
    service: String,
    /// Method
    #[arg(default_value = "get")]
    method: String,
    /// Arguments, as for `chinwag call`; `sid` for the default method
    #[arg(allow_negative_numbers = true)]
    args: Vec<String>,
    /// Call the service of this group
    #[arg(long, value_name = "GID", default_value = "local")]
    group: Gid,
    /// Calls under way at a time
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=1024))]
    in_flight: u16,
    /// How long to call
    #[arg(long = "for", value_name = "TIME", default_value = "5s", value_parser = values::TIME)]
    duration: Duration,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// What the calls have shown.
#[derive(Default)]
struct Measured {
    /// The times of the calls that were answered, in microseconds.
    micros: Vec<u32>,
    errors: usize,
    last_error: Option<String>,
}

pub(super) async fn run(args: BenchArgs) -> Result<(), Failure> {
    let BenchArgs { node, service, method, args, group, in_flight, duration, mut connect } = args;
    let json = connect.json;
    connect.connect = node.unwrap_or(connect.connect);
    let client = Client::new(connect)?;
    let mut message = arguments(&args)?;
    if message.is_empty() && service == "status" {
        message.push("sid".into());
    }
    let call = Call::new(group, service, method, message);
    // this says what is wrong with the call, if anything is
    client.call(call.clone()).await?;
    let shown = waiting(format!("calling {call} on {}", client.node));
    let measured = RefCell::new(Measured::default());
    let began = Instant::now();
    let calling = (0..in_flight).map(|_| async {
        while began.elapsed() < duration {
            let asked = Instant::now();
            let answer = client.try_call(call.clone(), client.timeout).await;
            let mut measured = measured.borrow_mut();
            match answer {
                Ok(_) => measured.micros.push(u32::try_from(asked.elapsed().as_micros()).unwrap_or(u32::MAX)),
                Err(why) => {
                    measured.errors += 1;
                    measured.last_error = Some(named(&why));
                }
            }
        }
    });
    join_all(calling).await;
    let took = began.elapsed().as_secs_f64();
    drop(shown);
    let Measured { mut micros, errors, last_error } = measured.into_inner();
    micros.sort_unstable();
    let at = |share: f64| {
        let place = (micros.len() as f64 * share) as usize;
        micros.get(place.min(micros.len().saturating_sub(1))).map_or(0.0, |micros| f64::from(*micros) / 1_000.0)
    };
    let rate = micros.len() as f64 / took;
    let times = [0.5, 0.9, 0.99, 1.0].map(at);
    let [median, p90, p99, most] = times;
    if json {
        print_json(&serde_json::json!({"calls": micros.len(), "errors": errors, "seconds": took, "rate": rate,
            "median": median, "p90": p90, "p99": p99, "most": most}))?;
    } else {
        let mut listing =
            Listing::new(&[("CALLS/S", 0), ("MEDIAN", 0), ("90%", 1), ("99%", 0), ("LONGEST", 2), ("ERRORS", 0)]);
        let tone = if errors > 0 { Tone::Error } else { Tone::Plain };
        let [median, p90, p99, most] = times.map(millis);
        listing.row(tone, [format!("{rate:.0}"), median, p90, p99, most, errors.to_string()]);
        listing.print()?;
        if let Some(caveat) = profile::CAVEAT {
            note(&caveat);
        }
    }
    let Some(why) = last_error else { return Ok(()) };
    print_error(&format!("{errors} calls failed, the last one with {why}"));
    Err(Failure::Printed)
}
