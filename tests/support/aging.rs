//! Ages three simulated servers, and counts what everyday work costs before and afterwards.
//!
//! Workers come on ever new addresses. Each declares a group of its own and sends a rumor. Every fifth one adds to a counter, and every
//! third one crashes. Between the workers, *jobs* put and delete groups on `all`.

use std::{ops::Range, time::Duration};

use chinwag_actors::settings::Settings;
use chinwag_protocol::{group::Group, identity::Gid, value::Value};
use chinwag_simulation::{Disk, GROUP, Latency, Net, Simulation};

const SERVERS: [usize; 3] = [0, 1, 2];

/// The workers that run at a time.
const SHIFT: usize = 10;

/// The group with the counter, and one from which an operator removes a worker of each shift.
const LEDGER: &str = "ledger";
const POOL: &str = "pool";

/// The newcomers of one survey.
const NEWCOMERS: usize = 3;

const FORGET_AFTER: Duration = Duration::from_mins(2);
const RETAINED_AGE: Duration = Duration::from_mins(1);
const MINUTE: Duration = Duration::from_mins(1);

/// The time after a call in which its cost is still counted.
const SETTLING_TIME: Duration = Duration::from_millis(50);

/// What all nodes send, and what the servers write to their disks.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cost {
    pub requests: u64,
    pub bytes: u64,
    pub writes: u64,
    pub written_bytes: u64,
}

impl Cost {
    fn so_far(net: &Net) -> Cost {
        let disks = SERVERS.map(|server| net.disk_writes(server));
        Cost {
            requests: net.counts().requests,
            bytes: net.counts().bytes,
            writes: disks.iter().map(|disk| disk.batches).sum(),
            written_bytes: disks.iter().map(|disk| disk.bytes).sum(),
        }
    }

    async fn of(net: &Net, work: impl Future<Output = ()>) -> Cost {
        let before = Cost::so_far(net);
        work.await;
        net.advance(SETTLING_TIME).await;
        Cost::so_far(net).combined(before, u64::saturating_sub)
    }

    fn combined(self, other: Cost, combine: fn(u64, u64) -> u64) -> Cost {
        Cost {
            requests: combine(self.requests, other.requests),
            bytes: combine(self.bytes, other.bytes),
            writes: combine(self.writes, other.writes),
            written_bytes: combine(self.written_bytes, other.written_bytes),
        }
    }

    pub(crate) fn figures(self) -> [u64; 4] {
        [self.requests, self.bytes, self.writes, self.written_bytes]
    }
}

/// The cost of some work in the new cluster, and in the aged one.
#[derive(Debug)]
pub(crate) struct Comparison {
    pub work: &'static str,
    pub new: Cost,
    pub aged: Cost,
}

#[derive(Debug)]
pub(crate) struct Aging {
    /// The work whose cost does not depend on the past.
    pub everyday: Vec<Comparison>,
    /// The first job, and the highest figures of all jobs on the way.
    pub dearest_job: Comparison,
    /// The joins that copy what has to stay.
    pub lasting: Vec<Comparison>,
}

pub(crate) fn age(workers: usize, jobs: usize) -> Aging {
    let mut settings = Settings::default();
    settings.membership.detection.forget_after = FORGET_AFTER;
    settings.retained_age = RETAINED_AGE;
    let mut simulation = Simulation::realistic(1).nodes(SERVERS.len()).seeds(SERVERS).settings(settings);
    for server in SERVERS {
        simulation = simulation.disk(Disk::new(server, Latency::Constant(1)));
    }
    let simulation = simulation.beside(vec![1; workers + 2 * NEWCOMERS]).latency(Latency::Constant(1));
    simulation.time_limit(1_000 * MINUTE).run(async |net| measure(&net, workers, jobs).await).unwrap()
}

async fn measure(net: &Net, workers: usize, jobs: usize) -> Aging {
    for node in SERVERS.len()..net.len() {
        net.crash(node);
    }
    for gid in [LEDGER, POOL] {
        let arguments = vec!["put".into(), gid.into(), servers(net)];
        net.node(0).call(Gid::all(), "groups", "change", arguments).await.unwrap();
    }
    net.advance(MINUTE).await;
    let new = survey(net, SERVERS.len()).await;
    let new_lasting = survey_lasting(net, SERVERS.len() + 1).await;
    let first_job = Cost::of(net, job(net, "job-first")).await;
    let mut dearest = first_job;
    let first_worker = SERVERS.len() + NEWCOMERS;
    let shifts = workers / SHIFT;
    for shift in 0..shifts {
        let first = first_worker + shift * SHIFT;
        work(net, first..first + SHIFT).await;
        for number in jobs * shift / shifts..jobs * (shift + 1) / shifts {
            dearest = Cost::of(net, job(net, &format!("job-{number}"))).await.combined(dearest, u64::max);
        }
    }
    net.advance(FORGET_AFTER + 5 * MINUTE).await;
    let aged_lasting = survey_lasting(net, first_worker + workers).await;
    // every newcomer copies the removals of a declared group, for as long as that exists
    net.node(0).call(Gid::all(), "groups", "del", vec![POOL.into()]).await.unwrap();
    net.advance(FORGET_AFTER + 5 * MINUTE).await;
    let aged = survey(net, first_worker + workers + NEWCOMERS - 1).await;
    Aging {
        everyday: compared(new, aged),
        dearest_job: Comparison { work: "the dearest job on the way", new: first_job, aged: dearest },
        lasting: compared(new_lasting, aged_lasting),
    }
}

type Survey = Vec<(&'static str, Cost)>;

fn compared(new: Survey, aged: Survey) -> Vec<Comparison> {
    new.into_iter().zip(aged).map(|((work, new), (_, aged))| Comparison { work, new, aged }).collect()
}

/// Counts the cost of each kind of work. Single rumors and writes cost too little to tell them from a probe.
async fn survey(net: &Net, newcomer: usize) -> Survey {
    let rumors = async {
        for number in 0..10 {
            spread(net, 0, &format!("survey {newcomer}.{number}")).await;
        }
    };
    let writes = async {
        let map = net.node(0).group(LEDGER).map::<String, u32>("stock").replicated();
        for number in 0..10 {
            map.set("nuts", number).await.unwrap();
        }
    };
    vec![
        ("an idle minute", Cost::of(net, net.advance(MINUTE)).await),
        ("a job", Cost::of(net, job(net, &format!("survey-{newcomer}"))).await),
        ("10 rumors", Cost::of(net, rumors).await),
        ("10 replicated writes", Cost::of(net, writes).await),
        ("a join", cost_of_join(net, newcomer, GROUP).await),
    ]
}

async fn survey_lasting(net: &Net, newcomer: usize) -> Survey {
    vec![
        ("a join that copies the removals", cost_of_join(net, newcomer, POOL).await),
        ("a join that also copies the counter", cost_of_join(net, newcomer + 1, LEDGER).await),
    ]
}

async fn cost_of_join(net: &Net, node: usize, gid: &str) -> Cost {
    let joining = async {
        net.join(node, &SERVERS, &[gid.parse().unwrap()]);
        assert!(net.until_ready(node, MINUTE).await);
        net.advance(Duration::from_secs(5)).await;
    };
    let cost = Cost::of(net, joining).await;
    net.stop(node);
    net.advance(Duration::from_secs(5)).await;
    cost
}

/// Lets a shift of workers come and go.
async fn work(net: &Net, workers: Range<usize>) {
    let counts = |worker: usize| worker.is_multiple_of(5);
    for worker in workers.clone() {
        let batch = format!("batch-{worker}");
        let groups = [GROUP, &batch].into_iter().chain(counts(worker).then_some(LEDGER));
        let groups = Vec::from_iter(groups.map(|gid| gid.parse().unwrap()));
        net.join(worker, &[SERVERS[worker % SERVERS.len()]], &groups);
    }
    for worker in workers.clone() {
        assert!(net.until_ready(worker, MINUTE).await, "worker {worker} is not ready");
        spread(net, worker, &format!("from {worker}")).await;
        if counts(worker) {
            net.node(worker).group(LEDGER).counter("done").add(1).await.unwrap();
        }
    }
    let removed = net.addr(workers.start);
    for (method, argument) in [("add", removed.to_value()), ("rem", removed.sid().as_str().into())] {
        net.node(0).call(POOL.parse::<Gid>().unwrap(), "groups", method, vec![POOL.into(), argument]).await.unwrap();
    }
    for worker in workers {
        if worker % 3 == 0 { net.crash(worker) } else { net.stop(worker) }
    }
    net.advance(Duration::from_secs(30)).await;
    assert_eq!(net.node(0).group("all").members().await.unwrap().len(), SERVERS.len());
}

async fn spread(net: &Net, origin: usize, message: &str) {
    let hear = chinwag_protocol::call::Remote::new("record", "hear");
    let sent = net.node(origin).group(GROUP).gossip().send((message.to_owned(),), &hear).await.unwrap();
    assert!(sent.errors.is_empty(), "{:?}", sent.errors);
}

async fn job(net: &Net, gid: &str) {
    edit(net, "put", gid, servers(net)).await;
    edit(net, "del", gid, Value::Undefined).await;
}

async fn edit(net: &Net, method: &str, gid: &str, argument: Value) {
    net.node(0).call(Gid::all(), "groups", method, vec![gid.into(), argument]).await.unwrap();
    assert_eq!(net.node(1).group(gid).members().await.is_ok(), method == "put");
}

fn servers(net: &Net) -> Value {
    Group::from_iter(SERVERS.map(|server| net.addr(server))).to_value()
}
