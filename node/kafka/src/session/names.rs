//! Topics and nodes under the names and numbers that Kafka's protocol has for them.

use std::sync::Arc;

use quorate_cluster_config::{DEFAULT_STREAM, Name, NodeId, PartitionIndex, TopicId, TopicName};
use quorate_kafka_protocol::{ApiKey, ErrorCode};
use quorate_metadata::{MetadataState, TopicAccess, TopicRow};
use quorate_node_broker::access::{self, Access, Requirement};

use super::permissions;
use crate::wire::error::KafkaError;

/// The first half of the UUIDs of topics, the second one is the topic's id. Kafka keeps UUIDs with a first half of 0 to itself.
const TOPIC_UUID: u64 = u64::from_be_bytes(*b"quorate\x01");

pub(crate) fn uuid(topic: TopicId) -> u128 {
    u128::from(TOPIC_UUID) << 64 | u128::from(topic.0)
}

/// The topic that a UUID stands for, if it is of this cluster's kind.
pub(crate) fn topic_id(uuid: u128) -> Option<TopicId> {
    (uuid >> 64 == u128::from(TOPIC_UUID)).then_some(TopicId(uuid as u64))
}

/// The number of a broker. Kafka has 31 bits for it, and no cluster has ever had so many nodes.
pub(crate) fn broker(node: NodeId) -> Option<i32> {
    i32::try_from(node.0).ok()
}

/// The index of a partition.
pub(crate) fn partition(number: i32) -> Result<PartitionIndex, ErrorCode> {
    PartitionIndex::try_from(number).map_err(|_| ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
}

/// The topics that clients of a listener see, and what they call them. At a listener that is bound to a stream, these are the topics
/// of that stream, without its name. Topics on which a client has no right do not exist for it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names {
    stream: Option<Name>,
    access: Arc<Access>,
}

impl Names {
    /// The names at a listener that is bound to this stream, or to none.
    pub(crate) fn of(stream: Option<Name>) -> Self {
        Self { stream, access: Arc::default() }
    }

    /// The same for a client with these rights.
    pub(super) fn used_by(self, access: Arc<Access>) -> Self {
        Self { access, ..self }
    }

    /// The rights of the client.
    pub(crate) fn access(&self) -> &Access {
        &self.access
    }

    /// Whether the client sees a topic, whatever it calls it.
    pub(crate) fn sees(&self, state: &MetadataState, topic: &TopicRow) -> bool {
        self.access.on_topic(state, topic) >= TopicAccess::See
    }

    /// The stream to which the listener is bound.
    pub(crate) fn stream(&self) -> Option<&Name> {
        self.stream.as_ref()
    }

    /// Whether the client may do with a topic what a request needs; `unknown` if it may not even see it.
    fn allow<'a>(
        &self,
        state: &MetadataState,
        topic: &'a TopicRow,
        api: ApiKey,
        unknown: ErrorCode,
    ) -> Result<&'a TopicRow, ErrorCode> {
        let needed = permissions::on_topics(api);
        let access = self.access.on_topic(state, topic);
        if access >= needed {
            self.access.audit_use(topic, needed);
            return Ok(topic);
        }
        self.access.audit_denial(&access::topic_permission(&topic.name, needed));
        Err(if access == TopicAccess::Hidden { unknown } else { ErrorCode::TOPIC_AUTHORIZATION_FAILED })
    }

    /// Whether the client may do this with a topic of this name, even if there is none.
    pub(crate) fn check_name(&self, state: &MetadataState, name: &TopicName, api: ApiKey) -> Result<(), ErrorCode> {
        let needed = permissions::on_topics(api);
        if self.access.on_name(state, name) >= needed {
            return Ok(());
        }
        self.access.audit_denial(&access::topic_permission(name, needed));
        Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED)
    }

    /// Whether the client may make a request that is about neither topics nor groups.
    pub(crate) fn check_cluster(&self, state: &MetadataState, api: ApiKey) -> Result<(), KafkaError> {
        Ok(self.access.check(state, Requirement::Cluster(permissions::on_cluster(api)))?)
    }

    /// The name of a topic if it is valid, and one that clients may see.
    pub(crate) fn parse(&self, name: &str) -> Result<TopicName, ErrorCode> {
        let parsed = match &self.stream {
            None => TopicName::parse(name).ok(),
            Some(stream) => Name::parse(name).ok().map(|topic| TopicName { stream: stream.clone(), topic }),
        };
        parsed.filter(TopicName::is_for_readers).ok_or(ErrorCode::INVALID_TOPIC_EXCEPTION)
    }

    /// What clients call a topic; `None` if they do not see it.
    pub(crate) fn shown(&self, topic: &TopicName) -> Option<String> {
        match &self.stream {
            _ if !topic.is_for_readers() => None,
            None => Some(topic.to_string()),
            Some(stream) => (topic.stream == *stream).then(|| topic.topic.to_string()),
        }
    }

    /// The topic of this name or, if that is empty, of this UUID. Which of them a request has depends on its version. Refused if the
    /// client may not do with it what the request needs.
    pub(crate) fn find<'a>(
        &self,
        state: &'a MetadataState,
        name: &str,
        uuid: u128,
        api: ApiKey,
    ) -> Result<&'a TopicRow, ErrorCode> {
        if name.is_empty() {
            let topic = topic_id(uuid).and_then(|id| state.topic(id));
            let topic = topic.filter(|topic| self.shown(&topic.name).is_some()).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
            return self.allow(state, topic, api, ErrorCode::UNKNOWN_TOPIC_ID);
        }
        let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        self.allow(state, state.topic_named(&self.parse(name)?).ok_or(unknown)?, api, unknown)
    }

    /// As [`find`](Self::find), for members of groups: the leader of a classic group also asks for topics of other streams that other
    /// members read, by the names that [`own_name`](Self::own_name) gives them.
    pub(crate) fn find_for_group<'a>(
        &self,
        state: &'a MetadataState,
        name: &str,
        uuid: u128,
        api: ApiKey,
    ) -> Result<&'a TopicRow, ErrorCode> {
        let is_foreign = |topic: &TopicName| self.shown(topic).is_none() && topic.is_for_readers();
        match TopicName::parse(name).ok().filter(|topic| name.contains('/') && is_foreign(topic)) {
            Some(topic) => {
                let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
                self.allow(state, state.topic_named(&topic).ok_or(unknown)?, api, unknown)
            }
            None => self.find(state, name, uuid, api),
        }
    }

    /// The name by which a consumer group knows the topic that one of its members names.
    pub(crate) fn full_name(&self, name: &str) -> String {
        if self.stream.is_none() {
            return name.to_owned();
        }
        // A name with a stream is none of this listener: it came from the group.
        if name.contains('/') {
            return TopicName::parse(name).map_or_else(|_| name.to_owned(), |topic| topic.to_string());
        }
        self.parse(name).map_or_else(|_| name.to_owned(), |topic| topic.to_string())
    }

    /// The regular expression for the names of topics in a consumer group, from one for the names here.
    pub(crate) fn full_pattern(&self, pattern: String) -> Result<String, KafkaError> {
        match &self.stream {
            _ if pattern.is_empty() => Ok(pattern),
            None => Ok(pattern),
            Some(stream) if stream.as_str() == DEFAULT_STREAM => {
                // It would match topics of other streams, too.
                let message = "the listener is bound to the stream default: name the topics";
                Err(KafkaError::new(ErrorCode::INVALID_REGULAR_EXPRESSION, message))
            }
            Some(stream) => Ok(format!("{}/(?:{pattern})", stream.as_str().replace('.', "\\."))),
        }
    }

    /// What a member calls the topic that its consumer group knows by this name. The other way around, the name is the same again.
    pub(crate) fn own_name(&self, name: &str) -> String {
        match (&self.stream, TopicName::parse(name)) {
            (Some(_), Ok(topic)) => self.shown(&topic).unwrap_or_else(|| format!("{}/{}", topic.stream, topic.topic)),
            _ => name.to_owned(),
        }
    }

    /// Whether topics have the same names here and in consumer groups.
    pub(crate) fn are_full(&self) -> bool {
        self.stream.is_none()
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_topic_has_a_uuid_of_its_own_and_others_belong_to_none() {
        let id = TopicId(u64::MAX - 3);
        assert_eq!(topic_id(uuid(id)), Some(id));
        assert_eq!([0, 1, u128::MAX, uuid(id) ^ 1 << 64].map(topic_id), [None; 4]);
    }

    fn names(stream: &str) -> Names {
        Names::of(Name::parse(stream).ok())
    }

    #[test]
    fn the_topics_of_the_cluster_itself_are_hidden() {
        let parse = |name| names("").parse(name).map(|name| name.to_string());
        assert_eq!(parse("_quorate/consumer-groups"), Err(ErrorCode::INVALID_TOPIC_EXCEPTION));
        assert_eq!(parse("orders"), Ok("orders".to_owned()));
        assert_eq!(parse("a/b/c"), Err(ErrorCode::INVALID_TOPIC_EXCEPTION));
        assert_eq!(names("").shown(&TopicName::consumer_groups()), None);
        assert_eq!(names("_quorate").parse("consumer-groups"), Err(ErrorCode::INVALID_TOPIC_EXCEPTION));
        assert_eq!(parse("_quorate/audit"), Ok("_quorate/audit".to_owned()));
        assert_eq!(names("").shown(&TopicName::audit()).as_deref(), Some("_quorate/audit"));
        assert_eq!(names("shop").shown(&TopicName::audit()), None);
    }

    #[test]
    fn at_a_listener_of_a_stream_its_topics_have_short_names_and_there_are_no_others() {
        for (stream, full) in [("shop", "shop/orders"), ("default", "orders")] {
            let topic = names(stream).parse("orders").unwrap();
            assert_eq!((topic.to_string().as_str(), names(stream).shown(&topic).as_deref()), (full, Some("orders")));
            assert_eq!(names(stream).parse(&format!("{stream}/orders")), Err(ErrorCode::INVALID_TOPIC_EXCEPTION));
            assert_eq!(names(stream).shown(&TopicName::parse("other/orders").unwrap()), None);
        }
    }

    #[test]
    fn members_of_a_group_mean_the_same_topic_whatever_they_call_it() {
        for (stream, name, in_group) in [
            ("", "orders", "orders"),
            ("", "shop/orders", "shop/orders"),
            ("shop", "orders", "shop/orders"),
            ("shop", "default/orders", "orders"),
            ("default", "orders", "orders"),
            ("default", "shop/orders", "shop/orders"),
        ] {
            assert_eq!(names(stream).full_name(name), in_group);
            assert_eq!(names(stream).own_name(in_group), name);
        }
        assert_eq!(names("").full_pattern("a|b".to_owned()).unwrap(), "a|b");
        assert_eq!(names("my.shop").full_pattern("a|b".to_owned()).unwrap(), "my\\.shop/(?:a|b)");
        assert!(names("default").full_pattern("a|b".to_owned()).is_err());
        assert_eq!(names("shop").own_name("orders"), "default/orders");
        assert_eq!(names("shop").full_name("no name"), "no name");
    }
}
