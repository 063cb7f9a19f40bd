//! Reads the arguments of `groups`, and the options that other nodes pass on.

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Rights},
    group::{Group, GroupConfig},
    identity::{Gid, NodeAddr},
    roster::{Edit, NodeSet},
    value::Value,
};

use crate::{
    dispatch::rights::is_code, local::gossip::GossipOptions, request::stub, runtime::errors::unknown_method,
    scripts::keep,
};

/// Reads the edit that a method and its arguments stand for.
pub(crate) fn read_edit(method: &str, arguments: &[Value]) -> Result<Edit, CallError> {
    let argument = |index: usize| arguments.get(index).unwrap_or(&Value::Undefined);
    match method {
        "put" | "take" => {
            let rejected =
                |position, name| move |why: CallError| CallError::argument("groups.put", position, name, why);
            let mut config = GroupConfig::from_value(argument(0)).map_err(rejected(1, "gid"))?;
            keep_functions(&mut config);
            GossipOptions::read(&config).map_err(rejected(1, "gid"))?;
            let set = match argument(1) {
                Value::String(text) if method == "take" => NodeSet::Text(text.clone()),
                set => NodeSet::Nodes(Group::from_value(set).map_err(rejected(2, "nodes"))?),
            };
            Ok(Edit::Put(config, set))
        }
        "add" | "enroll" => {
            let node =
                NodeAddr::from_value(argument(1)).map_err(|why| CallError::argument("groups.add", 2, "node", why))?;
            Ok(Edit::Add(read_gid("add", argument(0))?, node))
        }
        "rem" => Ok(Edit::Rem(read_gid("rem", argument(0))?, read_key(argument(1)))),
        "del" => Ok(Edit::Del(read_gid("del", argument(0))?)),
        other => Err(unknown_method("groups", other)),
    }
}

/// Like [`read_edit`], for the edit that this node applies for a caller with these rights.
pub(super) fn read_edit_by(rights: Rights, method: &str, arguments: &[Value]) -> Result<Edit, CallError> {
    let mut edit = read_edit(method, arguments)?;
    if let Edit::Put(config, _) = &mut edit {
        if let Some((option, _)) = config.options.iter().find(|(_, value)| exceeds(value, rights)) {
            let why = format!("the option {option:?} of {} makes a call that its caller may not make", config.gid);
            return Err(CallError::new(ErrorKind::Forbidden, why));
        }
        config.limit_to(rights);
    }
    Ok(edit)
}

/// Drops the options of a roster that its sender could not have put. Other members would take them for this node's word.
pub(super) fn limit_to_sender(config: &mut GroupConfig, rights: Rights) {
    for (option, _) in config.options.clone().iter().filter(|(_, value)| exceeds(value, rights)) {
        log::warn!(
            target: "chinwag::groups",
            "this node takes the group {} without its option {option:?}, which needs more rights than its caller has", config.gid
        );
        config.options.remove(option);
    }
    config.limit_to(rights);
}

/// Returns whether an option is code or a callback that needs more than these rights.
fn exceeds(option: &Value, rights: Rights) -> bool {
    if let Value::Function(function) = option
        && let Some(remote) = stub::remote(function)
    {
        return !rights.has(Call::new(remote.gid, remote.service, remote.method, Vec::new()).needs());
    }
    !rights.has(Rights::CODE) && is_code(option)
}

/// Reads the name of a group from a string, or from an object with a `gid`.
pub(super) fn read_gid(method: &str, argument: &Value) -> Result<Gid, CallError> {
    let config = GroupConfig::from_value(argument);
    Ok(config.map_err(|why| CallError::argument(&format!("groups.{method}"), 1, "gid", why))?.gid)
}

/// Returns the key that a value names, as in JavaScript. An object names none, even a node, and gets the empty key, which no
/// member has.
fn read_key(value: &Value) -> String {
    match value {
        Value::String(text) => text.to_string(),
        Value::Number(number) => number.to_string(),
        _ => String::new(),
    }
}

fn keep_functions(config: &mut GroupConfig) {
    for (_, option) in config.options.iter_mut() {
        if let Value::Function(function) = option {
            *function = keep(function);
        }
    }
}

/// Returns the options that this node uses of a group that another node passes on, which does not say who has put them.
pub(crate) fn usable_options(config: &GroupConfig, takes_code: bool) -> GroupConfig {
    let gid = &config.gid;
    let mut usable = config.clone();
    for (option, _) in config.options.iter().filter(|(_, value)| !takes_code && is_code(value)) {
        log::warn!(
            target: "chinwag::groups",
            "this node takes no code from other members and uses the group {gid} without its option {option:?}"
        );
        usable.options.remove(option);
    }
    if let Err(why) = GossipOptions::read(&usable) {
        log::warn!(target: "chinwag::groups", cause:% = why; "this node uses the group {gid} without its options: {why}");
        return GroupConfig::new(gid.clone());
    }
    keep_functions(&mut usable);
    usable
}
