//! Asks the relays of a call on a large group. [`chinwag_protocol::tree`] has the decisions, and `local/relay.rs` the relay.

use std::{collections::VecDeque, sync::Arc};

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind},
    identity::{Gid, NodeAddr},
    tree::{Answer, Asking, Form, Gathered, Members, Part, Request, Step, Task, Verdict, Work, cut},
};
use futures_util::{
    Stream, StreamExt as _,
    stream::{self, FuturesUnordered},
};
use tokio::time::{Instant, sleep_until};

use crate::{outbound::arguments::calls_at_once, wiring::caller::Caller};

/// The fewest parts that a node asks at first. Ten steps then reach a million members.
const MIN_WIDTH: usize = 4;

/// A call on members, as the first caller or a relay makes it.
pub(crate) struct Branches {
    pub caller: Caller,
    pub id: String,
    pub task: Task,
    /// In the order of their keys.
    pub members: Vec<NodeAddr>,
    pub end: Instant,
}

impl Branches {
    /// Returns what the members from the place `first` on answer, part by part.
    pub(crate) fn gather(self, first: usize, is_repeated: bool) -> impl Stream<Item = Gathered> + Send + use<> {
        let (at_once, spent) = calls_at_once(&self.caller, &self.task.arguments, self.members.len());
        // A part with a silent member takes nearly all the time, so none may wait for another. Large arguments make the tree deeper.
        let width = at_once.max(MIN_WIDTH).min(self.caller.wiring().settings.tree_width);
        let at_once = at_once.max(width + MIN_WIDTH);
        let waiting: VecDeque<Part> = cut(first..self.members.len(), width, is_repeated).collect();
        let state = (Arc::new(self), waiting, FuturesUnordered::new(), spent);
        stream::unfold(state, move |(branches, mut waiting, mut asked, spent)| async move {
            while asked.len() < at_once
                && let Some(part) = waiting.pop_front()
            {
                let branches = branches.clone();
                asked.push(async move { (branches.ask(&part).await, part) });
            }
            let (verdict, part) = asked.next().await?;
            let (settled, instead) = part.after(verdict, &branches.members);
            waiting.extend(instead);
            Some((settled, (branches, waiting, asked, spent)))
        })
    }

    async fn ask(&self, part: &Part) -> Verdict {
        let wiring = self.caller.wiring();
        let is_avoided = |relay: &NodeAddr| {
            wiring.traffic.paths.stalled().is_some() && wiring.traffic.paths.is_avoided(wiring.time.now(), relay.key())
        };
        if part.places.len() > 1 && self.members.get(part.places.start).is_some_and(is_avoided) {
            // it is then asked alone, and others relay for the rest
            return Verdict::Failed(CallError::new(ErrorKind::Unreachable, "the path to the relay has stalled"));
        }
        let clock = self.caller.wiring().time.clock;
        let began = Instant::now();
        let mut requests = FuturesUnordered::new();
        let (mut asking, mut step) = Asking::begin(part.places.len(), clock.until(self.end));
        loop {
            match step {
                Step::Send(number, form) => requests.push(async move { ((number, form), self.send(part, form).await) }),
                Step::Wait => {}
                Step::End(verdict) => return verdict,
            }
            step = tokio::select! {
                biased;
                Some((request, answer)) = requests.next() => asking.answered(clock.since(began), request, answer),
                () = sleep_until(began + clock.to_real(asking.due())) => asking.tick(clock.since(began)),
            };
        }
    }

    async fn send(&self, part: &Part, form: Form) -> Result<Answer, CallError> {
        let members = self.members.get(part.places.clone()).unwrap_or_default();
        let relay = members.first().ok_or("a part of a group is empty")?;
        let named = match form {
            Form::Hashed => Some(Members::hashed(members)),
            Form::Listed => Some(Members::Listed(members.to_vec())),
            Form::Question => None,
        };
        let work = named.map(|members| Work { task: self.task.clone(), members, is_repeated: part.is_repeated });
        // one process can be a member under several addresses
        let id = format!("{}/{}", self.id, relay.sid());
        let arguments = Request { id, count: members.len(), work }.into_arguments()?;
        let caller = self.caller.with_deadline(self.caller.wiring().time.clock.until(self.end));
        let answer = caller.call_on(relay, Call::new(Gid::local(), "comm", "relay", arguments)).await?;
        Answer::read(answer.into_value(), members.len())
    }
}
