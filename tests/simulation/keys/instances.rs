//! The instance of a key starts, stops, moves and fails.

use chinwag_protocol::call::ErrorCode;

use super::*;

#[test]
fn all_members_reach_one_instance_of_each_key_by_any_kind_of_address() {
    run(cluster(1), rooms, async |net, journal| {
        for key in keys(12) {
            let answers = join_all((0..4).map(|node| room(&net, node, &key).send(Say(node, 0)))).await;
            assert_eq!(answers.into_iter().map(Result::unwrap).sum::<u32>(), 1 + 2 + 3 + 4);
        }
        assert_eq!(journal.lock().starts, 12);
        let all = net.node(0).group("all");
        assert_eq!(all.addr::<Room>("rooms").by_key("room 0").send(Say(0, 1)).await, Ok(5));
        let plain: u32 = all.call("rooms", "say", (json!({"key": "room 0", "message": [0, 2]}),)).await.unwrap();
        assert_eq!(plain, 6);
        let without_key = all.call::<u32>("rooms", "say", (json!([0, 2]),)).await.unwrap_err();
        assert!(without_key.message.contains("an actor for each key"), "{without_key}");
        let misspelt = json!({"key": "new", "message": [0, 0], "strat": false});
        assert_eq!(all.call::<u32>("rooms", "say", (misspelt,)).await.unwrap_err().kind, ErrorKind::BadArgument);
        let for_new = (json!({"key": "new", "message": [0, 0]}),);
        assert_eq!(all.call::<u32>("rooms", "sya", for_new.clone()).await.unwrap_err().kind, ErrorKind::UnknownMethod);
        let rumor = all.gossip().send(for_new, &Remote::new("rooms", "say")).await.unwrap_err();
        assert_eq!((rumor.kind, journal.lock().starts), (ErrorKind::Unsupported, 12));
        let unreadable =
            all.call::<u32>("rooms", "say", (json!({"key": "room 0", "message": "?"}),)).await.unwrap_err();
        assert!(unreadable.message.contains(r#"rooms["room 0"].say"#), "{unreadable}");
        let for_any = all.addr::<Room>("rooms").any().send(Say(0, 0)).await.unwrap_err();
        assert_eq!((for_any.performed(), for_any.kind), (Performed::No, ErrorKind::Unsupported));

        let written = Value::from_serialize(&room(&net, 2, "room 0")).unwrap();
        let read = written.deserialize::<RemoteAddr<Room>>().unwrap().through(net.node(0));
        assert!(read == room(&net, 1, "room 0") && read != room(&net, 2, "room 1") && read.key() == Some("room 0"));
        assert_eq!(read.send(Say(0, 3)).await, Ok(7));
    });
}

#[test]
fn a_message_for_a_running_key_starts_none_and_bad_names_fail_at_once() {
    run(
        cluster(1),
        |node, journal| rooms(node, journal).max_instances(2),
        async |net, journal| {
            let absent = room(&net, 0, "a").if_running().send(Say(0, 0)).await.unwrap_err();
            assert_eq!((absent.kind, journal.lock().starts), (ErrorKind::NoOffer, 0));
            assert_eq!(room(&net, 0, "a").if_running().monitor().await, Down::Absent);
            room(&net, 0, "a").do_send(Say(0, 0)).unwrap();
            assert_eq!(room(&net, 0, "a").if_running().send(Say(0, 1)).await, Ok(2));
            assert_eq!(room(&net, 0, &"x".repeat(513)).do_send(Say(0, 0)).unwrap_err().kind, ErrorKind::BadArgument);
            assert_eq!(room(&net, 0, &"x".repeat(513)).monitor().await, Down::Absent);
            let unhosted = net.node(0).group("all").addr::<Room>("halls").key("a");
            assert_eq!(unhosted.do_send(Say(0, 0)).unwrap_err().kind, ErrorKind::NoOffer);
            let answers = join_all(keys(30).iter().map(|key| room(&net, 0, key).send(Say(0, 0)))).await;
            assert_eq!(answers.iter().flatten().count(), 5);
            assert!(
                answers
                    .iter()
                    .filter_map(|answer| answer.as_ref().err())
                    .all(|why| why.message.contains("max_instances"))
            );
        },
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_rolling_restart_loses_repeats_and_swaps_no_line_and_each_room_keeps_its_state() {
    for seed in 1..=sized(2, 12) {
        let latency = if seed % 2 == 0 { "lognormal:6,0.5".parse().unwrap() } else { Latency::Constant(20) };
        run(cluster(seed).latency(latency), moving_rooms, async |net, journal| {
            let keys = keys(6);
            let sessions = join_all(keys.iter().map(|key| Session::join(&net, 0, key, SECOND))).await;
            let mut monitor = room(&net, 0, &keys[0]).monitor().boxed();
            let roll = async { assert!(net.roll(1..4, SECOND / 5, SECOND / 5).await) };
            let said = talk_during(&net, 0, &keys, 7 * MILLISECOND, roll).await;
            assert_all_lines(&journal, &keys, 0, said);
            net.advance(40 * SECOND).await;
            for (session, tie) in &sessions {
                assert_eq!(session.heard(), Vec::from_iter(1..=said), "seed {seed}");
                assert!(!tie.is_broken());
            }
            assert_eq!(((&mut monitor).now_or_never(), losses(&net, 0).await), (None, 0));
            assert!(journal.lock().starts >= 2 * keys.len());
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_lines_of_a_host_keep_their_order_while_it_resigns_and_hosts_again() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let keys = keys(8);
        let changes = async {
            for _ in 0..2 {
                net.advance(SECOND / 4).await;
                net.node(1).group("all").resign("rooms").await.unwrap();
                assert!(keys.iter().all(|key| journal.hosts_of(&net, key) != [1]));
                moving_rooms(&net.node(1), &journal).start().await.unwrap();
            }
        };
        let said = talk_during(&net, 1, &keys, MILLISECOND, changes).await;
        assert_all_lines(&journal, &keys, 1, said);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn idle_stops_and_own_stops_lose_no_line() {
    for seed in 1..=sized(1, 6) {
        run(
            cluster(seed),
            |node, journal| rooms(node, journal).idle_after(9 * MILLISECOND),
            async |net, journal| {
                let keys = keys(4);
                let stops = async {
                    for round in 0..60 {
                        room(&net, 2, &keys[round % 4]).do_send(Order::Stop).unwrap();
                        net.advance(23 * MILLISECOND).await;
                    }
                };
                let slow = talk_during(&net, 0, &keys, 10 * MILLISECOND, net.advance(2 * SECOND));
                let (slow, quick) = join(slow, talk_during(&net, 1, &keys[..2], MILLISECOND, stops)).await;
                assert_all_lines(&journal, &keys, 0, slow);
                assert_all_lines(&journal, &keys[..2], 1, quick);
                assert!(journal.lock().starts > 60 && journal.lock().running.values().all(Vec::is_empty));
            },
        );
    }
}

#[test]
fn the_rest_of_a_mailbox_goes_to_a_new_instance_and_monitors_hear_of_the_old_one() {
    run(cluster(1), rooms, async |net, journal| {
        let room = room(&net, 0, "a");
        assert_eq!(room.send(Say(0, 0)).await, Ok(1));
        let down = room.monitor();
        net.advance(SECOND).await;
        for number in 1..10 {
            room.do_send(Say(0, number)).unwrap();
            room.do_send(Order::Stop).unwrap();
        }
        assert_eq!(room.send(Say(0, 10)).await, Ok(1));
        assert_eq!(down.await, Down::Stopped);
        assert_all_lines(&journal, &["a".to_owned()], 0, 11);
    });
}

#[test]
fn a_panic_ends_the_state_and_only_its_own_message() {
    run(cluster(1).expect_panic("on purpose"), rooms, async |net, _| {
        let room = room(&net, 0, "a");
        let (first, panic, last) = (room.send(Say(0, 0)), room.send(Order::Panic), room.send(Say(0, 1)));
        assert_eq!((first.await, panic.await.unwrap_err().kind, last.await), (Ok(1), ErrorKind::Crashed, Ok(1)));
    });
}

#[test]
fn messages_wait_for_a_constructor_and_fail_as_not_performed_with_it() {
    let attempts = Arc::new(AtomicU32::new(0));
    let counted = attempts.clone();
    let describe = move |node: &NodeHandle, journal: &Journal| {
        let (attempts, journal) = (counted.clone(), journal.clone());
        let make = move |key, term| {
            let (attempt, journal) = (attempts.fetch_add(1, SeqCst), journal.clone());
            async move {
                sleep(SECOND / 2 + 2 * SECOND * attempt).await;
                if attempt == 0 {
                    Err("the database is down")
                } else {
                    Ok(Room { key, term, journal, state: RoomState::default() })
                }
            }
        };
        node.group("all").per_key_async("rooms", make).takes_all()
    };
    run(cluster(1), describe, async |net, _| {
        let room = room(&net, 0, "a");
        room.do_send(Say(0, 0)).unwrap();
        let failed = room.send(Say(0, 1)).await.unwrap_err();
        assert!(failed.performed() == Performed::No && failed.message.contains("the database is down"), "{failed}");
        assert!(failed.has_code(ErrorCode::KeyNotStarted), "{failed:?}");
        assert_eq!(losses(&net, 0).await, 1);
        let hurried = room.with_deadline(SECOND).send(Say(0, 2));
        let (hurried, patient) = join(hurried, room.send(Say(0, 3))).await;
        assert_eq!((hurried.unwrap_err().performed(), patient, attempts.load(SeqCst)), (Performed::No, Ok(1), 2));
    });
}

#[test]
fn a_caller_tells_a_key_that_does_not_run_from_one_without_a_host() {
    run(cluster(2), rooms, async |net, _| {
        let absent = room(&net, 0, "a").if_running().send(Say(0, 0)).await.unwrap_err();
        assert!(absent.has_code(ErrorCode::KeyNotRunning), "{absent:?}");
        for host in 1..4 {
            net.node(host).group("all").resign("rooms").await.unwrap();
        }
        net.advance(SECOND).await;
        for room in [room(&net, 0, "a"), room(&net, 0, "a").if_running()] {
            let outage = room.send(Say(0, 0)).await.unwrap_err();
            assert!(outage.kind == ErrorKind::NoOffer && outage.has_code(ErrorCode::NoKeyHost), "{outage:?}");
        }
    });
}

/// Returns rooms whose constructors take this long, unless their key is `quick`.
fn slow_rooms(time: Duration) -> impl Fn(&NodeHandle, &Journal) -> PerKey<Room> {
    move |node, journal| {
        let journal = journal.clone();
        let make = move |key: String, term| {
            let journal = journal.clone();
            async move {
                if key != "quick" {
                    sleep(time).await;
                }
                Ok::<_, String>(Room { key, term, journal, state: RoomState::default() })
            }
        };
        node.group("all").per_key_async("rooms", make).takes_all().idle_after(3 * SECOND)
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn no_key_waits_for_the_constructors_of_others() {
    for pause in [Duration::ZERO, MILLISECOND] {
        run(cluster(1).nodes(2), slow_rooms(3 * SECOND), async |net, journal| {
            let keys = keys(1_000);
            for key in &keys {
                room(&net, 0, key).tell(Say(0, 0)).await.unwrap();
                if !pause.is_zero() {
                    net.advance(pause).await;
                }
            }
            assert_eq!(room(&net, 0, "quick").with_deadline(SECOND / 4).send(Say(0, 0)).await, Ok(1));
            net.advance(4 * SECOND).await;
            assert_all_lines(&journal, &keys, 0, 1);
            assert_eq!(journal.lock().starts, keys.len() + 1);
        });
    }
}

#[test]
fn tell_waits_while_the_lines_of_many_starting_keys_fill_its_room() {
    run(cluster(1).nodes(2), slow_rooms(50 * SECOND), async |net, _| {
        let keys = keys(20_000);
        let accepted = keys.iter().take_while(|key| room(&net, 0, key).tell(Say(0, 0)).now_or_never().is_some());
        assert!((4_000..6_000).contains(&accepted.count()));
        assert_eq!(room(&net, 0, "quick").do_send(Say(0, 0)), Ok(()));
    });
}

#[test]
fn a_call_fails_with_its_constructor_whenever_that_does() {
    let attempts = Arc::new(AtomicU32::new(0));
    let counted = attempts.clone();
    let describe = move |node: &NodeHandle, _: &Journal| {
        let attempts = counted.clone();
        let make = move |key: String, _| {
            attempts.fetch_add(1, SeqCst);
            sleep(key.parse::<u32>().unwrap() * 7 * MILLISECOND).map(|()| Err::<Room, _>("the database is down"))
        };
        node.group("all").per_key_async("rooms", make).takes_all()
    };
    run(cluster(1).nodes(2), describe, async |net, _| {
        for answer in join_all((0..100).map(|key| room(&net, 0, &key.to_string()).send(Say(0, 0)))).await {
            assert_eq!(answer.map_err(|why| why.kind), Err(ErrorKind::NoOffer));
        }
        assert_eq!(attempts.load(SeqCst), 100);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_drain_moves_many_states_whose_constructors_wait() {
    let describe = |node: &NodeHandle, journal: &Journal| {
        let of_next = journal.clone();
        let restore = move |key, term, state| {
            let room = Room { key, term, journal: of_next.clone(), state };
            sleep(SECOND).map(|()| Ok::<_, String>(room))
        };
        rooms(node, journal).moves_state_async(|room| std::mem::take(&mut room.state), restore)
    };
    run(cluster(1).nodes(3), describe, async |net, _| {
        let rooms = Vec::from_iter(keys(4_000).iter().map(|key| room(&net, 0, key)));
        assert!(join_all(rooms.iter().map(|room| room.send(Say(0, 0)))).await.iter().all(|count| *count == Ok(1)));
        net.drain(1);
        net.advance(15 * SECOND).await;
        assert!(join_all(rooms.iter().map(|room| room.send(Say(0, 1)))).await.iter().all(|count| *count == Ok(2)));
    });
}

#[test]
fn a_hook_saves_the_state_before_the_next_instance_starts() {
    let saved = Arc::new(Mutex::new(0));
    let describe = move |node: &NodeHandle, journal: &Journal| {
        let (read, written, journal) = (saved.clone(), saved.clone(), journal.clone());
        let make = move |key, term| {
            let state = RoomState { count: *read.lock().unwrap(), ..RoomState::default() };
            Room { key, term, journal: journal.clone(), state }
        };
        let save = move |room: &mut Room| {
            let (count, written) = (room.state.count, written.clone());
            async move {
                sleep(SECOND).await;
                *written.lock().unwrap() = count;
                Ok::<(), String>(())
            }
        };
        node.group("all").per_key("rooms", make).takes_all().idle_after(SECOND).before_stop(save)
    };
    run(cluster(1), describe, async |net, journal| {
        let room = room(&net, 0, "a");
        assert_eq!(room.send(Say(0, 0)).await, Ok(1));
        net.advance(3 * SECOND / 2).await;
        assert_eq!(room.send(Say(0, 1)).await, Ok(2));
        net.drain(journal.hosts_of(&net, "a")[0]);
        net.advance(SECOND / 2).await;
        assert_eq!((room.send(Say(0, 2)).await, journal.lock().starts), (Ok(3), 3));
    });
}

#[test]
fn a_pending_answer_costs_no_state_and_a_state_that_is_too_large_is_reported() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let keys = keys(12);
        for key in &keys {
            room(&net, 0, key).send(Say(0, 0)).await.unwrap();
        }
        let on_first = Vec::from_iter(keys.iter().filter(|key| journal.hosts_of(&net, key) == [1]));
        room(&net, 0, on_first[0]).do_send(Linger(3 * SECOND)).unwrap();
        room(&net, 0, on_first[1]).send(Order::Grow(65 << 20)).await.unwrap();
        let lost = room(&net, 0, on_first[1]).monitor();
        net.advance(SECOND / 10).await;
        let leaver = net.node(1);
        net.drain(1);
        assert!(net.until_ended(1, 10 * SECOND).await);
        assert_eq!(room(&net, 0, on_first[0]).send(Say(0, 1)).await, Ok(2));
        lost.await;
        assert_eq!(room(&net, 0, on_first[1]).send(Say(0, 1)).await, Ok(1));
        let kept = leaver.not_handed_over();
        assert!(kept["keys.all.rooms"].contains(on_first[1].as_str()), "{kept:?}");
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn keys_return_to_their_owners_after_a_rolling_restart() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let keys = keys(sized(600, 3_000));
        let say = async |expected| {
            for answer in join_all(keys.iter().map(|key| room(&net, 0, key).send(Say(0, 0)))).await {
                assert_eq!(answer, Ok(expected));
            }
        };
        say(1).await;
        assert!(net.roll(1..4, SECOND, SECOND).await);
        net.advance(120 * SECOND).await;
        for host in 1..4 {
            let held = keys.iter().filter(|key| journal.hosts_of(&net, key) == [host]).count();
            assert!(held * 3 * 10 <= keys.len() * 12, "node {host} has {held}");
        }
        say(2).await;
    });
}

/// Starts each key with one line while node 1 is the only host, and then lets the others host again.
pub(super) async fn start_strays(net: &Net, journal: &Journal, keys: &[String]) {
    for host in [2, 3] {
        net.drain(host);
        assert!(net.until_ended(host, 10 * SECOND).await);
    }
    for key in keys {
        assert_eq!(room(net, 0, key).send(Say(0, 0)).await, Ok(1));
        assert_eq!(journal.hosts_of(net, key), [1]);
    }
    for host in [2, 3] {
        net.restart(host);
    }
}

pub(super) async fn troubles(net: &Net, node: usize) -> String {
    let metrics: chinwag::actors::metrics::Metrics =
        net.node(node).status().get("metrics").await.unwrap().deserialize().unwrap();
    metrics.troubles.into_values().collect()
}

/// Returns rooms whose states cannot be restored while a flag is set.
pub(super) fn rooms_with_database(is_down: Arc<AtomicBool>) -> impl Fn(&NodeHandle, &Journal) -> PerKey<Room> {
    move |node, journal| {
        let (is_down, of_next) = (is_down.clone(), journal.clone());
        let restore = move |key, term, state| {
            let room = Room { key, term, journal: of_next.clone(), state };
            std::future::ready(if is_down.load(SeqCst) { Err("the database is down") } else { Ok(room) })
        };
        rooms(node, journal).moves_state_async(|room| std::mem::take(&mut room.state), restore)
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_key_that_fails_to_return_keeps_its_state_and_its_ties_until_its_constructor_succeeds() {
    let is_down = Arc::new(AtomicBool::new(true));
    run(cluster(1), rooms_with_database(is_down.clone()), async |net, journal| {
        let keys = keys(6);
        start_strays(&net, &journal, &keys).await;
        let sessions = join_all(keys.iter().map(|key| Session::join(&net, 0, key, SECOND))).await;
        let monitors = Vec::from_iter(keys.iter().map(|key| room(&net, 0, key).monitor()));
        net.advance(80 * SECOND).await;
        let trouble = troubles(&net, 1).await;
        assert!(trouble.contains("has been starting for over 10 s: the database is down"), "{trouble}");
        let waiting = join_all(keys.iter().map(|key| room(&net, 0, key).with_deadline(10 * SECOND).send(Say(0, 1))));
        let (answers, ()) = join(waiting, async { is_down.store(false, SeqCst) }).await;
        assert_eq!(answers, vec![Ok(2); keys.len()]);
        assert!(sessions.iter().all(|(_, tie)| !tie.is_broken()));
        assert!(monitors.into_iter().all(|monitor| monitor.now_or_never().is_none()));
        assert_eq!(troubles(&net, 1).await, "");
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_state_that_its_constructor_always_refuses_is_given_up_after_ten_minutes() {
    run(cluster(1), rooms_with_database(Arc::new(true.into())), async |net, journal| {
        let keys = keys(6);
        start_strays(&net, &journal, &keys).await;
        net.advance(600 * SECOND).await;
        let stuck = Vec::from_iter(keys.iter().filter(|key| journal.hosts_of(&net, key).is_empty()));
        assert!(!stuck.is_empty());
        net.advance(45 * SECOND).await;
        for key in stuck {
            assert_eq!(room(&net, 0, key).send(Say(0, 1)).await, Ok(1));
        }
    });
}

#[test]
fn a_state_that_cannot_be_written_stays_where_it_is_and_is_reported_in_a_drain() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let keys = keys(6);
        start_strays(&net, &journal, &keys).await;
        let sessions = join_all(keys.iter().map(|key| Session::join(&net, 0, key, SECOND))).await;
        for key in &keys {
            room(&net, 0, key).send(Order::Paint).await.unwrap();
        }
        net.advance(40 * SECOND).await;
        assert!(journal.lock().starts > keys.len());
        for key in &keys {
            assert_eq!((room(&net, 0, key).send(Say(0, 1)).await, journal.hosts_of(&net, key)), (Ok(2), vec![1]));
        }
        assert!(sessions.iter().all(|(_, tie)| !tie.is_broken()));
        let leaver = net.node(1);
        net.drain(1);
        assert!(net.until_ended(1, 10 * SECOND).await);
        let kept = leaver.not_handed_over();
        assert!(kept["keys.all.rooms"].contains("it cannot be written"), "{kept:?}");
        assert!(net.until(5 * SECOND, |_| sessions.iter().all(|(_, tie)| tie.is_broken())).await);
    });
}

#[test]
fn a_key_returns_to_its_owner_only_once_it_has_given_its_answers() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let keys = keys(6);
        start_strays(&net, &journal, &keys).await;
        let slow = keys.iter().map(|key| room(&net, 0, key).with_deadline(60 * SECOND).send(Linger(40 * SECOND)));
        assert_eq!(join_all(slow).await, vec![Ok(()); keys.len()]);
        assert_eq!(journal.lock().starts, keys.len());
        assert!(net.until(10 * SECOND, |_| journal.lock().starts > keys.len()).await);
    });
}

#[test]
fn the_last_host_reports_the_states_that_it_loses() {
    run(cluster(1), moving_rooms, async |net, journal| {
        room(&net, 0, "a").send(Say(0, 0)).await.unwrap();
        for is_last in [false, false, true] {
            let host = journal.hosts_of(&net, "a")[0];
            let leaver = net.node(host);
            net.drain(host);
            assert!(net.until_ended(host, 10 * SECOND).await);
            let kept = leaver.not_handed_over();
            assert_eq!(
                kept.get("keys.all.rooms").is_some_and(|why| why.contains("no other host")),
                is_last,
                "{kept:?}"
            );
        }
    });
}

#[test]
fn the_ties_of_a_state_that_is_lost_in_a_drain_break_at_once() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let (session, tie) = Session::join(&net, 0, "a", SECOND).await;
        session.room.send(Order::Grow(65 << 20)).await.unwrap();
        net.drain(journal.hosts_of(&net, "a")[0]);
        assert!(net.until(5 * SECOND, |_| tie.is_broken()).await);
    });
}

#[test]
fn a_crash_fires_monitors_and_ties_and_the_key_starts_elsewhere() {
    for vanishes in [false, true] {
        run(cluster(1), moving_rooms, async |net, journal| {
            let (session, tie) = Session::join(&net, 0, "a", SECOND).await;
            let down = session.room.monitor();
            net.advance(SECOND).await;
            let host = journal.hosts_of(&net, "a")[0];
            if vanishes {
                net.vanish(host)
            } else {
                net.crash(host)
            }
            let crashed = net.now();
            session.room.do_send(Say(0, 0)).unwrap();
            assert_eq!(join(down, tie.broken()).await, (Down::NodeGone, Down::NodeGone));
            assert_eq!(session.room.send(Order::Count).await, Ok(0));
            assert!(net.now() - crashed < 10 * SECOND);
            net.advance(70 * SECOND).await;
            assert_eq!(journal.lines_of("a", 0).len() as u64 + losses(&net, 0).await, 1);
        });
    }
}

#[test]
fn after_a_freeze_the_higher_term_stays() {
    run(cluster(1), rooms, async |net, journal| {
        room(&net, 0, "a").send(Say(0, 0)).await.unwrap();
        let frozen = journal.hosts_of(&net, "a")[0];
        net.pause(frozen);
        net.advance(10 * SECOND).await;
        assert_eq!(room(&net, 0, "a").send(Say(0, 1)).await, Ok(1));
        assert_eq!(journal.hosts_of(&net, "a").len(), 2);
        net.resume(frozen);
        assert!(net.until(30 * SECOND, |net| journal.hosts_of(net, "a").len() == 1).await);
        assert_ne!(journal.hosts_of(&net, "a"), [frozen]);
        assert_eq!(room(&net, frozen, "a").send(Say(frozen, 0)).await, Ok(2));
    });
}

#[test]
fn a_host_without_its_members_keeps_its_states_and_gives_them_no_message() {
    run(
        cluster(1),
        |node, journal| rooms(node, journal).min_members(3),
        async |net, journal| {
            room(&net, 0, "a").send(Say(0, 0)).await.unwrap();
            let host = journal.hosts_of(&net, "a")[0];
            let own = room(&net, host, "a");
            assert_eq!(own.send(Say(host, 0)).await, Ok(2));
            net.partition([vec![host], Vec::from_iter((0..4).filter(|node| *node != host))]);
            net.advance(10 * SECOND).await;
            assert_eq!(own.send(Say(host, 1)).await.unwrap_err().performed(), Performed::No);
            own.do_send(Say(host, 2)).unwrap();
            net.heal();
            assert!(net.until(40 * SECOND, |_| journal.lines_of("a", host) == [0, 2]).await);
            assert_eq!(room(&net, 0, "a").send(Say(0, 1)).await, Ok(4));
        },
    );
}

#[test]
fn a_key_starts_although_the_link_between_two_hosts_is_cut() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let keys = keys(9);
        for key in &keys {
            room(&net, 0, key).send(Say(0, 0)).await.unwrap();
        }
        net.cut(1, 2);
        net.cut(2, 1);
        net.advance(5 * SECOND).await;
        net.node(1).group("all").resign("rooms").await.unwrap();
        for key in &keys {
            assert_eq!(room(&net, 0, key).send(Say(0, 1)).await, Ok(2));
        }
        assert_eq!(journal.lock().most_at_once, 1);
    });
}

#[test]
fn a_part_calls_other_members_each_time_that_it_hands_over() {
    struct Lines(RemoteAddr<Room>, AtomicU32);

    impl Part for Lines {
        async fn hand_over(&self, _: &Progress) -> Result<(), CallError> {
            for _ in 0..20 {
                self.0.send(Say(0, self.1.fetch_add(1, SeqCst))).await?;
            }
            self.0.do_send(Say(0, self.1.fetch_add(1, SeqCst)))
        }
    }

    run(cluster(1), rooms, async |net, journal| {
        net.node(0).add_part("lines", Lines(room(&net, 0, "a"), 0.into())).await.unwrap();
        net.drain(0);
        assert!(net.until_ended(0, 10 * SECOND).await);
        net.advance(SECOND).await;
        assert_all_lines(&journal, &["a".to_owned()], 0, 42);
    });
}

#[test]
fn an_instance_that_a_database_has_refused_is_replaced_above_the_reported_term() {
    run(cluster(1), rooms, async |net, journal| {
        room(&net, 0, "a").send(Say(0, 0)).await.unwrap();
        let host = net.node(journal.hosts_of(&net, "a")[0]).group("all");
        let own = journal.lock().running["a"][0];
        host.report_term_of("rooms", "a", Term { number: own.number - 1, ..own }).unwrap();
        net.advance(SECOND).await;
        assert_eq!(room(&net, 0, "a").send(Say(0, 1)).await, Ok(2));
        let higher = Term { number: own.number + 3_600_000_000, ..own };
        host.report_term_of("rooms", "a", higher).unwrap();
        net.advance(SECOND).await;
        assert_eq!(room(&net, 0, "a").send(Say(0, 2)).await, Ok(1));
        assert!(journal.lock().running["a"][0] > higher);
        assert_eq!(net.node(0).group("all").report_term_of("rooms", "a", higher).unwrap_err().kind, ErrorKind::NoOffer);
    });
}
