//! What a typed message and a rumor cost, in allocations, frames and system calls.
//!
//! This program counts its own allocations, and puts counting functions in the place of three of the C library. The nodes are in this process,
//! so a count covers both ends. Each limit holds for a short run and for a long one.
//!
//! Counts are exact in the simulator, and are taken once. Real nodes are used only for what it lacks: sockets, and other threads.
#![allow(unsafe_code, reason = "an allocator and functions of the C library")]

use std::{
    alloc::{GlobalAlloc, Layout, System},
    ffi::{c_int, c_void},
    ptr::null,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use actix::{Actor, Context, Handler, Message};
use chinwag::{GroupActor, Node, Offer, RemoteRecipient, Topic};
use chinwag_simulation::{Net, Simulation, scenario::Scenario};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use crate::form::sized;

static ALLOCATIONS: AtomicU64 = AtomicU64::new(0);
static FREES: AtomicU64 = AtomicU64::new(0);
static WRITES: AtomicU64 = AtomicU64::new(0);
static READS: AtomicU64 = AtomicU64::new(0);
static CONNECTS: AtomicU64 = AtomicU64::new(0);

struct Counting;

// SAFETY: all is left to the system's allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.fetch_add(1, Relaxed);
        // SAFETY: the caller's promises are passed on.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        FREES.fetch_add(1, Relaxed);
        // SAFETY: the same.
        unsafe { System.dealloc(block, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

#[unsafe(no_mangle)]
unsafe extern "C" fn send(socket: c_int, bytes: *const c_void, length: usize, flags: c_int) -> isize {
    WRITES.fetch_add(1, Relaxed);
    // SAFETY: this is what the C library does.
    unsafe { libc::sendto(socket, bytes, length, flags, null(), 0) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn recv(socket: c_int, bytes: *mut c_void, length: usize, flags: c_int) -> isize {
    READS.fetch_add(1, Relaxed);
    // SAFETY: the same.
    unsafe { libc::recvfrom(socket, bytes, length, flags, std::ptr::null_mut(), std::ptr::null_mut()) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn connect(socket: c_int, address: *const libc::sockaddr, length: libc::socklen_t) -> c_int {
    CONNECTS.fetch_add(1, Relaxed);
    // SAFETY: the same.
    unsafe { libc::syscall(libc::SYS_connect, socket, address, length) as c_int }
}

static HEARD: AtomicU64 = AtomicU64::new(0);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Note(String);

struct Sink;

impl Actor for Sink {
    type Context = Context<Sink>;
}

impl Handler<Note> for Sink {
    type Result = ();

    fn handle(&mut self, _: Note, _: &mut Context<Sink>) {
        HEARD.fetch_add(1, Relaxed);
    }
}

/// Checks the allocations and frames for each of the operations that `run` makes, after a run that opens the links.
async fn check_exactly(net: &Net, what: &str, operations: u64, most: [f64; 2], run: impl AsyncFn(u64)) {
    run(operations).await;
    for operations in [operations, sized(2, 3) * operations] {
        let counts = || [ALLOCATIONS.load(Relaxed), net.counts().frames];
        let each = count_each(operations, counts, &run).await;
        assert_within(&format!("{what}, {operations} times: allocations and frames"), each, most);
    }
}

/// Checks the allocations, writes, reads and connections of real nodes. A busy machine cuts batches short, which only adds to a count, so
/// this takes the least of several runs. It thus finds only the costs that come each time.
async fn check(what: &str, operations: u64, most: [f64; 4], run: impl AsyncFn(u64)) {
    let counts = || [&ALLOCATIONS, &WRITES, &READS, &CONNECTS].map(|count| count.load(Relaxed));
    for operations in [operations, sized(2, 3) * operations] {
        let mut least = [f64::MAX; 4];
        for _ in 0..50 {
            let each = count_each(operations, counts, &run).await;
            least = std::array::from_fn(|kind| least[kind].min(each[kind]));
            if is_within(least, most) {
                break;
            }
        }
        assert_within(&format!("{what}, {operations} times: allocations, writes, reads and connections"), least, most);
    }
}

fn is_within<const KINDS: usize>(each: [f64; KINDS], most: [f64; KINDS]) -> bool {
    each.iter().zip(most).all(|(each, most)| *each <= most)
}

async fn count_each<const KINDS: usize>(
    operations: u64,
    counts: impl Fn() -> [u64; KINDS],
    run: &impl AsyncFn(u64),
) -> [f64; KINDS] {
    let before = counts();
    run(operations).await;
    let after = counts();
    std::array::from_fn(|kind| (after[kind] - before[kind]) as f64 / operations as f64)
}

fn assert_within<const KINDS: usize>(what: &str, each: [f64; KINDS], most: [f64; KINDS]) {
    println!("{what}: {each:.2?}");

    assert!(each[1] > 0.0 && is_within(each, most), "{what}: {each:.2?}, and at most {most:?}");
}

async fn until(mut holds: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), waiting).await.unwrap();
}

fn note() -> Note {
    Note("x".repeat(100))
}

async fn send_each(sink: &RemoteRecipient<Note>, count: u64) {
    for _ in 0..count {
        sink.send(note()).await.unwrap();
    }
}

async fn send_by(way: &str, one: &RemoteRecipient<Note>, all: &GroupActor<Note>, topic: &Topic<Note>) {
    match way {
        "tell" => one.tell(note()).await.unwrap(),
        "spread" => all.spread(note()).await.unwrap(),
        _ => topic.publish(note()).await.unwrap(),
    }
}

// one test, because the counts are those of the process
#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn messages_and_rumors_take_few_system_calls_and_allocations() {
    for size in [4, 8] {
        Simulation::realistic(1).nodes(size).with_membership().run(in_the_simulator).unwrap();
    }
    for sessions in [500, sized(1_000, 5_000)] {
        Simulation::realistic(1).nodes(2).with_membership().run(async |net| among_many(net, sessions).await).unwrap();
    }
    swarms_free_their_nodes();
    stay_on_one_core();
    actix::System::new().block_on(on_real_nodes());
}

/// Binds this thread, and those that it starts, to one core. Beside its sender, a node's thread takes the messages as they come. The size
/// of a batch, and so each message's share of its costs, would then depend on which thread is faster.
fn stay_on_one_core() {
    // SAFETY: zeros are an empty set, and the call only reads it.
    let outcome = unsafe {
        let mut cores: libc::cpu_set_t = std::mem::zeroed();
        libc::CPU_SET(usize::try_from(libc::sched_getcpu()).unwrap(), &mut cores);
        libc::sched_setaffinity(0, size_of_val(&cores), &raw const cores)
    };
    assert_eq!(outcome, 0, "{}", std::io::Error::last_os_error());
}

/// A single node that is not freed keeps some hundred blocks.
fn swarms_free_their_nodes() {
    let blocks = || ALLOCATIONS.load(Relaxed) - FREES.load(Relaxed);
    let before = blocks();
    for seed in 0..sized(8, 24) {
        drop(Scenario::drawn(seed).run(false).unwrap());
        assert!(blocks() < before + 100, "{} blocks are left after seed {seed}", blocks() - before);
    }
}

/// A message to one of many unnamed actors on another thread costs as much among more of them.
async fn among_many(net: Net, count: u64) {
    net.advance(Duration::from_secs(30)).await;
    let mut sessions = Vec::new();
    for _ in 0..count {
        let session = net.on_thread(1, || Sink.start()).unwrap();
        sessions.push(net.node(1).address_of::<Note>(session).await.unwrap().through(net.node(0)));
    }
    let broadcast = async |messages: u64| {
        for _ in 0..messages / count {
            let heard = HEARD.load(Relaxed) + count;
            for session in &sessions {
                session.do_send(note()).unwrap();
            }
            until(async || HEARD.load(Relaxed) >= heard).await;
        }
    };
    check_exactly(&net, &format!("a one-way message to one of {count}"), count, [11.0, 0.1], broadcast).await;
    let calls = async |messages: u64| {
        for _ in 0..messages / count {
            for sessions in sessions.chunks(64) {
                join_all(sessions.iter().map(|session| send_each(session, 1))).await;
            }
        }
    };
    check_exactly(&net, &format!("a request to one of {count}"), count, [30.0, 0.3], calls).await;
}

async fn in_the_simulator(net: Net) {
    let size = net.len();
    for node in 0..size {
        net.node(node).offer(Offer::supervised("sink", |_| Sink).handles::<Note>("note")).await.unwrap();
    }
    net.advance(Duration::from_secs(30)).await;
    let all = net.node(0).group(net.group()).actor::<Note>("sink", "note");
    let sink = all.on(&net.addr(1));
    check_exactly(&net, "a request", 100, [30.0, 2.1], async |count| send_each(&sink, count).await).await;
    let side_by_side = async |count| drop(join_all((0..64).map(|_| send_each(&sink, count / 64))).await);
    check_exactly(&net, "a request of 64 in flight", 640, [16.0, 0.2], side_by_side).await;
    let tell = async |count| {
        for _ in 0..count {
            sink.do_send(note()).unwrap();
        }
        send_each(&sink, 1).await;
    };
    check_exactly(&net, "a one-way message", 1_000, [8.5, 0.1], tell).await;
    let topic = |node| net.node(node).group(net.group()).topic::<Note>("notes");
    // an actor that the test starts would not run among the tasks of its node
    let (started, subscriber) = std::sync::mpsc::channel();
    let start = move |_: &_| {
        started.send(Sink.start()).unwrap();
        Sink
    };
    net.node(1).offer(Offer::supervised("starter", start).handles::<Note>("note")).await.unwrap();
    net.advance(Duration::from_secs(5)).await;
    let _subscription = topic(1).subscribe(subscriber.try_recv().unwrap().recipient()).await.unwrap();
    let topic = topic(0);
    for (what, receivers, most) in [("tell", 1, 9.0), ("spread", size as u64, 9.5), ("publish", 1, 8.5)] {
        let stream = async |count| {
            let heard = HEARD.load(Relaxed) + count;
            for _ in 0..count / receivers {
                send_by(what, &sink, &all, &topic).await;
            }
            until(async || HEARD.load(Relaxed) >= heard).await;
        };
        check_exactly(&net, &format!("a delivery by {what}"), 2_000, [most, 0.1], stream).await;
    }
    let gossip = async |count| {
        for _ in 0..count {
            let heard = HEARD.load(Relaxed) + size as u64;
            all.gossip(note()).await.unwrap();
            until(async || HEARD.load(Relaxed) >= heard).await;
        }
    };
    check_exactly(&net, &format!("a rumor to {size}"), 20, [75.0, 2.0].map(|most| most * size as f64), gossip).await;
}

async fn on_real_nodes() {
    let first = Node::builder().port(0).start().await.unwrap();
    let offer = Offer::supervised("sink", |_| Sink).handles::<Note>("note");
    let second = Node::builder().port(0).offer(offer).join(first.addr().to_string()).start().await.unwrap();
    let nodes = [first, second];
    let all = nodes[0].group("all").actor::<Note>("sink", "note");
    all.offered().await.unwrap();
    let sink = all.on(nodes[1].addr());
    check("a request", 100, [30.0, 2.1, 2.1, 0.0], async |count| send_each(&sink, count).await).await;
    // as the README has it: the actor runs on the program's thread
    let here = Sink.start();
    nodes[1].offer(Offer::new("here", here.clone()).handles::<Note>("note")).await.unwrap();
    let (actor, topic) =
        (nodes[0].group("all").actor::<Note>("here", "note"), nodes[0].group("all").topic::<Note>("notes"));
    actor.offered().await.unwrap();
    let _subscription = nodes[1].group("all").topic::<Note>("notes").subscribe(here.recipient()).await.unwrap();
    let address = actor.on(nodes[1].addr());
    for (what, most) in [("tell", 9.0), ("spread", 9.5), ("publish", 8.5)] {
        let stream = async |count| {
            let heard = HEARD.load(Relaxed) + count;
            for _ in 0..count {
                send_by(what, &address, &actor, &topic).await;
            }
            until(async || HEARD.load(Relaxed) >= heard).await;
        };
        check(&format!("{what} for another thread"), 2_000, [most, 0.1, 0.1, 0.0], stream).await;
    }
}
