//! Executes metadata commands on the leader of the metadata group, whichever node they come in on.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::ProducerId;
use quorate_metadata::{MetadataCommand, MetadataReply};
use quorate_raft::{MetadataError, ProposeError};
use tokio::time::Instant;

use crate::{Member, peers::PeerFailure};

const PAUSE: Duration = Duration::from_millis(50);

/// Why a command has no result.
#[derive(Debug, thiserror::Error)]
pub enum ExecuteError {
    /// No leader was found in time; nothing happened.
    #[error("the metadata group has no leader; a majority of its nodes must be up")]
    NoLeader,
    /// A leader got the command, but its answer did not come.
    #[error("whether the command was executed is unknown: {0}")]
    Unknown(String),
}

/// Executes a command if this node leads the metadata group.
pub(crate) async fn here(
    member: &Member,
    command: &MetadataCommand,
    patience: Duration,
) -> Result<(MetadataReply, u64), PeerFailure> {
    match tokio::time::timeout(patience, member.metadata.execute(command)).await {
        Ok(Ok(done)) => Ok(done),
        Ok(Err(MetadataError::Propose(ProposeError::NotLeader { leader }))) => Err(PeerFailure::NotLeader(leader)),
        Ok(Err(error)) => Err(PeerFailure::Unknown(error.to_string())),
        Err(_) => Err(PeerFailure::Unknown("no majority answered in time".to_owned())),
    }
}

/// Executes a command on the metadata leader, which it looks for until `deadline`. A command is sent again only if it certainly was
/// not executed.
pub(crate) async fn anywhere(
    member: &Arc<Member>,
    command: &MetadataCommand,
    deadline: Instant,
) -> Result<(MetadataReply, u64), ExecuteError> {
    loop {
        let patience = deadline.saturating_duration_since(Instant::now());
        if patience.is_zero() {
            return Err(ExecuteError::NoLeader);
        }
        let status = member.metadata.raft().status();
        let answer = match status.leader_node {
            Some(node) if node == member.identity.node => here(member, command, patience).await,
            Some(node) => match member.rpc.get(node).await {
                Ok(client) => {
                    let call = client.execute(crate::peers::within(patience), command.clone(), patience);
                    match call.await {
                        Ok(answer) => answer,
                        Err(error) => {
                            member.rpc.forget(node).await;
                            Err(PeerFailure::Unknown(error.to_string()))
                        }
                    }
                }
                Err(_) => Err(PeerFailure::NotReady),
            },
            None => Err(PeerFailure::NotLeader(None)),
        };
        match answer {
            Ok(done) => return Ok(done),
            Err(PeerFailure::Unknown(why)) => return Err(ExecuteError::Unknown(why)),
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}

/// Producer ids reserved with one metadata command.
const PRODUCER_IDS_RESERVED: u32 = 1_000;

impl Member {
    /// Executes a metadata command on the metadata leader, here or on another node.
    pub async fn execute(
        self: &Arc<Self>,
        command: &MetadataCommand,
        deadline: Instant,
    ) -> Result<(MetadataReply, u64), ExecuteError> {
        anywhere(self, command, deadline).await
    }

    /// A producer id that was never given out before.
    pub async fn allocate_producer_id(self: &Arc<Self>, deadline: Instant) -> Result<ProducerId, ExecuteError> {
        let mut ids = self.producer_ids.lock().await;
        loop {
            if let Some(id) = ids.next() {
                return Ok(ProducerId(id));
            }
            let command = MetadataCommand::ReserveProducerIds { count: PRODUCER_IDS_RESERVED };
            match anywhere(self, &command, deadline).await {
                Ok((MetadataReply::ProducerIds { first }, _)) => {
                    *ids = first.0..first.0 + u64::from(PRODUCER_IDS_RESERVED);
                }
                Ok((reply, _)) => return Err(ExecuteError::Unknown(format!("unexpected reply {reply:?}"))),
                // Ids reserved by a command whose answer was lost are never given: asking again is safe.
                Err(ExecuteError::Unknown(_)) if Instant::now() < deadline => {}
                Err(error) => return Err(error),
            }
        }
    }
}
