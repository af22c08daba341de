//! Settings for Kafka clients.

use serde::{Deserialize, Serialize};

/// Settings for Kafka clients. They use the same port as native clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KafkaConfig {
    /// If true, a topic that does not exist is created automatically when a Kafka client requests it by name. It gets 4
    /// partitions with 3 replicas each, or one replica per node in a smaller cluster. Default `false`, because a
    /// mistyped name would also create a topic; `quorate local start` enables it.
    pub create_topics: bool,
}
