//! The names and units under which the figures of a node are served.
//!
//! A name states its unit, and values of one name can be added up, as Prometheus recommends. Each label has few values: the names of
//! methods are bounded by [`MOST_METHODS`](chinwag_actors::meters::MOST_METHODS), and all others are fixed.

use std::fmt;

use chinwag_actors::{
    load::CERTIFICATE,
    meters::{BOUNDS, MeteredMethod},
    metrics::{Change, Metrics, TopicFigures, Traffic, ValueFigures},
};
use chinwag_protocol::topics::WhenSlow;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeCounterValue, EncodeGaugeValue, NoLabelSet},
    metrics::MetricType,
    registry::{Registry, Unit},
};

use crate::heap::resident_memory;

/// Every second bound of the node's own classes, because each bound is one more series for each method.
const STEP: usize = 2;

/// The bound of the alerts for slow calls, in microseconds. Prometheus interpolates within a bucket, so one has to end there.
const ALERT_BOUND: u64 = 1_000_000;

/// A load entry that counts events, and is therefore exported as a counter of its own.
const UNAUTHORIZED: &str = "unauthorizedRequests";

type Labels = Vec<(&'static str, String)>;

/// The figures of a node at one moment.
#[derive(Debug)]
pub(super) struct Families {
    metrics: Metrics,
    resident: Option<u64>,
}

impl Families {
    pub(super) fn registry(metrics: Metrics) -> Registry {
        let mut registry = Registry::default();
        registry.register_collector(Box::new(Families { metrics, resident: resident_memory() }));
        registry
    }
}

impl Collector for Families {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let to = &mut encoder;
        self.node(to)?;
        self.calls(to)?;
        self.gossip(to)?;
        self.members(to)?;
        self.message_failures(to)?;
        self.zones(to)?;
        self.sharing(to)?;
        self.parts(to)?;
        self.load(to)
    }
}

impl Families {
    fn node(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let Metrics { started, scripts, heap_total, heap_used, .. } = &self.metrics;
        let version = vec![("version", env!("CARGO_PKG_VERSION").to_owned())];
        to.encode_descriptor("chinwag_build", "The version of chinwag.", None, MetricType::Info)?
            .encode_info(&version)?;
        let began = *started as f64 / 1_000.0;
        gauge(to, "chinwag_start_time", "When the node started, since 1970.", Some(Unit::Seconds), one(began))?;
        let phase = [(vec![("phase", self.metrics.phase.to_string())], 1_u64)];
        gauge(to, "chinwag_phase", "Is 1 for the phase that the node is in.", None, phase)?;
        for (name, help, bytes) in [
            ("chinwag_heap", "Memory that the allocator of the process holds.", *heap_total),
            ("chinwag_heap_used", "Memory of the allocator that is in use.", *heap_used),
            ("process_resident_memory", "Memory of the process that is in RAM.", self.resident),
        ] {
            if let Some(bytes) = bytes {
                gauge(to, name, help, Some(Unit::Bytes), one(bytes))?;
            }
        }
        let seconds = scripts.micros as f64 / 1e6;
        let help = "Processor time of functions that other nodes shipped.";
        counter(to, "chinwag_script_cpu", help, Some(Unit::Seconds), one(seconds))?;
        let help =
            "Script engines that were started. Each one after the first replaces one that ended, or had to be ended.";
        counter(to, "chinwag_script_engine_starts", help, None, one(scripts.engines))
    }

    fn calls(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let methods = &self.metrics.calls.methods;
        let labels = |method: &MeteredMethod| {
            let scope = if method.group { "group" } else { "node" };
            vec![("scope", scope.to_owned()), ("service", method.service.clone()), ("method", method.method.clone())]
        };
        let times = methods.iter().map(|method| (labels(method), method.micros, &method.classes[..]));
        histogram(to, "chinwag_call_duration", "How long services of the node took to answer calls.", times)?;
        let errors = methods.iter().map(|method| (labels(method), method.errors));
        counter(to, "chinwag_call_errors", "Calls that services of the node answered with an error.", None, errors)
    }

    fn gossip(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let Traffic { started, sent, received, repeated, pulled, ages, .. } = &self.metrics.gossip;
        for (name, help, count) in [
            ("chinwag_gossip_started", "Messages of gossip that this node started.", started),
            ("chinwag_gossip_sent", "Messages of gossip that this node sent, once for each peer.", sent),
            ("chinwag_gossip_received", "Messages of gossip that peers brought, and that were new.", received),
            ("chinwag_gossip_repeated", "Messages of gossip that peers brought again.", repeated),
            ("chinwag_gossip_pulled", "Messages of gossip that this node lacked, and asked a peer for.", pulled),
        ] {
            counter(to, name, help, None, one(*count))?;
        }
        let requests = self.metrics.requests.iter().map(|(method, count)| (vec![("method", method.clone())], *count));
        counter(to, "chinwag_peer_requests", "Requests of gossip and membership that this node made.", None, requests)?;
        let help = "How long nodes had held the messages of gossip that were new here.";
        histogram(to, "chinwag_gossip_age", help, [(Labels::new(), ages.micros, &ages.classes[..])])
    }

    /// The figures are sums over all groups: applications can make up any number of groups, topics and maps.
    fn sharing(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let topics = |read: fn(&TopicFigures) -> u64| one(self.metrics.topics.values().map(read).sum::<u64>());
        let values = |read: fn(&ValueFigures) -> u64| one(self.metrics.values.values().map(read).sum::<u64>());
        for (name, help, value) in [
            (
                "chinwag_topics",
                "Topics with a subscriber or an entry of presence on any member.",
                topics(|of| of.topics),
            ),
            ("chinwag_topic_subscribers", "Subscribers on this node.", topics(|of| of.subscribers)),
            ("chinwag_topic_entries", "Entries of presence on this node.", topics(|of| of.tracked)),
            (
                "chinwag_topic_slowing_subscribers",
                "Subscribers on this node for which publishers have waited within the last minute, up to 100.",
                one(self
                    .metrics
                    .slow_subscribers
                    .iter()
                    .filter(|slow| slow.subscriber.when_slow == WhenSlow::Wait)
                    .count() as u64),
            ),
            ("chinwag_value_entries", "Entries of shared maps and counters.", values(|of| of.entries)),
            ("chinwag_value_removals", "Removed keys of shared maps that are still kept.", values(|of| of.removals)),
        ] {
            gauge(to, name, help, None, value)?;
        }
        for (name, help, value) in [
            ("chinwag_topic_published", "Messages that this node published.", topics(|of| of.published)),
            (
                "chinwag_topic_sent",
                "Messages that this node published, once for each member with subscribers.",
                topics(|of| of.sent),
            ),
            ("chinwag_topic_received", "Messages of topics that members brought.", topics(|of| of.received)),
            ("chinwag_topic_gaps", "Gaps that subscribers on this node had.", topics(|of| of.gaps)),
            ("chinwag_value_writes", "Writes of this node to shared maps and counters.", values(|of| of.writes)),
            ("chinwag_value_repairs", "Entries that comparisons brought, and not rumors.", values(|of| of.repaired)),
        ] {
            counter(to, name, help, None, value)?;
        }
        Ok(())
    }

    fn members(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let Metrics { members, changes, .. } = &self.metrics;
        let counts = members.iter().map(|(status, count)| (vec![("status", status.clone())], *count));
        gauge(to, "chinwag_members", "Nodes that this node knows, itself included, by their status.", None, counts)?;
        let changes = changes.iter().map(|Change { event, cause, count, .. }| {
            (vec![("event", event.clone()), ("cause", cause.clone())], *count)
        });
        let help = "What this node saw happen to members. The cause of a failure is refused or silent if this node noticed it, and \
                    reported if another one did.";
        counter(to, "chinwag_member_changes", help, None, changes)
    }

    fn message_failures(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let failures = self.metrics.message_failures.iter().map(|failures| {
            (vec![("kind", failures.kind.clone()), ("reason", failures.reason.clone())], failures.count)
        });
        // a monitoring system only notices that a count grows if it has seen the count before
        let is_counted =
            |reason: &str| self.metrics.message_failures.iter().any(|of| of.kind == "rumor" && of.reason == reason);
        let uncounted = ["gap", "failed", "refused", "unknown"].into_iter().filter(|reason| !is_counted(reason));
        let zeros = uncounted.map(|reason| (vec![("kind", "rumor".to_owned()), ("reason", reason.to_owned())], 0));
        let help = "Rumors and one-way messages that this node could not perform or deliver, or whose handlers failed.";
        counter(to, "chinwag_message_failures", help, None, failures.chain(zeros))
    }

    fn zones(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let bytes = self.metrics.zone_bytes.iter().flat_map(|(zone, bytes)| {
            [("sent", bytes.sent), ("received", bytes.received)].map(|(direction, bytes)| {
                (vec![("peer_zone", zone.clone()), ("direction", direction.to_owned())], bytes)
            })
        });
        let help = "Bytes on the links that this node has opened, by the zone of the peer.";
        counter(to, "chinwag_zone", help, Some(Unit::Bytes), bytes)
    }

    fn parts(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let counts = self.metrics.part_counts.iter().map(|(name, count)| (vec![("name", name.clone())], *count));
        counter(to, "chinwag_part_events", "What the parts of the application have counted.", None, counts)?;
        let label = |part: &String| vec![("part", part.clone())];
        let times = self.metrics.part_calls.iter().map(|(part, times)| (label(part), times.micros, &times.classes[..]));
        histogram(to, "chinwag_part_call_duration", "How long parts of the application took to answer calls.", times)?;
        let troubled = self.metrics.troubles.keys().map(|part| (label(part), 1_u64));
        gauge(to, "chinwag_part_trouble", "Is 1 for each part of the application that has trouble.", None, troubled)
    }

    fn load(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let load = &self.metrics.load;
        let refused = load.get(UNAUTHORIZED).map_or(0, |fill| fill.held);
        let help = "Requests without a valid signature, on a node with a secret.";
        counter(to, "chinwag_unauthorized_requests", help, None, one(refused))?;
        let certificate = load.get(CERTIFICATE);
        let (left, lifetime) = certificate.map(|fill| ((Labels::new(), fill.held), (Labels::new(), fill.most))).unzip();
        let help = "How long the certificate of a node with TLS is still valid.";
        gauge(to, "chinwag_certificate_remaining", help, Some(Unit::Seconds), left)?;
        let help = "How long the certificate of a node with TLS is valid in all.";
        gauge(to, "chinwag_certificate_lifetime", help, Some(Unit::Seconds), lifetime)?;
        let parts = || load.iter().filter(|(part, _)| ![UNAUTHORIZED, CERTIFICATE].contains(&part.as_str()));
        let label = |part: &str| vec![("part", part.to_owned())];
        let is_bytes = |part: &str| part.ends_with("Bytes");
        let entries = parts().filter(|(part, _)| !is_bytes(part)).map(|(part, fill)| (label(part), fill.held));
        let bytes = parts().filter(|(part, _)| is_bytes(part)).map(|(part, fill)| (label(part), fill.held));
        gauge(to, "chinwag_load_entries", "How much each bounded part of the node holds.", None, entries)?;
        let help = "The memory of each part of the node whose memory is bounded.";
        gauge(to, "chinwag_load", help, Some(Unit::Bytes), bytes)?;
        let bounded = parts().filter(|(part, _)| !self.metrics.not_limits.contains(*part));
        let shares = bounded.map(|(part, fill)| (label(part), fill.share()));
        let help = "How near the node is to each of its limits. At 1, it refuses more. Caches are left out.";
        gauge(to, "chinwag_load", help, Some(Unit::Other("ratio".to_owned())), shares)
    }
}

/// A value without labels.
fn one<V>(value: V) -> [(Labels, V); 1] {
    [(Labels::new(), value)]
}

fn gauge<V: EncodeGaugeValue>(
    to: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    unit: Option<Unit>,
    values: impl IntoIterator<Item = (Labels, V)>,
) -> fmt::Result {
    let mut family = to.encode_descriptor(name, help, unit.as_ref(), MetricType::Gauge)?;
    values.into_iter().try_for_each(|(labels, value)| family.encode_family(&labels)?.encode_gauge(&value))
}

fn counter<V: EncodeCounterValue>(
    to: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    unit: Option<Unit>,
    values: impl IntoIterator<Item = (Labels, V)>,
) -> fmt::Result {
    let mut family = to.encode_descriptor(name, help, unit.as_ref(), MetricType::Counter)?;
    values.into_iter().try_for_each(|(labels, value)| {
        family.encode_family(&labels)?.encode_counter::<NoLabelSet, _, f64>(&value, None)
    })
}

/// Writes times, each with their sum in microseconds and their counts by the [`BOUNDS`].
fn histogram<'a>(
    to: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    times: impl IntoIterator<Item = (Labels, u64, &'a [u64])>,
) -> fmt::Result {
    let mut family = to.encode_descriptor(name, help, Some(&Unit::Seconds), MetricType::Histogram)?;
    let is_exported = |(class, bound): &(usize, &u64)| (class + 1).is_multiple_of(STEP) || **bound == ALERT_BOUND;
    let bounds = BOUNDS.iter().enumerate().filter(is_exported).map(|(class, bound)| (class + 1, *bound as f64 / 1e6));
    let ends = Vec::from_iter(bounds.chain([(BOUNDS.len() + 1, f64::INFINITY)]));
    times.into_iter().try_for_each(|(labels, micros, classes)| {
        let mut first = 0;
        let bucket = |&(end, bound): &(usize, f64)| {
            (bound, classes.iter().take(end).skip(std::mem::replace(&mut first, end)).sum())
        };
        let buckets: Vec<(f64, u64)> = ends.iter().map(bucket).collect();
        let sum = micros as f64 / 1e6;
        let count = classes.iter().sum();
        family.encode_family(&labels)?.encode_histogram::<NoLabelSet>(sum, count, &buckets, None)
    })
}
