//! Whom a flow asks for missing rumors, and when it gives them up.

use std::{sync::Arc, time::Duration};

use super::{Context, Flow, Host, Input, Output, Reply};
use crate::{
    Chance,
    clock::HybridTime,
    rumor::{self, Gossip, Head, Position, Progress, StreamId, View},
};

const ME: u32 = 1;
const ORIGIN: u32 = 2;
const MEMBER: u32 = 3;
const MEMBERS: [u32; 3] = [ME, ORIGIN, MEMBER];
const TICK: Duration = Duration::from_millis(200);
const RETAINED_AGE: Duration = Duration::from_mins(10);

struct FlowNode {
    misses_another: bool,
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

impl Host<u32, ()> for FlowNode {
    fn is_member(&self, _: u32) -> bool {
        true
    }

    fn is_ready(&self) -> bool {
        true
    }

    fn own_progress(&self) -> Progress {
        Progress::Reached
    }

    fn stall_time(&self) -> Duration {
        RETAINED_AGE
    }

    fn has_left(&self, _: u32) -> bool {
        false
    }

    fn misses_another(&self, _: u32, _: Duration) -> bool {
        self.misses_another
    }

    fn private_edit(&self) -> HybridTime {
        HybridTime::ZERO
    }

    fn is_abandoned(&self, (): &()) -> bool {
        false
    }
}

/// How a search ends.
#[derive(Debug, PartialEq, Eq)]
enum End {
    Fetch { holder: u32 },
    Gap { missed: u64 },
}

/// Lets a member hear of three rumors that it lacks. Returns how its search ends, when, and whom it has asked.
fn search(host: &FlowNode, of_origin: &Reply, of_member: &Reply) -> (End, Duration, Vec<u32>) {
    let mut gossip = Gossip::<u32, &str>::new(ME, Arc::default());
    let position = Position { sequence: 3, stamp: HybridTime::new(1), messages: 3, ..Position::default() };
    gossip
        .take_heads(host, &[Head { stream: StreamId { origin: ORIGIN, token: 1 }, service: "desk".into(), position }]);
    let mut flow = Flow::default();
    let mut asked = Vec::new();
    for now in (0..4_000).map(|ticks| TICK * ticks) {
        let mut out = Vec::new();
        gossip.deliver(&mut rumor::Context { now, view: host, fanout: 1, chance: &mut Chance::new(1) }, &mut out);
        if let [rumor::Output::Gap(gap)] = &out[..] {
            assert_eq!((gap.origin, &*gap.service), (ORIGIN, "desk"));
            return (End::Gap { missed: gap.missed }, now, asked);
        }
        let context = &mut Context { now, gossip: &mut gossip, host };
        flow.handle(context, Input::Timer);
        while let Some(output) = flow.poll(context) {
            match output {
                Output::Ask { to, question } => {
                    if !asked.contains(&to) {
                        asked.push(to);
                    }
                    let reply = if to == ORIGIN { of_origin } else { of_member };
                    flow.handle(context, Input::Answered { from: to, question, reply: reply.clone() });
                }
                Output::Fetch { holder, .. } => return (End::Fetch { holder }, now, asked),
                _ => {}
            }
        }
    }
    panic!("the search does not end");
}

fn holds_none(is_sending: bool) -> Reply {
    Reply::Holds { sequences: Vec::new(), is_sending }
}

#[test]
fn a_member_asks_the_origin_first_and_then_its_peers() {
    let host = FlowNode { misses_another: false };
    let holds_some = Reply::Holds { sequences: vec![1..=1, 3..=3], is_sending: false };
    let (end, _, asked) = search(&host, &holds_some, &holds_some);
    assert_eq!((end, asked), (End::Fetch { holder: ORIGIN }, vec![ORIGIN]));
    let (end, _, asked) = search(&host, &Reply::Unable, &holds_some);
    assert_eq!((end, asked), (End::Fetch { holder: MEMBER }, vec![ORIGIN, MEMBER]));
}

#[test]
fn rumors_that_everybody_has_dropped_are_a_gap_within_seconds() {
    for (misses_another, of_member) in [(false, holds_none(false)), (true, Reply::Silent)] {
        let (end, at, asked) = search(&FlowNode { misses_another }, &holds_none(true), &of_member);
        assert_eq!((end, asked), (End::Gap { missed: 3 }, vec![ORIGIN, MEMBER]));
        assert!(at < Duration::from_secs(3), "{at:?}");
    }
}

#[test]
fn a_node_that_may_hold_the_rumors_is_awaited_for_as_long_as_they_are_retained() {
    for (misses_another, of_origin, of_member) in [
        (false, Reply::Silent, holds_none(false)),
        (false, Reply::Unable, Reply::Silent),
        (true, Reply::Unable, holds_none(false)),
    ] {
        let (end, at, _) = search(&FlowNode { misses_another }, &of_origin, &of_member);
        assert_eq!(end, End::Gap { missed: 3 });
        assert!((RETAINED_AGE..RETAINED_AGE + Duration::from_secs(5)).contains(&at), "{at:?}");
    }
}
