//! Messages through `nats-server`, to subscribers that only count bytes, or that decode each message as those of chinwag do.

use std::{
    io::{BufRead as _, BufReader, BufWriter, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use actix_web::web::Bytes;
use chinwag_protocol::packed::Packed;

use super::subscriber::{Had, PAUSE, Said, now};
use crate::support::{
    program::OwnedChild,
    role::{Role, announce},
};

/// How many messages all subscribers get together.
const DELIVERIES: usize = 2_000_000;

/// The bytes with which a message of 108 bytes arrives.
const DELIVERED: usize = "MSG a 1 108\r\n".len() + 108 + 2;

pub fn check() -> Result<(), String> {
    Command::new("nats-server").arg("-v").output().map(drop).map_err(|why| format!("nats-server does not start: {why}"))
}

/// Connects, and waits until the server has handled these commands.
fn connect(address: &str, commands: &str) -> BufReader<TcpStream> {
    let began = Instant::now();
    let mut socket = loop {
        match TcpStream::connect(address) {
            Ok(socket) => break socket,
            Err(why) => assert!(began.elapsed() < Duration::from_secs(10), "nats-server does not listen: {why}"),
        }
        std::thread::sleep(Duration::from_millis(20));
    };
    write!(socket, "CONNECT {{\"verbose\":false}}\r\n{commands}PING\r\n").unwrap();
    let mut reader = BufReader::with_capacity(1 << 16, socket);
    assert!(reader.by_ref().lines().any(|line| line.unwrap() == "PONG"));
    reader
}

/// Runs a subscriber, whose arguments are the server and the number of messages. It prints a line when it is ready, and one when it has all.
pub fn subscriber(arguments: &[String]) {
    let mut reader = connect(&arguments[0], "SUB a 1\r\n");
    let (address, bytes) =
        (reader.get_ref().local_addr().unwrap(), (arguments[1].parse::<usize>().unwrap() * DELIVERED) as u64);
    announce(address);
    assert_eq!(std::io::copy(&mut reader.by_ref().take(bytes), &mut std::io::sink()).unwrap(), bytes);
    announce(address);
}

/// Returns the messages per second to so many subscribers.
pub fn stream(subscribers: usize) -> f64 {
    let ((_server, address), count) = (server(), DELIVERIES / subscribers);
    let mut publisher = BufWriter::with_capacity(1 << 16, connect(&address, "").into_inner());
    let mut subscribers: Vec<Role> =
        (0..subscribers).map(|_| Role::start_with("subscriber", &[&address, &count.to_string()])).collect();
    for subscriber in &mut subscribers {
        assert!(subscriber.address().ip().is_loopback());
    }
    let (began, text) = (Instant::now(), "x".repeat(100));
    (0..count).for_each(|number| write!(publisher, "PUB a 108\r\n{number:08}{text}\r\n").unwrap());
    publisher.flush().unwrap();
    for subscriber in &mut subscribers {
        assert!(subscriber.address().ip().is_loopback());
    }
    count as f64 / began.elapsed().as_secs_f64()
}

fn server() -> (OwnedChild, String) {
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let mut server = Command::new("nats-server");
    let server =
        server.args(["-a", "127.0.0.1", "-p", &address.port().to_string()]).stderr(Stdio::null()).spawn().unwrap();
    (server.into(), address.to_string())
}

/// Runs a subscriber that decodes, with the arguments of [`subscriber`]. It prints a line when it is ready, and then what it has had.
pub fn decoder(arguments: &[String]) {
    let (mut reader, awaited) = (connect(&arguments[0], "SUB a 1\r\n"), arguments[1].parse().unwrap());
    announce(reader.get_ref().local_addr().unwrap());
    let (mut had, mut head) = (Had::default(), String::new());
    while had.count < awaited {
        head.clear();
        reader.read_line(&mut head).unwrap();
        let Some(length) = head.strip_prefix("MSG a 1 ") else {
            assert_eq!(head, "PING\r\n");
            reader.get_mut().write_all(b"PONG\r\n").unwrap();
            continue;
        };
        let mut bytes = vec![0; length.trim_end().parse().unwrap()];
        reader.read_exact(&mut bytes).and_then(|()| reader.read_exact(&mut [0; 2])).unwrap();
        had.take(&Packed::from(Bytes::from(bytes)).read().unwrap(), awaited);
    }
    println!("{}", serde_json::to_string(&had).unwrap());
}

/// Publishes to subscribers that decode. Returns when it began, and what each has had.
pub fn publish(subscribers: usize, count: u64, is_timed: bool) -> (u64, Vec<Had>) {
    let (_server, address) = server();
    let socket = connect(&address, "").into_inner();
    socket.set_nodelay(true).unwrap();
    let mut publisher = BufWriter::with_capacity(1 << 16, socket);
    let mut subscribers: Vec<Role> =
        (0..subscribers).map(|_| Role::start_with("decoder", &[&address, &count.to_string()])).collect();
    for subscriber in &mut subscribers {
        assert!(subscriber.address().ip().is_loopback());
    }
    let began = now();
    for number in 0..count {
        let message = Packed::new(&Said::new(number, is_timed)).unwrap();
        write!(publisher, "PUB a {}\r\n", message.bytes().len()).unwrap();
        publisher.write_all(message.bytes()).and_then(|()| publisher.write_all(b"\r\n")).unwrap();
        if is_timed {
            publisher.flush().unwrap();
            std::thread::sleep(PAUSE);
        }
    }
    publisher.flush().unwrap();
    (began, subscribers.iter_mut().map(|subscriber| serde_json::from_str(&subscriber.line()).unwrap()).collect())
}
