//! What the addresses of an application can do only with keys.

use chinwag_protocol::{call::CallError, keys::listing::KeyRange, value::Text};

use super::{
    listing::{KeyPage, list_running},
    locating::drop_unreadable_state,
};
use crate::offer::{GroupAddr, RemoteAddr, TakenBy};

impl<A> GroupAddr<A> {
    /// Returns up to 1,000 of the [keys](Self::key) that run and begin with `prefix`. Pass the page's `next` as `after` for the following one.
    ///
    /// A key that runs throughout is on exactly one page, also if it moves.
    ///
    /// # Errors
    /// [`NoOffer`](chinwag_protocol::call::ErrorKind::NoOffer) if the name has no host, and
    /// [`Busy`](chinwag_protocol::call::ErrorKind::Busy) if a host has not answered by the deadline. No page lacks the keys of a host.
    pub async fn running_keys(&self, prefix: &str, after: Option<&str>) -> Result<KeyPage, CallError> {
        let (group, name) = self.place();
        let range = KeyRange { prefix: prefix.into(), after: after.map(Text::from), ..KeyRange::default() };
        list_running(group.caller(), group.gid()?, name, range).await
    }

    /// [Tells](RemoteAddr::tell) each running key that begins with `prefix` a message, and returns their number. It starts no key.
    ///
    /// Each key that runs throughout gets the message once, also if it moves.
    ///
    /// # Errors
    /// As [`running_keys`](Self::running_keys) and [`RemoteAddr::tell`]. The keys before the error have been told.
    pub async fn tell_running_keys<M: TakenBy<A> + Clone>(&self, prefix: &str, message: M) -> Result<usize, CallError> {
        let mut told = 0;
        let mut after = None;
        loop {
            let KeyPage { keys, next } = self.running_keys(prefix, after.as_deref()).await?;
            for key in &keys {
                self.key(key).if_running().tell(message.clone()).await?;
            }
            told += keys.len();
            after = next;
            if after.is_none() {
                return Ok(told);
            }
        }
    }
}

impl<A> RemoteAddr<A> {
    /// Drops the state of this key if no host can [read](crate::offer::PerKey::moves_state) it, so that the next
    /// message starts the key anew. Any other key or address stays as it is.
    ///
    /// A state in a store is not deleted. The hosts only read it again, for example after you have repaired its row.
    ///
    /// # Errors
    /// [`NoOffer`](chinwag_protocol::call::ErrorKind::NoOffer) if the name has no host, and
    /// [`Busy`](chinwag_protocol::call::ErrorKind::Busy) if the hosts have not answered by the deadline.
    pub async fn drop_unreadable_state(&self) -> Result<(), CallError> {
        match &self.0.to.key {
            Some(key) => drop_unreadable_state(self.0.caller()?, &key.name).await,
            None => Ok(()),
        }
    }
}
