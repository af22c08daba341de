//! Where a consumer group goes on, set from outside while it has no members.

use std::time::{SystemTime, UNIX_EPOCH};

use axum::http::Uri;
use quorate::{Client, ErrorCode, PartitionId, PartitionIndex, TopicInfo};
use quorate_views::{ResetPartitionView, ResetView};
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
    let committed = match client.group(&group).await {
        Ok(info) => info.committed,
        Err(error) if error.code() == Some(ErrorCode::UnknownGroup) => Vec::new(),
        Err(error) => return Err(error.into()),
    };
    let id = |index| PartitionId { topic: topic.id, index };
    let before = |id| committed.iter().find(|(of, _)| *of == id).map(|(_, committed)| committed.offset);
    let reset: Vec<_> = offsets.iter().map(|(index, offset)| (id(*index), Some(*offset))).collect();
    client.reset_group(&group, &reset).await?;
    let partitions = offsets.into_iter().map(|(partition, now)| ResetPartitionView {
        partition,
        before: before(id(partition)),
        now,
    });
    Ok(Line(ResetView { group: group.to_string(), topic: topic.name.to_string(), partitions: partitions.collect() }))
}

/// The offset that a position means in each of these partitions. They hold it, or end there.
async fn offsets(
    client: &Client,
    topic: &TopicInfo,
    mut partitions: Vec<PartitionIndex>,
    position: Position,
) -> Result<Vec<(PartitionIndex, u64)>, Problem> {
    partitions.sort_unstable();
    partitions.dedup();
    if let Some(unknown) = partitions.iter().find(|partition| **partition >= topic.config.partitions) {
        return Err(records::unknown_partition(topic, *unknown));
    }
    let find = |position| records::resolve(client, topic, &partitions, position);
    let may_be_beyond = matches!(position, Position::Offset(_) | Position::After(_));
    let found = find(position).await?;
    if may_be_beyond {
        let (first, end) = (find(Position::First).await?, find(Position::Last).await?);
        for &partition in &partitions {
            let (offset, first, end) = (found.get(partition), first.get(partition), end.get(partition));
            if offset < first || offset > end {
                let [offset, first, end] = [offset, first, end].map(Option::unwrap_or_default);
                return Err(Problem::malformed(format!(
                    "partition {partition} of topic {} holds offsets from {first} to before {end}, not {offset}: use one up to {end}",
                    topic.name
                )));
            }
        }
    }
    Ok(partitions.into_iter().filter_map(|partition| Some((partition, found.get(partition)?))).collect())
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
