//! Tests that malformed input yields an error or a message, and never exceeds the memory limit.

use std::fmt::Debug;

use allocation_counter::measure;
use bytes::Bytes;
use proptest::prelude::*;

use super::{decode, encode, with_any};
use crate::{ApiKey, Message, Problem, RequestHeader, decode_request, messages::*};

/// Each of them is damaged in all places.
const CASES: u32 = 5;
const CHOICES_MAX: usize = 50;
/// More memory than any of these messages needs, bytes.
const AMPLE: usize = 1 << 20;
/// Room for the text of an error, and for the counters of shared buffers.
const SMALL: u64 = 512;

/// Bytes that claim a great length, in classic and in compact encoding.
const CLAIMS: [&[u8]; 4] =
    [&[0x7f, 0xff, 0xff, 0xff], &[0x01, 0x31, 0x2d, 0x00], &[0xff, 0xff, 0xff, 0xff, 0x0f], &[0x80, 0xda, 0xc4, 0x09]];

/// Decodes, and checks the memory that it takes.
fn decode_within<M: Message>(version: i16, bytes: &Bytes, memory_max: usize) -> Result<M, Problem> {
    let mut decoded = None;
    let taken = measure(|| decoded = Some(decode(version, bytes.clone(), memory_max)));
    assert!(taken.bytes_max <= memory_max as u64 + SMALL, "{} bytes of {memory_max}", taken.bytes_max);
    decoded.unwrap().map_err(|error| error.problem)
}

fn check<M: Message + Debug>() {
    with_any(CASES, CHOICES_MAX, |version, message: M| {
        let bytes = encode(version, &message);
        for size in 0..bytes.len() {
            let cut = decode_within::<M>(version, &bytes.slice(..size), AMPLE);
            prop_assert!(cut.is_err(), "cut to {} of {}: {:?}", size, bytes.len(), cut);
        }
        let longer = Bytes::from([&bytes[..], &[0]].concat());
        prop_assert_eq!(decode_within::<M>(version, &longer, AMPLE), Err(Problem::LeftOver(1)));
        for position in 0..bytes.len() {
            let flip = [bytes[position] ^ 1 << (position % 8)];
            let damage = CLAIMS.get(position % 8).copied().unwrap_or(&flip);
            let mut damaged = bytes.to_vec();
            damaged.splice(position..bytes.len().min(position + damage.len()), damage.iter().copied());
            // Whatever the message is now, the codec agrees with itself.
            if let Ok(message) = decode_within::<M>(version, &damaged.into(), 4096) {
                prop_assert_eq!(decode::<M>(version, encode(version, &message), AMPLE).unwrap(), message);
            }
        }
        Ok(())
    });
}

macro_rules! tests {
    ($($test:ident $request:ident $response:ident;)*) => {
        $(#[test]
        fn $test() {
            check::<$request>();
            check::<$response>();
        })*
    };
}

each_api!(tests);

#[test]
fn headers_are_damaged() {
    // Fetch in version 12, with a client id and two tagged fields.
    let header = Bytes::from_static(b"\0\x01\0\x0c\0\0\0\x07\0\x04kcat\x02\x05\x01!\x06\0");
    assert_eq!(RequestHeader::decode(&mut header.clone()).unwrap().client_id.as_deref(), Some("kcat"));
    for size in 0..header.len() {
        assert!(RequestHeader::decode(&mut header.slice(..size)).is_err(), "cut to {size}");
        for byte in 0..=u8::MAX {
            let mut damaged = header.to_vec();
            damaged[size] = byte;
            let taken = measure(|| drop(RequestHeader::decode(&mut damaged.into())));
            assert!(taken.bytes_max <= SMALL, "{taken:?}");
        }
    }
}

/// The documentation of `decode_request` gives this number to those who choose a limit.
#[test]
fn a_request_of_short_names_takes_sixteen_times_its_size() {
    let topic = MetadataRequestTopic { name: Some("a".to_owned()), ..Default::default() };
    let request = MetadataRequest { topics: Some(vec![topic; 1000]), ..Default::default() };
    let body = encode(9, &request);
    let header = RequestHeader { api: ApiKey::Metadata, version: 9, correlation_id: 0, client_id: None };
    let within = |memory_max| decode_request::<MetadataRequest>(&header, body.clone(), memory_max);
    assert_eq!(within(17 * body.len()), Ok(request));
    assert_eq!(within(15 * body.len()).unwrap_err().problem, Problem::Memory);
}
