//! Group consumer configuration.

use std::{fmt, time::Duration};

use quorate_cluster_config::{
    Name, TopicName,
    limits::{
        CLIENT_NAME_BYTES_MAX, REBALANCE_TIMEOUT_BOUNDS, REBALANCE_TIMEOUT_DEFAULT, SESSION_TIMEOUT_BOUNDS,
        SESSION_TIMEOUT_DEFAULT, SUBSCRIPTIONS_MAX,
    },
};
use quorate_protocol::{Isolation, MemberSettings, ServeFrom};

use super::{
    CommitMode, GroupConsumer, RebalanceEvent,
    handle::{Binding, Settings},
    membership::Membership,
};
use crate::{
    client::Client,
    consumer::{Engine, FetchSettings, OnTruncated, Position, TimeKind},
    error::Error,
    transaction::TransactionalProducer,
};

/// Called with each change of a member's partitions.
pub(super) type OnRebalance = Box<dyn FnMut(&RebalanceEvent) + Send + Sync>;

/// A builder for a [`GroupConsumer`].
#[must_use = "a builder does nothing until `build` is called"]
pub struct GroupConsumerBuilder {
    client: Client,
    group: Name,
    member: MemberSettings,
    fetch: FetchSettings,
    settings: Settings,
}

impl fmt::Debug for GroupConsumerBuilder {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("GroupConsumerBuilder")
            .field("group", &self.group)
            .field("member", &self.member)
            .finish()
    }
}

impl GroupConsumerBuilder {
    pub(crate) fn new(client: Client, group: Name, topics: Vec<TopicName>) -> Self {
        let program = std::env::args_os().next().map(std::path::PathBuf::from);
        let name = program.and_then(|path| Some(path.file_name()?.to_string_lossy().into_owned())).unwrap_or_default();
        let member = MemberSettings {
            instance: None,
            client: name.chars().take(CLIENT_NAME_BYTES_MAX / 4).collect(),
            topics,
            session_timeout: SESSION_TIMEOUT_DEFAULT,
            rebalance_timeout: REBALANCE_TIMEOUT_DEFAULT,
        };
        Self { client, group, member, fetch: FetchSettings::default(), settings: Settings::default() }
    }

    /// Sets the name that `quorate group describe` shows for this member, at most 249 bytes. Default: the file name of
    /// the executable.
    pub fn client_name(mut self, name: impl Into<String>) -> Self {
        self.member.client = name.into();
        self
    }

    /// Enables static membership. A consumer that later joins with the same instance name takes over this member's
    /// partitions, and the other members keep theirs. A static member does not leave the group when it is closed: its
    /// partitions are not reassigned until the session timeout expires.
    pub fn instance(mut self, name: Name) -> Self {
        self.member.instance = Some(name);
        self
    }

    /// Sets the time without a heartbeat after which the member is removed from the group, between 1 s and 30 min.
    /// Default: 10 s. If the member's connection is lost, for example because its process is killed, it is removed
    /// after only one second, unless it is a static member.
    pub fn session_timeout(mut self, timeout: Duration) -> Self {
        self.member.session_timeout = timeout;
        self
    }

    /// Sets the maximum time that a member may take to poll again when partitions are revoked from it, between 1 s and
    /// 1 h. Default: 5 min. A member that takes longer is removed from the group.
    pub fn rebalance_timeout(mut self, timeout: Duration) -> Self {
        self.member.rebalance_timeout = timeout;
        self
    }

    /// Sets the start position for partitions without a committed offset. Default: the first record. Partitions that
    /// are added to a topic later are always read from the beginning.
    pub fn from(mut self, position: Position) -> Self {
        self.settings.from = position;
        self
    }

    /// Same as [`ConsumerBuilder::seek_by`](crate::ConsumerBuilder::seek_by).
    pub fn seek_by(mut self, kind: TimeKind) -> Self {
        self.fetch.seek_by = kind;
        self
    }

    /// Sets the policy for records that are deleted before they are read, such as the record at the committed offset.
    /// Default: return an error.
    pub fn on_truncated(mut self, policy: OnTruncated) -> Self {
        self.fetch.on_truncated = policy;
        self
    }

    /// Same as [`ConsumerBuilder::fail_on_missed_delete`](crate::ConsumerBuilder::fail_on_missed_delete). A member that
    /// starts at a committed offset is assumed to have state for all earlier records.
    pub fn fail_on_missed_delete(mut self, fail: bool) -> Self {
        self.fetch.fail_on_missed_delete = fail;
        self
    }

    /// Sets when the offsets of processed records are committed. Default: during polls, once per second.
    pub fn commit_mode(mut self, mode: CommitMode) -> Self {
        self.settings.commit_mode = mode;
        self
    }

    /// Binds the member to a transactional producer, for exactly-once processing. Overrides the
    /// [commit mode](Self::commit_mode).
    ///
    /// Only [`Transaction::commit_positions`](crate::Transaction::commit_positions) then commits processed records. If
    /// a transaction of the producer is aborted or dropped, the next poll returns to the committed offsets, so discard
    /// any records that were polled before. A rebalance waits until the positions of all returned records are in a
    /// transaction.
    pub fn transactional(mut self, producer: &TransactionalProducer) -> Self {
        self.settings.binding = Some(Binding::new(producer.aborts.clone()));
        self
    }

    /// Same as [`ConsumerBuilder::isolation`](crate::ConsumerBuilder::isolation).
    pub fn isolation(mut self, isolation: Isolation) -> Self {
        self.fetch.isolation = isolation;
        self
    }

    /// Sets a listener for changes to this member's assignment. It is called during polls.
    pub fn on_rebalance(mut self, listener: impl FnMut(&RebalanceEvent) + Send + Sync + 'static) -> Self {
        self.settings.on_rebalance = Some(Box::new(listener));
        self
    }

    /// Same as [`ConsumerBuilder::fetch_bytes`](crate::ConsumerBuilder::fetch_bytes).
    pub fn fetch_bytes(mut self, bytes: usize) -> Self {
        self.fetch.bytes = bytes;
        self
    }

    /// Same as [`ConsumerBuilder::max_wait`](crate::ConsumerBuilder::max_wait).
    pub fn max_wait(mut self, max_wait: Duration) -> Self {
        self.fetch.max_wait = max_wait;
        self
    }

    /// Same as [`ConsumerBuilder::serve_from`](crate::ConsumerBuilder::serve_from).
    pub fn serve_from(mut self, serve_from: ServeFrom) -> Self {
        self.fetch.serve_from = serve_from;
        self
    }

    /// Joins the group.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if a setting is out of range; [`Error::Refused`] with
    /// [`ErrorCode::LimitReached`](crate::ErrorCode::LimitReached); [`Error::Unreachable`] or [`Error::TimedOut`] if
    /// the group's coordinator does not respond in time.
    pub async fn build(mut self) -> Result<GroupConsumer, Error> {
        self.fetch.check()?;
        let MemberSettings { client, topics, session_timeout, rebalance_timeout, .. } = &self.member;
        let invalid = |message: String| Err(Error::InvalidArgument(message));
        if topics.is_empty() || topics.len() > SUBSCRIPTIONS_MAX {
            return invalid(format!(
                "a group consumer must subscribe to between 1 and {SUBSCRIPTIONS_MAX} topics, not {}",
                topics.len()
            ));
        }
        if client.len() > CLIENT_NAME_BYTES_MAX {
            return invalid(format!(
                "client_name is {} bytes long, but must be at most {CLIENT_NAME_BYTES_MAX} bytes",
                client.len()
            ));
        }
        for (name, value, bounds) in [
            ("session_timeout", session_timeout, SESSION_TIMEOUT_BOUNDS),
            ("rebalance_timeout", rebalance_timeout, REBALANCE_TIMEOUT_BOUNDS),
        ] {
            if !bounds.contains(value) {
                let low = bounds.start();
                let high = bounds.end();
                return invalid(format!("{name} is {value:?}, but must be between {low:?} and {high:?}"));
            }
        }
        if self.settings.binding.is_some() {
            self.settings.commit_mode = CommitMode::Manual;
        }
        let engine = Engine::new(self.client.clone(), self.fetch);
        let membership = Membership::join(self.client, self.group, self.member).await?;
        Ok(GroupConsumer::new(engine, membership, self.settings))
    }
}
