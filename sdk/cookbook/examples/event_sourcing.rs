//! Two tellers withdraw from one account at the same time without overdrawing it, and a projection adds up all
//! accounts.

use std::time::Duration;

use quorate_cookbook::{
    Error,
    event_sourcing::{Accounts, Command, Projection},
    setup, unix_time_ms,
};

#[tokio::main]
async fn main() -> Result<(), Error> {
    let setup = setup().await?;
    let accounts = Accounts::open(&setup.client, "account").await?;
    accounts.execute("bob", Command::Deposit(500)).await?;
    println!("alice has {} cents", accounts.execute("alice", Command::Deposit(10_000)).await?.cents);

    let withdraw = async || accounts.execute("alice", Command::Withdraw(6_000)).await;
    let (one, two) = tokio::join!(withdraw(), withdraw());
    println!("one teller: {}", one.map_or_else(|why| why.to_string(), |_| "paid".to_owned()));
    println!("the other:  {}", two.map_or_else(|why| why.to_string(), |_| "paid".to_owned()));
    let alice = accounts.load("alice").await?.0.account;
    let bob = accounts.load("bob").await?.0.account;
    println!("alice has {} cents, by replay", alice.cents);

    // This database is new in each run, so its group must be new, too.
    let group = format!("balances-{}", unix_time_ms());
    let database = rusqlite::Connection::open_in_memory()?;
    let mut projection = Projection::start(&accounts, &group, database).await?;
    let catch_up = async {
        while projection.total()? != alice.cents + bob.cents {
            projection.step(Duration::from_secs(1)).await?;
        }
        projection.total()
    };
    println!("the bank holds {} cents", tokio::time::timeout(Duration::from_secs(60), catch_up).await??);
    Ok(())
}
