//! Paces the calls that the crate makes in the background, so that they leave room for those of the application.

use std::{pin::pin, time::Duration};

use tokio::{sync::Semaphore, time::timeout};

/// After how long a call lets the next one begin, although it has no answer yet. A guess.
const TURN: Duration = Duration::from_millis(100);

/// Begins a call once it has one of the turns. A slow call gives its turn back, and goes on.
pub(crate) async fn in_turn<T>(turns: &Semaphore, call: impl Future<Output = T>) -> T {
    let turn = turns.acquire().await;
    let mut call = pin!(call);
    if let Ok(answer) = timeout(TURN, &mut call).await {
        return answer;
    }
    drop(turn);
    call.await
}
