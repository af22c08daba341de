//! The endpoints that reset and delete the offsets of a consumer group.

use std::time::{SystemTime, UNIX_EPOCH};

use axum::http::Uri;
use quorate::{Isolation, PartitionIndex, TimeKind, TopicInfo};
use quorate_views::{
    OffsetsDeletedView, ResetError, ResetOffsets, ResetView, apply_reset, committed_offsets, plan_reset,
    readable_offset,
};
use serde::{Deserialize, Serialize};
use utoipa::{
    PartialSchema, ToSchema,
    openapi::{
        RefOr, Schema,
        schema::{ObjectBuilder, SchemaType, Type},
    },
};

use super::{Line, fields::Fields, path_params::OfGroup};
use crate::{
    caller::Caller,
    problem::Problem,
    query::{self, InPath, Query},
    records::{self, Position},
};

/// An offset as a number, or a position as text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum TextOrNumber {
    Number(u64),
    Text(String),
}

impl PartialSchema for TextOrNumber {
    fn schema() -> RefOr<Schema> {
        let types = SchemaType::from_iter([Type::Integer, Type::String]);
        ObjectBuilder::new().schema_type(types).minimum(Some(0)).into()
    }
}

impl ToSchema for TextOrNumber {}

impl TextOrNumber {
    /// Parses the position. A time in the future is rejected as a mistake, because it would resolve to the end offset.
    pub(super) fn position(self, now: SystemTime) -> Result<Position, Problem> {
        let text = match self {
            Self::Number(offset) => return Ok(Position::Offset(offset)),
            Self::Text(text) => text,
        };
        let now_ms = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        match text.parse().map_err(Problem::malformed)? {
            Position::AtTime(ms, _) if u128::try_from(ms).is_ok_and(|ms| ms > now_ms) => {
                Err(Problem::malformed(format!("{text} is in the future: use last for the end offset")))
            }
            position => Ok(position),
        }
    }
}

/// The new position of a consumer group.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Reset {
    /// The topic.
    #[schema(
        required,
        nullable = false,
        pattern = "^[A-Za-z0-9_-]{1,100}([:/][A-Za-z0-9_-]{1,100})?$",
        example = "orders"
    )]
    topic: Option<String>,
    /// The partitions to reset. Default: all partitions.
    partitions: Option<Vec<PartitionIndex>>,
    /// `first`, `last`, an offset, `-20` for the last 20 records, a time such as `@-1h` or `2026-01-31T12:00`
    /// (UTC unless it has an offset), or a cursor from `Quorate-Next`.
    #[schema(required, nullable = false)]
    to: Option<TextOrNumber>,
    /// The time to which `to` refers: `arrival` (default), when the leader received a record, or `timestamp`, the
    /// record's own.
    by: Option<String>,
}

/// Reset the offsets of a consumer group
///
/// The group must have no active members. If the group does not exist, it is created.
#[utoipa::path(
    put,
    path = "/v1/groups/{group}/offsets",
    tag = "groups",
    params(OfGroup),
    request_body = Reset,
    responses(
        (status = 200, description = "The offsets were reset", body = ResetView),
        (status = 404, description = "The topic or partition does not exist"),
        (status = 409, description = "The group has active members: stop them first"),
    ),
)]
pub(super) async fn put(
    caller: Caller,
    InPath(group): InPath<OfGroup>,
    uri: Uri,
    given: Fields<Reset>,
) -> Result<Line<ResetView>, Problem> {
    Query::read(&uri, &[])?;
    let group = group.name()?;
    let client = &caller.client;
    let Reset { topic, partitions, to, by } = given.parsed()?;
    let (Some(topic), Some(to)) = (topic, to) else {
        return Err(Problem::malformed(
            "the fields topic and to are required, for example {\"topic\": \"orders\", \"to\": \"@-1h\"}",
        ));
    };
    let to = to.position(SystemTime::now())?.by(by.as_deref())?;
    let topic = client.topic(&query::topic(&topic)?).await?;
    let partitions = partitions.unwrap_or_else(|| (0..topic.config.partitions).collect());
    let offsets = offsets(&caller, &topic, partitions, to).await?;
    let committed = committed_offsets(client, &group).await?;
    apply_reset(client, &group, &topic, &offsets).await?;
    Ok(Line(ResetView::new(&group, &topic, &committed, &offsets)))
}

/// Delete the offsets of a consumer group in one topic
///
/// The topic then no longer counts as lag. The group may have members, but none that reads the topic.
#[utoipa::path(
    delete,
    path = "/v1/groups/{group}/offsets",
    operation_id = "delete_offsets",
    tag = "groups",
    params(OfGroup, ("topic" = String, Query, description = "The topic", example = "orders")),
    responses(
        (status = 200, description = "The offsets were deleted", body = OffsetsDeletedView),
        (status = 404, description = "The group or the topic does not exist"),
        (status = 409, description = "A member reads the topic: stop it first"),
    ),
)]
pub(super) async fn delete(
    caller: Caller,
    InPath(group): InPath<OfGroup>,
    uri: Uri,
) -> Result<Line<OffsetsDeletedView>, Problem> {
    let group = group.name()?;
    let query = Query::read(&uri, &["topic"])?;
    let topic =
        query::topic(query.text("topic")?.ok_or_else(|| Problem::malformed("the topic is missing: add ?topic=NAME"))?)?;
    let partitions = caller.client.delete_offsets(&group, &topic).await?;
    Ok(Line(OffsetsDeletedView { group: group.as_str().to_owned(), topic: topic.to_string(), partitions }))
}

/// Resolves a position in each of `partitions` to an offset between the first retained offset and the last stable
/// offset.
async fn offsets(
    caller: &Caller,
    topic: &TopicInfo,
    mut partitions: Vec<PartitionIndex>,
    position: Position,
) -> Result<ResetOffsets, Problem> {
    let client = &caller.client;
    partitions.sort_unstable();
    partitions.dedup();
    if let Some(unknown) = partitions.iter().find(|partition| **partition >= topic.config.partitions) {
        return Err(records::unknown_partition(topic, *unknown));
    }
    let everywhere = |position| partitions.iter().map(|&partition| (partition, position)).collect();
    let by = if let Position::AtTime(_, by) = position { by } else { TimeKind::default() };
    let positions = match position {
        Position::First => everywhere(quorate::Position::First),
        Position::Last => everywhere(quorate::Position::Last),
        Position::Offset(offset) => everywhere(quorate::Position::Offset(offset)),
        Position::AtTime(ms, _) => everywhere(quorate::Position::AtTime { ms }),
        // These forms stand for a different offset in each partition.
        Position::Newest(_) | Position::After(_) => {
            let is_in_range = matches!(position, Position::Newest(_));
            let cursor =
                records::resolve(&caller.read_bytes, client, topic, &partitions, position, Isolation::Committed)
                    .await?;
            let offsets = partitions.iter().filter_map(|&partition| Some((partition, cursor.get(partition)?)));
            if is_in_range {
                return Ok(offsets.collect());
            }
            offsets.map(|(partition, offset)| (partition, quorate::Position::Offset(offset))).collect()
        }
    };
    let lookup = |partition, query| readable_offset(client, topic, partition, (query, by), Isolation::Committed);
    let planned = plan_reset(positions, lookup).await;
    planned.map_err(|error| match error {
        ResetError::Lookup(error) => error.into(),
        ResetError::OutOfRange { partition, offset, first, end } => Problem::malformed(format!(
            "offset {offset} is out of range for partition {partition} of topic {}: use an offset between {first} and \
             {end}",
            topic.name
        )),
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::time::Duration;

    use super::*;

    fn read(text: &str) -> Result<Position, Problem> {
        TextOrNumber::Text(text.to_owned()).position(UNIX_EPOCH + Duration::from_secs(1_700_000_000))
    }

    #[test]
    fn a_time_to_come_is_a_mistake() {
        assert_eq!(TextOrNumber::Number(42).position(UNIX_EPOCH), Ok(Position::Offset(42)));
        assert_eq!((read("42"), read("last")), (Ok(Position::Offset(42)), Ok(Position::Last)));
        assert_eq!(read("@1700000000"), Ok(Position::AtTime(1_700_000_000_000, TimeKind::Arrival)));
        let why = |text| read(text).unwrap_err().detail;
        assert!(why("newest").contains("first, last, an offset") && why("@soon").contains("@-1h"));
        assert!(why("@2100-01-01T00:00:00Z").contains("is in the future"));
    }
}
