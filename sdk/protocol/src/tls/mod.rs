//! TLS between clients and nodes, and between nodes (`peer.rs`). It lies below everything else: the protocols inside are the same as without it.
//!
//! Every configuration names its cryptography, ring. A default of the process would be disputed by programs that use rustls, too.
//!
//! Not here: making certificates, which is the node's.

mod certificate;
mod client;
mod client_certificate;
mod error;
mod handshake_limiter;
mod peer;
mod pinned;
mod probe;
mod server;
#[cfg(test)]
mod tests;
mod trust;
mod verifier;

use std::{io, sync::Arc};

use rustls::{
    ConnectionCommon,
    crypto::{
        CryptoProvider,
        ring::kx_group::{SECP256R1, SECP384R1, X25519},
    },
};

pub use certificate::{CertificateProblem, NodeCertificate};
pub use client::{ClientStream, TlsClient, check_certificate};
pub use client_certificate::{ClientAuthorities, ClientCertificate, client_key};
pub use error::TlsError;
pub use peer::{PeerTls, Secured};
pub use probe::shown_authority;
pub use server::{ServerStream, ShownCertificate, TlsServer, is_tls};
pub use trust::{Fingerprint, FingerprintError, Tls};

/// Every certificate that a cluster makes for its nodes has this name. No public authority signs names below `internal`, which
/// belongs to private networks.
pub const NODE_NAME: &str = "node.quorate.internal";

/// The label of the bytes that belong to one connection alone (RFC 9266).
const BINDING_LABEL: &[u8] = b"EXPORTER-Channel-Binding";

#[expect(
    deprecated,
    reason = "it has no post-quantum key exchange; the one that has takes several times longer to build"
)]
fn ring() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// For clients, and for all that needs no exchange of keys.
fn provider() -> Arc<CryptoProvider> {
    // The library begins with P-384, which nodes need not take.
    Arc::new(CryptoProvider { kx_groups: vec![X25519, SECP256R1, SECP384R1], ..ring() })
}

/// For nodes. Of what a client offers, the library always takes the strongest. P-384 would take ten times as long as the others, on both
/// ends of each new connection, and a thousand clients may come at once. So nodes have it only `for_rare` clients, which know no other.
fn node_provider(for_rare: bool) -> Arc<CryptoProvider> {
    let kx_groups = if for_rare { vec![SECP384R1] } else { vec![X25519, SECP256R1] };
    Arc::new(CryptoProvider { kx_groups, ..ring() })
}

/// The bytes that both ends of a connection know, and that no other connection has. A login that includes them cannot be passed on
/// by somebody in between.
fn binding<Data>(connection: &ConnectionCommon<Data>) -> io::Result<[u8; 32]> {
    connection.export_keying_material([0; 32], BINDING_LABEL, Some(&[])).map_err(io::Error::other)
}
