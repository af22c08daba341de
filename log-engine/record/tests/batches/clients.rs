//! Batches that Kafka clients have written: see `clients/README.md`.

use std::{fs, path::Path};

use bytes::Bytes;
use quorate_record::{
    BatchError, BatchLimits, Codec, DecodeLimits, HEADER_SIZE, Header, ProducerStamp, Record, decode_batch, validate,
    validate_of_kafka,
};

const LIMITS: BatchLimits = BatchLimits { batch_bytes_max: 1 << 20, record_count_max: 3 };

/// Client, codec and bytes of each file.
fn batches() -> Vec<(String, String, Bytes)> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients");
    let files = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let batches = files.filter(|file| file.extension().is_some_and(|extension| extension == "batch"));
    let batches = batches.map(|file| {
        let (client, codec) = file.file_stem().unwrap().to_str().unwrap().rsplit_once('-').unwrap();
        (client.to_owned(), codec.to_owned(), fs::read(&file).unwrap().into())
    });
    batches.collect()
}

/// The records that each program in `clients/capture` sends.
fn records(client: &str, codec: &str) -> Vec<Record> {
    let words = "all work and no play, ".repeat(if codec == "large" { 5_000 } else { 5 });
    let record = |number: i64| Record {
        key: Some(format!("key {number}").into()),
        value: Some(format!("{words}{number}").into()),
        headers: vec![Header { key: "client".to_owned(), value: Some(client.to_owned().into()) }],
        timestamp_ms: 1_700_000_000_000 + number,
    };
    (0..3).map(record).collect()
}

#[test]
fn every_batch_is_accepted_and_decoded() {
    let batches = batches();
    assert_eq!(batches.len(), 39);
    for (client, codec, batch) in batches {
        let header = validate_of_kafka(&batch, &LIMITS).unwrap();
        let expected = match (codec.as_str(), client.as_str()) {
            ("none" | "idempotent", _) => Codec::None,
            ("gzip", _) => Codec::Gzip,
            ("snappy", _) | ("large", "java") => Codec::Snappy,
            ("lz4" | "large", _) => Codec::Lz4,
            _ => Codec::Zstd,
        };
        assert_eq!(header.compression, expected, "{client} {codec}");
        let producer = match codec.as_str() {
            "idempotent" => ProducerStamp { producer_id: 4000, producer_epoch: 0, base_sequence: 0 },
            _ => ProducerStamp::NONE,
        };
        assert_eq!(header.producer(), producer, "{client} {codec}");
        assert_eq!(header.encode(), batch[..HEADER_SIZE], "{client} {codec}");
        let decoded = decode_batch(batch, &DecodeLimits::default()).unwrap();
        let decoded: Vec<Record> = decoded.map(|decoded| decoded.unwrap().record).collect();
        assert_eq!(decoded, records(&client, &codec), "{client} {codec}");
    }
}

#[test]
fn what_older_builds_take_for_damage_passes_only_as_a_batch_of_kafka() {
    for (client, codec, batch) in batches() {
        let odd_producer = matches!(client.as_str(), "aiokafka" | "kafkajs" | "sarama") && codec != "idempotent";
        let result = validate(&batch, &LIMITS);
        match (codec.as_str(), client.as_str()) {
            ("gzip" | "snappy", _) | ("large", "java") => {
                assert!(matches!(result, Err(BatchError::UnsupportedCompression { .. })), "{client} {codec}");
            }
            _ if odd_producer => assert!(matches!(result, Err(BatchError::InvalidProducer { .. })), "{client} {codec}"),
            _ => assert!(result.is_ok(), "{client} {codec}"),
        }
    }
}
