//! Rewrites the topic names in the subscriptions and assignments that the members of a classic group exchange.
//!
//! Members that connect through a listener bound to a stream omit the stream from topic names, while groups store full
//! names. This lets a group have members on different listeners, and lets its coordinator identify the topics that it
//! reads.

use bytes::Bytes;
use quorate_cluster_config::limits::{KAFKA_ASSIGNMENTS_BYTES_MAX, KAFKA_MEMBERS_BYTES_MAX};

use crate::session::names::Names;

/// The protocol type of groups whose members consume topics.
pub(super) const CONSUMER_PROTOCOL_TYPE: &str = "consumer";

/// A size that exceeds what a coordinator accepts in one request.
const TOO_LARGE: usize = if KAFKA_MEMBERS_BYTES_MAX > KAFKA_ASSIGNMENTS_BYTES_MAX {
    KAFKA_MEMBERS_BYTES_MAX + 1
} else {
    KAFKA_ASSIGNMENTS_BYTES_MAX + 1
};

/// Renames the topics in one request or response. Data in an unrecognized format is left unchanged.
#[derive(Clone, Copy)]
pub(super) struct Renaming<'a> {
    names: &'a Names,
    rename: fn(&Names, &str) -> String,
    /// The remaining output limit, in bytes. Full names can take a hundred times as much memory as the request.
    bytes_left: usize,
}

impl<'a> Renaming<'a> {
    /// Converts a listener's topic names to full names.
    pub(super) fn for_group(names: &'a Names) -> Self {
        Self { names, rename: Names::full_name, bytes_left: TOO_LARGE }
    }

    /// Converts full names to a listener's topic names.
    pub(super) fn for_member(names: &'a Names) -> Self {
        Self { names, rename: Names::local_name, bytes_left: usize::MAX }
    }

    /// Rewrites a subscription: a member's subscribed topics and owned partitions.
    pub(super) fn subscription(&mut self, metadata: Bytes) -> Bytes {
        self.rewritten(metadata, |text| {
            let version = i16::from_be_bytes(text.copy()?);
            (0..text.count()?).try_for_each(|_| text.topic())?;
            // The user data of the client's assignor.
            let size = i32::from_be_bytes(text.copy()?);
            text.skip(usize::try_from(size).unwrap_or(0))?;
            if version >= 1 { text.partitions() } else { Some(()) }
        })
    }

    /// Rewrites the assignment of a member.
    pub(super) fn assignment(&mut self, assignment: Bytes) -> Bytes {
        self.rewritten(assignment, |text| {
            text.copy::<2>()?;
            text.partitions()
        })
    }

    fn rewritten(&mut self, from: Bytes, rewrite: impl FnOnce(&mut Rewriting<'_>) -> Option<()>) -> Bytes {
        if self.names.uses_full_names() || self.bytes_left == 0 {
            return from;
        }
        let mut text = Rewriting { renaming: *self, rest: &from, written: Vec::with_capacity(from.len()) };
        let rewritten = rewrite(&mut text);
        let Rewriting { rest, mut written, .. } = text;
        if written.len() >= self.bytes_left {
            // The coordinator will reject it as too large.
            self.bytes_left = 0;
            return written.into();
        }
        if rewritten.is_none() {
            return from;
        }
        // Newer versions append fields.
        written.extend_from_slice(rest);
        self.bytes_left = self.bytes_left.saturating_sub(written.len());
        written.into()
    }
}

struct Rewriting<'a> {
    renaming: Renaming<'a>,
    rest: &'a [u8],
    written: Vec<u8>,
}

impl Rewriting<'_> {
    fn copy<const SIZE: usize>(&mut self) -> Option<[u8; SIZE]> {
        let (first, rest) = self.rest.split_first_chunk::<SIZE>()?;
        self.written.extend_from_slice(first);
        self.rest = rest;
        Some(*first)
    }

    fn skip(&mut self, size: usize) -> Option<()> {
        let (copied, rest) = self.rest.split_at_checked(size)?;
        self.written.extend_from_slice(copied);
        self.rest = rest;
        Some(())
    }

    fn count(&mut self) -> Option<u32> {
        Some(u32::from_be_bytes(self.copy()?))
    }

    fn topic(&mut self) -> Option<()> {
        let (size, rest) = self.rest.split_first_chunk()?;
        let (name, rest) = rest.split_at_checked(usize::from(u16::from_be_bytes(*size)))?;
        let name = (self.renaming.rename)(self.renaming.names, str::from_utf8(name).ok()?);
        self.written.extend_from_slice(&u16::try_from(name.len()).ok()?.to_be_bytes());
        self.written.extend_from_slice(name.as_bytes());
        self.rest = rest;
        (self.written.len() < self.renaming.bytes_left).then_some(())
    }

    /// Rewrites a list of topics, each with its partition indexes.
    fn partitions(&mut self) -> Option<()> {
        for _ in 0..self.count()? {
            self.topic()?;
            let count = self.count()?;
            self.skip(usize::try_from(count).ok()?.checked_mul(4)?)?;
        }
        Some(())
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::Name;

    use super::*;

    fn text(bytes: &mut Vec<u8>, text: &str) {
        bytes.extend_from_slice(&(text.len() as u16).to_be_bytes());
        bytes.extend_from_slice(text.as_bytes());
    }

    /// Returns a subscription to two topics. The member owns partitions 3 and 4 of the first.
    fn subscription(version: i16, topics: [&str; 2]) -> Bytes {
        let mut bytes = version.to_be_bytes().to_vec();
        bytes.extend_from_slice(&2_u32.to_be_bytes());
        topics.iter().for_each(|topic| text(&mut bytes, topic));
        bytes.extend_from_slice(&[0, 0, 0, 3, 7, 8, 9]);
        if version >= 1 {
            bytes.extend_from_slice(&partitions(topics[0]));
        }
        if version >= 2 {
            // The generation.
            bytes.extend_from_slice(&5_u32.to_be_bytes());
        }
        bytes.into()
    }

    fn partitions(topic: &str) -> Vec<u8> {
        let mut bytes = 1_u32.to_be_bytes().to_vec();
        text(&mut bytes, topic);
        [2_u32, 3, 4].iter().for_each(|number| bytes.extend_from_slice(&number.to_be_bytes()));
        bytes
    }

    fn assignment(topic: &str) -> Bytes {
        [[0, 1].as_slice(), &partitions(topic), &[255; 4]].concat().into()
    }

    #[test]
    fn groups_have_full_names_and_members_those_of_their_listener() {
        let shop = Names::of(Some(Name::parse("shop").unwrap()));
        let mut to = Renaming::for_group(&shop);
        let mut from = Renaming::for_member(&shop);
        for version in 0..=3 {
            let short = subscription(version, ["orders", "returns"]);
            let full = subscription(version, ["shop/orders", "shop/returns"]);
            assert_eq!(to.subscription(short.clone()), full);
            assert_eq!(from.subscription(full), short);
        }
        assert_eq!(to.assignment(assignment("orders")), assignment("shop/orders"));
        assert_eq!(from.assignment(assignment("shop/orders")), assignment("orders"));
        assert_eq!(from.assignment(assignment("orders")), assignment("default/orders"));
    }

    #[test]
    fn unrecognized_data_is_left_unchanged() {
        let shop = Names::of(Some(Name::parse("shop").unwrap()));
        let whole = subscription(1, ["orders", "returns"]);
        for size in 0..whole.len() {
            let part = whole.slice(..size);
            assert_eq!(Renaming::for_group(&shop).subscription(part.clone()), part);
        }
        assert_eq!(Renaming::for_group(&Names::default()).subscription(whole.clone()), whole);
    }

    #[test]
    fn oversized_output_is_truncated_at_a_size_that_the_coordinator_rejects() {
        let shop = Names::of(Some(Name::parse(&"s".repeat(249)).unwrap()));
        let mut request = vec![0, 0];
        request.extend_from_slice(&500_000_u32.to_be_bytes());
        (0..500_000).for_each(|_| text(&mut request, "a"));
        let mut renaming = Renaming::for_group(&shop);
        let written: Vec<usize> = (0..3).map(|_| renaming.subscription(request.clone().into()).len()).collect();
        assert!((TOO_LARGE..TOO_LARGE + 1_000).contains(&written[0]), "{written:?}");
        assert_eq!(written[1..], [request.len(); 2]);
    }
}
