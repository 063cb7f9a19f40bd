//! The functions that code has registered with `createRPC`.
//!
//! A function stays registered until its service ends. It can wait for an event that happens once a day, so it does not expire by
//! itself. But when a quota is used up, a caller's functions that nobody has called for [`UNUSED`] give way to its newer ones. When
//! the functions of all callers are too many, who has the most gives way ([`Quota::gives_way`]).

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chinwag_actors::clock::Clock;
use tokio::time::Instant;

use super::{
    account::{Account, Quota},
    realm::RealmName,
};

/// After this time without a call, a function gives way to others of its caller if a quota is used up. Callbacks of the node expire
/// after the same time.
const UNUSED: Duration = Duration::from_mins(15);

/// The functions that code has registered, by name.
pub(super) struct RegisteredFunctions {
    functions: BTreeMap<String, Registered>,
    /// How many have been registered.
    last: u64,
    quota: Quota,
    clock: Clock,
}

struct Registered {
    /// The number of functions that had been registered.
    number: u64,
    account: Account,
    realm: RealmName,
    /// When it was registered or last called.
    used: Instant,
}

/// The names of functions that are no longer registered, each with its realm.
pub(super) type Dropped = Vec<(RealmName, String)>;

/// What ended so that a function could be registered.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct MadeRoom {
    pub dropped: Dropped,
    /// Whose function was among them though it may have been in use, because this account held the most.
    pub gave_way: Option<Account>,
}

impl RegisteredFunctions {
    /// Bounds the functions by `most` in total.
    pub(super) fn new(most: usize, clock: Clock) -> RegisteredFunctions {
        RegisteredFunctions {
            functions: BTreeMap::new(),
            last: 0,
            quota: Quota::new("functions registered with createRPC", most),
            clock,
        }
    }

    /// Registers a function. Returns the functions that were dropped to make room, and fails if a quota is still used up. The dropped
    /// functions are gone in either case.
    pub(super) fn add(&mut self, name: String, account: Account, realm: RealmName) -> (MadeRoom, Result<(), String>) {
        let mut room = MadeRoom::default();
        let mut taken = self.quota.take(account);
        if taken.is_err() {
            let is_of_same_service = |other: Account| account.service != 0 && account.service == other.service;
            room.dropped = self.drop_unused(|other| account.shipper == other.shipper || is_of_same_service(other));
            let all = self.functions.iter().map(|(name, function)| ((function.number, name), function.account));
            let newest: Vec<String> =
                self.quota.gives_way(account, all).into_iter().map(|(_, name)| name.clone()).collect();
            for name in newest {
                let Some(function) = self.functions.remove(&name) else { continue };
                self.quota.give_back(function.account);
                room.dropped.push((function.realm, name));
                room.gave_way = Some(function.account);
            }
            taken = self.quota.take(account);
        }
        if taken.is_ok() {
            self.last += 1;
            self.functions.insert(name, Registered { number: self.last, account, realm, used: Instant::now() });
        }
        (room, taken)
    }

    fn drop_unused(&mut self, of: impl Fn(Account) -> bool) -> Dropped {
        let clock = self.clock;
        self.remove(|function| of(function.account) && clock.since(function.used) >= UNUSED)
    }

    fn remove(&mut self, which: impl Fn(&Registered) -> bool) -> Dropped {
        let mut removed = Vec::new();
        self.functions.retain(|name, function| {
            let keep = !which(function);
            if !keep {
                self.quota.give_back(function.account);
                removed.push((function.realm, name.clone()));
            }
            keep
        });
        removed
    }

    /// Drops the functions of these services.
    pub(super) fn drop_services(&mut self, services: &BTreeSet<u64>) -> Dropped {
        self.remove(|function| services.contains(&function.account.service))
    }

    /// Notes a call of a function. Returns the function's realm.
    pub(super) fn call(&mut self, name: &str) -> Option<RealmName> {
        let function = self.functions.get_mut(name)?;
        function.used = Instant::now();
        Some(function.realm)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn functions_give_way_to_newer_ones_of_their_caller_and_to_callers_with_fewer() {
        let mut functions = RegisteredFunctions::new(16, Clock::default());
        let of = |shipper| Account { shipper, service: 0 };
        let mut add = {
            let mut last = 0;
            move |functions: &mut RegisteredFunctions, shipper| {
                last += 1;
                let (room, added) = functions.add(last.to_string(), of(shipper), RealmName::Shipped);
                added?;
                Ok::<_, String>((room.dropped.len(), room.gave_way.map(|account| account.shipper)))
            }
        };
        for shipper in 1..=4 {
            for _ in 0..4 {
                assert_eq!(add(&mut functions, shipper), Ok((0, None)));
            }
        }
        assert!(add(&mut functions, 1).is_err());
        // all are taken, so who has the most gives way
        assert_eq!(add(&mut functions, 5), Ok((1, Some(4))));
        assert_eq!(functions.call("16"), None);
        tokio::time::advance(UNUSED / 2).await;
        assert_eq!(functions.call("1"), Some(RealmName::Shipped));
        tokio::time::advance(UNUSED / 2).await;
        // the caller's own functions give way, except the one that was called
        assert_eq!(add(&mut functions, 1), Ok((3, None)));
        assert_eq!((functions.call("1"), functions.call("2")), (Some(RealmName::Shipped), None));
        assert_eq!((functions.call("5"), functions.functions.len()), (Some(RealmName::Shipped), 14));
    }
}
