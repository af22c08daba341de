//! Backups: the administration of the archive, and the restore of a topic.

use quorate_protocol::{
    ARCHIVE_SINCE, ApiError, ArchiveRequest, ArchiveStatus, ErrorCode, RestoreTopicRequest, RestoredTopic,
};

use crate::{client::Client, connection::NodeApi, error::Error, place::Place};

fn not_upgraded() -> ApiError {
    ApiError::new(ErrorCode::NotUpgraded, "the node runs an older build that does not support archives; upgrade it")
}

impl Client {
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
        let call = self.call(format!("restore topic {}", request.name)).about(Place::of_topic(&request.new_name));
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
}
