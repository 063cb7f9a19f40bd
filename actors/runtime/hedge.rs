//! Tries several ways to the same end, so that one that hangs costs little time (Dean and Barroso, The Tail at Scale, 2013).

use std::time::Duration;

use futures_util::{StreamExt as _, stream::FuturesUnordered};

use super::clock::Clock;

/// When a further attempt begins beside those that are under way.
#[derive(Clone, Copy)]
pub(crate) struct HedgePolicy {
    /// The time after which the next attempt begins.
    pub pause: Duration,
    /// The most attempts that are under way at a time.
    pub at_once: usize,
}

/// Returns the first success, or else all errors. The next attempt begins when one has failed, or when the policy allows it.
pub(crate) async fn first_success<T, E, F: Future<Output = Result<T, E>>>(
    clock: Clock,
    policy: HedgePolicy,
    attempts: impl IntoIterator<Item = F>,
) -> Result<T, Vec<E>> {
    let mut attempts = attempts.into_iter();
    let mut under_way = FuturesUnordered::new();
    let mut errors = Vec::new();
    loop {
        let has_more = attempts.next().map(|attempt| under_way.push(attempt)).is_some();
        let has_room = has_more && under_way.len() < policy.at_once;
        tokio::select! {
            biased;
            ended = under_way.next() => match ended {
                Some(Ok(result)) => return Ok(result),
                Some(Err(why)) => errors.push(why),
                None => return Err(errors),
            },
            () = clock.sleep(policy.pause), if has_room => {}
        }
    }
}
