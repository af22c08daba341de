//! The batches of the in-memory Kafka, and the truth that it reports about them.

use quorate_fake_kafka::{Cleaning, FakePartition, Format};
use quorate_kafka_client::{AbortedTransaction, KafkaClient};
use quorate_record::{Codec, DecodeLimits, Record, crc32c, decode_batch};

use crate::{bases, cluster, next_batches, number, records, split, subscribe};

fn of_producer(id: i64) -> Format {
    Format { producer_id: Some(id), ..Format::default() }
}

fn retained(partition: &FakePartition) -> Vec<u64> {
    partition.retained().iter().map(|found| found.offset).collect()
}

/// Returns the base offset, last offset delta, record count and attributes of each batch.
async fn headers(client: &KafkaClient) -> Vec<[u64; 4]> {
    let batches = split(next_batches(&mut subscribe(client, 0, 0).await).await.unwrap().batches);
    assert!(batches.iter().all(|batch| number(batch, 17, 4) == u64::from(crc32c(&batch[21..]))));
    batches.iter().map(|batch| [(0, 8), (23, 4), (57, 4), (21, 2)].map(|(at, size)| number(batch, at, size))).collect()
}

#[tokio::test]
async fn every_codec_decodes_to_the_retained_records() {
    let (kafka, client) = cluster(1, 1);
    let partition = kafka.partition("t", 0);
    partition.set_log_start(1 << 40);
    let batch = [Record::default(), Record::new(vec![7; 100_000], 5).with_key("key").with_header("name", "value")];
    for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        for log_append_time in [None, Some(99)] {
            partition.append_with(&batch, Format { codec, log_append_time, producer_id: Some(1) });
        }
    }
    let batches = split(next_batches(&mut subscribe(&client, 0, 1 << 40).await).await.unwrap().batches);
    let decoded = batches.into_iter().flat_map(|batch| decode_batch(batch, &DecodeLimits::default()).unwrap());
    let decoded = decoded.map(Result::unwrap).map(|found| (found.offset as u64, found.record));
    assert!(decoded.eq(partition.retained().into_iter().map(|found| (found.offset, found.record))));
    assert_eq!(partition.history().len(), 20);
}

#[tokio::test]
async fn an_open_transaction_holds_back_the_records_after_it() {
    let (kafka, client) = cluster(1, 1);
    let partition = kafka.partition("t", 0);
    partition.append_in_transaction(&records("a"), of_producer(1));
    partition.append_in_transaction(&records("b"), of_producer(2));
    partition.abort(1);
    let mut subscription = subscribe(&client, 0, 0).await;
    let fetched = next_batches(&mut subscription).await.unwrap();
    assert_eq!([fetched.last_stable, fetched.high_watermark], [1, 3]);
    assert_eq!(fetched.aborted, [AbortedTransaction { producer_id: 1, first_offset: 0 }]);
    partition.commit(2);
    partition.append_legacy(&records("c")[0]);
    partition.jump_to(100);
    partition.append(&records("d"));
    assert_eq!(bases(&mut subscription, 5).await, [1, 2, 3, 4, 100]);
    assert_eq!(retained(&partition), [1, 100]);
    partition.truncate(3, false);
    assert_eq!(partition.bounds().last_stable, 1);
}

#[tokio::test]
async fn compaction_leaves_gaps_empty_batches_and_delete_horizons() {
    let (kafka, client) = cluster(1, 1);
    let partition = kafka.partition("t", 0);
    partition.append(&records("axbyc"));
    partition.append_with(&records("a"), of_producer(1));
    partition.append_in_transaction(&records("x"), of_producer(2));
    partition.abort(2);
    partition.append_in_transaction(&records("ab"), of_producer(2));
    partition.commit(2);
    partition.append(&[Record::default().with_key("c")]);
    partition.compact(Cleaning::default());
    assert_eq!(retained(&partition), [1, 3, 8, 9, 11]);
    let common = [[0, 4, 2, 0], [5, 0, 0, 0], [8, 1, 2, 0x10], [10, 0, 1, 0x30]];
    let [first, empty, committed, commit] = common;
    assert_eq!(headers(&client).await, [first, empty, [7, 0, 1, 0x30], committed, commit, [11, 0, 1, 0x40]]);
    partition.compact(Cleaning { drops_tombstones: true, ..Cleaning::default() });
    assert_eq!(headers(&client).await, [first, empty, committed, commit, [11, 0, 0, 0]]);
    assert_eq!(partition.history().len(), 9);
}
