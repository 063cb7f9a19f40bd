//! The errors of shipped calls that more than one file returns.

use chinwag_actors::scripts::ScriptSettings;
use chinwag_protocol::call::{CallError, ErrorKind};

/// The function exceeded a limit and was stopped.
pub(super) fn limit_exceeded(why: impl Into<String>) -> CallError {
    CallError::limit_exceeded(why)
}

/// The person at the prompt stopped the code.
pub(super) fn interrupted() -> CallError {
    CallError::other("the script was interrupted")
}

/// The function needed an allocation that exceeds the memory of all shipped functions together.
pub(super) fn out_of_memory(settings: &ScriptSettings) -> CallError {
    let limit = match settings.memory {
        bytes if bytes < 1 << 20 => format!("{bytes} bytes"),
        bytes => format!("{} MiB", bytes >> 20),
    };
    limit_exceeded(format!(
        "the function ran out of memory: all shipped functions of this node together may hold {limit}"
    ))
}

/// The engine was replaced, because of another call.
pub(super) fn engine_restarted() -> CallError {
    let message = "the script engine was replaced, because another function made it fail; what shipped code kept in \
                   globalThis, in its variables and with createRPC is gone; calls work again";
    CallError::new(ErrorKind::Other("EngineRestarted".to_owned()), message)
}

/// The engine ended while it ran the call.
pub(super) fn engine_ended() -> CallError {
    CallError::new(ErrorKind::Crashed, "the script engine ended while it ran the function, and is replaced")
}
