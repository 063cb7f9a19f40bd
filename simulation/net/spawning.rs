//! Spawns in a scenario. The new node is one that has run alone so far, and now calls back as if it had just started.

use std::rc::{Rc, Weak};

use chinwag_actors::launcher::{Launched, Launcher};
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::NodeAddr,
    value::Value,
};

use super::{Inner, Net};
use crate::network::address;

struct Spawner(Weak<Inner>);

impl Net {
    pub(super) fn launcher(&self) -> Rc<dyn Launcher> {
        Rc::new(Spawner(Rc::downgrade(&self.0)))
    }
}

impl Launcher for Spawner {
    fn launch(&self, config: &Value) -> Result<Launched, CallError> {
        let at = NodeAddr::from_value(config)?.bare();
        let (Some(net), Some(index), Some(Value::Function(on_start))) =
            (self.0.upgrade().map(Net), address::index(&at), config.get("onStart").cloned())
        else {
            return Err(CallError::new(ErrorKind::SpawnFailed, format!("the scenario has no node at {at}")));
        };
        let node = net.node(index);
        net.spawn_on(index, async move { node.apply(on_start, vec![Value::Null, at.to_value()]).await });
        Ok(Launched::new(std::future::pending(), || {}, drop))
    }
}
