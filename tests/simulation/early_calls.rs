//! What becomes of the calls and messages of a program whose node is still joining.

use std::time::Duration;

use chinwag::ErrorKind;
use chinwag_simulation::{GROUP, Simulation};
use futures_util::{FutureExt as _, future::join_all};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    sink::{Note, Sink},
    support::{kind, until},
};

#[test]
fn a_node_that_is_joining_gives_no_key_to_its_own_actor() {
    let run = Simulation::realistic(1).nodes(2).seeds([0]).run(async |net| {
        let [owner, own] = [Sink::default(), Sink::default()];
        net.node(0).offer(owner.offer("sink")).await.unwrap();
        net.node(0).offer(owner.offer("other")).await.unwrap();
        net.pause(0);
        net.restart(1);
        net.node(1).offer(own.offer("sink")).await.unwrap();
        let sinks = net.node(1).group(GROUP).actor::<Note>("sink", "note");
        let others = net.node(1).group(GROUP).actor::<Note>("other", "note");
        let note = |number| Note(number, Vec::new());

        // any member will do, so this does not wait
        sinks.any().send(note(0)).await.unwrap();
        let kinds = tokio::join!(
            sinks.by_key(&1).send(note(1)).map(kind),
            sinks.by_key(&1).tell(note(2)).map(kind),
            sinks.owner_of(&1).map(kind),
            async { sinks.all().ask(note(3)).await.err().unwrap().kind },
            others.any().send(note(4)).map(kind),
            others.gossip(note(5)).map(kind),
            others.spread(note(6)).map(kind),
        );
        for kind in <[_; 7]>::from(kinds) {
            assert_eq!(kind, ErrorKind::Busy);
        }
        assert_eq!(own.got(), [0]);

        let calls = join_all((10..30).map(|key| sinks.by_key(&key).send(note(key))));
        let (results, ()) = tokio::join!(calls, async { net.resume(0) });
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        assert!(owner.count() > 0);
        for key in 10..30 {
            let is_own = sinks.owner_of(&key).await.unwrap().node.is_same_node(&net.addr(1));
            assert_eq!((own.got().contains(&key), owner.got().contains(&key)), (is_own, !is_own));
        }
    });
    run.unwrap();
}

#[test]
fn the_wait_for_joining_takes_from_the_time_of_each_call() {
    const SECOND: Duration = Duration::from_secs(1);
    let run = Simulation::realistic(1).nodes(2).seeds([0]).run(async |net| {
        let stuck = Sink::default();
        stuck.pause(60_000);
        net.node(0).offer(stuck.offer("sink")).await.unwrap();
        net.node(0).group(GROUP).actor::<Note>("sink", "note").any().send(Note(0, Vec::new())).await.unwrap();
        net.pause(0);
        net.restart(1);
        let hurried = net.node(1).with_deadline(SECOND).group(GROUP);
        let sinks = hurried.actor::<Note>("sink", "note");
        let note = |number| Note(number, Vec::new());

        let began = Instant::now();
        assert_eq!(kind(sinks.by_key(&1).with_deadline(SECOND / 10).tell(note(0)).await), ErrorKind::Busy);
        assert!(began.elapsed() < SECOND / 5, "{:?}", began.elapsed());

        let began = Instant::now();
        let kinds = join_all((0..3).map(|number| sinks.spread(note(number)).map(kind))).await;
        assert_eq!(kinds, [ErrorKind::Busy, ErrorKind::Busy, ErrorKind::Busy]);
        assert!(began.elapsed() < SECOND * 11 / 10, "{:?}", began.elapsed());

        // the node joins after half of the time, and the actor does not answer
        let began = Instant::now();
        let joining = async {
            sleep(SECOND / 2).await;
            net.resume(0);
        };
        let all = sinks.all();
        let ((), typed, untyped) =
            tokio::join!(joining, all.send(note(3)), hurried.call_each::<usize>("sink", "note", (note(4),)));
        for reply in [typed, untyped] {
            assert_eq!(reply.unwrap().errors[&net.node(0).sid()].kind, ErrorKind::DeadlineExceeded);
        }
        assert!(began.elapsed() < SECOND * 11 / 10, "{:?}", began.elapsed());
    });
    run.unwrap();
}

#[test]
fn a_rumor_reaches_the_members_if_its_origin_starts_sends_and_drains() {
    for is_stream in [false, true] {
        let run = Simulation::realistic(1).nodes(2).seeds([0]).run(async |net| {
            let member = Sink::default();
            net.node(0).offer(member.offer("sink")).await.unwrap();
            net.restart(1);
            net.node(1).offer(Sink::default().offer("sink")).await.unwrap();
            let sinks = net.node(1).group(GROUP).actor::<Note>("sink", "note");
            let note = Note(0, Vec::new());
            let sent = if is_stream { sinks.spread(note).await } else { sinks.gossip(note).await };
            sent.unwrap();
            net.drain(1);
            until("the member has the rumor", async || member.got() == [0]).await;
        });
        run.unwrap();
    }
}

#[test]
fn a_message_of_a_topic_reaches_its_subscribers_if_its_publisher_starts_sends_and_drains() {
    let run = Simulation::realistic(1).nodes(2).seeds([0]).run(async |net| {
        let topic = |node| net.node(node).group(GROUP).topic::<u32>("news");
        let mut messages = topic(0).messages().await.unwrap();
        net.restart(1);
        topic(1).publish(7).await.unwrap();
        net.drain(1);
        let first = timeout(Duration::from_mins(1), messages.next()).await;
        assert!(matches!(first, Ok(Some(Ok(7)))), "{first:?}");
    });
    run.unwrap();
}

#[test]
fn a_drain_ends_the_wait_for_joining_with_stopping() {
    let run = Simulation::realistic(1).nodes(2).seeds([0]).run(async |net| {
        net.pause(0);
        net.restart(1);
        let sinks = net.node(1).group(GROUP).actor::<Note>("sink", "note");
        let (owner, ()) = tokio::join!(sinks.owner_of(&1), async { net.drain(1) });
        assert_eq!(kind(owner), ErrorKind::Stopping);
    });
    run.unwrap();
}
