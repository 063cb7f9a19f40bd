//! What a lobby needs: the running keys, a message to all of them, and what a key that moves or loses is told.

use chinwag::{Gap, KeyPage, Subscription};

use super::*;

fn lobby(net: &Net) -> GroupAddr<Room> {
    net.node(0).group("all").addr("rooms")
}

async fn all_keys(net: &Net, prefix: &str) -> Vec<String> {
    let mut all = Vec::new();
    let mut after = None;
    loop {
        let KeyPage { keys, next, .. } = lobby(net).running_keys(prefix, after.as_deref()).await.unwrap();
        all.extend(keys);
        after = next;
        if after.is_none() {
            return all;
        }
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn each_key_is_listed_and_told_once_while_its_hosts_restart() {
    for seed in 0..sized(1, 4) {
        run(cluster(seed).latency(Latency::Uniform(1, 40)), moving_rooms, async |net, journal| {
            let mut keys = keys(30);
            keys.sort();
            join_all(keys.iter().map(|key| room(&net, 0, key).send(Order::Count))).await;
            let has_ended = Cell::new(false);
            let deploy = async {
                for host in 1..4 {
                    net.drain(host);
                    assert!(net.until_ended(host, 10 * SECOND).await);
                    net.restart(host);
                    net.advance(2 * SECOND).await;
                }
                has_ended.set(true);
            };
            let announce = async {
                let mut said = 0;
                while !has_ended.get() {
                    assert_eq!(lobby(&net).tell_running_keys("", Say(0, said)).await, Ok(keys.len()));
                    said += 1;
                }
                said
            };
            let ((), said) = join(deploy, announce).await;
            net.advance(3 * SECOND).await;
            assert_all_lines(&journal, &keys, 0, said);
            assert_eq!(all_keys(&net, "").await, keys);
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_listing_has_pages_and_a_prefix_and_no_page_lacks_a_host() {
    run(cluster(1), rooms, async |net, _| {
        let mut keys = keys(2_100);
        keys.sort();
        join_all(keys.iter().map(|key| room(&net, 0, key).send(Order::Count))).await;
        assert_eq!(all_keys(&net, "").await, keys);
        keys.retain(|key| key.starts_with("room 1"));
        assert_eq!(all_keys(&net, "room 1").await, keys);
        net.pause(1);
        let hurried = net.node(0).with_deadline(SECOND).group("all").addr::<Room>("rooms");
        assert_eq!(hurried.running_keys("", None).await.unwrap_err().kind, ErrorKind::Busy);
    });
}

#[test]
fn operators_see_the_busiest_keys_and_the_metrics_of_their_name() {
    run(cluster(1), rooms, async |net, journal| {
        room(&net, 0, "idle").send(Order::Count).await.unwrap();
        room(&net, 0, "stuck").send(Order::Slow(60 * SECOND)).await.unwrap();
        for number in 0..4 {
            room(&net, 0, "stuck").do_send(Say(0, number)).unwrap();
        }
        net.advance(2 * SECOND).await;
        let mut busiest = Value::Null;
        let asking =
            async { busiest = net.node(0).call(Gid::all(), "rooms", "@busiest", ()).await.unwrap().into_value() };
        talk_during(&net, 0, &["busy".to_owned()], 10 * MILLISECOND, asking).await;
        let busiest: serde_json::Value = busiest.deserialize().unwrap();
        let [busy, stuck] = &busiest["keys"].as_array().unwrap()[..] else { panic!("{busiest}") };
        assert!(busy["key"] == "busy" && (90..=110).contains(&busy["perSecond"].as_u64().unwrap()), "{busy}");
        assert!(stuck["key"] == "stuck" && stuck["waiting"] == 3, "{stuck}");

        let metrics = net.node(journal.hosts_of(&net, "busy")[0]).status().get("metrics").await.unwrap();
        let metrics: serde_json::Value = metrics.deserialize().unwrap();
        let methods = metrics["calls"]["methods"].as_array().unwrap();
        assert!(methods.iter().any(|counts| counts["service"] == "rooms" && counts["method"] == "say"), "{methods:?}");
        assert!(methods.iter().all(|counts| counts["service"] != "address"), "{methods:?}");
    });
}

#[test]
fn a_key_that_is_outranked_offers_its_state_to_the_instance_that_stays() {
    let merging =
        |node: &NodeHandle, journal: &Journal| rooms(node, journal).when_outranked(|room| Say(9, room.state.count));
    run(cluster(1), merging, async |net, journal| {
        for number in 0..3 {
            room(&net, 0, "a").send(Say(0, number)).await.unwrap();
        }
        let frozen = journal.hosts_of(&net, "a")[0];
        net.pause(frozen);
        net.advance(10 * SECOND).await;
        assert_eq!(room(&net, 0, "a").send(Say(0, 3)).await, Ok(1));
        net.resume(frozen);
        assert!(net.until(30 * SECOND, |_| journal.lines_of("a", 9) == [3]).await);
        assert_eq!(room(&net, 0, "a").send(Say(0, 4)).await, Ok(3));
    });
}

/// Records the messages of a topic, and `None` for a gap.
struct Hall {
    node: NodeHandle,
    heard: Heard,
    _subscription: Option<Subscription>,
}
takes!(Hall: Said = "said");

type Heard = Arc<Mutex<Vec<Option<u32>>>>;

impl Actor for Hall {
    type Context = Context<Hall>;

    fn started(&mut self, context: &mut Context<Hall>) {
        let topic = self.node.group("all").topic::<Said>("news");
        let subscribing = topic.subscribe_with_gaps(context.address().recipient(), context.address().recipient());
        context.wait(subscribing.into_actor(self).map(|subscription, hall, _| hall._subscription = subscription.ok()));
    }
}

impl Handler<Said> for Hall {
    type Result = ();

    fn handle(&mut self, Said(number): Said, _: &mut Context<Hall>) {
        self.heard.lock().unwrap().push(Some(number));
    }
}

impl Handler<Gap> for Hall {
    type Result = ();

    fn handle(&mut self, _: Gap, _: &mut Context<Hall>) {
        self.heard.lock().unwrap().push(None);
    }
}

#[test]
fn a_key_that_has_moved_begins_its_subscriptions_with_a_gap() {
    let run = cluster(1).run(async |net| {
        let heard = Heard::default();
        for host in [1, 2] {
            let (node, of_hall) = (net.node(host), heard.clone());
            let make = move || Hall { node: node.clone(), heard: of_hall.clone(), _subscription: None };
            let restore = make.clone();
            let halls = net.node(host).group("all").per_key("halls", move |_, _| make()).takes_all();
            halls.moves_state(|_| 0, move |_, _, _| restore()).start().await.unwrap();
            net.advance(SECOND).await;
            net.node(0).group("all").addr::<Hall>("halls").key("k").send(Said(host as u32)).await.unwrap();
        }
        net.drain(1);
        net.advance(5 * SECOND).await;
        net.node(0).group("all").topic::<Said>("news").publish(Said(3)).await.unwrap();
        net.advance(SECOND).await;
        assert_eq!(*heard.lock().unwrap(), [Some(1), Some(2), None, Some(3)]);
    });
    run.unwrap();
}
