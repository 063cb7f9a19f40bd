//! State behind `by_key` while keys move: an actor that writes by compare-and-set loses no acknowledged write, and an actor that trusts
//! its cache does.

mod accounts;
mod store;

use std::{cell::RefCell, collections::BTreeMap, rc::Rc, time::Duration};

use actix::{Actor, Context, Handler, ResponseFuture};
use chinwag::Offer;
use chinwag_simulation::{GROUP, Latency, Net, Simulation};
use futures_util::future::join_all;

use accounts::{Accounts, Deposit};
use store::{Row, Store};

const ACCOUNTS: usize = 12;

/// The time between two changes of the members. It is long enough for the keys to move.
const STEP: Duration = Duration::from_millis(1_500);

/// Reads an account only if it has no copy, and overwrites whatever the store has.
struct Trusting(Store, Rc<RefCell<BTreeMap<String, u64>>>);

impl Actor for Trusting {
    type Context = Context<Trusting>;
}

impl Handler<Deposit> for Trusting {
    type Result = ResponseFuture<u64>;

    fn handle(&mut self, Deposit { account, amount }: Deposit, _: &mut Context<Trusting>) -> Self::Result {
        let (store, cache) = (self.0.clone(), self.1.clone());
        Box::pin(async move {
            let stored = store.read(&account).await;
            let balance = cache.borrow().get(&account).unwrap_or(&stored.balance) + amount;
            cache.borrow_mut().insert(account.clone(), balance);
            store.compare_and_set(&account, stored.version, Row { balance, version: stored.version + 1 }).await;
            balance
        })
    }
}

/// Deposits 1 into each account again and again while `changes` runs. Three nodes are members, and two more can join. Returns how
/// many acknowledged deposits the store lacks.
fn lost<A>(actor: fn(Store) -> A, changes: impl AsyncFnOnce(&Net)) -> u64
where
    A: Actor<Context = Context<A>> + Handler<Deposit>,
{
    let (seed, store) = (crate::support::number("CHINWAG_SEED", 1), Store::default());
    let shared = store.clone();
    let simulation = Simulation::new(seed).nodes(3).beside([1, 1]).latency(Latency::Uniform(1, 9)).with_membership();
    let simulation = simulation.on_start(move |node| {
        let store = shared.clone();
        async move {
            node.offer(Offer::new("accounts", actor(store).start()).handles::<Deposit>("deposit")).await.unwrap();
        }
    });
    let run = simulation.run(|net| async move {
        net.advance(STEP).await;
        let deposits = net.node(0).group(GROUP).actor::<Deposit>("accounts", "deposit");
        let is_over = std::cell::Cell::new(false);
        let customer = async |number: usize| {
            let account = format!("account {number}");
            let (mut sent, mut balances) = (0, Vec::new());
            while !is_over.get() {
                sent += 1;
                balances.extend(deposits.by_key(&account).send(Deposit { account: account.clone(), amount: 1 }).await);
                net.advance(Duration::from_millis(300)).await;
            }
            assert!(balances.len() as u64 > sent / 2, "seed {seed}: {account} has {balances:?} of {sent} deposits");
            let stored = store.read(&account).await.balance;
            assert!(stored <= sent, "seed {seed}: {account} has {stored} after {sent} deposits");
            // A deposit that was not acknowledged can hide a lost one in the total. But the lost one has its balance repeated.
            let acknowledged = balances.len();
            balances.retain(|balance| *balance <= stored);
            balances.sort_unstable();
            balances.dedup();
            (acknowledged - balances.len()) as u64
        };
        let changing = async {
            net.advance(STEP).await;
            changes(&net).await;
            is_over.set(true);
        };
        tokio::join!(join_all((0..ACCOUNTS).map(customer)), changing).0.into_iter().sum()
    });
    let lost = run.unwrap();
    println!("seed {seed}: {lost} acknowledged deposits are lost");
    lost
}

async fn scale_out_and_in(net: &Net) {
    for node in [3, 4] {
        net.join(node, &[0], &[GROUP.parse().unwrap()]);
    }
    net.advance(2 * STEP).await;
    for node in [3, 4] {
        net.stop(node);
    }
    net.advance(STEP).await;
}

/// Stops a member and later kills it, and starts it again each time. Its keys move to the same members twice.
async fn restart(net: &Net) {
    for end in [Net::stop, Net::crash] {
        end(net, 1);
        net.advance(2 * STEP).await;
        net.join(1, &[0], &[GROUP.parse().unwrap()]);
        net.advance(2 * STEP).await;
    }
}

fn trusting(store: Store) -> Trusting {
    Trusting(store, Rc::default())
}

#[test]
fn compare_and_set_loses_no_write_when_the_group_scales_out_and_in() {
    assert_eq!(lost(Accounts::new, scale_out_and_in), 0);
}

#[test]
fn compare_and_set_loses_no_write_when_members_restart() {
    assert_eq!(lost(Accounts::new, restart), 0);
}

#[test]
fn a_trusted_cache_loses_writes_when_the_group_scales_out_and_in() {
    assert!(lost(trusting, scale_out_and_in) > 0);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_trusted_cache_loses_writes_when_members_restart() {
    assert!(lost(trusting, restart) > 0);
}

#[test]
fn a_trusted_cache_loses_no_write_while_no_key_moves() {
    assert_eq!(lost(trusting, async |net| net.advance(STEP).await), 0);
}
