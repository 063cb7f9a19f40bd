//! A sandbox for the program, in which the system does not say whose a socket is.

#![allow(unsafe_code, reason = "a filter of system calls is installed between fork and exec")]

use std::{io, mem::offset_of, os::unix::process::CommandExt as _, process::Command};

use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_K, BPF_LD, BPF_RET, BPF_W, c_ulong, seccomp_data, sock_filter, sock_fprog};

/// Makes each socket of netlink fail with this error, in the program and in its children (`seccomp(2)`).
pub(crate) fn failing_lookup(command: &mut Command, error: i32) -> &mut Command {
    let low_half = if cfg!(target_endian = "big") { 4 } else { 0 };
    let mut filter = [
        load(offset_of!(seccomp_data, nr)),
        skip_unless(libc::SYS_socket as u32, 3),
        load(offset_of!(seccomp_data, args) + low_half),
        skip_unless(libc::AF_NETLINK as u32, 1),
        answer(libc::SECCOMP_RET_ERRNO | error as u32),
        answer(libc::SECCOMP_RET_ALLOW),
    ];
    let install = move || {
        let program = sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
        let [off, on]: [c_ulong; 2] = [0, 1];
        // SAFETY: the system reads `program` and its instructions, which outlive the call.
        let is_installed = unsafe {
            libc::prctl(libc::PR_SET_NO_NEW_PRIVS, on, off, off, off) == 0
                && libc::prctl(libc::PR_SET_SECCOMP, c_ulong::from(libc::SECCOMP_MODE_FILTER), &raw const program) == 0
        };
        if is_installed { Ok(()) } else { Err(io::Error::last_os_error()) }
    };
    // SAFETY: `install` makes only system calls, and neither allocates nor locks.
    unsafe { command.pre_exec(install) }
}

fn load(offset: usize) -> sock_filter {
    sock_filter { code: (BPF_LD | BPF_W | BPF_ABS) as u16, jt: 0, jf: 0, k: offset as u32 }
}

fn skip_unless(value: u32, instructions: u8) -> sock_filter {
    sock_filter { code: (BPF_JMP | BPF_JEQ | BPF_K) as u16, jt: 0, jf: instructions, k: value }
}

fn answer(action: u32) -> sock_filter {
    sock_filter { code: (BPF_RET | BPF_K) as u16, jt: 0, jf: 0, k: action }
}
