//! The certificates of a node and of its clients.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::NodeConfigError;
use crate::HostName;
use crate::text::host_names;

/// The certificate that the node presents to TLS clients, and the client certificates that it accepts. Without these
/// settings, the cluster issues certificates automatically.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TlsConfig {
    /// The PEM file with the certificate that the node presents to TLS clients, followed by its CA chain. Default: the
    /// cluster issues certificates automatically. The file is checked once a minute, so a renewed certificate needs no
    /// restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cert: Option<PathBuf>,
    /// The PEM file with the private key of `tls.cert`. The key must not be encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<PathBuf>,
    /// Additional host names and IP addresses by which clients reach the node, such as those of a load balancer,
    /// without ports and separated by commas: `quorate.example.com,10.0.0.9`. Automatically issued certificates are
    /// also valid for these names. Default: none.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "host_names::deserialize")]
    pub names: Vec<HostName>,
    /// The PEM file with the certificates of the certificate authorities (CAs) that sign your client certificates. A
    /// client that presents a certificate from one of them is authenticated as the user in its common name (CN),
    /// without a separate login. Default: none. The file is checked once a minute. Set it on all nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_ca: Option<PathBuf>,
}

impl TlsConfig {
    pub(super) fn validate(&self) -> Result<(), NodeConfigError> {
        match (&self.cert, &self.key) {
            (Some(_), None) => Err(NodeConfigError::TlsFileMissing { set: "tls.cert", missing: "tls.key" }),
            (None, Some(_)) => Err(NodeConfigError::TlsFileMissing { set: "tls.key", missing: "tls.cert" }),
            _ => Ok(()),
        }
    }
}
