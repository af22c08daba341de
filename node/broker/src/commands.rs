//! Metadata commands that clients have requested.

use std::sync::Arc;

use quorate_cluster_config::limits;
use quorate_metadata::{MetadataCommand, MetadataReply};
use quorate_node_cluster::{
    ExecuteError, JoinedNode,
    metadata::audited_command::{described, with_audit_record},
};
use quorate_protocol::ApiError;
use tokio::time::Instant;

use crate::{access::Access, errors};

/// Executes a metadata command on behalf of a client, together with its audit record.
pub(crate) async fn execute(
    joined: &Arc<JoinedNode>,
    access: &Access,
    command: MetadataCommand,
    deadline: Instant,
) -> Result<(MetadataReply, u64), ApiError> {
    let audited = with_audit_record(joined, access.audit_identity(), command.clone());
    into_response(joined, joined.execute(&audited, deadline).await)
        .await
        .map_err(|error| audit_failure(joined, access, &command, error))
}

/// Records that a command has failed, and returns the error. The metadata has the records of only those that succeed.
pub(crate) fn audit_failure(
    joined: &JoinedNode,
    access: &Access,
    command: &MetadataCommand,
    error: ApiError,
) -> ApiError {
    match described(&joined.metadata.state(), command) {
        Some((action, resource, _)) => access.audit_failure(action, resource, error),
        None => error,
    }
}

/// Converts the result of a command into the response to the client.
pub(crate) async fn into_response(
    joined: &Arc<JoinedNode>,
    executed: Result<(MetadataReply, u64), ExecuteError>,
) -> Result<(MetadataReply, u64), ApiError> {
    let (reply, index) = executed.map_err(|error| errors::of_execution(&error))?;
    // The client's next request may come to this node, and must see the change.
    joined.metadata.wait_applied(index, limits::METADATA_WAIT_MAX).await;
    match reply {
        MetadataReply::Refused(rejection) => Err(errors::of_refusal(&rejection)),
        reply => Ok((reply, index)),
    }
}
