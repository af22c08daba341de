//! The credentials of a saved cluster, as stored in `contexts.toml`.

use std::fmt::{self, Display};
use std::path::PathBuf;
use std::str::FromStr;

use quorate_cluster_config::LoginName;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// A login name and the source of its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Table", into = "Table")]
pub(crate) struct SavedLogin {
    pub(crate) name: LoginName,
    pub(crate) secret: SavedSecret,
}

/// The PEM files of a client certificate and its private key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SavedCertificate {
    pub(crate) file: PathBuf,
    pub(crate) key: PathBuf,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) enum SavedSecret {
    /// The secret itself, so the file must be private.
    Kept(String),
    /// A command that prints the secret, such as a password manager.
    Command(String),
}

impl fmt::Debug for SavedSecret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kept(_) => formatter.write_str("Kept"),
            Self::Command(command) => write!(formatter, "Command({command})"),
        }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    secret: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    secret_command: Option<String>,
}

impl From<SavedLogin> for Table {
    fn from(SavedLogin { name, secret }: SavedLogin) -> Self {
        let (secret, secret_command) = match secret {
            SavedSecret::Kept(secret) => (Some(secret), None),
            SavedSecret::Command(command) => (None, Some(command)),
        };
        Self { name: name.to_string(), secret, secret_command }
    }
}

impl TryFrom<Table> for SavedLogin {
    type Error = String;

    fn try_from(Table { name, secret, secret_command }: Table) -> Result<Self, String> {
        let secret = match (secret, secret_command) {
            (Some(secret), None) => SavedSecret::Kept(secret),
            (None, Some(command)) => SavedSecret::Command(command),
            _ => return Err("a login must have exactly one of secret and secret_command".to_owned()),
        };
        Ok(Self { name: LoginName::parse(&name).map_err(|error| error.to_string())?, secret })
    }
}

/// Writes a value as its text.
pub(crate) fn write_text<T: Display, S: Serializer>(value: &Option<T>, serializer: S) -> Result<S::Ok, S::Error> {
    match value {
        Some(value) => serializer.collect_str(value),
        None => serializer.serialize_none(),
    }
}

/// Reads a value written by [`write_text`].
pub(crate) fn read_text<'de, T, D>(deserializer: D) -> Result<Option<T>, D::Error>
where
    T: FromStr,
    T::Err: Display,
    D: Deserializer<'de>,
{
    String::deserialize(deserializer)?.parse().map(Some).map_err(de::Error::custom)
}
