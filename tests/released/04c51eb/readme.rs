use chinwag::{Node, Remote, Service};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // a service: named methods over a state that an actor holds
    let counter = Service::new("counter", |_| 0_u64)
        .method("count", |n: &mut u64, ()| { *n += 1; *n })
        .method("add", |n: &mut u64, (by,): (u64,)| { *n += by; *n });

    // two nodes in this program
    let one = Node::builder().port(0).service(counter.clone()).start().await?;
    let two = Node::builder().port(0).service(counter)
        .on_start(|server| println!("listening on {}", server.address()))
        .start().await?;

    // a group of both; another node may mean others by the same name
    one.groups().put("pair", [one.addr().clone(), two.addr().clone()]).await?;
    let pair = one.group("pair");

    // one call to every member: what they answered and what failed, by SID
    let counts = pair.comm().send((3,), &Remote::new("counter", "add")).await?;
    println!("{:?} {:?}", counts.values, counts.errors);

    // figures of the whole group, every member's view, a message that spreads by itself
    println!("{} bytes", pair.status().heap_total().await?.value);
    println!("{:?}", pair.groups().get("all").await?.values);
    pair.gossip().send((), &Remote::new("counter", "count")).await?;

    pair.status().stop().await?;
    Ok(())
}
