//! Keys that stop or move while many messages wait for them.

use super::*;

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_drain_moves_a_busy_key_and_its_messages_follow_it() {
    // the slower keys need longer than a drain without progress has, and than a message waits for an instance
    for (line_time, lines) in [(2, 8_000), (40, 1_500), (300, 800)] {
        run(cluster(1), moving_rooms, async |net, journal| {
            let room = room(&net, 0, "a");
            room.send(Order::Slow(line_time * MILLISECOND)).await.unwrap();
            let host = journal.hosts_of(&net, "a")[0];
            let node = net.node(host);
            for number in 0..lines {
                room.do_send(Say(0, number)).unwrap();
            }
            let call = room.with_deadline(400 * SECOND).send(Say(0, lines));
            net.advance(SECOND).await;
            net.drain(host);
            assert!(net.until_ended(host, 200 * SECOND).await);
            assert_eq!(node.not_handed_over(), BTreeMap::new());
            assert!(journal.lines_of("a", 0).len() < lines as usize, "the old host has run all");
            assert_eq!(call.await, Ok(lines + 1));
            assert_all_lines(&journal, &["a".to_owned()], 0, lines + 1);
            assert_eq!(losses(&net, 0).await, 0);
        });
    }
}

#[test]
fn a_drain_ends_at_its_longest_time_although_a_key_makes_progress() {
    let mut settings = Settings::default();
    settings.longest_drain = 12 * SECOND;
    run(cluster(1).settings(settings), moving_rooms, async |net, journal| {
        let room = room(&net, 0, "a");
        room.send(Order::Slow(SECOND)).await.unwrap();
        let host = journal.hosts_of(&net, "a")[0];
        let node = net.node(host);
        for number in 0..100 {
            room.do_send(Say(0, number)).unwrap();
        }
        net.advance(SECOND).await;
        let began = net.now();
        net.drain(host);
        assert!(net.until_ended(host, 60 * SECOND).await);
        assert_eq!((net.now() - began).as_secs(), 12);
        assert!(node.not_handed_over().contains_key("keys.all.rooms"));
    });
}

#[test]
fn a_key_that_stops_itself_with_a_long_backlog_leaves_all_of_it_to_the_next_instance() {
    run(cluster(1), rooms, async |net, journal| {
        let room = room(&net, 0, "a");
        room.do_send(Order::StopAfter(SECOND)).unwrap();
        for number in 0..5_000 {
            room.do_send(Say(0, number)).unwrap();
        }
        assert!(net.until(10 * SECOND, |_| journal.lines_of("a", 0).len() == 5_000).await);
        assert_all_lines(&journal, &["a".to_owned()], 0, 5_000);
    });
}

#[test]
fn messages_by_if_running_that_wait_for_a_key_which_stops_start_nothing() {
    run(cluster(1), rooms, async |net, journal| {
        let room = room(&net, 0, "a");
        room.send(Order::StopAfter(SECOND)).await.unwrap();
        let host = journal.hosts_of(&net, "a")[0];
        room.if_running().do_send(Say(0, 0)).unwrap();
        let why = room.if_running().send(Say(0, 1)).await.unwrap_err();
        assert_eq!((why.performed(), why.kind), (Performed::No, ErrorKind::NoOffer));
        net.advance(SECOND).await;
        assert_eq!(losses(&net, host).await, 1);
        assert_eq!(journal.lock().starts, 1);
    });
}

#[test]
fn a_message_by_if_running_reaches_the_next_instance_only_behind_one_that_starts_it() {
    run(cluster(1), rooms, async |net, journal| {
        let room = room(&net, 0, "a");
        room.send(Order::StopAfter(SECOND)).await.unwrap();
        let before = room.if_running().send(Say(0, 0));
        room.do_send(Say(0, 1)).unwrap();
        let behind = room.if_running().send(Say(0, 2));
        assert_eq!(before.await.map_err(|why| why.kind), Err(ErrorKind::NoOffer));
        assert_eq!(behind.await, Ok(2));
        assert_eq!(journal.lines_of("a", 0), [1, 2]);
    });
}

#[test]
fn a_call_by_if_running_whose_caller_has_given_up_starts_nothing() {
    run(cluster(1), rooms, async |net, journal| {
        let room = room(&net, 0, "a");
        room.send(Order::StopAfter(SECOND)).await.unwrap();
        let awaited = room.if_running().send(Say(0, 0));
        assert!(room.if_running().with_deadline(SECOND / 4).send(Say(0, 1)).await.is_err());
        assert_eq!(awaited.await.map_err(|why| why.kind), Err(ErrorKind::NoOffer));
        net.advance(SECOND).await;
        assert_eq!(journal.lock().starts, 1);
    });
}
