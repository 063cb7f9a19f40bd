//! A singleton whose state moves as that of a key does.

use chinwag::Singleton;

use super::*;

/// Runs a test in which the room with the empty key is a singleton whose state moves. Node 0 only sends.
fn with_hub(seed: u64, test: impl AsyncFnOnce(Net, Journal, GroupAddr<Room>)) {
    with_adjusted_hub(seed, |_, hub| hub, test);
}

/// Does the same with further options, which may depend on the host.
fn with_adjusted_hub(
    seed: u64,
    adjust: fn(&Net, Singleton<Room>) -> Singleton<Room>,
    test: impl AsyncFnOnce(Net, Journal, GroupAddr<Room>),
) {
    let journal = Journal::default();
    let of_hosts = journal.clone();
    let simulation = cluster(seed).on_node_start(move |net, node| {
        let journal = of_hosts.clone();
        let restore = move |term, state| Room { key: String::new(), term, journal: journal.clone(), state };
        let fresh = restore.clone();
        let hub = net.node(node).group("all").singleton("hub", move |term| fresh(term, RoomState::default()));
        let hub = hub.takes_all().moves_state(|room| std::mem::take(&mut room.state), restore);
        let hub = adjust(&net, hub);
        async move {
            if node > 0 {
                hub.start().await.unwrap();
            }
        }
    });
    let run = simulation.run(async |net| {
        net.advance(5 * SECOND).await;
        let hub = net.node(0).group("all").addr("hub");
        test(net, journal, hub).await;
    });
    run.unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_singleton_keeps_its_state_and_its_ties_through_drains_a_resignation_and_a_removal() {
    for seed in 0..sized(2, 10) {
        with_hub(seed, async |net, journal, hub| {
            let session = Session { heard: Arc::default(), room: room(&net, 0, "unused"), closing_time: SECOND };
            let address = net.node(0).remote_addr_of(session.clone().start()).await.unwrap();
            let (tie, end) = net.node(0).tie();
            hub.any().send(Join(address, end)).await.unwrap();
            let host = || journal.hosts_of(&net, "")[0];
            let has_ended = Cell::new(false);
            let deploy = async {
                for _ in 0..3 {
                    let leaver = host();
                    let handle = net.node(leaver);
                    hub.any().do_send(Linger(3 * SECOND)).unwrap();
                    net.advance(SECOND / 10).await;
                    net.drain(leaver);
                    assert!(net.until_ended(leaver, 10 * SECOND).await);
                    assert_eq!(handle.not_handed_over(), BTreeMap::new());
                    net.restart(leaver);
                    net.advance(4 * SECOND).await;
                }
                has_ended.set(true);
            };
            let talk = async {
                let mut said = 0;
                while !has_ended.get() {
                    assert_eq!(hub.any().send(Say(0, said)).await, Ok(said + 1));
                    said += 1;
                    net.advance(50 * MILLISECOND).await;
                }
                said
            };
            let ((), said) = join(deploy, talk).await;
            net.node(host()).group("all").resign("hub").await.unwrap();
            assert_eq!(hub.any().send(Say(0, said)).await, Ok(said + 1));
            net.node(host()).call(Gid::local(), "membership", "leave", ()).await.unwrap();
            assert_eq!(hub.any().send(Say(0, said + 1)).await, Ok(said + 2));
            net.advance(60 * SECOND).await;
            assert_eq!(session.heard(), Vec::from_iter(1..=said + 2));
            assert_eq!((tie.is_broken(), journal.lock().most_at_once), (false, 1));
        });
    }
}

#[test]
fn the_heir_of_a_singleton_passes_the_state_on_if_it_drains_before_its_start() {
    with_hub(1, async |net, journal, hub| {
        hub.any().send(Say(0, 0)).await.unwrap();
        let first = journal.hosts_of(&net, "")[0];
        let heir = (1..4).filter(|node| *node != first).min_by_key(|node| net.addr(*node).key()).unwrap();
        net.node(first).group("all").resign("hub").await.unwrap();
        net.drain(heir);
        assert_eq!((hub.any().send(Say(0, 1)).await, journal.lock().starts), (Ok(2), 2));
    });
}

#[test]
fn a_send_to_a_singleton_that_moves_takes_its_place_although_nobody_polls_it() {
    with_hub(1, async |net, journal, hub| {
        hub.any().send(Say(0, 0)).await.unwrap();
        hub.any().do_send(Linger(3 * SECOND)).unwrap();
        net.advance(SECOND / 10).await;
        net.drain(journal.hosts_of(&net, "")[0]);
        net.advance(SECOND).await;
        let first = hub.any().send(Say(0, 1));
        hub.any().do_send(Say(0, 2)).unwrap();
        assert_eq!(hub.any().send(Say(0, 3)).await, Ok(4));
        assert_eq!(first.await, Ok(2));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_drain_waits_for_a_busy_singleton_and_moves_its_state() {
    // Each needs longer than a drain without progress has. The last backlog exceeds its credit, so a part of it is still at the sender.
    for (line_time, lines) in [(40, 500), (300, 100), (2, 30_000)] {
        with_hub(1, async |net, journal, hub| {
            hub.any().send(Order::Slow(line_time * MILLISECOND)).await.unwrap();
            let host = journal.hosts_of(&net, "")[0];
            let node = net.node(host);
            for number in 0..lines {
                hub.any().do_send(Say(0, number)).unwrap();
            }
            net.advance(SECOND).await;
            net.drain(host);
            assert!(net.until_ended(host, 200 * SECOND).await);
            assert_eq!(hub.any().send(Say(0, lines)).await, Ok(lines + 1));
            assert_all_lines(&journal, &[String::new()], 0, lines + 1);
            assert_eq!((losses(&net, 0).await, node.not_handed_over()), (0, BTreeMap::new()));
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_sender_that_keeps_up_a_backlog_for_one_instance_of_a_singleton_does_not_hold_its_drain() {
    with_hub(1, async |net, journal, hub| {
        hub.any().send(Order::Slow(2 * MILLISECOND)).await.unwrap();
        let host = journal.hosts_of(&net, "")[0];
        let node = net.node(host);
        let instance = hub.on(node.addr());
        let sending = async {
            let mut number = 0;
            while instance.tell(Say(0, number)).await.is_ok() {
                number += 1;
            }
            std::future::pending().await
        };
        let draining = async {
            net.advance(SECOND).await;
            net.drain(host);
            // the sender has about 17,000 lines at this moment, and as many again by the time that it acknowledges
            net.until_ended(host, 120 * SECOND).await
        };
        let has_ended = tokio::select! {
            biased;
            has_ended = draining => has_ended,
            never = sending => never,
        };
        assert!(has_ended);
        // an announcement that has run out of time would be reported
        assert_eq!(node.not_handed_over(), BTreeMap::new());
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_messages_that_an_outranked_singleton_leaves_are_counted_at_once_and_hold_up_no_call() {
    const LINES: u32 = 50;
    for seed in 0..6 {
        with_hub(seed, async |net, journal, hub| {
            hub.any().do_send(Order::Count).unwrap();
            net.advance(SECOND).await;
            let frozen = journal.hosts_of(&net, "")[0];
            net.pause(frozen);
            let mut calls = Vec::new();
            for number in 0..LINES {
                hub.any().do_send(Say(0, number)).unwrap();
                calls.push(hub.any().with_deadline(25 * SECOND).send(Order::Count));
                net.advance(5 * MILLISECOND).await;
            }
            net.advance(9 * SECOND).await;
            net.resume(frozen);
            let resumed = net.now();
            join_all(calls).await;
            assert!(net.now() - resumed < 5 * SECOND, "seed {seed}");
            net.advance(5 * SECOND).await;
            let counted = losses(&net, 0).await + losses(&net, frozen).await;
            assert!(
                journal.lines_of("", 0).len() as u64 + counted >= LINES.into(),
                "seed {seed}: {counted} are counted"
            );
        });
    }
}

/// The version that the nodes of a run have when they start.
#[derive(Default)]
struct Release(Cell<u32>);

/// Drains the host of the singleton, and returns it.
async fn drain_host(net: &Net, hub: &GroupAddr<Room>) -> usize {
    let at = hub.owner_of("").await.unwrap().node.key();
    let host = (1..4).find(|node| net.addr(*node).key() == at).unwrap();
    let leaver = net.node(host);
    net.drain(host);
    assert!(net.until_ended(host, 10 * SECOND).await);
    assert_eq!(leaver.not_handed_over(), BTreeMap::new());
    host
}

#[test]
fn the_large_state_of_a_singleton_moves_in_parts() {
    with_hub(1, async |net, _, hub| {
        hub.any().send(Say(0, 0)).await.unwrap();
        hub.any().send(Order::Grow(3 << 20)).await.unwrap();
        drain_host(&net, &hub).await;
        assert_eq!(hub.any().send(Say(0, 1)).await, Ok(2));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_state_of_a_singleton_that_no_candidate_reads_waits_for_one_that_does_or_for_an_operator() {
    let versioned: fn(&Net, Singleton<Room>) -> Singleton<Room> = |net, hub| {
        hub.state_version(net.state::<Release>().0.get(), |old| {
            old.read().map(|state: RoomState| RoomState { count: state.count + 100, ..state })
        })
    };
    for is_dropped in [false, true] {
        with_adjusted_hub(1, versioned, async |net, _, hub| {
            hub.any().send(Say(0, 0)).await.unwrap();
            // one node is upgraded, and gets the state once the others have left
            let upgraded = drain_host(&net, &hub).await;
            net.state::<Release>().0.set(1);
            net.restart(upgraded);
            net.advance(5 * SECOND).await;
            let others = Vec::from_iter((1..4).filter(|node| *node != upgraded));
            for node in &others {
                net.drain(*node);
                assert!(net.until_ended(*node, 10 * SECOND).await);
            }
            assert_eq!(hub.any().send(Say(0, 1)).await, Ok(102));

            net.state::<Release>().0.set(0);
            net.restart(others[0]);
            net.advance(5 * SECOND).await;
            drain_host(&net, &hub).await;
            let why = hub.any().send(Say(0, 2)).await.unwrap_err();
            assert!(why.message.contains("has the version 1") && why.performed() == Performed::No, "{why}");
            if is_dropped {
                net.node(0).call(Gid::all(), "hub", "dropUnreadable", ()).await.unwrap();
                net.advance(3 * SECOND).await;
            } else {
                net.state::<Release>().0.set(1);
                net.restart(upgraded);
                net.advance(5 * SECOND).await;
                drain_host(&net, &hub).await;
            }
            assert_eq!(hub.any().send(Say(0, 2)).await, Ok(if is_dropped { 1 } else { 103 }));
        });
    }
}

#[test]
fn a_singleton_that_is_outranked_offers_its_state_to_the_one_that_stays() {
    let merging: fn(&Net, Singleton<Room>) -> Singleton<Room> =
        |_, hub| hub.when_outranked(|state: RoomState| Say(9, state.count));
    with_adjusted_hub(1, merging, async |net, journal, hub| {
        hub.any().send(Say(0, 0)).await.unwrap();
        let frozen = journal.hosts_of(&net, "")[0];
        net.pause(frozen);
        net.advance(15 * SECOND).await;
        assert_eq!(hub.any().send(Say(0, 1)).await, Ok(1));
        net.resume(frozen);
        assert!(net.until(30 * SECOND, |_| journal.lines_of("", 9) == [1]).await);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_drain_reports_the_state_of_a_singleton_that_is_too_large() {
    with_hub(1, async |net, journal, hub| {
        hub.any().send(Say(0, 0)).await.unwrap();
        hub.any().send(Order::Grow(65 << 20)).await.unwrap();
        let host = journal.hosts_of(&net, "")[0];
        let leaver = net.node(host);
        net.drain(host);
        assert!(net.until_ended(host, 10 * SECOND).await);
        let kept = leaver.not_handed_over();
        assert!(kept["singleton actors"].contains("the state of the singleton hub of all is lost"), "{kept:?}");
        assert_eq!(hub.any().send(Say(0, 1)).await, Ok(1));
    });
}

#[test]
fn a_session_whose_tie_to_a_singleton_has_broken_finds_the_next_instance() {
    with_hub(1, async |net, journal, hub| {
        let session = Session { heard: Arc::default(), room: room(&net, 0, "unused"), closing_time: SECOND };
        let address = net.node(0).remote_addr_of(session.start()).await.unwrap();
        let (tie, end) = net.node(0).tie();
        hub.any().send(Join(address, end)).await.unwrap();
        let first = journal.hosts_of(&net, "")[0];
        net.crash(first);
        tie.broken().await;
        let next = hub.owner_of("").await.unwrap().node;
        assert_eq!(next.key(), net.addr(journal.hosts_of(&net, "")[0]).key());
        assert_eq!(hub.on(&next).send(Order::Count).await, Ok(0));
    });
}
