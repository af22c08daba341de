//! Retrieves a node's CA fingerprint without trusting it, so that the user can compare it with the one from an
//! administrator.

use std::sync::Arc;

use parking_lot::Mutex;
use rustls::{
    ClientConfig, Error,
    client::verify_server_name,
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
    version::TLS13,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use super::{
    Fingerprint, NODE_NAME, Tls, TlsError, provider,
    verifier::{CertificatePolicy, PolicyVerifier},
};

/// Accepts any certificate, and records the fingerprint of its CA if that is the cluster's built-in CA.
#[derive(Debug, Default)]
struct RecordingPolicy(Mutex<Option<Fingerprint>>);

/// Returns the fingerprint of the built-in CA that the node presents. The fingerprint of another CA would be valid only
/// until the node gets its next certificate. A man in the middle can present a different CA, so nothing must be sent
/// until the user has verified the fingerprint.
///
/// # Errors
/// See [`TlsError`]. The caller sets the deadline.
pub async fn shown_authority<S>(stream: S) -> Result<Fingerprint, TlsError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let failed = |error: &dyn std::fmt::Display| TlsError::Other(error.to_string());
    let curious = Arc::new(PolicyVerifier::by(RecordingPolicy::default()));
    let builder = ClientConfig::builder_with_provider(provider());
    let builder = builder.with_protocol_versions(&[&TLS13]).map_err(|error| failed(&error))?;
    let config = builder.dangerous().with_custom_certificate_verifier(curious.clone()).with_no_client_auth();
    let name = ServerName::try_from(NODE_NAME).map_err(|error| failed(&error))?;
    let connected = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
    connected.map_err(|error| TlsError::of_handshake(&error, &Tls::system(), NODE_NAME))?;
    let authority = *curious.judge.0.lock();
    let why = "the node's certificate was not issued by the cluster's built-in CA; specify the CA that signed it \
        with --ca FILE or --ca system";
    authority.ok_or_else(|| TlsError::Untrusted(why.to_owned()))
}

impl CertificatePolicy for RecordingPolicy {
    fn judge(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        node_name: &ServerName<'_>,
        _now: UnixTime,
    ) -> Result<(), Error> {
        let is_ours = verify_server_name(&ParsedCertificate::try_from(end_entity)?, node_name).is_ok();
        *self.0.lock() = intermediates.last().filter(|_| is_ours).map(|last| Fingerprint::of(last));
        Ok(())
    }
}
