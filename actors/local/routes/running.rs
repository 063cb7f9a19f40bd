//! The routes to what the node itself runs: the services of the program and of groups, and offered actors.

use std::rc::Rc;

use actix::{Context, Handler};
use chinwag_protocol::{call::CallError, identity::Gid};

use super::{Routes, methods::RouteMethods};
use crate::{
    cluster::providers::is_unnamed,
    dispatch::{offered::OfferedService, route::Kind},
    request::Invoke,
    wiring::messages::{AddGroup, AddOffer, Close, Install, RemoveGroup, RemoveOffer},
};

impl RouteMethods {
    /// Adds a service that every node has.
    pub(crate) fn add_built_in(&self, name: &str, methods: &[&str], service: Rc<dyn Invoke>) {
        let methods = methods.iter().map(|&method| method.into()).collect();
        self.table.borrow_mut().insert(&Gid::local(), name, Kind::BuiltIn, methods, service);
    }

    /// Runs a service of the node itself, in place of a service of the same name.
    ///
    /// # Errors
    /// [`ErrorKind::Reserved`](chinwag_protocol::call::ErrorKind::Reserved) if a built-in service has the name.
    pub(crate) fn install(&self, Install { name, methods, is_for_readers, start }: Install) -> Result<(), CallError> {
        self.check_free(&Gid::local(), &name)?;
        self.end(&name);
        // only nodes may call this service, so a tool must not replace it
        let kind = if name == "keyring" { Kind::BuiltIn } else { Kind::Installed };
        let (instance, close) = start();
        let mut table = self.table.borrow_mut();
        if is_for_readers {
            table.insert_fallback(&Gid::local(), &name, methods.clone(), instance.clone());
        }
        table.insert(&Gid::local(), &name, kind, methods, instance);
        // a fallback runs until the node ends, so its key is no valid name
        let key = if is_for_readers { format!("\0{name}") } else { name };
        self.closers.borrow_mut().insert(key, close);
        Ok(())
    }

    fn end(&self, name: &str) {
        let close = self.closers.borrow_mut().remove(name);
        if let Some(close) = &close {
            close();
        }
    }
}

impl Handler<Install> for Routes {
    type Result = Result<(), CallError>;

    fn handle(&mut self, install: Install, _: &mut Context<Routes>) -> Self::Result {
        self.routes.install(install)
    }
}

impl Handler<AddOffer> for Routes {
    type Result = Result<(), CallError>;

    fn handle(&mut self, AddOffer(start): AddOffer, _: &mut Context<Routes>) -> Self::Result {
        let (offered, close) = start();
        let mut table = self.routes.table.borrow_mut();
        if is_unnamed(&offered.name) {
            table.add_address(&offered, self.routes.offers.find(&offered.name).is_some())?;
        } else {
            let service = OfferedService { offered: offered.clone(), wiring: self.routes.caller.wiring().clone() };
            let added = table.offer(&offered, Rc::new(service));
            drop(table);
            added.inspect_err(|_| close())?;
            self.routes.closers.borrow_mut().insert(offered.name.to_string(), close);
        }
        self.routes.offers.add(offered);
        Ok(())
    }
}

impl Handler<RemoveOffer> for Routes {
    type Result = ();

    fn handle(&mut self, RemoveOffer(name): RemoveOffer, _: &mut Context<Routes>) {
        self.routes.table.borrow_mut().withdraw(&name);
        if let Some(offered) = self.routes.offers.find(&name) {
            let wiring = self.routes.caller.wiring();
            if is_unnamed(&name) {
                self.routes.table.borrow_mut().remove_address(&name);
            }
            wiring.queues.flush(&offered.inlet);
            self.routes.offers.remove(&name);
            // not in the sender of this message, which may be dropped before it has the answer
            for feature in wiring.features.iter() {
                feature.note_withdrawal(&name, offered.end());
            }
        }
        self.routes.end(&name);
    }
}

impl Handler<AddGroup> for Routes {
    type Result = ();

    fn handle(&mut self, AddGroup(gid, services): AddGroup, _: &mut Context<Routes>) {
        // the supervisor has ended if the group was deleted meanwhile
        let Some(services) = services.get() else { return };
        let state = &self.routes.state;
        let mut table = self.routes.table.borrow_mut();
        table.open_group(&gid);
        if let Ok(entry) = &state.groups.borrow().entry(&gid) {
            state.scripts.directory.configure(&entry.config);
        }
        for service in services.iter() {
            let methods = service.methods.clone();
            let instance = service.instance.clone();
            if service.is_fallback {
                table.insert_fallback(&gid, &service.name, methods, instance)
            } else {
                table.insert(&gid, &service.name, Kind::BuiltIn, methods, instance)
            }
        }
    }
}

impl Handler<RemoveGroup> for Routes {
    type Result = ();

    fn handle(&mut self, RemoveGroup(gid): RemoveGroup, _: &mut Context<Routes>) {
        self.routes.table.borrow_mut().remove_group(&gid);
    }
}

impl Handler<Close> for Routes {
    type Result = ();

    fn handle(&mut self, _: Close, _: &mut Context<Routes>) {
        self.routes.table.borrow_mut().clear();
        self.routes.offers.withdraw_all();
        let closers = self.routes.closers.take();
        for close in closers.values() {
            close();
        }
    }
}
