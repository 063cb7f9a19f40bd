//! An account is an entity: one actor for each name, whose state is in a database.

use chinwag_entities::{Context, Entity, Handle, Message};
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
pub struct Account {
    balance: u64,
}

impl Entity for Account {
    const KIND: &str = "account";
}

/// Adds money. The answer is the balance.
#[derive(Serialize, Deserialize)]
pub struct Deposit(pub u32);

impl Message for Deposit {
    const NAME: &str = "deposit";
    type Reply = u64;
}

impl Handle<Deposit> for Account {
    async fn handle(&mut self, Deposit(amount): Deposit, _: &mut Context<Self>) -> u64 {
        self.balance += u64::from(amount);
        self.balance
    }
}

/// Moves money to another account. The answer is what is left.
#[derive(Serialize, Deserialize)]
pub struct Transfer {
    pub to: String,
    pub amount: u32,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct TooLittle;

impl Message for Transfer {
    const NAME: &str = "transfer";
    type Reply = Result<u64, TooLittle>;
}

impl Handle<Transfer> for Account {
    async fn handle(
        &mut self,
        Transfer { to, amount }: Transfer,
        context: &mut Context<Self>,
    ) -> Result<u64, TooLittle> {
        self.balance = self.balance.checked_sub(amount.into()).ok_or(TooLittle)?;
        // the message is committed with the new balance, so no crash loses the money
        context.entity::<Account>(to).tell(Deposit(amount));
        Ok(self.balance)
    }
}
