//! Sessions: which signed requests a node has seen, in bounded memory.

use std::{collections::BTreeMap, time::Duration};

use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;

/// How old a signature can be when its request arrives, and how far ahead of its session's clock it can be. A guess: longer than a
/// connection takes to open on a bad network, and shorter than the time after which nobody expects a call to be run.
pub const MAX_AGE: Duration = Duration::from_secs(30);

/// How long a challenge can be answered.
const ANSWER_TIME: Duration = Duration::from_mins(1);

/// How many requests of a session can overtake one that is still accepted. Requests travel over many connections, some of which
/// have yet to be opened.
pub const WINDOW: u64 = 1_024;

const WORDS: usize = (WINDOW / 64) as usize;

/// What a node gives to a sender that has signed a request outside of a session: the identifier of a session that the sender can
/// open.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Challenge {
    /// The time in microseconds since the node started. No two challenges have the same.
    issued: u64,
    /// Nobody else can compute it, so that no request can be signed for a challenge of the future or of another node.
    proof: [u8; 8],
}

impl Challenge {
    /// Returns the bytes that a stamp has.
    pub fn to_bytes(self) -> [u8; 16] {
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&self.issued.to_be_bytes());
        bytes[8..].copy_from_slice(&self.proof);
        bytes
    }

    /// Reads the bytes of a stamp.
    pub fn from_bytes(bytes: [u8; 16]) -> Challenge {
        let [a, b, c, d, e, f, g, h, proof @ ..] = bytes;
        Challenge { issued: u64::from_be_bytes([a, b, c, d, e, f, g, h]), proof }
    }

    /// Returns the text of the header `WWW-Authenticate`, without its scheme.
    pub fn to_text(self) -> String {
        hex::encode(self.to_bytes())
    }

    /// Reads the text of a header, without its scheme.
    pub fn parse(text: &str) -> Option<Challenge> {
        let mut bytes = [0; 16];
        hex::decode_to_slice(text, &mut bytes).ok()?;
        Some(Challenge::from_bytes(bytes))
    }
}

/// Why a request with a valid signature is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Refused {
    /// The session is unknown, so the request may be a recorded one.
    #[error("the request belongs to no session of this node; the answer to the challenge opens one")]
    Unknown,
    /// A request with this number has been run or refused.
    #[error("a request with this signature has arrived before")]
    Replayed,
    /// More than [`WINDOW`] later requests have overtaken the request.
    #[error("more than {WINDOW} later requests have overtaken this one")]
    Overtaken,
    /// The request is old.
    #[error("the request was signed {} s ago, and {} s is the most", .0.as_secs(), MAX_AGE.as_secs())]
    Stale(Duration),
    /// The sender's clock has been set forward since the session began.
    #[error("the request was signed {} s in the future, and {} s is the most", .0.as_secs(), MAX_AGE.as_secs())]
    Early(Duration),
}

impl Refused {
    /// Whether the sender can repeat the request in a new session. What was signed once can be run once, so a replayed
    /// request gets no challenge.
    pub fn is_challenged(self) -> bool {
        self != Refused::Replayed
    }
}

/// The requests of one sender that a node has seen.
#[derive(Clone, Debug)]
struct Session {
    /// The highest number.
    highest: u64,
    /// A bit for each of the last numbers, at the number modulo the window.
    seen: [u64; WORDS],
    /// What the sender's clock showed when the node had started, in milliseconds since 1970.
    epoch: i128,
    /// When the session was used last.
    used: Duration,
}

impl Session {
    fn is_seen(&self, number: u64) -> bool {
        let place = (number % WINDOW) as usize;
        self.seen[place / 64] & (1 << (place % 64)) != 0
    }

    fn set_seen(&mut self, number: u64, seen: bool) {
        let place = (number % WINDOW) as usize;
        let bit = 1 << (place % 64);
        if seen {
            self.seen[place / 64] |= bit;
        } else {
            self.seen[place / 64] &= !bit;
        }
    }

    fn check(&self, number: u64, signed_millis: u64, now: Duration) -> Result<(), Refused> {
        let age = now.as_millis() as i128 + self.epoch - i128::from(signed_millis);
        let by = Duration::from_millis(u64::try_from(age.unsigned_abs()).unwrap_or(u64::MAX));
        match () {
            () if by > MAX_AGE && age > 0 => Err(Refused::Stale(by)),
            () if by > MAX_AGE => Err(Refused::Early(by)),
            () if number > self.highest => Ok(()),
            () if self.highest - number >= WINDOW => Err(Refused::Overtaken),
            () if self.is_seen(number) => Err(Refused::Replayed),
            () => Ok(()),
        }
    }

    fn note(&mut self, number: u64) {
        if number > self.highest {
            let skipped = (number - self.highest).min(WINDOW);
            for back in 0..skipped {
                self.set_seen(number - back, false);
            }
            self.highest = number;
        }
        self.set_seen(number, true);
    }
}

/// The sessions of the senders that call a node.
///
/// ```
/// use chinwag_protocol::auth::{Refused, Sessions};
/// use std::time::Duration;
///
/// let mut sessions = Sessions::new([7; 32], 1_000);
/// let now = Duration::from_secs(5);
/// let session = sessions.challenge(now);
/// // the sender's clock may show anything
/// let time = 1_763_841_270_123;
/// assert_eq!(sessions.admit(session, 1, time, now), Ok(()));
/// assert_eq!(sessions.admit(session, 1, time, now), Err(Refused::Replayed));
/// assert_eq!(sessions.admit(session, 2, time, now), Ok(()));
/// ```
pub struct Sessions {
    known: BTreeMap<Challenge, Session>,
    most: usize,
    /// Computes the proofs of challenges. Its key is drawn when the node starts, so that no challenge outlives the node.
    prover: Hmac<Sha256>,
    /// The last challenge.
    last: u64,
    /// No challenge up to this one opens a session.
    floor: u64,
}

impl std::fmt::Debug for Sessions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sessions").field("known", &self.known.len()).field("most", &self.most).finish_non_exhaustive()
    }
}

impl Sessions {
    /// Holds no sessions yet, and at most `most` later. `random` must be unpredictable and differ in each life of the node.
    #[allow(clippy::expect_used, reason = "HMAC takes keys of every length")]
    pub fn new(random: [u8; 32], most: usize) -> Sessions {
        let prover = Hmac::new_from_slice(&random).expect("a key of any length");
        Sessions { known: BTreeMap::new(), most: most.max(1), prover, last: 0, floor: 0 }
    }

    /// How many sessions there are.
    pub fn len(&self) -> usize {
        self.known.len()
    }

    /// Whether there are no sessions.
    pub fn is_empty(&self) -> bool {
        self.known.is_empty()
    }

    /// Issues a challenge. The node remembers nothing of it. `now` is the time since the node started.
    pub fn challenge(&mut self, now: Duration) -> Challenge {
        let micros = u64::try_from(now.as_micros()).unwrap_or(u64::MAX);
        self.last = micros.max(self.last.saturating_add(1));
        Challenge { issued: self.last, proof: self.proof(self.last) }
    }

    fn proof(&self, issued: u64) -> [u8; 8] {
        let mac = self.prover.clone().chain_update(issued.to_be_bytes()).finalize().into_bytes();
        let mut proof = [0; 8];
        proof.copy_from_slice(&mac[..8]);
        proof
    }

    /// Returns whether a signed request would be admitted, without taking note of it. `time` is when it was signed, in
    /// milliseconds since 1970.
    ///
    /// # Errors
    /// [`Refused`].
    pub fn check(&self, session: Challenge, number: u64, time: u64, now: Duration) -> Result<(), Refused> {
        match self.known.get(&session) {
            Some(known) => known.check(number, time, now),
            None if self.opens(session, now) => Ok(()),
            None => Err(Refused::Unknown),
        }
    }

    /// Admits a signed request once. `time` is when it was signed, in milliseconds since 1970.
    ///
    /// # Errors
    /// [`Refused`].
    pub fn admit(&mut self, session: Challenge, number: u64, time: u64, now: Duration) -> Result<(), Refused> {
        self.check(session, number, time, now)?;
        if !self.known.contains_key(&session) {
            if self.known.len() >= self.most {
                self.drop_unused();
            }
            let epoch = i128::from(time) - now.as_millis() as i128;
            self.known.insert(session, Session { highest: 0, seen: [0; WORDS], epoch, used: now });
        }
        if let Some(known) = self.known.get_mut(&session) {
            known.used = now;
            known.note(number);
        }
        Ok(())
    }

    /// Whether a challenge can open a session.
    fn opens(&self, session: Challenge, now: Duration) -> bool {
        let age = now.saturating_sub(Duration::from_micros(session.issued));
        session.issued > self.floor
            && session.issued <= self.last
            && age <= ANSWER_TIME
            && self.proof(session.issued) == session.proof
    }

    /// Drops the session that was used longest ago. Its challenge, and all before it, open no session any more.
    fn drop_unused(&mut self) {
        let unused = self.known.iter().min_by_key(|(_, session)| session.used).map(|(session, _)| *session);
        if let Some(session) = unused {
            self.known.remove(&session);
            self.floor = self.floor.max(session.issued);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(1_000);
    /// The time by the clock of a sender.
    const TIME: u64 = 1_763_841_270_123;

    fn opened(sessions: &mut Sessions, now: Duration) -> Challenge {
        let session = sessions.challenge(now);
        assert_eq!(sessions.admit(session, 1, TIME, now), Ok(()));
        session
    }

    #[test]
    fn each_number_is_admitted_once_in_any_order() {
        let mut sessions = Sessions::new([1; 32], 8);
        let session = opened(&mut sessions, NOW);
        let numbers = [5, 2, 1_030, 7, 4_000, 3_999, 2_977, 10_000];
        for number in numbers {
            assert_eq!(sessions.check(session, number, TIME, NOW), Ok(()), "{number}");
            assert_eq!(sessions.admit(session, number, TIME, NOW), Ok(()), "{number}");
            let again = sessions.admit(session, number, TIME, NOW);
            assert_eq!(again, Err(Refused::Replayed), "{number}");
        }
        // none of them is admitted later
        for number in numbers {
            assert!(sessions.admit(session, number, TIME, NOW).is_err(), "{number}");
        }
        assert_eq!(sessions.admit(session, 10_000 - WINDOW, TIME, NOW), Err(Refused::Overtaken));
        assert_eq!(sessions.admit(session, 10_001 - WINDOW, TIME, NOW), Ok(()));
    }

    #[test]
    fn a_request_without_a_session_gets_a_challenge() {
        let sessions = Sessions::new([1; 32], 8);
        let refused = sessions.check(Challenge::default(), 1, TIME, NOW).unwrap_err();
        assert!(refused == Refused::Unknown && refused.is_challenged());
        assert!(!Refused::Replayed.is_challenged());
    }

    #[test]
    fn no_request_is_replayed_after_its_session_was_dropped() {
        let mut sessions = Sessions::new([1; 32], 2);
        let dropped = opened(&mut sessions, NOW);
        let unanswered = sessions.challenge(NOW);
        let kept = opened(&mut sessions, NOW + Duration::from_secs(1));
        opened(&mut sessions, NOW + Duration::from_secs(2));
        assert_eq!(sessions.len(), 2);
        assert_eq!(sessions.admit(dropped, 1, TIME, NOW), Err(Refused::Unknown));
        assert_eq!(sessions.admit(dropped, 2, TIME, NOW), Err(Refused::Unknown));
        assert_eq!(sessions.admit(kept, 2, TIME, NOW), Ok(()));
        // a later challenge than the dropped one still opens a session
        assert_eq!(sessions.admit(unanswered, 1, TIME, NOW), Ok(()));
    }

    #[test]
    fn no_request_is_replayed_on_another_node_or_in_another_life() {
        let mut first = Sessions::new([1; 32], 8);
        let session = opened(&mut first, NOW);
        let mut second = Sessions::new([2; 32], 8);
        second.challenge(NOW);
        assert_eq!(second.admit(session, 1, TIME, NOW), Err(Refused::Unknown));
    }

    #[test]
    fn a_challenge_cannot_be_made_up_or_answered_late() {
        let mut sessions = Sessions::new([1; 32], 8);
        let session = sessions.challenge(NOW);
        let forged = Challenge { proof: [0; 8], ..session };
        assert_eq!(sessions.check(forged, 1, TIME, NOW), Err(Refused::Unknown));
        let late = NOW + ANSWER_TIME + Duration::from_secs(1);
        assert_eq!(sessions.check(session, 1, TIME, late), Err(Refused::Unknown));
        assert_eq!(sessions.check(session, 1, TIME, NOW), Ok(()));
        assert_eq!(Challenge::parse(&session.to_text()), Some(session));
    }

    #[test]
    fn a_request_is_as_old_as_the_clock_of_its_session_says() {
        let mut sessions = Sessions::new([1; 32], 8);
        // the clock of the sender is decades behind
        let session = sessions.challenge(NOW);
        assert_eq!(sessions.admit(session, 1, 5, NOW), Ok(()));
        let later = NOW + Duration::from_secs(100);
        assert_eq!(sessions.admit(session, 2, 100_005, later), Ok(()));
        assert_eq!(sessions.admit(session, 3, 40_005, later), Err(Refused::Stale(Duration::from_mins(1))));
        assert_eq!(sessions.admit(session, 3, 160_005, later), Err(Refused::Early(Duration::from_mins(1))));
        assert!(Refused::Stale(Duration::from_mins(1)).to_string().contains("60 s ago"));
        for time in [0, u64::MAX] {
            assert!(sessions.admit(session, 3, time, later).is_err());
        }
    }
}
