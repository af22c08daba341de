//! The identity of a topic in the source, which a mirror stores as its option `mirror.source`.

use std::fmt;

use quorate::{TopicOptions, topic_options::MIRROR_SOURCE};

/// The IDs of a cluster and of a topic in it. Its text is `CLUSTER/TOPIC`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SourceId {
    cluster: String,
    /// 0 if the source has no topic IDs.
    topic: u128,
}

impl SourceId {
    pub(crate) fn new(cluster: &str, topic: u128) -> Self {
        const CLUSTER_CHARS_MAX: usize = 256;
        let printable = |character: char| if character.is_ascii_graphic() { character } else { '?' };
        Self { cluster: cluster.chars().take(CLUSTER_CHARS_MAX).map(printable).collect(), topic }
    }

    /// Returns the source of a mirror. One that was not set by a copier matches no cluster.
    pub(crate) fn of(options: &TopicOptions) -> Self {
        Self::parse(options.get(MIRROR_SOURCE).unwrap_or_default())
    }

    pub(crate) fn parse(text: &str) -> Self {
        let parsed =
            text.rsplit_once('/').and_then(|(cluster, topic)| Some((cluster, u128::from_str_radix(topic, 16).ok()?)));
        parsed.map_or_else(|| Self::new(text, u128::MAX), |(cluster, topic)| Self::new(cluster, topic))
    }

    /// Checks that the topic is in the cluster with this ID.
    pub(crate) fn check_cluster(&self, cluster: &str) -> Result<(), String> {
        let found = Self::new(cluster, 0).cluster;
        if self.cluster == found {
            return Ok(());
        }
        Err(format!(
            "the topic was copied from cluster {}, but the source is cluster {found}; correct --from, or delete the \
             mirror to copy it again",
            self.cluster
        ))
    }

    /// Checks that the topic which the source has now is this one. A source gets topic IDs when it is upgraded.
    pub(crate) fn check(&self, found: &Self) -> Result<(), String> {
        self.check_cluster(&found.cluster)?;
        if self.topic != 0 && self.topic != found.topic {
            return Err(
                "the topic has another ID in the source now, so it was deleted and created again; promote the \
                 mirror with --force, or delete it to copy the new topic"
                    .to_owned(),
            );
        }
        Ok(())
    }
}

impl fmt::Display for SourceId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{:032x}", self.cluster, self.topic)
    }
}
