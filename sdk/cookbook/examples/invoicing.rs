//! Turns orders into invoices or dead letters, exactly once.

use std::time::Duration;

use futures::TryStreamExt;
use quorate::{Position, Record, TopicName};
use quorate_cookbook::{
    Error, create_topic,
    invoicing::{Invoicing, Topics},
    setup, unix_time_ms,
};

#[tokio::main]
async fn main() -> Result<(), Error> {
    let setup = setup().await?;
    let client = &setup.client;
    let topics = Topics {
        orders: TopicName::parse("orders-to-invoice")?,
        invoices: TopicName::parse("invoices")?,
        dead_letters: TopicName::parse("orders-dead-letters")?,
    };
    for topic in [&topics.orders, &topics.invoices, &topics.dead_letters] {
        create_topic(client, topic, 3).await?;
    }
    let producer = client.producer(&topics.orders).build().await?;
    for number in 0..100 {
        let amount = if number % 10 == 0 { "unknown".to_owned() } else { (number * 100).to_string() };
        let order = Record::new(amount, unix_time_ms()).with_key(format!("customer-{}", number % 7));
        drop(producer.send(order.into()).await?);
    }
    producer.close().await?;

    let mut worker = Invoicing::start(client, "worker-1", topics.clone()).await?;
    let mut results = 0;
    while results < 100 {
        results += worker.step(Duration::from_secs(1)).await?;
    }
    for topic in [&topics.invoices, &topics.dead_letters] {
        let records: Vec<_> = client.consumer(topic).until(Position::Last).build().await?.try_collect().await?;
        println!("{topic}: {}", records.len());
    }
    Ok(())
}
