//! Connection strings: the cluster's addresses, the credentials and the trusted certificates.
//!
//! ```text
//! h1:7101,h2:7101                                          addresses only
//! quorate://anna%2Fci:SECRET@h1:7101,h2:7101?ca=sha256:…   with credentials and the trusted CA
//! quorate://h1:7101?ca=sha256:…&certificate=FILE&key=FILE  with a client certificate
//! unix:/var/lib/quorate/admin.sock                         the admin socket in a node's data directory
//! ```
//! Errors never include the string, because it may contain a secret.

use std::path::PathBuf;

use quorate_cluster_config::Address;
use quorate_protocol::Tls;

use crate::login::Login;

const SCHEME: &str = "quorate://";
const SOCKET: &str = "unix:";

/// A parsed connection string.
#[derive(Debug, Default)]
pub(crate) struct ConnectionString {
    pub(crate) servers: Vec<Address>,
    pub(crate) login: Option<Login>,
    pub(crate) tls: Option<Tls>,
    pub(crate) socket: Option<PathBuf>,
}

impl ConnectionString {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if let Some(path) = text.strip_prefix(SOCKET) {
            return Ok(Self { socket: Some(path.into()), ..Self::default() });
        }
        let Some(rest) = text.strip_prefix(SCHEME) else {
            if text.contains('@') {
                return Err(format!("credentials require the {SCHEME} prefix, as in {SCHEME}USER:SECRET@HOST:PORT"));
            }
            let servers = Address::parse_list(text).map_err(|error| error.to_string())?;
            return Ok(Self { servers, ..Self::default() });
        };
        let (place, query) = rest.split_once('?').map_or((rest, None), |(place, query)| (place, Some(query)));
        let (user, servers) = place.rsplit_once('@').map_or((None, place), |(user, servers)| (Some(user), servers));
        let servers = servers.strip_suffix('/').unwrap_or(servers);
        let servers = Address::parse_list(servers).map_err(|error| {
            format!("{SCHEME}… has an invalid address ({}): use {SCHEME}USER:SECRET@HOST:PORT", error.problem)
        })?;
        let login = user.map(login).transpose()?;
        let Query { tls, certificate } = query.map(Query::parse).transpose()?.unwrap_or_default();
        if login.is_some() && certificate.is_some() {
            return Err(format!("{SCHEME}… has both a user and a certificate: specify only one of them"));
        }
        Ok(Self { servers, login: login.or(certificate), tls, socket: None })
    }
}

fn login(user: &str) -> Result<Login, String> {
    let (name, secret) = user
        .split_once(':')
        .ok_or(format!("{SCHEME}… has a user without a secret: use {SCHEME}USER:SECRET@HOST:PORT"))?;
    Ok(Login::token(&decoded(name)?, decoded(secret)?))
}

/// The query parameters.
#[derive(Debug, Default)]
struct Query {
    tls: Option<Tls>,
    certificate: Option<Login>,
}

impl Query {
    fn parse(text: &str) -> Result<Self, String> {
        let mut tls = None;
        let mut certificate = None;
        let mut key = None;
        for part in text.split('&') {
            let (place, value) = match part.split_once('=') {
                Some(("ca", accepted)) => {
                    let accepted = decoded(accepted)?.parse().map_err(|error| format!("ca: {error}"))?;
                    if tls.replace(accepted).is_some() {
                        return Err(format!("{SCHEME}… specifies ca twice"));
                    }
                    continue;
                }
                Some(("certificate", file)) => (&mut certificate, file),
                Some(("key", file)) => (&mut key, file),
                _ => {
                    return Err(format!(
                        "{SCHEME}… accepts only ca, certificate and key as query parameters, as in \
                         ?ca=sha256:…&certificate=FILE&key=FILE"
                    ));
                }
            };
            *place = Some(decoded(value)?);
        }
        let certificate = match (certificate, key) {
            (Some(certificate), Some(key)) => Some(Login::certificate(certificate, key)),
            (None, None) => None,
            _ => return Err(format!("{SCHEME}… requires certificate and key together, each the path of a PEM file")),
        };
        Ok(Self { tls, certificate })
    }
}

/// Undoes the percent-encoding of RFC 3986.
fn decoded(text: &str) -> Result<String, String> {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let byte = part.get(..2).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
        let byte = byte.and_then(|digits| u8::from_str_radix(digits, 16).ok());
        bytes.push(byte.ok_or(format!(
            "{SCHEME}… has a % that is not followed by two hexadecimal digits: encode a literal % as %25"
        ))?);
        bytes.extend_from_slice(&part.as_bytes()[2..]);
    }
    String::from_utf8(bytes).map_err(|_| format!("{SCHEME}… is not valid UTF-8 after percent-decoding"))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn servers(target: &ConnectionString) -> Vec<String> {
        target.servers.iter().map(ToString::to_string).collect()
    }

    #[tokio::test]
    async fn one_text_holds_all() {
        let pin = format!("sha256:{}", "0f".repeat(32));
        let target =
            ConnectionString::parse(&format!("quorate://anna%2Fci:s%3Fcr%40t:x@h1:7101,h2:7101?ca={pin}")).unwrap();
        let credentials = target.login.as_ref().unwrap().credentials().await.unwrap();
        assert_eq!((credentials.name.to_string().as_str(), credentials.secret.expose()), ("anna/ci", "s?cr@t:x"));
        assert_eq!(
            (servers(&target), target.tls),
            (vec!["h1:7101".to_owned(), "h2:7101".to_owned()], pin.parse().ok())
        );
        let shown =
            ConnectionString::parse("quorate://h1:7101?ca=system&certificate=%2Fetc%2Fanna.pem&key=anna.key").unwrap();
        let files = shown.login.unwrap().certificate_files();
        assert_eq!((shown.tls, files), (Some(Tls::system()), Some(("/etc/anna.pem".into(), "anna.key".into()))));
        let plain = ConnectionString::parse("quorate://[::1]:7101/").unwrap();
        assert_eq!(servers(&plain), ["[::1]:7101"]);
        assert!(plain.login.is_none() && plain.tls.is_none());
    }

    #[test]
    fn a_plain_list_and_a_socket_are_understood() {
        assert_eq!(servers(&ConnectionString::parse("a:1, b:2").unwrap()), ["a:1", "b:2"]);
        let socket = ConnectionString::parse("unix:/var/lib/quorate/admin.sock").unwrap();
        assert_eq!(socket.socket, Some("/var/lib/quorate/admin.sock".into()));
    }

    #[test]
    fn a_mistake_is_explained_without_the_secret() {
        for (text, part) in [
            ("anna:hush@h1:7101", "require the quorate:// prefix"),
            ("quorate://anna:hush", "the port must be a number"),
            ("quorate://anna:hush@", "the port is missing"),
            ("quorate://hush@h1:7101", "a user without a secret"),
            ("quorate://anna:hush%2@h1:7101", "two hexadecimal digits"),
            ("quorate://anna:hush%zz@h1:7101", "two hexadecimal digits"),
            ("quorate://anna:hush@h1:7101?cat=hush", "only ca"),
            ("quorate://anna:hush@h1:7101?ca=sha256:12", "is not a valid fingerprint"),
            ("quorate://anna:hush@h1:7101?ca=system&ca=system", "ca twice"),
            ("quorate://anna:hush@h1:7101?certificate=a.pem&key=a.key", "only one of them"),
            ("quorate://h1:7101?ca=system&certificate=a.pem", "certificate and key together"),
        ] {
            let why = ConnectionString::parse(text).unwrap_err();
            assert!(why.contains(part) && !why.contains("hush") && !why.contains('\n'), "{text}: {why}");
        }
    }
}
