//! Produce: batches that readers could not decode, and batches that a topic's options do not allow.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use quorate::{Record, TopicAlteration, TopicName, limits::CLIENT_FRAME_BYTES_MAX};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{InitProducerIdRequest, ProduceResponse},
};
use quorate_protocol::{ApiError, FetchRequest, MessageTransport, QuorateApiClient, ServeFrom, connect_tcp};
use quorate_record::{BatchBuilder, Compression, DecodeLimits, ProducerStamp, decode_batch, layout, log_append_time};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::{
    client::{PATIENCE, PRODUCE, batch, fetch, produce},
    lookups::ask,
    server::Server,
};

pub(crate) fn batch_of(records: &[Record], codec: Compression, stamp: ProducerStamp) -> Bytes {
    let mut batch = BatchBuilder::new(codec);
    records.iter().for_each(|record| _ = batch.push(record));
    batch.build(stamp).unwrap()
}

fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

async fn set(server: &Server, topic: &str, option: &str, value: &str) {
    let alteration = TopicAlteration::default().option(option, value);
    server.sdk().await.alter_topic(&TopicName::parse(topic).unwrap(), &alteration).await.unwrap();
}

/// Changes a batch and repairs its checksum.
pub(crate) fn changed(batch: &Bytes, change: impl FnOnce(&mut [u8])) -> Bytes {
    let mut batch = batch.to_vec();
    change(&mut batch);
    let crc = crc32c::crc32c(&batch[layout::ATTRIBUTES..]);
    batch[layout::CRC..layout::ATTRIBUTES].copy_from_slice(&crc.to_be_bytes());
    batch.into()
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_that_readers_could_not_decode_are_rejected() {
    let server = Server::start().await;
    let mut client = server.with_topic("strict", 1).await;
    let build = |records: &[Record], codec| batch_of(records, codec, ProducerStamp::NONE);
    let headers = |count| [(0..count).fold(Record::new("x", 0), |record, _| record.with_header("h", ""))];
    let zeros = |size: usize, count| vec![Record::new(vec![0; size], 0); count];
    let invalid = ErrorCode::INVALID_RECORD;
    let too_large = ErrorCode::MESSAGE_TOO_LARGE;
    let compressed = build(&zeros(1_000, 2), Compression::Zstd);
    let one_more = |batch: &mut [u8]| {
        batch[layout::BASE_TIMESTAMP - 1] += 1;
        batch[layout::RECORDS - 1] += 1;
    };
    let rejected = [
        (build(&headers(65_537), Compression::None), invalid, "65537 headers"),
        (build(&headers(65_537), Compression::Lz4), invalid, "65537 headers"),
        (changed(&build(&headers(1), Compression::None), |batch| batch[batch.len() - 2] = 0xff), invalid, "UTF-8"),
        (changed(&compressed, one_more), invalid, "record 2"),
        (changed(&compressed, |batch| batch[layout::RECORDS] ^= 1), invalid, "not valid zstd"),
        (changed(&compressed, |batch| batch[layout::LAST_OFFSET_DELTA - 1] |= 8), invalid, "log-append"),
        (build(&zeros(1 << 20, 64), Compression::Zstd), too_large, "67108864 bytes"),
        (build(&zeros(64 << 20, 1), Compression::Lz4), too_large, "67108864 bytes"),
    ];
    for (batch, code, cause) in rejected {
        let response = client.produce("strict", 0, batch).await;
        assert!(
            response.error_code == code && response.error_message.as_ref().unwrap().contains(cause),
            "{response:?}"
        );
    }
    // A batch that is validated on another thread is not overtaken.
    let accepted = [
        build(&zeros(1 << 20, 63), Compression::Zstd),
        batch(["small"], ProducerStamp::NONE),
        build(&headers(65_536), Compression::Lz4),
        build(&zeros(9 << 20, 1), Compression::Zstd),
        compressed,
    ];
    let mut waiting = Vec::new();
    for batch in accepted {
        waiting.push(client.send(PRODUCE, &produce("strict", [(0, batch)], -1)).await);
    }
    for (sent, offset) in waiting.iter().zip([0, 63, 64, 65, 66]) {
        let response: ProduceResponse = client.receive(sent).await;
        assert_eq!(response.responses[0].partition_responses[0].base_offset, offset, "{response:?}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn topic_options_reject_new_batches_but_not_the_retry_of_a_stored_one() {
    const HOUR: i64 = 3_600_000;
    let server = Server::start().await;
    let cases = [
        ("max.message.bytes", "100", 0, ErrorCode::MESSAGE_TOO_LARGE),
        ("message.timestamp.before.max.ms", "3600000", -2 * HOUR, ErrorCode::INVALID_TIMESTAMP),
        ("message.timestamp.after.max.ms", "3600000", 2 * HOUR, ErrorCode::INVALID_TIMESTAMP),
    ];
    for (option, value, skew_ms, code) in cases {
        let mut client = server.with_topic(option, 1).await;
        let producer_id = client.call(4, &InitProducerIdRequest::default()).await.producer_id;
        let stamp = |base_sequence| ProducerStamp { producer_id, producer_epoch: 0, base_sequence };
        let records = [Record::new("a".repeat(200), now_ms()), Record::new("b".repeat(200), now_ms() + skew_ms)];
        let outside = |sequence| batch_of(&records, Compression::Lz4, stamp(sequence));
        assert_eq!(client.produce(option, 0, outside(0)).await.base_offset, 0);
        set(&server, option, option, value).await;
        let retried = client.produce(option, 0, outside(0)).await;
        assert_eq!((retried.error_code, retried.base_offset), (ErrorCode::NONE, 0), "{retried:?}");
        let rejected = client.produce(option, 0, outside(2)).await;
        assert!(
            rejected.error_code == code && rejected.error_message.as_ref().unwrap().contains(option),
            "{rejected:?}"
        );
        // The sequence is still free, and a record without a timestamp is within all bounds.
        let inside = batch_of(&[Record::new("c", now_ms()), Record::new("d", -1)], Compression::None, stamp(2));
        assert_eq!(client.produce(option, 0, inside).await.base_offset, 2, "{option}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_retry_of_an_uncommitted_batch_is_not_rejected_for_good() {
    let server = Server::start().await;
    let mut client = server.with_topic("slow", 1).await;
    let producer_id = client.call(4, &InitProducerIdRequest::default()).await.producer_id;
    let stamp = ProducerStamp { producer_id, producer_epoch: 0, base_sequence: 0 };
    set(&server, "slow", "message.timestamp.before.max.ms", "3600000").await;
    let at = |time_ms| produce("slow", [(0, batch_of(&[Record::new("a", time_ms)], Compression::None, stamp))], -1);
    server.disk.close_syncs();
    // The second request stands for the same batch once its timestamp has become too old.
    let hasty = quorate_kafka_protocol::messages::ProduceRequest { timeout_ms: 0, ..at(now_ms()) };
    for request in [hasty, at(0)] {
        let response: ProduceResponse = client.call(PRODUCE, &request).await;
        let code = response.responses[0].partition_responses[0].error_code;
        assert!([ErrorCode::REQUEST_TIMED_OUT, ErrorCode::NOT_LEADER_OR_FOLLOWER].contains(&code), "{response:?}");
    }
    server.disk.open_gates();
    let response: ProduceResponse = client.call(PRODUCE, &at(0)).await;
    assert_eq!(response.responses[0].partition_responses[0].base_offset, 0, "{response:?}");
    server.stop().await;
}

/// Fetches one batch of a topic as a native client of protocol version 11.
pub(crate) async fn fetch_as_older_client(server: &Server, topic: &str, offset: u64) -> Result<Bytes, ApiError> {
    let mut stream = connect_tcp(&server.address, PATIENCE).await.unwrap();
    stream.write_all(b"QRTC\0\x07\0\x0b\0\0\0\0\0\0\0\0").await.unwrap();
    stream.read_exact(&mut [0; 16]).await.unwrap();
    let transport = MessageTransport::new(stream, CLIENT_FRAME_BYTES_MAX);
    let api = QuorateApiClient::new(tarpc::client::Config::default(), transport).spawn();
    let topic = server.sdk().await.topic(&TopicName::parse(topic).unwrap()).await.unwrap().id;
    let max_wait = PATIENCE;
    let serve_from = ServeFrom::Leader;
    let request = FetchRequest { topic, partition: 0, offset, max_bytes: 1, min_bytes: 1, max_wait, serve_from };
    api.fetch(tarpc::context::current(), request).await.unwrap().map(|response| response.batches.into_bytes())
}

#[tokio::test(flavor = "multi_thread")]
async fn with_log_append_time_responses_readers_and_lookups_have_the_time_of_the_first_attempt() {
    let server = Server::start().await;
    let mut client = server.with_topic("arrival", 1).await;
    set(&server, "arrival", "message.timestamp.type", "LogAppendTime").await;
    set(&server, "arrival", "message.timestamp.after.max.ms", "0").await;
    let producer_id = client.call(4, &InitProducerIdRequest::default()).await.producer_id;
    let stamp = ProducerStamp { producer_id, producer_epoch: 0, base_sequence: 0 };
    let own_times = [i64::MAX / 2, 5];
    let sent = batch_of(&own_times.map(|time_ms| Record::new("a".repeat(200), time_ms)), Compression::Zstd, stamp);
    let time_ms = client.produce("arrival", 0, sent.clone()).await.log_append_time_ms;
    assert!(time_ms.abs_diff(now_ms()) < 600_000, "{time_ms}");
    let timestamps = |batch| {
        let records = decode_batch(batch, &DecodeLimits::default()).unwrap();
        records.map(|decoded| decoded.unwrap().record.timestamp_ms).collect::<Vec<_>>()
    };
    let stored = client.fetch(&fetch("arrival", [(0, 0)], PATIENCE)).await.remove(0).records.unwrap().into_bytes();
    assert_eq!((log_append_time(&stored), timestamps(stored)), (Some(time_ms), vec![time_ms; 2]));
    for wanted in [0, time_ms, -3] {
        assert_eq!(ask(&mut client, "arrival", wanted).await, (ErrorCode::NONE, 0, time_ms), "{wanted}");
    }
    assert_eq!(ask(&mut client, "arrival", time_ms + 1).await, (ErrorCode::NONE, -1, -1));
    assert_eq!(timestamps(fetch_as_older_client(&server, "arrival", 0).await.unwrap()), own_times);
    // Wait until a new batch would get a later time.
    let later = || batch(["later"], ProducerStamp::NONE);
    while client.produce("arrival", 0, later()).await.log_append_time_ms == time_ms {}
    let retried = client.produce("arrival", 0, sent).await;
    assert_eq!((retried.base_offset, retried.log_append_time_ms), (0, time_ms));
    server.stop().await;
}
