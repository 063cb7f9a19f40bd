//! The floors: what the same work costs with nothing but sockets.
//!
//! ```text
//! requests    one TCP connection, CBOR with the names of fields, and an actix mailbox; what is ready leaves in one write
//! one rumor   processes of one thread; one that gets 200 bytes and an arc of the ring splits it into five parts, and writes to a random member of each
//! ```

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    io::Write as _,
    net::SocketAddr,
    rc::Rc,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use actix::Actor as _;
use futures_util::future::join_all;
use serde::{Serialize, de::DeserializeOwned};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

use super::{
    BETWEEN, Load, SINGLES,
    chinwag::{Sink, Work},
};
use crate::support::{
    median,
    role::{Role, announce},
};

/// Appends a message after its length.
fn write(bytes: &mut Vec<u8>, message: &impl Serialize) {
    let start = bytes.len();
    bytes.extend([0; 4]);
    *bytes = cbor4ii::serde::to_vec(std::mem::take(bytes), message).unwrap();
    let length = (bytes.len() - start - 4) as u32;
    bytes[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

/// Reads once, and returns the messages that are complete, or `None` at the end of the connection.
async fn read<T: DeserializeOwned>(socket: &mut TcpStream, arrived: &mut Vec<u8>) -> Option<Vec<T>> {
    arrived.reserve(1 << 18);
    socket.read_buf(arrived).await.ok().filter(|count| *count > 0)?;
    let (mut messages, mut rest) = (Vec::new(), &arrived[..]);
    while let Some((length, after)) = rest.split_first_chunk()
        && let Some((message, after)) = after.split_at_checked(u32::from_be_bytes(*length) as usize)
    {
        messages.push(cbor4ii::serde::from_slice(message).unwrap());
        rest = after;
    }
    arrived.drain(..arrived.len() - rest.len());
    Some(messages)
}

async fn listen() -> TcpListener {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    announce(listener.local_addr().unwrap());
    listener
}

async fn connect(address: SocketAddr) -> TcpStream {
    let socket = TcpStream::connect(address).await.unwrap();
    socket.set_nodelay(true).unwrap();
    socket
}

/// Runs the process that answers requests.
pub fn answerer() {
    actix::System::new().block_on(async {
        let (sink, mut socket) = (Sink::default().start(), listen().await.accept().await.unwrap().0);
        let (mut arrived, mut answers) = (Vec::new(), Vec::new());
        socket.set_nodelay(true).unwrap();
        while let Some(requests) = read::<Work>(&mut socket, &mut arrived).await {
            let results = join_all(requests.into_iter().map(|work| sink.clone().send(work))).await;
            for result in results {
                write(&mut answers, &result.unwrap());
            }
            drop(socket.write_all(&answers).await);
            answers.clear();
        }
    });
}

/// Returns the requests per second.
pub async fn requests(load: Load, in_flight: usize, time: Duration) -> f64 {
    let mut answerer = Role::start_with("answerer", &[]);
    let (mut socket, work) = (connect(answerer.address()).await, Work::of(load));
    let (mut arrived, mut requests, mut free) = (Vec::new(), Vec::new(), in_flight);
    let mut run = async |time| {
        let (began, mut count) = (Instant::now(), 0);
        while began.elapsed() < time {
            (0..free).for_each(|_| write(&mut requests, &work.clone()));
            socket.write_all(&requests).await.unwrap();
            requests.clear();
            free = read::<usize>(&mut socket, &mut arrived).await.unwrap().len();
            count += free;
        }
        count as f64 / began.elapsed().as_secs_f64()
    };
    run(time / 10).await;
    run(time).await
}

/// The connections over which a rumor travels.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Connections {
    Open,
    /// A new one for each send, on which the receiver answers.
    New,
}

/// A rumor. Its first byte is its number. The next ones are the first member of its arc and the length of the arc, and the members
/// through which it has come, two bytes for each.
type Rumor = [u8; 200];

/// The place of the first member through which a rumor has come, among its pairs of bytes. They are counted from 1, and 0 ends the list.
const PASSED: usize = 3;

/// A process that passes rumors on.
struct Relay {
    index: usize,
    addresses: Vec<SocketAddr>,
    open: RefCell<BTreeMap<usize, std::net::TcpStream>>,
    /// The last rumor, and when it came.
    last: Cell<(u8, Duration)>,
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap()
}

impl Relay {
    fn dial(&self, peer: usize) -> std::net::TcpStream {
        let socket = std::net::TcpStream::connect(self.addresses[peer]).unwrap();
        socket.set_nodelay(true).unwrap();
        socket
    }

    fn take(&self, rumor: &Rumor) {
        self.last.set((rumor[0], now()));
        let mut fields: [usize; 100] =
            std::array::from_fn(|at| u16::from_le_bytes([rumor[2 * at], rumor[2 * at + 1]]).into());
        let (count, [_, first, length, ..]) = (self.addresses.len(), fields);
        let end = PASSED + fields[PASSED..].iter().position(|member| *member == 0).unwrap();
        fields[end] = self.index + 1;
        let rest = Vec::from_iter(
            (first..first + length).filter(|place| !fields[PASSED..=end].contains(&(place % count + 1))),
        );
        let parts = rest.len().min(5);
        for part in (0..parts).map(|part| &rest[part * rest.len() / parts..(part + 1) * rest.len() / parts]) {
            (fields[1], fields[2]) = (part[0], part[part.len() - 1] + 1 - part[0]);
            let rumor: Rumor = std::array::from_fn(|at| (fields[at / 2] as u16).to_le_bytes()[at % 2]);
            let peer = part[rand::random_range(..part.len())] % count;
            match self.open.borrow_mut().get_mut(&peer) {
                Some(socket) => socket.write_all(&rumor).unwrap(),
                None => {
                    let mut socket = self.dial(peer);
                    socket.write_all(&rumor).and_then(|()| socket.set_nonblocking(true)).unwrap();
                    actix::spawn(async move { TcpStream::from_std(socket).unwrap().read_u8().await.unwrap() });
                }
            }
        }
    }

    /// Starts a rumor with the whole ring as its arc.
    fn start(&self, number: u8) {
        let (count, mut rumor) = (self.addresses.len() as u16, [0; 200]);
        let head = [number.into(), rand::random_range(..count), count].map(u16::to_le_bytes);
        rumor[..2 * PASSED].copy_from_slice(head.as_flattened());
        self.take(&rumor);
    }
}

/// Runs a process that passes rumors on. Its first connection is that of the driver, which sends the addresses, and then asks for times.
pub fn relay() {
    actix::System::new().block_on(async {
        let listener = listen().await;
        let mut driver = listener.accept().await.unwrap().0;
        let setup = read::<(usize, Vec<SocketAddr>, bool)>(&mut driver, &mut Vec::new()).await.unwrap();
        let (index, addresses, stays_open) = setup.into_iter().next().unwrap();
        let relay = Rc::new(Relay { index, addresses, open: RefCell::default(), last: Cell::default() });
        let peers = (0..relay.addresses.len()).filter(|peer| stays_open && *peer != index);
        relay.open.replace(peers.map(|peer| (peer, relay.dial(peer))).collect());
        let accepting = relay.clone();
        actix::spawn(async move {
            while let Ok((mut socket, _)) = listener.accept().await {
                let (relay, mut bytes) = (accepting.clone(), [0; 512]);
                actix::spawn(async move {
                    // a read that leaves room shows that no further one is needed
                    while let Ok(length @ 1..) = socket.read(&mut bytes).await {
                        bytes[..length].as_chunks().0.iter().for_each(|rumor| relay.take(rumor));
                        if !stays_open {
                            return socket.write_u8(0).await.unwrap();
                        }
                    }
                });
            }
        });
        while let Ok(start) = driver.read_u8().await {
            if start > 0 {
                relay.start(start);
            }
            let (number, time) = relay.last.get();
            driver.write_u64((time.as_micros() as u64) << 8 | u64::from(number)).await.unwrap();
        }
    });
}

/// Returns the milliseconds until the last of so many processes has a rumor.
pub async fn one_rumor(nodes: usize, connections: Connections) -> f64 {
    let mut relays: Vec<Role> = (0..nodes).map(|_| Role::start_with("relay", &[])).collect();
    let addresses: Vec<SocketAddr> = relays.iter_mut().map(Role::address).collect();
    let mut sockets = join_all(addresses.iter().copied().map(connect)).await;
    for (index, socket) in sockets.iter_mut().enumerate() {
        let mut setup = Vec::new();
        write(&mut setup, &(index, &addresses, connections == Connections::Open));
        socket.write_all(&setup).await.unwrap();
    }
    let ask = async |socket: &mut TcpStream, start: u8| {
        socket.write_u8(start).await.unwrap();
        let answer = socket.read_u64().await.unwrap();
        (answer as u8, Duration::from_micros(answer >> 8))
    };
    tokio::time::sleep(10 * BETWEEN).await;
    let mut times = Vec::new();
    for number in 1..=SINGLES as u8 {
        let (_, start) = ask(&mut sockets[0], number).await;
        let last = loop {
            tokio::time::sleep(BETWEEN).await;
            let lasts = join_all(sockets.iter_mut().map(|socket| ask(socket, 0))).await;
            if lasts.iter().all(|(last, _)| *last == number) {
                break lasts.into_iter().map(|(_, time)| time).max().unwrap();
            }
        };
        times.push((last - start).as_secs_f64() * 1e3);
    }
    median(&times)
}
