//! Explains to the caller of a function why one of its variables is missing.
//!
//! QuickJS tells this error from others by its text alone, and a function can also pass on the error of another one, whose variables
//! are elsewhere. So the errors in the replies that a function gets are not explained, nor is one whose text it has itself.

use std::collections::BTreeSet;

use chinwag_actors::scripts::Variables;
use chinwag_protocol::{
    call::{Answer, CallError, Reply},
    value::Function,
};

/// The most missing variables of other functions that are remembered for one call.
const MAX_MISSING_VARIABLES: usize = 16;

/// What is known about the variables of a function that runs.
#[derive(Debug)]
pub(super) struct MissingVariables {
    function: Function,
    variables: Variables,
    /// The variables that were missing in functions that it has called.
    of_others: BTreeSet<String>,
}

/// Returns the name of the variable, if one is missing.
fn missing(error: &CallError) -> Option<&str> {
    let name = error.message.strip_suffix(" is not defined")?;
    (error.kind.name() == "ReferenceError").then_some(name)
}

impl MissingVariables {
    pub(super) fn new(function: Function, variables: Variables) -> MissingVariables {
        MissingVariables { function, variables, of_others: BTreeSet::new() }
    }

    /// Notes the reply to a call that the function has made.
    pub(super) fn hear(&mut self, reply: &Reply) {
        let errors = match reply {
            Err(error) => vec![error],
            Ok(Answer::Group { errors, .. }) => errors.values().collect(),
            Ok(Answer::Value(_)) => return,
        };
        let names = errors.into_iter().filter_map(missing).map(str::to_owned);
        self.of_others.extend(names.take(MAX_MISSING_VARIABLES.saturating_sub(self.of_others.len())));
    }

    /// Returns the error with which the function failed, and what to do about it if a variable of its own is missing.
    pub(super) fn explain(&self, mut error: CallError) -> CallError {
        let Some(name) = missing(&error) else { return error };
        if self.of_others.contains(name) || self.function.source().contains(&error.message) {
            return error;
        }
        match self.variables {
            Variables::Kept => {}
            Variables::LeftBehind => {
                error.message = format!(
                    "{name} is not defined: the function travelled as text, without the variables around it. Pass {name} as \
                     an argument, keep it on globalThis where the function runs, or send createRPC of the function, which \
                     then runs where its variables are"
                );
            }
            Variables::Lost => {
                error.message = format!(
                    "{name} is not defined: the function lost its variables when the script engine was replaced. Hand the \
                     function over again"
                );
            }
        }
        error
    }
}

#[cfg(test)]
mod tests {
    use chinwag_protocol::{call::ErrorKind, identity::NodeAddr, value::Value};

    use super::*;

    fn undefined(name: &str) -> CallError {
        CallError::new(ErrorKind::Other("ReferenceError".to_owned()), format!("{name} is not defined"))
    }

    #[test]
    fn only_variables_of_the_function_itself_are_explained() {
        let of = |source: &str, variables| MissingVariables::new(Function::new(source), variables);
        let is_explained = |missing: &MissingVariables, name: &str| {
            missing.explain(undefined(name)).message != undefined(name).message
        };
        let mut relay = of("(cb) => distribution.local.counter.inc(cb)", Variables::LeftBehind);
        assert!(is_explained(&relay, "counter"));
        relay.hear(&Ok(Answer::Value(Value::Null)));
        relay.hear(&Err(undefined("counter")));
        assert!(!is_explained(&relay, "counter") && is_explained(&relay, "other"));
        let errors = [(NodeAddr::new("127.0.0.1", 1).sid(), undefined("other"))].into_iter().collect();
        relay.hear(&Ok(Answer::Group { errors, value: Value::Null }));
        assert!(!is_explained(&relay, "other"));
        assert!(!is_explained(
            &of("() => { throw new ReferenceError('x is not defined') }", Variables::LeftBehind),
            "x"
        ));
        assert!(
            is_explained(&of("() => x", Variables::Lost), "x") && !is_explained(&of("() => x", Variables::Kept), "x")
        );
    }
}
