//! The [`Store`] for S3-compatible buckets. This is the only crate that uses `object_store`.

mod client;
mod credentials;

use std::{io, ops::Range, time::Duration};

use bytes::Bytes;
use futures::future::BoxFuture;
use object_store::{
    Error, ObjectStoreExt, RetryConfig,
    aws::{AmazonS3, AmazonS3Builder},
    client::HttpConnector,
    list::{PaginatedListOptions, PaginatedListStore},
    path::Path,
};
use quorate_archive::Store;
use quorate_cluster_config::ArchiveConfig;

/// The retries of one request. Rounds and readers repeat what still fails.
const RETRIES_MAX: usize = 3;
const RETRY_TIME_MAX: Duration = Duration::from_secs(10);
/// The length to which an error of the server is shortened, in characters.
const ERROR_CHARS_MAX: usize = 600;

/// The objects under one path of a bucket.
#[derive(Debug)]
pub struct Bucket {
    /// An error is reported by each request, so that it does not keep the node from starting.
    client: Result<AmazonS3, String>,
    prefix: String,
}

impl Bucket {
    /// Prepares the requests to `s3://BUCKET/PATH`, without making one.
    #[must_use]
    pub fn new(config: &ArchiveConfig, url: &str) -> Self {
        Self::with(config, url, client::Client::new(config.ca_file.as_deref()), |name| std::env::var(name).ok())
    }

    fn with(
        config: &ArchiveConfig,
        url: &str,
        connector: impl HttpConnector,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Self {
        let url = url.trim_start_matches("s3://");
        let (bucket, prefix) = url.split_once('/').unwrap_or((url, ""));
        let retry = RetryConfig { max_retries: RETRIES_MAX, retry_timeout: RETRY_TIME_MAX, ..RetryConfig::default() };
        let builder = AmazonS3Builder::new()
            .with_bucket_name(bucket)
            .with_region(&config.region)
            .with_http_connector(connector)
            .with_retry(retry)
            .with_disable_bulk_delete(true)
            // Objects have their own hashes, and this one would be computed on an async worker thread.
            .with_unsigned_payload(true);
        let builder = match &config.endpoint {
            Some(endpoint) => builder.with_endpoint(endpoint).with_allow_http(endpoint.starts_with("http://")),
            // The certificate of AWS does not cover a host name with further dots.
            None => builder.with_virtual_hosted_style_request(!bucket.contains('.')),
        };
        let client = credentials::select(builder, config.credentials.as_deref(), variable)
            .and_then(|builder| builder.build().map_err(|error| error.to_string()));
        Self { client, prefix: prefix.to_owned() }
    }

    fn client(&self) -> io::Result<&AmazonS3> {
        self.client.as_ref().map_err(|why| io::Error::new(io::ErrorKind::PermissionDenied, why.clone()))
    }

    fn path(&self, name: &str) -> io::Result<Path> {
        Path::parse(format!("{}/{name}", self.prefix).trim_matches('/')).map_err(io::Error::other)
    }
}

/// Returns the error as one line.
fn failure(error: Error) -> io::Error {
    let text = error.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
    // Listings report the status only as text.
    let is_denied = matches!(error, Error::PermissionDenied { .. } | Error::Unauthenticated { .. })
        || text.contains("403 Forbidden");
    let between = |tag: &str| Some(text.split_once(&format!("<{tag}>"))?.1.split_once(&format!("</{tag}>"))?.0);
    let reason = between("Code").map(|code| format!("{code}: {}", between("Message").unwrap_or_default()));
    let reason: String = reason.as_ref().unwrap_or(&text).chars().take(ERROR_CHARS_MAX).collect();
    io::Error::new(if is_denied { io::ErrorKind::PermissionDenied } else { io::ErrorKind::Other }, reason)
}

impl Store for Bucket {
    fn put(&self, name: String, data: Bytes) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move { self.client()?.put(&self.path(&name)?, data.into()).await.map(drop).map_err(failure) })
    }

    fn get(&self, name: String, range: Option<Range<u64>>) -> BoxFuture<'_, io::Result<Option<Bytes>>> {
        Box::pin(async move {
            let (client, path) = (self.client()?, self.path(&name)?);
            let read = match range {
                Some(range) => client.get_range(&path, range).await,
                None => async { client.get(&path).await?.bytes().await }.await,
            };
            match read {
                Ok(data) => Ok(Some(data)),
                Err(error @ Error::NotFound { .. }) if !error.to_string().contains("NoSuchBucket") => Ok(None),
                // The object ends before the range.
                Err(error) if error.to_string().contains("416 Range Not Satisfiable") => Ok(Some(Bytes::new())),
                Err(error) => Err(failure(error)),
            }
        })
    }

    fn list(&self, directory: String, after: String) -> BoxFuture<'_, io::Result<Vec<String>>> {
        Box::pin(async move {
            let prefix = Some(format!("{}/", self.path(&directory)?)).filter(|prefix| prefix != "/");
            let offset = (!after.is_empty()).then(|| format!("{}{after}", prefix.as_deref().unwrap_or_default()));
            let mut options =
                PaginatedListOptions { offset, delimiter: Some("/".into()), ..PaginatedListOptions::default() };
            let mut names = Vec::new();
            loop {
                let page = self.client()?.list_paginated(prefix.as_deref(), options.clone()).await.map_err(failure)?;
                let paths =
                    page.result.objects.iter().map(|object| &object.location).chain(&page.result.common_prefixes);
                names.extend(paths.filter_map(Path::filename).map(str::to_owned));
                options.page_token = page.page_token;
                if options.page_token.is_none() {
                    return Ok(names);
                }
            }
        })
    }

    fn delete(&self, name: String) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            match self.client()?.delete(&self.path(&name)?).await {
                Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
                Err(error) => Err(failure(error)),
            }
        })
    }
}

#[cfg(test)]
mod tests;
