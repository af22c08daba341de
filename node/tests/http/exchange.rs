//! A minimal client that sends raw HTTP requests.

use std::time::Duration;

use quorate::Address;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

/// A timeout much longer than any operation in these tests.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);

/// A connection with one request, whose response may be a long-running stream.
pub(crate) struct Exchange {
    stream: TcpStream,
    /// The raw data read so far.
    pub(crate) read: String,
}

impl Exchange {
    /// Sends a request. `headers` end in `\r\n` each.
    pub(crate) async fn begin(to: &Address, line: &str, headers: &str, body: &str) -> Self {
        let mut stream = TcpStream::connect((to.host(), to.port())).await.unwrap();
        let size = body.len();
        let request = format!("{line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {size}\r\n{headers}\r\n{body}");
        stream.write_all(request.as_bytes()).await.unwrap();
        Self { stream, read: String::new() }
    }

    /// Sends another request on the same connection.
    pub(crate) async fn ask_again(&mut self, line: &str) {
        self.stream.write_all(format!("{line} HTTP/1.1\r\nHost: localhost\r\n\r\n").as_bytes()).await.unwrap();
    }

    /// Sends raw bytes.
    pub(crate) async fn send(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).await.unwrap();
    }

    /// Reads until this text arrives. Returns false if the response ends first.
    pub(crate) async fn until(&mut self, text: &str) -> bool {
        let reading = async {
            let mut buffer = vec![0; 64 << 10];
            while !self.read.contains(text) {
                match self.stream.read(&mut buffer).await {
                    Ok(0) | Err(_) => return false,
                    Ok(count) => self.read.push_str(&String::from_utf8_lossy(&buffer[..count])),
                }
            }
            true
        };
        timeout(PATIENCE, reading).await.unwrap()
    }

    /// Reads to the end of the connection.
    pub(crate) async fn end(mut self) -> String {
        // No response contains this text.
        assert!(!self.until("\0").await);
        self.read
    }
}

/// Sends a request and returns the whole response.
pub(crate) async fn ask(to: &Address, line: &str, headers: &str, body: &str) -> String {
    Exchange::begin(to, line, &format!("Connection: close\r\n{headers}"), body).await.end().await
}

/// Returns the status code of a response.
pub(crate) fn status(answer: &str) -> u16 {
    answer.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or_default()
}
