//! The saved state of a local cluster in `DIR/cluster.json`, and the layout of its directory.
//!
//! ```text
//! DIR/cluster.json      this state, replaced as a whole
//! DIR/cluster.lock      held by the command that is changing the cluster
//! DIR/node-N/data/      the node's data directory
//! DIR/node-N/node.log   what the node wrote to stdout and stderr
//! ```

use std::env;
use std::fs::{self, File, TryLockError};
use std::io::{ErrorKind, Write};
use std::num::NonZeroU16;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_cluster_config::{Address, Name};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::membership::Membership;
use super::ports::{self, NodePorts};
use super::process::ProcessIdentity;
use crate::error::Failure;
use crate::output::shell_quoted;

/// The admin socket in a node's data directory.
const ADMIN_SOCKET: &str = "admin.sock";
/// The interval at which a waiting command retries the lock.
const LOCK_POLL: Duration = Duration::from_millis(50);

/// A local cluster, running or stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LocalCluster {
    pub(crate) base_port: NonZeroU16,
    /// Ordered by number, without gaps from 1.
    pub(crate) nodes: Vec<LocalNode>,
    /// The context that the owner logs in with, if the cluster was started with `--secure`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) context: Option<Name>,
    /// The location of backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) archive: Option<String>,
    /// The archive from which the cluster was restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) restore_from: Option<String>,
    /// The choice of the point. Only the first start needs it.
    #[serde(skip)]
    pub(crate) restore_to: Option<String>,
    #[serde(skip)]
    pub(crate) restore_point: Option<String>,
}

/// One node of a local cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LocalNode {
    /// The node's number on the command line, from 1. The cluster gives it an id of its own, which may differ.
    pub(crate) number: u16,
    /// The process started last for this node. It may have exited since.
    pub(crate) process: Option<ProcessIdentity>,
    pub(crate) client_port: NonZeroU16,
    pub(crate) peer_port: NonZeroU16,
    pub(crate) http_port: NonZeroU16,
    pub(crate) data_dir: PathBuf,
    /// Whether the node joined an existing cluster instead of forming it.
    #[serde(default)]
    pub(crate) joined: bool,
    /// The node's failure domain.
    #[serde(default)]
    pub(crate) rack: Option<Name>,
    /// Whether the node still belongs to the cluster, as far as known.
    #[serde(default)]
    pub(crate) standing: Membership,
}

impl LocalCluster {
    /// A new cluster that has never run.
    pub(crate) fn new(dir: &LocalDir, base_port: NonZeroU16, ports: &[NodePorts]) -> Self {
        let nodes = (1..).zip(ports).map(|(number, ports)| LocalNode::new(dir, number, *ports));
        Self {
            base_port,
            nodes: nodes.collect(),
            context: None,
            archive: None,
            restore_from: None,
            restore_to: None,
            restore_point: None,
        }
    }

    /// Adds a node that will join the cluster, and returns its number.
    pub(crate) fn add(&mut self, dir: &LocalDir, rack: Option<Name>) -> Result<u16, Failure> {
        let number = u16::try_from(self.nodes.len() + 1).unwrap_or(u16::MAX);
        if number > ports::NODES_MAX {
            let most = ports::NODES_MAX;
            return Err(Failure::message(format!(
                "a local cluster is limited to {most} nodes, including removed ones, and this one is at the limit; \
                 start another cluster with --dir"
            )));
        }
        let ports = ports::assign(self.base_port, number)?.pop();
        let ports = ports.ok_or_else(|| Failure::message("there are no ports left"))?;
        self.nodes.push(LocalNode { joined: true, rack, ..LocalNode::new(dir, number, ports) });
        Ok(number)
    }

    /// Returns the flag and peer addresses with which a node without data finds the others. Removed nodes are omitted,
    /// because another cluster may be using their ports.
    pub(crate) fn bootstrap_args(&self, node: &LocalNode) -> (&'static str, Vec<Address>) {
        let seeds: Vec<_> = self.members().filter(|other| !other.joined).map(LocalNode::peer_address).collect();
        let is_other = |other: &&LocalNode| other.number != node.number;
        let mut others: Vec<_> = self.members().filter(is_other).map(LocalNode::peer_address).collect();
        if others.is_empty() {
            // The last node needs no peers because it has its data, but a node does not start with an empty list.
            others = self.nodes.iter().filter(is_other).map(LocalNode::peer_address).collect();
        }
        let formed_with_others = self.nodes.iter().filter(|other| !other.joined).count() > 1;
        // If only one of several seeds is left and has lost its data, `--seeds` would make it form a new cluster.
        let joins = node.joined || (formed_with_others && seeds.len() == 1);
        if joins { ("--join", others) } else { ("--seeds", seeds) }
    }

    /// The node with this number.
    pub(crate) fn node(&self, number: u16) -> Result<&LocalNode, Failure> {
        self.nodes.iter().find(|node| node.number == number).ok_or_else(|| {
            Failure::message(format!(
                "there is no node {number}, the local cluster has nodes 1 to {}",
                self.nodes.len()
            ))
        })
    }

    /// The node with this number, unless it was removed and has stopped.
    pub(crate) fn member(&self, dir: &LocalDir, number: u16) -> Result<&LocalNode, Failure> {
        let node = self.node(number)?;
        if node.standing.removed && node.running().is_none() {
            return Err(dir.removed(number));
        }
        Ok(node)
    }

    /// The processes of all running nodes.
    pub(crate) fn running(&self) -> Vec<ProcessIdentity> {
        self.nodes.iter().filter_map(LocalNode::running).cloned().collect()
    }

    /// The client addresses of the nodes that were not removed.
    pub(crate) fn client_addresses(&self) -> Vec<Address> {
        self.members().map(LocalNode::client_address).collect()
    }
}

impl LocalNode {
    fn new(dir: &LocalDir, number: u16, ports: NodePorts) -> Self {
        Self {
            number,
            process: None,
            client_port: ports.client,
            peer_port: ports.peer,
            http_port: ports.http,
            data_dir: dir.data_dir(number),
            joined: false,
            rack: None,
            standing: Membership::default(),
        }
    }

    /// The node's process, if it runs.
    pub(crate) fn running(&self) -> Option<&ProcessIdentity> {
        self.process.as_ref().filter(|process| process.is_running())
    }

    /// Returns the path of the admin socket, which needs no login.
    pub(crate) fn admin_socket(&self) -> PathBuf {
        self.data_dir.join(ADMIN_SOCKET)
    }

    pub(crate) fn client_address(&self) -> Address {
        Address::loopback(self.client_port)
    }

    pub(crate) fn peer_address(&self) -> Address {
        Address::loopback(self.peer_port)
    }

    pub(crate) fn http_address(&self) -> Address {
        Address::loopback(self.http_port)
    }

    pub(crate) fn ports(&self) -> NodePorts {
        NodePorts { client: self.client_port, peer: self.peer_port, http: self.http_port }
    }
}

/// The directory of a local cluster, an absolute path.
#[derive(Clone, Debug)]
pub(crate) struct LocalDir {
    path: PathBuf,
}

/// Held while a command changes the cluster; released when dropped, or when the process ends in any way.
#[derive(Debug)]
pub(crate) struct LocalLock {
    _file: File,
}

impl LocalDir {
    /// The directory given with `--dir`, or the default one of the user.
    pub(crate) fn resolve(asked: Option<&Path>) -> Result<Self, Failure> {
        let path = match asked {
            Some(path) => path.to_owned(),
            None => user_dir().ok_or_else(|| {
                Failure::message(
                    "cannot locate the local cluster directory, neither XDG_STATE_HOME nor HOME is set, use --dir DIR",
                )
            })?,
        };
        let path = std::path::absolute(&path).map_err(|error| failed("use", &path, &error))?;
        Ok(Self { path })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the flag that a recommended command needs to reach this cluster: nothing, or ` --dir DIR`.
    pub(crate) fn flag(&self) -> String {
        match user_dir().as_ref() == Some(&self.path) {
            true => String::new(),
            false => format!(" --dir {}", shell_quoted(&self.path.to_string_lossy())),
        }
    }

    /// Returns the error for a node that was removed from the cluster.
    pub(crate) fn removed(&self, number: u16) -> Failure {
        Failure::message(format!(
            "node {number} was removed from the cluster and cannot be restarted, add a new node with `quorate local \
             add{dir_flag}`",
            dir_flag = self.flag()
        ))
    }

    pub(crate) fn node_dir(&self, number: u16) -> PathBuf {
        self.path.join(format!("node-{number}"))
    }

    fn data_dir(&self, number: u16) -> PathBuf {
        self.node_dir(number).join("data")
    }

    /// Makes a node's files, including its log, inaccessible to other users of the machine.
    pub(crate) fn hide(&self, number: u16) -> Result<(), Failure> {
        let path = self.node_dir(number);
        fs::create_dir_all(&path)
            .and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(0o700)))
            .map_err(|error| failed("protect", &path, &error))
    }

    /// The invitation of a node that joins a secured cluster.
    pub(crate) fn invitation(&self, number: u16) -> PathBuf {
        self.node_dir(number).join("invitation")
    }

    /// Saves an invitation in a directory that only the owner can read.
    pub(crate) fn save_invitation(&self, number: u16, invitation: &str) -> Result<(), Failure> {
        save_secret(&self.invitation(number), invitation)
    }

    /// Returns the path of the bootstrap secret. The file exists only until the cluster has formed.
    pub(crate) fn cluster_secret(&self, number: u16) -> PathBuf {
        self.node_dir(number).join("cluster.secret")
    }

    /// Saves the bootstrap secret, readable only by the owner.
    pub(crate) fn save_cluster_secret(&self, number: u16, secret: &str) -> Result<(), Failure> {
        save_secret(&self.cluster_secret(number), secret)
    }

    pub(crate) fn log_path(&self, number: u16) -> PathBuf {
        self.node_dir(number).join("node.log")
    }

    /// The saved cluster, or `None` if none was ever started here.
    pub(crate) fn load(&self) -> Result<Option<LocalCluster>, Failure> {
        let path = self.state_path();
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(failed("read", &path, &error)),
        };
        serde_json::from_slice(&text).map(Some).map_err(|error| {
            Failure::message(format!(
                "{} is damaged, {error}, stop its nodes manually and delete the directory",
                path.display()
            ))
        })
    }

    /// The saved cluster, or an error if there is none.
    pub(crate) fn load_existing(&self) -> Result<LocalCluster, Failure> {
        self.load()?.ok_or_else(|| {
            Failure::message(format!(
                "no local cluster in {}, start one with `quorate local start{dir_flag}`",
                self.path.display(),
                dir_flag = self.flag()
            ))
        })
    }

    /// Saves the cluster. After a crash the file holds the old or the new state.
    pub(crate) fn save(&self, cluster: &LocalCluster) -> Result<(), Failure> {
        let path = self.state_path();
        let fresh = self.path.join("cluster.json.new");
        let text = serde_json::to_vec_pretty(cluster).map_err(|error| failed("write", &path, &error.into()))?;
        File::create(&fresh)
            .and_then(|mut file| file.write_all(&text).and_then(|()| file.sync_all()))
            .and_then(|()| fs::rename(&fresh, &path))
            .map_err(|error| failed("write", &path, &error))
    }

    /// Creates the directory and waits, until `deadline`, for other commands that change the cluster.
    pub(crate) async fn lock(&self, deadline: Instant) -> Result<LocalLock, Failure> {
        let path = self.path.join("cluster.lock");
        let file = fs::create_dir_all(&self.path)
            .and_then(|()| File::options().create(true).truncate(false).write(true).open(&path))
            .map_err(|error| failed("open", &path, &error))?;
        loop {
            match file.try_lock() {
                Ok(()) => return Ok(LocalLock { _file: file }),
                Err(TryLockError::Error(error)) => return Err(failed("lock", &path, &error)),
                Err(TryLockError::WouldBlock) if Instant::now() >= deadline => {
                    return Err(Failure::message(format!(
                        "another command is changing the cluster in {}, wait for it to finish",
                        self.path.display()
                    )));
                }
                Err(TryLockError::WouldBlock) => tokio::time::sleep(LOCK_POLL).await,
            }
        }
    }

    fn state_path(&self) -> PathBuf {
        self.path.join("cluster.json")
    }
}

fn user_dir() -> Option<PathBuf> {
    let variable = |name| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let state = variable("XDG_STATE_HOME").or_else(|| Some(variable("HOME")?.join(".local/state")))?;
    Some(state.join("quorate/local"))
}

fn save_secret(path: &Path, secret: &str) -> Result<(), Failure> {
    let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(secret.as_bytes())).map_err(|error| failed("write", path, &error))
}

fn failed(verb: &str, path: &Path, error: &std::io::Error) -> Failure {
    Failure::message(format!("cannot {verb} {}, {error}, correct that or use another --dir", path.display()))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::local::ports;

    fn cluster(dir: &LocalDir) -> LocalCluster {
        let base_port = NonZeroU16::new(7101).unwrap();
        LocalCluster::new(dir, base_port, &ports::assign(base_port, 3).unwrap())
    }

    #[test]
    fn what_is_saved_is_what_is_loaded() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = LocalDir::resolve(Some(temporary.path())).unwrap();
        assert_eq!(dir.load().unwrap(), None);
        assert!(dir.load_existing().unwrap_err().to_string().contains("no local cluster in"));
        let mut cluster = cluster(&dir);
        cluster.nodes[1].process = ProcessIdentity::of(std::process::id());
        dir.save(&cluster).unwrap();
        assert_eq!(dir.load().unwrap(), Some(cluster.clone()));
        assert_eq!(cluster.running().len(), 1);
        assert!(cluster.node(3).is_ok());
        assert!(cluster.node(4).unwrap_err().to_string().contains("no node 4"));
    }

    #[test]
    fn nodes_that_were_removed_are_no_way_in() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = LocalDir::resolve(Some(temporary.path())).unwrap();
        let mut cluster = cluster(&dir);
        cluster.add(&dir, None).unwrap();
        let bootstrap_args = |cluster: &LocalCluster, number: u16| {
            let (flag, nodes) = cluster.bootstrap_args(cluster.node(number).unwrap());
            (flag, nodes.iter().map(|node| node.port()).collect::<Vec<_>>())
        };
        assert_eq!(bootstrap_args(&cluster, 1), ("--seeds", vec![7201, 7202, 7203]));
        assert_eq!(bootstrap_args(&cluster, 4), ("--join", vec![7201, 7202, 7203]));
        cluster.note_removed(1);
        assert_eq!(bootstrap_args(&cluster, 2), ("--seeds", vec![7202, 7203]));
        assert_eq!(bootstrap_args(&cluster, 4), ("--join", vec![7202, 7203]));
        cluster.note_removed(3);
        assert_eq!(bootstrap_args(&cluster, 2), ("--join", vec![7204]), "alone it would form another cluster");
        cluster.note_removed(2);
        assert_eq!(bootstrap_args(&cluster, 4), ("--join", vec![7201, 7202, 7203]), "the last one starts all the same");
        assert!(
            cluster.member(&LocalDir { path: "/local".into() }, 1).unwrap_err().to_string().contains("was removed")
        );
        assert_eq!(cluster.add(&dir, None).unwrap(), 5, "ports and directories are not used again");
    }

    #[test]
    fn what_earlier_builds_have_noted_is_read() {
        let node = r#"{"number": 1, "process": null, "client_port": 7101, "peer_port": 7201, "http_port": 7301,
            "data_dir": "/tmp/data", "joined": false, "rack": null}"#;
        let cluster: LocalCluster =
            serde_json::from_str(&format!(r#"{{"base_port": 7101, "nodes": [{node}]}}"#)).unwrap();
        assert_eq!(cluster.members().count(), 1);
    }

    #[test]
    fn a_damaged_state_is_named() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = LocalDir::resolve(Some(temporary.path())).unwrap();
        fs::write(temporary.path().join("cluster.json"), "{").unwrap();
        assert!(dir.load().unwrap_err().to_string().contains("cluster.json is damaged"));
    }

    #[tokio::test]
    async fn a_second_command_waits_for_the_first_but_not_forever() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = LocalDir::resolve(Some(temporary.path())).unwrap();
        let held = dir.lock(Instant::now()).await.unwrap();
        let refused = dir.lock(Instant::now() + 3 * LOCK_POLL).await.unwrap_err().to_string();
        assert!(refused.starts_with("another command"), "{refused}");
        drop(held);
        assert!(dir.lock(Instant::now()).await.is_ok());
    }
}
