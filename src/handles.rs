//! Which handles a child process inherits on Windows.

#![allow(unsafe_code, reason = "the standard library cannot change the flags of a handle")]

use std::{io, os::windows::io::AsRawHandle as _};

use windows_sys::Win32::Foundation::{HANDLE_FLAG_INHERIT, SetHandleInformation};

/// Keeps the standard streams of this process from children that have other ones.
///
/// A child gets every inheritable handle. A spawned node that outlives this process would so keep the pipe of `chinwag run FILE | more`
/// open. `Stdio::inherit` still works afterwards, because it passes a duplicate.
pub(crate) fn withhold_standard_streams() {
    for handle in [io::stdin().as_raw_handle(), io::stdout().as_raw_handle(), io::stderr().as_raw_handle()] {
        // SAFETY: the call touches no memory of this process, and fails for a stream without a handle
        unsafe { SetHandleInformation(handle, HANDLE_FLAG_INHERIT, 0) };
    }
}
