//! Saved clusters: `contexts.toml` in the user's configuration directory.
//!
//! ```toml
//! current = "staging"
//!
//! [contexts.staging]
//! servers = ["10.0.0.1:7101", "10.0.0.2:7101"]
//! ca = "sha256:…"
//!
//! [contexts.staging.login]
//! name = "anna"
//! secret_command = "pass show quorate/staging"     # or secret = "…"
//!
//! [contexts.other.certificate]                      # instead of a login
//! file = "/home/anna/anna.pem"
//! key = "/home/anna/anna.key"
//! ```
//! Only the user may read the file.

use std::collections::BTreeMap;
use std::env;
use std::fs;
use std::io::{ErrorKind, Write};
use std::net::IpAddr;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use quorate::Tls;
use quorate_cluster_config::{Address, Name, decode_text};
use serde::{Deserialize, Serialize};

use crate::error::Failure;
use crate::saved_login::{SavedCertificate, SavedLogin, read_text, write_text};

/// Owner-only access, because the file may contain secrets.
const PRIVATE: u32 = 0o600;

/// The saved clusters, and the name of the default one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Contexts {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) current: Option<Name>,
    #[serde(default)]
    pub(crate) contexts: BTreeMap<Name, Cluster>,
}

/// A saved cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Cluster {
    /// Client addresses of one or more of its nodes.
    pub(crate) servers: Vec<Address>,
    /// The trusted node certificates. If unset, connections do not use TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "write_text", deserialize_with = "read_text")]
    pub(crate) ca: Option<Tls>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) login: Option<SavedLogin>,
    /// Instead of a login with a secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) certificate: Option<SavedCertificate>,
}

impl Cluster {
    /// Creates a cluster entry without TLS or a login.
    pub(crate) fn of(servers: Vec<Address>) -> Self {
        Self { servers, ca: None, login: None, certificate: None }
    }
}

impl Contexts {
    /// Reads the saved clusters; there are none if the file does not exist.
    pub(crate) fn load() -> Result<Self, Failure> {
        match path() {
            Some(path) => Self::read(&path),
            None => Ok(Self::default()),
        }
    }

    fn read(path: &Path) -> Result<Self, Failure> {
        let bytes = match fs::read(path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Self::default()),
            Err(error) => return Err(failed("read", path, &error.to_string())),
        };
        let text = decode_text(&bytes).map_err(|error| failed("read", path, &error.to_string()))?;
        toml::from_str(&text).map_err(|error| failed("read", path, error.message()))
    }

    /// Changes the saved clusters and returns them. The change is atomic, and concurrent commands wait for each other.
    pub(crate) fn change(change: impl FnOnce(&mut Self) -> Result<(), Failure>) -> Result<Self, Failure> {
        let path = path().ok_or_else(|| {
            Failure::message(
                "cannot locate the contexts file, neither XDG_CONFIG_HOME nor HOME is set, set one of them",
            )
        })?;
        Self::change_at(&path, change)
    }

    fn change_at(path: &Path, change: impl FnOnce(&mut Self) -> Result<(), Failure>) -> Result<Self, Failure> {
        let failed = |error: std::io::Error| failed("write", path, &error.to_string());
        // Held until the end of this function. A separate file, because `contexts.toml` itself is replaced.
        let _lock = lock(path).map_err(failed)?;
        let mut contexts = Self::read(path)?;
        change(&mut contexts)?;
        contexts.write(path).map_err(failed)?;
        Ok(contexts)
    }

    fn write(&self, path: &Path) -> std::io::Result<()> {
        let text = toml::to_string(self).map_err(std::io::Error::other)?;
        let new = path.with_extension("new");
        let mut file = fs::File::options().write(true).create(true).truncate(true).mode(PRIVATE).open(&new)?;
        // A file left behind by an earlier command would keep its old mode.
        file.set_permissions(fs::Permissions::from_mode(PRIVATE))?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&new, path)
    }

    /// The cluster with this name.
    pub(crate) fn get(&self, name: &Name) -> Result<&Cluster, Failure> {
        self.contexts.get(name).ok_or_else(|| {
            let known: Vec<&str> = self.contexts.keys().map(Name::as_str).collect();
            let known = if known.is_empty() {
                "no contexts are saved".to_owned()
            } else {
                format!("saved contexts are {}", known.join(", "))
            };
            Failure::message(format!("context {name} does not exist, {known}, see `quorate context add --help`"))
        })
    }
}

/// Whether an address is on this machine.
pub(crate) fn is_local(server: &Address) -> bool {
    server.host() == "localhost" || server.host().parse().is_ok_and(|host: IpAddr| host.is_loopback())
}

/// Waits for other commands that change the contexts, which takes milliseconds.
fn lock(path: &Path) -> std::io::Result<fs::File> {
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    let lock = fs::File::create(path.with_extension("lock"))?;
    lock.lock()?;
    Ok(lock)
}

fn path() -> Option<PathBuf> {
    let variable = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let config = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")))?;
    Some(config.join("quorate/contexts.toml"))
}

fn failed(verb: &str, path: &Path, why: &str) -> Failure {
    let why = why.replace('\n', " ");
    Failure::message(format!("cannot {verb} {}, {why}, correct that or remove the file", path.display()))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::saved_login::SavedSecret;

    fn named(name: &str) -> Name {
        Name::parse(name).unwrap()
    }

    fn login(secret: &str) -> SavedLogin {
        SavedLogin { name: "anna/ci".parse().unwrap(), secret: SavedSecret::Kept(secret.to_owned()) }
    }

    #[test]
    fn a_file_of_an_older_build_becomes_private_with_the_next_change() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("contexts.toml");
        fs::write(&path, "[contexts.staging]\nservers = [\"h1:7101\"]\n").unwrap();
        fs::write(path.with_extension("new"), "left behind").unwrap();
        Contexts::change_at(&path, |contexts| contexts.get(&named("staging")).map(|_| ())).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn a_secret_is_kept_or_comes_from_a_command() {
        let read = |text: &str| toml::from_str::<SavedLogin>(text).map(|login| login.secret);
        assert_eq!(
            read("name = 'anna'\nsecret_command = 'pass x'").unwrap(),
            SavedSecret::Command("pass x".to_owned())
        );
        for text in
            ["name = 'anna'", "name = 'anna'\nsecret = 'a'\nsecret_command = 'b'", "name = 'a/b/c'\nsecret = 'a'"]
        {
            assert!(read(text).is_err(), "{text}");
        }
    }

    #[test]
    fn what_is_written_is_read_again() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("quorate/contexts.toml");
        assert_eq!(Contexts::read(&path).unwrap(), Contexts::default());
        let servers = Address::parse_list("10.0.0.1:7101,node-2.example:7101").unwrap();
        let certificate = Some(SavedCertificate { file: "/anna.pem".into(), key: "/anna.key".into() });
        let contexts = Contexts {
            current: Some(named("staging")),
            contexts: BTreeMap::from([
                (named("staging"), Cluster { ca: Some(Tls::system()), certificate, ..Cluster::of(servers.clone()) }),
                (
                    named("prod"),
                    Cluster { ca: Some(Tls::system()), login: Some(login("hush")), ..Cluster::of(servers.clone()) },
                ),
            ]),
        };
        let copy = contexts.clone();
        let changed = Contexts::change_at(&path, |noted| {
            *noted = copy;
            Ok(())
        });
        assert_eq!(changed.unwrap(), contexts);
        assert_eq!(Contexts::read(&path).unwrap(), contexts);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!format!("{contexts:?}").contains("hush"));
        let unknown = contexts.get(&named("test")).unwrap_err().to_string();
        assert_eq!(
            unknown,
            "context test does not exist, saved contexts are prod, staging, see `quorate context add --help`"
        );
    }

    #[test]
    fn changes_at_the_same_time_are_all_kept() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("contexts.toml");
        std::thread::scope(|scope| {
            for number in 0..16 {
                let path = &path;
                scope.spawn(move || {
                    let servers = Address::parse_list(&format!("10.0.0.{number}:7101")).unwrap();
                    Contexts::change_at(path, |noted| {
                        noted.contexts.insert(named(&format!("cluster-{number}")), Cluster::of(servers));
                        Ok(())
                    })
                    .unwrap();
                });
            }
        });
        assert_eq!(Contexts::read(&path).unwrap().contexts.len(), 16);
    }

    #[test]
    fn a_file_is_read_however_an_editor_saved_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("contexts.toml");
        let utf16 = "\u{feff}current = \"staging\"\r\n".encode_utf16().flat_map(u16::to_le_bytes);
        fs::write(&path, utf16.collect::<Vec<_>>()).unwrap();
        assert_eq!(Contexts::read(&path).unwrap().current, Some(named("staging")));
    }

    #[test]
    fn a_file_that_is_none_is_refused_in_one_line() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("contexts.toml");
        for text in ["current = 7", "[contexts.a]\nservers = [\"nowhere\"]", "colour = \"red\"", "["] {
            fs::write(&path, text).unwrap();
            let error = Contexts::read(&path).unwrap_err().to_string();
            assert!(error.starts_with("cannot read ") && error.lines().count() == 1, "{error}");
        }
    }
}
