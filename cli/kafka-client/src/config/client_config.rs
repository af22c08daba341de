//! Builds the settings from a properties file.

use std::path::Path;

use quorate_cluster_config::{Address, AddressProblem, decode_text};
use quorate_protocol::tls::ExternalTls;

use super::{
    ConfigError,
    error::Problem,
    properties::{Properties, Property, read_file},
    sasl, tls,
};
use crate::login::Login;

const DEFAULT_CLIENT_ID: &str = "quorate-mirror";
const CLIENT_ID_BYTES_MAX: usize = 1024;
const DEFAULT_PORT: u16 = 9092;

/// The settings of a client. The default is plaintext without a login.
#[derive(Clone, Debug, Default)]
pub struct ClientConfig {
    bootstrap_servers: Vec<Address>,
    client_id: Option<String>,
    pub(crate) tls: Option<ExternalTls>,
    pub(crate) login: Option<Login>,
}

impl ClientConfig {
    /// Reads the properties file of kcat, librdkafka or a Java client, and the certificates that it names. Also returns
    /// warnings, which name the ignored properties. Blocks.
    ///
    /// # Errors
    /// Fails if a file cannot be read, or a security property cannot be honored.
    pub fn read(path: &Path) -> Result<(Self, Vec<String>), ConfigError> {
        let read = || {
            let bytes = read_file(path).map_err(Problem)?;
            Self::parse(&decode_text(&bytes).map_err(|error| Problem(error.to_string()))?)
        };
        read().map_err(|problem| ConfigError { path: path.to_owned(), problem })
    }

    /// Returns the brokers that the file names, if any.
    #[must_use]
    pub fn bootstrap_servers(&self) -> &[Address] {
        &self.bootstrap_servers
    }

    pub(crate) fn client_id(&self) -> &str {
        self.client_id.as_deref().unwrap_or(DEFAULT_CLIENT_ID)
    }

    pub(super) fn parse(text: &str) -> Result<(Self, Vec<String>), Problem> {
        let mut properties = Properties::parse(text)?;
        let mut warnings = Vec::new();
        let protocol = protocol(&mut properties)?;
        let servers = properties.take(&["bootstrap.servers", "metadata.broker.list"]);
        let bootstrap_servers = servers.as_ref().map(addresses).transpose()?.unwrap_or_default();
        let client_id = properties.take(&["client.id"]).map(|property| property.value);
        if client_id.as_ref().is_some_and(|id| id.len() > CLIENT_ID_BYTES_MAX) {
            return Err(Problem::of("client.id", format_args!("use at most {CLIENT_ID_BYTES_MAX} bytes")));
        }
        let login = protocol.starts_with("sasl_").then(|| sasl::login(&mut properties)).transpose()?;
        let tls = protocol.ends_with("ssl").then(|| tls::client(&mut properties, &mut warnings)).transpose()?;
        let (security, others): (Vec<_>, Vec<_>) = properties.names().partition(|name| is_security(name));
        if !security.is_empty() {
            let names = security.join(", ");
            warnings
                .push(format!("ignoring security properties that are unsupported or unused with {protocol}: {names}"));
        }
        if !others.is_empty() {
            warnings.push(format!("ignoring properties that do not apply: {}", others.join(", ")));
        }
        Ok((Self { bootstrap_servers, client_id, tls, login }, warnings))
    }
}

fn is_security(name: &str) -> bool {
    ["ssl.", "sasl.", "security.", "enable.ssl.", "enable.sasl."].iter().any(|prefix| name.starts_with(prefix))
}

/// Returns the security protocol in lower case.
fn protocol(properties: &mut Properties) -> Result<String, Problem> {
    const NAME: &str = "security.protocol";
    const CHOICES: &str = "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL";
    let Some(property) = properties.take(&[NAME]) else {
        // Other clients fall back to plaintext, which the author of such a file did not intend.
        return match properties.names().find(|name| is_security(name) || name.ends_with(NAME)) {
            Some(name) => Err(Problem::of(NAME, format_args!("it is missing, although {name} is set; use {CHOICES}"))),
            None => Ok("plaintext".to_owned()),
        };
    };
    let protocol = property.value.to_ascii_lowercase();
    match protocol.as_str() {
        "plaintext" | "ssl" | "sasl_plaintext" | "sasl_ssl" => Ok(protocol),
        _ => Err(Problem::of(NAME, format_args!("the value is unknown; use {CHOICES}"))),
    }
}

/// Parses a list of brokers. As in librdkafka, each may have a scheme, and may omit the port.
fn addresses(property: &Property) -> Result<Vec<Address>, Problem> {
    let entries = property.value.split([',', ' ', '\t']).filter(|entry| !entry.is_empty());
    let parse = |entry: &str| {
        let entry = entry.split_once("://").map_or(entry, |(_, rest)| rest);
        let address = match Address::parse(entry) {
            Err(error) if error.problem == AddressProblem::PortMissing => {
                Address::parse(&format!("{entry}:{DEFAULT_PORT}"))
            }
            address => address,
        };
        // The entry is not quoted, because it may be a URL with a password.
        address.map_err(|error| Problem::of(property.name, format_args!("{}; use HOST:PORT,HOST:PORT", error.problem)))
    };
    entries.map(parse).collect()
}
