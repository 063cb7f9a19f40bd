//! [`Crowd`]: clients that talk in the rooms of the chat, behind a balancer, and record what they hear.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    time::Duration,
};

use awc::ws::{Frame, Message};
use chinwag::NodeAddr;
use futures_util::{SinkExt as _, StreamExt as _};
use serde::Deserialize;
use tokio::time::{Instant, sleep, sleep_until};

use crate::support::until;

/// The pause between a client's last line coming back and its next two lines.
const PAUSE: Duration = Duration::from_secs(1);

/// What a process that drains sends to its clients.
const RECONNECT: &str = r#"{"reconnect":true}"#;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
struct Line {
    number: u64,
    text: String,
}

impl Line {
    /// Returns the client that has said it, and its number among all lines that clients have sent.
    fn origin(&self) -> (usize, u64) {
        let (client, serial) = self.text.split_once(": ").unwrap();
        (client.parse().unwrap(), serial.parse().unwrap())
    }
}

struct Connection {
    client: usize,
    room: usize,
    process: u32,
    is_open: bool,
    heard: Vec<Line>,
}

#[derive(Default)]
struct Records {
    /// The processes that get new connections.
    balanced: BTreeMap<u32, NodeAddr>,
    clients: usize,
    connections: Vec<Connection>,
    sent: u64,
    /// The lines that clients have written to their sockets, as a room repeats them.
    said: BTreeSet<String>,
    is_silent: bool,
}

#[derive(Clone, Default)]
pub(super) struct Crowd(Rc<RefCell<Records>>);

impl Crowd {
    pub(super) fn admit(&self, process: u32, at: NodeAddr) {
        self.0.borrow_mut().balanced.insert(process, at);
    }

    pub(super) fn dismiss(&self, process: u32) {
        self.0.borrow_mut().balanced.remove(&process);
    }

    pub(super) fn set_silent(&self, is_silent: bool) {
        self.0.borrow_mut().is_silent = is_silent;
    }

    pub(super) fn start(&self, clients: usize, rooms: usize) {
        self.0.borrow_mut().clients = clients;
        for client in 0..clients {
            let crowd = self.clone();
            actix::spawn(async move {
                let browser = awc::Client::default();
                for attempt in 0..=usize::MAX {
                    crowd.visit(&browser, client, client % rooms, client / rooms + attempt).await;
                    sleep(PAUSE / 10).await;
                }
            });
        }
    }

    /// Connects to the process whose turn it is, and talks until the connection ends.
    async fn visit(&self, browser: &awc::Client, client: usize, room: usize, turn: usize) {
        let balanced = self.0.borrow().balanced.clone();
        let Some((process, at)) = balanced.iter().cycle().nth(turn) else { return };
        let url = format!("http://{at}/socket?room={room}&who={client}");
        let Ok((_, mut socket)) = browser.ws(url).connect().await else { return };
        let index = self.0.borrow().connections.len();
        self.0.borrow_mut().connections.push(Connection {
            client,
            room,
            process: *process,
            is_open: true,
            heard: Vec::new(),
        });
        let mut awaited = None;
        let mut due = Instant::now();
        let mut is_leaving = false;
        loop {
            tokio::select! {
                frame = socket.next() => {
                    let text = match frame {
                        Some(Ok(Frame::Text(text))) if text == RECONNECT => {
                            is_leaving = true;
                            let _ = socket.send(Message::Close(None)).await;
                            continue;
                        }
                        Some(Ok(Frame::Text(text))) => text,
                        Some(Ok(Frame::Ping(bytes))) => {
                            let _ = socket.send(Message::Pong(bytes)).await;
                            continue;
                        }
                        _ => break,
                    };
                    let line: Line = serde_json::from_slice(&text).unwrap();
                    if awaited.take_if(|serial| line.origin().1 == *serial).is_some() {
                        due = Instant::now() + PAUSE;
                    }
                    self.0.borrow_mut().connections[index].heard.push(line);
                }
                () = sleep_until(due), if awaited.is_none() && !is_leaving => {
                    due = Instant::now() + PAUSE;
                    for serial in self.draw_lines() {
                        awaited = Some(serial);
                        self.0.borrow_mut().said.insert(format!("{client}: {serial}"));
                        // the next read finds a broken connection
                        let _ = socket.send(Message::Text(serial.to_string().into())).await;
                    }
                }
            }
        }
        self.0.borrow_mut().connections[index].is_open = false;
    }

    fn draw_lines(&self) -> std::ops::Range<u64> {
        let mut records = self.0.borrow_mut();
        let first = records.sent;
        records.sent += if records.is_silent { 0 } else { 2 };
        first..records.sent
    }

    /// Waits until each client is connected, and all clients of a room have heard a new line of each, with the same number.
    pub(super) async fn until_all_hear_each_other(&self) {
        let since = self.0.borrow().sent;
        until("all clients hear each other", async || self.0.borrow().do_all_hear_each_other(since)).await;
    }

    pub(super) fn has_heard_each_line(&self) -> bool {
        let records = self.0.borrow();
        let heard = records.connections.iter().flat_map(|connection| &connection.heard);
        BTreeSet::from_iter(heard.map(|line| &line.text)).into_iter().eq(&records.said)
    }

    /// A room that has lost a line gives its number to another one.
    pub(super) fn assert_that_no_heard_line_was_lost(&self) {
        let records = self.0.borrow();
        let mut texts = BTreeMap::new();
        for Connection { room, heard, .. } in &records.connections {
            for Line { number, text } in heard {
                assert_eq!(*texts.entry((room, number)).or_insert(text), text, "line {number} of room {room}");
            }
        }
        assert_eq!(BTreeSet::from_iter(texts.values()).len(), texts.len(), "a line has run twice");
    }

    pub(super) fn assert_that_nothing_was_lost(&self) {
        let records = self.0.borrow();
        let mut rooms = BTreeMap::<usize, BTreeSet<&Line>>::new();
        for Connection { client, room, process, is_open, heard } in &records.connections {
            assert!(
                *is_open || !records.balanced.contains_key(process),
                "{client} has lost a process that did not drain"
            );
            assert!(heard.is_sorted_by(|line, next| line.number + 1 == next.number), "{client} has heard {heard:?}");
            rooms.entry(*room).or_default().extend(heard);
        }
        for (room, lines) in rooms {
            assert!(lines.iter().map(|line| line.number).eq(1..=lines.len() as u64), "room {room} has {lines:?}");
            let mut last_serials = BTreeMap::new();
            for (client, serial) in lines.iter().map(|line| line.origin()) {
                assert!(
                    last_serials.insert(client, serial) < Some(serial),
                    "line {serial} of {client} is repeated or late"
                );
            }
        }
    }
}

impl Records {
    fn do_all_hear_each_other(&self, since: u64) -> bool {
        let mut rooms = BTreeMap::<usize, Vec<&Connection>>::new();
        for connection in self.connections.iter().filter(|connection| connection.is_open) {
            rooms.entry(connection.room).or_default().push(connection);
        }
        let is_united = |connections: &Vec<&Connection>| {
            let new = connections[0].heard.iter().rev().take(100).filter(|line| line.origin().1 >= since);
            let common =
                new.filter(|line| connections.iter().all(|other| other.heard.iter().rev().any(|heard| heard == *line)));
            BTreeSet::from_iter(common.map(|line| line.origin().0)).len() == connections.len()
        };
        rooms.values().map(Vec::len).sum::<usize>() == self.clients && rooms.values().all(is_united)
    }
}
