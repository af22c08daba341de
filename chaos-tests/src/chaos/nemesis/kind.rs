//! The kinds of faults.

use std::fmt::{self, Display};

use serde::{Serialize, Serializer};

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NemesisKind {
    /// [`definition`](Self::definition) describes this and every other kind.
    Kill,
    /// See [`definition`](Self::definition).
    Pause,
    /// See [`definition`](Self::definition).
    Isolate,
    /// See [`definition`](Self::definition).
    Split,
    /// See [`definition`](Self::definition).
    Sever,
    /// See [`definition`](Self::definition).
    OneWay,
    /// See [`definition`](Self::definition).
    Stall,
    /// See [`definition`](Self::definition).
    Reset,
    /// See [`definition`](Self::definition).
    Delay,
    /// See [`definition`](Self::definition).
    Stop,
    /// See [`definition`](Self::definition).
    PauseKill,
    /// See [`definition`](Self::definition).
    Rolling,
    /// See [`definition`](Self::definition).
    Throttle,
    /// See [`definition`](Self::definition).
    Clients,
    /// See [`definition`](Self::definition).
    SlowDisk,
    /// See [`definition`](Self::definition).
    FullDisk,
    /// See [`definition`](Self::definition).
    FailSync,
    /// See [`definition`](Self::definition).
    DiskErrors,
    /// See [`definition`](Self::definition).
    Damage,
    /// See [`definition`](Self::definition).
    Clock,
    /// See [`definition`](Self::definition).
    Drain,
    /// See [`definition`](Self::definition).
    Grow,
    /// See [`definition`](Self::definition).
    Replace,
    /// See [`definition`](Self::definition).
    Wipe,
    /// See [`definition`](Self::definition).
    VoteLoss,
    /// See [`definition`](Self::definition).
    Corrupt,
    /// See [`definition`](Self::definition).
    PowerCut,
    /// See [`definition`](Self::definition).
    Ring,
    /// See [`definition`](Self::definition).
    Trim,
    /// See [`definition`](Self::definition).
    Snapshot,
    /// See [`definition`](Self::definition).
    MidCommit,
}

/// The nodes that a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The leader of a partition.
    Leader,
    /// A follower of a partition.
    Follower,
    /// The leader of the metadata group.
    MetadataLeader,
    /// More than half of the nodes.
    Majority,
    /// Every node.
    All,
    /// The one node whose disk may lose or alter synced data. The others still have a majority of intact copies.
    BadDisk,
}

impl Role {
    /// All roles.
    pub const ALL: [Self; 6] =
        [Self::Leader, Self::Follower, Self::MetadataLeader, Self::Majority, Self::All, Self::BadDisk];

    /// The role's name on the command line and in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::MetadataLeader => "metadata-leader",
            Self::Majority => "majority",
            Self::All => "all",
            Self::BadDisk => "bad-disk",
        }
    }

    /// The role with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.name() == name)
    }

    /// Returns true if the role does not depend on who currently leads.
    #[must_use]
    pub fn is_fixed(self) -> bool {
        matches!(self, Self::Majority | Self::All | Self::BadDisk)
    }
}

impl NemesisKind {
    /// Returns true if this fault adds nodes without data.
    #[must_use]
    pub const fn brings_nodes(self) -> bool {
        matches!(self, Self::Grow | Self::Replace | Self::Wipe | Self::VoteLoss | Self::Corrupt)
    }

    /// All kinds.
    pub const ALL: [Self; 31] = [
        Self::Kill,
        Self::Pause,
        Self::Isolate,
        Self::Split,
        Self::Sever,
        Self::OneWay,
        Self::Stall,
        Self::Reset,
        Self::Delay,
        Self::Stop,
        Self::PauseKill,
        Self::Rolling,
        Self::Throttle,
        Self::Clients,
        Self::SlowDisk,
        Self::FullDisk,
        Self::FailSync,
        Self::DiskErrors,
        Self::Damage,
        Self::Clock,
        Self::Drain,
        Self::Grow,
        Self::Replace,
        Self::Wipe,
        Self::VoteLoss,
        Self::Corrupt,
        Self::PowerCut,
        Self::Ring,
        Self::Trim,
        Self::Snapshot,
        Self::MidCommit,
    ];

    /// The kind's name on the command line and in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Isolate => "isolate",
            Self::Split => "split",
            Self::Sever => "sever",
            Self::OneWay => "one-way",
            Self::Stall => "stall",
            Self::Reset => "reset",
            Self::Delay => "delay",
            Self::Stop => "stop",
            Self::PauseKill => "pause-kill",
            Self::Rolling => "rolling",
            Self::Throttle => "throttle",
            Self::Clients => "clients",
            Self::SlowDisk => "slow-disk",
            Self::FullDisk => "full-disk",
            Self::FailSync => "fail-sync",
            Self::DiskErrors => "disk-errors",
            Self::Damage => "damage",
            Self::Clock => "clock",
            Self::Drain => "drain",
            Self::Grow => "grow",
            Self::Replace => "replace",
            Self::Wipe => "wipe",
            Self::VoteLoss => "vote-loss",
            Self::Corrupt => "corrupt",
            Self::PowerCut => "power-cut",
            Self::Ring => "ring",
            Self::Trim => "trim",
            Self::Snapshot => "snapshot",
            Self::MidCommit => "mid-commit",
        }
    }

    /// The kind with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// Returns a description for `quorate-chaos list`.
    #[must_use]
    pub fn definition(self) -> &'static str {
        match self {
            Self::Kill => {
                "processes are killed (kill -9) and restarted; without --shipped, their disks lose unsynced writes"
            }
            Self::Pause => "processes are paused (SIGSTOP) and resumed",
            Self::Isolate => {
                "a minority is isolated from the majority: one node of three or four, up to two of five, three of \
                 seven"
            }
            Self::Split => "every node is isolated from all others: there is no majority",
            Self::Sever => "two nodes cannot reach each other; both can reach the third",
            Self::OneWay => "traffic is dropped in one direction: from one node to another, or to or from all others",
            Self::Stall => "traffic to or from a node is held back and delivered late",
            Self::Reset => "connections between nodes are reset repeatedly",
            Self::Delay => "traffic to and from nodes is delayed, with no limit on throughput",
            Self::Stop => "processes are stopped gracefully (SIGTERM) and restarted",
            Self::PauseKill => "processes are paused, then killed",
            Self::Rolling => {
                "processes are stopped gracefully and restarted one at a time, each after the previous one is back"
            }
            Self::Ring => "each node reaches only its neighbors on a ring, so every node sees a different majority",
            Self::Trim => "records are deleted from a partition of one topic: half of them, most, or all",
            Self::Snapshot => {
                "a follower is isolated until the entries it lacks are deleted, so it must catch up from snapshots"
            }
            Self::MidCommit => {
                "a transaction coordinator is killed or paused after its decision, when only some markers are written"
            }
            Self::PowerCut => "all nodes lose power simultaneously and are restarted",
            Self::Corrupt => {
                "bits are flipped in transit between nodes, and between nodes and clients whose protocol has \
                 checksums (not Kafka clients)"
            }
            Self::Throttle => "the bandwidth of links to and from nodes is limited",
            Self::Clients => "links between clients and nodes are cut, stalled, reset or slowed down",
            Self::SlowDisk => "every disk sync takes up to 300 ms longer",
            Self::FullDisk => "a disk is full",
            Self::FailSync => "syncs fail on the node with the bad disk",
            Self::DiskErrors => "reads or writes fail on the node with the bad disk",
            Self::Damage => {
                "files on the node with the bad disk are corrupted while it is down: a bit, a block, or the end of a \
                 sealed segment"
            }
            Self::Clock => "clocks jump by up to an hour, and back",
            Self::Drain => "a node is drained: it transfers leadership of its partitions",
            Self::Grow => "a node joins, receives its share of the replicas, and leaves",
            Self::Replace => {
                "the node with the bad disk loses all its data and is removed as dead, and another node joins"
            }
            Self::Wipe => {
                "the node with the bad disk loses all its data and restarts with the same settings: it must rejoin as \
                 a new node"
            }
            Self::VoteLoss => {
                "a leader is killed; one voter's syncs are blocked during the election; the voter loses power, and \
                 the nodes it may have elected are isolated"
            }
        }
    }

    /// Returns true if the fault needs nodes whose disk, power and clock can be made to fail.
    #[must_use]
    pub fn needs_seams(self) -> bool {
        matches!(
            self,
            Self::SlowDisk
                | Self::FullDisk
                | Self::FailSync
                | Self::DiskErrors
                | Self::Clock
                | Self::PowerCut
                | Self::VoteLoss
        )
    }

    /// Returns true if the fault needs proxies, because a router cannot do it to packets.
    #[must_use]
    pub fn needs_proxies(self) -> bool {
        matches!(self, Self::Reset | Self::Delay | Self::Throttle | Self::Corrupt)
    }

    /// The least number of nodes in a cluster for this fault.
    #[must_use]
    pub fn nodes_min(self) -> u16 {
        match self {
            Self::Ring => 5,
            _ => 3,
        }
    }

    /// The roles that the fault may hit.
    #[must_use]
    pub fn roles(self) -> &'static [Role] {
        use Role::{All, BadDisk, Follower, Leader, Majority, MetadataLeader};
        match self {
            Self::Kill => &[Leader, Follower, MetadataLeader, Majority, All],
            Self::Pause => &[Leader, Follower, MetadataLeader, Majority],
            Self::Isolate | Self::OneWay | Self::Stall | Self::Stop => &[Leader, Follower, MetadataLeader],
            Self::Split | Self::Rolling | Self::Grow | Self::PowerCut | Self::Ring | Self::Trim => &[All],
            Self::Snapshot => &[Follower],
            Self::MidCommit => &[All],
            Self::Sever => &[Leader, MetadataLeader],
            Self::Reset | Self::Delay | Self::Throttle | Self::Corrupt | Self::Clients | Self::FullDisk => {
                &[Leader, Follower, All]
            }
            Self::PauseKill | Self::SlowDisk => &[Leader, Follower],
            Self::FailSync | Self::DiskErrors | Self::Damage | Self::Replace | Self::Wipe => &[BadDisk],
            Self::Clock => &[Leader, Follower, MetadataLeader, All],
            Self::Drain | Self::VoteLoss => &[Leader, MetadataLeader],
        }
    }
}

impl Display for NemesisKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}

impl Serialize for NemesisKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl Serialize for Role {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}
