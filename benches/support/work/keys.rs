//! Actors for each key on three hosts, beside as many unnamed actors on the same hosts. The sender and each host are new processes.

use std::{
    fs,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use actix::{Actor, Context, Handler, Message, ResponseFuture};
use chinwag::{Node, NodeAddr, NodeHandle, Offer, RemoteAddr, takes};
use chinwag_entities::{PerKeyExt as _, Store};
use futures_util::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use tokio::{sync::Notify, task::yield_now, time::sleep};

use crate::support::{
    median, proc,
    role::{Role, announce},
};

const HOSTS: usize = 3;
const ROUNDS: usize = 5;
const IN_FLIGHT: usize = 64;
const BURST: usize = 1_000;
const STATE_BYTES: usize = 1_000;

/// How long the keys are busy in a round with a store. Each is saved six times.
const BUSY_TIME: Duration = Duration::from_secs(3);

/// The pause in which the processes come to rest.
const REST: Duration = Duration::from_millis(300);

/// The processor time of all processes for one message, in microseconds.
#[derive(Serialize, Deserialize)]
pub struct Costs {
    pub do_send: f64,
    pub send: f64,
}

#[derive(Serialize, Deserialize)]
pub struct Measured {
    pub of_key: Costs,
    pub of_unnamed: Costs,
    /// The same for the first `send` to a key.
    pub start: f64,
    pub bytes_at_host: f64,
    pub bytes_at_sender: f64,
}

#[derive(Serialize, Deserialize)]
pub struct Drained {
    pub keys: u64,
    pub milliseconds: f64,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Update(String);

/// Replaces the state. The answer is the length of the former one.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
struct Fill(usize);

#[derive(Default, Serialize, Deserialize)]
struct Room {
    #[serde(skip)]
    updates: Arc<AtomicUsize>,
    changes: u64,
    state: String,
}
takes!(Room: Update = "update", Fill = "fill");

impl Actor for Room {
    type Context = Context<Room>;
}

impl Handler<Update> for Room {
    type Result = ();

    fn handle(&mut self, _: Update, _: &mut Context<Room>) {
        self.updates.fetch_add(1, Relaxed);
        self.changes += 1;
    }
}

impl Handler<Fill> for Room {
    type Result = usize;

    fn handle(&mut self, Fill(bytes): Fill, _: &mut Context<Room>) -> usize {
        std::mem::replace(&mut self.state, "x".repeat(bytes)).len()
    }
}

/// Starts an unnamed room.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "RemoteAddr<Room>")]
struct Open;

/// Asks for the number of updates since the last such question.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
struct TakeCount;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Drain;

struct Porter {
    node: NodeHandle,
    updates: Arc<AtomicUsize>,
    drain: Arc<Notify>,
}
takes!(Porter: Open = "open", TakeCount = "count", Drain = "drain");

impl Actor for Porter {
    type Context = Context<Porter>;
}

impl Handler<Open> for Porter {
    type Result = ResponseFuture<RemoteAddr<Room>>;

    fn handle(&mut self, _: Open, _: &mut Context<Porter>) -> Self::Result {
        let node = self.node.clone();
        let room = Room { updates: self.updates.clone(), ..Room::default() }.start();
        Box::pin(async move { node.remote_addr_of(room).await.unwrap() })
    }
}

impl Handler<TakeCount> for Porter {
    type Result = usize;

    fn handle(&mut self, _: TakeCount, _: &mut Context<Porter>) -> usize {
        self.updates.swap(0, Relaxed)
    }
}

impl Handler<Drain> for Porter {
    type Result = ();

    fn handle(&mut self, _: Drain, _: &mut Context<Porter>) {
        self.drain.notify_one();
    }
}

/// Runs a host. When it is told to, it drains, and prints what that has taken.
pub fn host(seed: &str, store: &str) {
    actix::System::new().block_on(async {
        let node = Node::builder().port(0).join(seed).start().await.unwrap();
        let updates = Arc::<AtomicUsize>::default();
        let of_new = updates.clone();
        let of_moved = updates.clone();
        node.ready().await.unwrap();
        let rooms = node.group("all").per_key("rooms", move |_, _| Room { updates: of_new.clone(), ..Room::default() });
        let restore = move |_, _, state| Room { updates: of_moved.clone(), changes: 0, state };
        rooms.takes_all().moves_state(|room| std::mem::take(&mut room.state), restore).start().await.unwrap();
        let stored = node.group("all").per_key("stored", |_, _| Room::default()).takes_all();
        stored.stored(Store::open(store).await.unwrap()).start().await.unwrap();
        let drain = Arc::<Notify>::default();
        let porter = Porter { node: node.handle().clone(), updates, drain: drain.clone() };
        node.offer(Offer::new("porter", porter.start()).takes_all()).await.unwrap();
        announce(node.server().address());

        drain.notified().await;
        let keys = node.status().load().await.unwrap()["keys.all.rooms.instances"].held as u64;
        let began = Instant::now();
        node.drain().await;
        assert_eq!(node.not_handed_over(), [].into());
        let drained = Drained { keys, milliseconds: began.elapsed().as_secs_f64() * 1e3 };
        println!("{}", serde_json::to_string(&drained).unwrap());
    });
}

/// The sender, with its hosts.
struct Site {
    node: Node,
    hosts: Vec<Role>,
    porters: Vec<RemoteAddr<Porter>>,
}

impl Site {
    async fn start() -> Site {
        let node = Node::builder().port(0).start().await.unwrap();
        let mut site = Site { node, hosts: Vec::new(), porters: Vec::new() };
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("sessions-store");
        // an error means that no earlier run has left one
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).unwrap();
        let store = format!("sqlite:{}", folder.join("rooms.db").display());
        for _ in 0..HOSTS {
            let mut host = Role::start_with("host of keys", &[&site.node.addr().to_string(), &store]);
            let address: NodeAddr = host.address().to_string().parse().unwrap();
            site.porters.push(site.node.group("all").remote_addr(&address, "porter"));
            site.hosts.push(host);
        }
        sleep(4 * REST).await;
        site
    }

    fn keys(&self, name: &str, count: usize) -> Vec<RemoteAddr<Room>> {
        let rooms = self.node.group("all").addr::<Room>(name);
        (0..count).map(|number| rooms.key(format!("room {number}"))).collect()
    }

    /// Returns the processor time of all processes so far, in microseconds.
    fn processor_time(&self) -> f64 {
        let processes = self.hosts.iter().map(Role::id).chain([std::process::id()]);
        processes.map(proc::cpu).sum::<Duration>().as_secs_f64() * 1e6
    }

    /// Sends each room one update, and returns the cost of one.
    async fn round(&self, rooms: &[RemoteAddr<Room>], is_one_way: bool) -> f64 {
        sleep(REST).await;
        let before = self.processor_time();
        let update = || Update("x".repeat(100));
        if is_one_way {
            for burst in rooms.chunks(BURST) {
                for room in burst {
                    room.do_send(update()).unwrap();
                }
                yield_now().await;
            }
        } else {
            stream::iter(rooms).for_each_concurrent(IN_FLIGHT, async |room| room.send(update()).await.unwrap()).await;
        }
        let mut handled = 0;
        while handled < rooms.len() {
            sleep(REST / 30).await;
            for porter in &self.porters {
                handled += porter.send(TakeCount).await.unwrap();
            }
        }
        (self.processor_time() - before) / rooms.len() as f64
    }

    /// Alternates between two sets of rooms, and returns the medians of each.
    async fn compare(&self, sets: [&[RemoteAddr<Room>]; 2], is_one_way: bool) -> [f64; 2] {
        let mut costs = [Vec::new(), Vec::new()];
        for _ in 0..ROUNDS {
            for (rooms, costs) in sets.iter().zip(&mut costs) {
                costs.push(self.round(rooms, is_one_way).await);
            }
        }
        costs.map(|costs| median(&costs))
    }
}

/// Runs the process that sends to so many keys, and prints what it has measured.
pub fn sender(count: usize) {
    let bytes = |process| proc::memory(process).unwrap().proportional * f64::from(1 << 20) / count as f64;
    let measured = actix::System::new().block_on(async {
        let site = Site::start().await;
        let bytes_at_hosts = || site.hosts.iter().map(|host| bytes(host.id())).sum::<f64>();
        let at_hosts = bytes_at_hosts();
        let at_sender = bytes(std::process::id());
        let keys = site.keys("rooms", count);
        let start = site.round(&keys, false).await;
        let bytes_at_host = bytes_at_hosts() - at_hosts;
        let bytes_at_sender = bytes(std::process::id()) - at_sender;

        let opening = site.porters.iter().cycle().take(count).map(|porter| porter.send(Open));
        let unnamed: Vec<_> = stream::iter(opening).buffered(IN_FLIGHT).map(Result::unwrap).collect().await;
        site.round(&unnamed, false).await;
        let one_way = site.compare([&keys, &unnamed], true).await;
        let calls = site.compare([&keys, &unnamed], false).await;
        let [of_key, of_unnamed] = [0, 1].map(|set| Costs { do_send: one_way[set], send: calls[set] });
        Measured { of_key, of_unnamed, start, bytes_at_host, bytes_at_sender }
    });
    println!("{}", serde_json::to_string(&measured).unwrap());
}

pub fn measure(keys: usize) -> Measured {
    serde_json::from_str(&Role::start("sender to keys", keys).line()).unwrap()
}

/// Drains a host with about so many keys, and checks that each key has kept its state.
pub fn drain(keys_of_host: usize) -> Drained {
    actix::System::new().block_on(async {
        let mut site = Site::start().await;
        let keys = site.keys("rooms", HOSTS * keys_of_host);
        let fill = async |former| {
            let fill_one = async |room: &RemoteAddr<Room>| assert_eq!(room.send(Fill(STATE_BYTES)).await, Ok(former));
            stream::iter(&keys).for_each_concurrent(IN_FLIGHT, fill_one).await;
        };
        fill(0).await;
        site.porters[0].send(Drain).await.unwrap();
        let drained = serde_json::from_str(&site.hosts[0].line()).unwrap();
        fill(STATE_BYTES).await;
        drained
    })
}

/// Returns the calls per second that so many busy keys answer, without a store and with one.
pub fn rates_with_store(count: usize) -> [f64; 2] {
    actix::System::new().block_on(async {
        let site = Site::start().await;
        let sets = ["rooms", "stored"].map(|name| site.keys(name, count));
        let fill = async |room: &RemoteAddr<Room>| _ = room.send(Fill(STATE_BYTES)).await.unwrap();
        stream::iter(sets.iter().flatten()).for_each_concurrent(IN_FLIGHT, fill).await;
        let mut rates = [Vec::new(), Vec::new()];
        for _ in 0..ROUNDS {
            for (rooms, rates) in sets.iter().zip(&mut rates) {
                // the last saves of a round end meanwhile
                sleep(4 * REST).await;
                let began = Instant::now();
                let busy = stream::iter(rooms.iter().cycle().take_while(|_| began.elapsed() < BUSY_TIME));
                let update = |room: &RemoteAddr<Room>| room.send(Update("x".repeat(100)));
                let calls = busy.map(update).buffer_unordered(IN_FLIGHT).map(Result::unwrap).count().await;
                rates.push(calls as f64 / began.elapsed().as_secs_f64());
            }
        }
        rates.map(|rates| median(&rates))
    })
}
