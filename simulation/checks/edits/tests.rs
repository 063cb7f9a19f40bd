//! The check is given histories that differ from what the nodes were told.

use super::*;
use crate::{
    Simulation,
    checks::timeline::Fault,
    edits::{
        allowance::Allowance,
        calls,
        change::Audience,
        chronicle::{EditCall, Occurrence, Receipt},
        replay::Founders,
    },
    gid,
};

const REMOVAL: GroupChange = GroupChange::Rem { member: 2, by_key: false };

fn put(members: &[usize], array: bool, subset: Option<u32>) -> GroupChange {
    GroupChange::Put { members: members.to_vec(), array, subset }
}

fn confirmed(at: Duration, change: GroupChange, by: &[usize]) -> Occurrence {
    let receipt = Receipt { confirmed: by.iter().copied().collect(), ..Receipt::default() };
    Occurrence::Edit(EditCall {
        group: GROUP.to_owned(),
        node: 0,
        on: Audience::All,
        change,
        is_spawn: false,
        ended: Some(at),
        receipt,
    })
}

/// Returns what the check finds if one edit is made on three nodes, and the chronicle has another, which some nodes have confirmed.
fn found(on: Audience, made: GroupChange, claimed: GroupChange, by: &'static [usize]) -> String {
    let found = Simulation::realistic(1).nodes(3).run(|net| async move {
        calls::edit(&net, 0, on, GROUP, made);
        net.advance(Duration::from_secs(1)).await;
        net.state::<Chronicle>().0.replace(vec![(net.now(), confirmed(net.now(), claimed, by))]);
        let mut history = History::new(3, &[], true, BTreeSet::new());
        history.edited.insert(GROUP.to_owned());
        check(&net, &history).await.err()
    });
    found.unwrap().unwrap_or_default()
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn wrong_members_keys_and_options_are_found() {
    let whole = put(&[0, 1, 2], false, Some(1));
    for (made, claimed, expected) in [
        (whole.clone(), whole.clone(), None),
        (whole.clone(), REMOVAL, Some("in town, node 0 lists node 2")),
        (REMOVAL, whole.clone(), Some("in town, node 0 misses node 2")),
        (whole.clone(), GroupChange::Del, Some("in town, node 0 lists node 0")),
        (whole.clone(), put(&[0, 1, 2], true, Some(1)), Some("in town, node 0 lacks the key 0 of node 0")),
        (
            whole,
            put(&[0, 1, 2], false, Some(2)),
            Some("in town, node 0 has other options: it tells 1 first peers, not 2"),
        ),
    ] {
        assert_eq!(found(Audience::All, made, claimed, &[0, 1, 2]).lines().next(), expected);
    }
}

#[test]
fn members_must_agree_on_an_open_edit() {
    let found = found(Audience::Local, REMOVAL, REMOVAL, &[]);
    assert!(found.contains("nodes 0 and 1 disagree on node 2"), "{found}");
    assert!(found.contains("node 1 has [0, 1, 2]; expected [0, 1, maybe 2 {Unanswered}]"), "{found}");
}

#[test]
fn a_rumor_that_misses_a_member_or_reaches_a_removed_node_is_found() {
    let test = Simulation::realistic(1).nodes(3).run(|net| async move {
        net.tell(0, "sent");
        net.advance(OBSERVING).await;
        let founders = Founders { total: 3, formed: 3, seeds: vec![0] };
        let replay = Replay::of(GROUP, &founders, &[(net.now(), confirmed(net.now(), REMOVAL, &[0, 1, 2]))]);
        let history = History::new(3, &[], true, BTreeSet::new());
        let mut survey = Survey { net: &net, history: &history, group: GROUP, replay, views: BTreeMap::new() };
        survey.check_views().await.unwrap_err();
        for (message, expected) in
            [("sent", "node 2 was removed, and has performed"), ("unsent", "node 0 has not performed")]
        {
            let found =
                survey.check_rumors(&[Canary { sender: 0, message: message.to_owned(), peers: 2 }]).unwrap_err();
            assert!(found.contains(expected), "{found}");
        }
    });
    test.unwrap();
}

#[test]
fn a_removal_is_open_only_if_its_holders_lose_it_before_it_can_spread() {
    let second = Duration::from_secs;
    let listing = |is_split, has_state| {
        let chronicle = [
            (second(1), Occurrence::Fault { fault: Fault::Partition, lasts: is_split }),
            (second(2), confirmed(second(2), REMOVAL, &[0])),
            (second(30), Occurrence::End { node: 0, is_clean: false }),
            (second(31), Occurrence::Start { node: 0, declares: vec![gid(GROUP)], has_state, has_seeds: true }),
        ];
        Replay::of(GROUP, &Founders { total: 3, formed: 3, seeds: vec![0] }, &chronicle).listing(1, 2)
    };
    assert_eq!(listing(true, false), Listing::Open([Allowance::Lost].into()));
    assert_eq!(listing(true, true), Listing::Out);
    assert_eq!(listing(false, false), Listing::Out);
}
