//! Client credentials.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use quorate_cluster_config::LoginName;
use quorate_protocol::scram::Secret;

/// The credentials for [`ClientBuilder::login`](crate::ClientBuilder::login): a user name and secret, or a client
/// certificate.
///
/// The secret is never printed or sent to a node; the client only proves that it has it.
#[derive(Clone)]
pub struct Login(Source);

#[derive(Clone)]
enum Source {
    /// Validated when the client connects, so that constructing a login cannot fail.
    Given(Result<Credentials, String>),
    File(PathBuf),
    /// Presented in the TLS handshake, before any other message.
    Certificate {
        certificate: PathBuf,
        key: PathBuf,
    },
}

/// A name and its secret.
#[derive(Clone)]
pub(crate) struct Credentials {
    pub(crate) name: LoginName,
    pub(crate) secret: Secret,
}

impl Credentials {
    fn new(name: &str, secret: impl Into<String>) -> Result<Self, String> {
        Ok(Self {
            name: LoginName::parse(name).map_err(|error| error.to_string())?,
            secret: Secret::parse(secret).map_err(|error| error.to_string())?,
        })
    }

    /// Reads `NAME:SECRET`, as one line. Errors do not show the text.
    fn parse(text: &str) -> Result<Self, String> {
        // Some editors on Windows start a file with a byte-order mark.
        let text = text.trim_start_matches('\u{feff}');
        let (name, secret) =
            text.trim_end_matches(['\r', '\n']).split_once(':').ok_or("expected the format NAME:SECRET")?;
        Self::new(name, secret)
    }
}

impl Login {
    /// Logs in with a token, such as `anna/ci`, and its secret.
    #[must_use]
    pub fn token(name: &str, secret: impl Into<String>) -> Self {
        Self(Source::Given(Credentials::new(name, secret)))
    }

    /// Logs in with a user name, such as `anna`, and a password.
    #[must_use]
    pub fn password(user: &str, password: impl Into<String>) -> Self {
        Self(Source::Given(Credentials::new(user, password)))
    }

    /// Reads the credentials from a file that contains one line, `NAME:SECRET`. The file is read for each new
    /// connection, so the secret can be rotated without a restart.
    #[must_use]
    pub fn from_file(path: impl Into<PathBuf>) -> Self {
        Self(Source::File(path.into()))
    }

    /// Parses credentials of the form `NAME:SECRET`, such as `anna/ci:qrt_…`.
    #[must_use]
    pub fn from_text(text: &str) -> Self {
        Self(Source::Given(Credentials::parse(text)))
    }

    /// Logs in with a client certificate that is registered with the cluster, given the PEM files of the certificate
    /// and its private key. The cluster maps the certificate to a user. Both files are read for each new connection, so
    /// the certificate can be renewed without a restart. Requires [`tls`](crate::ClientBuilder::tls).
    #[must_use]
    pub fn certificate(certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        Self(Source::Certificate { certificate: certificate.into(), key: key.into() })
    }

    /// The files of a certificate and its key, if that is the login.
    pub(crate) fn certificate_files(&self) -> Option<(PathBuf, PathBuf)> {
        match &self.0 {
            Source::Certificate { certificate, key } => Some((certificate.clone(), key.clone())),
            Source::Given(_) | Source::File(_) => None,
        }
    }

    /// The name and the secret, as they are now.
    pub(crate) async fn credentials(&self) -> Result<Credentials, String> {
        match &self.0 {
            Source::Given(given) => given.clone(),
            Source::File(path) => {
                let path = path.clone();
                tokio::task::spawn_blocking(move || read(&path)).await.map_err(|error| error.to_string())?
            }
            // Reached only without TLS: with TLS, the certificate is presented in the handshake.
            Source::Certificate { .. } => {
                Err("certificate authentication requires TLS: specify which node certificates to trust".to_owned())
            }
        }
    }
}

fn read(path: &Path) -> Result<Credentials, String> {
    let bytes = std::fs::read(path).map_err(|error| error.to_string());
    let text = bytes.and_then(|bytes| quorate_cluster_config::decode_text(&bytes).map_err(|error| error.to_string()));
    let found = text.and_then(|text| Credentials::parse(&text));
    found.map_err(|why| format!("cannot read credentials from {}: {why}", path.display()))
}

impl fmt::Debug for Login {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Source::Given(Ok(credentials)) => write!(formatter, "Login({})", credentials.name),
            Source::Given(Err(_)) => formatter.write_str("Login(invalid)"),
            Source::File(path) | Source::Certificate { certificate: path, .. } => {
                write!(formatter, "Login({})", path.display())
            }
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_login_shows_its_name_and_never_its_secret() {
        for login in [
            Login::token("anna/ci", "hush"),
            Login::from_text("anna/ci:hush"),
            Login::from_text("\u{feff}anna/ci:hush\r\n"),
        ] {
            let credentials = login.credentials().await.unwrap();
            assert_eq!((credentials.name.to_string().as_str(), credentials.secret.expose()), ("anna/ci", "hush"));
            assert_eq!(format!("{login:?}"), "Login(anna/ci)");
        }
        for login in [
            Login::password("anna", "hüsh"),
            Login::from_text("hush"),
            Login::token("a/b/c", "hush"),
            Login::from_text("x y:hush"),
        ] {
            let why = login.credentials().await.err().unwrap();
            assert!(!why.contains("hush") && !why.contains("hüsh"), "{why}");
            assert_eq!(format!("{login:?}"), "Login(invalid)");
        }
    }

    #[tokio::test]
    async fn a_file_is_reread_each_time() {
        let path = std::env::temp_dir().join(format!("quorate-login-{}", std::process::id()));
        let login = Login::from_file(&path);
        let missing = login.credentials().await.err().unwrap();
        assert!(missing.contains(&path.display().to_string()), "{missing}");
        for secret in ["first", "second:with=colon"] {
            std::fs::write(&path, format!("anna:{secret}\n")).unwrap();
            assert_eq!(login.credentials().await.unwrap().secret.expose(), secret);
        }
        std::fs::remove_file(&path).unwrap();
    }
}
