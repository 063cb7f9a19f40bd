//! How a node ends once it has been told to stop. Its own server, an application's server and the simulator all run this.
//!
//! ```text
//! refuse further calls
//! hand over, and say farewell    the server is still open, because peers that hear the farewell may ask for rumors that they lack
//! close the server
//! let the calls under way finish
//! save the state
//! ```

use std::time::Duration;

use chinwag_protocol::lifecycle::{FAREWELL_TIME, STOP_TIME};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::NodeHandle;
use crate::runtime::work::Work;

/// How long a node that stops takes at most to say farewell and to let the calls under way finish.
pub const CALLS_TIME: Duration = Duration::from_millis(1_500);

/// How long it takes at most to save its state. It waits up to six seconds for the rumors that it performs.
const SAVING_TIME: Duration = Duration::from_millis(6_500);

/// How long it takes at most in all.
pub const ENDING_TIME: Duration = CALLS_TIME.saturating_add(SAVING_TIME);

/// How long the server gets to write the last answers once its calls have finished.
const FLUSH_TIME: Duration = Duration::from_millis(20);

/// What takes the calls of a node from outside.
pub trait Server {
    /// Refuses every further request, also those of gossip and membership.
    fn close(&self) -> impl Future<Output = ()>;

    /// Returns the count of the calls that have no answer yet.
    fn calls(&self) -> &Work;

    /// Ends what is still open, because the calls have had their time.
    fn abandon_calls(&self) {}
}

impl NodeHandle {
    /// Takes the steps from a stop to the end of the process. Returns false if the node had no actors left that could say farewell.
    pub async fn wind_down(&self, server: &impl Server) -> bool {
        self.refuse_calls();
        // a drain that has used all its time leaves only that of the farewell
        let end_of_calls = Instant::now() + CALLS_TIME.min(self.time_to_drain() + FAREWELL_TIME + FLUSH_TIME);
        let has_left = timeout(STOP_TIME + FAREWELL_TIME, self.farewell()).await.unwrap_or(true);
        server.close().await;
        let answered = async {
            server.calls().until_idle().await;
            sleep(FLUSH_TIME).await;
        };
        let _ = timeout_at(end_of_calls, answered).await;
        server.abandon_calls();
        let _ = timeout(SAVING_TIME, self.finish_saving()).await;
        has_left
    }
}
