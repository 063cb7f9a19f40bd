//! An auction: it takes rising bids, and closes when nobody has bid for a while.

use std::time::{Duration, SystemTime};

use chinwag_entities::{Context, Entity, Handle, Message};
use serde::{Deserialize, Serialize};

/// For how long an auction stays open after a bid. It is a resource of the handlers.
pub struct Countdown(pub Duration);

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Auction {
    bids: Vec<Bid>,
    closes: Option<SystemTime>,
    sold: bool,
}

impl Entity for Auction {
    const KIND: &str = "auction";
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Bid {
    who: String,
    amount: u32,
}

impl Message for Bid {
    const NAME: &str = "bid";
    type Reply = Result<(), String>;
}

impl Handle<Bid> for Auction {
    async fn handle(&mut self, bid: Bid, context: &mut Context<Self>) -> Result<(), String> {
        let highest = self.bids.last().map_or(0, |last| last.amount);
        if self.sold || bid.amount <= highest {
            return Err(if self.sold { "The auction has closed.".into() } else { format!("Bid more than {highest}.") });
        }
        let countdown = context.resource::<Countdown>().0;
        context.entity::<Auction>(context.key()).tell_after(countdown, Close { amount: bid.amount });
        self.closes = Some(context.now() + countdown);
        self.bids.push(bid);
        Ok(())
    }
}

/// Closes the auction, unless somebody has outbid this amount.
#[derive(Serialize, Deserialize)]
pub struct Close {
    amount: u32,
}

impl Message for Close {
    const NAME: &str = "close";
    type Reply = ();
}

impl Handle<Close> for Auction {
    async fn handle(&mut self, close: Close, context: &mut Context<Self>) {
        if let Some(winner) = self.bids.last().filter(|last| last.amount == close.amount) {
            self.sold = true;
            context.publish("sales", (context.key(), winner));
        }
    }
}

#[derive(Serialize, Deserialize)]
pub struct Summary;

impl Message for Summary {
    const NAME: &str = "summary";
    type Reply = Auction;
}

impl Handle<Summary> for Auction {
    async fn handle(&mut self, _: Summary, _: &mut Context<Self>) -> Auction {
        self.clone()
    }
}
