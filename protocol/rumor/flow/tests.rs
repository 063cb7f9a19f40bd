//! What a flow makes of the positions that a witness claims.

use std::{sync::Arc, time::Duration};

use super::{Context, Flow, Host, Input, Output, Position, Question, Reply};
use crate::rumor::{Gossip, Id, Place, Progress, View};

const ME: u32 = 1;
const ORIGIN: u32 = 2;
const MEMBERS: [u32; 3] = [ME, ORIGIN, 3];
const HOUR: Duration = Duration::from_hours(1);

struct FlowNode {
    has_origin_failed: bool,
    has_membership: bool,
}

impl View<u32> for FlowNode {
    fn len(&self) -> usize {
        MEMBERS.len()
    }

    fn peer(&self, place: usize) -> u32 {
        MEMBERS[place]
    }

    fn around(&self, peer: u32) -> Option<[u32; 2]> {
        MEMBERS.around(peer)
    }
}

impl Host<u32, u64, ()> for FlowNode {
    fn is_member(&self, _: u32) -> bool {
        true
    }

    fn is_stopping(&self) -> bool {
        false
    }

    fn has_room_for(&self, _: u32) -> bool {
        true
    }

    fn own_progress(&self) -> Progress {
        Progress::Reached
    }

    fn stall_time(&self) -> Duration {
        HOUR
    }

    fn has_ended(&self, _: u32, _: u64) -> bool {
        self.has_origin_failed
    }

    fn detects_failures(&self) -> bool {
        self.has_membership
    }

    fn misses_another(&self, _: u32, _: Duration) -> bool {
        false
    }

    fn promise(&self, _: &mut u64) {}

    fn is_abandoned(&self, (): &()) -> bool {
        false
    }
}

/// Returns the answer that the origin has sent so many rumors an hour ago.
fn has_sent(count: u64) -> Reply<u32> {
    let position = Position { origin: ORIGIN, place: Place { life: 1, previous: count, number: count }, age: HOUR };
    Reply::Positions { life: 1, positions: Vec::from_iter((count > 0).then_some(position)) }
}

/// Witnesses claim a thousand rumors, and the origin answers so. Later, its rumor with the sequence `next` arrives. Returns what the
/// member does.
fn after_a_claim(host: &FlowNode, of_origin: &Reply<u32>, next: u64) -> Vec<String> {
    let mut gossip = Gossip::<u32, &str>::new(ME, 1, Arc::default());
    let mut flow = Flow::default();
    let mut done = Vec::new();
    let id = Id::Numbered { origin: ORIGIN, incarnation: 1, sequence: next };
    let place = Some(Place { life: 1, previous: next - 1, number: next - 1 });
    let arrived = Input::Arrived { id, place, replayed: 0, messages: 1, bytes: 0, is_news: false, rumor: next };
    let inputs = [Input::Returned].into_iter().chain((0..30).map(|_| Input::Timer)).chain([arrived]);
    for (second, input) in (0..).zip(inputs) {
        let now = 2 * HOUR + Duration::from_secs(second);
        let context = &mut Context { now, gossip: &mut gossip, host };
        let mut first = flow.handle(context, input);
        while let Some(output) = first.take().or_else(|| flow.poll(context)) {
            match output {
                Output::Ask { to, question } => {
                    let reply = if question == Question::OwnPosition { of_origin.clone() } else { has_sent(1_000) };
                    first = flow.handle(context, Input::Answered { from: to, question, asked: now, reply });
                }
                Output::Seek(_) => done.push("pull".to_owned()),
                Output::Gap { missed, .. } => done.push(format!("gap of {missed}")),
                Output::Perform(rumor) => done.push(format!("perform {rumor}")),
                _ => {}
            }
        }
    }
    done.dedup();
    done
}

#[test]
fn only_a_living_origin_says_how_far_it_has_come() {
    let host = FlowNode { has_origin_failed: false, has_membership: true };
    assert_eq!(after_a_claim(&host, &has_sent(3), 4), ["pull", "gap of 3", "perform 4"]);
    assert_eq!(after_a_claim(&host, &has_sent(0), 1), ["perform 1"]);
    assert_eq!(after_a_claim(&host, &Reply::Silent, 1), ["perform 1"]);
}

#[test]
fn a_lie_does_not_silence_an_origin_that_was_taken_for_dead() {
    let host = FlowNode { has_origin_failed: true, has_membership: true };
    assert_eq!(after_a_claim(&host, &Reply::Silent, 1), ["pull", "gap of 1000", "perform 1"]);
}

#[test]
fn without_membership_an_expired_claim_counts_only_if_its_origin_is_silent() {
    let host = FlowNode { has_origin_failed: false, has_membership: false };
    assert_eq!(after_a_claim(&host, &has_sent(0), 1), ["perform 1"]);
    assert_eq!(after_a_claim(&host, &Reply::Silent, 1), ["pull", "gap of 1000", "perform 1"]);
}
