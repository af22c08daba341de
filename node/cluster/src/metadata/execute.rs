//! Executes metadata commands on the leader of the metadata group, whichever node they come in on.

use std::{sync::Arc, time::Duration};

use quorate_metadata::{MetadataCommand, MetadataReply};
use quorate_raft::{MetadataError, ProposeError};
use tokio::time::Instant;

use crate::{cluster::Member, peers::PeerFailure};

const PAUSE: Duration = Duration::from_millis(50);

/// Why a command has no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ExecuteError {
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
