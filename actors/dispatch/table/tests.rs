//! The bounds of the route table.

use super::*;
use crate::request::Response;

use std::time::Duration;

/// A table with the node's own names and those of the group `all`, which are none.
fn open(limits: ServiceLimits) -> Table {
    let mut table = Table::new(Directory::new(false), limits);
    table.open_group(&Gid::local());
    table.open_group(&Gid::all());
    table
}

fn null_callback() -> Rc<dyn Invoke> {
    Rc::new(|_| Response::Now(Ok(Value::Null.into())))
}

#[actix::test]
async fn removed_and_expired_callbacks_leave_nothing_behind() {
    let mut table = Table::new(Directory::new(false), (&Settings::default()).into());
    let now = Instant::now();
    let second = Duration::from_secs(1);
    for number in 0..3 * MAX_CALLBACKS {
        let name = number.to_string();
        table.add_callback(&name, null_callback(), Some(now + second)).unwrap();
        assert!(table.remove(&name).is_some());
    }
    assert_eq!(table.expiries, Expiries::default());
    assert_eq!(table.expire_callbacks(now), None);

    table.add_callback("first", null_callback(), Some(now + second)).unwrap();
    table.add_callback("second", null_callback(), Some(now + 2 * second)).unwrap();
    table.add_callback("always", null_callback(), None).unwrap();
    assert_eq!(table.expire_callbacks(now + second), Some(now + 2 * second));
    assert_eq!(table.callbacks, 2);
    assert_eq!(table.expire_callbacks(now + 2 * second), None);
    assert_eq!(table.callbacks, 1);
    assert!(table.find(&Gid::local(), "always").is_ok());
}

#[actix::test]
async fn a_full_table_still_accepts_a_service_under_a_name_in_use() {
    let mut table = open((&Settings::default()).into());
    let service = service(0);
    let put =
        |table: &mut Table, gid: &Gid, name: &str| table.put(gid, name, service.clone(), null_callback(), Vec::new());
    let group = Gid::all();
    for number in 0..MAX_SERVICES {
        let gid = if number % 2 == 0 { Gid::local() } else { group.clone() };
        put(&mut table, &gid, &number.to_string()).unwrap();
    }
    for gid in [Gid::local(), group.clone()] {
        assert_eq!(put(&mut table, &gid, "more").unwrap_err().kind, ErrorKind::Busy);
    }
    put(&mut table, &Gid::local(), "0").unwrap();
    table.remove("0");
    put(&mut table, &group, "more").unwrap();
    // the services of a group end with it
    table.remove_group(&group);
    assert_eq!((table.service_count(), table.group_services), (MAX_SERVICES / 2 - 1, 0));
    assert_eq!(put(&mut table, &group, "more").unwrap_err().kind, ErrorKind::UnknownGroup);
}

/// A service that takes about this many bytes.
fn service(bytes: usize) -> Rc<ShippedService> {
    Rc::new(ShippedService::new(Value::Object([("text", "x".repeat(bytes))].into_iter().collect())))
}

#[actix::test]
async fn services_are_held_up_to_a_number_of_bytes_each_and_together() {
    let limits = ServiceLimits { each: 10_000, total: 30_000 };
    let mut table = open(limits);
    let refused = table.put(&Gid::local(), "large", service(10_000), null_callback(), Vec::new()).unwrap_err();
    assert_eq!(refused.kind, ErrorKind::BadArgument);
    let bytes = memory_bytes("large", service(10_000).object(), &[]);
    assert!(refused.message.contains(&bytes.to_string()) && refused.message.contains("10000"), "{refused}");
    assert_eq!(table.service_bytes, 0);
    // exactly as much as one service may take, and a byte more
    let most = 10_000 - (bytes - 10_000);
    assert!(table.put(&Gid::local(), "large", service(most + 1), null_callback(), Vec::new()).is_err());
    for name in ["first", "again", "third"] {
        table.put(&Gid::local(), name, service(most), null_callback(), Vec::new()).unwrap();
    }
    assert_eq!(table.service_bytes, 30_000);
    let refused = table.put(&Gid::local(), "fourth", service(1), null_callback(), Vec::new()).unwrap_err();
    assert_eq!(refused.kind, ErrorKind::Busy);
    assert!(refused.message.contains("keeps 30000 of 30000 bytes"), "{refused}");

    // what a replaced or a removed service took is free
    table.put(&Gid::local(), "again", service(most), null_callback(), Vec::new()).unwrap();
    assert_eq!(table.service_bytes, 30_000);
    table.remove("first");
    table.put(&Gid::local(), "fourth", service(1), null_callback(), vec!["a method".into()]).unwrap();
    assert!(table.service_bytes > 20_000);
    for name in ["again", "third", "fourth"] {
        table.remove(name);
    }
    assert_eq!(table.service_bytes, 0);
    assert_eq!(table.load()[1].1, Fill::new(0, 30_000));
}

#[actix::test]
async fn a_callback_past_the_limit_is_refused() {
    let mut table = open((&Settings::default()).into());
    let mut add = |name: usize| table.add_callback(&name.to_string(), null_callback(), None);
    (0..MAX_CALLBACKS).for_each(|name| add(name).unwrap());
    assert_eq!(add(MAX_CALLBACKS).unwrap_err().kind, ErrorKind::Busy);
}
