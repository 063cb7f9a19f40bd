use super::*;
use crate::{identity::NodeAddr, swim::Incarnation};

const INTERVAL: Duration = Duration::from_millis(200);

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn news(port: u16, claim: Claim) -> Entry {
    let node = NodeAddr::new("127.0.0.1", port);
    let update = Update { peer: node.key(), incarnation: Incarnation { life: 1, turn: 1 }, claim, by: node.key() };
    Entry { update, node, declared: None }
}

/// Returns when a collector sends, and how many pieces, if so many verdicts reach it within two seconds.
fn rumors(deaths: u16) -> Vec<(u64, usize)> {
    let (mut collector, mut rumors) = (Collecting::new(INTERVAL), Vec::new());
    for now in 0..4_000 {
        let dying = (0..deaths).filter(|death| u64::from(*death) * 2_000 / u64::from(deaths) == now);
        assert!(collector.gather(ms(now), dying.map(|port| news(port + 1, Claim::Dead)).collect()));
        rumors.extend(Some((now, collector.take(ms(now), false).len())).filter(|(_, pieces)| *pieces > 0));
    }
    rumors
}

#[test]
fn a_lone_verdict_leaves_at_once_and_many_share_few_rumors() {
    assert_eq!(rumors(1), [(10, 1)]);
    for deaths in [5, 50] {
        let (few, many) = (rumors(deaths), rumors(10 * deaths));
        assert!(many.len() <= 3 * few.len(), "{few:?} and {many:?}");
        assert_eq!(many.iter().map(|(_, pieces)| pieces).sum::<usize>(), usize::from(10 * deaths));
    }
}

#[test]
fn a_node_spreads_its_news_itself_unless_it_sees_it_return() {
    let mut node = Collecting::new(INTERVAL);
    assert!(node.add(news(1, Claim::Dead), MIN_MEMBERS - 1).is_some() && node.add(news(1, Claim::Left), 100).is_some());
    assert!([1, 2].into_iter().all(|port| node.add(news(port, Claim::Suspect), 100).is_none()));
    let entrusted = node.entrust(ms(0), 10, ms(200));
    node.note_taker(ms(5), &entrusted, Some(entrusted[0].update.peer));
    node.heard(&[news(1, Claim::Dead)]);
    assert_eq!((node.take(ms(3_199), false), node.take(ms(3_200), false)), (vec![], vec![news(2, Claim::Suspect)]));

    assert!(node.add(news(3, Claim::Dead), 100).is_none());
    let refused = node.entrust(ms(4_000), 10, ms(200));
    node.note_taker(ms(4_005), &refused, None);
    assert_eq!((node.take(ms(4_005), false), node.due()), (refused, None));
}

#[test]
fn a_collector_takes_a_bounded_flood_and_no_newcomers() {
    let mut collector = Collecting::new(INTERVAL);
    let verdicts = |page: u16| (1..=128).map(|port| news(128 * page + port, Claim::Dead)).collect();
    let taken = (0..).take_while(|page| collector.gather(ms(1), verdicts(*page))).count();
    assert_eq!((taken * 128, collector.take(ms(20), false).len()), (MAX_PIECES, MAX_PIECES));
    let mut newcomer = news(2, Claim::Alive);
    newcomer.update.incarnation.turn = 0;
    assert!(!collector.gather(ms(1_000), vec![newcomer]) && collector.gather(ms(1_000), vec![news(2, Claim::Alive)]));
}

#[test]
fn the_same_news_of_many_members_does_not_fill_a_collector() {
    let mut collector = Collecting::new(INTERVAL);
    assert!((0..2 * MAX_PIECES).all(|_| collector.gather(ms(1), vec![news(1, Claim::Alive)])));
    assert_eq!(collector.take(ms(20), false), [news(1, Claim::Alive)]);
}
