//! The `ssl.*` properties. The contents of a store decide whether it is PEM, not its declared type.

use std::{fs, path::Path};

use quorate_protocol::tls::{CertificateProblem, ExternalTls, NodeCertificate, ServerCheck, TrustStore};

use super::{
    error::Problem,
    properties::{Properties, Property, read_file},
};
use crate::error::printable;

const VERIFICATION: &str = "enable.ssl.certificate.verification";
const IDENTIFICATION: &str = "ssl.endpoint.identification.algorithm";
const CA: [&str; 4] = ["ssl.ca.location", "ssl.ca.pem", "ssl.truststore.location", "ssl.truststore.certificates"];
const CERTIFICATE: [&str; 3] = ["ssl.certificate.location", "ssl.certificate.pem", "ssl.keystore.certificate.chain"];
const KEY: [&str; 3] = ["ssl.key.location", "ssl.key.pem", "ssl.keystore.key"];
/// The maximum number of files that are read from a directory of CAs.
const CA_FILES_MAX: usize = 10_000;

pub(super) fn client(properties: &mut Properties, warnings: &mut Vec<String>) -> Result<ExternalTls, Problem> {
    if let Some(property) = properties.take(&["ssl.crl.location"]) {
        return Err(Problem::of(property.name, "revocation lists are not supported; remove it to connect without one"));
    }
    properties.take(&["ssl.truststore.type", "ssl.keystore.type"]);
    let own = own_certificate(properties)?;
    let verifies = switch(properties, VERIFICATION, &["true", "t", "1"], &["false", "f", "0"])?;
    let identifies = switch(properties, IDENTIFICATION, &["https"], &["none", ""])?;
    let check = match (verifies, identifies) {
        (true, true) => ServerCheck::IssuerAndName(trust_store(properties)?),
        (true, false) => ServerCheck::Issuer(trust_store(properties)?),
        (false, _) => {
            warnings.push(format!("{VERIFICATION} is false, so any server can pose as the source"));
            ServerCheck::None
        }
    };
    ExternalTls::new(check, own.as_ref()).map_err(|error| Problem(error.to_string()))
}

/// Reads a property that is on by default.
fn switch(properties: &mut Properties, name: &'static str, on: &[&str], off: &[&str]) -> Result<bool, Problem> {
    match properties.take_even_empty(&[name]).map(|property| property.value.to_ascii_lowercase()).as_deref() {
        None => Ok(true),
        Some(value) if on.contains(&value) => Ok(true),
        Some(value) if off.contains(&value) => Ok(false),
        Some(_) => Err(Problem::of(name, format_args!("the value is unknown; use {} or {}", on[0], off[0]))),
    }
}

fn trust_store(properties: &mut Properties) -> Result<TrustStore, Problem> {
    let mut sources: Vec<Property> = CA.iter().filter_map(|name| properties.take(&[name])).collect();
    // This is librdkafka's name for the system trust store.
    sources.retain(|source| source.value != "probe");
    if sources.is_empty() {
        return TrustStore::system().map_err(|error| Problem::of(CA[0], error));
    }
    let mut store = TrustStore::default();
    for source in &sources {
        match fs::read_dir(&source.value) {
            Ok(entries) => {
                let paths = entries.flatten().take(CA_FILES_MAX).map(|entry| entry.path());
                let files = paths.filter(|path| path.is_file()).filter_map(|path| read_file(&path).ok());
                if files.filter(|file| store.add_pem(file).is_ok()).count() == 0 {
                    return Err(Problem::of(source.name, "the directory has no PEM certificate; name the CA's file"));
                }
            }
            Err(_) => store.add_pem(&contents(source)?).map_err(|problem| unusable(source.name, problem))?,
        }
    }
    Ok(store)
}

fn own_certificate(properties: &mut Properties) -> Result<Option<NodeCertificate>, Problem> {
    let (names, loaded) = match (properties.take(&CERTIFICATE), properties.take(&KEY)) {
        (Some(certificate), Some(key)) => {
            let loaded = NodeCertificate::from_pem(&contents(&certificate)?, &contents(&key)?);
            (format!("{} and {}", certificate.name, key.name), loaded)
        }
        (Some(alone), None) | (None, Some(alone)) => {
            let advice = format!("set both {} and {}", CERTIFICATE[0], KEY[0]);
            return Err(Problem::of(alone.name, format_args!("a client certificate needs its key; {advice}")));
        }
        (None, None) => {
            let Some(store) = properties.take(&["ssl.keystore.location"]) else { return Ok(None) };
            let pem = contents(&store)?;
            // The usual advice for a certificate file would leave out the key, which this file must have, too.
            let loaded = NodeCertificate::from_pem(&pem, &pem).map_err(|problem| match problem {
                CertificateProblem::Unusable(why) => CertificateProblem::Unusable(why.replace("-nokeys", "-nodes")),
                other => other,
            });
            (store.name.to_owned(), loaded)
        }
    };
    loaded.map(Some).map_err(|problem| unusable(&names, problem))
}

fn unusable(name: &str, problem: CertificateProblem) -> Problem {
    match problem {
        CertificateProblem::Unusable(why) => Problem::of(name, why),
        other => Problem::of(name, other),
    }
}

/// Returns the file that a property names, or the PEM text that it contains.
fn contents(property: &Property) -> Result<Vec<u8>, Problem> {
    if !property.name.ends_with(".location") {
        return Ok(with_line_breaks(&property.value).into_bytes());
    }
    if property.value.contains("-----") {
        return Err(Problem::of(property.name, "it contains PEM text; set it to the path of a file"));
    }
    let failed = |why| Problem::of(property.name, format_args!("cannot read {}: {why}", printable(&property.value)));
    read_file(Path::new(&property.value)).map_err(failed)
}

/// Restores the line breaks of PEM text, which a property has as spaces, as `\n`, or not at all.
fn with_line_breaks(pem: &str) -> String {
    let pem = pem.replace("\\r", "").replace("\\n", "\n");
    let parts = pem.split("-----").map(|part| {
        let is_label = part.starts_with("BEGIN ") || part.starts_with("END ");
        if is_label { format!("-----{part}-----\n") } else { format!("{}\n", part.trim()) }
    });
    parts.collect()
}
