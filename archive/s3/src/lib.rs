//! The [`Store`] for S3-compatible buckets. This is the only crate that uses `object_store`.
//!
//! It does not retry: the archive does, depending on the kind of the error.

mod client;
mod credentials;
mod credentials_file;
mod error;
mod response;
mod stall;
mod upload;

use std::{collections::BTreeSet, io, ops::Range};

use bytes::Bytes;
use futures::future::BoxFuture;
use object_store::{
    ObjectStoreExt, RetryConfig,
    aws::AmazonS3Builder,
    client::HttpConnector,
    list::{PaginatedListOptions, PaginatedListStore},
    path::Path,
};
use quorate_archive::Store;
use quorate_cluster_config::ArchiveConfig;

use crate::{
    response::{Checked, IsTruncated},
    upload::Clients,
};

/// The objects under one path of a bucket.
#[derive(Debug)]
pub struct Bucket {
    /// An error is reported by each request, so that it does not keep the node from starting.
    clients: Result<Clients, String>,
    prefix: String,
}

impl Bucket {
    /// Prepares the requests to `s3://BUCKET/PATH`, without making one.
    #[must_use]
    pub fn new(config: &ArchiveConfig, url: &str) -> Self {
        let client = client::Client::new(config.ca_file.as_deref(), stall::TIMEOUT);
        Self::with(config, url, client, |name| std::env::var(name).ok())
    }

    fn with(
        config: &ArchiveConfig,
        url: &str,
        connector: impl HttpConnector,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Self {
        let url = url.trim_start_matches("s3://");
        let (bucket, prefix) = url.split_once('/').unwrap_or((url, ""));
        let builder = AmazonS3Builder::new()
            .with_bucket_name(bucket)
            .with_region(&config.region)
            .with_http_connector(Checked(connector))
            .with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() })
            .with_disable_bulk_delete(true)
            // The signature covers the checksum instead.
            .with_unsigned_payload(true);
        let builder = match &config.endpoint {
            Some(endpoint) => builder.with_endpoint(endpoint).with_allow_http(endpoint.starts_with("http://")),
            // The certificate of AWS does not cover a host name with further dots.
            None => builder.with_virtual_hosted_style_request(!bucket.contains('.')),
        };
        let clients = credentials::select(builder, config.credentials.as_deref(), variable)
            .and_then(|builder| Clients::new(builder).map_err(|error| error.to_string()));
        Self { clients, prefix: prefix.to_owned() }
    }

    fn clients(&self) -> io::Result<&Clients> {
        self.clients.as_ref().map_err(|why| io::Error::new(io::ErrorKind::PermissionDenied, why.clone()))
    }

    fn path(&self, name: &str) -> io::Result<Path> {
        Path::parse(format!("{}/{name}", self.prefix).trim_matches('/')).map_err(io::Error::other)
    }
}

impl Store for Bucket {
    fn timeout(&self) -> std::time::Duration {
        stall::TRANSFER_TIME_MAX
    }

    fn put(&self, name: String, data: Bytes) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move { self.clients()?.put(self.path(&name)?, data).await })
    }

    fn get(&self, name: String, range: Option<Range<u64>>) -> BoxFuture<'_, io::Result<Option<Bytes>>> {
        Box::pin(async move {
            let client = &self.clients()?.standard;
            let path = self.path(&name)?;
            let read = match range {
                Some(range) => client.get_range(&path, range).await,
                None => async { client.get(&path).await?.bytes().await }.await,
            };
            match read.map_err(error::extract) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                // The object ends before the range.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(Some(Bytes::new())),
                read => read.map(Some),
            }
        })
    }

    fn list(&self, directory: String, after: String) -> BoxFuture<'_, io::Result<Vec<String>>> {
        Box::pin(async move {
            let mut names = Vec::new();
            let mut seen = BTreeSet::new();
            let mut token = None;
            while seen.insert(token.clone()) {
                let (page, next) = self.list_page(directory.clone(), after.clone(), token).await?;
                names.extend(page);
                if next.is_none() {
                    return Ok(names);
                }
                token = next;
            }
            Err(io::Error::other("the server repeats a continuation token; it must support ListObjectsV2"))
        })
    }

    fn list_page(
        &self,
        directory: String,
        after: String,
        token: Option<String>,
    ) -> BoxFuture<'_, io::Result<(Vec<String>, Option<String>)>> {
        Box::pin(async move {
            let client = &self.clients()?.standard;
            let directory = self.path(&directory)?;
            let prefix = Some(format!("{directory}/")).filter(|prefix| prefix != "/");
            let offset = (!after.is_empty()).then(|| format!("{}{after}", prefix.as_deref().unwrap_or_default()));
            let options =
                PaginatedListOptions { offset, delimiter: Some("/".into()), page_token: token, ..Default::default() };
            let page = client.list_paginated(prefix.as_deref(), options).await.map_err(error::extract)?;
            // Some tools create an empty object for the directory itself.
            let objects = page.result.objects.iter().map(|object| &object.location).filter(|path| **path != directory);
            let paths = objects.chain(&page.result.common_prefixes);
            let mut names: Vec<_> = paths.filter_map(Path::filename).map(str::to_owned).collect();
            names.sort_unstable();
            match (page.result.extensions.get(), page.page_token.filter(|token| !token.trim().is_empty())) {
                (Some(IsTruncated(true)), None) => Err(io::Error::other(
                    "a truncated listing has no continuation token; the server must support ListObjectsV2",
                )),
                (Some(IsTruncated(false)), _) => Ok((names, None)),
                (_, token) => Ok((names, token)),
            }
        })
    }

    fn delete(&self, name: String) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            match self.clients()?.standard.delete(&self.path(&name)?).await.map_err(error::extract) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                result => result,
            }
        })
    }
}

#[cfg(test)]
mod tests;
