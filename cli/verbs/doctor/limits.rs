//! Findings about members that are close to a limit.

use chinwag::{Value, actors::load::Fill, protocol::value::Object};

use super::findings::Findings;
use crate::output::listing::is_limit;

/// The share of a limit from which on it is reported.
const REPORTED_SHARE: f64 = 0.9;

/// Examines the load of each member.
pub(super) fn examine(members: &[(String, Value)], findings: &mut Findings) {
    let before = findings.0.len();
    for (sid, load) in members {
        for (name, fill) in load.as_object().into_iter().flat_map(Object::iter) {
            let Ok(Fill { held, most }) = fill.clone().deserialize() else { continue };
            if name == "data.failing" && held > 0 {
                let what = format!("the disk does not take the state of {sid}");
                findings.wrong(what, "Look at its log, and at the disk of --data-dir.");
            } else if most > 1 && held as f64 >= REPORTED_SHARE * most as f64 && is_limit(fill) {
                findings.wrong(format!("{name} is at {held} of {most} on {sid}"), remedy(name));
            }
        }
    }
    if findings.0.len() == before {
        findings.well("the members that answer are far from all of their limits");
    }
}

/// Returns what helps against a limit. More nodes help only against some, because every member holds what its groups share.
fn remedy(limit: &str) -> &'static str {
    match limit {
        "calls" | "postCalls" => "Raise --max-calls, or spread the clients over more nodes.",
        "relayedCalls" => "Raise --max-relayed-calls, or spread the calls on groups over more nodes.",
        "peer.calls" | "peer.waitingCalls" => {
            "A peer answers slowly; `chinwag top` shows which. --max-calls-to-a-peer and --max-waiting-calls let more calls wait."
        }
        "http.connections" | "http.streams" => {
            "Raise --max-connections and the limit on open files, or spread the clients over more nodes."
        }
        "http.slowBytes" | "http.peerBytes" | "groupArgumentBytes" | "groupAnswerBytes" => {
            "Many large messages are under way. Send smaller ones, or fewer at a time."
        }
        "values.heldBytes" => {
            "Remove keys or counters, or divide the maps among several groups; `chinwag map ls GROUP` shows their sizes. Every member holds all of them, so more nodes do not help."
        }
        "values.totalBytes" => "Remove keys, raise --max-values on all members, or let fewer groups share a node.",
        "topics.ownBytes" | "topics.totalOwnBytes" => {
            "Track smaller states, or spread the subscribers over more nodes."
        }
        "topics.memberBytes" | "facts.memberBytes" => {
            "The other members state too much. Let them state less; more nodes do not help."
        }
        "topics.queuedBytes" => "Subscribers are behind. Make them faster, or spread them over more nodes.",
        "facts.ownBytes" => "Give the node fewer or shorter tags and offers.",
        "scriptBytes" => "Remove services and timers that shipped code has left, or raise --script-memory.",
        "services" | "serviceBytes" => "Remove services with `chinwag routes rem`. --max-services raises their memory.",
        "callbacks" => "Functions that were lent to other nodes stay. Lend one function and use it again.",
        "addresses" => {
            "An address stays until its actor stops. Call `address_of` once for each actor, and clone the address."
        }
        "monitors" => "Further monitors of its actors ask once a second. Monitor each actor from fewer nodes.",
        "membership.members" => "Raise --max-members on all nodes. Newcomers are refused at the limit.",
        "children" => "Stop nodes that it has spawned, or raise --children.",
        "groups" | "groupMembers" | "groupOptionBytes" => {
            "Delete groups that are not needed; `chinwag groups ls` lists them."
        }
        "store.values" | "store.fileBytes" => "Delete values of the store, or spread them over more nodes.",
        "timerBytes" => "End timers, subscriptions and entries that are not needed.",
        "postedBytes" => "Its actors send faster than their receivers take. Await `tell` in place of `do_send`.",
        "gossip.unroutedBytes" => "Rumors wait for a service that the node lacks. Its log names the service.",
        "gossip.performing" => "Its handlers of rumors are slow. Make them faster, or raise --max-gossip.",
        _ if limit.starts_with("keys.") => "Add hosts of that name, set `idle_after`, or raise `max_instances`.",
        _ if limit.starts_with("entities.") => {
            "Add hosts of that kind, or look for a slow store, handler or subscriber."
        }
        _ if limit.starts_with("gossip.") => {
            "Rumors come faster than members perform them. Send fewer or smaller ones. Every member gets all of them, so more nodes do not help."
        }
        _ => "The operating guide says under \"Limits\" what each limit means.",
    }
}
