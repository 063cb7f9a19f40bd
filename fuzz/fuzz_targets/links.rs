//! The batches of links, and the messages in them.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| chinwag_fuzz::links(bytes));
