//! Prints keys that come in pages: those of entities, and those that run.

use chinwag::Value;
use clap::Args;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::json;

use super::following;
use crate::{
    output::escape::OneLine,
    verbs::client::{Failure, write},
};

#[derive(Debug, Args)]
pub(super) struct RangeArgs {
    /// Print only the keys that begin with this text
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
    /// Begin after this key
    #[arg(long, value_name = "KEY")]
    after: Option<String>,
    /// Exit after this many keys
    #[arg(long, value_name = "N")]
    count: Option<usize>,
}

#[derive(Deserialize)]
pub(super) struct Page {
    keys: Vec<String>,
    next: Option<String>,
}

pub(super) fn read<T: DeserializeOwned>(answer: Value) -> Result<T, Failure> {
    answer.deserialize().map_err(|why| Failure::Refused(format!("the answer of the host cannot be read: {why}")))
}

/// Prints one key on each line. `ask` gets the message for each page.
pub(super) async fn print_keys(
    RangeArgs { prefix, mut after, count }: RangeArgs,
    is_json: bool,
    ask: impl AsyncFn(serde_json::Value) -> Result<Page, Failure>,
) -> Result<(), Failure> {
    let prefix = prefix.unwrap_or_default();
    let mut left = count.unwrap_or(usize::MAX);
    let line = |key: &String| {
        if is_json { following::json(Some(&key.as_str().into())) + "\n" } else { format!("{}\n", OneLine(key)) }
    };
    loop {
        let Page { keys, next } = ask(json!({"prefix": prefix, "after": after})).await?;
        write(&keys.iter().take(left).map(line).collect::<String>())?;
        after = next;
        left = left.saturating_sub(keys.len());
        if after.is_none() || left == 0 {
            return Ok(());
        }
    }
}
