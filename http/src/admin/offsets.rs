//! Where a consumer group goes on, set from outside while it has no members.

use std::time::{SystemTime, UNIX_EPOCH};

use axum::http::Uri;
use quorate::{Client, PartitionIndex, TopicInfo};
use quorate_views::{ResetError, ResetOffsets, ResetView, apply_reset, committed_offsets, plan_reset};
use serde::{Deserialize, Serialize};
use utoipa::{
    PartialSchema, ToSchema,
    openapi::{
        RefOr, Schema,
        schema::{ObjectBuilder, SchemaType, Type},
    },
};

use super::{Line, fields::Fields, places::OfGroup};
use crate::{
    asker::Asker,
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
    /// The position. A time in the future can only be a mistake: it would stand for the end.
    pub(super) fn position(self, now: SystemTime) -> Result<Position, Problem> {
        let text = match self {
            Self::Number(offset) => return Ok(Position::Offset(offset)),
            Self::Text(text) => text,
        };
        let now_ms = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        match text.parse().map_err(Problem::malformed)? {
            Position::AtTime(ms) if u128::try_from(ms).is_ok_and(|ms| ms > now_ms) => {
                Err(Problem::malformed(format!("{text} lies in the future: write last for the end")))
            }
            position => Ok(position),
        }
    }
}

/// Where a consumer group is to go on.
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
    /// These partitions only; all if they are not given.
    partitions: Option<Vec<PartitionIndex>>,
    /// `first`, `last`, an offset, `-20` for the last 20 records, a time such as `@-1h`, or where a reader was (`Quorate-Next`).
    #[schema(required, nullable = false)]
    to: Option<TextOrNumber>,
}

/// Set where a consumer group goes on
///
/// The group must have no members. If there is no such group, this creates it.
#[utoipa::path(
    put,
    path = "/v1/groups/{group}/offsets",
    tag = "groups",
    params(OfGroup),
    request_body = Reset,
    responses(
        (status = 200, description = "The group goes on there", body = ResetView),
        (status = 404, description = "There is no such topic or partition"),
        (status = 409, description = "The group has members: stop them first"),
    ),
)]
pub(super) async fn put(
    asker: Asker,
    InPath(group): InPath<OfGroup>,
    uri: Uri,
    given: Fields<Reset>,
) -> Result<Line<ResetView>, Problem> {
    Query::read(&uri, &[])?;
    let (group, client) = (group.name()?, &asker.client);
    let Reset { topic, partitions, to } = given.parsed()?;
    let (Some(topic), Some(to)) = (topic, to) else {
        return Err(Problem::malformed(
            "say which topic and where to go on, as in {\"topic\": \"orders\", \"to\": \"@-1h\"}",
        ));
    };
    let (to, topic) = (to.position(SystemTime::now())?, client.topic(&query::topic(&topic)?).await?);
    let partitions = partitions.unwrap_or_else(|| (0..topic.config.partitions).collect());
    let offsets = offsets(client, &topic, partitions, to).await?;
    let committed = committed_offsets(client, &group).await?;
    apply_reset(client, &group, &topic, &offsets).await?;
    Ok(Line(ResetView::new(&group, &topic, &committed, &offsets)))
}

/// The offset that a position means in each of these partitions. They hold it, or end there.
async fn offsets(
    client: &Client,
    topic: &TopicInfo,
    mut partitions: Vec<PartitionIndex>,
    position: Position,
) -> Result<ResetOffsets, Problem> {
    partitions.sort_unstable();
    partitions.dedup();
    if let Some(unknown) = partitions.iter().find(|partition| **partition >= topic.config.partitions) {
        return Err(records::unknown_partition(topic, *unknown));
    }
    let everywhere = |position| partitions.iter().map(|&partition| (partition, position)).collect();
    let positions = match position {
        Position::First => everywhere(quorate::Position::First),
        Position::Last => everywhere(quorate::Position::Last),
        Position::Offset(offset) => everywhere(quorate::Position::Offset(offset)),
        Position::AtTime(ms) => everywhere(quorate::Position::AtTime { ms }),
        // These forms exist only over HTTP, and stand for a different offset in each partition.
        Position::Newest(_) | Position::After(_) => {
            let is_in_range = matches!(position, Position::Newest(_));
            let cursor = records::resolve(client, topic, &partitions, position).await?;
            let offsets = partitions.iter().filter_map(|&partition| Some((partition, cursor.get(partition)?)));
            if is_in_range {
                return Ok(offsets.collect());
            }
            offsets.map(|(partition, offset)| (partition, quorate::Position::Offset(offset))).collect()
        }
    };
    let planned = plan_reset(positions, |partition, query| client.offset(&topic.name, partition, query)).await;
    planned.map_err(|error| match error {
        ResetError::Lookup(error) => error.into(),
        ResetError::OutOfRange { partition, offset, first, end } => Problem::malformed(format!(
            "partition {partition} of topic {} holds offsets from {first} to before {end}, not {offset}: use one up to {end}",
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
        assert_eq!(read("@1700000000"), Ok(Position::AtTime(1_700_000_000_000)));
        let why = |text| read(text).unwrap_err().detail;
        assert!(why("newest").contains("first, last, an offset") && why("@soon").contains("@-1h"));
        assert!(why("@2100-01-01T00:00:00Z").contains("lies in the future"));
    }
}
