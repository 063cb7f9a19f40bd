//! What a node reads before it knows its caller.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| assert!(!chinwag::tools::is_stranger_admitted(bytes)));
