//! The services of a group.
//!
//! Each is a [`Service`](crate::service::Service) definition. The supervisor of each group starts its own instances.

pub(crate) mod comm;
mod editing;
pub(crate) mod gossip;
pub(crate) mod groups;
mod locating;
pub(crate) mod routes;
pub(crate) mod status;
pub(crate) mod timers;

use std::{fmt, sync::Arc};

use crate::{service::AnyService, sharing};

/// The definitions of the services that every group of a node has. A clone shares them, so that many nodes of one process need
/// them once.
#[derive(Clone)]
pub struct GroupServices {
    pub(crate) definitions: Arc<[AnyService]>,
    /// The services that give way to one of the application with the same name. These names are common nouns, which stored services
    /// and kinds of entities can have.
    pub(crate) fallbacks: Arc<[AnyService]>,
    /// The name and the methods of each definition.
    pub(crate) names: Arc<[(String, Vec<String>)]>,
}

impl GroupServices {
    /// Returns the built-in services, and others in addition to them.
    pub fn with(distributed: impl IntoIterator<Item = AnyService>) -> GroupServices {
        let built_in = [comm::service(), gossip::service(), groups::service(), routes::service(), status::service()];
        let definitions: Arc<[AnyService]> = built_in.into_iter().chain(distributed).collect();
        let names = definitions.iter().map(|service| (service.name().to_owned(), service.methods())).collect();
        GroupServices { definitions, fallbacks: sharing::services().into(), names }
    }
}

impl fmt::Debug for GroupServices {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.names.iter().map(|(name, _)| name)).finish()
    }
}
