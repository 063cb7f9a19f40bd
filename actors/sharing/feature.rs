//! Topics and shared values as a [`Feature`] of their node.

use std::{rc::Rc, sync::Arc, time::Duration};

use bytes::Bytes;
use chinwag_protocol::{
    identity::Gid,
    value::{Text, Value},
};
use futures_util::future::BoxFuture;
use tokio::{task::yield_now, time::Instant};

use super::{answering::Answering, hub::Hubs, listing, parts::ValuesPart, topics, values};
use crate::{
    limits::load::Fill,
    request::{ReplyFuture, Response, value},
    service::AnyService,
    telemetry::metrics::{Metrics, SlowInTopic},
    wiring::{
        caller::Caller,
        features::{Feature, StatusQuestion},
        node_wiring::NodeWiring,
        state::NodeState,
    },
};

/// The most slow subscribers in the metrics.
const MAX_SLOW: usize = 100;

/// Returns the services of every group by which callers without handles use topics, maps and counters.
pub(crate) fn services() -> [AnyService; 3] {
    [topics::service::service(), values::services::maps(), values::services::counters()]
}

impl NodeWiring {
    /// Returns the topics and the shared values of the groups.
    pub(crate) fn hubs(&self) -> &Arc<Hubs> {
        self.features.get()
    }
}

impl Feature<NodeWiring> for Arc<Hubs> {
    fn methods(&self) -> &'static [&'static str] {
        &["compare", "feed", "merge"]
    }

    fn answer(&self, state: &NodeState, wiring: &Arc<NodeWiring>, method: &str, request: Bytes) -> Response<String> {
        let answer = Answering { state, wiring }.answer(method, &request);
        if method != "feed" {
            return Response::Now(answer);
        }
        // the subscribers on this thread get their messages before the answer is written
        Response::Later(Box::pin(async move {
            yield_now().await;
            answer
        }))
    }

    fn status(
        &self,
        state: &Rc<NodeState>,
        wiring: &Arc<NodeWiring>,
        question: StatusQuestion<'_>,
    ) -> Option<ReplyFuture> {
        let caller = || Caller::new(wiring.clone()).on_behalf_of(question.origin.clone());
        let page = || question.argument.cloned().unwrap_or_default();
        match question.key {
            "topics" => Some(Box::pin(listing::topics(caller(), page()))),
            "values" => Some(Box::pin(listing::values(caller(), page()))),
            "lastCopies" => {
                let values = ValuesPart { state: state.clone(), wiring: wiring.clone() };
                Some(Box::pin(async move {
                    value(Vec::from_iter(values.last_copies().await.iter().map(|gid| Value::from(gid.as_str()))))
                }))
            }
            _ => None,
        }
    }

    fn load(&self) -> Vec<(&'static str, Fill)> {
        self.fills()
    }

    fn add_figures(&self, metrics: &mut Metrics) {
        metrics.topics = self.topic_figures();
        metrics.values = self.value_figures();
        metrics.slow_subscribers = slow_subscribers(self);
    }

    fn ready_at(&self) -> Duration {
        self.unsure_until
    }

    /// A node that the edit has removed hands its values over.
    fn after_edit(&self, wiring: &Arc<NodeWiring>, gid: &Gid, deadline: Instant) -> Option<BoxFuture<'static, ()>> {
        let wiring = wiring.clone();
        let gid = gid.clone();
        Some(Box::pin(async move { values::task::until_handed_over(&wiring, &gid, deadline).await }))
    }
}

fn slow_subscribers(hubs: &Hubs) -> Vec<SlowInTopic> {
    let mut all = Vec::new();
    for hub in hubs.topics.all() {
        let now = hub.now();
        let left = MAX_SLOW - all.len();
        let describe = |(topic, subscriber): (&Text, _)| SlowInTopic {
            gid: hub.gid.to_string(),
            topic: topic.to_string(),
            subscriber,
        };
        hub.with(|topics| all.extend(topics.slow(now).take(left).map(describe)));
    }
    all
}
