//! A server on loopback, whose side of each exchange the test plays.

use std::{
    sync::atomic::{AtomicU16, Ordering},
    time::Duration,
};

use quorate_cluster_config::ArchiveConfig;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
    time::timeout,
};

use crate::{Bucket, client::Client};

/// A timeout that only a failing test reaches.
pub(super) const NEVER: Duration = Duration::from_secs(30);

pub(super) struct Mock(TcpListener);

impl Mock {
    pub(super) async fn new() -> Self {
        static NEXT_PORT: AtomicU16 = AtomicU16::new(9400);
        for _ in 0..200 {
            if let Ok(listener) = TcpListener::bind(("127.0.0.1", NEXT_PORT.fetch_add(1, Ordering::Relaxed))).await {
                return Self(listener);
            }
        }
        panic!("no port is free");
    }

    pub(super) fn config(&self, scheme: &str) -> ArchiveConfig {
        let endpoint = Some(format!("{scheme}://{}", self.0.local_addr().unwrap()));
        ArchiveConfig { endpoint, credentials: Some("env".to_owned()), ..ArchiveConfig::default() }
    }

    pub(super) fn bucket(&self, stall_timeout: Duration) -> Bucket {
        bucket(&self.config("http"), stall_timeout)
    }

    pub(super) async fn accept(&self) -> BufReader<TcpStream> {
        BufReader::new(timeout(NEVER, self.0.accept()).await.unwrap().unwrap().0)
    }

    /// Accepts a connection, and reads the head of its request.
    pub(super) async fn request(&self) -> (BufReader<TcpStream>, String) {
        let mut stream = self.accept().await;
        let mut head = String::new();
        while stream.read_line(&mut head).await.unwrap() > 2 {}
        (stream, head)
    }

    /// Responds to one request, and returns its head.
    pub(super) async fn respond(&self, status: u16, body: &str) -> String {
        let (mut stream, request) = self.request().await;
        let size = request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        stream.read_exact(&mut vec![0; size.unwrap_or(0)]).await.unwrap();
        stream.write_all((head(status, body.len()) + body).as_bytes()).await.unwrap();
        request
    }
}

pub(super) fn bucket(config: &ArchiveConfig, stall_timeout: Duration) -> Bucket {
    let client = Client::new(config.ca_file.as_deref(), stall_timeout);
    Bucket::with(config, "s3://logs/prod", client, |_| Some("example".to_owned()))
}

pub(super) fn head(status: u16, size: usize) -> String {
    let headers = "connection: close\r\netag: \"0\"\r\nx-amz-bucket-region: eu-west-1";
    format!("HTTP/1.1 {status} X\r\n{headers}\r\ncontent-length: {size}\r\n\r\n")
}
