//! The actions that all procedures share.

use std::{collections::BTreeSet, fmt::Display, time::Duration};

use quorate::{Client, ClusterInfo, ErrorCode, NodeState, Record, TopicConfig, TopicInfo, TopicName};
use quorate_faulty_vfs::SplitMix64;
use tokio::time::{Instant, sleep};

use crate::{
    chaos::{
        cluster::{ChaosCluster, connect, links_between},
        defects::Defects,
    },
    harness::{Node, eventually},
    history::Recorder,
    node_faults::NodeFaults,
    proxy::Rule,
};

/// The timeout of a request, with its retries.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// The timeout for all tasks to end. A node on which a new replica has failed gets no other for a minute, and for two
/// minutes after a second failure.
pub(super) const TASKS_MAX: Duration = Duration::from_secs(240);
/// The fault number of the link delays. It differs from those of the plan and of the permanent latency.
pub(super) const DELAYS: u64 = u64::MAX - 1;
/// The topic of the procedures, which is not part of the history.
const TOPIC: &str = "operator/check";

/// The operator of a cluster without faults.
#[derive(Debug)]
pub(super) struct Operator<'a> {
    pub(super) cluster: &'a mut ChaosCluster,
    pub(super) defects: &'a Defects,
    pub(super) client: Client,
    pub(super) random: SplitMix64,
    /// The numbers of the cluster's nodes, including those that the current procedure has stopped.
    pub(super) members: BTreeSet<u64>,
    /// The recorder of the workload, while that is running.
    pub(super) recorder: Option<&'a Recorder>,
    /// The node with damaged logs. No other node may lose its disk, or a partition could be left with one intact
    /// replica.
    pub(super) bad_disk: Option<u64>,
    /// The steps of the current procedure, for the verdict.
    pub(super) steps: Vec<String>,
}

/// Converts the error of a request into the text of a defect.
pub(super) fn failed(error: impl Display) -> String {
    format!("a request of the operator failed: {error}")
}

impl<'a> Operator<'a> {
    /// Connects to a cluster whose members are the running nodes.
    pub(super) async fn new(cluster: &'a mut ChaosCluster, defects: &'a Defects) -> Result<Self, String> {
        let client = connect(&cluster.servers(), REQUEST_TIMEOUT).await?;
        let members = cluster.running();
        Ok(Self {
            cluster,
            defects,
            client,
            random: SplitMix64::new(0),
            members,
            recorder: None,
            bad_disk: None,
            steps: Vec::new(),
        })
    }

    pub(super) fn node(&mut self, number: u64) -> &mut Node {
        &mut self.cluster.nodes[number as usize - 1]
    }

    /// Returns a random running node.
    pub(super) fn any_node(&mut self) -> u64 {
        let running = self.cluster.running();
        running.iter().copied().nth(self.random.below(running.len() as u64) as usize).unwrap_or(1)
    }

    /// Waits for a random time below the limit.
    pub(super) async fn pause(&mut self, ms_max: u64) {
        sleep(Duration::from_millis(self.random.below(ms_max))).await;
    }

    /// Delays links and syncs by random times below the limits, which widens races. All nodes stay healthy.
    pub(super) fn slow_down(&mut self, link_ms_max: u64, sync_ms_max: u64) -> Result<(), String> {
        let link_ms = self.random.below(link_ms_max);
        let sync_ms = self.random.below(sync_ms_max);
        self.steps.push(format!("delayed links by {link_ms} ms and syncs by {sync_ms} ms"));
        // This includes the links of the node that joins next.
        let links = links_between(1..=self.cluster.nodes.len() as u64 + 1);
        let rules = links.map(|link| (link, Rule::Delay(Duration::from_millis(link_ms)))).collect();
        self.cluster.break_links(DELAYS, rules)?;
        self.delay_syncs(sync_ms)
    }

    /// Ends the delays.
    pub(super) fn speed_up(&mut self) -> Result<(), String> {
        self.cluster.heal(DELAYS)?;
        self.cluster.set_firewall(&[])?;
        self.delay_syncs(0)
    }

    fn delay_syncs(&mut self, sync_delay_ms: u64) -> Result<(), String> {
        let faults = NodeFaults { sync_delay_ms, ..NodeFaults::default() };
        self.members.clone().into_iter().try_for_each(|number| self.node(number).set_faults(faults))
    }

    /// Kills a node or stops it cleanly.
    pub(super) async fn stop(&mut self, number: u64) -> Result<(), String> {
        if self.random.chance(1, 3) {
            self.steps.push(format!("stopped node {number}"));
            return self
                .node(number)
                .try_stop()
                .await
                .map_err(|why| format!("node {number} did not stop cleanly: {why}"));
        }
        self.steps.push(format!("killed node {number}"));
        self.node(number).kill_9();
        Ok(())
    }

    pub(super) fn start(&mut self, number: u64) {
        self.steps.push(format!("started node {number}"));
        self.node(number).start();
    }

    /// Starts a new node without waiting until it has joined. Returns its number.
    pub(super) async fn add_node(&mut self) -> Result<u64, String> {
        let number = self.cluster.start_another(&Vec::from_iter(self.members.clone())).await?;
        self.steps.push(format!("added node {number}"));
        self.members.insert(number);
        Ok(number)
    }

    /// Ends the delays, starts the stopped nodes, deletes the topic of the procedures, and waits until nothing changes.
    pub(super) async fn restore(&mut self) -> Result<(), String> {
        self.speed_up()?;
        for number in &self.members - &self.cluster.running() {
            self.node(number).start();
        }
        self.wait_until_idle().await?;
        match self.client.delete_topic(&topic_name()?).await {
            Err(error) if error.code() != Some(ErrorCode::UnknownTopic) => Err(failed(error)),
            _ => Ok(()),
        }
    }

    /// Returns a new client that sends its requests to this node, unless they fail there.
    pub(super) async fn client_of(&self, number: u64) -> Result<Client, String> {
        let address = self.cluster.nodes[number as usize - 1].client_address();
        connect(&self.cluster.with_login(&address), REQUEST_TIMEOUT).await.map_err(failed)
    }

    /// Describes the cluster, if the responding node lists exactly the members, and all of them as up.
    pub(super) async fn all_up(&self, client: &Client) -> Result<ClusterInfo, String> {
        let info = client.cluster_info().await.map_err(failed)?;
        let states: Vec<(u64, NodeState)> = info.nodes.iter().map(|node| (node.id.0, node.state)).collect();
        if states.iter().copied().eq(self.members.iter().map(|number| (*number, NodeState::Up))) {
            return Ok(info);
        }
        Err(format!("the members are {:?}, but node {} lists {states:?}", self.members, info.answered_by))
    }

    /// Succeeds if a node responds to a request for this path of its HTTP port with status 200.
    pub(super) async fn probe(&self, number: u64, path: &str) -> Result<(), String> {
        self.cluster.nodes[number as usize - 1].probe(path).await.map_err(|why| format!("node {number} {why}"))
    }

    /// Waits until a condition holds in the healed cluster.
    pub(super) async fn wait_until<T>(
        &self,
        what: &str,
        look: impl AsyncFnMut() -> Result<T, String>,
    ) -> Result<T, String> {
        eventually(what, self.defects.heal_timeout(), look).await.map(|(found, _)| found)
    }
}

/// Waits until a condition holds, and polls often, so that the next step follows at once.
pub(super) async fn as_soon_as<T>(what: &str, mut look: impl AsyncFnMut() -> Result<T, String>) -> Result<T, String> {
    let deadline = Instant::now() + TASKS_MAX;
    loop {
        match look().await {
            Ok(found) => return Ok(found),
            Err(why) if Instant::now() >= deadline => return Err(format!("waited {TASKS_MAX:?} until {what}: {why}")),
            Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
}

fn topic_name() -> Result<TopicName, String> {
    TopicName::parse(TOPIC).map_err(failed)
}

/// Creates the topic of the procedures.
pub(super) async fn create_topic(
    client: &Client,
    partitions: u32,
    replication_factor: u32,
) -> Result<TopicInfo, String> {
    let config = TopicConfig { partitions, replication_factor, ..TopicConfig::default() };
    client.create_topic(&topic_name()?, config).await.map_err(failed)
}

/// Appends a record to each partition of a topic.
pub(super) async fn append_to_all(client: &Client, topic: &TopicInfo) -> Result<(), String> {
    for partition in 0..topic.config.partitions {
        let append = client.append(&topic.name).partition(partition).records([Record::new("check", 0)]);
        append.await.map_err(failed)?;
    }
    Ok(())
}
