use std::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::{
    call::{Call, CallContext, ErrorKind, MAX_DEPTH, Rights},
    identity::Gid,
};

const MINUTE: Duration = Duration::from_mins(1);
const NOW: Duration = Duration::ZERO;

fn parcel(actor: &str, length: usize, fill: u8) -> Parcel {
    Parcel {
        call: Call::new(Gid::local(), actor, "take", Vec::new()),
        body: vec![fill; length].into(),
        is_packed: true,
    }
}

/// Moves all that a caller has sent to a node that reads `longest` bytes.
fn requests<T>(caller: &mut CallerEnd<T>, longest: usize) -> Vec<Request> {
    let (mut node, mut requests) = (Frames::new(longest), Vec::new());
    while let Some(batch) = caller.frames.next_batch() {
        assert!(batch.len() <= BATCH);
        node.receive(batch);
        while let Some(message) = node.next_message().unwrap() {
            requests.push(read_request(&message, MINUTE).unwrap());
        }
    }
    assert_eq!((caller.frames.unsent(), node.unfinished()), (0, 0));
    requests
}

fn parcels(requests: Vec<Request>) -> Vec<Parcel> {
    let parcel = |request| if let Request::Call(_, parcel) = request { parcel.ok() } else { None };
    requests.into_iter().filter_map(parcel).collect()
}

proptest! {
    #![proptest_config(crate::properties::seeded(48))]

    #[test]
    fn each_lane_keeps_its_order_at_any_size(sent in prop::collection::vec((0..7_u8, prop_oneof![0..200_usize, 60_000..300_000_usize]), 0..24)) {
        let mut caller = CallerEnd::new(NOW, 0);
        let sent: Vec<Parcel> = (0..).zip(sent).map(|(fill, (actor, length))| parcel(&actor.to_string(), length, fill)).collect();
        for parcel in &sent {
            caller.call(NOW, Some(Lane::of(&parcel.call.service)), parcel.clone(), ());
        }
        let by_actor = |mut parcels: Vec<Parcel>| {
            parcels.sort_by_key(|parcel| parcel.call.service.clone());
            parcels.into_iter().map(|parcel| (parcel.call.service, parcel.body)).collect::<Vec<_>>()
        };
        prop_assert!(by_actor(parcels(requests(&mut caller, 1 << 20))) == by_actor(sent));
    }
}

#[test]
fn a_small_message_passes_large_ones_for_other_actors() {
    let mut caller = CallerEnd::new(NOW, 0);
    for (actor, length) in
        ["a", "b", "c", "d", "e", "f"].map(|actor| (actor, 1 << 20)).into_iter().chain([("small", 1)])
    {
        caller.call(NOW, Some(Lane::of(actor)), parcel(actor, length, 0), ());
    }
    assert_eq!(parcels(requests(&mut caller, 2 << 20))[0].call.service, "small");
}

#[test]
fn calls_that_are_ready_together_make_one_batch() {
    for count in [1, 400] {
        let mut caller = CallerEnd::new(NOW, 0);
        (0..count).for_each(|_| caller.call(NOW, None, parcel("a", 100, 0), ()));
        assert!(caller.frames.next_batch().is_some() && caller.frames.next_batch().is_none());
    }
}

#[test]
fn a_call_arrives_with_its_context_within_the_rules_of_http() {
    let sent = |change: fn(&mut CallContext)| {
        let (mut caller, mut parcel) = (CallerEnd::new(NOW, 0), parcel("métier", 1, 0));
        change(&mut parcel.call.context);
        caller.call(NOW, None, parcel, ());
        let Some(Request::Call(_, parcel)) = requests(&mut caller, 10).pop() else { panic!("no call") };
        parcel.map(|parcel| parcel.call.context)
    };
    let context =
        sent(|context| (context.depth, context.rights, context.request) = (3, Rights::READ, Some("a-7".into())))
            .unwrap();
    assert_eq!(
        (context.depth, context.rights, context.request, context.outside),
        (3, Rights::READ, Some("a-7".into()), true)
    );
    assert_eq!(sent(|context| context.depth = MAX_DEPTH + 1).unwrap_err().kind, ErrorKind::TooDeep);
    assert_eq!(sent(|context| context.time_left = 2 * MINUTE).unwrap().time_left, MINUTE);
}

#[test]
fn a_message_that_is_too_long_is_refused_alone() {
    let mut caller = CallerEnd::new(NOW, 0);
    for length in [500_000, 1] {
        caller.call(NOW, Some(Lane::of("a")), parcel("a", length, 0), ());
    }
    std::assert_matches!(requests(&mut caller, 100_000)[..], [Request::Call(1, Err(_)), Request::Call(2, Ok(_))]);
}

#[test]
fn calls_that_end_leave_nothing_queued_for_a_peer_that_does_not_read() {
    let mut caller = CallerEnd::new(NOW, 0);
    (0..100).for_each(|_| caller.call(NOW, Some(Lane::of("a")), parcel("a", 100_000, 0), ()));
    assert_eq!(caller.sweep(MINUTE, |()| false).len(), 100);
    assert_eq!(requests(&mut caller, 0), [Request::Ping(0)]);
}

#[test]
fn a_silent_link_is_pinged_doubted_and_retired_and_an_unused_one_is_over() {
    let (mut caller, seconds) = (CallerEnd::new(NOW, 10), Duration::from_secs);
    let mut long = parcel("a", 1, 0);
    long.call.context.time_left = MINUTE;
    caller.call(NOW, None, long, 7);
    assert!(caller.sweep(seconds(1), |_| false).is_empty());
    assert_eq!(requests(&mut caller, 10).last(), Some(&Request::Ping(0)));
    assert_eq!(
        [1, 3, 11].map(|time| caller.health(seconds(time), MINUTE)),
        [Health::Good, Health::Doubted, Health::Retired]
    );
    let (mut node, mut answered) = (Frames::new(0), None);
    write_answer(&mut node, 1, Ok(Bytes::from_static(b"yes")));
    caller
        .receive(seconds(11), node.next_batch().unwrap(), |caller, answer| answered = Some((caller, answer)))
        .unwrap();
    assert_eq!(answered, Some((7, Ok(Bytes::from_static(b"yes")))));
    assert_eq!([59, 60].map(|time| caller.health(seconds(time), MINUTE)), [Health::Good, Health::Over]);
}

#[test]
fn a_stale_link_has_longer_for_its_ping_on_a_busy_machine_and_with_a_slow_peer() {
    let ms = Duration::from_millis;
    let lasts = |opening, late| {
        let mut caller = CallerEnd::<()>::new(NOW, 10);
        caller.opened(ms(opening), Succession { caller: 1, number: 1 });
        caller.admits(MINUTE, true);
        caller.note_late(ms(late));
        (0..).step_by(50).find(|after| caller.health(MINUTE + ms(*after), Duration::MAX) == Health::Over).unwrap()
    };
    assert_eq!([lasts(1, 2), lasts(1, 102), lasts(1_500, 2), lasts(1, 60_000)], [250, 1_850, 4_000, 10_250]);
}
