//! Settings for the archive, and for the restore of a cluster from one.

use std::{path::PathBuf, time::SystemTime};

use serde::{Deserialize, Serialize};

use super::NodeConfigError;
use crate::{Address, bounds, moment, text::size};

/// The location of the archive. `quorate archive enable` starts the backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ArchiveConfig {
    /// The location of [backups](../operations/backup.md): `s3://BUCKET/PATH`, or the absolute path of a directory. All
    /// nodes must reach the same files through it, for example on a network file system. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The URL of an S3-compatible server, such as `https://minio.internal:9000`. Default: Amazon S3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The region of the bucket. Default `us-east-1`.
    pub region: String,
    /// The PEM file with the CA of the endpoint. Default: the CAs of the system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// The [source of the credentials](../operations/backup.md#s3) for a bucket: `file:PATH`, `env`, `web-identity` or
    /// `instance`. There is no default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials: Option<String>,
    /// The rate at which the node uploads, in bytes per second. Default 100 MiB per two cores, bounds 1 KiB to 1 TiB.
    #[serde(with = "size")]
    pub bytes_per_second: u64,
    /// The size at which the entries of a partition get an object of their own. Default 16 MiB, bounds 1 KiB to 64 MiB.
    #[serde(with = "size")]
    pub chunk_bytes: u64,
    /// The memory for records that readers of tiered topics download. Default 128 MiB, bounds 1 MiB to 1 TiB.
    #[serde(with = "size")]
    pub cache_bytes: u64,
    /// The archive from which a new cluster is restored: an `archive.url`, or the directory of one cluster in it. Set
    /// it on all nodes, until `quorate archive status` shows that it is no longer needed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore_from: Option<String>,
    /// The time up to which the cluster is restored, such as `2027-01-31T12:00` or `@-2h`. Default: the newest point.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore_to: Option<String>,
    /// The hash of the point to restore, instead of a time. It also proves that the archive was not changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore_point: Option<String>,
}

impl Default for ArchiveConfig {
    fn default() -> Self {
        Self {
            url: None,
            endpoint: None,
            region: "us-east-1".to_owned(),
            ca_file: None,
            credentials: None,
            bytes_per_second: 100 << 20,
            chunk_bytes: 16 << 20,
            cache_bytes: 128 << 20,
            restore_from: None,
            restore_to: None,
            restore_point: None,
        }
    }
}

impl ArchiveConfig {
    /// Returns `restore_to` in milliseconds since 1970.
    ///
    /// # Errors
    /// If it is not a time.
    pub fn restore_time(&self, now: SystemTime) -> Result<Option<i64>, String> {
        self.restore_to.as_ref().map(|time| moment::parse(time.trim_start_matches('@'), now)).transpose()
    }

    /// Checks the settings.
    ///
    /// # Errors
    /// For the first one that is invalid.
    pub fn validate(&self) -> Result<(), NodeConfigError> {
        bounds::check_size("archive.bytes_per_second", self.bytes_per_second, &(1 << 10..=1 << 40))?;
        bounds::check_size("archive.chunk_bytes", self.chunk_bytes, &(1 << 10..=64 << 20))?;
        bounds::check_size("archive.cache_bytes", self.cache_bytes, &(1 << 20..=1 << 40))?;
        let invalid = |key, why: &str| Err(NodeConfigError::Archive { key, why: why.to_owned() });
        let is_word = |text: &str| {
            !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
        };
        for (key, url) in [("archive.url", &self.url), ("archive.restore_from", &self.restore_from)] {
            let Some(url) = url else { continue };
            match url.strip_prefix("s3://") {
                Some(path)
                    if !path.trim_end_matches('/').split('/').all(|part| is_word(part) && !part.starts_with('.')) =>
                {
                    return invalid(
                        key,
                        "the bucket and the path may have only letters, digits, '-', '.', '_' and '/'",
                    );
                }
                Some(_) if self.credentials.is_none() => {
                    return invalid("archive.credentials", "a bucket needs file:PATH, env, web-identity or instance");
                }
                None if url.is_empty() || url.contains("://") || key == "archive.url" && !url.starts_with('/') => {
                    return invalid(key, "give s3://BUCKET/PATH, or the absolute path of a directory");
                }
                _ => {}
            }
        }
        let is_source = |source: &str| {
            ["env", "web-identity", "instance"].contains(&source)
                || source.strip_prefix("file:").is_some_and(|path| !path.is_empty())
        };
        if !self.credentials.as_deref().is_none_or(is_source) {
            return invalid(
                "archive.credentials",
                "give file:PATH, env, web-identity or instance, and not the key itself",
            );
        }
        let is_endpoint = |url: &str| {
            let Some(("http" | "https", host)) = url.trim_end_matches('/').split_once("://") else { return false };
            [host.to_owned(), format!("{host}:443")].iter().any(|address| address.parse::<Address>().is_ok())
        };
        if !self.endpoint.as_deref().is_none_or(is_endpoint) {
            return invalid(
                "archive.endpoint",
                "give https://HOST[:PORT], or http://HOST[:PORT] for a server without TLS",
            );
        }
        if !is_word(&self.region) {
            return invalid("archive.region", "give a name such as eu-west-1");
        }
        let targets = usize::from(self.restore_to.is_some()) + usize::from(self.restore_point.is_some());
        if targets > usize::from(self.restore_from.is_some()) {
            let key = if self.restore_to.is_some() { "archive.restore_to" } else { "archive.restore_point" };
            return invalid(key, "set either a time or a point, together with archive.restore_from");
        }
        self.restore_time(SystemTime::now()).map(drop).or_else(|why| invalid("archive.restore_to", &why))
    }
}
