//! The state that an engine shares with the functions that it gives to JavaScript.
//!
//! JavaScript holds closures over this state: the host functions of the prelude, and the callbacks that answer tasks.
//! They run while the engine runs code, so every field is behind a cell, and no borrow lasts while code runs.

mod answers;
mod pending;

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use chinwag_actors::scripts::ConsoleLevel;
use chinwag_protocol::value::{Object, Value};
use rand::SeedableRng as _;
use rand::rngs::ChaCha8Rng;
use rquickjs::{
    Ctx, Error, Function as JsFunction, IntoJs, Object as JsObject, Persistent, Result as JsResult, Value as Js,
};

use super::{
    account::{Account, Quota},
    convert,
    engine_config::EngineConfig,
    globals::{LostGlobals, ReportedGlobals},
    messages::Output,
    meter::Meter,
    originals::Originals,
    prelude::Prelude,
    realm::RealmName,
    registered::{MadeRoom, RegisteredFunctions},
    task::Task,
    timers::Timers,
};

/// The most accounts that are remembered as told that something they held was dropped for others.
const MAX_NOTIFIED_ACCOUNTS: usize = 1_024;

/// Rejected promises without a handler that are remembered until the jobs have run. Further ones are not reported.
const REJECTIONS: usize = 1_024;

/// A call that code made and whose reply has not arrived.
struct PendingCall {
    task: Rc<Task>,
    /// The realm whose code made it.
    realm: RealmName,
    /// The number of the callback in the prelude, or 0 if there is none.
    callback: u64,
}

/// What belongs to preludes, each with its realm.
type InRealms<T> = Vec<(RealmName, T)>;

/// A service that the node has sent.
enum ServiceState {
    /// It has not been evaluated.
    Defined(Value),
    /// Its object, whether it has state from the beginning, and how many members it then had.
    Object { object: Persistent<JsObject<'static>>, stateful: bool, members: usize },
}

/// A promise that was rejected while it had no handler.
struct Rejection {
    /// The address of the promise, which identifies it. It is never followed.
    promise: usize,
    reason: Persistent<Js<'static>>,
}

/// The prelude of a realm.
struct RealmPrelude {
    name: RealmName,
    functions: Persistent<JsObject<'static>>,
}

/// The state that an engine shares with the functions that it gives to JavaScript. Some of it belongs to the QuickJS
/// runtime, and must be dropped before the runtime is: see [`EngineState::release`].
pub(super) struct EngineState {
    pub config: EngineConfig,
    pub emit: Rc<dyn Fn(Output)>,
    pub random: RefCell<ChaCha8Rng>,
    pub meter: Meter,
    pub timers: RefCell<Timers>,
    /// The last number that was given out. Successors of this engine share it.
    pub numbers: Rc<Cell<u64>>,
    pub originals: Rc<Originals>,
    /// Whether the service whose code ran keeps state here.
    pub keeps_state: Cell<bool>,
    /// How many names shipped code has added to the global object of each realm.
    globals: RefCell<BTreeMap<RealmName, usize>>,
    reported_globals: RefCell<ReportedGlobals>,
    /// The names that all shipped code shared, and that were lost with engines before.
    pub lost_globals: RefCell<LostGlobals>,
    /// The task whose code runs now.
    pub current: RefCell<Option<Rc<Task>>>,
    /// The tasks that nobody has answered, by id.
    unanswered: RefCell<BTreeMap<u64, Rc<Task>>>,
    calls: RefCell<BTreeMap<u64, PendingCall>>,
    pub registered: RefCell<RegisteredFunctions>,
    timer_quota: RefCell<Quota>,
    /// The accounts that have been told that something they held was dropped for others.
    told_to_give_way: RefCell<BTreeSet<Account>>,
    call_quota: RefCell<Quota>,
    rejections: RefCell<Vec<Rejection>>,
    /// What code has assigned to groups of `distribution`.
    assigned: RefCell<Option<Persistent<JsObject<'static>>>>,
    /// The preludes of all realms, by the address of their context.
    preludes: RefCell<BTreeMap<usize, RealmPrelude>>,
    services: RefCell<BTreeMap<u64, ServiceState>>,
}

impl EngineState {
    /// `numbers` is that of the engine's predecessor, or new.
    pub(super) fn new(config: EngineConfig, emit: Rc<dyn Fn(Output)>, numbers: Rc<Cell<u64>>) -> EngineState {
        // the stream differs from those that the node and the engine's predecessors draw from
        let mut random = ChaCha8Rng::from_seed(config.seed);
        random.set_stream(numbers.get() + 1);
        let settings = &config.settings;
        let quota = |what, most| RefCell::new(Quota::new(what, most));
        EngineState {
            meter: Meter::new(&config),
            emit,
            random: RefCell::new(random),
            timers: RefCell::default(),
            originals: Rc::new(Originals::new(numbers.clone(), settings.callbacks)),
            numbers,
            keeps_state: Cell::new(false),
            globals: RefCell::default(),
            reported_globals: RefCell::default(),
            lost_globals: RefCell::default(),
            current: RefCell::default(),
            unanswered: RefCell::default(),
            calls: RefCell::default(),
            registered: RefCell::new(RegisteredFunctions::new(settings.callbacks, config.clock.clock)),
            timer_quota: quota("timers", settings.timers),
            told_to_give_way: RefCell::default(),
            call_quota: quota("calls that are pending", settings.pending_calls),
            rejections: RefCell::default(),
            assigned: RefCell::default(),
            preludes: RefCell::default(),
            services: RefCell::default(),
            config,
        }
    }

    /// Drops everything that belongs to the QuickJS runtime.
    pub(super) fn release(&self) {
        self.preludes.take();
        self.assigned.take();
        self.rejections.take();
        self.services.take();
        self.originals.release();
    }

    /// Returns a number that neither this engine nor its predecessors have used.
    pub(super) fn next_number(&self) -> u64 {
        let number = self.numbers.get() + 1;
        self.numbers.set(number);
        number
    }

    /// Returns the task whose code runs now.
    fn current(&self) -> Option<Rc<Task>> {
        self.current.borrow().clone()
    }

    /// Returns on whose account code runs now.
    pub(super) fn account(&self) -> Account {
        self.current.borrow().as_ref().map_or(Account::NODE, |task| task.account)
    }

    /// Keeps the functions that the prelude of a realm returned.
    pub(super) fn set_prelude<'js>(&self, ctx: &Ctx<'js>, name: RealmName, functions: JsObject<'js>) {
        let functions = Persistent::save(ctx, functions);
        self.preludes.borrow_mut().insert(address(ctx), RealmPrelude { name, functions });
    }

    /// Returns the object that holds what code of a realm assigns to groups. Shipped code and the prompt share it, unless the settings
    /// say otherwise: an object of the prompt leads to everything in its realm, which is not locked.
    pub(super) fn assigned<'js>(&self, ctx: &Ctx<'js>, realm: RealmName) -> JsResult<JsObject<'js>> {
        let shared = self.assigned.borrow().clone();
        match (realm, shared) {
            (RealmName::Service(_), _) => without_prototype(ctx),
            (RealmName::Prompt, _) if !self.config.settings.shared_with_owner => without_prototype(ctx),
            (_, Some(shared)) => shared.restore(ctx),
            (_, None) => {
                let new = without_prototype(ctx)?;
                *self.assigned.borrow_mut() = Some(Persistent::save(ctx, new.clone()));
                Ok(new)
            }
        }
    }

    /// Returns the realm of a context.
    fn realm_of(&self, ctx: &Ctx<'_>) -> RealmName {
        self.preludes.borrow().get(&address(ctx)).map_or(RealmName::Shipped, |prelude| prelude.name)
    }

    pub(super) fn prelude<'js>(&self, ctx: &Ctx<'js>) -> JsResult<Prelude<'js>> {
        let preludes = self.preludes.borrow();
        let prelude = preludes.get(&address(ctx)).ok_or(Error::Unknown)?;
        let functions = prelude.functions.clone().restore(ctx)?;
        Ok(Prelude::new(ctx, functions, prelude.name, self.originals.clone()))
    }

    pub(super) fn to_js<'js>(&self, ctx: &Ctx<'js>, value: &Value) -> JsResult<Js<'js>> {
        convert::to_js(&self.prelude(ctx)?, value)
    }

    pub(super) fn to_value<'js>(&self, ctx: &Ctx<'js>, value: &Js<'js>) -> JsResult<Value> {
        convert::to_value(&self.prelude(ctx)?, &self.config.settings, None, value)
    }

    /// Converts a value whose functions the node holds as they are.
    pub(super) fn to_held_value<'js>(&self, ctx: &Ctx<'js>, value: &Js<'js>) -> JsResult<Value> {
        let account = self.account();
        convert::to_value(&self.prelude(ctx)?, &self.config.settings, Some(account), value)
    }

    /// Adds a service, which is evaluated when it is needed.
    pub(super) fn define_service(&self, number: u64, definition: Value) {
        self.services.borrow_mut().insert(number, ServiceState::Defined(definition));
    }

    /// Returns the realm in which a service's own functions live, if it was put by code of this engine.
    pub(super) fn realm_of_service(&self, number: u64) -> Option<RealmName> {
        match self.services.borrow().get(&number)? {
            ServiceState::Defined(Value::Object(service)) => {
                service.values().find_map(convert::original_number).and_then(|n| self.originals.realm(n))
            }
            _ => None,
        }
    }

    /// Returns the object of a service, which stays the same from call to call. Evaluates the service the first time.
    pub(super) fn service<'js>(&self, ctx: &Ctx<'js>, number: u64) -> JsResult<JsObject<'js>> {
        let definition = match self.services.borrow().get(&number) {
            Some(ServiceState::Object { object, .. }) => return object.clone().restore(ctx),
            Some(ServiceState::Defined(definition)) => definition.clone(),
            None => return Err(Error::Unknown),
        };
        let object: JsObject = self.to_js(ctx, &definition)?.get()?;
        let stateful = definition.as_object().is_some_and(|service| {
            service.values().any(|member| match member {
                Value::Function(_) => convert::original_number(member).is_some(),
                Value::Native(_) => false,
                _ => true,
            })
        });
        let members = definition.as_object().map_or(0, Object::len);
        let kept = ServiceState::Object { object: Persistent::save(ctx, object.clone()), stateful, members };
        self.services.borrow_mut().insert(number, kept);
        Ok(object)
    }

    /// Drops what is held of a realm that ends.
    pub(super) fn forget_realm(&self, name: RealmName) {
        self.preludes.borrow_mut().retain(|_, prelude| prelude.name != name);
        self.originals.drop_realm(name);
    }

    /// Drops services. Returns the numbers of their code's timers, each with its realm, and the names of the functions
    /// that it registered.
    pub(super) fn drop_services(&self, numbers: &[u64]) -> (InRealms<u64>, InRealms<String>) {
        let numbers: BTreeSet<u64> = numbers.iter().copied().collect();
        for number in &numbers {
            // the object is dropped after the borrow ends, because its finalizers may run
            let dropped = self.services.borrow_mut().remove(number);
            drop(dropped);
        }
        let mut timers = Vec::new();
        for (timer, removed) in self.timers.borrow_mut().remove_all_of_services(&numbers) {
            self.timer_quota.borrow_mut().give_back(removed.task.account);
            timers.push((removed.realm, timer));
        }
        (timers, self.registered.borrow_mut().drop_services(&numbers))
    }

    /// Notes which names the global object of a new realm has before any code runs.
    pub(super) fn note_globals(&self, ctx: &Ctx<'_>, realm: RealmName) {
        self.globals.borrow_mut().insert(realm, ctx.globals().keys::<String>().len());
    }

    /// Notes whether the code that ran for a task keeps state in this engine: on the global object or its service's. A
    /// service that has other members than functions, or functions that this engine gave to the node, always does. The global
    /// object that all shipped code shares belongs to no service: the node learns its names instead, and tells the services that use
    /// one if it is lost.
    pub(super) fn note_state(&self, ctx: &Ctx<'_>, task: &Task) {
        let realm = self.realm_of(ctx);
        let names = ctx.globals().keys::<String>();
        let here = names.len();
        let before = self.globals.borrow_mut().insert(realm, here).unwrap_or(0);
        if realm == RealmName::Shipped && here > 0 {
            let new = self.reported_globals.borrow_mut().report(names.filter_map(JsResult::ok));
            if !new.is_empty() {
                (self.emit)(Output::Globals(new));
            }
        }
        let of_service = match self.services.borrow().get(&task.account.service) {
            Some(ServiceState::Object { object, stateful, members }) => {
                let object = object.clone().restore(ctx);
                *stateful || object.is_ok_and(|object| object.keys::<String>().len() != *members)
            }
            _ => false,
        };
        if (realm != RealmName::Shipped && here != before) || of_service {
            self.keeps_state.set(true);
        }
    }

    /// Notes that the code that runs has used a lost name of the global object. Returns whether it has not been told.
    pub(super) fn tell_lost(&self, name: &str) -> bool {
        let account = self.account();
        let is_new = self.lost_globals.borrow_mut().tell(name, account);
        if is_new {
            (self.emit)(Output::ToldLost { name: name.to_owned(), account });
        }
        is_new
    }

    /// Notes a function that code registers under this name. Functions that nobody uses may give way to it.
    ///
    /// # Errors
    /// Says which quota is used up.
    pub(super) fn register(&self, ctx: &Ctx<'_>, name: String) -> Result<(), String> {
        let account = self.account();
        let (MadeRoom { dropped, gave_way }, added) =
            self.registered.borrow_mut().add(name.clone(), account, self.realm_of(ctx));
        for (realm, name) in &dropped {
            self.forget(ctx, *realm, "unregister", name.as_str());
        }
        if let Some(holder) = gave_way {
            self.tell_gave_way(holder, "a function that createRPC registered has ended", "functions");
        }
        if !dropped.is_empty() {
            (self.emit)(Output::Unregister(dropped.into_iter().map(|(_, name)| name).collect()));
        }
        added?;
        (self.emit)(Output::Register { name, account });
        Ok(())
    }

    /// Calls a function of a realm's prelude that drops something, and runs no shipped code.
    pub(super) fn forget<'js>(&self, ctx: &Ctx<'js>, realm: RealmName, function: &str, argument: impl IntoJs<'js>) {
        let functions = {
            let preludes = self.preludes.borrow();
            preludes.values().find(|prelude| prelude.name == realm).map(|prelude| prelude.functions.clone())
        };
        let Some(functions) = functions else { return };
        let forgotten =
            || -> JsResult<()> { functions.restore(ctx)?.get::<_, JsFunction>(function)?.call((argument,)) };
        if forgotten().is_err() {
            drop(ctx.catch());
        }
    }

    /// Prints why something of this account has ended. Prints it once for each account, as there may be thousands.
    fn tell_gave_way(&self, account: Account, ended: &str, what: &str) {
        let mut told = self.told_to_give_way.borrow_mut();
        if told.len() >= MAX_NOTIFIED_ACCOUNTS {
            told.clear();
        }
        if told.insert(account) {
            let line = format!(
                "{ended}: shipped functions hold as many {what} as they may, and the caller who held the most gives way to others"
            );
            (self.config.settings.console)(ConsoleLevel::Warn, &line);
        }
    }
}

/// Makes an object without inherited names, because groups can have these names.
fn without_prototype<'js>(ctx: &Ctx<'js>) -> JsResult<JsObject<'js>> {
    let object = JsObject::new(ctx.clone())?;
    object.set_prototype(None)?;
    Ok(object)
}

/// The address of a context, which identifies its realm. It is never followed.
fn address(ctx: &Ctx<'_>) -> usize {
    ctx.as_raw().as_ptr() as usize
}
