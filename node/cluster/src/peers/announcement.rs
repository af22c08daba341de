//! The second step of the handshake between two nodes of a cluster: the connecting node announces which process it is
//! and where it listens, and the other node accepts or rejects that process. Big-endian.
//!
//! ```text
//! 0  body size u16   2  CRC-32C u32 of the body   6  bincode of Announcement, or of Verdict in a response
//! ```
//! The step follows TLS and the checks of the greeting, so only an authorized peer can announce an address.

use std::io;

use quorate_cluster_config::Address;
use quorate_record::crc32c;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

use super::handshake::{DEADLINE, Greeting, HandshakeError};
use crate::net::Stream;

/// The first peer protocol version with announcements, and with the `peer_addresses` request.
pub(crate) const ANNOUNCEMENTS_SINCE: u16 = 13;
/// The size limit of a message, which holds at most one address.
const BODY_BYTES_MAX: usize = 1 << 10;

/// One run of a node's process. A copy of a data directory has the node's ID and key, but never its incarnation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incarnation {
    /// A random number, chosen at startup and never stored.
    id: u64,
    /// The advertised peer address.
    pub(crate) address: Address,
}

/// The process that wants to act as a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Announcement {
    /// The connecting process itself.
    Own(Incarnation),
    /// A process that has announced itself to the connecting node under the ID of the listening node.
    Forwarded(Incarnation),
}

impl Announcement {
    /// Creates the announcement of a process that has just started.
    #[must_use]
    pub fn new(address: Address) -> Self {
        Self::Own(Incarnation { id: rand::random(), address })
    }

    pub(crate) fn incarnation(&self) -> &Incarnation {
        let (Self::Own(incarnation) | Self::Forwarded(incarnation)) = self;
        incarnation
    }
}

/// The response to an announcement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Verdict {
    Accepted,
    /// Another process is running as that node, at this peer address.
    Duplicate(Address),
}

/// Returns true if an announcement follows these greetings.
pub(crate) fn follows(us: Greeting, them: Greeting) -> bool {
    us.node.is_some() && them.node.is_some() && us.versions.max.min(them.versions.max) >= ANNOUNCEMENTS_SINCE
}

pub(crate) async fn send(stream: &mut Stream, message: &impl Serialize) -> Result<(), HandshakeError> {
    let body = bincode::serialize(message).map_err(io::Error::other)?;
    let size = u16::try_from(body.len()).map_err(io::Error::other)?;
    let write = async {
        stream.write_all(&[&size.to_be_bytes()[..], &crc32c(&body).to_be_bytes(), &body].concat()).await?;
        stream.flush().await
    };
    Ok(timeout(DEADLINE, write).await.map_err(|_| HandshakeError::Timeout)??)
}

pub(crate) async fn receive<T: DeserializeOwned>(stream: &mut Stream) -> Result<T, HandshakeError> {
    let corrupted = || io::Error::new(io::ErrorKind::InvalidData, "the handshake was corrupted in transit");
    let read = async {
        let size = usize::from(stream.read_u16().await?);
        let checksum = stream.read_u32().await?;
        if size > BODY_BYTES_MAX {
            return Err(corrupted());
        }
        let mut body = vec![0; size];
        stream.read_exact(&mut body).await?;
        bincode::deserialize(&body).ok().filter(|_| crc32c(&body) == checksum).ok_or_else(corrupted)
    };
    Ok(timeout(DEADLINE, read).await.map_err(|_| HandshakeError::Timeout)??)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_corrupted_announcement_is_not_mistaken_for_another_process_or_address() {
        let announcement = Announcement::new(Address::parse("10.0.0.1:7201").unwrap());
        let (near, mut far) = tokio::io::duplex(256);
        send(&mut (Box::new(near) as Stream), &announcement).await.unwrap();
        let mut sent = Vec::new();
        far.read_to_end(&mut sent).await.unwrap();
        let received = async |bytes: Vec<u8>| {
            receive::<Announcement>(&mut (Box::new(io::Cursor::new(bytes)) as Stream)).await.ok()
        };
        for bit in 0..sent.len() * 8 {
            let mut damaged = sent.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(received(damaged).await, None, "bit {bit}");
        }
        assert_eq!(received(sent).await, Some(announcement));
    }
}
