//! Tests whole frames: headers, zero-copy records and error messages.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages as theirs;
use kafka_protocol::protocol::{Encodable, StrBytes};

use crate::messages::*;
use crate::{
    ApiKey, CodecError, ErrorCode, Problem, REQUEST_ELEMENTS_MAX, Records, RequestHeader, Response, decode_request,
    decode_response, encode_request, encode_response,
};

fn header(api: ApiKey, version: i16) -> RequestHeader {
    RequestHeader { api, version, correlation_id: 7, client_id: Some("kcat".to_owned()) }
}

/// A whole frame without its size, which is checked.
fn joined(parts: &[Bytes]) -> Bytes {
    let mut frame = Bytes::from(parts.concat());
    let size = frame.split_to(4);
    assert_eq!(size, (frame.len() as i32).to_be_bytes()[..]);
    frame
}

#[test]
fn headers_are_those_of_kafka_protocol() {
    for api in ApiKey::ALL.iter().copied() {
        let their_api = theirs::ApiKey::try_from(api.key()).unwrap();
        assert_eq!(format!("{api:?}"), format!("{their_api:?}"));
        let their_versions = their_api.valid_versions();
        assert_eq!(*api.versions().start(), their_versions.min, "{api:?}");
        let omitted = match api {
            // Version 6 is for transactions over several systems, and not stable yet.
            ApiKey::InitProducerId => 1,
            ApiKey::AddPartitionsToTxn => 2,
            ApiKey::ApiVersions
            | ApiKey::DeleteGroups
            | ApiKey::DescribeLogDirs
            | ApiKey::ListOffsets
            | ApiKey::ListTransactions
            | ApiKey::TxnOffsetCommit => 1,
            _ => 0,
        };
        assert_eq!(*api.versions().end(), their_versions.max - omitted, "{api:?}");
        for version in api.versions() {
            let header = header(api, version);
            let mut ours = BytesMut::new();
            let their_header = theirs::RequestHeader::default()
                .with_request_api_key(api.key())
                .with_request_api_version(version)
                .with_correlation_id(7)
                .with_client_id(Some(StrBytes::from_static_str("kcat")));
            their_header.encode(&mut ours, their_api.request_header_version(version)).unwrap();
            let mut frame = ours.freeze();
            assert_eq!(RequestHeader::decode(&mut frame), Ok(header.clone()));
            assert_eq!(frame, "");
            assert_eq!(api.is_flexible(version), their_api.request_header_version(version) == 2);
            let is_flexible = header.response_header_format().is_flexible;
            assert_eq!(i16::from(is_flexible), their_api.response_header_version(version), "{api:?} v{version}");
        }
    }
}

#[test]
fn records_are_neither_copied_into_a_response_nor_out_of_a_request() {
    let batches = [Bytes::from("first batch"), Bytes::from("second batch"), Bytes::from("third batch")];
    let partition = |records: Vec<Bytes>| FetchResponsePartition {
        records: Some(records.into()),
        current_leader: CurrentLeader { leader_id: 1, leader_epoch: 2 },
        ..Default::default()
    };
    let partitions = vec![
        partition(batches[..2].to_vec()),
        partition(Vec::new()),
        partition(vec![Bytes::new(), batches[2].clone()]),
    ];
    let topic = FetchResponseTopic { partitions, ..Default::default() };
    let response = FetchResponse { responses: vec![topic], ..Default::default() };
    for version in ApiKey::Fetch.versions() {
        let header = header(ApiKey::Fetch, version);
        let parts = encode_response(&header, &response).unwrap();
        for batch in &batches {
            assert!(parts.iter().any(|part| part.as_ptr() == batch.as_ptr() && part.len() == batch.len()));
        }
        assert!(parts.iter().all(|part| !part.is_empty()));
        let decoded: FetchResponse = decode_response(&header, joined(&parts), 4096).unwrap();
        assert_eq!(decoded.responses[0].partitions[0].records, response.responses[0].partitions[0].records);
        assert_eq!(decoded.responses[0].partitions[2].records, Some(batches[2].clone().into()));
    }

    let partition = ProduceRequestPartition { index: 0, records: Some(batches[0].clone().into()) };
    let topic = ProduceRequestTopic { partition_data: vec![partition], ..Default::default() };
    let request = ProduceRequest { topic_data: vec![topic], ..Default::default() };
    let mut frame = joined(&encode_request(&header(ApiKey::Produce, 9), &request).unwrap());
    let whole = frame.clone();
    let header = RequestHeader::decode(&mut frame).unwrap();
    let mut request: ProduceRequest = decode_request(&header, frame, 4096).unwrap();
    let records = request.topic_data[0].partition_data[0].records.take().unwrap().into_bytes();
    assert_eq!(records, batches[0]);
    assert!(whole.as_ptr_range().contains(&records.as_ptr()));
}

#[test]
fn a_client_that_is_too_new_learns_the_versions() {
    let request = ApiVersionsRequest { client_software_name: "new".to_owned(), ..Default::default() };
    let mut frame = BytesMut::from(&joined(&encode_request(&header(ApiKey::ApiVersions, 4), &request).unwrap())[..]);
    frame[3] = 99;
    let mut frame = frame.freeze();
    let header = RequestHeader::decode(&mut frame).unwrap();
    assert_eq!(header.version, 99);
    let refused = decode_request::<ApiVersionsRequest>(&header, frame, 4096).unwrap_err();
    assert_eq!(refused.to_string(), "ApiVersionsRequest v99: this version is not supported");
    let response = ApiVersionsResponse { error_code: ErrorCode::UNSUPPORTED_VERSION, ..Default::default() };
    let header = RequestHeader { version: 0, ..header };
    let frame = joined(&encode_response(&header, &response).unwrap());
    assert_eq!(frame, [0, 0, 0, 7, 0, 35, 0, 0, 0, 0][..]);
}

#[test]
fn versions_without_a_field_or_without_null_are_no_error() {
    let leader = MetadataResponseTopic { name: None, topic_id: 5, ..Default::default() };
    let response = MetadataResponse { topics: vec![leader], error_code: ErrorCode::NONE, ..Default::default() };
    let header = header(ApiKey::Metadata, 1);
    let decoded: MetadataResponse =
        decode_response(&header, joined(&encode_response(&header, &response).unwrap()), 4096).unwrap();
    assert_eq!((decoded.topics[0].name.as_deref(), decoded.topics[0].topic_id), (Some(""), 0));
}

/// That version of the requests is not in `kafka-protocol`.
#[test]
fn version_10_of_commits_names_topics_by_id() {
    const ID: [u8; 16] = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16];
    let partition = OffsetCommitRequestPartition { committed_offset: 5, ..Default::default() };
    let topic = OffsetCommitRequestTopic {
        topic_id: u128::from_be_bytes(ID),
        partitions: vec![partition],
        ..Default::default()
    };
    let request = OffsetCommitRequest { group_id: "g".to_owned(), topics: vec![topic], ..Default::default() };
    let group = [&[2, b'g'][..], &[255; 4], &[1, 0]].concat();
    let partition = [&[2, 0, 0, 0, 0][..], &[0, 0, 0, 0, 0, 0, 0, 5], &[255; 4], &[0, 0]].concat();
    assert_eq!(super::encode(10, &request), [&group[..], &[2], &ID, &partition, &[0, 0]].concat());

    let topic =
        OffsetFetchRequestTopic { topic_id: u128::from_be_bytes(ID), partition_indexes: vec![3], ..Default::default() };
    let group = OffsetFetchRequestGroup { group_id: "g".to_owned(), topics: Some(vec![topic]), ..Default::default() };
    let request = OffsetFetchRequest { groups: vec![group], require_stable: true, ..Default::default() };
    let group = [&[2, 2, b'g', 0][..], &[255; 4]].concat();
    assert_eq!(super::encode(10, &request), [&group[..], &[2], &ID, &[2, 0, 0, 0, 3, 0, 0, 1, 0]].concat());
}

#[test]
fn unknown_tagged_fields_are_skipped() {
    // No keys, throttled for 0 ms, then two tagged fields: number 9 with 3 bytes, and number 3.
    let frame = [0, 0, 0, 7, 0, 0, 1, 0, 0, 0, 0, 2, 9, 3, 1, 2, 3, 3, 1, 1];
    let response: ApiVersionsResponse =
        decode_response(&header(ApiKey::ApiVersions, 3), Bytes::copy_from_slice(&frame), 0).unwrap();
    assert_eq!(response, ApiVersionsResponse { zk_migration_ready: true, ..Default::default() });
}

/// Decodes a Metadata request of this version, which takes no memory.
fn metadata(version: i16, body: &[u8]) -> String {
    let header = header(ApiKey::Metadata, version);
    decode_request::<MetadataRequest>(&header, Bytes::copy_from_slice(body), 60).unwrap_err().to_string()
}

#[test]
fn bytes_that_are_not_utf8_are_replaced() {
    let body = Bytes::from_static(&[0, 0, 0, 1, 0, 3, b'a', 255, b'b']);
    let request = decode_request::<MetadataRequest>(&header(ApiKey::Metadata, 1), body, 1 << 10).unwrap();
    assert_eq!(request.topics.unwrap()[0].name.as_deref(), Some("a\u{fffd}b"));
}

#[test]
fn errors_say_what_is_wrong_and_where() {
    let errors = [
        (metadata(1, &[0, 0, 0]), "MetadataRequest v1, field topics: the message ends here"),
        (
            metadata(1, &[1, 49, 45, 0, 0, 0]),
            "MetadataRequest v1, field topics: a length of 20000000 is claimed, but only 2 bytes are left",
        ),
        (metadata(1, &[255, 255, 255, 254]), "MetadataRequest v1, field topics: the length -2 is negative"),
        (metadata(1, &[0, 0, 0, 1, 255, 255]), "MetadataRequest v1, field topics.name: null is not allowed"),
        (metadata(9, &[255, 255, 255, 255, 31]), "MetadataRequest v9, field topics: the number exceeds 32 bits"),
        (
            metadata(1, &[0, 0, 0, 2, 0, 0, 0, 0]),
            "MetadataRequest v1, field topics: the decoded message would exceed the allowed memory",
        ),
    ];
    for (error, expected) in errors {
        assert_eq!(error, expected);
    }
    let mut unknown = Bytes::from_static(&[0, 99, 0, 1, 0, 0, 0, 7, 0, 0]);
    assert_eq!(RequestHeader::decode(&mut unknown).unwrap_err().to_string(), "RequestHeader v1: there is no API 99");
}

#[test]
fn the_lists_of_a_request_have_so_many_elements_and_no_more() {
    let header = header(ApiKey::DeleteRecords, 2);
    let decoded = |partitions: usize| {
        let topic =
            DeleteRecordsRequestTopic { partitions: vec![Default::default(); partitions], ..Default::default() };
        let request = DeleteRecordsRequest { topics: vec![topic; 2], ..Default::default() };
        decode_request::<DeleteRecordsRequest>(&header, super::encode(2, &request), 64 << 20).map(drop)
    };
    assert_eq!(decoded(REQUEST_ELEMENTS_MAX / 2 - 1), Ok(()));
    let refused = decoded(REQUEST_ELEMENTS_MAX / 2).unwrap_err();
    assert_eq!(
        refused.to_string(),
        "DeleteRecordsRequest v2, field topics.partitions: its lists have more than 50000 elements in total"
    );
}

#[test]
fn bytes_after_the_end_of_a_request_are_ignored() {
    // The question of librdkafka 2.15 for all topics: the count has the size that it has in older versions.
    let body = Bytes::from_static(&[0, 0, 0, 0, 1, 0, 0]);
    let request: MetadataRequest = decode_request(&header(ApiKey::Metadata, 13), body, 4096).unwrap();
    assert_eq!(request.topics, None);
}

#[test]
fn responses_say_for_how_long_a_client_is_held_back_if_they_have_room_for_it() {
    let mut response = FetchResponse::default();
    response.throttle(7);
    assert_eq!(response, FetchResponse { throttle_time_ms: 7, ..Default::default() });
    let mut response = SaslHandshakeResponse::default();
    response.throttle(7);
    assert_eq!(response, SaslHandshakeResponse::default());
}

#[test]
fn a_message_must_belong_to_its_header() {
    let of_fetch = header(ApiKey::Fetch, 4);
    let problem = |result: Result<Vec<Bytes>, CodecError>| result.unwrap_err().problem;
    assert_eq!(problem(encode_response(&of_fetch, &MetadataResponse::default())), Problem::OtherApi(ApiKey::Fetch));
    let mut response = joined(&encode_response(&of_fetch, &FetchResponse::default()).unwrap());
    let next = RequestHeader { correlation_id: 8, ..of_fetch };
    let error = decode_response::<FetchResponse>(&next, response.split_off(0), 4096).unwrap_err();
    assert_eq!(error.problem, Problem::OtherCorrelation { expected: 8, found: 7 });
}

#[test]
fn texts_beyond_the_protocol_are_refused() {
    for version in [2, 3] {
        let request = FindCoordinatorRequest { key: "a".repeat(40_000), ..Default::default() };
        let error = encode_request(&header(ApiKey::FindCoordinator, version), &request).unwrap_err();
        assert_eq!((error.field.as_str(), error.problem), ("key", Problem::TooLong(40_000)));
    }
}

#[test]
fn error_codes_have_the_names_of_kafka_protocol() {
    for code in ErrorCode::ALL {
        let Some(theirs) = kafka_protocol::ResponseError::try_from_code(code.0) else {
            assert_eq!(*code, ErrorCode::NONE);
            continue;
        };
        assert_eq!(code.name().unwrap().replace('_', "").to_lowercase(), format!("{theirs:?}").to_lowercase());
    }
    assert_eq!(ErrorCode::NOT_LEADER_OR_FOLLOWER.to_string(), "NOT_LEADER_OR_FOLLOWER (6)");
    assert_eq!(ErrorCode(1000).to_string(), "error 1000");
}

#[test]
fn records_of_several_parts_are_joined_only_when_asked() {
    let records = Records::from(vec![Bytes::from("ab"), Bytes::from("c")]);
    assert_eq!((records.len(), records.parts().len()), (3, 2));
    assert_eq!(records, Bytes::from("abc").into());
    assert_eq!(records.into_bytes(), "abc");
}
