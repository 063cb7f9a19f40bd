//! Whether a node may join through this one, and the errors that say why not.

use std::time::Duration;

use crate::{
    call::{CallError, ErrorCode, ErrorKind},
    identity::{Nid, NodeAddr},
    life::LIFE_AHEAD,
    swim::{Relation, Statement, Swim},
    value::Value,
};

/// The name of the error for a node of another cluster.
pub const STRANGER: &str = "Stranger";

/// The node through which another one wants to join.
#[derive(Clone, Copy, Debug)]
pub struct Host<'a> {
    /// Its address.
    pub node: &'a NodeAddr,
    /// The name of its cluster.
    pub cluster: &'a str,
    /// The life in which its process has started.
    pub started: u64,
    /// Its members.
    pub swim: &'a Swim<Nid>,
}

/// Checks whether a newcomer may join. `stated` is what it says of itself, `name` is the name of its cluster, and `merges` says
/// whether it asks for a merge.
///
/// # Errors
/// The refusal to send to the newcomer.
pub fn check_newcomer(
    host: Host<'_>,
    now: Duration,
    newcomer: &NodeAddr,
    (stated, name): (&Statement, &str),
    merges: bool,
) -> Result<(), CallError> {
    let Host { node: me, cluster, started, swim } = host;
    let unreachable = |why: String| CallError::new(ErrorKind::Unreachable, why);
    if name != cluster {
        return Err(other_name(me, cluster, name));
    }
    if newcomer.is_same_node(me) {
        // the life lets the newcomer tell whether it has reached itself or another process that states the same address
        let life = Value::Object([("life", started as f64)].into_iter().collect());
        return Err(unreachable(format!("{newcomer} is this node itself")).caused_by(life));
    }
    if swim.has_left() {
        return Err(unreachable(format!("{me} has left its cluster; join through another member")));
    }
    // A node that returns to its own cluster finds this one at the address of a former member.
    if swim.relation(stated, merges) == Relation::Stranger {
        return Err(other_cluster(me));
    }
    let limits = swim.life_limits(now);
    let known = swim.incarnation_of(&newcomer.key());
    // A member that had to contradict others has a later life, and may be restarted and join again.
    let latest = if known.is_some_and(|known| known.life > limits.claimed) { limits.stated } else { limits.claimed };
    if stated.incarnation.life > latest {
        let seconds = stated.incarnation.life.saturating_sub(limits.claimed) / 1_000 + LIFE_AHEAD.as_secs();
        let why = format!("the clock of {newcomer} is {seconds} s ahead of this node's; at most an hour is accepted");
        return Err(CallError::new(ErrorKind::BadArgument, why).with_code(ErrorCode::ClockAhead));
    }
    if known.is_none() && swim.is_full() {
        let members = swim.present();
        return Err(CallError::over_limit(format!(
            "{me} has {members} other members, and takes no more (--max-members)"
        )));
    }
    Ok(())
}

fn stranger(why: String) -> CallError {
    CallError::new(ErrorKind::Other(STRANGER.to_owned()), why)
}

/// Returns the error for a node whose cluster has another name than that of `me`.
pub fn other_name(me: &NodeAddr, own: &str, name: &str) -> CallError {
    stranger(format!("{me} is in the cluster {own:?}, not {name:?}")).with_code(ErrorCode::OtherClusterName)
}

/// Returns the error for a node whose cluster has another id than that of `me`.
pub fn other_cluster(me: &NodeAddr) -> CallError {
    stranger(format!("{me} belongs to another cluster, and no merge was requested; --join or groups.put requests one"))
}

/// Returns the error for a newcomer that does not answer at the address that it states.
pub fn failed_call_back(newcomer: &NodeAddr, why: &CallError) -> CallError {
    let message = if why.has_code(ErrorCode::OtherUser) || why.has_code(ErrorCode::Forwarded) {
        format!("the node through which {newcomer} joins cannot call it back: {why}")
    } else if why.kind == ErrorKind::Unauthorized && !why.has_code(ErrorCode::OtherVersion) {
        format!(
            "{newcomer} refuses the call of the node through which it joins ({why}); all nodes of a cluster need the same secret"
        )
    } else {
        format!(
            "no node answers at {newcomer}, the address that this node states ({why}); \
             --advertise must name an address that other nodes reach"
        )
    };
    CallError::new(ErrorKind::Unreachable, message).with_code(ErrorCode::NoCallBack)
}
