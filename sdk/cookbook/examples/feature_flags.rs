//! An administrator changes a feature flag, and a service reads it from memory.

use quorate::TopicName;
use quorate_cookbook::{Error, feature_flags::Flags, setup};

#[tokio::main]
async fn main() -> Result<(), Error> {
    let setup = setup().await?;
    let topic = TopicName::parse("feature-flags")?;
    let admin = Flags::open(&setup.client, &topic).await?;
    let service = Flags::open(&setup.client, &topic).await?;

    admin.set("dark-mode", true).await?;
    service.sync().await?;
    println!("dark-mode is on: {}", service.is_on("dark-mode"));

    admin.remove("dark-mode").await?;
    service.sync().await?;
    println!("after its removal: {}", service.is_on("dark-mode"));
    Ok(())
}
