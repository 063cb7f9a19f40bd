//! Spans of `tracing` around the calls of services and of offered actors, with the feature `tracing`. Without it, they cost nothing.
//!
//! ```text
//! span `call`, target chinwag::call     gid, service, method, depth, request, trace_id, parent_id
//! ```
//!
//! A span is entered while the method runs, and whenever an asynchronous method continues. What the method logs is then found by
//! the request, and across nodes by the trace that the caller stated (see
//! [`TraceParent`](chinwag_protocol::call::TraceParent)).
//!
//! The span of an offered actor lasts until the actor has answered. actix runs the handler in a task of the actor, so what the handler
//! logs is outside of the span; a handler that takes [`Scoped`](crate::offer::Scoped) messages knows the trace and the request. A
//! message from the same program goes to the actor's mailbox without a call, and has no span.

use chinwag_protocol::call::Call;
use futures_util::future::BoxFuture;

use crate::request::Response;

/// The span of a call.
pub(crate) struct Span {
    #[cfg(feature = "tracing")]
    span: tracing::Span,
}

#[cfg(feature = "tracing")]
impl Span {
    /// The span of this call. It has no fields if nobody listens.
    pub(crate) fn of(call: &Call) -> Span {
        let span = tracing::info_span!(
            target: "chinwag::call",
            "call",
            gid = call.gid.as_str(),
            service = call.service.as_str(),
            method = call.method.as_str(),
            depth = call.context.depth,
            request = call.context.request.as_deref(),
            trace_id = call.context.trace.map(|parent| parent.trace_id()),
            parent_id = call.context.trace.map(|parent| parent.parent_id()),
        );
        Span { span }
    }

    /// Sends a one-way message in a span that lasts until its answer. `call` describes the message, if anybody listens.
    pub(crate) fn around_message<T: 'static, E>(
        call: impl FnOnce() -> Call,
        send: impl FnOnce() -> Result<BoxFuture<'static, T>, E>,
    ) -> Result<BoxFuture<'static, T>, E> {
        use tracing::Instrument as _;

        if !tracing::span_enabled!(target: "chinwag::call", tracing::Level::INFO) {
            return send();
        }
        let Span { span } = Span::of(&call());
        let answer = span.in_scope(send)?;
        Ok(Box::pin(answer.instrument(span)))
    }

    /// Runs a method in the span.
    pub(crate) fn around<T: 'static>(self, method: impl FnOnce() -> Response<T>) -> Response<T> {
        use tracing::Instrument as _;

        match self.span.in_scope(method) {
            Response::Later(reply) if !self.span.is_disabled() => {
                Response::Later(Box::pin(reply.instrument(self.span)))
            }
            response => response,
        }
    }
}

#[cfg(not(feature = "tracing"))]
impl Span {
    pub(crate) fn of(_: &Call) -> Span {
        Span {}
    }

    pub(crate) fn around_message<T: 'static, E>(
        _: impl FnOnce() -> Call,
        send: impl FnOnce() -> Result<BoxFuture<'static, T>, E>,
    ) -> Result<BoxFuture<'static, T>, E> {
        send()
    }

    pub(crate) fn around<T: 'static>(self, method: impl FnOnce() -> Response<T>) -> Response<T> {
        method()
    }
}

#[cfg(test)]
#[cfg(feature = "tracing")]
mod tests {
    use std::{
        fmt,
        sync::{Arc, Mutex},
    };

    use actix::{Actor, Context, Handler, Message};
    use chinwag_protocol::{
        call::{CallContext, CallError},
        identity::Gid,
        value::Value,
    };
    use serde::{Deserialize, Serialize};
    use tracing::{
        Event, Metadata, Subscriber,
        field::{Field, Visit},
        span,
    };

    use super::*;
    use crate::{
        node::{self, environment::Environment},
        offer::Offer,
        service::Service,
    };

    /// Writes down the fields of each span, and when it is entered.
    #[derive(Clone, Default)]
    struct Notes(Arc<Mutex<Vec<String>>>);

    struct Fields(String);

    impl Visit for Fields {
        fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
            self.0.push_str(&format!(" {}={value:?}", field.name()));
        }
    }

    impl Subscriber for Notes {
        fn enabled(&self, metadata: &Metadata<'_>) -> bool {
            metadata.target() == "chinwag::call"
        }

        fn new_span(&self, attributes: &span::Attributes<'_>) -> span::Id {
            let mut fields = Fields(attributes.metadata().name().to_owned());
            attributes.record(&mut fields);
            self.0.lock().unwrap().push(fields.0);
            span::Id::from_u64(1)
        }

        fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
        fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
        fn event(&self, _: &Event<'_>) {}

        fn enter(&self, _: &span::Id) {
            self.0.lock().unwrap().push("enter".into());
        }

        fn exit(&self, _: &span::Id) {}
    }

    /// Makes a call with a trace, on a node with a service `echo` and an actor `counter`. Returns the notes on its spans.
    async fn notes_on(service: &str, method: &str, arguments: Vec<Value>) -> Vec<String> {
        let notes = Notes::default();
        // With a single subscriber, `tracing` asks only the thread that first reaches a span, which may be that of another test.
        let _second = tracing::Dispatch::new(Notes::default());
        let _guard = tracing::subscriber::set_default(notes.clone());
        let node = node::start(Environment::isolated("127.0.0.1:8080".parse().unwrap()));
        let echo = Service::new("echo", |_| ()).async_method("say", |(), _, (text,): (String,)| async move {
            tokio::task::yield_now().await;
            Ok::<_, CallError>(text)
        });
        node.install(echo).await.unwrap();
        node.offer(Offer::new("counter", Counter.start()).handles::<Count>("count")).await.unwrap();
        let mut context = CallContext::default();
        context.trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01".parse().ok();
        context.request = Some("r1".into());
        node.dispatch(Call::new(Gid::local(), service, method, arguments).within(context)).await.unwrap();
        let notes = notes.0.lock().unwrap();
        notes.clone()
    }

    #[derive(Message, Serialize, Deserialize)]
    #[rtype(result = "u32")]
    struct Count;

    struct Counter;

    impl Actor for Counter {
        type Context = Context<Counter>;
    }

    impl Handler<Count> for Counter {
        type Result = u32;

        fn handle(&mut self, _: Count, _: &mut Context<Counter>) -> u32 {
            3
        }
    }

    #[actix::test]
    async fn services_and_offered_actors_answer_in_a_span_that_names_the_call_and_its_trace() {
        for (service, method, arguments) in [("echo", "say", vec!["hello".into()]), ("counter", "count", Vec::new())] {
            let notes = notes_on(service, method, arguments).await;
            let trace = r#"trace_id="4bf92f3577b34da6a3ce929d0e0e4736" parent_id="00f067aa0ba902b7""#;
            let first =
                format!(r#"call gid="local" service="{service}" method="{method}" depth=0 request="r1" {trace}"#);
            assert_eq!(notes.first(), Some(&first));
            // while the call begins, and whenever the answer is waited for
            assert!(notes.iter().filter(|note| *note == "enter").count() >= 3, "{notes:?}");
        }
    }
}
