//! Reads the contents of PEM files, however an editor or shell has saved them. Other formats are not read: the error
//! names the command that converts them.

use quorate_cluster_config::{EncodingError, decode_text};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};

use super::CertificateProblem;

/// Returns all certificates of a file. Fails if there are none, or one of them is damaged.
pub(super) fn certificates(file: &[u8]) -> Result<Vec<CertificateDer<'static>>, CertificateProblem> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text(file).as_bytes()).collect();
    found.ok().filter(|found| !found.is_empty()).ok_or_else(|| {
        let why = other_format(file, "x509", "-nokeys");
        why.map_or(CertificateProblem::NoCertificate, |why| {
            CertificateProblem::Unusable(format!("certificate file: {why}"))
        })
    })
}

/// Returns the first private key of a file.
pub(super) fn private_key(file: &[u8]) -> Result<PrivateKeyDer<'static>, CertificateProblem> {
    let text = text(file);
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|_| {
        let why = if text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED") {
            Some("it is password-protected: decrypt it with `openssl pkey -in OLD -out NEW`".to_owned())
        } else {
            other_format(file, "pkey", "-nocerts -nodes")
        };
        why.map_or(CertificateProblem::NoKey, |why| CertificateProblem::Unusable(format!("key file: {why}")))
    })
}

fn text(file: &[u8]) -> String {
    // The comments around PEM sections may be in any encoding.
    let text = decode_text(file).unwrap_or_else(|_| String::from_utf8_lossy(file).into_owned());
    // A chain that was concatenated from several files has a byte-order mark before each of them.
    text.replace('\u{feff}', "\n")
}

/// Names the format of a file that is not text, and the conversion. `der_command` is the openssl command that converts
/// DER, and `pkcs12_flags` select the same contents from a keystore.
fn other_format(file: &[u8], der_command: &str, pkcs12_flags: &str) -> Option<String> {
    const SEQUENCE: u8 = 0x30;
    const INTEGER: u8 = 0x02;
    match file {
        [0xfe, 0xed, 0xfe, 0xed, ..] => Some(format!(
            "it is a Java keystore (JKS), not PEM: convert it with `keytool -importkeystore -srckeystore OLD \
             -destkeystore NEW.p12 -deststoretype PKCS12` and `openssl pkcs12 -in NEW.p12 {pkcs12_flags} -out NEW`"
        )),
        // PKCS #12 starts with its version, 3, after a definite or an indefinite length.
        [SEQUENCE, 0x82, _, _, INTEGER, 1, 3, ..]
        | [SEQUENCE, 0x83, _, _, _, INTEGER, 1, 3, ..]
        | [SEQUENCE, 0x80, INTEGER, 1, 3, ..] => Some(format!(
            "it is a PKCS #12 keystore, not PEM: convert it with `openssl pkcs12 -in OLD {pkcs12_flags} -out NEW`"
        )),
        [SEQUENCE, ..] if file.contains(&INTEGER) => {
            Some(format!("it is DER, not PEM: convert it with `openssl {der_command} -inform DER -in OLD -out NEW`"))
        }
        _ => match decode_text(file) {
            Ok(_) | Err(EncodingError::Utf8 { .. }) => None,
            Err(error) => Some(error.to_string()),
        },
    }
}
