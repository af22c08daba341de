//! The entity tags of keys and partitions in a topic that was restored or recovered.
//!
//! A tag is an offset, such as `"41"`. If a lost history may have used that offset too, the ID of the new one follows:
//! `"41~9f3a"`. Handlers see only offsets.

use axum::{
    http::{
        HeaderMap, HeaderValue,
        header::{ETAG, IF_MATCH, IF_NONE_MATCH},
    },
    response::{IntoResponse, Response},
};
use quorate::{Client, PartitionIndex, Timeline, TopicInfo, Version, partition_of_key};

use crate::{conditions, problem::Problem};

/// Converts between the tags and the offsets of one key or partition.
#[derive(Debug, Default)]
pub(super) struct Tags {
    timeline: Timeline,
    /// The partitions that a tag may refer to.
    partitions: Vec<PartitionIndex>,
    /// True if the offset is that of a record, and not the end of a partition.
    is_of_record: bool,
}

impl Tags {
    pub(super) async fn of_key(client: &Client, topic: &TopicInfo, key: &[u8]) -> Result<Self, Problem> {
        let partition = partition_of_key(key, topic.config.partitions);
        Ok(Self { is_of_record: true, ..Self::of_partition(client, topic, Some(partition)).await? })
    }

    pub(super) async fn of_partition(
        client: &Client,
        topic: &TopicInfo,
        partition: Option<PartitionIndex>,
    ) -> Result<Self, Problem> {
        let partitions = partition.map_or_else(|| (0..topic.config.partitions).collect(), |only| vec![only]);
        Ok(Self { timeline: client.timeline(topic).await?, partitions, is_of_record: false })
    }

    fn is_valid(&self, offset: u64, history: u64) -> bool {
        let end = offset.saturating_add(self.is_of_record.into());
        self.partitions.iter().all(|partition| self.timeline.contains(history, *partition, end))
    }

    /// Replaces the tags in the conditions of a request by their offsets, and drops those of lost histories.
    pub(super) fn accept(&self, headers: &mut HeaderMap) -> Result<(), Problem> {
        for name in [IF_MATCH, IF_NONE_MATCH] {
            let lines: Vec<_> =
                headers.get_all(&name).iter().map(|line| String::from_utf8_lossy(line.as_bytes())).collect();
            if lines.is_empty() || self.timeline.id() == 0 {
                continue;
            }
            let convert = |tag: &str| match parse(tag) {
                Some(Version { offset, history }) => self.is_valid(offset, history).then(|| format!("\"{offset}\"")),
                None => Some(tag.to_owned()),
            };
            let list: Vec<_> = lines.join(",").split(',').filter_map(convert).collect();
            if list.is_empty() && name == IF_MATCH {
                return Err(conditions::failed(
                    "the topic was restored or recovered, and this ETag may be that of a lost record: read again and \
                     send the new ETag",
                ));
            }
            headers.insert(
                name,
                HeaderValue::from_bytes(list.join(",").as_bytes())
                    .map_err(|error| Problem::malformed(error.to_string()))?,
            );
        }
        Ok(())
    }

    /// Adds the history to the tag of a response, if its offset is ambiguous.
    pub(super) fn issue(&self, response: impl IntoResponse) -> Response {
        let mut response = response.into_response();
        if let Some(Version { offset, .. }) = response.headers().get(ETAG).and_then(|tag| parse(tag.to_str().ok()?)) {
            let history = match self.partitions[..] {
                [only] => self.timeline.origin(only, offset.saturating_add(self.is_of_record.into())),
                _ => self.timeline.id(),
            };
            if history != 0
                && let Ok(tag) = HeaderValue::try_from(format!("\"{}\"", Version { offset, history }))
            {
                response.headers_mut().insert(ETAG, tag);
            }
        }
        response
    }
}

/// Parses a quoted tag.
fn parse(tag: &str) -> Option<Version> {
    tag.trim().strip_prefix('"')?.strip_suffix('"')?.parse().ok()
}
