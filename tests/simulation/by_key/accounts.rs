//! An actor that caches the accounts whose keys it gets, and loses no write when keys move.
//!
//! Two members can own a key for a moment, and a key can return to a member that still has an old copy. So the store decides each
//! write, and the cache only saves the read before it. An answer from the cache alone could be stale.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use actix::{Actor, Context, Handler, Message, ResponseFuture};
use serde::{Deserialize, Serialize};

use super::store::{Row, Store};

/// Adds to an account. The result is the new balance. If sending fails, the deposit may still have been made.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
pub(crate) struct Deposit {
    pub(crate) account: String,
    pub(crate) amount: u64,
}

pub(crate) struct Accounts {
    store: Store,
    /// Any entry can be evicted at any time.
    cache: Rc<RefCell<BTreeMap<String, Row>>>,
}

impl Accounts {
    pub(crate) fn new(store: Store) -> Accounts {
        Accounts { store, cache: Rc::default() }
    }
}

impl Actor for Accounts {
    type Context = Context<Accounts>;
}

impl Handler<Deposit> for Accounts {
    type Result = ResponseFuture<u64>;

    fn handle(&mut self, Deposit { account, amount }: Deposit, _: &mut Context<Accounts>) -> Self::Result {
        let (store, cache) = (self.store.clone(), self.cache.clone());
        Box::pin(async move {
            let mut cached = cache.borrow().get(&account).copied();
            loop {
                let old = match cached.take() {
                    Some(row) => row,
                    None => store.read(&account).await,
                };
                let new = Row { balance: old.balance + amount, version: old.version + 1 };
                if store.compare_and_set(&account, old.version, new).await {
                    cache.borrow_mut().insert(account, new);
                    return new.balance;
                }
                // another write came first, so the next round reads the account again
            }
        })
    }
}
