//! `chinwag stop` and `chinwag drain`: end a node, and wait until it has ended.

use std::{collections::BTreeMap, time::Duration};

use chinwag::{Call, ErrorKind, Gid, Value, protocol::value::Object};
use clap::Args;
use tokio::time::{Instant, sleep};

use super::last_copy;
use crate::{
    output::{escape::plain, listing::print_json, waiting::waiting},
    verbs::client::{Client, ConnectArgs, Failure, print},
};

/// How often the node is asked whether it still answers.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long a node may take beyond the timeout of the call: it drains within 8.5 s unless it states a longer time, and says
/// farewell.
const SHUTDOWN_TIME: Duration = Duration::from_secs(10);

/// The examples of `chinwag drain`.
pub(super) const DRAIN: &str = "Examples:
  chinwag drain --connect 10.0.0.2:8080 --secret-file town.key

Others send their messages elsewhere from then on, so that none is lost. The command returns once the node has ended, and lists \
what it could not hand over, which is a failure. A node that other machines reach takes this from them only with --remote-stop; otherwise send its process SIGTERM, which does the same.";

/// The examples of `chinwag stop`.
pub(super) const STOP: &str = "Examples:
  chinwag stop
  chinwag stop --connect 127.0.0.1:8081

The node answers the calls under way and says farewell. The command returns once it has ended. A node that other machines reach takes \
this from them only with --remote-stop; otherwise send its process SIGINT, which does the same.";

#[derive(Debug, Args)]
pub(crate) struct StopArgs {
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Debug, Args)]
pub(crate) struct DrainArgs {
    /// Refuse to end the last copy of shared values, and fail if the node could not hand over everything; this is the default
    #[arg(long)]
    strict: bool,
    /// End the node although it has the last copy of shared values, and succeed although it could not hand over everything
    #[arg(long, conflicts_with = "strict")]
    pub(super) force: bool,
    #[command(flatten)]
    pub(super) node: StopArgs,
}

/// How a node ends.
#[derive(Clone, Copy, Debug)]
pub(super) enum End {
    Drain { is_strict: bool },
    Stop,
}

pub(super) async fn run(args: StopArgs, end: End) -> Result<(), Failure> {
    let json = args.connect.json;
    let client = Client::new(args.connect)?;
    if let End::Drain { is_strict: true } = end {
        last_copy::check_end_of(&client).await?;
    }
    let (method, doing) = match end {
        End::Drain { .. } => ("drain", "drains"),
        End::Stop => ("stop", "stops"),
    };
    let _shown = waiting(format!("{} {doing}", client.node));
    let work = if let End::Drain { .. } = end { SHUTDOWN_TIME + delay(&client).await } else { Duration::ZERO };
    let until = Instant::now() + client.timeout + SHUTDOWN_TIME.max(work);
    let options = Value::Object(Object::from_iter([("wait", true)]));
    let call = Call::new(Gid::local(), "status", method, vec![options]);
    let answer = match client.try_call(call, client.timeout + work).await {
        Ok(answer) => answer.into_value(),
        Err(why) => return Err(client.failure(&why).await),
    };
    let kept = answer.get("notHandedOver").and_then(Value::as_object).into_iter().flat_map(Object::iter);
    let kept: BTreeMap<_, _> = kept.map(|(part, what)| (part.to_string(), what.as_str().unwrap_or_default())).collect();
    while !has_ended(&client).await {
        if Instant::now() >= until {
            return Err(Failure::Refused(format!(
                "{} {doing}, and has not ended yet. If it is mounted, its application must stop the server once `Node::stopped` returns",
                client.node
            )));
        }
        sleep(POLL_INTERVAL).await;
    }
    if json {
        if kept.is_empty() {
            print_json(&serde_json::json!({"ended": client.node.to_string()}))
        } else {
            print_json(&serde_json::json!({"ended": client.node.to_string(), "notHandedOver": kept}))
        }
    } else {
        let lines = kept.iter().map(|(part, what)| format!("\nnot handed over, {}: {}", plain(part), plain(what)));
        print(&format!("{} has ended{}", client.node, lines.collect::<String>()))
    }?;
    match end {
        End::Drain { is_strict: true } if !kept.is_empty() => {
            Err(Failure::Refused(format!("{} has not handed over everything", client.node)))
        }
        _ => Ok(()),
    }
}

/// Returns whether nothing listens at the node's address any more. A node that is stopping still answers, and a timeout shows nothing.
async fn has_ended(client: &Client) -> bool {
    let probe = Call::new(Gid::local(), "status", "get", vec!["sid".into()]);
    match client.try_call(probe, client.timeout).await {
        Ok(_) => false,
        Err(why) => why.kind == ErrorKind::Unreachable || why.is_missing_behind_proxy(),
    }
}

/// Returns how much longer than by default the node may take for its drain. If it does not say, the drain finds out why.
async fn delay(client: &Client) -> Duration {
    let asked =
        client.try_call(Call::new(Gid::local(), "status", "get", vec!["lifecycle".into()]), client.timeout).await;
    let lifecycle = asked.map(|answer| answer.into_value()).unwrap_or_default();
    let time = |name| Duration::from_millis(lifecycle.get(name).and_then(Value::as_f64).unwrap_or_default() as u64);
    time("drainDelay") + time("drainTimeout").saturating_sub(chinwag::Settings::default().drain_timeout)
}
