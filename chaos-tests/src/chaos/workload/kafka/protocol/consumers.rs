//! Consumers that read all partitions of a topic by assignment, starting at the first record, and occasionally seek
//! back.

use quorate_faulty_vfs::SplitMix64;

use super::{error::Error, reader::Reader, report};
use crate::chaos::workload::{Process, partitions_of};

/// One in this many polls with records is followed by a seek back.
const SEEK_ONCE_IN: u64 = 20;
/// The longest seek back, in records.
const SEEK_RECORDS_MAX: u64 = 100;

pub(super) async fn run(process: Process, topic: u32) {
    report(&process, "consumer", consume(&process, topic).await);
}

async fn consume(process: &Process, topic: u32) -> Result<(), Error> {
    let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
    let mut reader = Reader::new(process);
    partitions_of(topic).for_each(|partition| reader.seek(partition, 0));
    while !process.is_stopped() {
        if let Some((partition, next)) = reader.poll().await?.pop()
            && random.chance(1, SEEK_ONCE_IN)
        {
            reader.seek(partition, next.saturating_sub(random.below(SEEK_RECORDS_MAX)));
        }
    }
    Ok(())
}
