//! Explains why a private key was rejected, because the crypto provider reports only that it could not parse the key.
//!
//! The key is searched for object identifiers instead of being parsed: the result only selects a message.

use rustls::pki_types::PrivateKeyDer;

const SUPPORTED: &str = "ECDSA P-256 or P-384, Ed25519, or RSA with 2048, 3072 or 4096 bits";

// Object identifiers in DER, including their tag and length.
const P256: &[u8] = b"\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07";
const P384: &[u8] = b"\x06\x05\x2b\x81\x04\x00\x22";
const PRIME_FIELD: &[u8] = b"\x06\x07\x2a\x86\x48\xce\x3d\x01\x01";
const RSA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01";
const UNSUPPORTED: [(&[u8], &str); 5] = [
    (b"\x06\x05\x2b\x81\x04\x00\x23", "ECDSA P-521"),
    (b"\x06\x05\x2b\x81\x04\x00\x0a", "ECDSA secp256k1"),
    (b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a", "RSA-PSS"),
    (b"\x06\x07\x2a\x86\x48\xce\x38\x04\x01", "DSA"),
    (b"\x06\x03\x2b\x65\x71", "Ed448"),
];

/// Returns the cause and the remedy for a key that the provider has rejected.
pub(super) fn explain(key: &PrivateKeyDer<'_>) -> String {
    let der = key.secret_der();
    let has = |identifier: &[u8]| der.windows(identifier.len()).any(|window| window == identifier);
    // The optional field `[1] BIT STRING` of RFC 5915, which ring requires.
    let has_public_key = der.windows(5).any(|window| matches!(window, [0xa1, _, 0x03, _, 0x00]));
    if (has(P256) || has(P384)) && !has_public_key {
        return "the EC key does not include its public key, as is usual for keys from Java's keytool: add it with \
                `openssl ec -in OLD -out NEW`"
            .to_owned();
    }
    if has(PRIME_FIELD) {
        return "the EC key has explicit curve parameters: convert it with `openssl ec -param_enc named_curve -in OLD \
                -out NEW`, and reissue the certificate"
            .to_owned();
    }
    let cause = match UNSUPPORTED.iter().find(|(identifier, _)| has(identifier)) {
        Some((_, kind)) => format!("{kind} keys are not supported"),
        None if has(RSA) || matches!(key, PrivateKeyDer::Pkcs1(_)) => {
            "the RSA key has an unsupported size or exponent, or is damaged".to_owned()
        }
        None => "the key is of an unsupported kind, or is damaged".to_owned(),
    };
    format!(
        "{cause}: use {SUPPORTED}; create a key with `openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 \
         -out NEW`, and reissue the certificate"
    )
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use rcgen::{CertificateParams, KeyPair};

    use super::*;
    use crate::tls::NodeCertificate;

    /// Returns the error for a PKCS #8 key with this algorithm identifier, and an EC private key as keytool writes it.
    fn error(algorithm: &[&[u8]]) -> String {
        let tagged = |tag: u8, parts: &[&[u8]]| [vec![tag, parts.concat().len() as u8], parts.concat()].concat();
        let private = tagged(0x30, &[b"\x02\x01\x01\x04\x20", &[7; 32]]);
        let key = tagged(0x30, &[b"\x02\x01\x00", &tagged(0x30, algorithm), &tagged(0x04, &[&private])]);
        let certificate = CertificateParams::default().self_signed(&KeyPair::generate().unwrap()).unwrap();
        NodeCertificate::from_der([certificate.der().to_vec()], key).unwrap_err().to_string()
    }

    #[test]
    fn a_rejected_key_is_reported_with_its_cause_and_a_command() {
        const EC: &[u8] = b"\x06\x07\x2a\x86\x48\xce\x3d\x02\x01";
        for (error, cause, command) in [
            (error(&[EC, P256]), "keytool", "`openssl ec -in OLD -out NEW`"),
            (error(&[EC, P384]), "keytool", "`openssl ec -in OLD -out NEW`"),
            (error(&[EC, PRIME_FIELD]), "explicit curve parameters", "-param_enc named_curve"),
            (error(&[EC, UNSUPPORTED[0].0]), "P-521 keys are not supported", "`openssl genpkey"),
            (error(&[UNSUPPORTED[2].0]), "RSA-PSS keys are not supported", "`openssl genpkey"),
            (error(&[RSA]), "unsupported size", SUPPORTED),
            (error(&[]), "unsupported kind", SUPPORTED),
        ] {
            assert!(error.contains(cause) && error.contains(command), "{error}");
        }
    }
}
