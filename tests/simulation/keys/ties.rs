//! Ties between rooms and sessions, and what a drain tells sessions.

use chinwag::Offer;

use super::*;

#[test]
fn a_tie_keeps_a_key_from_idling_and_breaks_at_both_ends() {
    run(
        cluster(1),
        |node, journal| rooms(node, journal).idle_after(SECOND),
        async |net, journal| {
            let (_, dropped) = Session::join(&net, 0, "a", SECOND).await;
            let (session, frozen) = Session::join(&net, 0, "a", SECOND).await;
            let host = journal.hosts_of(&net, "a")[0];
            let own = room(&net, host, "a");
            net.advance(60 * SECOND).await;
            drop(dropped);
            net.advance(SECOND / 2).await;
            assert_eq!(own.send(Order::Count).await, Ok(1));
            net.pause(0);
            assert!(net.until(15 * SECOND, |net| journal.hosts_of(net, "a").is_empty()).await);
            net.resume(0);
            assert!(net.until(15 * SECOND, |_| frozen.is_broken()).await);
            assert_eq!(session.room.send(Order::Count).await, Ok(0));
        },
    );
}

/// Ties a new session to a room, and lets the two ends meet.
async fn tie_to(net: &Net, key: &str) -> (RemoteAddr<Room>, Tie) {
    let (session, tie) = Session::join(net, 0, key, SECOND).await;
    net.advance(SECOND).await;
    (session.room, tie)
}

/// Says so many lines, and drops the tie at once.
fn say_and_leave(room: &RemoteAddr<Room>, lines: u32, tie: Tie) {
    for number in 0..lines {
        room.do_send(Say(0, number)).unwrap();
    }
    drop(tie);
}

async fn lines_at_leaving(net: &Net, journal: &Journal, key: &str, within: Duration) -> Option<usize> {
    let lines = || journal.lock().lines_at_leaving.get(key).copied();
    net.until(within, |_| lines().is_some()).await;
    lines()
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_tie_breaks_after_the_last_lines_of_its_session_however_slow_the_room_is() {
    run(cluster(1), rooms, async |net, journal| {
        for (key, line_time, lines) in [("one", 0, 1), ("many", 0, 3_000), ("slow", 5, 3_000)] {
            let (room, tie) = tie_to(&net, key).await;
            room.send(Order::Slow(line_time * MILLISECOND)).await.unwrap();
            say_and_leave(&room, lines, tie);
            assert_eq!(lines_at_leaving(&net, &journal, key, 60 * SECOND).await, Some(lines as usize), "{key}");
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_tie_breaks_after_the_last_lines_of_its_session_while_the_room_moves() {
    for drain_after in [Duration::ZERO, SECOND] {
        run(cluster(1), moving_rooms, async |net, journal| {
            let (room, tie) = tie_to(&net, "a").await;
            room.send(Order::Slow(2 * MILLISECOND)).await.unwrap();
            say_and_leave(&room, 3_000, tie);
            net.advance(drain_after).await;
            net.drain(journal.hosts_of(&net, "a")[0]);
            assert_eq!(lines_at_leaving(&net, &journal, "a", 60 * SECOND).await, Some(3_000));
        });
    }
}

#[test]
fn the_backlog_of_another_room_delays_neither_a_break_nor_a_future() {
    run(cluster(1).nodes(2), rooms, async |net, journal| {
        let (room, tie) = tie_to(&net, "a").await;
        let (busy, _busy_tie) = tie_to(&net, "busy").await;
        busy.send(Order::Slow(SECOND)).await.unwrap();
        for number in 0..3_000 {
            busy.do_send(Say(0, number)).unwrap();
        }
        let session = Session { heard: Arc::default(), room: room.clone(), closing_time: SECOND };
        let offer = Offer::new("session", net.on_thread(0, || session.start()).unwrap()).takes_all();
        net.node(0).offer(offer).await.unwrap();
        let monitor = actix::spawn(net.node(1).group("all").remote_addr::<Session>(&net.addr(0), "session").monitor());
        net.advance(SECOND).await;
        say_and_leave(&room, 20, tie);
        assert_eq!(lines_at_leaving(&net, &journal, "a", SECOND / 5).await, Some(20));
        assert!(!monitor.is_finished());
        net.node(0).withdraw("session").await.unwrap();
        assert!(net.until(SECOND, |_| monitor.is_finished()).await);
    });
}

#[test]
fn a_session_hears_of_the_end_of_its_room_after_its_last_lines() {
    const LINES: u32 = 3_000;
    run(cluster(1), rooms, async |net, journal| {
        let session = Session { heard: Arc::default(), room: room(&net, 0, "a"), closing_time: SECOND };
        let actor = net.on_thread(0, || session.clone().start()).unwrap();
        let (tie, end) = net.node(0).tie();
        tie.when_broken(actor.clone(), Said(0));
        session.room.send(Join(net.node(0).remote_addr_of(actor.clone()).await.unwrap(), end)).await.unwrap();
        let monitor = session.room.monitor();
        actix::spawn(async move {
            monitor.await;
            actor.do_send(Said(0));
        });
        net.advance(SECOND).await;
        let room = room(&net, journal.hosts_of(&net, "a")[0], "a");
        for number in 0..LINES {
            room.do_send(Say(1, number)).unwrap();
        }
        room.do_send(Order::Stop).unwrap();
        assert!(net.until(10 * SECOND, |_| session.heard().len() == LINES as usize + 2).await);
        assert_eq!(session.heard(), Vec::from_iter((1..=LINES).chain([0, 0])));
    });
}

#[test]
fn neither_a_tie_nor_the_notice_of_a_drain_keeps_a_session_alive() {
    run(cluster(1), rooms, async |net, _| {
        let session = Session { heard: Arc::default(), room: room(&net, 0, "a"), closing_time: SECOND };
        let actor = net.on_thread(0, || session.clone().start()).unwrap();
        let (tie, _end) = net.node(0).tie();
        tie.when_broken(actor.clone(), Said(0));
        net.node(0).on_drain(actor.clone());
        net.advance(SECOND).await;
        assert_eq!(Arc::strong_count(&session.heard), 2);
        drop(actor);
        assert!(net.until(5 * SECOND, |_| Arc::strong_count(&session.heard) == 1).await);
        assert!(!tie.is_broken());
    });
}

#[test]
fn a_drain_tells_its_sessions_after_its_delay_and_delivers_both_ways_until_they_have_closed() {
    let mut settings = Settings::default();
    settings.drain_delay = 2 * SECOND;
    settings.drain_timeout = 15 * SECOND;
    run(cluster(1).settings(settings), rooms, async |net, journal| {
        let (session, _tie) = Session::join(&net, 0, "a", 10 * SECOND).await;
        let node = net.node(0);
        let notice = node.drain_notice();
        let began = net.now();
        net.drain(0);
        notice.draining().await;
        assert_eq!((net.now() - began).as_secs(), 2);
        drop(notice);
        assert!(net.until_ended(0, 20 * SECOND).await);
        assert_eq!((net.now() - began).as_secs(), 12);
        assert_eq!((journal.lines_of("a", 99), session.heard()), (vec![0], vec![1]));
        assert_eq!(node.not_handed_over(), BTreeMap::new());
    });
}

#[test]
fn a_snapshot_of_an_end_has_no_effect_on_its_tie() {
    run(cluster(1), rooms, async |net, _| {
        let (session, tie) = Session::join(&net, 0, "a", SECOND).await;
        session.room.send(Order::Snapshot).await.unwrap();
        net.advance(60 * SECOND).await;
        assert!(!tie.is_broken());
        session.room.send(Order::Dismiss).await.unwrap();
        assert!(net.until(SECOND, |_| tie.is_broken()).await);
    });
}

#[test]
fn an_end_that_a_map_has_stored_and_returned_has_no_effect_on_its_tie() {
    run(cluster(1), rooms, async |net, _| {
        let (tie, end) = net.node(0).tie();
        let end = Arc::new(end);
        let map = net.node(0).group("all").map::<String, Stored>("backups");
        map.set("a", Stored::Shared(end.clone())).await.unwrap();
        assert!(matches!(map.get("a"), Ok(Some(Stored::Read(copy))) if copy.is_broken()));
        net.advance(60 * SECOND).await;
        assert!(!tie.is_broken());
        drop(end);
        assert!(net.until(SECOND, |_| tie.is_broken()).await);
    });
}

/// An end that is written without being given away.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Stored {
    #[serde(skip_deserializing, serialize_with = "write_shared")]
    Shared(Arc<TieEnd>),
    Read(TieEnd),
}

fn write_shared<S: serde::Serializer>(end: &TieEnd, serializer: S) -> Result<S::Ok, S::Error> {
    end.serialize(serializer)
}

#[test]
fn an_end_outlasts_the_variants_of_an_untagged_enum_that_do_not_fit() {
    run(cluster(1), rooms, async |net, _| {
        let room = room(&net, 0, "a");
        let session = Session { heard: Arc::default(), room: room.clone(), closing_time: SECOND };
        let session = net.node(0).remote_addr_of(net.on_thread(0, || session.start()).unwrap()).await.unwrap();
        let (tie, end) = net.node(0).tie();
        room.send(AnyJoin::Plain { end, session }).await.unwrap();
        net.advance(60 * SECOND).await;
        assert!(!tie.is_broken());
        assert_eq!(room.send(Order::Dismiss).await, Ok(0));
        assert!(net.until(SECOND, |_| tie.is_broken()).await);
    });
}
