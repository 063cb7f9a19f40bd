//! [`Labels`]: what a recording calls the actors that have no names.
//!
//! The service of such an actor is `@` and a random id. Its label is its type and a number, such as `Room#2` for the second room of the run.

use std::collections::BTreeMap;

/// The labels of the unnamed actors of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Labels {
    by_service: BTreeMap<String, String>,
    /// How many actors of each type have a label.
    counts: BTreeMap<String, usize>,
}

impl Labels {
    /// Labels a service. `address_type` is the full name of the type of its actor's address.
    pub(crate) fn add(&mut self, service: &str, address_type: &str) {
        let actor = actor_type(address_type);
        let count = self.counts.entry(actor.clone()).or_default();
        *count += 1;
        self.by_service.insert(service.to_owned(), format!("{actor}#{count}"));
    }

    /// Returns a text with labels in place of the services that it mentions.
    pub(crate) fn apply(&self, text: &str) -> String {
        // all ids have the same length
        let length = self.by_service.keys().next().map_or(0, String::len);
        let mut labelled = String::new();
        let mut copied = 0;
        for (start, _) in text.match_indices('@') {
            if let Some(label) = text.get(start..start + length).and_then(|service| self.by_service.get(service)) {
                labelled += &text[copied..start];
                labelled += label;
                copied = start + length;
            }
        }
        labelled + &text[copied..]
    }
}

/// Returns the type of an actor without its modules. A `Recipient` does not know its actor, so its own type is returned.
fn actor_type(address_type: &str) -> String {
    let paths = address_type.split_inclusive(|one: char| !one.is_alphanumeric() && !"_:{}".contains(one));
    let short: String = paths.filter_map(|path| path.rsplit("::").next()).collect();
    let strong = short.trim_prefix("Weak");
    strong.strip_prefix("Addr<").and_then(|rest| rest.strip_suffix('>')).unwrap_or(strong).to_owned()
}

#[test]
fn known_services_get_their_types_and_other_text_stays() {
    let mut labels = Labels::default();
    labels.add("@a1", "actix::address::Addr<game::Room>");
    labels.add("@a2", "actix::address::WeakAddr<game::main::{{closure}}::Room>");
    labels.add("@a3", "actix::address::Addr<game::Pool<(u8, alloc::string::String)>>");
    labels.add("@a4", "actix::address::WeakRecipient<game::Done>");
    assert_eq!(labels.apply("@a2.join @a1@a3 @a4"), "Room#2.join Room#1Pool<(u8, String)>#1 Recipient<Done>#1");
    assert_eq!(labels.apply("till@shop @a5 @aé @"), "till@shop @a5 @aé @");
}
