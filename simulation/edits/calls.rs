//! Makes the edits of a scenario, and records their answers.

use chinwag_protocol::{
    call::{CallError, ErrorKind, Remote},
    group::{Group, GroupConfig},
    identity::{Gid, Sid},
    value::Value,
};

use super::{
    change::{Audience, GroupChange},
    chronicle::{Chronicle, EditCall, Occurrence, Receipt},
};
use crate::{Net, machine::runtime, network::address};

/// Calls `groups` through a node, if that is up.
pub(crate) fn edit(net: &Net, node: usize, on: Audience, group: &str, change: GroupChange) {
    let call = EditCall {
        group: group.to_owned(),
        node,
        on,
        change,
        is_spawn: false,
        ended: None,
        receipt: Receipt::default(),
    };
    record(net, call.clone(), call_groups(net.clone(), call));
}

/// Spawns a member through a node, if that is up. The member is a node without seeds that is down or runs alone.
pub(crate) fn spawn(net: &Net, node: usize, group: &str, member: usize) {
    if member < net.0.seeded || member == node {
        return;
    }
    let change = GroupChange::Add { member };
    let call = EditCall {
        group: group.to_owned(),
        node,
        on: Audience::Group,
        change,
        is_spawn: true,
        ended: None,
        receipt: Receipt::default(),
    };
    if net.is_up(node) && !net.lives(member) {
        net.restart(member);
    }
    let group = net.node(node).group(group);
    let child = net.node(member);
    record(net, call, async move {
        if group.members().await.is_err() || child.group("all").members().await?.len() > 1 {
            return Ok(Receipt { is_refused: true, ..Receipt::default() });
        }
        group.status().spawn(child.addr().clone()).await?;
        Ok(Receipt { confirmed: [node, member].into(), ..Receipt::default() })
    });
}

fn record(net: &Net, call: EditCall, calling: impl Future<Output = Result<Receipt, CallError>> + 'static) {
    if !net.is_up(call.node) {
        return;
    }
    let Some(task) = net.spawn_on(call.node, calling) else { return };
    net.0.network.event(format_args!("edit {} through {} on {:?}: {:?}", call.group, call.node, call.on, call.change));
    let place = net.state::<Chronicle>().add(net.now(), Occurrence::Edit(call));
    let lives = Vec::from_iter((0..net.len()).map(|node| net.life(node)));
    let net = net.clone();
    runtime::spawn(async move {
        let mut receipt = task.await.ok().and_then(Result::ok).unwrap_or_default();
        // an answer does not say which life has given it
        receipt.confirmed.retain(|node| net.life(*node) == lives[*node]);
        net.state::<Chronicle>().finish(place, net.now(), receipt);
    });
}

async fn call_groups(net: Net, call: EditCall) -> Result<Receipt, CallError> {
    let node = net.node(call.node);
    let gid = Gid::new(&call.group)?;
    let view = node.group(call.group.as_str()).members().await.unwrap_or_default();
    let name = Value::from(gid.as_str());
    let mut receipt = Receipt::default();
    let (method, arguments) = match &call.change {
        GroupChange::Put { members, array, subset } => {
            let config = match subset {
                Some(subset) => GroupConfig::new(gid.clone()).with("subset", f64::from(*subset)).to_value(),
                None => name,
            };
            let members = members.iter().map(|member| net.addr(*member));
            let set = if *array {
                Vec::from_iter(members.map(|member| member.to_value())).into()
            } else {
                Group::from_iter(members).to_value()
            };
            ("put", vec![config, set])
        }
        GroupChange::Add { member } => ("add", vec![name, net.addr(*member).to_value()]),
        GroupChange::Rem { member, by_key } => {
            let sid = net.addr(*member).sid();
            let key = view.sid_of(&net.addr(*member).nid()).filter(|key| *by_key && **key != sid);
            receipt.index = key.and_then(|key| key.as_str().parse().ok());
            ("rem", vec![name, key.unwrap_or(&sid).as_str().into()])
        }
        GroupChange::Del => ("del", vec![name]),
    };
    let reply = match call.on {
        Audience::Local => node.call(Gid::local(), "groups", method, arguments).await,
        Audience::Group => node.call(gid, "groups", method, arguments).await,
        Audience::All => node.call(Gid::all(), "groups", method, arguments).await,
        Audience::Command => node.call(Gid::all(), "groups", "change", [vec![method.into()], arguments].concat()).await,
        Audience::Relayed => {
            let remote = Remote::new("groups", method).on(net.addr(call.node));
            node.call(Gid::local(), "comm", "send", vec![Value::from(arguments), remote.to_value()]).await
        }
    };
    let node_of = |key: &Sid| match view.get(key.as_str()) {
        Some(member) => address::index(&member.node),
        None => (0..net.len()).find(|node| net.addr(*node).sid() == *key),
    };
    match reply {
        Ok(_) if call.on.is_private() => receipt.confirmed = [call.node].into(),
        Ok(answer) => {
            if let Value::Object(values) = answer.into_value() {
                // a command answers with null or an error for each member
                let done = values.iter().filter(|(_, value)| call.on != Audience::Command || value.is_nullish());
                receipt.confirmed = done.filter_map(|(key, _)| node_of(&key.parse().ok()?)).collect();
            }
        }
        Err(why) => receipt.is_refused = why.kind == ErrorKind::UnknownGroup,
    }
    Ok(receipt)
}
