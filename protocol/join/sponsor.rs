//! [`SponsorCheck`]: whether a newcomer can still rely on the member through which it has settled.
//!
//! That member is its *sponsor*. Because it has a sponsor, a newcomer does not wait for silent seeds. If the sponsor ends before it has
//! passed on its values, a silent seed may hold the only copy. So a newcomer checks before it concludes that no member has values:
//!
//! ```text
//! newcomer -- settled() --> sponsor
//!   settled for longer than the newcomer, and without a sponsor      the check has passed
//!   the same, but with a sponsor of its own                          the newcomer checks that one, too
//!   any other answer, or none                                        the newcomer is new again, and asks its seeds
//! ```
//!
//! A node has no sponsor if it has settled by itself, remembers members, or has been ready.

use std::time::Duration;

use super::{Report, Stage};
use crate::{call::CallError, identity::NodeAddr};

/// The most sponsors that a check asks. A guess: with a longer chain, the newcomer only has to settle again.
const MAX_SPONSORS: u32 = 8;

/// The next question of a check.
#[derive(Clone, Debug, PartialEq)]
pub struct SponsorCheck {
    sponsor: NodeAddr,
    /// For how long the node that relies on this sponsor has been settled.
    relied_on_for: Duration,
    /// How many sponsors have answered.
    answered: u32,
}

/// What an answer means for a check.
#[derive(Clone, Debug, PartialEq)]
pub enum SponsorVerdict {
    /// The newcomer can rely on its list of members.
    Reliable,
    /// A sponsor has ended, is silent, was removed, or has lost its own sponsor.
    Lost,
    /// Another sponsor has to be asked.
    DependsOn(SponsorCheck),
}

impl SponsorCheck {
    pub(super) const fn new(sponsor: NodeAddr, relied_on_for: Duration) -> SponsorCheck {
        SponsorCheck { sponsor, relied_on_for, answered: 0 }
    }

    /// Returns the node to ask.
    pub const fn sponsor(&self) -> &NodeAddr {
        &self.sponsor
    }

    /// Takes its answer to `gossip.settled`. `is_removed` says whether the newcomer lists a node as failed.
    pub fn hear(self, answer: Result<Report, CallError>, is_removed: impl FnOnce(NodeAddr) -> bool) -> SponsorVerdict {
        let report = match answer {
            Ok(report) => report,
            Err(why) if why.lacks_method() => return SponsorVerdict::Reliable,
            Err(_) => return SponsorVerdict::Lost,
        };
        // nobody asks a removed member for its values, so the newcomer has to join it again
        if report.from.parse().is_ok_and(is_removed) {
            return SponsorVerdict::Lost;
        }
        let settled_for = Duration::from_micros(report.micros);
        if report.stage != Stage::Settled || settled_for < self.relied_on_for {
            return SponsorVerdict::Lost;
        }
        let Some(next) = report.sponsor else { return SponsorVerdict::Reliable };
        let answered = self.answered + 1;
        match next.parse() {
            Ok(sponsor) if answered < MAX_SPONSORS => {
                SponsorVerdict::DependsOn(SponsorCheck { sponsor, relied_on_for: settled_for, answered })
            }
            _ => SponsorVerdict::Lost,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check() -> SponsorCheck {
        SponsorCheck::new(NodeAddr::new("127.0.0.1", 1), Duration::from_micros(10))
    }

    fn report(stage: Stage, micros: u64, sponsor: Option<&str>) -> Result<Report, CallError> {
        let sponsor = sponsor.map(str::to_owned);
        Ok(Report { stage, micros, from: "127.0.0.1:1".to_owned(), name: String::new(), seeds: Vec::new(), sponsor })
    }

    #[test]
    fn only_a_sponsor_that_has_been_settled_all_the_time_is_reliable() {
        assert_eq!(check().hear(report(Stage::Settled, 10, None), |_| false), SponsorVerdict::Reliable);
        for answer in [
            report(Stage::Settled, 9, None),
            report(Stage::New, 10, None),
            report(Stage::Left, 10, None),
            Err(CallError::refused("nobody")),
        ] {
            assert_eq!(check().hear(answer, |_| false), SponsorVerdict::Lost);
        }
    }

    #[test]
    fn a_sponsor_that_was_removed_is_lost_although_it_answers() {
        let is_removed = |node| node == *check().sponsor();
        assert_eq!(check().hear(report(Stage::Settled, 10, None), is_removed), SponsorVerdict::Lost);
    }

    #[test]
    fn the_sponsor_of_a_sponsor_must_have_settled_before_both() {
        let SponsorVerdict::DependsOn(next) = check().hear(report(Stage::Settled, 20, Some("127.0.0.2:1")), |_| false)
        else {
            panic!("the check has ended");
        };
        assert_eq!(next.sponsor(), &NodeAddr::new("127.0.0.2", 1));
        assert_eq!(next.clone().hear(report(Stage::Settled, 15, None), |_| false), SponsorVerdict::Lost);
        assert_eq!(next.hear(report(Stage::Settled, 25, None), |_| false), SponsorVerdict::Reliable);
    }

    #[test]
    fn sponsors_that_name_each_other_count_as_lost() {
        let mut verdict = SponsorVerdict::DependsOn(check());
        for _ in 0..MAX_SPONSORS {
            if let SponsorVerdict::DependsOn(check) = verdict {
                verdict = check.hear(report(Stage::Settled, 10, Some("127.0.0.1:1")), |_| false);
            }
        }
        assert_eq!(verdict, SponsorVerdict::Lost);
    }
}
