//! The services that the engine has received, and the functions that it has registered on the node. Also what was lost with
//! earlier engines, until its users have been told.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use chinwag_actors::scripts::{Ended, KeptFunction, Original, ShippedService, Variables};
use chinwag_protocol::value::{Function, Value};

use super::{account::Account, globals::Globals};

/// What the engine has of the node, and what was lost with the engines before it.
#[derive(Debug, Default)]
pub(super) struct Services {
    last: u64,
    known: BTreeMap<u64, Known>,
    /// The numbers of services that have ended.
    ended: Ended,
    /// The functions that `createRPC` registered with the engine, by name.
    registered: BTreeMap<String, Account>,
    /// The names of functions that were registered with engines before, until their callers are told.
    lost_names: BTreeSet<String>,
    /// The names on the global object that all shipped code shares.
    pub globals: Globals,
    /// The shippers whose code keeps state in the engine without belonging to a service. 0 is the prompt.
    shippers: BTreeSet<u64>,
    /// Those whose state was lost, until they are told.
    lost_shippers: BTreeSet<u64>,
    /// The highest number of a function that the node holds for an engine, and of one whose engine is gone.
    last_original: u64,
    last_lost_original: u64,
}

#[derive(Debug, Default)]
struct Known {
    /// The engine that has received the service.
    engine: Option<u64>,
    /// Whether it keeps state in the engine.
    keeps_state: bool,
    /// Whether its state was lost with an engine, and its callers have not been told.
    lost: bool,
}

/// The most names and the most shippers that are remembered after their functions and state are lost.
const MAX_REMEMBERED_LOSSES: usize = 16_384;

impl Services {
    /// Returns the number of a service.
    pub(super) fn number(&mut self, service: &ShippedService) -> u64 {
        let Services { last, known, ended, last_lost_original, .. } = self;
        service.number(ended, || {
            *last += 1;
            let functions = service.object().as_object().into_iter().flat_map(|object| object.values());
            let lost = functions.filter_map(original_number).any(|number| number <= *last_lost_original);
            known.insert(*last, Known { lost, ..Known::default() });
            *last
        })
    }

    /// Returns the number that accounts have for a function, if the node keeps it, or 0. It is reported to `ended` when the node no
    /// longer keeps the function.
    pub(super) fn number_of_function(&mut self, function: &Function, ended: &Ended) -> u64 {
        if let Some(original) = function.original::<Original>() {
            return original.number();
        }
        let first = || {
            self.last += 1;
            self.last
        };
        function.original::<KeptFunction>().map_or(0, |kept| kept.number(ended, first))
    }

    /// Returns the number of a service, and the service itself if this engine has not received it.
    pub(super) fn definition(&mut self, service: &ShippedService, engine: u64) -> (u64, Option<Value>) {
        let number = self.number(service);
        let known = self.known.entry(number).or_default();
        let is_new = known.engine.replace(engine) != Some(engine);
        (number, is_new.then(|| service.object().clone()))
    }

    /// Notes that code which ran on this account keeps state in the engine.
    pub(super) fn keeps_state(&mut self, account: Account) {
        match self.known.get_mut(&account.service) {
            Some(known) => known.keeps_state = true,
            // the code belongs to no service
            None => remember(&mut self.shippers, [account.shipper]),
        }
    }

    /// Returns the numbers of services that the engine has received and that have ended since this was last called.
    pub(super) fn take_ended(&mut self) -> Vec<u64> {
        let mut ended = self.ended.take();
        ended.retain(|number| self.known.remove(number).is_some_and(|known| known.engine.is_some()));
        ended
    }

    /// Notes that the engine has registered a function.
    pub(super) fn register(&mut self, name: String, account: Account) {
        self.registered.insert(name, account);
    }

    pub(super) fn unregister(&mut self, names: &[String]) {
        for name in names {
            self.registered.remove(name);
        }
    }

    /// Returns on whose account a function was registered.
    pub(super) fn account_of(&self, name: &str) -> Option<Account> {
        self.registered.get(name).copied()
    }

    /// Notes that the node holds a function of the engine.
    pub(super) fn hold(&mut self, original: u64) {
        self.last_original = self.last_original.max(original);
    }

    /// Notes that the engine is gone. Returns the names of the functions that were registered with it.
    pub(super) fn lose(&mut self) -> Vec<String> {
        for known in self.known.values_mut() {
            known.engine = None;
            known.lost |= mem::take(&mut known.keeps_state);
        }
        self.globals.lose();
        self.last_lost_original = self.last_original;
        remember(&mut self.lost_shippers, mem::take(&mut self.shippers));
        let names: Vec<String> = mem::take(&mut self.registered).into_keys().collect();
        remember(&mut self.lost_names, names.iter().cloned());
        names
    }

    /// Returns whether the state of a service was lost. Tells it once.
    pub(super) fn take_lost(&mut self, service: &ShippedService) -> bool {
        let number = self.number(service);
        self.known.get_mut(&number).is_some_and(|known| mem::take(&mut known.lost))
    }

    /// Returns whether a registered function was lost. Tells it once.
    pub(super) fn take_lost_name(&mut self, name: &str) -> bool {
        self.lost_names.remove(name)
    }

    /// Returns whether the variables of a function were lost or, if it has none of its own, state that code of this shipper kept
    /// without a service. Tells it once.
    pub(super) fn take_lost_function(&mut self, function: &Function, shipper: u64) -> bool {
        match function.original::<Original>() {
            Some(original) => original.number() <= self.last_lost_original && original.tell(),
            None => shipper != 0 && self.take_lost_shipper(shipper),
        }
    }

    /// Returns whether state was lost that code of this shipper kept without a service. Tells it once.
    pub(super) fn take_lost_shipper(&mut self, shipper: u64) -> bool {
        self.lost_shippers.remove(&shipper)
    }

    /// Returns where the variables of a function are.
    pub(super) fn variables_of(&self, function: &Function) -> Variables {
        match function.original::<Original>() {
            None => Variables::LeftBehind,
            Some(original) if original.number() <= self.last_lost_original => Variables::Lost,
            Some(_) => Variables::Kept,
        }
    }
}

/// Adds to a set that is bounded by [`MAX_REMEMBERED_LOSSES`]. What it held before is forgotten past that.
fn remember<T: Ord>(set: &mut BTreeSet<T>, more: impl IntoIterator<Item = T>) {
    for item in more {
        if set.len() >= MAX_REMEMBERED_LOSSES {
            set.clear();
        }
        set.insert(item);
    }
}

fn original_number(value: &Value) -> Option<u64> {
    match value {
        Value::Function(function) => function.original::<Original>().map(Original::number),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn of_service(service: u64) -> Account {
        Account { shipper: 0, service }
    }

    #[test]
    fn each_engine_receives_a_service_once_and_a_lost_one_is_reported_once() {
        let mut services = Services::default();
        let service = ShippedService::new(Value::Null);
        let (number, sent) = services.definition(&service, 1);
        assert_eq!(sent, Some(Value::Null));
        assert_eq!(services.definition(&service, 1), (number, None));
        assert!(!services.take_lost(&service));
        services.register("name".to_owned(), Account::NODE);
        let stateless = ShippedService::new(Value::Null);
        services.definition(&stateless, 1);
        services.keeps_state(of_service(number));
        assert_eq!(services.lose(), ["name"]);
        assert!(services.take_lost(&service) && !services.take_lost(&service));
        assert!(!services.take_lost(&stateless));
        assert!(services.take_lost_name("name") && !services.take_lost_name("name"));
        assert_eq!(services.definition(&service, 2), (number, Some(Value::Null)));
        drop(service);
        assert_eq!(services.take_ended(), [number]);
        assert_eq!((services.take_ended(), services.known.len()), (Vec::new(), 1));
    }

    #[test]
    fn functions_with_lost_variables_and_shippers_with_lost_state_are_told_once() {
        let mut services = Services::default();
        let held = |number| Function::new("() => n").with_original(Arc::new(Original::new(number)));
        let lost = held(5);
        let text = Function::new("() => 1");
        services.hold(5);
        services.keeps_state(Account { shipper: 3, service: 0 });
        assert_eq!(services.variables_of(&lost), Variables::Kept);
        assert!(!services.take_lost_function(&lost, 3) && !services.take_lost_function(&text, 3));
        services.lose();
        assert_eq!(
            (services.variables_of(&lost), services.variables_of(&text)),
            (Variables::Lost, Variables::LeftBehind)
        );
        assert!(services.take_lost_function(&lost.clone(), 3) && !services.take_lost_function(&lost, 3));
        assert!(!services.take_lost_function(&text, 4));
        assert!(services.take_lost_function(&text, 3) && !services.take_lost_function(&text, 3));
        // a service that was put with such functions, and that nobody has called before
        let service =
            |function| ShippedService::new(Value::Object([("f", Value::Function(function))].into_iter().collect()));
        let before = service(held(4));
        let after = service(held(6));
        assert!(services.take_lost(&before) && !services.take_lost(&before) && !services.take_lost(&after));
    }
}
