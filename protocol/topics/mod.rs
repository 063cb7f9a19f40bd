//! Topics and presence in one group.
//!
//! A node that uses topics has a *feed* to each member: numbered batches, which a [window](crate::window) paces. A feed carries the node's
//! *statements* (the topics that it subscribes to, and who is present on it), and its messages for the topics that the member has stated.
//!
//! ```text
//! A                                                    B
//! Open                                           ->    answers with the id of a new feed
//! Batch(Interest "room", Present "ada", Complete) ->   drops what A has stated in earlier feeds, and takes this
//! Batch(Interest "hall")                         ->    `subscribe` returns on A once every member has answered
//!                                                <-    Batch(Message "hall"), in B's own feed
//! answers that "hall" is full                    ->    `publish` waits on B, which asks again until there is room
//! ```
//!
//! Statements have one writer and end with their feed, so they need no tombstones, and a partition leaves no ghosts. A change costs one
//! item for each member, however many topics there are.
//!
//! # Gaps
//! Nobody waits for a silent member for longer than [`PATIENCE`]. Each way in which a message can then be missed has a [`Gap`]:
//!
//! | what happened | who notices |
//! |---|---|
//! | a publisher has learned of a subscription late | the publisher, if it has ever published on the topic |
//! | a publisher has dropped messages, because a member stalled, lost the feed, or takes gaps and has a thin line | the publisher |
//! | a publisher has left or is gone, perhaps with messages that it had not sent | the subscriber's node, if it has had a message of it on the topic |
//! | a publisher cannot reach a member, which reaches it | the publisher, in its answers |
//! | the subscriber's node has left the group | that node |
//! | a subscriber has taken nothing for the stall time, or lets nobody [wait](WhenSlow) | the subscriber's node |
//!
//! For the third, the first message on a topic to a member is [awaited](Topics::has_introduced). What remains is a publisher that ends
//! while it cannot reach a member that has never had its messages on the topic.
//!
//! # What is not here
//! Relays: a publisher sends to each subscribing node itself. History: a topic has no messages for later subscribers.

mod directory;
mod feed;
mod machine;
mod queue;
#[cfg(test)]
mod tests;
mod wire;

pub use self::{
    directory::{EntryId, MOST_STATED_BYTES, Presence},
    feed::{Failure, PATIENCE},
    machine::{
        ListedTopic, MOST_MESSAGE_BYTES, MOST_NAME_BYTES, MOST_STATE_BYTES, Sending, TopicAllowances, TopicFigures,
        Topics, TopicsConfig,
    },
    queue::{Delivery, Gap, SlowSubscriber, WhenSlow},
    wire::{Answer, Request},
};
