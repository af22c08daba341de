//! The versions that this build supports.

use quorate_metadata::{LEVELS, Levels};

use crate::peers::{PEER_VERSIONS, PeerVersions};

/// What a build is made from, and what it understands of what other builds send and have saved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Build {
    /// The levels of the metadata.
    pub levels: Levels,
    /// The versions of the peer protocol.
    pub peer_versions: PeerVersions,
    /// The commit that the program was built from, where that is known.
    pub commit: Option<&'static str>,
}

impl Default for Build {
    /// This build.
    fn default() -> Self {
        Self { levels: LEVELS, peer_versions: PEER_VERSIONS, commit: None }
    }
}
