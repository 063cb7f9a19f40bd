use super::*;

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// A node with the parts `a` and `b`, whose tasks end when the test says so.
struct LifecycleNode {
    machine: Lifecycle,
    now: Duration,
    running: Vec<Task>,
    wake: Option<Duration>,
    departures: usize,
}

impl LifecycleNode {
    fn starting() -> LifecycleNode {
        let machine = Lifecycle::new(vec!["a".into(), "b".into()]);
        let mut node = LifecycleNode { machine, now: ms(0), running: Vec::new(), wake: None, departures: 0 };
        node.give(Input::Start);
        node
    }

    fn ready() -> LifecycleNode {
        let mut node = LifecycleNode::starting();
        node.finish_all();
        node
    }

    fn give(&mut self, input: Input) {
        for output in self.machine.handle(self.now, input) {
            match output {
                Output::Run(task) => self.running.push(task),
                Output::Cancel(task) => self.running.retain(|running| *running != task),
                Output::Wake(time) => self.wake = Some(time),
                Output::Departed => self.departures += 1,
            }
        }
    }

    fn finish(&mut self, task: Task) {
        assert!(self.running.contains(&task), "{task:?} is not among {:?}", self.running);
        self.running.retain(|running| *running != task);
        self.give(Input::Done(task, None));
    }

    fn finish_all(&mut self) {
        while let Some(task) = self.running.first().cloned() {
            self.finish(task);
        }
    }

    fn wait(&mut self) {
        self.now = self.wake.take().unwrap();
        self.give(Input::Timer);
    }
}

#[test]
fn a_node_is_ready_once_it_has_joined_and_every_part_has_caught_up() {
    let mut node = LifecycleNode::starting();
    assert_eq!((node.machine.phase(), &node.running), (Phase::Starting, &vec![Task::Join]));
    node.finish(Task::Join);
    node.finish(Task::CatchUp("a".into()));
    node.give(Input::WaitsFor(Task::CatchUp("b".into()), "a member".to_owned()));
    assert_eq!(node.machine.waits_for().collect::<Vec<_>>(), [("b", "a member")]);
    assert_eq!((node.machine.phase(), node.wake), (Phase::CatchingUp, None), "no time makes a node ready");
    node.finish(Task::CatchUp("b".into()));
    assert_eq!(node.machine.phase(), Phase::Ready);

    node.give(Input::Add("c".into()));
    assert_eq!(node.machine.phase(), Phase::CatchingUp);
    node.give(Input::Done(Task::CatchUp("c".into()), Some("a restart".to_owned())));
    assert_eq!((node.machine.phase(), node.machine.overrides()), (Phase::CatchingUp, 0));
    node.give(Input::Override);
    assert_eq!((node.machine.phase(), node.machine.overrides()), (Phase::Ready, 1));
}

#[test]
fn a_drain_whose_tasks_end_takes_no_time_and_hands_over_again_after_the_last_call() {
    let mut node = LifecycleNode::ready();
    node.give(Input::Drain);
    node.finish(Task::HandOver("a".into()));
    node.finish(Task::Announce);
    assert_eq!(node.running, [Task::HandOver("b".into()), Task::FinishCalls]);
    node.finish(Task::FinishCalls);
    assert_eq!(node.running, [Task::HandOver("b".into()), Task::HandOverLast("a".into())]);
    node.finish(Task::HandOver("b".into()));
    node.finish(Task::HandOverLast("a".into()));
    assert_eq!((node.departures, node.machine.has_departed()), (0, false));
    node.finish(Task::HandOverLast("b".into()));
    assert_eq!((node.departures, node.machine.kept().len(), node.now), (1, 0, ms(0)));

    node.give(Input::Stop);
    node.give(Input::Drain);
    assert_eq!((node.departures, node.running.len(), node.machine.phase()), (1, 0, Phase::Draining));
}

#[test]
fn progress_extends_a_drain_up_to_its_limit_and_never_a_stop() {
    let mut node = LifecycleNode::ready();
    node.give(Input::Drain);
    node.finish(Task::Announce);
    let mut ends = Vec::new();
    for now in [ms(1_000), ms(7_000), LONGEST_DRAIN - ms(2_000)] {
        node.now = now;
        node.give(Input::Progress);
        ends.push(node.wake.unwrap() + HANDING_OVER);
    }
    assert_eq!(ends, [DRAIN_TIME, ms(7_000) + TIME_AFTER_PROGRESS, LONGEST_DRAIN]);

    let mut node = LifecycleNode::ready();
    node.give(Input::Drain);
    node.now = ms(7_000);
    node.give(Input::Stop);
    node.give(Input::Progress);
    assert_eq!(node.wake, Some(ms(7_000) + STOP_TIME));
}

#[test]
fn a_backlog_extends_the_announcement_for_half_of_the_longest_drain() {
    let mut node = LifecycleNode::ready();
    node.give(Input::Drain);
    while node.running.contains(&Task::Announce) {
        node.now += ms(500);
        node.give(Input::Backlog);
        node.give(Input::Timer);
    }
    assert_eq!((node.now, node.machine.time_left(node.now)), (LONGEST_DRAIN / 2, TIME_AFTER_PROGRESS));

    let mut node = LifecycleNode::ready();
    node.give(Input::Drain);
    node.now = ms(2_000);
    node.give(Input::Progress);
    assert_eq!(node.wake, Some(ANNOUNCING));
}

#[test]
fn a_drain_whose_tasks_never_end_keeps_its_budget_and_reports_each() {
    let mut node = LifecycleNode::ready();
    node.give(Input::Drain);
    node.give(Input::WaitsFor(Task::Announce, "a silent member".to_owned()));
    let mut times = Vec::new();
    while node.departures == 0 {
        node.wait();
        times.push(node.now);
    }
    assert_eq!((times, node.running.len()), (vec![ANNOUNCING, DRAIN_TIME - HANDING_OVER, DRAIN_TIME], 0));
    assert_eq!(node.machine.time_left(node.now), ms(0));
    assert_eq!(node.machine.kept().keys().collect::<Vec<_>>(), ["a", "announcement", "b", "calls"]);
    assert_eq!(node.machine.kept()["announcement"], "still waited for a silent member");
}

#[test]
fn a_stop_shortens_a_drain_and_still_hands_over() {
    let mut node = LifecycleNode::ready();
    node.give(Input::Drain);
    node.now = ms(100);
    node.give(Input::Stop);
    assert_eq!(node.running, [Task::HandOverLast("a".into()), Task::HandOverLast("b".into())]);
    node.finish(Task::HandOverLast("a".into()));
    node.wait();
    assert_eq!((node.now, node.departures), (ms(100) + STOP_TIME, 1));
    assert_eq!(node.machine.kept().keys().collect::<Vec<_>>(), ["b"]);
}

#[test]
fn a_node_that_has_left_catches_up_again_when_it_returns() {
    let mut node = LifecycleNode::ready();
    node.give(Input::Leave);
    assert_eq!((node.machine.phase(), node.machine.has_departed()), (Phase::Left, false));
    node.finish_all();
    assert_eq!((node.departures, node.machine.has_departed()), (1, true));
    let mut draining = LifecycleNode { machine: node.machine.clone(), running: Vec::new(), ..node };
    draining.give(Input::Drain);
    assert!(draining.machine.is_outside() && !draining.running.contains(&Task::Announce));
    node.give(Input::Start);
    node.finish(Task::Join);
    assert_eq!(node.running, [Task::CatchUp("a".into()), Task::CatchUp("b".into())]);
    node.give(Input::End);
    node.give(Input::Start);
    assert_eq!((node.machine.phase(), node.running.len()), (Phase::Ended, 0));
}

#[test]
fn a_drain_with_a_delay_begins_its_work_afterwards_and_a_stop_does_not_wait() {
    let draining = || {
        let mut node = LifecycleNode::ready();
        node.machine = node.machine.with_delay(ms(5_000));
        node.give(Input::Drain);
        assert_eq!((node.machine.phase(), &node.running), (Phase::Draining, &vec![Task::Delay]));
        assert!(node.machine.is_active("a"));
        node
    };
    let mut node = draining();
    node.wait();
    assert_eq!((node.now, node.machine.time_left(node.now)), (ms(5_000), DRAIN_TIME));
    assert!(node.running.contains(&Task::Announce));
    node.finish_all();
    assert!(node.departures == 1 && node.machine.kept().is_empty());

    let mut node = draining();
    node.give(Input::Stop);
    assert_eq!((node.wake, node.machine.time_left(node.now)), (Some(STOP_TIME), DRAIN_TIME));
    assert!(!node.machine.is_active("a"));
}
