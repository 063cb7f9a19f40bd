//! The account to which running code is charged: the client that shipped it, and the service to which it belongs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// On whose account code runs. Timers, callbacks, pending calls and processor time are counted for both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Account {
    /// The number of the [`Client`](chinwag_protocol::call::Client) that shipped the code. 0 is the node itself.
    pub shipper: u64,
    /// The number of the service that the code belongs to, or of the function if the node keeps that to call it again. Otherwise 0.
    pub service: u64,
}

impl Account {
    /// The node's own code, such as that of its prompt.
    pub(super) const NODE: Account = Account { shipper: 0, service: 0 };
}

/// Counts what is held on each account, and bounds it.
///
/// A shipper other than the node itself may hold a quarter of the total, and a service an eighth. What code holds can last for
/// weeks, so a few callers could still take everything together. Therefore those who hold the most timers or
/// registered functions then [give way](Quota::gives_way) to those who hold less.
#[derive(Debug)]
pub(super) struct Quota {
    what: &'static str,
    most: usize,
    total: usize,
    shippers: BTreeMap<u64, usize>,
    services: BTreeMap<u64, usize>,
}

impl Quota {
    /// Bounds `what`, a noun in the plural, by `most` in total.
    pub(super) fn new(what: &'static str, most: usize) -> Quota {
        Quota { what, most, total: 0, shippers: BTreeMap::new(), services: BTreeMap::new() }
    }

    /// Counts one more.
    ///
    /// # Errors
    /// Says which bound has been reached.
    pub(super) fn take(&mut self, account: Account) -> Result<(), String> {
        self.check_share(account)?;
        let Quota { what, most, .. } = *self;
        if self.total >= most {
            return Err(format!("shipped functions hold {most} {what}, which is the limit"));
        }
        self.total += 1;
        *self.shippers.entry(account.shipper).or_default() += 1;
        *self.services.entry(account.service).or_default() += 1;
        Ok(())
    }

    fn check_share(&self, account: Account) -> Result<(), String> {
        let Quota { what, most, .. } = *self;
        let of_shipper = (most / 4).max(1);
        let of_service = (most / 8).max(1);
        let (by_shipper, by_service) = self.held(account);
        if account.shipper != 0 && by_shipper >= of_shipper {
            return Err(format!("the functions of one caller may hold {of_shipper} {what}"));
        }
        if by_service >= of_service {
            return Err(format!("the functions of one service may hold {of_service} {what}"));
        }
        Ok(())
    }

    /// Returns how much the shipper of an account holds, and how much its service does.
    fn held(&self, account: Account) -> (usize, usize) {
        let held = |counts: &BTreeMap<u64, usize>, number| counts.get(&number).copied().unwrap_or(0);
        let by_service = if account.service == 0 { 0 } else { held(&self.services, account.service) };
        (held(&self.shippers, account.shipper), by_service)
    }

    /// Chooses what has to end so that `asker` can have one more, if everything is taken: the newest on the account that holds the
    /// most, by its shipper and its service together. Returns nothing if the asker holds as much itself, or may have no more anyway.
    ///
    /// `all` is everything that is held, each with its account; what is newer is greater. Code of the node's owner keeps what it
    /// has. The newest ends, so that callers who come one after another with a new connection each take it from each other, and
    /// not from those who came before. If the asker holds much less, several end at once, because who asks for one often asks for
    /// more, and each choice looks at everything that is held.
    pub(super) fn gives_way<P: Ord>(&self, asker: Account, all: impl Iterator<Item = (P, Account)> + Clone) -> Vec<P> {
        if self.total < self.most || self.check_share(asker).is_err() {
            return Vec::new();
        }
        // nothing bounds what the owner's code holds, so it says nothing about one of its services
        let sum = |account: Account| {
            let (by_shipper, by_service) = self.held(account);
            if account.shipper == Account::NODE.shipper { by_service } else { by_shipper + by_service }
        };
        let of_callers = all.clone().filter(|(_, account)| *account != Account::NODE);
        let most = of_callers.map(|(place, account)| (sum(account), place, account)).max();
        let Some((held, _, holder)) = most else { return Vec::new() };
        let more = held.saturating_sub(sum(asker));
        let count = (more / 4).min(self.most / 64).max(usize::from(more > 0));
        let mut places: Vec<P> = all.filter(|(_, account)| *account == holder).map(|(place, _)| place).collect();
        places.sort_unstable_by(|one, other| other.cmp(one));
        places.truncate(count);
        places
    }

    /// Counts one less.
    pub(super) fn give_back(&mut self, account: Account) {
        let less = |counts: &mut BTreeMap<u64, usize>, number| {
            if let Some(count) = counts.get_mut(&number) {
                *count -= 1;
                if *count == 0 {
                    counts.remove(&number);
                }
            }
        };
        self.total = self.total.saturating_sub(1);
        less(&mut self.shippers, account.shipper);
        less(&mut self.services, account.service);
    }
}

#[cfg(test)]
mod tests {
    use super::{Account, Quota};

    #[test]
    fn a_shipper_and_a_service_may_each_hold_only_a_share() {
        let mut quota = Quota::new("timers", 16);
        let of = |shipper, service| Account { shipper, service };
        for _ in 0..2 {
            quota.take(of(1, 7)).unwrap();
        }
        assert!(quota.take(of(2, 7)).unwrap_err().contains("one service may hold 2 timers"));
        quota.take(of(1, 0)).unwrap();
        quota.take(of(1, 8)).unwrap();
        assert!(quota.take(of(1, 0)).unwrap_err().contains("one caller may hold 4 timers"));
        // the node itself is bounded only by the total
        for _ in 0..12 {
            quota.take(Account::NODE).unwrap();
        }
        assert!(quota.take(of(3, 0)).unwrap_err().contains("hold 16 timers"));
        quota.give_back(of(1, 7));
        quota.take(of(2, 7)).unwrap();
        for account in [of(1, 7), of(2, 7), of(1, 0), of(1, 8)].into_iter().chain([Account::NODE; 12]) {
            quota.give_back(account);
        }
        assert!(quota.total == 0 && quota.shippers.is_empty() && quota.services.is_empty());
    }

    /// Takes a place for each account, and lets others give way. Returns who holds the places then, and who got none.
    fn ask(quota: &mut Quota, held: &mut Vec<Account>, askers: &[Account]) -> Vec<Account> {
        let mut refused = Vec::new();
        for asker in askers {
            for place in quota.gives_way(*asker, held.iter().copied().enumerate()) {
                quota.give_back(held.remove(place));
            }
            match quota.take(*asker) {
                Ok(()) => held.push(*asker),
                Err(_) => refused.push(*asker),
            }
        }
        refused
    }

    #[test]
    fn who_holds_the_most_gives_way_to_who_holds_less() {
        let mut quota = Quota::new("timers", 16);
        let mut held = Vec::new();
        // four callers with two services each take everything
        let services = (0..8).map(|service| Account { shipper: 1 + service / 2, service: 1 + service });
        let greedy: Vec<Account> = services.flat_map(|account| [account; 2]).collect();
        assert_eq!(ask(&mut quota, &mut held, &greedy), []);
        assert_eq!(held.len(), 16);
        // none of them gets more, and a fifth one gets its share
        assert_eq!(ask(&mut quota, &mut held, &greedy), greedy);
        let modest = Account { shipper: 5, service: 20 };
        assert_eq!(ask(&mut quota, &mut held, &[modest; 3]), [modest], "a service may hold an eighth");
        assert_eq!((1..=5).map(|shipper| quota.shippers[&shipper]).collect::<Vec<_>>(), [4, 4, 3, 3, 2]);
    }

    #[test]
    fn callers_who_come_with_a_new_connection_each_take_nothing_from_those_before() {
        let mut quota = Quota::new("timers", 16);
        let mut held = Vec::new();
        let modest = Account { shipper: 1, service: 1 };
        let new: Vec<Account> = (2..100).map(|number| Account { shipper: number, service: number }).collect();
        assert_eq!(ask(&mut quota, &mut held, &[modest]), []);
        assert_eq!(ask(&mut quota, &mut held, &new), []);
        assert_eq!((held[0], held.len()), (modest, 16));
    }

    #[test]
    fn the_code_of_the_nodes_owner_keeps_what_it_has() {
        let mut quota = Quota::new("timers", 16);
        let mut held = Vec::new();
        assert_eq!(ask(&mut quota, &mut held, &[Account::NODE; 16]), []);
        let caller = Account { shipper: 1, service: 1 };
        assert_eq!(ask(&mut quota, &mut held, &[caller]), [caller]);
    }
}
