//! Ages the archive of a cluster for `make bench-archive`: appends to all partitions of a topic, requests a point, and
//! repeats.
//!
//! Full points and summaries follow the number of points, so the objects are those of one point per interval.

use std::{error::Error, time::Duration};

use bytes::Bytes;
use clap::Parser;
use quorate::{ArchiveRequest, Client, Record, TopicName};

const RECORD_BYTES: usize = 1_024;
const VALUES: usize = 4_096;
const POINT_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Parser)]
struct Args {
    servers: String,
    topic: TopicName,
    points: u64,
    /// The number of records in all
    records: u64,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let Args { servers, topic, points, records } = Args::parse();
    let client = Client::connect(&servers).await?;
    let producer = client.producer(&topic).build().await?;
    // A store may compress its objects.
    let values: Vec<Bytes> = (0..VALUES).map(|_| rand::random_iter().take(RECORD_BYTES).collect()).collect();
    for point in 0..points {
        for number in records * point / points..records * (point + 1) / points {
            drop(
                producer
                    .send(Record::new(values[number as usize % VALUES].clone(), 1).with_key(number.to_string()).into())
                    .await?,
            );
        }
        producer.flush().await?;
        let round = client.archive(ArchiveRequest::Now).await?.next_round;
        let written = async {
            while client.archive(ArchiveRequest::Status).await?.point.is_none_or(|point| point.round < round) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            Ok::<_, quorate::Error>(())
        };
        tokio::time::timeout(POINT_TIMEOUT, written).await??;
    }
    Ok(())
}
