//! The mapping of topics and nodes to Kafka's topic names, topic ids and broker ids.

use std::sync::{Arc, OnceLock};

use quorate_cluster_config::{
    ClusterId, DEFAULT_STREAM, Name, NodeId, PartitionId, PartitionIndex, TopicId, TopicName, TransactionalId,
};
use quorate_coordinator::{check_pattern, expand_quotes};
use quorate_kafka_protocol::{ApiKey, ErrorCode};
use quorate_metadata::{MetadataState, TopicAccess, TopicRow};
use quorate_node_broker::access::{self, Access, Requirement};

use super::permissions;
use crate::{log, wire::error::KafkaError};

/// The upper half of the UUIDs of topics that were created before UUIDs depended on the cluster.
const SHARED_UUID: u64 = u64::from_be_bytes(*b"quorate\x01");

/// The APIs that tell an invalid topic name from an unknown one, as in Kafka.
const VALIDATE_NAMES: [ApiKey; 4] =
    [ApiKey::Metadata, ApiKey::DescribeConfigs, ApiKey::AlterConfigs, ApiKey::DescribeProducers];

/// Returns the broker id of a node. Broker ids have 31 bits, which is more than any cluster needs.
pub(crate) fn broker(node: NodeId) -> Option<i32> {
    i32::try_from(node.0).ok()
}

/// Converts a Kafka partition number to a partition index.
pub(crate) fn partition(number: i32) -> Result<PartitionIndex, ErrorCode> {
    PartitionIndex::try_from(number).map_err(|_| ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
}

/// Returns the partition of a topic with this Kafka partition number, if it exists.
pub(crate) fn partition_of(topic: &TopicRow, number: i32) -> Result<PartitionId, ErrorCode> {
    let index = partition(number).ok().filter(|index| (*index as usize) < topic.partitions.len());
    index.map(|index| PartitionId { topic: topic.id, index }).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
}

/// The topics that are visible to a client, and their names on its listener. A listener that is bound to a stream shows
/// only the topics of that stream, without the stream prefix. Topics on which the client has no permission appear not
/// to exist.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names {
    stream: Option<Name>,
    access: Arc<Access>,
    /// Set before the first request is handled. A client may connect before the node has joined a cluster.
    cluster: OnceLock<ClusterId>,
}

impl Names {
    /// Creates the mapping for a listener that may be bound to a stream.
    pub(crate) fn of(stream: Option<Name>) -> Self {
        Self { stream, ..Self::default() }
    }

    /// Restricts the mapping to a client with these permissions.
    pub(super) fn with_access(self, access: Arc<Access>) -> Self {
        Self { access, ..self }
    }

    /// Sets the cluster to which the topics belong.
    pub(super) fn set_cluster(&self, cluster: ClusterId) {
        self.cluster.get_or_init(|| cluster);
    }

    /// Returns the UUID of a topic. The upper half comes from the cluster id, and the lower half is the topic's id.
    pub(crate) fn uuid(&self, state: &MetadataState, topic: TopicId) -> u128 {
        let cluster = self.cluster.get().map_or(0, |cluster| cluster.0);
        let upper = match state.has_cluster_uuid(topic) {
            // Kafka reserves UUIDs that start with zeros, and avoids those that start with a dash in Base64.
            Some(true) => ((cluster >> 64) as u64 ^ cluster as u64) >> 2 | 1 << 62,
            Some(false) | None => SHARED_UUID,
        };
        u128::from(upper) << 64 | u128::from(topic.0)
    }

    /// Returns the topic id in a UUID, or `None` if the UUID is not from this cluster.
    pub(crate) fn topic_id(&self, state: &MetadataState, uuid: u128) -> Option<TopicId> {
        let topic = TopicId(uuid as u64);
        (state.has_cluster_uuid(topic).is_none() || self.uuid(state, topic) == uuid).then_some(topic)
    }

    /// Returns the client's permissions.
    pub(crate) fn access(&self) -> &Access {
        &self.access
    }

    /// Returns true if the client's permissions let it see a topic, under any name.
    pub(crate) fn is_visible(&self, state: &MetadataState, topic: &TopicRow) -> bool {
        self.access.on_topic(state, topic) >= TopicAccess::See
    }

    /// Returns the stream to which the listener is bound.
    pub(crate) fn stream(&self) -> Option<&Name> {
        self.stream.as_ref()
    }

    /// Checks that the client has the permission on a topic that `api` requires. Fails with `unknown` if the topic is
    /// hidden from the client.
    fn allow<'a>(
        &self,
        state: &MetadataState,
        topic: &'a TopicRow,
        api: ApiKey,
        unknown: ErrorCode,
    ) -> Result<&'a TopicRow, ErrorCode> {
        let needed = permissions::on_topics(api);
        let access = self.access.on_topic(state, topic);
        if access >= needed || self.access.allows(state, topic, needed) {
            self.access.audit_read(topic, needed);
            return Ok(topic);
        }
        self.access.audit_denial(&access::topic_permission(&topic.name, needed));
        Err(if access == TopicAccess::Hidden { unknown } else { ErrorCode::TOPIC_AUTHORIZATION_FAILED })
    }

    /// Checks that the client has the permission that `api` requires on a topic name, whether or not the topic exists.
    pub(crate) fn check_name(&self, state: &MetadataState, name: &TopicName, api: ApiKey) -> Result<(), ErrorCode> {
        let needed = permissions::on_topics(api);
        if self.access.allows_name(state, name, needed) {
            return Ok(());
        }
        self.access.audit_denial(&access::topic_permission(name, needed));
        Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED)
    }

    /// Checks that the client has the cluster permission that `api` requires.
    pub(crate) fn check_cluster(&self, state: &MetadataState, api: ApiKey) -> Result<(), KafkaError> {
        Ok(self.access.check(state, Requirement::Cluster(permissions::on_cluster(api)))?)
    }

    /// Parses a transactional id, and checks that the client has the permission that `api` requires and that the
    /// cluster supports transactions.
    pub(crate) fn transactional_id(
        &self,
        state: &MetadataState,
        name: &str,
        api: ApiKey,
    ) -> Result<TransactionalId, KafkaError> {
        // Few clients show the message.
        let logged = |code, message: String| {
            log::REJECTED_KAFKA_REQUEST.count(format_args!("{message}"));
            KafkaError::new(code, message)
        };
        let denied = ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
        let id = TransactionalId::parse(name).map_err(|error| logged(ErrorCode::INVALID_REQUEST, error.to_string()))?;
        match state.transactions() {
            Ok(_) => {}
            // The level is about to be raised.
            Err(not_yet) if not_yet.older.is_empty() => {
                return Err(KafkaError::new(ErrorCode::COORDINATOR_NOT_AVAILABLE, not_yet.to_string()));
            }
            // The only error code that all clients treat as fatal instead of retrying forever.
            Err(not_yet) => return Err(logged(denied, not_yet.to_string())),
        }
        if !(permissions::describes_transaction(api) && self.access.sees_transaction(state, &id)) {
            let allowed = self.access.check(state, Requirement::Transaction(&id));
            allowed.map_err(|error| KafkaError::new(denied, error.message))?;
        }
        Ok(id)
    }

    /// Parses a topic name. Fails if it is invalid or names an internal topic that is hidden from clients.
    pub(crate) fn parse(&self, name: &str) -> Result<TopicName, ErrorCode> {
        let parsed = match &self.stream {
            None => TopicName::parse(name).ok(),
            Some(stream) => Name::parse(name).ok().map(|topic| TopicName { stream: stream.clone(), topic }),
        };
        parsed.filter(TopicName::is_for_readers).ok_or(ErrorCode::INVALID_TOPIC_EXCEPTION)
    }

    /// Returns the name of a topic on this listener, or `None` if it is not visible there.
    pub(crate) fn visible_name(&self, topic: &TopicName) -> Option<String> {
        match &self.stream {
            _ if !topic.is_for_readers() => None,
            None => Some(topic.to_string()),
            Some(stream) => (topic.stream == *stream).then(|| topic.topic.to_string()),
        }
    }

    /// Returns the topics that the client can see on this listener, with their names.
    pub(crate) fn visible_topics<'a>(&self, state: &'a MetadataState) -> impl Iterator<Item = (String, &'a TopicRow)> {
        let visible = state.topics().filter(move |topic| self.is_visible(state, topic));
        visible.filter_map(|topic| Some((self.visible_name(&topic.name)?, topic)))
    }

    /// Finds a topic by name or, if the name is empty, by UUID. The request version determines which of them is set.
    /// Fails if the client lacks the permission that `api` requires.
    pub(crate) fn find<'a>(
        &self,
        state: &'a MetadataState,
        name: &str,
        uuid: u128,
        api: ApiKey,
    ) -> Result<&'a TopicRow, ErrorCode> {
        if name.is_empty() && uuid != 0 {
            let topic = self.topic_id(state, uuid).and_then(|id| state.topic(id));
            let topic =
                topic.filter(|topic| self.visible_name(&topic.name).is_some()).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
            return self.allow(state, topic, api, ErrorCode::UNKNOWN_TOPIC_ID);
        }
        let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        let name = self.parse(name).map_err(|invalid| if VALIDATE_NAMES.contains(&api) { invalid } else { unknown })?;
        self.allow(state, state.topic_named(&name).ok_or(unknown)?, api, unknown)
    }

    /// Like [`find`](Self::find), for group members. The leader of a classic group also requests the topics of other
    /// streams that other members read, under the names that [`local_name`](Self::local_name) returns.
    pub(crate) fn find_for_group<'a>(
        &self,
        state: &'a MetadataState,
        name: &str,
        uuid: u128,
        api: ApiKey,
    ) -> Result<&'a TopicRow, ErrorCode> {
        let is_foreign = |topic: &TopicName| self.visible_name(topic).is_none() && topic.is_for_readers();
        match TopicName::parse(name).ok().filter(|topic| name.contains('/') && is_foreign(topic)) {
            Some(topic) => {
                let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
                self.allow(state, state.topic_named(&topic).ok_or(unknown)?, api, unknown)
            }
            None => self.find(state, name, uuid, api),
        }
    }

    /// Converts a topic name from a member to the full name that its consumer group uses.
    pub(crate) fn full_name(&self, name: &str) -> String {
        if self.stream.is_none() {
            return name.to_owned();
        }
        // A name with a stream prefix is not local to this listener: it came from the group.
        if name.contains('/') {
            return TopicName::parse(name).map_or_else(|_| name.to_owned(), |topic| topic.to_string());
        }
        self.parse(name).map_or_else(|_| name.to_owned(), |topic| topic.to_string())
    }

    /// Converts a regular expression over this listener's topic names to one over full names.
    pub(crate) fn full_pattern(&self, pattern: String) -> Result<String, KafkaError> {
        match &self.stream {
            _ if pattern.is_empty() => Ok(pattern),
            None => Ok(pattern),
            Some(stream) if stream.as_str() == DEFAULT_STREAM => {
                // It would also match topics of other streams.
                let message = "regular expressions are not supported on a listener bound to the default stream: \
                               subscribe to topics by name";
                Err(KafkaError::new(ErrorCode::INVALID_REGULAR_EXPRESSION, message))
            }
            Some(stream) => {
                // An unmatched parenthesis would otherwise end the group, and an unterminated quote would include its
                // end.
                check_pattern(&pattern)?;
                Ok(format!("{}/(?:{})", stream.as_str().replace('.', "\\."), expand_quotes(&pattern)))
            }
        }
    }

    /// Converts a full topic name to the name that a member uses. This is the inverse of
    /// [`full_name`](Self::full_name).
    pub(crate) fn local_name(&self, name: &str) -> String {
        match (&self.stream, TopicName::parse(name)) {
            (Some(_), Ok(topic)) => {
                self.visible_name(&topic).unwrap_or_else(|| format!("{}/{}", topic.stream, topic.topic))
            }
            _ => name.to_owned(),
        }
    }

    /// Returns true if this listener uses the same topic names as consumer groups.
    pub(crate) fn uses_full_names(&self) -> bool {
        self.stream.is_none()
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn topic_uuids_round_trip_and_foreign_uuids_are_rejected() {
        let id = TopicId(u64::MAX - 3);
        let state = MetadataState::default();
        let ours = names("");
        let theirs = names("");
        ours.set_cluster(ClusterId(1 << 100));
        theirs.set_cluster(ClusterId(2 << 100));
        assert_eq!(ours.topic_id(&state, ours.uuid(&state, id)), Some(id));
        let foreign = [0, 1, u128::MAX, theirs.uuid(&state, id), u128::from(SHARED_UUID) << 64 | 1];
        assert_eq!(foreign.map(|uuid| ours.topic_id(&state, uuid)), [None; 5]);
    }

    fn names(stream: &str) -> Names {
        Names::of(Name::parse(stream).ok())
    }

    #[test]
    fn internal_topics_are_hidden() {
        let parse = |name| names("").parse(name).map(|name| name.to_string());
        assert_eq!(parse("_quorate/consumer-groups"), Err(ErrorCode::INVALID_TOPIC_EXCEPTION));
        assert_eq!(parse("orders"), Ok("orders".to_owned()));
        assert_eq!(parse("a/b/c"), Err(ErrorCode::INVALID_TOPIC_EXCEPTION));
        assert_eq!(names("").visible_name(&TopicName::consumer_groups()), None);
        assert_eq!(names("_quorate").parse("consumer-groups"), Err(ErrorCode::INVALID_TOPIC_EXCEPTION));
        assert_eq!(parse("_quorate/audit"), Ok("_quorate/audit".to_owned()));
        assert_eq!(names("").visible_name(&TopicName::audit()).as_deref(), Some("_quorate/audit"));
        assert_eq!(names("shop").visible_name(&TopicName::audit()), None);
    }

    #[test]
    fn a_stream_listener_shows_only_its_topics_without_the_prefix() {
        for (stream, full) in [("shop", "shop/orders"), ("default", "orders")] {
            let topic = names(stream).parse("orders").unwrap();
            assert_eq!(
                (topic.to_string().as_str(), names(stream).visible_name(&topic).as_deref()),
                (full, Some("orders"))
            );
            assert_eq!(names(stream).parse(&format!("{stream}/orders")), Err(ErrorCode::INVALID_TOPIC_EXCEPTION));
            assert_eq!(names(stream).visible_name(&TopicName::parse("other/orders").unwrap()), None);
        }
    }

    #[test]
    fn local_and_full_topic_names_round_trip() {
        for (stream, name, in_group) in [
            ("", "orders", "orders"),
            ("", "shop/orders", "shop/orders"),
            ("shop", "orders", "shop/orders"),
            ("shop", "default/orders", "orders"),
            ("default", "orders", "orders"),
            ("default", "shop/orders", "shop/orders"),
        ] {
            assert_eq!(names(stream).full_name(name), in_group);
            assert_eq!(names(stream).local_name(in_group), name);
        }
        assert_eq!(names("").full_pattern("a|b".to_owned()).unwrap(), "a|b");
        assert_eq!(names("my.shop").full_pattern("a|b".to_owned()).unwrap(), "my\\.shop/(?:a|b)");
        assert_eq!(names("shop").full_pattern(r"\Qa.b".to_owned()).unwrap(), r"shop/(?:a\.b)");
        assert!(names("shop").full_pattern("a)|(.*".to_owned()).is_err(), "it would match other streams");
        assert!(names("default").full_pattern("a|b".to_owned()).is_err());
        assert_eq!(names("shop").local_name("orders"), "default/orders");
        assert_eq!(names("shop").full_name("no name"), "no name");
    }
}
