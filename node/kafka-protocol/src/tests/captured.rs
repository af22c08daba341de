//! Round-trip tests with requests captured from real clients: decoding and re-encoding must yield the same bytes.
//!
//! Each file in `captured/` contains one client's requests, one per API and version, unmodified. `make kafka-clients
//! RECORD=node/kafka-protocol/src/tests/captured` regenerates them.

use std::{collections::BTreeSet, fs, path::Path};

use bytes::{Buf, Bytes};

use crate::messages::*;
use crate::{ApiKey, CodecError, Message, Problem, Request, RequestHeader, decode_request, encode_request};

const CLIENTS: [&str; 8] =
    ["aiokafka", "confluent-kafka", "franz-go", "java", "kafka-python", "kafkajs", "kcat", "sarama"];

/// What every client of a broker asks.
const ASKED_BY_ALL: [ApiKey; 7] = [
    ApiKey::Produce,
    ApiKey::Fetch,
    ApiKey::Metadata,
    ApiKey::FindCoordinator,
    ApiKey::JoinGroup,
    ApiKey::SyncGroup,
    ApiKey::OffsetCommit,
];

fn again<R: Request>(header: &RequestHeader, body: Bytes) -> Result<Bytes, CodecError> {
    let memory_max = 16 * body.len() + 1024;
    let request: R = decode_request(header, body, memory_max)?;
    Ok(encode_request(header, &request)?.concat().into())
}

macro_rules! by_api {
    ($($name:ident $request:ident $response:ident;)*) => {
        fn decoded_and_encoded(header: &RequestHeader, body: Bytes) -> Result<Bytes, CodecError> {
            match header.api {
                $(api if api == $request::API => again::<$request>(header, body),)*
                api => panic!("{api:?} is not in the table of the tests"),
            }
        }
    };
}
each_api!(by_api);

#[test]
fn requests_of_real_clients_have_the_same_bytes_after_decoding_and_encoding() {
    for client in CLIENTS {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tests/captured").join(client);
        let mut rest = Bytes::from(fs::read(path).unwrap());
        let mut asked = BTreeSet::new();
        while !rest.is_empty() {
            let size = 4 + rest.slice(..4).get_i32() as usize;
            let request = rest.split_to(size);
            let mut body = request.slice(4..);
            let header = RequestHeader::decode(&mut body).unwrap();
            let encoded = decoded_and_encoded(&header, body);
            if header.api == ApiKey::ApiVersions && !header.api.versions().contains(&header.version) {
                // Newer clients ask for the versions in one that a broker may not know, and then in an older one.
                assert_eq!(encoded.unwrap_err().problem, Problem::UnsupportedVersion);
            } else {
                assert_eq!(encoded.unwrap(), request, "{client}: {:?} v{}", header.api, header.version);
            }
            asked.insert(header.api);
        }
        for api in ASKED_BY_ALL {
            assert!(asked.contains(&api), "{client}: no {api:?}");
        }
    }
}
