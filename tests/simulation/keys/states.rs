//! A drain loses no state while another host runs.

use super::{
    instances::{rooms_with_database, start_strays, troubles},
    *,
};

/// A version of the state that lacks the rooms' own.
#[derive(Serialize, Deserialize)]
struct NextState {
    title: String,
}

/// Returns rooms that cannot read the state of [`moving_rooms`].
fn next_rooms(node: &NodeHandle, journal: &Journal) -> PerKey<Room> {
    let of_next = journal.clone();
    let restore = move |key, term, _| Room { key, term, journal: of_next.clone(), state: RoomState::default() };
    rooms(node, journal).moves_state(|_| NextState { title: String::new() }, restore)
}

async fn replace_hosting(net: &Net, node: usize, rooms: PerKey<Room>) {
    net.node(node).group("all").resign("rooms").await.unwrap();
    rooms.start().await.unwrap();
}

async fn drain_whole(net: &Net, node: usize) {
    let leaver = net.node(node);
    net.drain(node);
    assert!(net.until_ended(node, 60 * SECOND).await);
    assert_eq!(leaver.not_handed_over(), BTreeMap::new());
}

async fn assert_counts(net: &Net, keys: &[String], count: u32) {
    for key in keys {
        assert_eq!(room(net, 0, key).send(Say(0, count - 1)).await, Ok(count), "{key}");
    }
}

/// Starts each key with one line on node 1, and lets the other hosts come back.
async fn start_on_first(net: &Net, journal: &Journal, keys: &[String]) {
    start_strays(net, journal, keys).await;
    net.advance(3 * SECOND).await;
}

#[test]
fn a_large_state_moves_in_parts() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let room = room(&net, 0, "a");
        room.send(Say(0, 0)).await.unwrap();
        room.send(Order::Grow(5 << 20)).await.unwrap();
        drain_whole(&net, journal.hosts_of(&net, "a")[0]).await;
        assert_eq!(room.send(Say(0, 1)).await, Ok(2));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_state_passes_the_hosts_that_are_full_or_cannot_read_it() {
    let full = |node: &NodeHandle, journal: &Journal| moving_rooms(node, journal).max_instances(1);
    for unfit in [next_rooms as fn(&NodeHandle, &Journal) -> PerKey<Room>, full] {
        run(cluster(1), moving_rooms, async |net, journal| {
            let keys = keys(12);
            start_on_first(&net, &journal, &keys).await;
            replace_hosting(&net, 2, unfit(&net.node(2), &journal)).await;
            drain_whole(&net, 1).await;
            assert_counts(&net, &keys, 2).await;
            // the owner that has not taken a key starts no twin, before or after the attempt to return it
            net.restart(1);
            net.advance(60 * SECOND).await;
            assert_counts(&net, &keys, 3).await;
            assert_eq!(journal.lock().most_at_once, 1);
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_state_that_no_host_can_read_fails_its_calls_until_one_can_or_it_is_dropped() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let keys = keys(3);
        start_on_first(&net, &journal, &keys).await;
        for host in [2, 3] {
            replace_hosting(&net, host, next_rooms(&net.node(host), &journal)).await;
        }
        drain_whole(&net, 1).await;
        drain_whole(&net, 2).await;
        net.advance(15 * SECOND).await;
        let why = room(&net, 0, &keys[0]).send(Say(0, 1)).await.unwrap_err();
        assert!(why.performed() == Performed::No && why.message.contains("title"), "{why}");
        assert!(troubles(&net, 3).await.contains("without a host that can use its state"));

        room(&net, 0, &keys[0]).drop_unreadable_state().await.unwrap();
        assert_counts(&net, &keys[..1], 1).await;
        net.restart(1);
        net.advance(5 * SECOND).await;
        assert_counts(&net, &keys[1..], 2).await;
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_host_that_can_read_a_state_gets_it_once_its_constructor_succeeds() {
    let is_down = Arc::new(AtomicBool::new(true));
    run(cluster(1), moving_rooms, async |net, journal| {
        let keys = keys(3);
        start_on_first(&net, &journal, &keys).await;
        for host in [2, 3] {
            replace_hosting(&net, host, next_rooms(&net.node(host), &journal)).await;
        }
        drain_whole(&net, 1).await;
        rooms_with_database(is_down.clone())(&net.node(0), &journal).start().await.unwrap();
        net.advance(20 * SECOND).await;
        is_down.store(false, SeqCst);
        net.advance(6 * SECOND).await;
        assert_counts(&net, &keys, 2).await;
    });
}

#[test]
fn a_drain_ends_once_the_next_host_has_the_bytes_although_its_constructor_fails() {
    let is_down = Arc::new(AtomicBool::new(true));
    run(cluster(1), rooms_with_database(is_down.clone()), async |net, journal| {
        let keys = keys(1);
        assert_counts(&net, &keys, 1).await;
        drain_whole(&net, journal.hosts_of(&net, &keys[0])[0]).await;
        net.advance(20 * SECOND).await;
        is_down.store(false, SeqCst);
        net.advance(6 * SECOND).await;
        assert_counts(&net, &keys, 2).await;
    });
}

#[test]
fn a_host_can_resign_as_soon_as_the_next_one_has_started() {
    run(cluster(1).nodes(2), moving_rooms, async |net, journal| {
        let keys = keys(4);
        assert_counts(&net, &keys, 1).await;
        moving_rooms(&net.node(0), &journal).start().await.unwrap();
        net.node(1).group("all").resign("rooms").await.unwrap();
        assert_counts(&net, &keys, 2).await;
    });
}

#[test]
fn the_last_host_saves_its_states_in_a_map_when_it_drains() {
    let describe = |node: &NodeHandle, journal: &Journal| {
        let counts = node.group("all").map::<String, u32>("counts");
        rooms(node, journal).before_stop(move |room| {
            let counts = counts.clone();
            let key = room.key.clone();
            let count = room.state.count;
            async move {
                sleep(SECOND).await;
                counts.set(key, count).await
            }
        })
    };
    run(cluster(1).nodes(2), describe, async |net, _| {
        room(&net, 0, "a").send(Say(0, 0)).await.unwrap();
        drain_whole(&net, 1).await;
        assert_eq!(net.node(0).group("all").map::<String, u32>("counts").get("a"), Ok(Some(1)));
    });
}
