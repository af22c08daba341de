//! The versions that this build supports.

use quorate_metadata::{LEVELS, Levels};

use crate::peers::{PEER_VERSIONS, PeerVersions};

/// The source commit of a build, and the protocol and metadata versions that it supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Build {
    /// The supported metadata levels.
    pub levels: Levels,
    /// The supported versions of the peer protocol.
    pub peer_versions: PeerVersions,
    /// The commit that the binary was built from, if known.
    pub commit: Option<&'static str>,
}

impl Default for Build {
    /// This build.
    fn default() -> Self {
        Self { levels: LEVELS, peer_versions: PEER_VERSIONS, commit: None }
    }
}
