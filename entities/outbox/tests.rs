//! The outbox and the watermarks together, with senders that pause for any time.

use chinwag::actors::extension::{STEP, mix};

use super::*;
use crate::{
    form::sized,
    watermarks::{Arrival, Watermarks},
};

/// The sender in two groups.
const FROM: [&str; 2] = ["all/list/ada", "shop/list/ada"];

fn letter(key: &str, body: u64, number: Number) -> Letter {
    Letter { number: Some(number), ..Letter::new("list", key.to_owned(), "append".to_owned(), body.to_string()) }
}

/// Delivers a channel as a host does, and may fail at any message.
fn deliver(channel: &[Rc<Letter>], marks: &mut Watermarks, ran: &mut Vec<u64>, now: i64, draw: u64) -> ChannelProgress {
    let (mut arrived, most) = (Vec::new(), (draw % 4) as usize);
    let from = FROM[(draw >> 2) as usize % 2];
    for letter in channel.iter().take(most) {
        let number = letter.number.unwrap();
        match marks.find(from, number, now) {
            Arrival::New => {
                ran.push(letter.body.parse().unwrap());
                marks.add(from, number);
            }
            Arrival::Done => {}
            Arrival::TooOld(horizon) if arrived.is_empty() => {
                return ChannelProgress::TooOld { letter: letter.clone(), horizon, epoch: mix(draw) };
            }
            Arrival::TooOld(_) | Arrival::Full => break,
        }
        arrived.push(letter.clone());
    }
    if arrived.is_empty() {
        ChannelProgress::Failed(channel[0].clone(), String::new())
    } else {
        ChannelProgress::Arrived(arrived)
    }
}

#[test]
fn messages_run_once_and_in_order_whichever_version_of_the_row_is_sent_and_whenever() {
    let (mut renumbered, mut forgotten) = (0, 0);
    let seeds: usize = sized(12, 60);
    for seed in 0..seeds as u64 {
        let mut draws = (1..).map(|step: u64| mix(mix(seed).wrapping_add(step.wrapping_mul(STEP))));
        let (mut outbox, mut marks, mut ran) = (Outbox::default(), Watermarks::default(), Vec::new());
        let (mut versions, mut outcomes, mut now, mut told) = (Vec::new(), Vec::new(), 1_000_000_000, 0);
        for step in 0.. {
            let (draw, is_healed) = (draws.next().unwrap(), step > 120);
            let pick = |count: usize| if is_healed { count - 1 } else { (draw >> 32) as usize % count };
            match draw % 7 {
                // three hosts number the messages, and their clocks differ
                0 if !is_healed => {
                    let host = (draw >> 8) % 3;
                    told += 1;
                    outbox.add(letter("bob", told, [host, (now as u64 - 500 * host) * 1_000 + told]), now);
                }
                1 => versions.extend(outbox.channels().map(|channel| channel.into_iter().cloned().collect::<Vec<_>>())),
                2 | 3 if !versions.is_empty() => {
                    outcomes.push(deliver(&versions[pick(versions.len())], &mut marks, &mut ran, now, draw >> 8));
                }
                4 if !outcomes.is_empty() => {
                    let outcome = &outcomes[pick(outcomes.len())];
                    renumbered +=
                        usize::from(outbox.apply(outcome, now) && matches!(outcome, ChannelProgress::TooOld { .. }));
                    outbox = Outbox::read(outbox.write().as_deref()).unwrap();
                }
                5 => {
                    let is_confirmed =
                        |[epoch, count]: Number| outbox.numbers().all(|(_, n)| n[0] != epoch || n[1] > count);
                    for (from, number) in marks.list().into_iter().filter(|(_, number)| is_confirmed(*number)) {
                        forgotten += usize::from(marks.forget(&from, number));
                    }
                }
                _ => {
                    now += [1, 100, 40_000, 90_000_000][(draw >> 8) as usize % if is_healed { 3 } else { 4 }];
                    outbox.wake(now);
                }
            }
            if is_healed && outbox.write().is_none() {
                break;
            }
            assert!(step < 100_000, "seed {seed}: the messages do not arrive");
        }
        assert_eq!(ran, Vec::from_iter(1..=told), "seed {seed}");
    }
    assert!(renumbered > seeds && forgotten > seeds, "{renumbered} were renumbered, and {forgotten} forgotten");
}

#[test]
fn a_channel_that_fails_pauses_ever_longer_and_holds_up_no_other() {
    let mut outbox = Outbox::default();
    ["bob", "bob", "cleo"].into_iter().zip(1..).for_each(|(key, count)| outbox.add(letter(key, count, [1, count]), 0));
    let [failing, other] = [0, 2].map(|index| outbox.queued[index].clone());
    outbox.apply(&ChannelProgress::Failed(failing.clone(), String::new()), 0);
    assert_eq!(Vec::from_iter(outbox.channels().map(|channel| channel[0].key.as_str())), ["cleo"]);
    outbox.apply(&ChannelProgress::Arrived(vec![other]), 0);
    let pauses = [0; 7].map(|now| {
        outbox.apply(&ChannelProgress::Failed(failing.clone(), String::new()), now).then(|| outbox.due().unwrap())
    });
    assert_eq!(pauses.map(Option::unwrap), [1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000]);
    assert!(!outbox.wake(29_999) && outbox.wake(30_000) && outbox.channels().count() == 1);
}

#[test]
fn the_watermarks_that_4677255b_has_stored_for_two_groups_cover_both_and_are_forgotten_together() {
    let stored = r#"{"senders": {"g/list/ada": {"1": 5}, "g/list/bob": {"1": 9}, "shop/list/ada": {"1": 7}}}"#;
    let mut marks: Watermarks = serde_json::from_str(stored).unwrap();
    assert_eq!([7, 8].map(|count| marks.find("g/list/ada", [1, count], 0)), [Arrival::Done, Arrival::New]);
    assert!(!marks.forget("g/list/ada", [1, 5]) && marks.forget("shop/list/ada", [1, 7]));
    assert_eq!(marks.find("g/list/ada", [1, 6], 0), Arrival::TooOld(7));
    assert_eq!(serde_json::to_string(&marks).unwrap(), r#"{"horizon":7,"senders":{"g/list/bob":{"1":9}}}"#);
}
