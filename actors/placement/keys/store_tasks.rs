//! What a host does for the store of its keys beside their instances: it finds due alarms, and answers operators.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use chinwag_protocol::{
    identity::Gid,
    keys::{DELETE_METHOD, KeyName, STORE_METHODS, store_offer_of},
    sync::Mutex,
    value::{Text, Value},
};

use super::{locating::stop_deleted, saving::SaveFigures, store::KeyStore};
use crate::{
    offer::{definition::AnyOffer, method::Incoming},
    wiring::{caller::Caller, node_wiring::NodeWiring},
};

/// How often a host asks for due alarms.
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);

/// The most sweeps between two starts of a key whose alarm stays due, as when its hook panics. A guess: five seconds.
const MAX_SKIPPED: u32 = 20;

/// Passes each key whose alarm is due to `wake`, again and again until its instance has cleared the alarm.
pub(super) async fn find_alarms(store: &dyn KeyStore, figures: &Mutex<SaveFigures>, wake: impl Fn(Text)) -> ! {
    // for how many sweeps in a row each key has been due
    let mut sweeps = BTreeMap::<String, u32>::new();
    loop {
        let due = store.due().await;
        figures.lock().outage = due.as_ref().err().cloned();
        let count = |key| (sweeps.get(&key).map_or(1, |count| count.wrapping_add(1)), key);
        sweeps = due.unwrap_or_default().into_iter().map(count).map(|(count, key)| (key, count)).collect();
        for (key, count) in &sweeps {
            if count.is_power_of_two() || count.is_multiple_of(MAX_SKIPPED) {
                wake(key.as_str().into());
            }
        }
        tokio::time::sleep(SWEEP_INTERVAL).await;
    }
}

/// Returns the offer by which a host answers operators.
pub(super) fn operators_offer(wiring: &Arc<NodeWiring>, gid: &Gid, name: &Text, store: Arc<dyn KeyStore>) -> AnyOffer {
    let node = Arc::downgrade(wiring);
    let of_keys = KeyName { gid: gid.clone(), name: name.clone(), key: Text::default() };
    let answer = move |Incoming { method, message, .. }: Incoming| {
        let store = store.clone();
        let node = node.clone();
        let key = message.get("key").and_then(Value::as_str).unwrap_or_default().into();
        let name = KeyName { key, ..of_keys.clone() };
        async move {
            let answer = store.answer(&method, message).await?;
            if let Some(wiring) = node.upgrade().filter(|_| method == DELETE_METHOD) {
                stop_deleted(&Caller::new(wiring), &name).await?;
            }
            Ok(answer)
        }
    };
    AnyOffer::from_fn(store_offer_of(name), STORE_METHODS, answer).only_in(gid.clone())
}
