//! Takes the requests of a feed through a third node, while its member can be reached only in that way.
//!
//! A member takes each batch once, however often it arrives, so several ways can be tried at once.

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use chinwag_protocol::{
    call::{Call, CallContext, CallError, DEFAULT_DEADLINE, ErrorKind, Remote},
    identity::{Gid, Nid, NodeAddr},
    packed::Packed,
    value::Value,
};
use futures_util::{FutureExt as _, future::BoxFuture};
use tokio::time::Instant;

use super::view::send;
use crate::{
    runtime::hedge::first_success,
    wiring::{caller::Caller, doors::Doors, outboxes::Target},
};

/// How long a way may take until the next one is tried, and the bytes for which it gets a second more. Both are guesses.
const PAUSE: Duration = Duration::from_millis(500);
const BYTES_IN_A_SECOND: f64 = 64_000.0;

/// How many third nodes are tried for one request. A guess.
const RELAYS: usize = 4;

/// How long a detour is taken until the direct way is tried again. A guess.
const LASTING: Duration = Duration::from_secs(10);

/// The third node through which each member was last reached, and until when that is tried first.
#[derive(Clone, Default)]
pub(super) struct Detours(Arc<Mutex<BTreeMap<Nid, (NodeAddr, Instant)>>>);

impl Detours {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Nid, (NodeAddr, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends a request of a feed, and returns the future of its answer.
    pub(super) fn send(
        &self,
        doors: &Arc<Doors>,
        (to, target): (Nid, Arc<Target>),
        request: Packed,
    ) -> impl Future<Output = Result<String, CallError>> + Send + use<> {
        let pause = PAUSE + Duration::from_secs_f64(request.bytes().len() as f64 / BYTES_IN_A_SECOND);
        let known = {
            let mut detours = self.lock();
            detours.retain(|_, (_, until)| Instant::now() < *until);
            detours.get(&to).map(|(relay, _)| relay.clone())
        };
        let direct = known.is_none().then(|| send(doors, &target, "feed", request.clone(), DEFAULT_DEADLINE));
        let (detours, doors) = (self.clone(), doors.clone());
        async move {
            let mut direct = pin!(async {
                match direct {
                    Some(direct) => direct.await,
                    None => send(&doors, &target, "feed", request.clone(), DEFAULT_DEADLINE).await,
                }
            });
            let mut failed = None;
            if known.is_none() {
                tokio::select! {
                    biased;
                    reply = &mut direct => match reply {
                        Err(why) if !why.is_answer() => failed = Some(why),
                        reply => return reply,
                    },
                    () = doors.clock.sleep(pause) => {}
                }
            }
            let around = detours.go_around(&doors, (to, &target.node), known.clone(), (&request, pause));
            let mut around = pin!(around);
            if let Some(why) = failed {
                return around.await.ok_or(why);
            }
            tokio::select! {
                biased;
                answer = &mut around => match answer {
                    Some(answer) => Ok(answer),
                    None => direct.await,
                },
                reply = &mut direct, if known.is_none() => match reply {
                    Err(why) if !why.is_answer() => around.await.ok_or(why),
                    reply => reply,
                },
            }
        }
    }

    /// Tries third nodes, beginning with the known one, and remembers the one that has brought an answer.
    async fn go_around(
        &self,
        doors: &Arc<Doors>,
        (to, address): (Nid, &NodeAddr),
        known: Option<NodeAddr>,
        (request, pause): (&Packed, Duration),
    ) -> Option<String> {
        let caller = Caller::new(doors.clone());
        let all = caller.members(&Gid::all()).await.ok()?;
        let first = doors.offers.draw() as usize % all.len().max(1);
        let others = (0..all.len()).filter_map(|step| all.member((first + step) % all.len())).map(|(_, member)| member);
        let relays = others.filter(|member| member.nid != to && !member.node.is_same_node(&doors.me));
        let relays: Vec<NodeAddr> =
            known.into_iter().chain(relays.map(|member| member.node.bare())).take(RELAYS).collect();
        let arguments = vec![
            Value::from(vec![Packed::from(request.as_blob()?).to_text()]),
            Remote::new("comm", "feed").on(address.clone()).to_value(),
        ];
        let through = |relay: NodeAddr| -> BoxFuture<'_, _> {
            let call =
                Call::new(Gid::local(), "comm", "send", arguments.clone()).within(CallContext::new(DEFAULT_DEADLINE));
            let caller = &caller;
            async move {
                match caller.send(&relay, call).await?.into_value() {
                    Value::String(answer) => Ok((relay, answer.to_string())),
                    _ => Err(CallError::new(ErrorKind::BadAnswer, "the answer of a feed is no text")),
                }
            }
            .boxed()
        };
        let attempts: Vec<_> = relays.into_iter().map(through).collect();
        let Ok((relay, answer)) = first_success(doors.clock, (pause, RELAYS), attempts).await else {
            self.lock().remove(&to);
            return None;
        };
        let mut detours = self.lock();
        let until = detours.get(&to).map_or_else(|| doors.clock.after(LASTING), |(_, until)| *until);
        detours.insert(to, (relay, until));
        Some(answer)
    }
}
