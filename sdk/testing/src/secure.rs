//! Enables authentication on a test cluster.

use std::{
    fmt,
    time::{Duration, Instant},
};

use quorate::{
    Client, ClientBuilder, ClusterRight, Error, ErrorCode, Fingerprint, Grant, LoginName, Name, NameError, Secret,
};

use crate::TestingError;

/// The name of the first user.
const ADMINISTRATOR: &str = "admin";
/// The timeout of each step.
const STEP_MAX: Duration = Duration::from_secs(60);
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

/// The credentials for logging in to a cluster.
#[derive(Clone)]
pub struct Credentials {
    /// The name of a user or token.
    pub login: LoginName,
    /// The password, or the secret of the token.
    pub secret: Secret,
    /// The fingerprint of the certificate authority (CA) that signs the node certificates.
    pub authority: Fingerprint,
}

impl Credentials {
    /// Returns a connection string for [`Client::connect`] with these credentials and the given comma-separated
    /// addresses.
    #[must_use]
    pub fn servers(&self, addresses: &str) -> String {
        let name = encoded(&self.login.to_string());
        let secret = encoded(self.secret.expose());
        format!("quorate://{name}:{secret}@{addresses}?ca={}", self.authority)
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Credentials({})", self.login)
    }
}

/// Percent-encodes reserved URL characters.
fn encoded(text: &str) -> String {
    let sign = |byte: u8| match byte {
        b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(sign).collect()
}

/// Creates a client from a connection string.
pub(crate) async fn connect(servers: &str, timeout: Duration) -> Result<Client, Error> {
    servers.parse::<ClientBuilder>()?.timeout(timeout).connect().await
}

/// Enables authentication on any newly created cluster. `addresses` is a comma-separated list of the client addresses
/// of all its nodes. Returns an administrator's credentials once every node accepts them over TLS and rejects
/// unauthenticated clients.
///
/// # Errors
/// [`TestingError::Client`] if a node does not respond in time or the cluster already requires authentication;
/// [`TestingError::TimedOut`].
pub async fn require_login(addresses: &str) -> Result<Credentials, TestingError> {
    let invalid = |error: NameError| Error::InvalidArgument(error.to_string());
    let user = Name::parse(ADMINISTRATOR).map_err(invalid)?;
    let open = connect(addresses, STEP_MAX).await?;
    let authority = open.certificate_authority().await?.fingerprint;
    let secret = open.create_user(&user, &[Grant::Cluster(ClusterRight::Admin)], None).await?;
    let credentials = Credentials { login: LoginName::of_password(user), secret, authority };
    for address in addresses.split(',') {
        until_known(&credentials.servers(address)).await?;
    }
    connect(&credentials.servers(addresses), STEP_MAX).await?.require_login().await?;
    for address in addresses.split(',') {
        until_closed(address).await?;
    }
    Ok(credentials)
}

/// Waits until a node has its certificate and accepts a new user.
pub(crate) async fn until_known(servers: &str) -> Result<(), Error> {
    let began = Instant::now();
    loop {
        match connect(servers, STEP_MAX).await {
            Err(error) if error.code() == Some(ErrorCode::NotAuthenticated) && began.elapsed() < STEP_MAX => {
                tokio::time::sleep(LOOK_INTERVAL).await;
            }
            other => return other.map(|_| ()),
        }
    }
}

/// Waits until a node rejects unauthenticated clients.
async fn until_closed(address: &str) -> Result<(), TestingError> {
    let began = Instant::now();
    while began.elapsed() < STEP_MAX {
        match connect(address, STEP_MAX).await {
            Ok(_) => tokio::time::sleep(LOOK_INTERVAL).await,
            Err(error) if error.code() == Some(ErrorCode::NotAuthenticated) => return Ok(()),
            Err(error) => return Err(error.into()),
        }
    }
    let last = "it still accepts unauthenticated clients".to_owned();
    Err(TestingError::TimedOut { what: format!("{address} requires authentication"), waited: STEP_MAX, last })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_login_is_part_of_the_text_and_never_printed() {
        let credentials = Credentials {
            login: "anna/ci".parse().unwrap(),
            secret: Secret::parse("a b@c%").unwrap(),
            authority: Fingerprint::from_bytes([7; 32]),
        };
        let expected = format!("quorate://anna%2Fci:a%20b%40c%25@h1:1,h2:2?ca=sha256:{}", "07".repeat(32));
        assert_eq!(credentials.servers("h1:1,h2:2"), expected);
        assert!(credentials.servers("h1:1").parse::<ClientBuilder>().is_ok());
        assert_eq!(format!("{credentials:?}"), "Credentials(anna/ci)");
    }
}
