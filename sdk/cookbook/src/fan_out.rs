//! Fan-out to live subscribers: one consumer, any number of WebSockets.
//!
//! Each subscriber receives, as JSON, the records that are appended after it connects. A subscriber that is too slow is
//! notified of the number of records it missed and is disconnected, so it cannot delay others or exhaust memory. It can
//! then read the topic directly, starting after the last offset it received.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use futures::{SinkExt, StreamExt};
use quorate::{Client, ConsumedRecord, Position, TopicName};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::broadcast::{self, error::RecvError},
    task::{JoinHandle, JoinSet},
    time::timeout,
};
use tokio_tungstenite::tungstenite::{
    Message,
    protocol::{CloseFrame, frame::coding::CloseCode},
};

use crate::Error;

/// The maximum number of messages by which a subscriber may lag.
const BEHIND_MAX: usize = 1_024;
/// The timeout for the handshake and for sending one message.
const IO_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after an error of `accept`, or of reading.
const PAUSE: Duration = Duration::from_millis(200);
/// The maximum number of concurrent subscribers.
const SUBSCRIBERS_MAX: usize = 1_000;

/// A running server; dropping this stops it.
#[derive(Debug)]
pub struct FanOut {
    /// The listen address.
    pub address: SocketAddr,
    tasks: [JoinHandle<()>; 2],
}

impl Drop for FanOut {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

/// Serves the records of a topic to all subscribers that connect.
///
/// # Errors
/// Fails if the topic cannot be read or the address cannot be bound.
pub async fn serve(client: &Client, topic: &TopicName, listen: SocketAddr) -> Result<FanOut, Error> {
    let mut records = client.consumer(topic).from(Position::Last).build().await?;
    let listener = TcpListener::bind(listen).await?;
    let address = listener.local_addr()?;
    let (sender, _) = broadcast::channel::<Arc<str>>(BEHIND_MAX);
    let subscribers = sender.clone();
    let reading = tokio::spawn(async move {
        while let Some(record) = records.next().await {
            match record {
                // Sending fails if there are no subscribers.
                Ok(record) => drop(sender.send(message(&record).into())),
                // A temporary problem, such as a lost leader.
                Err(error) if error.is_retryable() => tokio::time::sleep(PAUSE).await,
                Err(error) => return eprintln!("{error}"),
            }
        }
    });
    let accepting = tokio::spawn(async move {
        // Dropping the set ends its tasks.
        let mut served = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((stream, _)) if served.len() < SUBSCRIBERS_MAX => {
                        drop(served.spawn(subscriber(stream, subscribers.subscribe())));
                    }
                    Ok(_) => {}
                    Err(_) => tokio::time::sleep(PAUSE).await,
                },
                Some(_) = served.join_next() => {}
            }
        }
    });
    Ok(FanOut { address, tasks: [reading, accepting] })
}

async fn subscriber(stream: TcpStream, mut messages: broadcast::Receiver<Arc<str>>) {
    let Ok(Ok(mut socket)) = timeout(IO_TIMEOUT, tokio_tungstenite::accept_async(stream)).await else { return };
    loop {
        tokio::select! {
            message = messages.recv() => match message {
                Ok(text) => {
                    let sent = timeout(IO_TIMEOUT, socket.send(Message::text(text.to_string()))).await;
                    if !matches!(sent, Ok(Ok(()))) {
                        return;
                    }
                }
                Err(RecvError::Lagged(missed)) => {
                    let reason = format!("too slow: {missed} records were missed").into();
                    let closing = socket.close(Some(CloseFrame { code: CloseCode::Again, reason }));
                    drop(timeout(IO_TIMEOUT, closing).await);
                    return;
                }
                Err(RecvError::Closed) => return,
            },
            // Subscribers send no data, but reading detects a disconnect.
            said = socket.next() => if !matches!(said, Some(Ok(_))) { return },
        }
    }
}

fn message(record: &ConsumedRecord) -> String {
    let text = |bytes: Option<&[u8]>| bytes.map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    serde_json::json!({
        "partition": record.partition,
        "offset": record.offset,
        "key": text(record.record.key.as_deref()),
        "value": text(record.record.value.as_deref()),
    })
    .to_string()
}
