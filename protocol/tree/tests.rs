use std::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::{call::Remote, form::sized, group::Group, identity::Gid, value::Value};

const TIME: Duration = Duration::from_millis(3_200);

fn members(count: u16) -> Vec<NodeAddr> {
    let group: Group = (1..=count).map(|port| NodeAddr::new("127.0.0.1", port)).collect();
    group.in_key_order(..).map(|(_, member)| member.node.clone()).collect()
}

proptest! {
    #![proptest_config(crate::properties::seeded(sized(48, 256)))]

    #[test]
    fn every_member_is_settled_once_whatever_relays_do(count in 1..200_u16, verdicts in prop::collection::vec(0..7_u8, 1..9)) {
        let (members, mut verdicts, mut settled) = (members(count), verdicts.into_iter().cycle(), Gathered::default());
        let mut parts: Vec<Part> = cut(0..members.len(), 8, false).collect();
        while let Some(part) = parts.pop() {
            let replies = (0..part.places.len()).map(|place| (place, Ok(Value::Null.into()))).collect();
            let verdict = match verdicts.next().unwrap() {
                0 => Verdict::Unable,
                1 if part.places.len() > 1 => Verdict::Silent,
                2 => Verdict::Failed(CallError::refused("gone")),
                3 => Verdict::Failed(CallError::new(ErrorKind::Interrupted, "broke off")),
                4 => Verdict::Late,
                _ => Verdict::Done(Gathered { replies, ..Gathered::default() }),
            };
            let (gathered, instead) = part.after(verdict, &members);
            settled.extend(gathered);
            parts.extend(instead);
        }
        let mut places: Vec<usize> = settled.replies.iter().map(|(place, _)| *place).chain(settled.unable).collect();
        places.sort_unstable();
        prop_assert_eq!(places, Vec::from_iter(0..members.len()));
    }
}

#[test]
fn a_refusal_behind_a_failed_relay_does_not_claim_that_nothing_was_performed() {
    for (is_repeated, performed) in [(false, Performed::No), (true, Performed::Unknown)] {
        let refused = Verdict::Failed(CallError::refused("gone"));
        let (settled, _) = Part { places: 0..1, is_repeated }.after(refused, &members(1));
        assert_eq!(settled.replies[0].1.as_ref().unwrap_err().performed(), performed);
    }
}

#[test]
fn a_silent_relay_is_replaced_and_a_silent_member_is_waited_for() {
    for (count, verdict, after) in [(2, Verdict::Silent, TIME / 16 * 3), (1, Verdict::Late, TIME)] {
        let (mut asking, _) = Asking::begin(count, TIME);
        let ended = std::iter::repeat_with(|| (asking.due(), asking.tick(asking.due())));
        let mut ended = ended.filter(|(_, step)| matches!(step, Step::End(_)));
        assert_eq!(ended.next(), Some((after, Step::End(verdict))));
    }
}

#[test]
fn a_lost_task_is_sent_again_but_not_to_a_process_that_has_replaced_its_receiver() {
    let (mut asking, now) = (Asking::begin(1, TIME).0, TIME / 16);
    assert_eq!([asking.tick(now), asking.tick(now)], [2, 3].map(|number| Step::Send(number, Form::Question)));
    assert_eq!(asking.answered(now, (2, Form::Question), Ok(Answer::Lacks)), Step::Send(4, Form::Hashed));
    assert_eq!(asking.answered(now, (3, Form::Question), Ok(Answer::Lacks)), Step::Wait);
    assert_eq!(asking.answered(now, (5, Form::Question), Ok(Answer::Working)), Step::Wait);
    let step = asking.answered(now, (6, Form::Question), Ok(Answer::Lacks));
    std::assert_matches!(step, Step::End(Verdict::Failed(why)) if why.performed() == Performed::Unknown);
}

#[test]
fn the_refusal_of_a_repeated_task_waits_for_the_outcome_of_the_first() {
    let (mut asking, _) = Asking::begin(4, Duration::from_secs(5));
    let now = asking.due();
    let busy = CallError::new(ErrorKind::Busy, "full");
    assert_eq!(asking.tick(now), Step::Send(2, Form::Question));
    assert_eq!(asking.answered(now, (2, Form::Question), Ok(Answer::Lacks)), Step::Send(3, Form::Hashed));
    assert_eq!(asking.answered(now, (3, Form::Hashed), Err(busy.clone())), Step::Wait);
    assert_eq!(asking.answered(now, (1, Form::Hashed), Err(busy.clone())), Step::End(Verdict::Failed(busy)));
}

#[test]
fn a_relay_finds_its_part_only_in_an_equal_view() {
    let all = members(9);
    let (view, hashed) = (Group::from(all.clone()), Members::hashed(&all[3..6]));
    assert_eq!(hashed.clone().find(3, &all[3], Some(&view)).unwrap(), all[3..6]);
    assert!(hashed.clone().find(3, &all[3], Some(&view.only(|member| member.node != all[8]))).is_some());
    assert!(hashed.find(3, &all[3], Some(&view.only(|member| member.node != all[4]))).is_none());
}

#[test]
fn requests_and_answers_are_read_as_written() {
    let (remote, arguments) = (Remote::new("status", "get").of(Gid::all()), vec!["sid".into(), Value::Undefined]);
    let task = Task { gid: Gid::all(), remote, arguments, reduce: Some(Reduce::Count), lasts: TIME };
    for members in [Members::Hashed(u64::MAX), Members::Listed(members(2))] {
        let request =
            Request { id: "a".into(), count: 2, work: Some(Work { task: task.clone(), members, is_repeated: true }) };
        assert_eq!(Request::read(request.clone().into_arguments().unwrap()).unwrap(), request);
    }
    let replies = vec![(0, Ok(Value::Undefined.into())), (2, Err(CallError::refused("gone")))];
    let done = Answer::Done(Gathered { replies, reduced: vec![1.0.into()], unable: vec![1] });
    assert_eq!(Answer::read(done.clone().into_value(), 3).unwrap(), done);
    assert!(Answer::read(done.into_value(), 2).is_err());
}

#[test]
fn reducing_in_steps_gives_the_same_as_at_once() {
    for (reduce, expected) in [
        ("sum", "6"),
        ("min", "-1"),
        ("max", "3"),
        ("count", r#"[{"value":3,"count":2},{"value":-1,"count":1},{"value":1,"count":1}]"#),
    ] {
        let reduce: Reduce = reduce.parse().unwrap();
        let fold = |numbers: &[f64]| {
            reduce.fold(numbers.iter().map(|number| reduce.lift((*number).into()).unwrap()).collect())
        };
        let in_steps = reduce.fold(vec![fold(&[3.0, 1.0]), fold(&[]), fold(&[-1.0, 3.0])]);
        assert_eq!(in_steps, fold(&[3.0, 1.0, -1.0, 3.0]));
        assert_eq!(crate::wire::encode_plain_within(&in_steps, 1_000).unwrap(), expected);
    }
    assert_eq!(Reduce::Sum.lift("one".into()).unwrap_err().kind, ErrorKind::BadAnswer);
}
