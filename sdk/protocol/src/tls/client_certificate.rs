//! The certificates that clients show to a node, if they have any.
//!
//! Any certificate is taken, also one that nobody knows: many programs show theirs wherever they are asked for one. What it is good for, the
//! node decides afterwards, by its key or by the authority that has signed it.

use std::sync::Arc;

use quorate_cluster_config::ClientKey;
use rustls::{
    DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme,
    client::danger::HandshakeSignatureValid,
    pki_types::{CertificateDer, UnixTime},
    server::{
        ParsedCertificate, WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};

use super::{
    CertificateProblem, ServerStream,
    certificate::certificates,
    peer::{AnyKey, key_of},
    provider,
    verifier::Judged,
};

/// The most bytes of a certificate with those of its authorities. Clients get all of them back within the ticket of their session, which has
/// at most 64 KiB.
const CHAIN_BYTES_MAX: usize = 16 << 10;

/// A certificate that a client has shown, together with the proof that it has its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCertificate {
    chain: Vec<CertificateDer<'static>>,
    key: ClientKey,
}

impl ClientCertificate {
    /// The certificate of the client at the other end; `None` if it has shown none that can be read.
    #[must_use]
    pub fn of<S>(stream: &ServerStream<S>) -> Option<Self> {
        let chain = stream.get_ref().1.peer_certificates()?.to_vec();
        let key = ClientKey(key_of(chain.first()?).ok()?.0);
        Some(Self { chain, key })
    }

    /// The key that the client has proved to have.
    #[must_use]
    pub fn key(&self) -> ClientKey {
        self.key
    }

    /// The certificate itself in DER.
    #[must_use]
    pub fn der(&self) -> &[u8] {
        self.chain.first().map_or(&[], AsRef::as_ref)
    }
}

/// The key in a certificate in PEM, by which the cluster is to know it.
///
/// # Errors
/// If there is no certificate, or one that no node could read.
pub fn client_key(pem: &[u8]) -> Result<ClientKey, CertificateProblem> {
    let found = certificates(pem).ok_or(CertificateProblem::NoCertificate)?;
    let first = found.first().ok_or(CertificateProblem::NoCertificate)?;
    Ok(ClientKey(key_of(first).map_err(CertificateProblem::of)?.0))
}

/// The authorities that sign for clients.
#[derive(Clone, Debug)]
pub struct ClientAuthorities(Arc<dyn ClientCertVerifier>);

impl ClientAuthorities {
    /// Reads the contents of a PEM file.
    ///
    /// # Errors
    /// If it holds nothing usable.
    pub fn from_pem(pem: &[u8]) -> Result<Self, CertificateProblem> {
        let mut roots = RootCertStore::empty();
        for authority in certificates(pem).ok_or(CertificateProblem::NoCertificate)? {
            roots.add(authority).map_err(CertificateProblem::of)?;
        }
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider()).build();
        verifier.map(Self).map_err(|error| CertificateProblem::Unusable(error.to_string()))
    }

    /// Whether one of them has signed this certificate, for clients and for the present time.
    #[must_use]
    pub fn have_signed(&self, ClientCertificate { chain, .. }: &ClientCertificate) -> bool {
        let Some((certificate, others)) = chain.split_first() else { return false };
        self.0.verify_client_cert(certificate, others, UnixTime::now()).is_ok()
    }
}

/// Asks clients for a certificate, and takes any or none. That a client has the key of its certificate is checked as ever.
#[derive(Debug)]
pub(super) struct AnyClient(Judged<AnyKey>);

impl AnyClient {
    pub(super) fn new() -> Self {
        Self(Judged::by(AnyKey))
    }
}

/// A certificate that cannot be read, such as one of version 1, proves nothing. Then the client has shown none, as [`ClientCertificate::of`]
/// sees it, too. It may need none, and has come without trouble before nodes asked.
fn is_readable(certificate: &CertificateDer<'_>) -> bool {
    ParsedCertificate::try_from(certificate).is_ok()
}

impl ClientCertVerifier for AnyClient {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let size = certificate.len() + others.iter().map(|other| other.len()).sum::<usize>();
        if size > CHAIN_BYTES_MAX {
            let why = format!(
                "the client certificate chain is {size} bytes, the limit is {CHAIN_BYTES_MAX}"
            );
            return Err(Error::General(why));
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if !is_readable(certificate) {
            return Ok(HandshakeSignatureValid::assertion());
        }
        ClientCertVerifier::verify_tls12_signature(&self.0, message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if !is_readable(certificate) {
            return Ok(HandshakeSignatureValid::assertion());
        }
        ClientCertVerifier::verify_tls13_signature(&self.0, message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ClientCertVerifier::supported_verify_schemes(&self.0)
    }
}
