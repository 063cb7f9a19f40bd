//! What a typed message and a rumor cost between real nodes, in system calls and allocations.
//!
//! This program counts its own allocations, and puts counting functions in the place of three of the C library. The nodes are in this process,
//! so a count covers both ends. Each limit holds for a short run and for a long one.
#![allow(unsafe_code, reason = "an allocator and functions of the C library")]

use std::{
    alloc::{GlobalAlloc, Layout, System},
    ffi::{c_int, c_void},
    ptr::null,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use actix::{Actor, Context, Handler, Message};
use chinwag::{Node, Offer};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

static ALLOCATIONS: AtomicU64 = AtomicU64::new(0);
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

/// Checks the allocations, writes, reads and connections for each of the operations that `run` makes. What happens once, probes, and
/// batches that a busy machine cuts short only add to a count, so a count that is too high is taken again.
async fn check(what: &str, operations: u64, most: [f64; 4], run: impl AsyncFn(u64)) {
    let counts = || [&ALLOCATIONS, &WRITES, &READS, &CONNECTS].map(|count| count.load(Relaxed) as f64);
    let is_within = |each: [f64; 4]| each.iter().zip(most).all(|(each, most)| *each <= most);
    for operations in [operations, 3 * operations] {
        let (mut each, mut attempts) = ([f64::MAX; 4], 0..50);
        while !is_within(each) && attempts.next().is_some() {
            let before = counts();
            run(operations).await;
            each = std::array::from_fn(|kind| each[kind].min((counts()[kind] - before[kind]) / operations as f64));
        }
        println!("{what}, {operations} times: {each:.2?} allocations, writes, reads and connections");
        assert!(each[1] > 0.0 && is_within(each), "{what}, {operations} times: {each:.2?}, and at most {most:?}");
    }
}

async fn until(mut holds: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), waiting).await.unwrap();
}

// one test, because the counts are those of the process
#[actix::test]
async fn messages_and_rumors_take_few_system_calls_and_allocations() {
    let builder = || Node::builder().port(0).offer(Offer::supervised("sink", |_| Sink).handles::<Note>("note"));
    let mut nodes = vec![builder().start().await.unwrap()];
    let (note, all) = (|| Note("x".repeat(100)), nodes[0].group("all").actor::<Note>("sink", "note"));
    let join = async |nodes: &mut Vec<Node>, size: usize| {
        while nodes.len() < size {
            nodes.push(builder().join(nodes[0].addr().to_string()).start().await.unwrap());
        }
        for node in &*nodes {
            let sinks = node.group("all").actor::<Note>("sink", "note");
            until(async || sinks.providers().await.unwrap().len() == size).await;
        }
    };
    join(&mut nodes, 2).await;
    let sink = all.on(nodes[1].addr());
    let send = async |count| {
        for _ in 0..count {
            sink.send(note()).await.unwrap();
        }
    };
    check("a request", 100, [30.0, 2.1, 2.1, 0.0], &send).await;
    check("a request of 64 in flight", 640, [16.0, 0.2, 0.2, 0.0], async |count| {
        drop(join_all((0..64).map(|_| send(count / 64))).await)
    })
    .await;
    let tell = async |count| {
        (0..count).for_each(|_| sink.do_send(note()).unwrap());
        send(1).await;
    };
    check("a one-way message", 1_000, [8.5, 0.1, 0.1, 0.0], tell).await;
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
                match what {
                    "tell" => address.tell(note()).await.unwrap(),
                    "spread" => actor.spread(note()).await.unwrap(),
                    _ => topic.publish(note()).await.unwrap(),
                }
            }
            until(async || HEARD.load(Relaxed) >= heard).await;
        };
        check(&format!("{what} for another thread"), 2_000, [most, 0.1, 0.1, 0.0], stream).await;
    }
    for size in [4, 8] {
        join(&mut nodes, size).await;
        let gossip = async |count| {
            for _ in 0..count {
                let heard = HEARD.load(Relaxed) + size as u64;
                all.gossip(note()).await.unwrap();
                until(async || HEARD.load(Relaxed) >= heard).await;
            }
        };
        gossip(20).await;
        check(&format!("a rumor to {size}"), 9, [85.0, 2.5, 2.5, 0.1].map(|most| most * size as f64), gossip).await;
    }
}
