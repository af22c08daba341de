//! Deleting records for good: finds the nodes that may still have entries of a partition before a log index.
//!
//! Every node is asked, because a former replica may have left its directory or its bytes in the journal. The check
//! keeps no state between requests. Each request also starts the work that is still needed on that node.

use std::{io, path::Path, sync::Arc, time::Duration};

use futures::future::join_all;
use quorate_cluster_config::{NodeId, PartitionId};
use quorate_log_engine::Vfs;
use quorate_protocol::ReplicaRole;
use tokio::{task::spawn_blocking, time::timeout};

use crate::{JoinedNode, log_limit, peers::within};

/// The first version of the peer protocol that has the request.
const SINCE: u16 = 14;
/// The first one whose response has the reason for a failure.
const REASONS_SINCE: u16 = 17;
/// The time after which a node responds that it is not done, although its check continues.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// The time after which another node counts as unreachable.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// The nodes that may still have a removed record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unerased {
    /// All of them, ascending.
    pub pending: Vec<NodeId>,
    /// Those that do not respond.
    pub unreachable: Vec<NodeId>,
    /// The reason why one of them cannot finish.
    pub failure: Option<String>,
}

impl JoinedNode {
    /// Returns all nodes as pending, without asking them. This is the state until the pass is complete.
    pub fn all_unerased(&self) -> Unerased {
        let pending: Vec<NodeId> = self.metadata.state().nodes().map(|row| row.id).collect();
        let is_down = |node: &NodeId| *node != self.identity.node && !self.peer_statuses.is_up(*node);
        Unerased { unreachable: pending.iter().copied().filter(is_down).collect(), pending, failure: None }
    }

    /// Asks all nodes to erase the obsolete entries of a partition before `index`, and returns those that are not done.
    pub async fn erase(self: &Arc<Self>, partition: PartitionId, index: u64) -> Unerased {
        // The leader goes first: until it has purged, it could send old entries to a node that has already responded.
        let is_done_here = here(self, partition, index).await;
        let Unerased { pending: nodes, unreachable: down, .. } = self.all_unerased();
        let ask = async |node: NodeId| match node {
            _ if node == self.identity.node => Some(is_done_here.clone()),
            _ if down.contains(&node) => None,
            _ => timeout(self.delays.extended(CALL_TIMEOUT), self.ask_to_erase(node, partition, index))
                .await
                .ok()
                .flatten(),
        };
        let mut unerased = Unerased::default();
        for (node, is_done) in nodes.iter().zip(join_all(nodes.iter().map(|node| ask(*node))).await) {
            unerased.pending.extend((is_done != Some(Ok(true))).then_some(node));
            unerased.unreachable.extend(is_done.is_none().then_some(node));
            if let Some(Err(reason)) = is_done {
                unerased.failure = Some(format!("node {node}: {reason}"));
            }
        }
        unerased
    }

    /// Returns `None` if the node does not respond.
    async fn ask_to_erase(&self, node: NodeId, partition: PartitionId, index: u64) -> Option<Result<bool, String>> {
        let peer = self.rpc.get(node).await.ok().filter(|peer| peer.version >= SINCE)?;
        let context = within(self.delays.extended(CALL_TIMEOUT));
        match peer.version {
            REASONS_SINCE.. => peer.try_erase(context, partition, index).await.ok(),
            _ => peer.erase(context, partition, index).await.ok().map(Ok),
        }
    }
}

/// Returns true if no file of this node has an entry of the partition before `index`. Fails if waiting is not enough.
pub(crate) async fn here(joined: &Arc<JoinedNode>, partition: PartitionId, index: u64) -> Result<bool, String> {
    let checked = async {
        let joined = joined.clone();
        let permit = joined.erasure_checks.clone().acquire_owned().await.ok()?;
        // In its own task, because rebuilding a checkpoint may take longer than any request.
        let task = tokio::spawn(async move {
            let checked = check(joined, partition, index).await;
            drop(permit);
            checked.inspect_err(|error| log_limit::CANNOT_ERASE.count(format_args!("partition {partition}: {error}")))
        });
        task.await.ok()
    };
    timeout(CHECK_TIMEOUT, checked).await.ok().flatten().unwrap_or(Ok(false)).map_err(|error| error.to_string())
}

async fn check(joined: Arc<JoinedNode>, partition: PartitionId, index: u64) -> io::Result<bool> {
    let Some(logs) = joined.replicas.logs_of(partition) else { return Ok(false) };
    let mut directories = Vec::new();
    let mut unused = Vec::new();
    for (directory, replica) in logs {
        match joined.replicas.running(replica) {
            Some(replica) if replica.erase_before(index).await? => {}
            Some(_) => return wait_unless_failed(&joined, Some(partition)),
            None => unused.push((directory.clone(), joined.replicas.slot(replica).is_none())),
        }
        directories.push(directory);
    }
    // The journal comes last, so that it gets no more of these entries after it has been replaced.
    let rest = move || {
        let environment = joined.replicas.environment();
        if crate::rejoin::set_aside::exist(&joined) {
            return Err(io::Error::other(
                "it has set aside the data of its previous ID; delete the files that `quorate cluster health` names",
            ));
        }
        for (directory, is_removed) in unused {
            match has_log_files(&*environment.vfs, &directory)? {
                true if is_removed => {
                    let directory = directory.display();
                    return Err(io::Error::other(format!(
                        "a former replica has left files; if it was set aside, delete {directory}"
                    )));
                }
                true => return wait_unless_failed(&joined, Some(partition)),
                false => {}
            }
        }
        // The journal is kept while any segment that it covers cannot be synced.
        Ok(environment.engine.erase_journal(&joined.journal, &directories, index)?
            || wait_unless_failed(&joined, None)?)
    };
    spawn_blocking(rest).await?
}

/// Returns false, or an error if this node's replica of the partition, or of any partition, has failed.
fn wait_unless_failed(joined: &JoinedNode, partition: Option<PartitionId>) -> io::Result<bool> {
    let replicas = joined.replicas.statuses();
    let mut failed = replicas.failed().filter(|replica| replica.role == ReplicaRole::Failed);
    match failed.any(|replica| partition.is_none_or(|id| id == replica.partition)) {
        true => Err(io::Error::other("a replica has failed, and must be repaired first; see `quorate cluster health`")),
        false => Ok(false),
    }
}

/// Returns true if the directory of a log that is not open has any file.
fn has_log_files(vfs: &dyn Vfs, directory: &Path) -> io::Result<bool> {
    match vfs.list(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        names => Ok(!names?.is_empty()),
    }
}
