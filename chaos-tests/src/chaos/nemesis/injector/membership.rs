//! Faults that change the cluster membership or drain a node. Healing them requires a request that the cluster may be
//! temporarily unable to complete, so the request is retried until it succeeds.

use std::time::{Duration, Instant};

use quorate::{Departure, ErrorCode, NodeId, PartitionId, ReplicaId, ReplicaRole};

use tokio::time::sleep;

use super::{Action, Injector, PAUSE, connect};

/// Timeout for the cluster to complete all requests at the end.
pub(super) const PAY_MAX: Duration = Duration::from_secs(120);
/// Timeout for a response from a node that joins or was restarted.
const BACK_MAX: Duration = Duration::from_secs(10);
/// Timeout for a node that has joined to receive a replica.
const SHARE_MAX: Duration = Duration::from_secs(20);
/// The maximum number of running nodes, to limit the use of memory.
const RUNNING_MAX: usize = 12;

/// A request that the cluster has yet to complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owed {
    /// Undrain the node.
    Undrain(u64),
    /// Remove the node, which serves until its replicas are elsewhere.
    Remove(u64),
    /// Remove the node as dead.
    GiveUp(u64),
    /// Add a node in place of a lost one.
    Join,
}

impl Injector<'_> {
    pub(super) async fn drain(&mut self, node: u64) -> Result<Action, String> {
        if let Err(why) = self.set_drained(node, true).await {
            // The request may still take effect.
            self.owed.push(Owed::Undrain(node));
            return Err(why);
        }
        Ok(Action::Drain(node))
    }

    /// Adds a node and waits until it has its first replica. It gets the others while the fault lasts. Returns its
    /// number.
    pub(super) async fn grow(&mut self) -> Result<u64, String> {
        if self.cluster.nodes.iter().filter(|node| node.is_running()).count() >= RUNNING_MAX {
            return Err(format!("{RUNNING_MAX} nodes are already running"));
        }
        let (number, is_back) = self.join().await?;
        let why = match is_back {
            true if self.has_replica(number).await => return Ok(number),
            true => "did not receive a replica in time",
            false => "did not join in time",
        };
        self.owed.push(Owed::Remove(number));
        Err(format!("node {number} {why}"))
    }

    /// Waits until a node has a voting replica, at most for `SHARE_MAX`. Returns whether it has one.
    async fn has_replica(&mut self, node: u64) -> bool {
        let deadline = Instant::now() + SHARE_MAX;
        while Instant::now() < deadline {
            let replicas = self.replicas_on(node).await.unwrap_or_default();
            if replicas.iter().any(|(.., role)| matches!(role, ReplicaRole::Leader | ReplicaRole::Follower)) {
                return true;
            }
            self.meanwhile(sleep(PAUSE)).await;
        }
        false
    }

    /// Deletes the disk of a node. Another node replaces it.
    pub(super) fn lose(&mut self, node: u64) -> Result<Action, String> {
        self.erase(node)?;
        // First add a node: fewer nodes could not hold all replicas.
        self.owed.extend([Owed::Join, Owed::GiveUp(node)]);
        Ok(Action::Replace(node))
    }

    /// Deletes the disk of a node and starts the node with the same settings. It must get a new id, because it has
    /// forgotten its votes and the entries that it acknowledged.
    pub(super) async fn wipe(&mut self, node: u64) -> Result<Action, String> {
        self.erase(node)?;
        self.owed.push(Owed::GiveUp(node));
        let members: Vec<u64> = self.members.iter().copied().collect();
        match self.cluster.start_in_place_of(node, &members).await {
            Ok(number) => {
                self.members.insert(number);
                self.bad_disk = number;
                self.check_id(number, node).await;
                Ok(Action::Wipe(node))
            }
            Err(why) => {
                self.owed.insert(0, Owed::Join);
                Err(why)
            }
        }
    }

    /// Returns the connection string for this node alone, bypassing its proxy.
    fn own_servers(&mut self, number: u64) -> String {
        let address = self.node(number).own_client_address();
        self.cluster.with_login(&address)
    }

    /// Checks that the node has a new id, its number, and not the id from before its disk was lost.
    async fn check_id(&mut self, number: u64, before: u64) {
        let address = self.own_servers(number);
        let deadline = Instant::now() + BACK_MAX;
        while Instant::now() < deadline {
            // If the client cannot reach this node, another one may answer.
            if let Ok(client) = connect(&address, PAUSE).await
                && let Ok(info) = client.cluster_info().await
            {
                match info.answered_by.0 {
                    id if id == number => return,
                    id if id == before => {
                        let defect = format!("node {before} lost its disk and rejoined under the same id");
                        return self.defects.add(defect);
                    }
                    _ => {}
                }
            }
            self.meanwhile(sleep(PAUSE)).await;
        }
        tracing::warn!(number, "a node that lost its disk is not responding yet");
    }

    /// Kills a node and deletes its data.
    fn erase(&mut self, node: u64) -> Result<(), String> {
        if self.held.contains_key(&node) {
            return Err(format!("node {node} is affected by another fault"));
        }
        // Lose one disk at a time: the replicas of the last lost disk must be rebuilt first.
        if !self.owed.is_empty() {
            return Err(format!("the cluster has not completed earlier requests yet: {:?}", self.owed));
        }
        if self.cluster.nodes.iter().filter(|node| node.is_running()).count() >= RUNNING_MAX {
            return Err(format!("{RUNNING_MAX} nodes are already running"));
        }
        self.node(node).kill_9();
        if let Err(error) = self.node(node).wipe() {
            self.node(node).start();
            return Err(error.to_string());
        }
        self.members.remove(&node);
        self.node_faults.values_mut().for_each(|(nodes, _)| nodes.retain(|number| *number != node));
        Ok(())
    }

    /// Starts one more node and waits until it has joined. Returns its number, and whether it has joined in time.
    async fn join(&mut self) -> Result<(u64, bool), String> {
        let members: Vec<u64> = self.members.iter().copied().collect();
        let number = self.cluster.start_another(&members).await?;
        self.members.insert(number);
        Ok((number, self.back(number).await))
    }

    /// Waits until a node answers, at most for `BACK_MAX`. Returns whether it does.
    pub(super) async fn back(&mut self, number: u64) -> bool {
        let address = self.own_servers(number);
        let deadline = Instant::now() + BACK_MAX;
        while Instant::now() < deadline {
            if let Ok(client) = connect(&address, PAUSE).await
                && let Ok(info) = client.cluster_info().await
                && info.metadata_leader.is_some()
            {
                match info.answered_by.0 {
                    id if id == number => return true,
                    // If the client cannot reach the node, another one answers.
                    id if self.members.contains(&id) => {}
                    id => {
                        // An earlier join has failed, so from now on numbers and ids differ.
                        self.undone
                            .push(format!("node {number} has the id {id}: node numbers and ids no longer match"));
                        return true;
                    }
                }
            }
            self.meanwhile(sleep(PAUSE)).await;
        }
        false
    }

    /// Sends the open requests in order. Tries at least once, and repeats for at most `within`.
    ///
    /// # Errors
    /// The first request that the cluster does not complete.
    pub(super) async fn pay(&mut self, within: Duration) -> Result<(), String> {
        let deadline = Instant::now() + within;
        while let Some(owed) = self.owed.first().copied() {
            match self.pay_one(owed).await {
                Ok(()) => drop(self.owed.remove(0)),
                Err(why) if Instant::now() >= deadline => return Err(format!("{owed:?}: {why}")),
                Err(why) => {
                    tracing::debug!(?owed, why, "the cluster did not complete a request");
                    self.meanwhile(sleep(PAUSE)).await;
                }
            }
        }
        Ok(())
    }

    /// The replicas of partitions on a node, with their roles. The replica of the metadata is left out: if it were
    /// damaged, the node would not start and would have to be replaced.
    pub(super) async fn replicas_on(
        &mut self,
        node: u64,
    ) -> Result<Vec<(PartitionId, ReplicaId, ReplicaRole)>, String> {
        let mut found = Vec::new();
        let admin = self.admin.clone();
        for topic in self.meanwhile(admin.topics()).await.map_err(|error| error.to_string())? {
            for partition in &topic.partitions {
                let id = PartitionId { topic: topic.id, index: partition.index };
                let here = partition.replicas.iter().filter(|replica| replica.node.0 == node);
                found.extend(here.map(|replica| (id, replica.id, replica.role)));
            }
        }
        Ok(found)
    }

    async fn set_drained(&mut self, node: u64, drained: bool) -> Result<(), String> {
        let admin = self.admin.clone();
        self.meanwhile(admin.drain_node(NodeId(node), drained)).await.map_err(|error| error.to_string())
    }

    async fn pay_one(&mut self, owed: Owed) -> Result<(), String> {
        match owed {
            Owed::Undrain(node) if !self.members.contains(&node) => Ok(()),
            Owed::Undrain(node) => self.set_drained(node, false).await,
            Owed::Remove(node) => self.remove(node, Departure::Serving).await,
            Owed::GiveUp(node) => self.remove(node, Departure::Dead).await,
            Owed::Join => {
                (self.bad_disk, _) = self.join().await?;
                Ok(())
            }
        }
    }

    /// Removes a node. It counts as removed only when the metadata group says so, not when some node has heard of it.
    async fn remove(&mut self, node: u64, departure: Departure) -> Result<(), String> {
        let admin = self.admin.clone();
        // A request whose outcome is unknown may take effect, too.
        let is_first_request = self.leaving.insert(node);
        match self.meanwhile(admin.remove_node(NodeId(node), Some(departure))).await {
            Ok(()) => Err(format!("node {node} is leaving")),
            Err(error) if matches!(error.code(), Some(ErrorCode::NodeRemoved | ErrorCode::UnknownNode)) => {
                self.members.remove(&node);
                self.leaving.remove(&node);
                self.held.remove(&node);
                self.node(node).kill_9();
                // Its replicas are elsewhere. Free the disk, since a long run has many such nodes.
                if let Err(error) = self.node(node).wipe() {
                    tracing::debug!(%error, node, "cannot delete the data of a removed node");
                }
                Ok(())
            }
            Err(error) => {
                if is_first_request && error.has_no_side_effects() {
                    self.leaving.remove(&node);
                }
                Err(error.to_string())
            }
        }
    }
}
