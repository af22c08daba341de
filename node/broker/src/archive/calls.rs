//! The requests about the archive that nodes send each other, or serve themselves.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures::future::{BoxFuture, join, join_all};
use quorate_archive::Track;
use quorate_cluster_config::{GroupId, NodeId, PartitionId, PartitionIndex, TopicId, TopicName};
use quorate_node_cluster::{JoinedNode, peers::PeerFailure};
use quorate_protocol::{ArchiveRequest, ArchiveStatus, RestoredOffsets, decode, encode};
use quorate_raft::{Cut, PartitionReplica};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout, timeout_at};

use super::{
    ArchiveService,
    access::probe,
    own_archive, text,
    upload::{Job, Round, restart_chains},
};
use crate::{locate::find, transaction_service::hold::BEGIN_TIMEOUT_MAX};

/// The time that leaders have to confirm their state, and the timeout of a request for it.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(700);
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// The round trips that leaders get in addition. The caller allows more, so that a late response still reaches it.
const CONFIRM_ROUND_TRIPS: u32 = 3;

/// The encoded rows of groups, by name.
pub(super) type Groups = BTreeMap<String, Bytes>;

/// New variants may only be appended, and need a new metadata level.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// A client's request, for the metadata leader.
    Client(ArchiveRequest),
    /// Checks that the node reads a marker with this token.
    CheckMarker(u64),
    Hold(u64),
    Release(u64),
    /// Asks for the offsets in the group coordinators that the node leads.
    Groups,
    /// Asks for the cuts of the partitions that the node leads.
    Cuts,
    Upload(Round, Vec<Job>),
    /// Checks that the node can use the archive. This and the following requests need level 12.
    Probe,
    /// Stops spreading the uploads of this round.
    Hurry(u64),
    /// Restarts the chains that are still on these branches.
    Restart(Vec<(PartitionId, u64)>),
    /// Fails if a replica of the topic reads records from compacted runs.
    CheckNoRuns(TopicId),
    /// Commits offsets in a topic, for the groups that the node coordinates. Without a topic, only checks that it
    /// could.
    Commit(Option<TopicId>, Vec<RestoredOffsets>),
    /// Asks for the progress of the node's part in one restore, or in all.
    Downloads(Option<TopicId>),
    /// Has the metadata leader check the archive, including the object with this URL.
    Suspect(String),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Response {
    Status(Box<ArchiveStatus>),
    Done,
    Released(Vec<PartitionIndex>),
    Groups(Vec<(PartitionIndex, Groups)>),
    Cuts(Vec<(PartitionId, Cut)>),
    /// The tracks that have changed, and the first error.
    Uploaded(Vec<(PartitionId, Track)>, Option<String>),
    /// For each group, `None` if the node is not its coordinator.
    Committed(Vec<Option<Result<(), String>>>),
    Downloads(u64, u64),
}

fn has_runs_here(joined: &JoinedNode, topic: TopicId) -> bool {
    let count = joined.metadata.state().topic(topic).map_or(0, |row| row.config.partitions);
    (0..count).any(|index| find(joined, PartitionId { topic, index }).is_ok_and(|replica| replica.has_runs()))
}

/// Returns true if a reachable replica of the topic reads records from compacted runs.
pub(crate) async fn has_runs(joined: &JoinedNode, topic: TopicId) -> bool {
    let mut others = joined.reachable_nodes();
    others.retain(|node| *node != joined.identity.node && joined.metadata.state().tracks_backup().is_ok());
    let wait = joined.delays.extended(CALL_TIMEOUT);
    let checks = others.into_iter().map(|node| ask_peer(joined, node, Request::CheckNoRuns(topic), wait));
    has_runs_here(joined, topic) || join_all(checks).await.iter().flatten().any(Result::is_err)
}

/// The outer error is that of the call.
async fn ask_peer(
    joined: &JoinedNode,
    node: NodeId,
    request: Request,
    wait: Duration,
) -> Result<Result<Response, String>, String> {
    decode(&joined.rpc.archive_call(node, encode(&request).map_err(text)?.into(), wait).await.map_err(text)?)
        .map_err(text)
}

/// Cuts the partitions that this node leads. Markers may be held meanwhile, so it waits for none that is not archived.
async fn cuts_here(joined: &JoinedNode, deadline: Instant) -> Vec<(PartitionId, Cut)> {
    let state = joined.metadata.state();
    let is_upgraded = state.tracks_backup().is_ok();
    let mut cuts = Vec::new();
    let mut archived = Vec::new();
    for replica in joined.replicas.all_running().iter().filter(|replica| replica.check_leader().is_ok()) {
        let GroupId::Partition(partition) = replica.raft().group_id() else { continue };
        if is_upgraded && !state.topic_options(partition.topic).is_archived() {
            cuts.push((partition, Cut { chain_changed_at: replica.chain().0.changed_at.end, ..Cut::default() }));
        } else {
            archived.push((partition, replica.clone()));
        }
    }
    let (idle, busy): (Vec<_>, Vec<_>) =
        archived.into_iter().partition(|(_, replica)| replica.applied_tail().is_some());
    let cut_idle = async {
        let confirmed = timeout_at(deadline, joined.confirm_idle_leaders(&idle)).await.unwrap_or_default();
        cut_all(&idle, &confirmed, deadline).await
    };
    let (of_idle, of_busy) = join(cut_idle, cut_all(&busy, &BTreeSet::new(), deadline)).await;
    cuts.extend(of_idle.into_iter().chain(of_busy));
    cuts
}

/// Cuts these leaders. Those that are not confirmed yet ask a majority first.
async fn cut_all(
    leaders: &[(PartitionId, Arc<PartitionReplica>)],
    confirmed: &BTreeSet<PartitionId>,
    deadline: Instant,
) -> Vec<(PartitionId, Cut)> {
    let mut cuts = Vec::new();
    let mut unconfirmed = Vec::new();
    for (partition, replica) in leaders {
        if confirmed.contains(partition) {
            cuts.extend(replica.cut_applied().ok().map(|cut| (*partition, cut)));
        } else {
            unconfirmed.push(async move { Some((*partition, timeout_at(deadline, replica.cut()).await.ok()?.ok()?)) });
        }
    }
    cuts.extend(join_all(unconfirmed).await.into_iter().flatten());
    cuts
}

impl ArchiveService {
    pub(super) async fn ask(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        node: NodeId,
        request: Request,
        wait: Duration,
    ) -> Result<Response, String> {
        let wait = joined.delays.extended(wait);
        let ask = async {
            if node == joined.identity.node {
                return self.serve(joined, request).await;
            }
            ask_peer(joined, node, request, wait).await?
        };
        timeout(wait, ask).await.unwrap_or_else(|_| Err(format!("node {node} did not respond in time")))
    }

    /// Sends a request to several nodes, and returns the responses that arrive in time.
    pub(super) async fn ask_all(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        nodes: &[NodeId],
        request: Request,
    ) -> Vec<(NodeId, Response)> {
        let wait = CALL_TIMEOUT + if matches!(request, Request::Hold(_)) { BEGIN_TIMEOUT_MAX } else { Duration::ZERO };
        let responses = join_all(nodes.iter().map(|node| self.ask(joined, *node, request.clone(), wait))).await;
        nodes.iter().zip(responses).filter_map(|(node, response)| Some((*node, response.ok()?))).collect()
    }

    /// Serves a request of another node.
    ///
    /// # Errors
    /// If the request cannot be decoded.
    pub async fn serve_peer(self: &Arc<Self>, joined: &Arc<JoinedNode>, request: Bytes) -> Result<Bytes, PeerFailure> {
        let request = decode(&request).map_err(|error| PeerFailure::Refused(error.to_string()))?;
        Ok(encode(&self.serve(joined, request).await).map_err(|error| PeerFailure::Unknown(error.to_string()))?.into())
    }

    fn serve<'a>(
        self: &'a Arc<Self>,
        joined: &'a Arc<JoinedNode>,
        request: Request,
    ) -> BoxFuture<'a, Result<Response, String>> {
        Box::pin(async move {
            let deadline = Instant::now() + joined.delays.with_round_trips(CONFIRM_TIMEOUT, CONFIRM_ROUND_TRIPS);
            Ok(match request {
                Request::Client(request) => {
                    // The next round of a deposed leader is before all points of its successor, however old they are.
                    let confirmed = timeout_at(deadline, joined.metadata.raft().linearize()).await;
                    confirmed.ok().and_then(Result::ok).ok_or("the metadata leader cannot reach a majority")?;
                    Response::Status(self.serve_as_leader(joined, request)?.into())
                }
                Request::CheckMarker(token) => {
                    let archive = own_archive(joined)?;
                    let node = joined.identity.node;
                    match archive.marker().await.map_err(|error| format!("node {node}: {error}"))? {
                        found if found == token => Response::Done,
                        _ => return Err(format!("node {node} has other objects in {}", archive.url())),
                    }
                }
                Request::Hold(id) if self.transactions.hold(joined, id).await => Response::Done,
                Request::Hold(_) => return Err("markers are on their way".to_owned()),
                Request::Release(id) => Response::Released(self.transactions.release(joined, id).await),
                Request::Groups => Response::Groups(self.groups_here(joined, deadline).await),
                Request::Cuts => Response::Cuts(cuts_here(joined, deadline).await),
                Request::Suspect(url) => {
                    let mut progress = self.progress.lock();
                    progress.is_upkeep_requested |= progress.suspects.insert(url);
                    Response::Done
                }
                Request::Probe => probe(joined, true).await.map(|()| Response::Done)?,
                Request::Hurry(round) => {
                    self.hurried.send_replace(round);
                    Response::Done
                }
                Request::Restart(branches) => restart_chains(joined, branches).await.map(|()| Response::Done)?,
                Request::CheckNoRuns(topic) if has_runs_here(joined, topic) => return Err("it has runs".to_owned()),
                Request::CheckNoRuns(_) => Response::Done,
                Request::Commit(topic, groups) => {
                    Response::Committed(self.commit_here(joined, topic, groups, deadline).await)
                }
                Request::Downloads(topic) => {
                    let downloads = self.downloads.lock();
                    let wanted =
                        || downloads.iter().filter(|(partition, _)| topic.is_none_or(|id| id == partition.topic));
                    Response::Downloads(
                        wanted().map(|(_, (done, _))| done).sum(),
                        wanted().map(|(_, (_, all))| all).sum(),
                    )
                }
                Request::Upload(round, jobs) => self.upload(joined, round, jobs).await?,
            })
        })
    }

    async fn groups_here(&self, joined: &Arc<JoinedNode>, deadline: Instant) -> Vec<(PartitionIndex, Groups)> {
        let topic = joined
            .metadata
            .state()
            .topic_named(&TopicName::consumer_groups())
            .map(|topic| (topic.id, topic.config.partitions));
        let Some((topic, count)) = topic else { return Vec::new() };
        let of_coordinator = |index| async move {
            let rows =
                self.groups.call(joined, PartitionId { topic, index }, deadline, |state, _, _| state.offset_rows());
            let groups = rows
                .await
                .ok()?
                .into_iter()
                .map(|(name, rows)| Some((name.as_str().to_owned(), encode(&rows).ok()?.into())));
            Some((index, groups.collect::<Option<_>>()?))
        };
        join_all((0..count).map(of_coordinator)).await.into_iter().flatten().collect()
    }
}
