//! The example `shop` as real processes: one shop for its customers, also when a process dies.

#[path = "../../examples/shop/main.rs"]
#[allow(dead_code)]
mod example;

use std::{
    cell::RefCell,
    collections::BTreeSet,
    net::{SocketAddr, TcpStream},
    path::Path,
    process::{Command, Stdio},
};

use chinwag::NodeAddr;

use crate::{
    documents::unindented,
    support::{folder::Folder, free, process::OwnedChild, raw, until, wait_for},
    verbs::typed,
};

/// The environment variable that holds the arguments of a process of the shop.
const SHOP: &str = "CHINWAG_TEST_SHOP";

/// The program of the example. The tests start this program again to run it, because Cargo does not build examples for them.
#[test]
#[ignore = "a process of the shop, which the other tests start"]
fn process() {
    if let Ok(arguments) = std::env::var(SHOP) {
        let arguments: Vec<String> = arguments.split(' ').map(str::to_owned).collect();
        example::run(&arguments[0], &arguments[1], &arguments[2..]).unwrap();
    }
}

/// A process of the shop, killed when dropped.
struct Shop {
    child: OwnedChild,
    at: SocketAddr,
}

impl Shop {
    /// Starts a process, and waits until it is ready.
    async fn start(at: &NodeAddr, city: &str, seeds: [&NodeAddr; 2], store: &str) -> Shop {
        let seeds = seeds.map(NodeAddr::to_string).join(" ");
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", "shop::process", "--ignored"]).env(SHOP, format!("{at} {city} {seeds}"));
        let child = command.env("SHOP_STORE", store).stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap();
        let process = Shop { child: child.into(), at: at.to_string().parse().unwrap() };
        until("it is ready", async || {
            TcpStream::connect(process.at).is_ok() && process.ask("GET", "/readyz", "").await.0 == 200
        })
        .await;
        process
    }

    /// Sends a request. Returns the status and the body of the response.
    async fn ask(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let (at, length) = (self.at, body.len());
        let head = format!("{method} {path} HTTP/1.1\r\nHost: shop\r\nContent-Type: application/json\r\n");
        let request = format!("{head}Content-Length: {length}\r\nConnection: close\r\n\r\n{body}");
        let answer = tokio::task::spawn_blocking(move || raw(at, request.as_bytes())).await.unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_else(|| panic!("no response: {answer:?}"));
        (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
    }

    /// Asks for the number of an invoice, until there is an actor that has one.
    async fn invoice(&self) -> String {
        let number = RefCell::new(String::new());
        until("there is a number", async || {
            let (status, answer) = self.ask("POST", "/invoices", "").await;
            number.replace(answer);
            status == 200
        })
        .await;
        number.into_inner()
    }

    async fn until_stock(&self, total: u32) {
        let expected = (200, format!(r#"{{"total":{total},"unanswered":{{}}}}"#));
        until("the stock is as expected", async || self.ask("GET", "/stock/nut", "").await == expected).await;
    }
}

#[test]
fn the_guide_quotes_the_example_as_it_is() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let read = |file: &str| unindented(&std::fs::read_to_string(root.join(file)).unwrap());
    let files = ["main", "api", "inventory", "carts", "invoices"].map(|name| read(&format!("examples/shop/{name}.rs")));
    let guide = read("docs/guide.md");
    let quotes: Vec<&str> =
        guide.split("```rust,ignore\n").skip(1).map(|rest| rest.split("```").next().unwrap()).collect();
    assert!(quotes.len() >= 5, "{} quotes", quotes.len());
    for quote in quotes {
        assert!(files.iter().any(|file| file.contains(quote)), "the example lacks:\n{quote}");
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn two_processes_are_one_shop_and_one_goes_on_when_the_other_dies() {
    let (in_bern, in_basel, folder) = (free(), free(), Folder::new("shop"));
    let store = format!("sqlite:{}/shop.db", folder.path());
    let seeds = [&in_bern, &in_basel];
    let mut bern = Shop::start(&in_bern, "bern", seeds, &store).await;
    let mut basel = Shop::start(&in_basel, "basel", seeds, &store).await;
    bern.until_stock(20).await;
    basel.until_stock(20).await;

    // each serves orders from the other's warehouse
    let order = |count: u32, city: &str| format!(r#"{{"item": "nut", "count": {count}, "city": "{city}"}}"#);
    assert_eq!(basel.ask("POST", "/orders", &order(2, "bern")).await, (200, "8".into()));
    assert_eq!(bern.ask("POST", "/orders", &order(1, "bern")).await, (200, "7".into()));
    assert_eq!(basel.ask("POST", "/orders", &order(8, "bern")).await, (409, r#"{"left":7}"#.into()));
    bern.until_stock(17).await;

    // a customer has one cart, whichever process gets the requests
    for customer in ["ada", "ben", "cleo", "dan"] {
        let path = format!("/carts/{customer}");
        assert_eq!(bern.ask("POST", &path, "nut").await, (200, r#"["nut"]"#.into()));
        assert_eq!(basel.ask("POST", &path, "bolt").await, (200, r#"["nut","bolt"]"#.into()));
    }

    // one actor numbers the invoices of both
    let mut invoices = vec![bern.invoice().await, basel.invoice().await, bern.invoice().await];

    // a process that is killed takes its stock with it, and no cart
    bern.child.kill().unwrap();
    bern.child.wait().unwrap();
    basel.until_stock(10).await;
    let (status, why) = basel.ask("POST", "/orders", &order(1, "bern")).await;
    assert!(status == 503 && why.contains("inventory"), "{status} {why}");
    assert_eq!(basel.ask("POST", "/orders", r#"{"item": "nut", "count": 1}"#).await, (200, "9".into()));
    for customer in ["ada", "ben", "cleo", "dan"] {
        let (status, cart) = basel.ask("POST", &format!("/carts/{customer}"), "screw").await;
        assert_eq!((status, &*cart), (200, r#"["nut","bolt","screw"]"#));
    }

    // the numbers go on, whichever process had the actor
    invoices.push(basel.invoice().await);
    // it joins again at the same address, with a new stock
    #[allow(unused_mut, reason = "only Unix has the last step")]
    let mut bern = Shop::start(&in_bern, "bern", seeds, &store).await;
    bern.until_stock(19).await;
    basel.until_stock(19).await;
    invoices.extend([bern.invoice().await, basel.invoice().await]);
    let distinct: BTreeSet<&String> = invoices.iter().collect();
    assert_eq!(distinct.len(), invoices.len(), "{invoices:?}");

    #[cfg(unix)]
    crate::axum::drains_at_sigterm(&mut bern.child, &in_bern, &in_basel);

    // the command ends the node without a signal, and the server with it
    let drained = typed(&format!("drain --connect {in_basel}"), 200);
    assert_eq!(drained.code, Some(0), "{}", drained.err);
    assert!(wait_for(|| basel.child.try_wait().unwrap().ok_or("it still runs".to_owned())).success());
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn the_server_of_the_guide_does_not_speak_http_2() {
    let (at, folder) = (free(), Folder::new("h2"));
    let shop = Shop::start(&at, "bern", [&at, &at], &format!("sqlite:{}/shop.db", folder.path())).await;
    let answer = tokio::task::spawn_blocking(move || raw(shop.at, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 400"), "{answer:?}");
}
