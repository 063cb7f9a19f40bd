//! A member that lies: it sends what any member can send, in the names of others and with made-up numbers.
//!
//! Its own node works as it should, so that everything that holds without the lies must hold in spite of them.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    time::Duration,
};

use chinwag_protocol::{
    call::Remote,
    clock::HybridTime,
    facts::{Changes, Compare, Version},
    group::Member,
    identity::{Gid, NodeAddr},
    peer::{self, Body, Entry, Gossip, Message, Outgoing, Ping, Stated},
    rumor::{Id, Position, Request, Rumor, Urgency},
    swim::{Claim, Incarnation, Statement, Update},
    value::Value,
};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt as _, seq::index};
use tokio::time::sleep;

use crate::{
    Net, gid,
    machine::runtime,
    network::address::address,
    seeds::{SCENARIO, generator},
    skew::Skew,
};

/// How many lies a member tells at a time.
const LIES: usize = 12;

/// The longest pause between two lies, in milliseconds.
const PAUSE: u64 = 200;

/// The most members that one lie makes up.
const MAX_INVENTED_MEMBERS: usize = 200;

const HOUR: u64 = 3_600_000;

/// How long the liar waits for an answer.
const TIMEOUT: Duration = Duration::from_millis(500);

/// The time within which a node has refuted a lie about it, or its members have asked it about a forged rumor. A guess.
const EXPOSED_WITHIN: Duration = Duration::from_secs(20);

/// The nodes that were said to have left while they were down, each with the life that could not deny it.
#[derive(Default)]
struct FalseFarewells(RefCell<BTreeSet<(usize, u32)>>);

/// When the first and the last lie about each node were told.
#[derive(Default)]
struct Victims(RefCell<BTreeMap<usize, RangeInclusive<Duration>>>);

/// How many rumors were made up in the group of the nodes.
#[derive(Default)]
struct Forgeries(Cell<usize>);

/// Whether any member was made up.
#[derive(Default)]
struct Inventions(Cell<bool>);

/// Returns whether nodes may know of members that do not exist.
pub(crate) fn has_invented_members(net: &Net) -> bool {
    net.state::<Inventions>().0.get()
}

/// Returns how many made-up rumors may take the room of true ones among those that members retain.
pub(crate) fn forged_rumors(net: &Net) -> usize {
    net.state::<Forgeries>().0.get()
}

/// Returns whether a lie about a node can have spoiled a rumor that the node has started at the beginning of a time, by its end.
pub(crate) fn was_lied_about(net: &Net, node: usize, time: RangeInclusive<Duration>) -> bool {
    let victims = net.state::<Victims>();
    let victims = victims.0.borrow();
    victims.get(&node).is_some_and(|lies| lies.start() <= time.end() && *time.start() <= *lies.end() + EXPOSED_WITHIN)
}

/// Returns whether a node was said to have left while it was down, and has started again without its state. To those who heard that, it
/// is a node that has left and starts anew, which comes into no group that it does not name.
pub(crate) fn has_left_by_a_lie(net: &Net, node: usize) -> bool {
    net.state::<FalseFarewells>().0.borrow().range((node, 0)..(node, net.remembers(node))).next().is_some()
}

/// Makes a member lie for a while. The same seed tells the same lies.
pub(crate) fn lie(net: &Net, liar: usize, seed: u64) {
    let net = net.clone();
    let life = net.life(liar);
    runtime::spawn(async move {
        let mut rng = generator(seed, SCENARIO, 2);
        for _ in 0..LIES {
            sleep(Duration::from_millis(rng.random_range(0..=PAUSE))).await;
            if !net.is_up(liar) || net.life(liar) != life || net.len() < 3 {
                return;
            }
            let about = (liar + rng.random_range(1..net.len())) % net.len();
            let body = body(&net, liar, about, &mut rng);
            let (from, stated) = sender(&net, liar, about, &mut rng);
            // members that the liar makes up in its own name concern no other node
            if !matches!(body, Body::Sync(_)) || from != net.addr(liar) {
                let victims = net.state::<Victims>();
                let mut victims = victims.0.borrow_mut();
                let first = victims.get(&about).map_or(net.now(), |lies| *lies.start());
                victims.insert(about, first..=net.now());
            }
            let request: Outgoing = peer::Request { from: Some(Member::from(from)), stated, body }.into();
            let listeners = rng.random_range(1..=net.len());
            for to in index::sample(&mut rng, net.len(), listeners).into_iter().filter(|to| *to != liar) {
                let answer = net.transport(liar).ask(&net.addr(to), request.clone(), TIMEOUT);
                runtime::spawn(async move { drop(answer.await) });
            }
        }
    });
}

/// The number of a life: true, possible, or absurd.
fn life(net: &Net, about: usize, rng: &mut ChaCha8Rng) -> u64 {
    let now = Skew::none(about).time_of_day(net.now());
    match rng.random_range(0..5) {
        0 | 1 => net.incarnation(about),
        2 => now + rng.random_range(0..HOUR),
        3 => now + rng.random_range(0..3 * HOUR),
        _ => 1 << 48,
    }
}

fn turn(rng: &mut ChaCha8Rng) -> u32 {
    match rng.random_range(0..3) {
        0 => 0,
        1 => rng.random_range(0..2_000),
        _ => u32::MAX,
    }
}

/// The liar itself, or the node that it lies about.
fn sender(net: &Net, liar: usize, about: usize, rng: &mut ChaCha8Rng) -> (NodeAddr, Stated) {
    if rng.random() {
        return (net.addr(liar), Stated::default());
    }
    let incarnation = Incarnation { life: life(net, about, rng), turn: turn(rng) };
    (net.addr(about), Stated { statement: Statement::of(incarnation), ..Stated::default() })
}

fn entry(about: NodeAddr, by: &NodeAddr, incarnation: Incarnation, claim: Claim) -> Entry {
    let update = Update { peer: about.key(), incarnation, claim, by: by.key() };
    Entry { update, node: about, declared: None }
}

fn body(net: &Net, liar: usize, about: usize, rng: &mut ChaCha8Rng) -> Body {
    let victim = net.addr(about);
    let incarnation = Incarnation { life: life(net, about, rng), turn: turn(rng) };
    let id = |rng: &mut ChaCha8Rng| {
        let sequence = if rng.random() { rng.random_range(1..40) } else { 1 << rng.random_range(5..48) };
        Id::Numbered { origin: victim.key(), token: incarnation.life, sequence }
    };
    let gossip = |gid: Gid, request| Body::Gossip(Gossip { gid, quiet: true, direct: false, listed: None, request });
    let group = if rng.random() { gid(net.group()) } else { Gid::all() };
    match rng.random_range(0..6) {
        0 | 1 => {
            let claims = [Claim::Alive, Claim::Suspect, Claim::Dead, Claim::Left];
            let claim = claims.get(rng.random_range(0..claims.len())).copied().unwrap_or(Claim::Dead);
            let by = net.addr(if rng.random() { liar } else { about });
            if claim == Claim::Left && !net.lives(about) {
                net.state::<FalseFarewells>().0.borrow_mut().insert((about, net.life(about)));
            }
            Body::Ping(Ping { about: Some(Box::new(entry(victim, &by, incarnation, claim))), ..Ping::default() })
        }
        2 => {
            // nobody listens at these addresses
            let first = net.len() + rng.random_range(0..10_000);
            // the checks look at every member of every node again and again, so crowds are rare
            let most = if rng.random_ratio(1, 16) { MAX_INVENTED_MEMBERS } else { 8 };
            let strangers = (first..first + rng.random_range(1..=most)).map(address);
            let incarnation = Incarnation::of_life(incarnation.life);
            let news = strangers.map(|node| entry(node, &net.addr(liar), incarnation, Claim::Alive)).collect();
            net.state::<Inventions>().0.set(true);
            let parts = vec![rng.random()];
            let first = 0;
            Body::Sync(peer::Sync { parts, first, news, merge: None, joining: None })
        }
        3 => gossip(group, Request::Offer((0..9).map(|_| id(rng)).collect())),
        4 => {
            let version = Version { life: incarnation.life, change: 1 << rng.random_range(0..48) };
            let entries = [("tag/lie".into(), Some(Value::from(true)))].into_iter().collect();
            let news = vec![Changes { node: victim, version, since: 0, entries }];
            Body::Facts(Compare { news, ..Compare::default() })
        }
        _ => {
            let arguments = Value::from(vec![Value::from("sid")]);
            let remote = Remote::new("status", "get");
            let message = Message::new(arguments, remote);
            let stamp = HybridTime::new(1_000 * life(net, about, rng));
            let previous = Position { stamp, messages: rng.random_range(0..100), ..Position::default() };
            let rumor = Rumor {
                id: id(rng),
                hop: 1,
                stamp,
                previous: rng.random::<bool>().then_some(previous),
                age: Duration::ZERO,
                urgency: Urgency::Normal,
                replay: rng.random(),
                size: 100.into(),
                message: message.into(),
            };
            net.state::<Forgeries>().0.set(forged_rumors(net) + usize::from(!group.is_all()));
            gossip(group, Request::Push(rumor))
        }
    }
}
