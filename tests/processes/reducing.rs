//! `chinwag call --reduce`, directly and down a tree.

use crate::support::{
    needs::has_loopback_range,
    process::{Process, run, text},
};

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_answers_of_a_group_become_one_value_and_the_missing_members_are_named() {
    let nodes = [(); 3].map(|()| Process::start(&["--port", "0"]));
    let living = nodes.each_ref().map(|process| process.node.to_string());
    // 600 refused connections can take an unoptimized node on a busy machine longer than the default deadline
    let call =
        |arguments: &[&str]| run(&[&["call"], arguments, &["--connect", &living[0], "--timeout", "60s"]].concat());
    for dead in [0, 600] {
        if dead > 0 && !has_loopback_range() {
            continue;
        }
        let member = |ip: String, port: u16| serde_json::json!({"ip": ip, "port": port});
        let made_up = (0..dead).map(|number| member(format!("127.9.{}.{}", number / 200, number % 200 + 1), 9));
        let members = nodes.iter().map(|process| member("127.0.0.1".to_owned(), process.node.port())).chain(made_up);
        let (group, members) = (format!("town{dead}"), serde_json::Value::from_iter(members).to_string());
        assert!(call(&["local", "groups", "put", &group, &members]).status.success());

        let counted = call(&[&group, "status", "get", "ip", "--reduce", "count"]);
        assert_eq!(text(&counted.stdout).trim(), "3 \"127.0.0.1\"", "{}", text(&counted.stderr));
        assert_eq!((counted.status.success(), text(&counted.stderr).lines().count()), (dead == 0, dead));
        let highest = nodes.iter().map(|process| process.node.port()).max().unwrap();
        assert_eq!(
            text(&call(&[&group, "status", "get", "port", "--reduce", "max"]).stdout).trim(),
            highest.to_string()
        );
    }
    assert_eq!(call(&["town0", "status", "stop", "--reduce", "count"]).status.code(), Some(2));
    assert!(text(&call(&["town0", "status", "get", "ip", "--reduce", "sum"]).stderr).contains("expected a number"));
}
