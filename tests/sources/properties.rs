//! Property tests draw the same inputs on every run, and write nothing into the checkout.

use std::{fs, path::Path};

/// Counts the blocks of property tests below a folder, and checks that each begins with the common settings.
fn count_seeded_blocks(folder: &Path) -> usize {
    let mut blocks = 0;
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            blocks += count_seeded_blocks(&path);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            for block in fs::read_to_string(&path).unwrap().split("proptest! {").skip(1) {
                let is_seeded = block.trim_start().starts_with("#![proptest_config(crate::properties::seeded(");
                assert!(is_seeded, "a property test in {} draws other inputs on each run", path.display());
                blocks += 1;
            }
        }
    }
    blocks
}

#[test]
fn each_property_test_is_seeded() {
    assert!(count_seeded_blocks(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../protocol")) > 20);
}
