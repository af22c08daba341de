//! Certificate pinning by fingerprint.

use rustls::{
    CertificateError, Error, RootCertStore,
    client::{verify_server_cert_signed_by_trust_anchor, verify_server_name},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};

use super::{Fingerprint, NODE_NAME, provider, verifier::CertificatePolicy};

/// Accepts a node whose own certificate has the fingerprint, whatever it says: the node has proved to have its key.
///
/// Also accepts a node whose certificate was signed by the one with the fingerprint, if it names the address, or is one
/// that a cluster makes for its nodes. A corporate CA signs for many servers, so there the address counts.
#[derive(Debug)]
pub(super) struct Pinned(pub(super) Fingerprint);

impl CertificatePolicy for Pinned {
    fn judge(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Error> {
        if Fingerprint::of(end_entity) == self.0 {
            return Ok(());
        }
        let pinned = intermediates.iter().find(|certificate| Fingerprint::of(certificate) == self.0);
        let pinned = pinned.ok_or(Error::InvalidCertificate(CertificateError::UnknownIssuer))?;
        let mut roots = RootCertStore::empty();
        roots.add(pinned.clone())?;
        let certificate = ParsedCertificate::try_from(end_entity)?;
        let algorithms = provider().signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&certificate, &roots, intermediates, now, algorithms)?;
        if let Err(other_name) = verify_server_name(&certificate, server_name) {
            let of_cluster = ServerName::try_from(NODE_NAME).map_err(|error| Error::General(error.to_string()))?;
            verify_server_name(&certificate, &of_cluster).map_err(|_| other_name)?;
        }
        Ok(())
    }
}
