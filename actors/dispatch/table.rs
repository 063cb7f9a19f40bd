//! The route table, which maps names to services, by group. It is held outside the actor, so that a panic loses no
//! name.

use std::{collections::BTreeMap, rc::Rc};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::Gid,
    value::{Text, Value},
};
use tokio::{sync::Notify, time::Instant};

use super::{
    expiries::Expiries,
    route::{Kind, Route},
};
use crate::{
    cluster::offered::Offered,
    limits::load::Fill,
    request::Invoke,
    scripts::{Change, Directory, ShippedService},
    settings::Settings,
};

/// The most callbacks that a node keeps. Each is a closure and a name.
pub const MAX_CALLBACKS: usize = 65_536;

/// The most services that users can put, and the most functions of one service.
pub const MAX_SERVICES: usize = 4_096;

/// The most actors that have an address and no name. A guess: one for each connection of a large server.
const MAX_ADDRESSES: usize = 131_072;

/// The route table of one node.
pub(crate) struct Table {
    groups: BTreeMap<Gid, BTreeMap<String, Rc<Route>>>,
    /// The built-in services that a group has unless the application has one of the same name.
    fallbacks: BTreeMap<Gid, BTreeMap<String, Rc<Route>>>,
    callbacks: usize,
    addresses: usize,
    /// How many services were put for a group, and not for the node itself.
    group_services: usize,
    /// The memory of all services that were put, in bytes.
    service_bytes: usize,
    limits: ServiceLimits,
    expiries: Expiries,
    /// The names of the services, as shipped code sees them.
    directory: Directory,
    /// Notified when a service is added.
    pub(super) added: Rc<Notify>,
}

/// How much memory services that were put may take, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct ServiceLimits {
    /// One service.
    pub each: usize,
    /// All services together.
    pub total: usize,
}

impl From<&Settings> for ServiceLimits {
    fn from(settings: &Settings) -> ServiceLimits {
        ServiceLimits { each: settings.bytes_of_a_service, total: settings.bytes_of_services }
    }
}

impl Table {
    pub(crate) fn new(directory: Directory, limits: ServiceLimits) -> Table {
        Table {
            groups: BTreeMap::new(),
            fallbacks: BTreeMap::new(),
            callbacks: 0,
            addresses: 0,
            group_services: 0,
            service_bytes: 0,
            limits,
            expiries: Expiries::default(),
            directory,
            added: Rc::default(),
        }
    }

    /// Adds a group without names.
    pub(crate) fn open_group(&mut self, gid: &Gid) {
        self.groups.entry(gid.clone()).or_default();
        self.directory.change(Change::AddGroup(gid.to_string()));
    }

    /// Adds a callback, which expires at `until` if that is given.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] past [`MAX_CALLBACKS`].
    pub(crate) fn add_callback(
        &mut self,
        name: &str,
        callback: Rc<dyn Invoke>,
        until: Option<Instant>,
    ) -> Result<(), CallError> {
        if self.callbacks >= MAX_CALLBACKS {
            return Err(CallError::new(ErrorKind::Busy, format!("a node keeps at most {MAX_CALLBACKS} callbacks")));
        }
        let route = Route::new(Kind::Callback, vec!["call".into()], callback);
        self.groups.entry(Gid::local()).or_default().insert(name.to_owned(), route);
        self.callbacks += 1;
        if let Some(until) = until {
            self.expiries.insert(name, until);
        }
        Ok(())
    }

    /// Removes callbacks that were not called in time. Returns when the next one expires.
    pub(crate) fn expire_callbacks(&mut self, now: Instant) -> Option<Instant> {
        loop {
            let (until, name) = self.expiries.first()?.clone();
            if until > now {
                return Some(until);
            }
            self.remove(&name);
        }
    }

    /// Adds an object of functions to a group, or to the node itself if the group is `local`. Replaces an object that was put
    /// there under the same name before.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`] if this node does not know the group, [`ErrorKind::Reserved`] if the name is built in,
    /// [`ErrorKind::BadArgument`] if the service takes more memory than one may, and [`ErrorKind::Busy`] past
    /// [`MAX_SERVICES`] or if all services together would take more memory than they may. Nothing has changed then.
    pub(crate) fn put(
        &mut self,
        gid: &Gid,
        name: &str,
        service: Rc<ShippedService>,
        invoke: Rc<dyn Invoke>,
        methods: Vec<Text>,
    ) -> Result<(), CallError> {
        self.check_free(gid, name)?;
        let bytes = memory_bytes(name, service.object(), &methods);
        let ServiceLimits { each, total } = self.limits;
        if bytes > each {
            let why = format!("{name} takes {bytes} bytes of memory, and a service may take {each} at the most");
            return Err(CallError::argument("routes.put", 1, "service", why));
        }
        let replaced = self.services_of(gid)?.get(name);
        let is_new = replaced.is_none();
        let freed = replaced.map_or(0, |route| route.service_bytes());
        let held = self.service_bytes - freed;
        if held + bytes > total {
            let message = format!(
                "{name} takes {bytes} bytes of memory, and this node keeps {held} of {total} bytes of services already"
            );
            return Err(CallError::new(ErrorKind::Busy, message));
        }
        if is_new && self.service_count() >= MAX_SERVICES {
            return Err(CallError::new(ErrorKind::Busy, format!("a node keeps at most {MAX_SERVICES} services")));
        }
        self.remove_of(gid, name);
        self.service_bytes += bytes;
        self.group_services += usize::from(!gid.is_local());
        self.insert(gid, name, Kind::Put { service, bytes }, methods, invoke);
        Ok(())
    }

    /// Returns how many services the node itself has, and how many were put for groups.
    fn service_count(&self) -> usize {
        let local = self.groups.get(&Gid::local()).map_or(0, BTreeMap::len);
        local.saturating_sub(self.callbacks) + self.group_services
    }

    /// Returns how full the table is.
    pub(crate) fn load(&self) -> [(&'static str, Fill); 4] {
        [
            ("services", Fill::new(self.service_count(), MAX_SERVICES)),
            ("serviceBytes", Fill::new(self.service_bytes, self.limits.total)),
            ("callbacks", Fill::new(self.callbacks, MAX_CALLBACKS)),
            ("addresses", Fill::new(self.addresses, MAX_ADDRESSES)),
        ]
    }

    /// Adds an actor that the node offers under a name.
    ///
    /// # Errors
    /// [`ErrorKind::Reserved`] if a service of the node has the name, and [`ErrorKind::Busy`] past [`MAX_SERVICES`].
    pub(crate) fn offer(&mut self, offered: &Offered, service: Rc<dyn Invoke>) -> Result<(), CallError> {
        let name = &offered.name;
        // an actor that is offered in one group, as `inventory@shop`, is called by its plain name, too
        let plain = name.split_once('@').map_or(&**name, |(plain, _)| plain);
        self.check_not_built_in(&Gid::local(), plain)?;
        self.check_free(&Gid::local(), name)?;
        if self.has(&Gid::local(), name) {
            let message = format!("this node has a service {name} already, so it offers no actor under that name");
            return Err(CallError::new(ErrorKind::Reserved, message));
        }
        if self.service_count() >= MAX_SERVICES {
            return Err(CallError::new(ErrorKind::Busy, format!("a node keeps at most {MAX_SERVICES} services")));
        }
        let methods = offered.methods().map(|method| method.name.clone()).collect();
        self.insert(&Gid::local(), name, Kind::Offered, methods, service);
        Ok(())
    }

    /// Removes such an actor.
    pub(crate) fn withdraw(&mut self, name: &str) {
        if matches!(self.kind_of(&Gid::local(), name), Some(Kind::Offered)) {
            self.remove(name);
        }
    }

    /// Counts an actor without a name, unless it `is_known` and only takes further messages. It has no route, because the pipeline finds
    /// it among the offers.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] past [`MAX_ADDRESSES`].
    pub(crate) fn add_address(&mut self, offered: &Offered, is_known: bool) -> Result<(), CallError> {
        if !is_known && self.addresses >= MAX_ADDRESSES {
            let why = format!("a node keeps at most {MAX_ADDRESSES} addresses of running actors");
            return Err(CallError::new(ErrorKind::Busy, why));
        }
        self.addresses += usize::from(!is_known);
        let methods = offered.methods().map(|method| method.name.to_string()).collect();
        self.directory.change(Change::SetService {
            gid: Gid::local().to_string(),
            service: offered.name.to_string(),
            methods,
        });
        Ok(())
    }

    /// Notes that the node no longer has such an actor.
    pub(crate) fn remove_address(&mut self, name: &str) {
        self.addresses = self.addresses.saturating_sub(1);
        self.directory.change(Change::RemoveService { gid: Gid::local().to_string(), service: name.to_owned() });
    }

    /// Adds a service, or replaces it. Has no effect if the group has been removed.
    pub(crate) fn insert(&mut self, gid: &Gid, name: &str, kind: Kind, methods: Vec<Text>, service: Rc<dyn Invoke>) {
        if let Some(services) = self.groups.get_mut(gid) {
            let names = methods.iter().map(Text::to_string).collect();
            let replaced = services.insert(name.to_owned(), Route::new(kind, methods, service));
            self.note_removed(gid, replaced.as_ref());
            self.directory.change(Change::SetService {
                gid: gid.to_string(),
                service: name.to_owned(),
                methods: names,
            });
            self.added.notify_waiters();
        }
    }

    /// Adds a fallback to a group. It takes no name away from the application, so shipped code does not see it in the directory.
    pub(crate) fn insert_fallback(&mut self, gid: &Gid, name: &str, methods: Vec<Text>, service: Rc<dyn Invoke>) {
        if self.groups.contains_key(gid) {
            self.fallbacks
                .entry(gid.clone())
                .or_default()
                .insert(name.to_owned(), Route::new(Kind::BuiltIn, methods, service));
        }
    }

    /// Returns the fallback of a group with this name.
    pub(crate) fn fallback(&self, gid: &Gid, service: &str) -> Option<&Rc<Route>> {
        self.fallbacks.get(gid)?.get(service)
    }

    /// Whether a group's services are running. All of a group's names are added at once, some time after `open_group`.
    pub(crate) fn is_running(&self, gid: &Gid) -> bool {
        self.groups.get(gid).is_some_and(|services| !services.is_empty())
    }

    /// Removes a group and its names.
    pub(crate) fn remove_group(&mut self, gid: &Gid) {
        for service in self.groups.remove(gid).unwrap_or_default().values() {
            self.note_removed(gid, Some(service));
        }
        self.fallbacks.remove(gid);
        self.directory.change(Change::RemoveGroup(gid.to_string()));
    }

    /// Removes all names.
    pub(crate) fn clear(&mut self) {
        self.groups.clear();
        self.fallbacks.clear();
        self.group_services = 0;
        self.service_bytes = 0;
        self.addresses = 0;
        self.directory.change(Change::Clear);
        // the rumors that wait for a service find that the node has ended
        self.added.notify_waiters();
    }

    /// The services that are not built in or callbacks, with their kinds and the names of their methods.
    pub(crate) fn own_services(&self) -> impl Iterator<Item = (&Gid, &str, &'static str, Vec<Text>)> {
        self.groups.iter().flat_map(|(gid, services)| {
            services.iter().filter_map(move |(name, route)| {
                let kind = match route.kind {
                    Kind::Installed => "actor",
                    Kind::Offered => "offered",
                    Kind::Put { .. } => "shipped",
                    Kind::BuiltIn | Kind::Callback => return None,
                };
                Some((gid, name.as_str(), kind, route.methods.clone()))
            })
        })
    }

    /// Whether a group has a service of this name.
    pub(crate) fn has(&self, gid: &Gid, service: &str) -> bool {
        self.kind_of(gid, service).is_some()
    }

    fn kind_of(&self, gid: &Gid, service: &str) -> Option<&Kind> {
        Some(&self.groups.get(gid)?.get(service)?.kind)
    }

    pub(crate) fn find(&self, gid: &Gid, service: &str) -> Result<&Rc<Route>, CallError> {
        self.services_of(gid)?.get(service).ok_or_else(|| unknown_service(gid, service))
    }

    fn services_of(&self, gid: &Gid) -> Result<&BTreeMap<String, Rc<Route>>, CallError> {
        let unknown = || CallError::new(ErrorKind::UnknownGroup, format!("this node knows no group {gid}"));
        self.groups.get(gid).ok_or_else(unknown)
    }

    /// Removes a name of the node itself.
    pub(crate) fn remove(&mut self, name: &str) -> Option<Rc<Route>> {
        self.expiries.remove(name);
        self.remove_of(&Gid::local(), name)
    }

    /// Removes a name of a group.
    pub(crate) fn remove_of(&mut self, gid: &Gid, name: &str) -> Option<Rc<Route>> {
        let removed = self.groups.get_mut(gid)?.remove(name)?;
        self.note_removed(gid, Some(&removed));
        self.directory.change(Change::RemoveService { gid: gid.to_string(), service: name.to_owned() });
        Some(removed)
    }

    /// Counts a route that a group no longer has.
    fn note_removed(&mut self, gid: &Gid, removed: Option<&Rc<Route>>) {
        match removed.map(|route| &route.kind) {
            Some(Kind::Callback) => self.callbacks -= 1,
            Some(Kind::Put { bytes, .. }) => {
                self.service_bytes -= bytes;
                self.group_services -= usize::from(!gid.is_local());
            }
            _ => {}
        }
    }

    /// Checks that a name is neither that of a built-in service of the group nor that of an offered actor.
    pub(crate) fn check_free(&self, gid: &Gid, name: &str) -> Result<(), CallError> {
        self.check_not_built_in(gid, name)?;
        if let Some(Kind::Offered) = self.kind_of(gid, name) {
            let message = format!("this node offers an actor {name}, which has to be withdrawn first");
            return Err(CallError::new(ErrorKind::Reserved, message));
        }
        Ok(())
    }

    fn check_not_built_in(&self, gid: &Gid, name: &str) -> Result<(), CallError> {
        match self.kind_of(gid, name) {
            Some(Kind::BuiltIn) => Err(CallError::new(ErrorKind::Reserved, format!("the service {name} is built in"))),
            _ => Ok(()),
        }
    }
}

/// Returns about how many bytes of memory a service takes, with the names that the table and the directory keep.
fn memory_bytes(name: &str, service: &Value, methods: &[Text]) -> usize {
    let names = methods.iter().map(|method| 2 * (size_of::<Text>() + method.len()));
    service.memory_bytes() + 2 * (size_of::<(String, Route)>() + name.len()) + names.sum::<usize>()
}

fn unknown_service(gid: &Gid, service: &str) -> CallError {
    let shown: String = service.chars().take(64).collect();
    CallError::new(ErrorKind::UnknownService, format!("this node knows no service {shown} in group {gid}"))
}

#[cfg(test)]
mod tests;
