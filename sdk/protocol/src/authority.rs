//! Node certificates, and the built-in certificate authority (CA) that signs them.

use quorate_cluster_config::NodeId;
use serde::{Deserialize, Serialize};

use crate::Fingerprint;

/// The cluster's built-in certificate authority (CA).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuthorityInfo {
    /// The CA certificate in PEM format.
    pub certificate: String,
    /// The fingerprint of that certificate.
    pub fingerprint: Fingerprint,
    /// The expiry time, in milliseconds since the Unix epoch.
    pub valid_until_ms: i64,
    /// The previous CA, as long as clients that trust only that CA are still served.
    pub former: Option<Fingerprint>,
}

/// The certificate that a node presents to clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateInfo {
    /// The node.
    pub node: NodeId,
    /// The issuer.
    pub issuer: String,
    /// The names and addresses for which it is valid.
    pub names: Vec<String>,
    /// The expiry time, in milliseconds since the Unix epoch.
    pub valid_until_ms: i64,
    /// Its fingerprint.
    pub fingerprint: Fingerprint,
    /// True if the certificate was loaded from the files in the `tls.cert` and `tls.key` settings.
    pub from_files: bool,
}

/// A change to the cluster's built-in CA. It identifies the current CA, which makes the request idempotent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuthorityChange {
    /// Creates a new CA. Clients that trust only the current CA are still served.
    Replace {
        /// The current CA, or `None` if it was deleted.
        present: Option<Fingerprint>,
    },
    /// Stops serving clients that trust only the previous CA.
    ForgetFormer {
        /// The current CA.
        present: Fingerprint,
    },
    /// Deletes the CA and its private key.
    Forget {
        /// The current CA.
        present: Fingerprint,
    },
}
