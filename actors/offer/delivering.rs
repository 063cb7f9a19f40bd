//! Puts one-way messages and rumors into the mailbox of an offered actor, and sees what becomes of each.
//!
//! ```text
//! the actor runs on     the letters
//! the node's thread     are read and sent here, a few at a time
//! another thread        cross to it together, and are read and sent there; what it has not begun soon is sent from here
//! ```
//!
//! Sending from another thread would wake that thread for nearly each message, and the node's thread for each answer.

use std::{
    ops::Range,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::{Pin, pin},
    sync::{Arc, Mutex, Weak},
    task::{Context, Poll, Waker},
    time::Duration,
};

use actix::{ArbiterHandle, prelude::RecipientRequest};
use chinwag_protocol::{call::CallError, link::posts::Letter, packed::Packed};
use futures_util::FutureExt as _;
use tokio::{sync::oneshot, task::unconstrained, time::timeout};

use super::receiver::{Name, Receiver, RemoteMessage, Sent, has_stopped};
use crate::{
    cluster::calls::locked,
    request::letters::{Ended, Letters, MOST_AT_ONCE, Outcomes},
    runtime::{errors::crashed, supervise::not_running, task::let_woken_tasks_run},
    wiring::{caller::Caller, doors::Doors, reading::reading_as},
};

/// The fewest letters that cross together. A guess: fewer gain less than the crossing costs.
const MIN_CROSSING: usize = 4;

/// How long the actor's thread has for its letters. A guess: longer than a busy machine keeps a thread waiting.
const CROSSING_TIME: Duration = Duration::from_millis(20);

/// Letters for one actor, until each has ended.
pub(super) struct Delivering<M: RemoteMessage> {
    receiver: Receiver<M>,
    name: Name,
    node: Weak<Doors>,
    letters: Arc<Vec<Letter>>,
    unsent: Range<usize>,
    sent: Vec<(usize, Told<M>)>,
    /// The memory of requests that have ended.
    spare: Vec<Pin<Box<RecipientRequest<M>>>>,
    ended: Ended,
}

/// A letter in the mailbox.
enum Told<M: RemoteMessage> {
    Fixed(Option<Pin<Box<RecipientRequest<M>>>>),
    Replaced(oneshot::Receiver<M::Result>),
}

impl<M: RemoteMessage> Told<M> {
    /// Polls for the result, which is `None` if the actor has ended first.
    fn poll(&mut self, task: &mut Context<'_>) -> Poll<Option<M::Result>> {
        match self {
            Told::Fixed(Some(request)) => request.poll_unpin(task).map(Result::ok),
            Told::Fixed(None) => Poll::Ready(None),
            Told::Replaced(result) => result.poll_unpin(task).map(Result::ok),
        }
    }
}

impl<M: RemoteMessage> Delivering<M> {
    /// Begins letters, in order.
    pub(super) fn begin(receiver: &Receiver<M>, name: &Name, node: &Weak<Doors>, letters: &Letters<'_>) -> Outcomes {
        let mut delivering = Delivering {
            receiver: receiver.clone(),
            name: name.clone(),
            node: node.clone(),
            letters: letters.all.clone(),
            unsent: letters.indices.clone(),
            sent: Vec::with_capacity(letters.indices.len()),
            spare: Vec::new(),
            ended: Ended::default(),
        };
        let crossing = letters.crossing.clone().filter(|crossing| crossing.len() >= MIN_CROSSING);
        match crossing.zip(receiver.home().elsewhere()) {
            Some((unsent, home)) => Delivering { unsent, ..delivering }.cross(home),
            None => {
                delivering.send(usize::MAX);
                Outcomes { crossing: None, poll: Box::new(move |task, ended| delivering.poll(task, ended)) }
            }
        }
    }

    /// Lets the actor's thread send the letters, for as long as it keeps up.
    fn cross(self, home: &ArbiterHandle) -> Outcomes {
        let shared = Arc::new(Mutex::new((self, true)));
        let (there, (crossed, crossing)) = (Arc::downgrade(&shared), oneshot::channel::<()>());
        let step = move || {
            let Some(shared) = there.upgrade() else { return false };
            let (delivering, is_crossing) = &mut *locked(&shared);
            if !*is_crossing {
                return false;
            }
            let _ = delivering.collect(&mut Context::from_waker(Waker::noop()));
            let goes_on = !delivering.unsent.is_empty() && delivering.receiver.is_connected();
            delivering.send(if goes_on { MOST_AT_ONCE } else { 0 });
            goes_on
        };
        // a thread that has ended drops the task, which ends the crossing, too
        home.spawn(async move {
            let _crossed = crossed;
            while step() {
                let_woken_tasks_run().await;
            }
        });
        let here = shared.clone();
        let crossing = timeout(CROSSING_TIME, crossing).map(move |_| {
            let (delivering, is_crossing) = &mut *locked(&here);
            *is_crossing = false;
            delivering.unsent.start
        });
        Outcomes {
            crossing: Some(crossing.boxed_local()),
            poll: Box::new(move |task, ended| locked(&shared).0.poll(task, ended)),
        }
    }

    /// Reads the next letters, and puts them into the mailbox.
    fn send(&mut self, most: usize) {
        let Delivering { receiver, name, node, letters, unsent, sent, spare, ended } = self;
        let mut tell = |letter: &Letter| {
            // the code that reads a message is the application's, and may panic
            let read = catch_unwind(AssertUnwindSafe(|| letter.message.read::<M>())).map_err(|_| crashed(name))?;
            match receiver.send_from_one_place(read.map_err(|why| name.malformed(why))?) {
                Sent::Fixed(request) => Ok(Told::Fixed(Some(match spare.pop() {
                    Some(mut memory) => {
                        memory.set(request);
                        memory
                    }
                    None => Box::pin(request),
                }))),
                Sent::Replaced(result) => Ok(Told::Replaced(result)),
                Sent::Stopped => Err(has_stopped(name)),
                Sent::Unstarted => Err(not_running()),
            }
        };
        let send = |task: &mut Context<'_>| {
            for index in unsent.take(most) {
                match tell(&letters[index]) {
                    Ok(mut told @ Told::Fixed(_)) => match told.poll(task) {
                        Poll::Ready(result) => note::<M>(ended, name, index, result),
                        Poll::Pending => sent.push((index, told)),
                    },
                    Ok(told) => sent.push((index, told)),
                    Err(why) => ended.others.push((index, Err(why))),
                }
            }
        };
        let send = || without_budget(&mut Context::from_waker(Waker::noop()), send);
        match node.upgrade() {
            Some(doors) => reading_as(Caller::new(doors), send),
            None => send(),
        }
    }

    /// Notes the letters that have ended.
    fn collect(&mut self, task: &mut Context<'_>) -> Poll<()> {
        let Delivering { name, sent, spare, ended, unsent, .. } = self;
        without_budget(task, |task| {
            sent.retain_mut(|(index, told)| {
                let Poll::Ready(result) = told.poll(task) else { return true };
                note::<M>(ended, name, *index, result);
                if let Told::Fixed(memory) = told {
                    spare.extend(memory.take().filter(|_| unsent.start < unsent.end));
                }
                false
            });
        });
        if sent.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    }

    fn poll(&mut self, task: &mut Context<'_>, ended: &mut Ended) -> Poll<()> {
        let polled = self.receiver.home().clone().locate(task, |task| self.collect(task));
        ended.succeeded += std::mem::take(&mut self.ended.succeeded);
        ended.others.append(&mut self.ended.others);
        polled
    }
}

fn note<M: RemoteMessage>(ended: &mut Ended, name: &Name, index: usize, result: Option<M::Result>) {
    // the code that writes an error is the application's, and may panic
    let checked = result.and_then(|result| catch_unwind(AssertUnwindSafe(move || Packed::check_result(&result))).ok());
    match checked.unwrap_or_else(|| Err::<(), CallError>(crashed(name))) {
        Ok(()) => ended.succeeded += 1,
        Err(why) => ended.others.push((index, Err(why))),
    }
}

/// Polls channels outside of tokio's budget, which would make those that are ready look empty.
fn without_budget(task: &mut Context<'_>, poll: impl FnOnce(&mut Context<'_>)) {
    let _ = pin!(unconstrained(futures_util::future::lazy(poll))).poll(task);
}
