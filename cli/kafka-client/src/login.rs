//! SASL logins: PLAIN and SCRAM.

use std::{fmt, time::Duration};

use quorate_cluster_config::{Address, ScramHash};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest},
};
use quorate_protocol::scram::{ScramClient, ScramError};

use crate::{Error, connection::Connection, error::printable};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mechanism {
    Plain,
    Scram(ScramHash),
}

impl Mechanism {
    pub(crate) const ALL: [Self; 3] = [Self::Plain, Self::Scram(ScramHash::Sha256), Self::Scram(ScramHash::Sha512)];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(ScramHash::Sha256) => "SCRAM-SHA-256",
            Self::Scram(ScramHash::Sha512) => "SCRAM-SHA-512",
        }
    }
}

#[derive(Clone)]
pub(crate) struct Login {
    pub(crate) mechanism: Mechanism,
    pub(crate) user: String,
    pub(crate) password: String,
}

/// Omits the user as well, which some services use for an API key.
impl fmt::Debug for Login {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Login").field("mechanism", &self.mechanism).finish_non_exhaustive()
    }
}

/// Logs in. Returns the lifetime of the session, if the broker limits it.
pub(crate) async fn log_in(connection: &mut Connection, login: &Login) -> Result<Option<Duration>, Error> {
    let address = connection.address.clone();
    let name = login.mechanism.name();
    let offered = connection.send(&SaslHandshakeRequest { mechanism: name.to_owned() }).await?;
    if offered.error_code != ErrorCode::NONE {
        return Err(match offered.mechanisms.join(", ") {
            others if others.is_empty() => failed(&address, "this listener does not use SASL"),
            others => failed(&address, format_args!("it does not offer {name}, only {others}")),
        });
    }
    let last = match login.mechanism {
        Mechanism::Plain => step(connection, login, format!("\0{}\0{}", login.user, login.password)).await?,
        Mechanism::Scram(hash) => {
            let client = ScramClient::external(hash, &login.user, &login.password);
            let challenge = step(connection, login, client.first()).await?.auth_bytes;
            let proved = tokio::task::spawn_blocking(move || client.prove(&challenge)).await;
            let proved = proved.map_err(|error| Error::network(&address, error))?;
            let (proof, expected) = proved.map_err(|error| scram_failed(&address, &error))?;
            let last = step(connection, login, proof).await?;
            expected.check(&last.auth_bytes).map_err(|error| scram_failed(&address, &error))?;
            last
        }
    };
    Ok(u64::try_from(last.session_lifetime_ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis))
}

async fn step(connection: &mut Connection, login: &Login, message: String) -> Result<SaslAuthenticateResponse, Error> {
    let response = connection.send(&SaslAuthenticateRequest { auth_bytes: message.into() }).await?;
    if response.error_code == ErrorCode::NONE {
        return Ok(response);
    }
    // A broker may quote what it received.
    let is_safe = |quoted: &String| !quoted.is_empty() && !quoted.contains(&login.password);
    let message = response.error_message.filter(is_safe);
    Err(match message {
        Some(message) => failed(&connection.address, format_args!("it reports \"{message}\"")),
        None => failed(&connection.address, "it rejected the user name or password"),
    })
}

fn scram_failed(address: &Address, error: &ScramError) -> Error {
    match error {
        ScramError::Iterations(count) => failed(address, format_args!("{count} SCRAM iterations are out of range")),
        ScramError::FalseNode => failed(address, "it did not prove that it knows the password"),
        _ => failed(address, error),
    }
}

fn failed(address: &Address, reason: impl fmt::Display) -> Error {
    Error::Login { address: address.clone(), reason: printable(reason) }
}
