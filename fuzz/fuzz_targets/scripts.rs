//! The sources of functions and of lines at a prompt.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    if let Ok(source) = std::str::from_utf8(bytes) {
        chinwag_scripts::scan(source);
    }
});
