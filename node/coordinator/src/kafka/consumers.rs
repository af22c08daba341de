//! The embedded consumer protocol: the subscriptions and assignments that consumers exchange through the coordinator.
//! The coordinator parses them only to describe groups and to check whether a topic is in use.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};

/// The protocol type of groups whose members read topics.
pub(super) const KIND: &str = "consumer";

/// The topics that a member subscribes to; `None` if its metadata has another format.
pub(super) fn topics(metadata: &[u8]) -> Option<Vec<String>> {
    let mut bytes = metadata;
    take::<2>(&mut bytes)?;
    let mut topics = (0..count(&mut bytes)?).map(|_| text(&mut bytes)).collect::<Option<Vec<_>>>()?;
    topics.sort_unstable();
    Some(topics)
}

/// The partitions that a member owns, by topic; `None` if its assignment has another format.
pub(super) fn partitions(assignment: &[u8]) -> Option<Vec<(String, Vec<u32>)>> {
    let mut bytes = assignment;
    take::<2>(&mut bytes)?;
    let partitions = |bytes: &mut &[u8]| {
        let topic = text(bytes)?;
        let partitions = (0..count(bytes)?).map(|_| Some(u32::from_be_bytes(take(bytes)?)));
        Some((topic, partitions.collect::<Option<Vec<_>>>()?))
    };
    (0..count(&mut bytes)?).map(|_| partitions(&mut bytes)).collect()
}

/// Encodes a subscription for Kafka tools.
pub(crate) fn write_topics<'a>(topics: impl ExactSizeIterator<Item = &'a str>) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(0);
    bytes.put_u32(topics.len() as u32);
    topics.for_each(|topic| put_text(&mut bytes, topic));
    bytes.put_i32(-1);
    bytes.freeze()
}

/// Encodes an assignment for Kafka tools.
pub(crate) fn write_partitions(partitions: &BTreeMap<String, Vec<u32>>) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(0);
    bytes.put_u32(partitions.len() as u32);
    for (topic, partitions) in partitions {
        put_text(&mut bytes, topic);
        bytes.put_u32(partitions.len() as u32);
        partitions.iter().for_each(|partition| bytes.put_u32(*partition));
    }
    bytes.put_i32(-1);
    bytes.freeze()
}

fn put_text(bytes: &mut BytesMut, text: &str) {
    bytes.put_u16(text.len() as u16);
    bytes.extend_from_slice(text.as_bytes());
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (head, rest) = bytes.split_first_chunk::<N>()?;
    *bytes = rest;
    Some(*head)
}

/// Reads an element count. Each element takes at least 4 bytes, or 2 if it is a string.
fn count(bytes: &mut &[u8]) -> Option<usize> {
    let count = usize::try_from(i32::from_be_bytes(take(bytes)?)).ok()?;
    (2 * count <= bytes.len()).then_some(count)
}

fn text(bytes: &mut &[u8]) -> Option<String> {
    let size = usize::from(u16::from_be_bytes(take(bytes)?));
    let (text, rest) = bytes.split_at_checked(size)?;
    *bytes = rest;
    String::from_utf8(text.to_vec()).ok()
}
