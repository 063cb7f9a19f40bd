//! The names that code has added to the global object that all shipped code shares. When their engine is lost, each service that uses
//! one of them is told once, no matter which service had added it.
//!
//! ```text
//! engine   code adds `box` to globalThis                -> Output::Globals: the node knows the name
//! node     the engine is lost                           -> `box` is lost, and nobody has been told
//! node     gives the next engine its first turn         -> Input::LostGlobals: `box` has a getter for all who were not told
//! engine   code of a service reads `box`                -> it fails with EngineRestarted; its next call finds no `box`
//! engine   code assigns `box`                           -> it is an ordinary name again
//! ```

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::account::Account;

/// The most names that are remembered, and the most accounts that are remembered for each as told.
const REMEMBERED: usize = 1_024;

/// The length of the longest name that is remembered, in bytes.
const LONGEST_NAME: usize = 256;

/// The names that were lost with an engine, each with the accounts whose code has been told.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct LostGlobals(BTreeMap<String, BTreeSet<Account>>);

/// Returns the account that is told about a lost name: a service is told once, no matter who calls it.
fn user(account: Account) -> Account {
    Account { shipper: if account.service == 0 { account.shipper } else { 0 }, ..account }
}

impl LostGlobals {
    /// Returns the names, and whether code on this account has been told that each was lost.
    pub(super) fn names_for(&self, account: Account) -> Vec<(String, bool)> {
        self.0.iter().map(|(name, told)| (name.clone(), told.contains(&user(account)))).collect()
    }

    /// Notes that there is something under a name again.
    pub(super) fn found(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// Notes that code on this account has used a name. Returns whether it had not been told that the name was lost.
    pub(super) fn tell(&mut self, name: &str, account: Account) -> bool {
        let Some(told) = self.0.get_mut(name) else { return false };
        if told.len() >= REMEMBERED {
            told.clear();
        }
        told.insert(user(account))
    }
}

/// The names on the global object of the engine that runs, and those that were lost with engines before.
#[derive(Debug, Default)]
pub(super) struct Globals {
    added: BTreeSet<String>,
    lost: LostGlobals,
    /// Whether the engine that runs knows what was lost.
    is_told: bool,
}

impl Globals {
    /// Notes names that code has added.
    pub(super) fn add(&mut self, names: Vec<String>) {
        self.added.extend(names);
    }

    /// Notes that the engine has told an account that a name was lost.
    pub(super) fn told(&mut self, name: &str, account: Account) {
        self.lost.tell(name, account);
    }

    /// Notes that the engine is gone.
    pub(super) fn lose(&mut self) {
        if self.lost.0.len() + self.added.len() > REMEMBERED {
            self.lost.0.clear();
        }
        let added = std::mem::take(&mut self.added);
        self.lost.0.extend(added.into_iter().map(|name| (name, BTreeSet::new())));
        self.is_told = false;
    }

    /// Returns what the engine that runs must know and has not been told.
    pub(super) fn take_lost(&mut self) -> Option<LostGlobals> {
        let is_new = !std::mem::replace(&mut self.is_told, true);
        (is_new && !self.lost.0.is_empty()).then(|| self.lost.clone())
    }
}

/// The names that an engine has reported to the node.
#[derive(Debug, Default)]
pub(super) struct ReportedGlobals(BTreeSet<String>);

impl ReportedGlobals {
    /// Returns those of these names that must be reported now.
    pub(super) fn report(&mut self, names: impl Iterator<Item = String>) -> Vec<String> {
        let room = REMEMBERED.saturating_sub(self.0.len());
        let is_new = |name: &String| name.len() <= LONGEST_NAME && !self.0.contains(name);
        let new: Vec<String> = names.filter(is_new).take(room).collect();
        self.0.extend(new.iter().cloned());
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_user_of_a_lost_name_is_told_once_for_each_loss() {
        let of = |shipper, service| Account { shipper, service };
        let mut globals = Globals::default();
        assert!(globals.take_lost().is_none());
        globals.add(vec!["box".to_owned()]);
        globals.lose();
        let mut lost = globals.take_lost().unwrap();
        assert!(globals.take_lost().is_none(), "the engine knows it");
        assert_eq!(lost.names_for(of(1, 7)), [("box".to_owned(), false)]);
        assert!(lost.tell("box", of(1, 7)) && !lost.tell("box", of(2, 7)));
        assert_eq!(lost.names_for(of(2, 7)), [("box".to_owned(), true)]);
        assert!(lost.tell("box", of(1, 0)) && lost.tell("box", of(2, 0)) && !lost.tell("box", of(2, 0)));
        assert!(!lost.tell("other", of(1, 7)));
        globals.told("box", of(1, 7));
        // the next engine ends without having had the name
        globals.add(vec!["other".to_owned()]);
        globals.lose();
        let mut lost = globals.take_lost().unwrap();
        assert!(!lost.tell("box", of(1, 7)) && lost.tell("box", of(1, 8)) && lost.tell("other", of(1, 7)));
        // and this one had it again
        globals.add(vec!["box".to_owned()]);
        globals.lose();
        assert!(globals.take_lost().unwrap().tell("box", of(1, 7)));
    }

    #[test]
    fn an_engine_reports_each_name_once_and_no_endless_ones() {
        let mut reported = ReportedGlobals::default();
        let names = |range: std::ops::Range<usize>| range.map(|number| number.to_string());
        assert_eq!(reported.report(names(0..2)), ["0", "1"]);
        assert_eq!(reported.report(names(0..3)), ["2"]);
        assert!(reported.report(["x".repeat(LONGEST_NAME + 1)].into_iter()).is_empty());
        assert_eq!(reported.report(names(0..2 * REMEMBERED)).len(), REMEMBERED - 3);
        assert!(reported.report(names(0..2 * REMEMBERED)).is_empty());
    }
}
