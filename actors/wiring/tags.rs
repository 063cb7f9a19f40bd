//! Whether a call that asks for tags is meant for this node.

use std::fmt;

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::NodeAddr,
    value::Value,
};

use crate::{
    cluster::{facts::Facts, providers::has_tags},
    request::options::Options,
};

/// Checks that a call on an offered service is for this node, by the options that stand after the message.
///
/// # Errors
/// [`ErrorKind::BadArgument`] for options that are none, and [`ErrorKind::NoOffer`] if the call is for members with other tags.
pub(crate) fn check_tags(
    me: &NodeAddr,
    facts: &Facts,
    name: &dyn fmt::Display,
    options: Option<&Value>,
) -> Result<(), CallError> {
    if options.is_none() {
        return Ok(());
    }
    let Options { with, .. } = Options::read(&name.to_string(), options)?;
    if !facts.known().members.get(&me.key()).is_some_and(|own| has_tags(own, &with)) {
        let message = format!("{me} has other tags than {name} is called with");
        return Err(CallError::new(ErrorKind::NoOffer, message));
    }
    Ok(())
}
