//! Dry runs for requests with `validate_only`.

use quorate_kafka_protocol::ErrorCode;
use quorate_metadata::{MetadataCommand, MetadataReply, MetadataState};
use quorate_node_broker::errors;
use tokio::{task::yield_now, time::Instant};

use crate::wire::error::KafkaError;

/// Checks that a command would be accepted by applying it to a temporary copy of the metadata.
///
/// Copying the metadata of a large cluster takes milliseconds, and a request may contain thousands of commands, so each
/// call first yields to other tasks.
pub(crate) async fn dry_run(
    state: &MetadataState,
    command: &MetadataCommand,
    deadline: Instant,
) -> Result<(), KafkaError> {
    yield_now().await;
    if Instant::now() > deadline {
        return Err(KafkaError::new(
            ErrorCode::REQUEST_TIMED_OUT,
            "the request timed out before this entry was validated",
        ));
    }
    match state.clone().apply(command, u64::MAX).0 {
        MetadataReply::Refused(error) => Err(errors::of_refusal(&error).into()),
        _ => Ok(()),
    }
}
