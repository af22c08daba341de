//! Uploads with a SHA-256 checksum, which Object Lock requires.

use std::{
    io,
    sync::atomic::{AtomicBool, Ordering},
};

use bytes::Bytes;
use futures::FutureExt;
use object_store::{
    ObjectStoreExt,
    aws::{AmazonS3, AmazonS3Builder, Checksum},
    path::Path,
};

use crate::error;

/// The clients of a bucket, with and without checksums. Some S3-compatible servers reject the header.
#[derive(Debug)]
pub(crate) struct Clients {
    pub(crate) standard: AmazonS3,
    without_checksums: AmazonS3,
    rejects_checksums: AtomicBool,
}

impl Clients {
    pub(crate) fn new(builder: AmazonS3Builder) -> object_store::Result<Self> {
        let standard = builder.clone().with_checksum_algorithm(Checksum::SHA256).build()?;
        let without_checksums = builder.with_credentials(standard.credentials().clone()).build()?;
        Ok(Self { standard, without_checksums, rejects_checksums: AtomicBool::new(false) })
    }

    pub(crate) async fn put(&self, path: Path, data: Bytes) -> io::Result<()> {
        if !self.rejects_checksums.load(Ordering::Relaxed) {
            match put_with_checksum(self.standard.clone(), path.clone(), data.clone()).await {
                Err(error) if error.kind() == io::ErrorKind::Unsupported => {}
                result => return result,
            }
        }
        let result = self.without_checksums.put(&path, data.into()).await;
        self.rejects_checksums.store(result.is_ok(), Ordering::Relaxed);
        result.map(drop).map_err(error::extract)
    }
}

/// `object_store` hashes the data in the first poll, which therefore runs outside the async worker threads. The caller
/// polls the rest, so that it can cancel the upload.
async fn put_with_checksum(client: AmazonS3, path: Path, data: Bytes) -> io::Result<()> {
    let mut put = Box::pin(async move { client.put(&path, data.into()).await.map(drop).map_err(error::extract) });
    match tokio::task::spawn_blocking(move || (put.as_mut().now_or_never(), put)).await? {
        (Some(result), _) => result,
        (None, put) => put.await,
    }
}
