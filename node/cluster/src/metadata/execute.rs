//! Executes metadata commands on the metadata leader, regardless of which node receives them.

use std::{ops::Range, sync::Arc, time::Duration};

use quorate_cluster_config::ProducerId;
use quorate_metadata::{MetadataCommand, MetadataReply};
use quorate_raft::{MetadataError, ProposeError};
use tokio::time::Instant;

use crate::{JoinedNode, peers::PeerFailure};

const PAUSE: Duration = Duration::from_millis(50);

/// The reason why a command has no result.
#[derive(Debug, thiserror::Error)]
pub enum ExecuteError {
    /// No leader was found in time; nothing happened.
    #[error("the metadata group has no leader; a majority of its nodes must be up")]
    NoLeader,
    /// This node has withdrawn; nothing happened.
    #[error("the disk or the network of this node does not work; try another node, and see `quorate cluster health`")]
    Withdrawn,
    /// A leader received the command, but its response did not arrive.
    #[error("the outcome of the command is unknown: {0}")]
    Unknown(String),
}

/// Executes a command if this node leads the metadata group.
pub(crate) async fn here(
    joined: &JoinedNode,
    command: &MetadataCommand,
    timeout: Duration,
) -> Result<(MetadataReply, u64), PeerFailure> {
    if joined.healing.is_withdrawn() {
        return Err(PeerFailure::NotLeader(None));
    }
    let executed = tokio::select! {
        executed = tokio::time::timeout(timeout, joined.metadata.execute(command)) => executed,
        () = joined.healing.withdrawal() => return Err(PeerFailure::Unknown("the disk of the metadata leader does not work".to_owned())),
    };
    match executed {
        Ok(Ok(done)) => Ok(done),
        Ok(Err(MetadataError::Propose(ProposeError::NotLeader { leader }))) => Err(PeerFailure::NotLeader(leader)),
        Ok(Err(error)) => Err(PeerFailure::Unknown(error.to_string())),
        Err(_) => Err(PeerFailure::Unknown("timed out waiting for a majority".to_owned())),
    }
}

/// Executes a command on the metadata leader, searching for the leader until `deadline`. A command is resent only if it
/// was definitely not executed.
pub(crate) async fn anywhere(
    joined: &Arc<JoinedNode>,
    command: &MetadataCommand,
    deadline: Instant,
) -> Result<(MetadataReply, u64), ExecuteError> {
    loop {
        let timeout = deadline.saturating_duration_since(Instant::now());
        if timeout.is_zero() {
            return Err(ExecuteError::NoLeader);
        }
        if joined.healing.is_withdrawn() {
            return Err(ExecuteError::Withdrawn);
        }
        let status = joined.metadata.raft().status();
        let response = match status.leader_node {
            Some(node) if node == joined.identity.node => here(joined, command, timeout).await,
            Some(node) => match joined.rpc.get(node).await {
                Ok(client) => {
                    let call = client.execute(crate::peers::within(timeout), command.clone(), timeout);
                    match call.await {
                        Ok(response) => response,
                        Err(error) => {
                            client.discard();
                            Err(PeerFailure::Unknown(error.to_string()))
                        }
                    }
                }
                Err(_) => Err(PeerFailure::NotReady),
            },
            None => Err(PeerFailure::NotLeader(None)),
        };
        match response {
            Ok(done) => return Ok(done),
            Err(PeerFailure::Unknown(why)) => return Err(ExecuteError::Unknown(why)),
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}

/// The number of producer ids reserved with one metadata command.
const PRODUCER_IDS_RESERVED: u32 = 1_000;

impl JoinedNode {
    /// Executes a metadata command on the metadata leader, which may be this node or another one.
    pub async fn execute(
        self: &Arc<Self>,
        command: &MetadataCommand,
        deadline: Instant,
    ) -> Result<(MetadataReply, u64), ExecuteError> {
        anywhere(self, command, deadline).await
    }

    /// Allocates a producer id that has never been used.
    pub async fn allocate_producer_id(self: &Arc<Self>, deadline: Instant) -> Result<ProducerId, ExecuteError> {
        self.producer_ids.next(|| self.reserve_producer_ids(deadline)).await
    }

    async fn reserve_producer_ids(self: &Arc<Self>, deadline: Instant) -> Result<Range<u64>, ExecuteError> {
        loop {
            let command = MetadataCommand::ReserveProducerIds { count: PRODUCER_IDS_RESERVED };
            match anywhere(self, &command, deadline).await {
                Ok((MetadataReply::ProducerIds { first: ProducerId(first) }, _)) => {
                    return Ok(first..first + u64::from(PRODUCER_IDS_RESERVED));
                }
                Ok((reply, _)) => return Err(ExecuteError::Unknown(format!("unexpected reply {reply:?}"))),
                // Retrying is safe: ids reserved by a command whose response was lost are never used. A leader
                // whose replica has stopped fails at once, so the retry needs a pause.
                Err(ExecuteError::Unknown(_)) if Instant::now() + 2 * PAUSE < deadline => {
                    tokio::time::sleep(PAUSE).await
                }
                Err(error) => return Err(error),
            }
        }
    }
}
