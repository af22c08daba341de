//! Produce: batches that readers could not decode, and batches that a topic's options do not allow.

use bytes::Bytes;
use quorate::Record;
use quorate_kafka_protocol::{ErrorCode, messages::ProduceResponse};
use quorate_record::{BatchBuilder, Compression, ProducerStamp, layout};

use crate::{
    client::{PRODUCE, batch, produce},
    server::Server,
};

fn batch_of(records: &[Record], codec: Compression, stamp: ProducerStamp) -> Bytes {
    let mut batch = BatchBuilder::new(codec);
    records.iter().for_each(|record| _ = batch.push(record));
    batch.build(stamp).unwrap()
}

/// Changes a batch and repairs its checksum.
fn changed(batch: &Bytes, change: impl FnOnce(&mut [u8])) -> Bytes {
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
    let (invalid, too_large) = (ErrorCode::INVALID_RECORD, ErrorCode::MESSAGE_TOO_LARGE);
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
        (build(&zeros(8 << 20, 1), Compression::Zstd), too_large, "the limit is 8388608"),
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
        compressed,
    ];
    let mut waiting = Vec::new();
    for batch in accepted {
        waiting.push(client.send(PRODUCE, &produce("strict", [(0, batch)], -1)).await);
    }
    for (sent, offset) in waiting.iter().zip([0, 63, 64, 65]) {
        let response: ProduceResponse = client.receive(sent).await;
        assert_eq!(response.responses[0].partition_responses[0].base_offset, offset, "{response:?}");
    }
    server.stop().await;
}
