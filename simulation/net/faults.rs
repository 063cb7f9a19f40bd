//! What a test does to the nodes of a simulation, and to the network between them.

use std::{collections::BTreeSet, time::Duration};

use chinwag_protocol::identity::Gid;

use super::Net;
use crate::{
    checks::timeline::Fault,
    edits::chronicle::Occurrence,
    error::{SimulationError, check_share},
    latency::Latency,
    machine::slot::NodeState,
    network::Conditions,
    records::assumptions::Assumptions,
    skew::Skew,
};

impl Net {
    /// Ends a node at once, like a process that is killed. None of its code runs again, not even a destructor or
    /// `Actor::stopped`. Calls to it are refused, and messages that it has sent still arrive.
    ///
    /// ```
    /// use chinwag_simulation::Simulation;
    ///
    /// Simulation::new(3).nodes(4).run(|net| async move {
    ///     net.crash(1);       // its host refuses calls
    ///     net.vanish(2);      // its host answers nothing
    ///     net.pause(3);       // it answers later
    ///     assert_eq!((0..4).map(|node| net.is_up(node)).collect::<Vec<_>>(), [true, false, false, false]);
    ///     net.restart(1);
    ///     net.resume(3);
    ///     assert!(net.is_up(1) && net.is_up(3) && net.life(1) == 1);
    /// })?;
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    pub fn crash(&self, index: usize) {
        self.0.network.event(format_args!("crash {index}"));
        self.end(index, NodeState::Crashed);
        self.0.network.close_connections(index);
    }

    /// Ends a node together with its host, as a power failure does. Calls to it, and calls that it was running, are
    /// never answered.
    pub fn vanish(&self, index: usize) {
        self.0.network.event(format_args!("vanish {index}"));
        self.end(index, NodeState::Vanished);
        self.0.network.drop_connections(index);
        self.0.network.drop_unsent(index);
    }

    /// Stops a node as its program does when it is told to: the node says farewell, saves its state if it has a disk, and then
    /// ends. This returns at once, and the node [lives](Net::lives) for up to two more seconds. A node that is paused or killed
    /// meanwhile does not finish.
    pub fn stop(&self, index: usize) {
        if !self.lives(index) {
            return;
        }
        self.0.network.event(format_args!("stop {index}"));
        self.0.timeline.borrow_mut().stop(self.now(), (index, self.life(index)));
        self.chronicle(Occurrence::Stop {
            node: index,
            has_disk: self.has_disk(index),
            answers_late: !self.is_up(index),
        });
        self.end_when_stopped(index);
        self.slot(index, |slot| slot.server.told_to_stop.notify_one());
    }

    /// Restarts a node at the same address. A node that runs crashes first.
    ///
    /// A node with a [disk](crate::Simulation::disk) continues with what it has saved. Any other knows its group as at the start,
    /// and nothing of its previous life. It is new in the group's gossip, and runs messages that are sent after it has
    /// [entered](Net::entered_at). A node with [seeds](crate::Simulation::seeds) joins through them, and knows no members unless its
    /// disk has them.
    pub fn restart(&self, index: usize) {
        if self.is_missing(index) {
            return;
        }
        if self.lives(index) {
            self.crash(index);
        }
        self.0.network.event(format_args!("restart {index}"));
        self.boot_again(index, &[], &[]);
    }

    /// Starts a node at its address without any members. It joins through the first of these nodes that answers, and
    /// enters these groups. A node that runs crashes first. A node that had a disk has none from then on.
    ///
    /// # Panics
    /// If `through` is empty.
    #[allow(clippy::panic)] // a wrong test
    pub fn join(&self, index: usize, through: &[usize], groups: &[Gid]) {
        if through.is_empty() {
            panic!("node {index} joins through at least one other node");
        }
        if self.lives(index) {
            self.crash(index);
        }
        let named: Vec<String> = through.iter().map(usize::to_string).collect();
        self.0.network.event(format_args!("join {index} through {}", named.join(",")));
        self.0.disks.borrow_mut().remove(&index);
        self.boot_again(index, through, groups);
    }

    /// Restarts a node that declares these groups, and lists some nodes before the seeds. A blank node has no disk from then on.
    pub(crate) fn start_with(&self, index: usize, first: &[usize], groups: &[Gid], is_blank: bool) {
        let mut through = first.to_vec();
        through.extend(self.timeline().seeds.iter().filter(|seed| !first.contains(seed)));
        if is_blank {
            return self.join(index, &through, groups);
        }
        if self.lives(index) {
            self.crash(index);
        }
        self.0.network.event(format_args!("restart {index}"));
        self.boot_again(index, &through, groups);
    }

    /// Starts a node that was not there from the beginning.
    pub(crate) fn arrive(&self, index: usize) {
        if self.timeline().lives.contains_key(&(index, 0)) {
            return;
        }
        self.0.missing.borrow_mut().remove(&index);
        self.0.network.event(format_args!("arrive {index}"));
        let booted = self.boot(index, 0, &[], &[]);
        self.slot(index, |slot| *slot = booted);
        self.0.network.mended.notify_waiters();
        self.attend(index);
    }

    /// Ends a node with its host, and lets nothing restart it.
    pub(crate) fn depart(&self, index: usize) {
        self.0.network.event(format_args!("depart {index}"));
        self.0.missing.borrow_mut().insert(index);
        self.vanish(index);
    }

    fn boot_again(&self, index: usize, through: &[usize], groups: &[Gid]) {
        let (life, state) = self.slot(index, |slot| (slot.life + 1, slot.state));
        if state == NodeState::Vanished {
            // a host that is back resets the connections that it does not know
            self.0.network.break_links(index);
        }
        let is_seeded = through.is_empty() && index < self.0.seeded;
        self.chronicle(Occurrence::Start {
            node: index,
            declares: if is_seeded { vec![self.0.group.gid.clone()] } else { groups.to_vec() },
            has_state: self.has_disk(index),
            has_seeds: is_seeded || !through.is_empty(),
        });
        let booted = self.boot(index, life, through, groups);
        self.slot(index, |slot| *slot = booted);
        self.0.network.mended.notify_waiters();
        self.attend(index);
    }

    /// Returns the number of the zone that a node is in, if the network has [zones](crate::Zones).
    pub fn zone(&self, index: usize) -> Option<usize> {
        self.0.network.places.zone(index)
    }

    /// Sets a node's zone for its next life.
    ///
    /// # Errors
    /// If there is no such zone, or the nodes have no membership by which they would learn of the move.
    pub fn set_zone(&self, index: usize, zone: usize) -> Result<(), SimulationError> {
        if !self.0.settings.membership.on || !self.0.network.places.set_next(index, zone) {
            return Err(SimulationError::Argument(format!(
                "a move needs membership, and a network with the zone {zone}"
            )));
        }
        self.0.network.event(format_args!("move {index} to z{zone}"));
        Ok(())
    }

    /// Sets a node's clock for its next life. [`jump_clock`](Net::jump_clock) sets that of a node that runs.
    ///
    /// # Errors
    /// If the rate or the offset is out of range.
    pub fn set_clock(&self, skew: Skew) -> Result<(), SimulationError> {
        let skew = skew.checked(self.len())?;
        self.0.network.event(format_args!("clock {} {} {}", skew.node, skew.rate, skew.offset));
        self.state::<Assumptions>().note_clock_move(self.now(), self.skew(skew.node));
        self.0.clocks.borrow_mut().insert(skew.node, skew);
        Ok(())
    }

    /// Pauses a node, like a process that is suspended. It does nothing, calls to it wait, and its timers fire late.
    pub fn pause(&self, index: usize) {
        self.0.network.event(format_args!("pause {index}"));
        self.slot(index, |slot| {
            if slot.state == NodeState::Up {
                slot.state = NodeState::Paused;
                slot.process.stop();
            }
        });
        self.note(Fault::Pause(index), self.lives(index));
        self.0.network.changed.notify_waiters();
    }

    /// Lets the machine of a node sleep until [`resume`](Net::resume). The node is paused, and its connections are lost. Unlike on a real
    /// machine, timers that come due meanwhile fire as soon as it wakes, because tokio has one clock for all nodes.
    pub fn sleep(&self, index: usize) {
        self.pause(index);
        self.break_links(index);
    }

    /// Resumes a paused node, which then receives all calls that wait for it.
    pub fn resume(&self, index: usize) {
        self.0.network.event(format_args!("resume {index}"));
        self.slot(index, |slot| {
            if slot.state == NodeState::Paused {
                slot.state = NodeState::Up;
                slot.process.resume();
            }
        });
        self.end_fault(Fault::Pause(index));
        self.0.network.changed.notify_waiters();
        self.0.network.mended.notify_waiters();
    }

    /// Makes a node spend this time on each message that arrives, as on an overloaded machine. Its work and its timers wait meanwhile, so
    /// more messages make it slower. A new connection costs four messages. This lasts until the node restarts, or is given no time.
    ///
    /// ```
    /// use std::time::Duration;
    /// use chinwag_simulation::Simulation;
    ///
    /// Simulation::realistic(1).nodes(5).run(|net| async move {
    ///     (0..5).for_each(|node| net.slow(node, Duration::from_millis(20)));
    ///     net.tell(0, "it rains");
    ///     assert!(net.until_all_heard("it rains", Duration::from_secs(10)).await);
    /// })?;
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    pub fn slow(&self, index: usize, each: Duration) {
        self.0.network.event(format_args!("slow {index} {}", each.as_millis()));
        self.slot(index, |slot| slot.process.slow_down(each));
    }

    /// Divides the nodes into sides that cannot reach each other, and replaces an earlier partition. The nodes that are
    /// not named form one more side. Messages that are under way between two sides are lost.
    ///
    /// ```
    /// use std::time::Duration;
    /// use chinwag_simulation::Simulation;
    ///
    /// Simulation::new(3).nodes(4).run(|net| async move {
    ///     net.partition([[0, 1]]);
    ///     net.tell(0, "it rains");
    ///     assert!(!net.until_all_heard("it rains", Duration::from_secs(5)).await);
    ///     net.heal();
    ///     assert!(net.until_all_heard("it rains", Duration::from_mins(1)).await);
    /// })?;
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    pub fn partition<S>(&self, sides: impl IntoIterator<Item = S>)
    where
        S: IntoIterator<Item = usize>,
    {
        let mut side_of = vec![0; self.len()];
        for (side, nodes) in (1..).zip(sides) {
            for node in nodes {
                self.slot(node, |_| ());
                side_of[node] = side;
            }
        }
        self.set_sides(side_of);
    }

    /// Puts a node on a side of its own.
    pub(crate) fn isolate(&self, index: usize) {
        self.move_to_side(index, (self.len() + 1 + index) as u32);
    }

    /// Puts a node back among the nodes that no partition names.
    pub(crate) fn end_isolation(&self, index: usize) {
        self.move_to_side(index, 0);
    }

    fn move_to_side(&self, index: usize, side: u32) {
        let mut side_of = self.0.network.sides.borrow().clone();
        side_of.resize(self.len(), 0);
        side_of[index] = side;
        self.set_sides(side_of);
    }

    fn set_sides(&self, side_of: Vec<u32>) {
        let is_divided = side_of.iter().any(|side| *side != 0);
        self.0.network.event(format_args!("partition {}", if is_divided { shown(&side_of) } else { "ends".into() }));
        self.0.timeline.borrow_mut().sides.push((self.now(), side_of.clone()));
        *self.0.network.sides.borrow_mut() = side_of;
        self.0.network.mended.notify_waiters();
        self.note(Fault::Partition, is_divided);
    }

    /// Ends the cut of one direction.
    pub(crate) fn mend(&self, from: usize, to: usize) {
        self.0.network.event(format_args!("mend {from}>{to}"));
        self.0.network.links.borrow_mut().entry((from, to)).or_default().cut = false;
        self.0.network.mended.notify_waiters();
        self.note(Fault::Cut(from.min(to), from.max(to)), self.0.network.link(to, from).cut);
    }

    /// Loses every message from one node to another. The opposite direction still works.
    pub fn cut(&self, from: usize, to: usize) {
        self.0.network.event(format_args!("cut {from}>{to}"));
        self.0.network.links.borrow_mut().entry((from, to)).or_default().cut = true;
        self.begin_fault(Fault::Cut(from.min(to), from.max(to)));
    }

    /// Makes every message from one node to another take this much longer, until the network heals. The opposite direction is as fast as
    /// before, so messages by way of a third node can overtake these.
    pub fn lag(&self, from: usize, to: usize, by: Duration) {
        self.0.network.event(format_args!("lag {from}>{to} {}", by.as_millis()));
        self.0.network.links.borrow_mut().entry((from, to)).or_default().lag = by;
        self.note(Fault::Lag(from, to), !by.is_zero());
        let mut timeline = self.0.timeline.borrow_mut();
        timeline.longest_lag = timeline.longest_lag.max(by);
    }

    /// Breaks the links of a node, in the middle of whatever they carry. There are none without a
    /// [bandwidth](crate::Simulation::bandwidth).
    pub fn break_links(&self, index: usize) {
        self.slot(index, |_| ());
        self.0.network.event(format_args!("break {index}"));
        self.begin_fault(Fault::Reset(index));
        self.end_fault(Fault::Reset(index));
        self.0.network.break_links(index);
    }

    /// Ends every partition, every cut and every lag.
    pub fn heal(&self) {
        self.0.network.event("heal");
        self.chronicle(Occurrence::Heal);
        self.0.timeline.borrow_mut().heal(self.now());
        self.0.network.sides.borrow_mut().clear();
        for link in self.0.network.links.borrow_mut().values_mut() {
            link.cut = false;
            link.lag = Duration::ZERO;
        }
        self.0.network.mended.notify_waiters();
    }

    /// Sets the share of transmissions that are lost from now on. Requests and answers of every kind are lost independently. A link
    /// between nodes retransmits, as TCP does, so a loss there is a delay.
    ///
    /// # Errors
    /// If the share is not from 0 to less than 1.
    pub fn set_loss(&self, share: f64) -> Result<(), SimulationError> {
        check_share("loss", share)?;
        self.0.network.event(format_args!("loss {share}"));
        self.note(Fault::Loss(None), share > 0.0);
        let conditions = self.0.network.conditions.get();
        self.0.network.conditions.set(Conditions { loss: share, ..conditions });
        Ok(())
    }

    /// Sets the latency of messages that are sent from now on.
    pub fn set_latency(&self, latency: Latency) {
        self.0.network.event(format_args!("latency {latency}"));
        let conditions = self.0.network.conditions.get();
        self.0.network.conditions.set(Conditions { latency, ..conditions });
    }

    /// Sets the latency of messages from one node to another. The opposite direction is another link.
    ///
    /// ```
    /// use chinwag_simulation::{Latency, Simulation};
    ///
    /// Simulation::new(3).run(|net| async move {
    ///     net.set_link_latency(0, 1, Latency::Constant(80));
    ///     net.set_link_loss(1, 0, 0.5)?;
    ///     net.set_latency(Latency::Uniform(1, 5));
    ///     net.set_loss(0.1)
    /// })??;
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    pub fn set_link_latency(&self, from: usize, to: usize, latency: Latency) {
        self.0.network.event(format_args!("latency {from}>{to} {latency}"));
        self.0.network.links.borrow_mut().entry((from, to)).or_default().latency = Some(latency);
    }

    /// Sets the share of messages from one node to another that are lost. The opposite direction is another link.
    ///
    /// # Errors
    /// If the share is not from 0 to 1.
    pub fn set_link_loss(&self, from: usize, to: usize, share: f64) -> Result<(), SimulationError> {
        if share != 1.0 {
            check_share("loss", share)?;
        }
        self.0.network.event(format_args!("loss {from}>{to} {share}"));
        self.note(Fault::Loss(Some((from, to))), share > 0.0);
        self.0.network.links.borrow_mut().entry((from, to)).or_default().loss = Some(share);
        self.0.network.mended.notify_waiters();
        Ok(())
    }
}

/// The sides of a partition in the form `0,1|2,3`.
fn shown(side_of: &[u32]) -> String {
    let sides: BTreeSet<u32> = side_of.iter().copied().collect();
    let side = |side: u32| {
        let members = (0..).zip(side_of).filter(|(_, of)| **of == side).map(|(node, _): (usize, _)| node.to_string());
        members.collect::<Vec<_>>().join(",")
    };
    sides.into_iter().map(side).collect::<Vec<_>>().join("|")
}
