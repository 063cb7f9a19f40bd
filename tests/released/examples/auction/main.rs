//! Live auctions on three processes and one SQLite file. Open two of their addresses, bid, and kill the third process.
//!
//! ```text
//! cargo run --example auction [-- FIRST_PORT]
//! ```
//!
//! The page calls its node directly, which only this machine may do. A public site would check its users in routes of its own.
#![allow(unreachable_pub, reason = "an application would export these types")]

mod auction;

use std::{env, error::Error, io, process, thread, time::Duration};

use actix_web::{App, HttpResponse, HttpServer, web};
use chinwag::{Node, tools::shutdown_signal};
use chinwag_entities::{BuilderExt, Entities, Store};

use auction::{Auction, Bid, Close, Countdown, Summary};

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    if let [address, seed, url] = &arguments[..] {
        // the input of a host ends with the process that has started it
        thread::spawn(|| io::read_to_string(io::stdin()).map(|_| process::exit(0)));
        return host(address, seed, url, Duration::from_secs(30));
    }
    let first: u16 = arguments.first().map_or(Ok(8080), |port| port.parse()).or(Err("usage: auction [FIRST_PORT]"))?;
    let addresses = [0, 1, 2].map(|index| format!("127.0.0.1:{}", u32::from(first) + index));
    let (program, mut hosts) = (env::current_exe()?, Vec::new());
    let url = format!("sqlite:{}", program.with_extension("db").display());
    println!("the auctions are kept in {url}");
    let (input, _until_this_process_ends) = io::pipe()?;
    for address in &addresses {
        hosts.push(
            process::Command::new(&program).args([address, &addresses[0], &url]).stdin(input.try_clone()?).spawn()?,
        );
    }
    Ok(hosts.iter_mut().try_for_each(|host| host.wait().map(drop))?)
}

/// Hosts a share of the auctions and serves the page, until SIGTERM or Ctrl-C. It then drains the node.
#[actix::main]
pub async fn host(address: &str, seed: &str, url: &str, countdown: Duration) -> Result<(), Box<dyn Error>> {
    let auctions = Entities::<Auction>::new(Store::open(url).await?).with(Countdown(countdown));
    let auctions = auctions.takes::<Bid>().takes_from_entities::<Close>().takes::<Summary>();
    let node = Node::builder().mounted(address).scripts(false).join(seed).host("market", auctions)?.start().await?;
    let mount = node.mount();
    let file = |kind, text: &'static str| {
        web::get().to(move || async move { HttpResponse::Ok().content_type(kind).body(text) })
    };
    let app = move || {
        App::new()
            .route("/", file("text/html; charset=utf-8", include_str!("index.html")))
            .route("/auction.js", file("text/javascript", include_str!("auction.js")))
            .route("/live.js", file("text/javascript", include_str!("live.js")))
            .configure(mount.clone())
    };
    let server = HttpServer::new(app)
        .auto_h2c(false)
        .on_connect(node.on_connect())
        .workers(1)
        .shutdown_timeout(1)
        .bind(address)?;
    println!("process {} serves http://{address}/", process::id());
    let signal = shutdown_signal()?;
    let drained = async move {
        tokio::select! {
            () = signal => node.drain().await,
            () = node.stopped() => {}
        }
    };
    Ok(server.shutdown_signal(drained).run().await?)
}
