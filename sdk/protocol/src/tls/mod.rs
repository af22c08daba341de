//! TLS between clients and nodes, and between nodes (`peer.rs`). TLS is the lowest layer: the protocols on top of it
//! are the same as without it.
//!
//! Every configuration selects its crypto provider (ring) explicitly. A process-wide default would conflict with
//! applications that also use rustls.
//!
//! Certificates are issued by the node, not by this crate.

mod certificate;
mod client;
mod client_certificate;
mod error;
mod external;
mod handshake_limiter;
mod key_problem;
mod peer;
mod pem_file;
mod pinned;
mod probe;
mod server;
#[cfg(test)]
mod tests;
mod trust;
mod verifier;

use std::{io, sync::Arc};

use rustls::{
    CipherSuite, ConnectionCommon,
    crypto::{
        CryptoProvider,
        ring::kx_group::{SECP256R1, SECP384R1, X25519},
    },
};

pub use certificate::{CertificateProblem, NodeCertificate};
pub use client::{ClientStream, TlsClient, check_certificate};
pub use client_certificate::{CertificateRequest, ClientAuthorities, ClientCertificate, client_key};
pub use error::TlsError;
pub use external::{ExternalTls, ServerCheck, TrustStore};
pub use peer::{PeerTls, Secured};
pub use probe::shown_authority;
pub use server::{ServerStream, ShownCertificate, TlsServer, is_tls};
pub use trust::{Fingerprint, FingerprintError, Tls};

/// The name in every node certificate that the built-in CA issues. No public CA signs names under `internal`, which is
/// reserved for private networks.
pub const NODE_NAME: &str = "node.quorate.internal";

/// The exporter label for channel binding (RFC 9266).
const BINDING_LABEL: &[u8] = b"EXPORTER-Channel-Binding";

#[expect(
    deprecated,
    reason = "it has no post-quantum key exchange; the one that has takes several times longer to build"
)]
fn ring() -> CryptoProvider {
    let mut provider = rustls::crypto::ring::default_provider();
    // The library prefers AES-256, which takes more CPU time and is no stronger than the key exchange.
    provider.cipher_suites.sort_by_key(|suite| suite.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
    provider
}

/// For clients, and for all that needs no exchange of keys.
fn provider() -> Arc<CryptoProvider> {
    // The library begins with P-384, which nodes need not take.
    Arc::new(CryptoProvider { kx_groups: vec![X25519, SECP256R1, SECP384R1], ..ring() })
}

/// The provider for nodes. The library always picks the strongest group that a client offers. P-384 would take ten
/// times as long as the others, on both ends of each new connection, and a thousand clients may connect simultaneously.
/// Nodes therefore offer it only `for_rare` clients that support nothing else.
fn node_provider(for_rare: bool) -> Arc<CryptoProvider> {
    let kx_groups = if for_rare { vec![SECP384R1] } else { vec![X25519, SECP256R1] };
    Arc::new(CryptoProvider { kx_groups, ..ring() })
}

/// Returns the channel binding: bytes that are shared by both ends and unique to this connection. A login that includes
/// them cannot be relayed by a man in the middle.
fn binding<Data>(connection: &ConnectionCommon<Data>) -> io::Result<[u8; 32]> {
    connection.export_keying_material([0; 32], BINDING_LABEL, Some(&[])).map_err(io::Error::other)
}
