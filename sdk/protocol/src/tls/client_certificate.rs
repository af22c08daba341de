//! Optional client certificates, on the node's side.
//!
//! The handshake accepts any certificate, even an unknown one, because many clients present theirs whenever one is
//! requested. The node decides afterward what it grants, based on its key or its issuing CA.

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
    peer::{AnyKey, key_of},
    pem_file::certificates,
    provider,
    verifier::PolicyVerifier,
};

/// The maximum size of a certificate chain. The whole chain is returned to the client in its session ticket, which is
/// limited to 64 KiB.
const CHAIN_BYTES_MAX: usize = 16 << 10;
/// The maximum size of the CA names in a certificate request. Clients limit the size of handshake messages.
const HINT_BYTES_MAX: usize = 16 << 10;

/// A certificate that a client has presented, with proof that it has the private key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCertificate {
    chain: Vec<CertificateDer<'static>>,
    key: ClientKey,
}

impl ClientCertificate {
    /// Returns the client's certificate, or `None` if it presented none that can be parsed.
    #[must_use]
    pub fn of<S>(stream: &ServerStream<S>) -> Option<Self> {
        let chain = stream.get_ref().1.peer_certificates()?.to_vec();
        let key = ClientKey(key_of(chain.first()?).ok()?.0);
        Some(Self { chain, key })
    }

    /// Returns true if the client presented a certificate, even one that cannot be parsed.
    #[must_use]
    pub fn is_presented<S>(stream: &ServerStream<S>) -> bool {
        stream.get_ref().1.peer_certificates().is_some_and(|chain| !chain.is_empty())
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

/// Returns the key of a PEM certificate, by which the cluster identifies the certificate.
///
/// # Errors
/// Fails if there is no certificate, or nodes could not parse it.
pub fn client_key(pem: &[u8]) -> Result<ClientKey, CertificateProblem> {
    let found = certificates(pem)?;
    let first = found.first().ok_or(CertificateProblem::NoCertificate)?;
    Ok(ClientKey(key_of(first).map_err(CertificateProblem::of)?.0))
}

/// The CAs that sign client certificates.
#[derive(Clone, Debug)]
pub struct ClientAuthorities(Arc<dyn ClientCertVerifier>);

impl ClientAuthorities {
    /// Reads the contents of a PEM file.
    ///
    /// # Errors
    /// Fails if it holds nothing usable.
    pub fn from_pem(pem: &[u8]) -> Result<Self, CertificateProblem> {
        let mut roots = RootCertStore::empty();
        for authority in certificates(pem)? {
            roots.add(authority).map_err(CertificateProblem::of)?;
        }
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider()).build();
        verifier.map(Self).map_err(|error| CertificateProblem::Unusable(error.to_string()))
    }

    /// Returns true if one of the CAs signed this certificate and it is currently valid for client authentication.
    #[must_use]
    pub fn have_signed(&self, certificate: &ClientCertificate) -> bool {
        self.verify(certificate).is_ok()
    }

    /// Checks that one of the CAs signed this certificate and that it is currently valid for client authentication.
    ///
    /// # Errors
    /// The reason, as a clause about the certificate.
    pub fn verify(&self, ClientCertificate { chain, .. }: &ClientCertificate) -> Result<(), String> {
        use rustls::CertificateError as Problem;
        let (certificate, others) = chain.split_first().ok_or("it is empty")?;
        let reason = match self.0.verify_client_cert(certificate, others, UnixTime::now()) {
            Ok(_) => return Ok(()),
            Err(Error::InvalidCertificate(Problem::Expired | Problem::ExpiredContext { .. })) => {
                "it or its issuer has expired"
            }
            Err(Error::InvalidCertificate(Problem::NotValidYet | Problem::NotValidYetContext { .. })) => {
                "it or its issuer is not valid yet; check the clocks"
            }
            Err(Error::InvalidCertificate(Problem::UnknownIssuer | Problem::BadSignature)) => {
                "no CA in tls.client_ca signed it, or the client did not send the intermediate certificates"
            }
            Err(Error::InvalidCertificate(Problem::InvalidPurpose | Problem::InvalidPurposeContext { .. })) => {
                "its extended key usage does not include clientAuth"
            }
            Err(error) if error.to_string().contains("CaUsedAsEndEntity") => {
                "it is a CA certificate; issue one with basicConstraints=CA:FALSE"
            }
            Err(error) => return Err(error.to_string()),
        };
        Err(reason.to_owned())
    }
}

/// The client certificates that a node asks for in a handshake. A client may always continue without one.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum CertificateRequest {
    /// Any certificate.
    Any,
    /// A certificate from one of these CAs. This is only a hint for the client's choice.
    SignedBy(ClientAuthorities),
    /// No certificate.
    None,
}

/// Requests a client certificate and accepts any, or none. Possession of the private key is still verified.
#[derive(Debug)]
pub(super) struct AnyClient {
    verifier: PolicyVerifier<AnyKey>,
    request: CertificateRequest,
}

impl AnyClient {
    pub(super) fn new(request: CertificateRequest) -> Self {
        Self { verifier: PolicyVerifier::by(AnyKey), request }
    }
}

/// A certificate that cannot be parsed, such as a version 1 certificate, proves nothing. It is treated as absent, here
/// and in [`ClientCertificate::of`], because the client may not need one and must still be able to connect.
fn is_readable(certificate: &CertificateDer<'_>) -> bool {
    ParsedCertificate::try_from(certificate).is_ok()
}

impl ClientCertVerifier for AnyClient {
    fn offer_client_auth(&self) -> bool {
        !matches!(self.request, CertificateRequest::None)
    }

    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        let CertificateRequest::SignedBy(authorities) = &self.request else { return &[] };
        let names = authorities.0.root_hint_subjects();
        if names.iter().map(|name| name.as_ref().len()).sum::<usize>() <= HINT_BYTES_MAX { names } else { &[] }
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let size = certificate.len() + others.iter().map(|other| other.len()).sum::<usize>();
        if size > CHAIN_BYTES_MAX {
            let why = format!("the client certificate chain is {size} bytes, the limit is {CHAIN_BYTES_MAX}");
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
        ClientCertVerifier::verify_tls12_signature(&self.verifier, message, certificate, signed)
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
        ClientCertVerifier::verify_tls13_signature(&self.verifier, message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ClientCertVerifier::supported_verify_schemes(&self.verifier)
    }
}
