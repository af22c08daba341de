//! Requests that are only checked.

use quorate_kafka_protocol::ErrorCode;
use quorate_metadata::{MetadataCommand, MetadataReply, MetadataState};
use quorate_node_broker::errors;
use tokio::{task::yield_now, time::Instant};

use crate::wire::error::KafkaError;

/// Finds out whether a command would be refused: decides on a copy, which is dropped.
///
/// The copy of a large cluster's metadata takes milliseconds, and a request may have thousands of commands. So others go on in between.
pub(crate) async fn dry_run(
    state: &MetadataState,
    command: &MetadataCommand,
    deadline: Instant,
) -> Result<(), KafkaError> {
    yield_now().await;
    if Instant::now() > deadline {
        return Err(KafkaError::new(ErrorCode::REQUEST_TIMED_OUT, "there was no time left to check this"));
    }
    match state.clone().apply(command, u64::MAX).0 {
        MetadataReply::Refused(refusal) => Err(errors::of_refusal(&refusal).into()),
        _ => Ok(()),
    }
}
