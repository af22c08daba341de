//! The location of an error: its topic, partition and node.

use std::fmt;

use quorate_cluster_config::{NodeId, PartitionIndex, TopicName};

/// The location of an error: the topic, partition and node involved, where known. Returned by
/// [`Error::place`](crate::Error::place) and [`ProduceError::place`](crate::ProduceError::place). It displays without
/// the node, as in "partition 3 of topic orders".
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// The topic.
    pub topic: Option<TopicName>,
    /// The partition.
    pub partition: Option<PartitionIndex>,
    /// The last node contacted.
    pub node: Option<NodeId>,
}

/// The constructors return boxes, as errors hold them: a large error would make every `Result` large.
impl Place {
    /// A topic as a whole.
    pub(crate) fn of_topic(topic: &TopicName) -> Box<Self> {
        Box::new(Self { topic: Some(topic.clone()), ..Self::default() })
    }

    /// A partition. `topic` is `None` if the topic's name is unknown.
    pub(crate) fn of_partition(topic: Option<&TopicName>, partition: PartitionIndex) -> Box<Self> {
        Box::new(Self { topic: topic.cloned(), partition: Some(partition), node: None })
    }

    /// The same place with this node, if one is given.
    pub(crate) fn at(&self, node: Option<NodeId>) -> Box<Self> {
        Box::new(Self { node: node.or(self.node), ..self.clone() })
    }
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.topic, self.partition) {
            (Some(topic), Some(partition)) => write!(formatter, "partition {partition} of topic {topic}"),
            (None, Some(partition)) => write!(formatter, "partition {partition}"),
            (Some(topic), None) => write!(formatter, "topic {topic}"),
            (None, None) => formatter.write_str("the cluster"),
        }
    }
}
