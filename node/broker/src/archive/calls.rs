//! The requests about the archive that nodes send each other, or serve themselves.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use quorate_archive::Track;
use quorate_cluster_config::{GroupId, NodeId, PartitionId, PartitionIndex, TopicName};
use quorate_node_cluster::{Member, peers::PeerFailure};
use quorate_protocol::{ArchiveRequest, ArchiveStatus, decode, encode};
use quorate_raft::Cut;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout, timeout_at};

use super::{
    ArchiveService, own_archive, text,
    upload::{Job, Round},
};
use crate::transaction_service::hold::BEGIN_TIMEOUT_MAX;

/// The time that leaders have to confirm their state, and the timeout of a request for it.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(700);
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(1);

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
}

impl ArchiveService {
    pub(super) async fn ask(
        self: &Arc<Self>,
        member: &Arc<Member>,
        node: NodeId,
        request: Request,
        wait: Duration,
    ) -> Result<Response, String> {
        let ask = async {
            if node == member.identity.node {
                return self.serve(member, request).await;
            }
            let response = member.rpc.archive_call(node, encode(&request).map_err(text)?.into(), wait).await;
            decode(&response.map_err(text)?).map_err(text)?
        };
        timeout(wait, ask).await.unwrap_or_else(|_| Err(format!("node {node} did not respond in time")))
    }

    /// Sends a request to several nodes, and returns the responses that arrive in time.
    pub(super) async fn ask_all(
        self: &Arc<Self>,
        member: &Arc<Member>,
        nodes: &[NodeId],
        request: Request,
    ) -> Vec<(NodeId, Response)> {
        let wait = CALL_TIMEOUT + if matches!(request, Request::Hold(_)) { BEGIN_TIMEOUT_MAX } else { Duration::ZERO };
        let responses = join_all(nodes.iter().map(|node| self.ask(member, *node, request.clone(), wait))).await;
        nodes.iter().zip(responses).filter_map(|(node, response)| Some((*node, response.ok()?))).collect()
    }

    /// Serves a request of another node.
    ///
    /// # Errors
    /// If the request cannot be decoded.
    pub async fn serve_peer(self: &Arc<Self>, member: &Arc<Member>, request: Bytes) -> Result<Bytes, PeerFailure> {
        let request = decode(&request).map_err(|error| PeerFailure::Refused(error.to_string()))?;
        Ok(encode(&self.serve(member, request).await).map_err(|error| PeerFailure::Unknown(error.to_string()))?.into())
    }

    fn serve<'a>(
        self: &'a Arc<Self>,
        member: &'a Arc<Member>,
        request: Request,
    ) -> BoxFuture<'a, Result<Response, String>> {
        Box::pin(async move {
            let deadline = Instant::now() + CONFIRM_TIMEOUT;
            Ok(match request {
                Request::Client(request) => Response::Status(self.serve_as_leader(member, request)?.into()),
                Request::CheckMarker(token) => {
                    let (archive, node) = (own_archive(member)?, member.identity.node);
                    match archive.marker().await.map_err(|error| format!("node {node}: {error}"))? {
                        found if found == token => Response::Done,
                        _ => return Err(format!("node {node} has other objects in {}", archive.url())),
                    }
                }
                Request::Hold(id) if self.transactions.hold(member, id).await => Response::Done,
                Request::Hold(_) => return Err("markers are on their way".to_owned()),
                Request::Release(id) => Response::Released(self.transactions.release(member, id).await),
                Request::Groups => Response::Groups(self.groups_here(member, deadline).await),
                Request::Cuts => {
                    let mut cuts = Vec::new();
                    for replica in member.replicas.all_running().iter().filter(|replica| replica.check_leader().is_ok())
                    {
                        let GroupId::Partition(partition) = replica.raft().group_id() else { continue };
                        let replica = replica.clone();
                        cuts.push(
                            async move { Some((partition, timeout_at(deadline, replica.cut()).await.ok()?.ok()?)) },
                        );
                    }
                    Response::Cuts(join_all(cuts).await.into_iter().flatten().collect())
                }
                Request::Upload(round, jobs) => self.upload(member, round, jobs).await?,
            })
        })
    }

    async fn groups_here(&self, member: &Arc<Member>, deadline: Instant) -> Vec<(PartitionIndex, Groups)> {
        let topic = member
            .metadata
            .state()
            .topic_named(&TopicName::consumer_groups())
            .map(|topic| (topic.id, topic.config.partitions));
        let Some((topic, count)) = topic else { return Vec::new() };
        let of_coordinator = |index| async move {
            let rows =
                self.groups.call(member, PartitionId { topic, index }, deadline, |state, _, _| state.offset_rows());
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
