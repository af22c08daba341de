//! Backups: the administration of the archive, and the restore of a topic.

use quorate_cluster_config::{Timeline, TopicName};
use quorate_protocol::{
    ARCHIVE_SINCE, ApiError, ArchiveRequest, ArchiveStatus, ErrorCode, RESTORE_PLANS_SINCE, RestorePeriod, RestorePlan,
    RestoreRequest, RestoreTopicRequest, RestoredTopic, TopicInfo, TopicOptionsRequest,
};

use crate::{client::Client, connection::NodeApi, error::Error, place::Place};

fn not_upgraded() -> ApiError {
    ApiError::new(
        ErrorCode::NotUpgraded,
        "the node runs an older build that does not support this use of the archive; upgrade it",
    )
}

impl Client {
    /// Returns the part of a tiered partition that has left its leader's disk.
    ///
    /// # Errors
    /// If the leader does not respond in time, or runs an older build.
    pub async fn tiers(&self, partition: crate::PartitionId) -> Result<crate::Tiers, Error> {
        let call = self.call(format!("read the size of {}", self.router().topology().place(partition)));
        let ask = |api: crate::connection::NodeApi, context| async move {
            match api.version {
                quorate_protocol::TIERS_SINCE.. => api.tiers(context, partition).await,
                _ => Ok(Err(ApiError::new(ErrorCode::NotUpgraded, "the leader runs an older build; upgrade it"))),
            }
        };
        self.router().call_leader(partition.topic, partition.index, call, ask).await
    }

    /// Changes or checks the archive, and returns its status. It does not wait for a round or a verification.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::InvalidRequest`] if the archive is not enabled, or a node cannot use it.
    pub async fn archive(&self, request: ArchiveRequest) -> Result<ArchiveStatus, Error> {
        let ask = |api: NodeApi, context| {
            let request = request.clone();
            async move {
                if api.version < ARCHIVE_SINCE { Ok(Err(not_upgraded())) } else { api.archive(context, request).await }
            }
        };
        self.router().call_any(self.call("manage the archive"), ask).await
    }

    /// Creates a topic from the archive, with unlimited retention. [`ArchiveStatus::restores`] lists it until all its
    /// partitions are available.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::InvalidRequest`] if the archive has no such topic, or with
    /// [`ErrorCode::TopicExists`].
    pub async fn restore_topic(&self, request: RestoreTopicRequest) -> Result<RestoredTopic, Error> {
        let call =
            self.call(format!("restore topic {}", request.name)).about(Place::of_topic(&request.new_name)).held();
        let ask = |api: NodeApi, context| {
            let request = request.clone();
            async move {
                if api.version < ARCHIVE_SINCE {
                    Ok(Err(not_upgraded()))
                } else {
                    api.restore_topic(context, request).await
                }
            }
        };
        let restored = self.router().call_any_tracked(call, ask).await.map_err(|(error, _)| error)?;
        self.router().topology_mut().note_metadata_index(restored.metadata_index);
        Ok(restored)
    }

    /// As [`restore_topic`](Self::restore_topic), but it can also restore the offsets of groups, or only plan. Make a
    /// dry run first to get the plan's warnings before anything changes.
    ///
    /// # Errors
    /// Also [`ErrorCode::GroupNotEmpty`], and [`ErrorCode::NotUpgraded`] while a node runs an older build.
    pub async fn restore(&self, request: RestoreRequest) -> Result<RestorePlan, Error> {
        let call =
            self.call(format!("restore topic {}", request.topic.name)).about(Place::of_topic(&request.topic.new_name));
        let ask = |api: NodeApi, context| {
            let request = request.clone();
            async move {
                if api.version < RESTORE_PLANS_SINCE {
                    Ok(Err(not_upgraded()))
                } else {
                    api.restore(context, request).await
                }
            }
        };
        let plan = self.router().call_any(call.held(), ask).await?;
        self.router().topology_mut().note_metadata_index(plan.metadata_index);
        Ok(plan)
    }

    /// Returns the times to which the topics of one name can be restored, or else those of the cluster and its deleted
    /// topics.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::InvalidRequest`] if the archive cannot be read.
    pub async fn restore_periods(&self, topic: Option<&TopicName>) -> Result<Vec<RestorePeriod>, Error> {
        let ask = |api: NodeApi, context| async move {
            if api.version < RESTORE_PLANS_SINCE {
                Ok(Err(not_upgraded()))
            } else {
                api.restore_periods(context, topic.cloned()).await
            }
        };
        self.router().call_any(self.call("list the points of the archive").held(), ask).await
    }

    /// Returns the bytes that the nodes have downloaded for one or all of the restores in progress, and their total so
    /// far.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time.
    pub async fn restore_progress(&self, topic: Option<&TopicName>) -> Result<(u64, u64), Error> {
        let ask = |api: NodeApi, context| async move {
            if api.version < RESTORE_PLANS_SINCE {
                Ok(Err(not_upgraded()))
            } else {
                api.restore_progress(context, topic.cloned()).await
            }
        };
        self.router().call_any(self.call("read the progress of the restore"), ask).await
    }

    /// Waits until a restore could undo a trim or the deletion of a topic, and has damaged objects uploaded again.
    /// Returns false if the backup has not achieved that within the timeout, and true at once if the topic has no
    /// backup or is protected.
    ///
    /// # Errors
    /// [`Error::Refused`] if the topic does not exist, or the user may not manage it; [`Error::Unreachable`] or
    /// [`Error::TimedOut`] if no node responds in time.
    pub async fn back_up_before_deletion(&self, name: &TopicName) -> Result<bool, Error> {
        let topic = self.topic(name).await?.id;
        let call = self.call(format!("back up topic {name}"));
        let ask = |api: NodeApi, context| async move {
            if api.version < RESTORE_PLANS_SINCE {
                Ok(Err(not_upgraded()))
            } else {
                api.back_up_topic(context, topic).await
            }
        };
        self.router().call_any(call.about(Place::of_topic(name)).held(), ask).await
    }

    /// Returns the timeline of a topic, which shows whether a stored offset has survived its restores and recoveries.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time.
    pub async fn timeline(&self, topic: &TopicInfo) -> Result<Timeline, Error> {
        let call = self.call(format!("read the timeline of topic {}", topic.name)).about(Place::of_topic(&topic.name));
        let router = self.router();
        let metadata_index = self.router().topology().metadata_index();
        let request = TopicOptionsRequest { topic: topic.id, min_metadata_index: metadata_index.max(topic.created_at) };
        // No topic has a timeline while an older node is in the cluster.
        let ask = |api: NodeApi, context| async move {
            if api.version < RESTORE_PLANS_SINCE {
                Ok(Ok(Timeline::default()))
            } else {
                api.timeline(context, request).await
            }
        };
        let timeline =
            router.recent_timelines.get_or_fetch(&topic.id, metadata_index, router.call_any(call, ask)).await?;
        Ok(Timeline::clone(&timeline))
    }
}
