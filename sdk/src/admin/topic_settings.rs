//! Creates topics, changes their settings, and reads their options.

use std::time::{Duration, Instant};

use quorate_cluster_config::{TopicConfig, TopicName, TopicOptionChanges, TopicOptions};
use quorate_protocol::{
    AlterTopicRequest, ApiError, CreateTopicRequest, ErrorCode, TOPIC_OPTIONS_SINCE, TopicInfo, TopicOptionsRequest,
    TopicSelector, WithOptions,
};

use crate::{TopicAlteration, client::Client, connection::NodeApi, error::Error, place::Place, routing::Call};

/// The polling interval while waiting for the partitions of a new topic to elect leaders.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Added for each partition, because describing a large topic takes CPU time from the node that creates it.
const LEADER_POLL_PER_PARTITION: Duration = Duration::from_micros(50);

impl Client {
    /// Creates a topic and waits, up to the client's timeout, until every partition has a leader. If the timeout
    /// expires after the topic was created, returns the topic in its current state, with some leaders missing.
    ///
    /// If the response is lost, the request is retried. A *topic exists* error on the retry counts as success if the
    /// existing topic has the same configuration.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::TopicExists`], [`ErrorCode::NotEnoughNodes`] or
    /// [`ErrorCode::InvalidRequest`]; [`Error::InvalidArgument`] if a setting is out of range.
    pub async fn create_topic(&self, name: &TopicName, config: TopicConfig) -> Result<TopicInfo, Error> {
        self.create_topic_with_options(name, config, TopicOptionChanges::new()).await
    }

    /// Like [`create_topic`](Self::create_topic), and sets options in the same step. An option that stands for a field
    /// of `config`, such as `retention.ms`, takes precedence. A topic that is protected, tiered, or indexed without
    /// compaction loses the default retention limits; to give it exactly 7 days or 10 GiB, set them as options.
    ///
    /// # Errors
    /// Also [`Error::Refused`] with [`ErrorCode::InvalidRequest`] if an option is rejected, or a node runs a build that
    /// does not support it.
    pub async fn create_topic_with_options(
        &self,
        name: &TopicName,
        mut config: TopicConfig,
        options: TopicOptionChanges,
    ) -> Result<TopicInfo, Error> {
        config.validate().map_err(|error| Error::InvalidArgument(format!("cannot create topic {name}: {error}")))?;
        let mut applied = TopicOptions::default();
        // The node reports invalid options.
        drop(applied.apply(&options.checked().unwrap_or_default(), &mut config.clone()));
        applied.adapt_defaults(&mut config);
        let is_redundant = TopicOptions::EMPTY.first_difference(&options, &config).is_none();
        let deadline = Instant::now() + self.timeout();
        let request = WithOptions { topic: CreateTopicRequest { name: name.clone(), config }, options };
        let call = self.call(format!("create topic {name}")).about(Place::of_topic(name));
        let created = self.router().call_any_tracked(call, |api, context| {
            let request = request.clone();
            async move {
                match request.options.is_empty() || is_redundant && api.version < TOPIC_OPTIONS_SINCE {
                    true => api.create_topic(context, request.topic).await,
                    false if api.version < TOPIC_OPTIONS_SINCE => Ok(Err(older_build())),
                    false => api.create_topic_with_options(context, request).await,
                }
            }
        });
        let topic = match created.await {
            Ok(topic) => topic,
            Err((error, true)) if error.code() == Some(ErrorCode::TopicExists) => {
                match self.created_topic(name, deadline).await? {
                    Some(topic) if self.is_as_requested(&topic, &request).await? => topic,
                    _ => return Err(error),
                }
            }
            Err((error, _)) => return Err(error),
        };
        self.router().topology_mut().merge_topic(&topic);
        Ok(self.wait_for_leaders(topic, deadline).await)
    }

    /// Looks up an existing topic, retrying until the queried node has it too. Returns `None` on timeout.
    async fn created_topic(&self, name: &TopicName, deadline: Instant) -> Result<Option<TopicInfo>, Error> {
        loop {
            match self.topic(name).await {
                Err(error) if error.code() == Some(ErrorCode::UnknownTopic) => {
                    if Instant::now() + LEADER_POLL_INTERVAL >= deadline {
                        return Ok(None);
                    }
                    tokio::time::sleep(LEADER_POLL_INTERVAL).await;
                }
                found => return found.map(Some),
            }
        }
    }

    async fn wait_for_leaders(&self, mut topic: TopicInfo, deadline: Instant) -> TopicInfo {
        while topic.partitions.is_empty() || topic.partitions.iter().any(|partition| partition.leader.is_none()) {
            let now = Instant::now();
            let pause = LEADER_POLL_INTERVAL + LEADER_POLL_PER_PARTITION * topic.config.partitions;
            if now + pause >= deadline {
                break;
            }
            tokio::time::sleep(pause).await;
            let call = Call::new(format!("look up topic {}", topic.name), deadline.saturating_duration_since(now))
                .about(Place::of_topic(&topic.name));
            match self.one_topic(call, TopicSelector::Id(topic.id)).await {
                Ok(newer) => topic = newer,
                Err(error) => {
                    tracing::debug!(%error, "failed to look up the new topic");
                    break;
                }
            }
        }
        topic
    }

    /// Changes the settings of a topic. Returns once the change is committed. New replicas catch up in the background;
    /// see [`tasks`](Self::tasks).
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::UnknownTopic`], [`ErrorCode::NotEnoughNodes`], or
    /// [`ErrorCode::InvalidRequest`] if a setting or option is rejected, or the partition count would decrease;
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time. In that case the change may still
    /// have been committed, and it is safe to retry.
    pub async fn alter_topic(&self, name: &TopicName, alteration: &TopicAlteration) -> Result<(), Error> {
        let TopicAlteration { partitions, replication_factor, retention_time, retention_bytes, options } =
            alteration.clone();
        let id = self.topic(name).await?.id;
        let name = name.clone();
        let call = self.call(format!("alter topic {name}")).about(Place::of_topic(&name));
        let topic = AlterTopicRequest { id, name, partitions, replication_factor, retention_time, retention_bytes };
        let request = WithOptions { topic, options };
        self.change(call, |api, context| {
            let request = request.clone();
            async move {
                match request.options.is_empty() {
                    true => api.alter_topic(context, request.topic).await,
                    false if api.version < TOPIC_OPTIONS_SINCE => Ok(Err(older_build())),
                    false => api.alter_topic_with_options(context, request).await,
                }
            }
        })
        .await
    }

    /// Returns the options that are set on a topic. [`TopicOptions::values`] adds the defaults.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time.
    pub async fn topic_options(&self, topic: &TopicInfo) -> Result<TopicOptions, Error> {
        let call = self.call(format!("read the options of topic {}", topic.name)).about(Place::of_topic(&topic.name));
        let min_metadata_index = self.router().topology().metadata_index().max(topic.created_at);
        let request = TopicOptionsRequest { topic: topic.id, min_metadata_index };
        let ask = |api: NodeApi, context| async move {
            match api.version < TOPIC_OPTIONS_SINCE {
                // No topic has options while such a node is in the cluster.
                true => Ok(Ok(TopicOptions::default())),
                false => api.topic_options(context, request).await,
            }
        };
        self.router().call_any(call, ask).await
    }

    /// Returns true if an existing topic is the one that `request` would have created.
    async fn is_as_requested(
        &self,
        topic: &TopicInfo,
        request: &WithOptions<CreateTopicRequest>,
    ) -> Result<bool, Error> {
        // A newer node may know options that this build does not.
        let changes = request.options.checked().unwrap_or_else(|_| request.options.clone());
        let mut config = request.topic.config.clone();
        let has_config = TopicOptions::default().apply(&changes, &mut config).is_ok() && topic.config == config;
        if !has_config || changes.is_empty() {
            return Ok(has_config);
        }
        Ok(self.topic_options(topic).await?.first_difference(&changes, &config).is_none())
    }
}

fn older_build() -> ApiError {
    let message = "the node runs an older build that does not support topic options; upgrade it";
    ApiError::new(ErrorCode::InvalidRequest, message)
}
