//! What a host knows of the keys that other nodes may hold.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    time::Duration,
};

use super::{
    Host, Output, Time,
    records::{KeyInquiry, Meeting, PeerHost},
};
use crate::{
    identity::Nid,
    keys::{
        view::{Standing, outranks},
        wire::{Answer, Question, Term},
    },
    value::Text,
};

/// The bytes of keys from which on a page of a list takes no more. A guess: as much as a batch of messages.
const PAGE_BYTES: usize = 64 << 10;

/// How often a list that is not empty is read again, so that it loses the keys that have ended. A guess.
const REFRESH_INTERVAL: Duration = Duration::from_mins(1);

impl Host {
    /// Iterates over the nodes whose answers the host needs before it starts a key.
    pub fn unmet(&self) -> impl Iterator<Item = &Nid> {
        self.peers.iter().filter(|(_, peer)| !peer.is_met).map(|(nid, _)| nid)
    }

    pub(super) fn has_met_all(&self) -> bool {
        self.unmet().next().is_none()
    }

    /// Forgets the peers that the view has lost, and meets its new ones.
    pub(super) fn follow_peers(&mut self, time: Time) {
        let view = &self.view.0;
        self.peers.retain(|nid, peer| view.get(nid).is_some_and(|standing| standing.hosting() == peer.hosting));
        let mut unanswered = Vec::new();
        self.questions.retain(|token, (member, question)| {
            let stays = self.peers.contains_key(member);
            match question {
                _ if stays => {}
                Question::Take { key, .. } => drop(self.unoffered.insert(key.clone())),
                Question::Claim { key } | Question::Read { key, .. } => unanswered.push((key.clone(), *token)),
                _ => {}
            }
            stays
        });
        for (nid, standing) in self.view.0.clone() {
            let is_needed = standing != Standing::Member || !self.is_settled;
            if is_needed && nid != self.me && !self.peers.contains_key(&nid) {
                let peer = PeerHost {
                    hosting: standing.hosting(),
                    sighting: self.next_number(),
                    their_sighting: None,
                    is_met: false,
                    meeting: None,
                    refresh_at: Duration::MAX,
                    listed: BTreeSet::new(),
                    claims: BTreeMap::new(),
                    inquiries: BTreeMap::new(),
                    offers: BTreeMap::new(),
                };
                self.peers.insert(nid, peer);
                self.meet(nid, None);
            }
        }
        self.is_settled = self.is_settled || self.has_met_all();
        for (key, token) in unanswered {
            self.note_arrival_answer(time, &key, token, None);
        }
    }

    /// Asks a peer for the page after those of a meeting, or for the first one. That replaces any earlier question for a page.
    fn meet(&mut self, member: Nid, begun: Option<Meeting>) {
        let Some(sighting) = self.peers.get(&member).map(|peer| peer.sighting) else { return };
        let after = begun.as_ref().and_then(|meeting| meeting.keys.last().cloned());
        let token = self.ask(member, Question::Meet { sighting, after });
        let meeting = match begun {
            Some(meeting) => Meeting { token, ..meeting },
            None => Meeting { token, first_token: token, keys: BTreeSet::new() },
        };
        let earlier = self.peers.get_mut(&member).and_then(|peer| peer.meeting.replace(meeting));
        if let Some(earlier) = earlier {
            self.questions.remove(&earlier.token);
        }
    }

    /// Answers a peer's question for a page.
    pub(super) fn list_for(&mut self, member: Nid, sighting: u64, after: Option<&Text>) -> Answer {
        // While it did not list this host, it may have started keys of any rank.
        if let Some(peer) = self.peers.get_mut(&member)
            && peer.their_sighting < Some(sighting)
        {
            peer.their_sighting = Some(sighting);
            peer.is_met = false;
            self.meet(member, None);
        }
        let mut keys = Vec::new();
        let mut bytes = 0;
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        for (key, held) in self.keys.range::<Text, _>((from, Bound::Unbounded)) {
            if bytes >= PAGE_BYTES {
                break;
            }
            if outranks(&member, &self.me, held.hash) {
                bytes += key.len() + 1;
                keys.push(key.clone());
            }
        }
        Answer::Met { keys, has_more: bytes >= PAGE_BYTES, holders: self.view.holders().copied().collect() }
    }

    pub(super) fn note_page(&mut self, now: Duration, member: Nid, page: Vec<Text>, has_more: bool) {
        let Some(peer) = self.peers.get_mut(&member) else { return };
        let Some(mut meeting) = peer.meeting.take() else { return };
        meeting.keys.extend(page);
        if has_more {
            return self.meet(member, Some(meeting));
        }
        let Meeting { mut keys, first_token, .. } = meeting;
        keys.extend(peer.claims.iter().filter(|(_, token)| **token >= first_token).map(|(key, _)| key.clone()));
        peer.claims.retain(|key, _| keys.contains(key));
        let held_twice = Vec::from_iter(keys.iter().filter(|key| self.keys.contains_key(*key)).cloned());
        peer.is_met = true;
        peer.refresh_at = if keys.is_empty() { Duration::MAX } else { now + REFRESH_INTERVAL };
        peer.inquiries.retain(|_, inquiry| *inquiry == KeyInquiry::Asked);
        peer.listed = keys;
        for key in held_twice {
            self.check_rivals(&key);
        }
        self.is_settled = self.is_settled || self.has_met_all();
        self.outputs.push_back(Output::AllChanged);
    }

    /// Reads the lists again that are due, and forgets old offers.
    pub(super) fn refresh_peers(&mut self, now: Duration) {
        let mut due = Vec::new();
        for (nid, peer) in &mut self.peers {
            peer.offers.retain(|_, offer| !offer.has_expired(now));
            if peer.meeting.is_none() && peer.refresh_at <= now {
                due.push(*nid);
            }
        }
        for member in due {
            self.meet(member, None);
        }
    }

    /// Notes that a peer holds a key, although this host ranks higher.
    pub(super) fn note_claim(&mut self, now: Duration, member: Nid, key: &Text) -> Answer {
        let Some(peer) = self.peers.get_mut(&member) else { return Answer::Later };
        peer.listed.insert(key.clone());
        peer.claims.insert(key.clone(), self.last_number);
        peer.refresh_at = peer.refresh_at.min(now + REFRESH_INTERVAL);
        if peer.inquiries.get(key) == Some(&KeyInquiry::Cleared) {
            peer.inquiries.remove(key);
        }
        self.check_rivals(key);
        Answer::Noted
    }

    /// Asks those who have listed an open key, so that the lower term closes.
    pub(super) fn check_rivals(&mut self, key: &Text) {
        let Some(term) = self.open_term(key) else { return };
        let mut rivals = Vec::new();
        for (nid, peer) in &mut self.peers {
            peer.inquiries.remove(key);
            if peer.listed.contains(key) {
                rivals.push(*nid);
            }
        }
        for rival in rivals {
            self.ask(rival, Question::Holds { key: key.clone(), term: Some(term) });
        }
    }

    /// Asks those who may hold a key that this host owns. Returns the answer for a sender, unless nobody holds the key.
    pub(super) fn resolve_doubts(&mut self, key: &Text, hash: u64) -> Option<Answer> {
        let mut unasked = Vec::new();
        let mut answer = None;
        for (nid, peer) in &mut self.peers {
            let drains = matches!(self.view.0.get(nid), Some(Standing::Draining(_)));
            let may_hold = peer.listed.contains(key) || drains && outranks(nid, &self.me, hash);
            match peer.inquiries.get(key) {
                _ if !may_hold => {}
                Some(KeyInquiry::Cleared) => {}
                Some(KeyInquiry::Confirmed) => {
                    peer.inquiries.remove(key);
                    answer = Some(Answer::Ask(*nid));
                }
                Some(KeyInquiry::Asked) => answer = answer.or(Some(Answer::Later)),
                None => {
                    peer.inquiries.insert(key.clone(), KeyInquiry::Asked);
                    unasked.push(*nid);
                    answer = answer.or(Some(Answer::Later));
                }
            }
        }
        for member in unasked {
            self.ask(member, Question::Holds { key: key.clone(), term: None });
        }
        answer
    }

    pub(super) fn note_holder(&mut self, member: Nid, key: Text, term: Option<Term>) {
        if let Some(term) = term {
            self.note_term(&key, term);
        }
        if let Some(inquiry) = self.peers.get_mut(&member).and_then(|peer| peer.inquiries.get_mut(&key)) {
            *inquiry = KeyInquiry::Confirmed;
        }
        self.outputs.push_back(Output::Changed(key));
    }

    pub(super) fn note_absence(&mut self, member: Nid, key: Text, token: u64) {
        let Some(peer) = self.peers.get_mut(&member) else { return };
        let was_asked = peer.inquiries.remove(&key).is_some();
        if peer.claims.get(&key).is_none_or(|claimed| *claimed < token) {
            peer.claims.remove(&key);
            let was_listed = peer.listed.remove(&key);
            if was_asked && !was_listed {
                peer.inquiries.insert(key.clone(), KeyInquiry::Cleared);
            }
        }
        self.outputs.push_back(Output::Changed(key));
    }
}
