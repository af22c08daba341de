//! A node of a [`Cluster`](crate::Cluster), with its settings.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{Address, NodeConfig};
use quorate_faulty_vfs::PowerCut;
use quorate_scheduler::Process;
use tempfile::TempDir;

use crate::{
    TestingError,
    network::Links,
    node::{Phase, TestNode},
};

/// Enough for what tests read again.
const TAIL_CACHE_BYTES: u64 = 16 << 20;
/// Short enough for a test to wait until old records are deleted.
const RETENTION_CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) number: u16,
    pub(crate) http_port: u16,
    pub(crate) node: TestNode,
    config: NodeConfig,
    /// Holds the lock file and the node key only.
    _directory: TempDir,
}

fn address(port: u16) -> Result<Address, TestingError> {
    let parsed = Address::parse(&format!("127.0.0.1:{port}"));
    parsed.map_err(|error| TestingError::Start { node: 0, reason: error.to_string() })
}

/// The ports on which a member serves clients.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ports {
    pub(crate) client: u16,
    pub(crate) http: u16,
}

impl Member {
    pub(crate) fn new(number: u16, ports: Ports, peer_ports: &[u16], links: Arc<Links>) -> Result<Self, TestingError> {
        let directory = tempfile::Builder::new().prefix("quorate-testing-").tempdir()?;
        let seeds = peer_ports.iter().map(|port| address(*port)).collect::<Result<Vec<_>, _>>()?;
        let mut config = NodeConfig::new(directory.path());
        config.listen = address(ports.client)?;
        config.peer_listen = seeds.get(usize::from(number) - 1).cloned().ok_or(TestingError::Size(number))?;
        config.http_listen = Some(address(ports.http)?);
        config.seeds = seeds;
        config.log.tail_cache_bytes = TAIL_CACHE_BYTES;
        config.retention.check_interval = RETENTION_CHECK_INTERVAL;
        Ok(Self {
            number,
            http_port: ports.http,
            node: TestNode::new(number.into(), links),
            config,
            _directory: directory,
        })
    }

    pub(crate) fn client_address(&self) -> &Address {
        &self.config.listen
    }

    pub(crate) fn is_running(&self) -> bool {
        self.node.process().is_some()
    }

    /// Starts the node, and returns immediately.
    pub(crate) fn launch(&mut self) -> Result<(), TestingError> {
        Ok(self.node.start(self.config.clone(), Process::create())?)
    }

    /// Starts the node, and returns once it is part of its cluster.
    pub(crate) async fn start(&mut self) -> Result<(), TestingError> {
        self.launch()?;
        self.wait_until_started().await
    }

    pub(crate) async fn wait_until_started(&mut self) -> Result<(), TestingError> {
        self.node.wait_while(|phase| *phase == Phase::Starting).await;
        self.check_exit()
    }

    /// Fails if the node has exited with an error.
    pub(crate) fn check_exit(&mut self) -> Result<(), TestingError> {
        if let Some(Phase::Exited(Err(reason))) = self.node.phase() {
            self.node.reap();
            return Err(TestingError::Start { node: self.number, reason });
        }
        Ok(())
    }

    pub(crate) fn kill(&mut self, cut: PowerCut) -> Result<(), TestingError> {
        self.check_running()?;
        self.node.kill(cut);
        Ok(())
    }

    pub(crate) async fn stop(&mut self) -> Result<(), TestingError> {
        self.check_running()?;
        self.node.begin_stop();
        self.node.wait_while(|phase| !matches!(phase, Phase::Exited(_))).await;
        self.node.reap();
        Ok(())
    }

    fn check_running(&self) -> Result<(), TestingError> {
        if self.is_running() { Ok(()) } else { Err(TestingError::State { node: self.number, why: "is not running" }) }
    }
}
