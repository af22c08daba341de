//! Tests for clients that read responses or send requests too slowly.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::{sync::Arc, time::Duration};

use futures::{FutureExt, SinkExt, StreamExt, future::BoxFuture};
use quorate_cluster_config::TopicId;
use tarpc::{ClientMessage, Request, Response};
use tokio::{
    io::{AsyncWriteExt, DuplexStream, ReadBuf, duplex},
    sync::Semaphore,
    time::timeout,
};

use super::*;
use crate::{FetchResponse, ProduceRequest, QuorateApiRequest, QuorateApiResponse};

type Up = ClientMessage<QuorateApiRequest>;
type Down = Response<QuorateApiResponse>;
type Node<S> = MessageTransport<S, Up, Down>;

const FRAME_BYTES_MAX: usize = 1 << 20;
const STALL_MAX: Duration = Duration::from_millis(300);
/// Longer than any of these tests may take.
const LONG: Duration = Duration::from_secs(20);

/// Has one permit for each byte.
#[derive(Debug)]
struct Permits(Arc<Semaphore>);

impl ArrivalMemory for Permits {
    fn claim(&self, message: usize, payload: usize) -> BoxFuture<'static, io::Result<MemoryClaim>> {
        let claiming = self.0.clone().acquire_many_owned((message + payload) as u32);
        async { Ok(Box::new(claiming.await.unwrap()) as MemoryClaim) }.boxed()
    }
}

fn node<S>(stream: S, permits: usize) -> (Node<S>, Arc<Semaphore>) {
    let memory = Arc::new(Semaphore::new(permits));
    (MessageTransport::new(stream, FRAME_BYTES_MAX).for_clients(Arc::new(Permits(memory.clone()))), memory)
}

/// A pace that is over sooner than that of real clients.
fn strict() -> Timer {
    Timer::new(Pace::new(STALL_MAX, Some(1_000_000)))
}

fn append(size: usize) -> Up {
    let batch = vec![7; size].into();
    let request = ProduceRequest { topic: TopicId(7), partition: 3, batch, expected_end_offset: None, timeout: LONG };
    let message = QuorateApiRequest::Produce { request };
    ClientMessage::Request(Request { context: tarpc::context::Context::current(), id: 1, message })
}

fn answer(size: usize) -> Down {
    let response = FetchResponse { batches: Bytes::from(vec![1; size]).into(), high_watermark: 9, log_start_offset: 2 };
    Response { request_id: 1, message: Ok(QuorateApiResponse::Fetch(Ok(response))) }
}

#[tokio::test]
async fn a_client_that_goes_on_taking_a_little_is_given_up() {
    let (near, mut client) = duplex(100);
    let (mut node, _) = node(near, 0);
    node.taking = strict();
    let dribbles = async {
        // At this pace, the response would take minutes.
        let mut bytes = [0; 100];
        while client.read_exact(&mut bytes).await.is_ok() {
            tokio::time::sleep(STALL_MAX / 30).await;
        }
    };
    let sending = async {
        let sent = timeout(LONG, node.send(answer(FRAME_BYTES_MAX / 2))).await;
        drop(node);
        sent
    };
    let (sent, ()) = tokio::join!(sending, dribbles);
    assert_eq!(sent.unwrap().unwrap_err().kind(), io::ErrorKind::TimedOut);
}

/// Accepts all writes into a buffer that is never drained, like an encrypting stream.
struct Buffered;

impl AsyncWrite for Buffered {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Pending
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Pending
    }
}

impl AsyncRead for Buffered {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Poll::Pending
    }
}

#[tokio::test]
async fn what_is_left_in_the_buffer_of_the_stream_must_be_taken_too() {
    let (mut node, _) = node(Buffered, 0);
    node.taking = strict();
    let sent = timeout(LONG, node.send(answer(100))).await.unwrap();
    assert_eq!(sent.unwrap_err().kind(), io::ErrorKind::TimedOut);
}

async fn is_waiting(node: &mut Node<DuplexStream>) -> bool {
    timeout(Duration::from_millis(50), node.next()).await.is_err()
}

#[tokio::test]
async fn a_long_message_has_its_memory_before_it_is_read_and_a_short_one_needs_none() {
    let (near, far) = duplex(FRAME_BYTES_MAX);
    let (mut node, memory) = node(near, 0);
    let mut client = MessageTransport::<_, Down, Up>::new(far, FRAME_BYTES_MAX);
    client.send(append(1_000)).await.unwrap();
    assert!(node.next().await.unwrap().is_ok());

    client.send(append(200_000)).await.unwrap();
    assert!(is_waiting(&mut node).await);
    assert!(node.incoming.is_none() && node.buffer.capacity() <= 2 * READ_AHEAD, "nothing is kept for it");
    memory.add_permits(FRAME_BYTES_MAX);
    assert!(node.next().await.unwrap().is_ok());
    assert_eq!(memory.available_permits(), FRAME_BYTES_MAX, "whoever has the message now has its own claim");
}

#[tokio::test]
async fn a_client_that_stops_in_the_middle_of_a_long_message_keeps_no_memory() {
    let (mut client, far) = duplex(FRAME_BYTES_MAX);
    let mut sent = Vec::new();
    let mut sender =
        MessageTransport::<_, Down, Up>::new(tokio::io::join(tokio::io::empty(), &mut sent), FRAME_BYTES_MAX);
    sender.send(append(200_000)).await.unwrap();
    drop(sender);
    let (mut node, memory) = node(far, FRAME_BYTES_MAX);
    node.arriving.timer = strict();
    client.write_all(&sent[..100_000]).await.unwrap();
    assert!(is_waiting(&mut node).await);
    assert!(memory.available_permits() < FRAME_BYTES_MAX - 200_000);
    let ended = timeout(LONG, node.next()).await.unwrap().unwrap();
    assert_eq!(ended.unwrap_err().kind(), io::ErrorKind::TimedOut);
    drop(node);
    assert_eq!(memory.available_permits(), FRAME_BYTES_MAX);
}
