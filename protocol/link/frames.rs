//! Cuts messages into frames, and joins them again.
//!
//! ```text
//! batch   frame, frame, …
//! frame   1 byte: slot * 2 + is_last     3 bytes: length     a whole message (slot 0), or the next part of the one in that slot
//! ```

use std::collections::{BTreeMap, VecDeque};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use serde::Serialize;

use crate::packed::append_postcard;

/// The most bytes in a frame, and so the most that a small message waits for on each lane. A message of 64 KiB needs no second one.
const MAX_FRAME_BYTES: usize = 66 << 10;

/// The most bytes in a batch. It ends with the frame that fills half of it, or that has a long body.
pub const BATCH: usize = 2 * MAX_FRAME_BYTES + 8;

/// The length from which on copying a body costs more than a write of its own. A guess.
const LONG_BODY: usize = MAX_FRAME_BYTES / 2;

/// How many long messages can be under way at a time. It bounds what a receiver holds of unfinished ones.
const SLOTS: usize = 4;

/// The messages of one lane arrive in the order in which they were sent. Lanes take turns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lane(u64);

impl Lane {
    /// Returns the lane of an actor.
    pub fn of(actor: &str) -> Lane {
        Lane(
            actor
                .bytes()
                .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)),
        )
    }

    /// Returns a lane for a message that needs no order.
    pub fn own(id: u32) -> Lane {
        Lane(id.into())
    }
}

/// The bytes are not what a link carries. Their receiver closes the link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("these bytes are not a message of a link")]
pub struct Malformed;

/// A message that has arrived.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Received {
    /// The message, or its beginning if it is too long.
    pub bytes: Bytes,
    /// Whether the message is longer than the receiver reads.
    pub is_too_long: bool,
}

/// Both directions of a link.
#[derive(Debug)]
pub struct Frames {
    /// The next batch, without its tail.
    ready: BytesMut,
    /// The long body that ends that batch, or nothing.
    tail: Bytes,
    /// The messages that did not fit into it. No lane is empty.
    lanes: BTreeMap<Lane, VecDeque<Unsent>>,
    /// The lane that had the last turn.
    turn: Lane,
    is_taken: [bool; SLOTS],
    unsent: usize,
    /// What is left of the batch that arrived last.
    arrived: Bytes,
    partial: [Partial; SLOTS],
    longest: usize,
    /// The length of the last message that has arrived, even if it was too long.
    last_length: usize,
    /// Keeps its memory between the heads that are written.
    head: Vec<u8>,
}

#[derive(Debug)]
struct Unsent {
    id: u32,
    rest: bytes::buf::Chain<Bytes, Bytes>,
    /// The slot, once a part has left.
    slot: Option<usize>,
}

#[derive(Debug, Default)]
struct Partial {
    bytes: Vec<u8>,
    /// Includes what has been dropped.
    length: usize,
}

/// The room for the head of a message.
const HEAD_BYTES: usize = 1 << 10;

impl Frames {
    /// Returns the length of the last message that has arrived, and the longest body that is read.
    pub(super) fn last_length(&self) -> (usize, usize) {
        (self.last_length, self.longest - HEAD_BYTES)
    }

    /// Begins a link that reads messages whose bodies have at most `longest` bytes.
    pub fn new(longest: usize) -> Frames {
        Frames {
            ready: BytesMut::new(),
            tail: Bytes::new(),
            lanes: BTreeMap::new(),
            turn: Lane::default(),
            is_taken: [false; SLOTS],
            unsent: 0,
            arrived: Bytes::new(),
            partial: Default::default(),
            longest: longest.saturating_add(HEAD_BYTES),
            last_length: 0,
            head: Vec::new(),
        }
    }

    /// Adds a message.
    pub(super) fn push(&mut self, lane: Lane, id: u32, head: &impl Serialize, body: Bytes) {
        self.head.clear();
        self.head = append_postcard(head, std::mem::take(&mut self.head));
        let length = self.head.len() + body.len();
        if length <= MAX_FRAME_BYTES && self.has_room() && self.lanes.is_empty() {
            self.tail = write_frame(&mut self.ready, 1, &self.head, body);
            return;
        }
        self.unsent += length;
        let rest = Bytes::copy_from_slice(&self.head).chain(body);
        self.lanes.entry(lane).or_default().push_back(Unsent { id, rest, slot: None });
    }

    /// Returns whether the next batch takes a further frame.
    fn has_room(&self) -> bool {
        self.ready.len() < MAX_FRAME_BYTES && self.tail.is_empty()
    }

    /// Takes a message back. Returns false if a part of it is in a batch.
    pub(super) fn withdraw(&mut self, lane: Lane, id: u32) -> bool {
        let Some(queue) = self.lanes.get_mut(&lane) else { return false };
        let at = queue.iter().position(|unsent| unsent.id == id && unsent.slot.is_none());
        let Some(unsent) = at.and_then(|at| queue.remove(at)) else { return false };
        self.unsent -= unsent.rest.remaining();
        if queue.is_empty() {
            self.lanes.remove(&lane);
        }
        true
    }

    /// Returns how many bytes wait to be sent.
    pub fn unsent(&self) -> usize {
        self.unsent + self.ready.len() + self.tail.len()
    }

    /// Returns whether a message of a lane waits behind the next batch.
    pub fn is_congested(&self, lane: Lane) -> bool {
        self.lanes.contains_key(&lane)
    }

    /// Returns how many bytes have arrived of unfinished messages.
    pub fn unfinished(&self) -> usize {
        self.partial.iter().map(|partial| partial.bytes.len()).sum()
    }

    /// Returns what is ready to be sent, if anything is.
    pub fn next_batch(&mut self) -> Option<Bytes> {
        self.next_parts().map(|[start, tail]| if tail.is_empty() { start } else { [start, tail].concat().into() })
    }

    /// Returns what is ready to be sent in two parts, for a socket that copies the batch anyway. The second part is a
    /// long body as it was pushed, or empty.
    pub fn next_parts(&mut self) -> Option<[Bytes; 2]> {
        while self.has_room() && self.write_next() {}
        (!self.ready.is_empty()).then(|| [self.ready.split().freeze(), std::mem::take(&mut self.tail)])
    }

    /// Frees the buffer of the batches, because the link rests.
    pub fn release(&mut self) {
        if self.ready.is_empty() {
            self.ready = BytesMut::new();
        }
    }

    /// Writes a frame of the next lane that can send one.
    fn write_next(&mut self) -> bool {
        use std::ops::Bound::{Excluded, Unbounded};
        let free = self.is_taken.iter().position(|is_taken| !is_taken);
        let can_send = |unsent: &Unsent| unsent.rest.remaining() <= MAX_FRAME_BYTES || unsent.slot.or(free).is_some();
        let mut lanes = self.lanes.range((Excluded(self.turn), Unbounded)).chain(self.lanes.range(..=self.turn));
        let Some((&lane, _)) = lanes.find(|(_, queue)| queue.front().is_some_and(can_send)) else { return false };
        self.turn = lane;
        let Some(queue) = self.lanes.get_mut(&lane) else { return false };
        let Some(unsent) = queue.front_mut() else { return false };
        let length = unsent.rest.remaining().min(MAX_FRAME_BYTES);
        let is_last = unsent.rest.remaining() <= MAX_FRAME_BYTES;
        if !is_last {
            unsent.slot = unsent.slot.or(free);
        }
        if let Some(slot) = unsent.slot {
            self.is_taken[slot] = !is_last;
        }
        let kind = unsent.slot.map_or(0, |slot| 2 * (slot as u8 + 1)) + u8::from(is_last);
        let head_length = length.min(unsent.rest.first_ref().len());
        let head = unsent.rest.first_mut().split_to(head_length);
        self.tail = write_frame(&mut self.ready, kind, &head, unsent.rest.last_mut().split_to(length - head_length));
        self.unsent -= length;
        if is_last {
            queue.pop_front();
        }
        if queue.is_empty() {
            self.lanes.remove(&lane);
            crate::release_if_empty(&mut self.lanes);
        }
        true
    }

    /// Takes the next batch, after [`next_message`](Self::next_message) has returned `None`. It may be empty.
    pub fn receive(&mut self, batch: Bytes) {
        debug_assert!(self.arrived.is_empty(), "a batch is read before the next one");
        self.arrived = batch;
    }

    /// Returns the next message that is complete.
    ///
    /// # Errors
    /// [`Malformed`] if the batch is no sequence of frames.
    pub fn next_message(&mut self) -> Result<Option<Received>, Malformed> {
        while !self.arrived.is_empty() {
            let head = self.arrived.try_get_u32().map_err(|_| Malformed)?;
            let slot = (head >> 25) as usize;
            let is_last = head >> 24 & 1 == 1;
            let length = (head & 0xff_ffff) as usize;
            if length > MAX_FRAME_BYTES.min(self.arrived.len()) || slot > SLOTS || (slot == 0 && !is_last) {
                return Err(Malformed);
            }
            let part = self.arrived.split_to(length);
            let Some(partial) = slot.checked_sub(1).map(|slot| &mut self.partial[slot]) else {
                self.last_length = length;
                return Ok(Some(Received { is_too_long: length > self.longest, bytes: part }));
            };
            partial.length = partial.length.saturating_add(length);
            if partial.length <= self.longest || partial.bytes.is_empty() {
                partial.bytes.extend_from_slice(&part);
            }
            if is_last {
                let Partial { bytes, length } = std::mem::take(partial);
                self.last_length = length;
                return Ok(Some(Received { bytes: bytes.into(), is_too_long: length > self.longest }));
            }
        }
        // an empty slice would keep the buffer of the batch alive
        self.arrived = Bytes::new();
        Ok(None)
    }
}

/// Appends a frame. Returns its body if that is long, and has been left out.
fn write_frame(batch: &mut BytesMut, kind: u8, head: &[u8], body: Bytes) -> Bytes {
    let length = head.len() + body.len();
    let (copied, tail) = if body.len() < LONG_BODY { (body, Bytes::new()) } else { (Bytes::new(), body) };
    // a guess: the answers of a turn fit without growing
    batch.reserve((4 + length - tail.len()).max(if batch.capacity() == 0 { 500 } else { 0 }));
    batch.put_u32(u32::from(kind) << 24 | length as u32);
    batch.put_slice(head);
    batch.put_slice(&copied);
    tail
}
