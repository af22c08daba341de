//! The HTTP probes of a node.

use std::time::Duration;

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use super::Node;

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const PROBE_RESPONSE_BYTES_MAX: u64 = 4096;

impl Node {
    /// Requests a path from the node's HTTP port.
    ///
    /// # Errors
    /// Unless the status is 200. The text continues a sentence whose subject is the node.
    pub async fn probe(&self, path: &str) -> Result<(), String> {
        let address = self.http_address().ok_or("has no HTTP port")?;
        let get = async {
            let mut stream = TcpStream::connect(address).await?;
            let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
            stream.write_all(request.as_bytes()).await?;
            let mut response = String::new();
            stream.take(PROBE_RESPONSE_BYTES_MAX).read_to_string(&mut response).await.map(|_| response)
        };
        match timeout(PROBE_TIMEOUT, get).await.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(response) if response.starts_with("HTTP/1.1 200") => Ok(()),
            Ok(response) => Err(format!("responds: {}", response.lines().last().unwrap_or_default())),
            Err(error) => Err(format!("does not respond: {error}")),
        }
    }
}
