//! The later milestones of the course: scripts ship `mem`, `store` and `mr` to nodes, and use them as the course's suites do.
#![cfg(feature = "scripts")]

use crate::support::process::{run, text};

/// What ships the services, and the suites that use them.
const SCRIPT: &str = concat!(include_str!("course/services.js"), include_str!("course/suites.js"));

/// How many tests the suites have. With each way to choose a hash function there are five for `mem`, five for `store` and one for
/// `mr`; one more is about a group that changes its function.
const TESTS: usize = 4 * (2 * 5 + 1) + 1;

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_suites_of_later_milestones_pass_on_three_nodes_with_each_hash_function() {
    let folder = std::env::temp_dir().join(format!("chinwag-course-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let (file, values) = (folder.join("suites.js"), folder.join("values"));
    std::fs::write(&file, SCRIPT).unwrap();
    for store in [&["--store", values.to_str().unwrap()][..], &[]] {
        let output = run(&[&["run", file.to_str().unwrap(), "--port", "0"], store].concat());
        let (shown, said) = (text(&output.stdout), text(&output.stderr));
        assert!(output.status.success(), "{store:?}: {shown}{said}");
        assert_eq!(shown.lines().filter(|line| line.starts_with("ok ")).count(), TESTS, "{store:?}: {shown}{said}");
    }
    std::fs::remove_dir_all(&folder).unwrap();
}
