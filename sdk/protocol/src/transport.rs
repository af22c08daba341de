//! The framed transport for tarpc: each frame has a bincode-encoded message, followed by its payload.
//!
//! ```text
//!  0  message bytes u32    4  payload bytes u32    8  CRC-32C of the message    12  CRC-32C of the payload
//! 16  CRC-32C of all before    20  the message   then the payload                                  (little-endian)
//! ```
//! TCP's checksum misses one in several million corrupt segments. A checksum mismatch closes the connection, because
//! the start of the next frame can no longer be found.
//!
//! A payload is written without copying and read into a buffer of exactly its size. It bypasses bincode, and holding on
//! to it keeps no other memory alive. Only the part that was read ahead, at most 8 KiB, is copied.
//!
//! A response that exceeds the message size limit is replaced with an error, so that the connection remains usable for
//! other requests.
//!
//! Small messages are held until every ready task has run, so that requests and responses that are ready together share
//! one write. If no other task is ready, they are sent immediately.
//!
//! A connection that accepts no bytes for ten seconds is closed, because responses queued for a stalled reader count
//! against the node's memory budget and block other requests. For the same reason, a node also disconnects clients that
//! are too slow ([`MessageTransport::for_clients`]).

mod inbound;
mod timer;
mod yield_point;

use std::{
    collections::VecDeque,
    future::Future,
    io::{self, IoSlice},
    marker::PhantomData,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures::{Sink, Stream};
use quorate_cluster_config::limits::CLIENT_STALLED_MAX;
use quorate_record::{crc32c, crc32c_append};
use serde::{Serialize, de::DeserializeOwned};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};

use self::{inbound::InboundMessage, yield_point::YieldPoint};
pub use self::{
    inbound::{ArrivalMemory, MemoryClaim},
    timer::Timer,
};
use crate::{Carrier, Pace, Payload, decode, encode};

const PREFIX: usize = 20;
/// The position of the prefix's own checksum: nothing must wait for a message of a wrong size.
const CHECKSUM_AT: usize = 16;
/// The size of each read while a message, or the beginning of a payload, is read.
const READ_AHEAD: usize = 8 << 10;
/// With more unwritten bytes than this, no further message is taken, and a write does not wait for one.
const UNWRITTEN_MAX: usize = 64 << 10;
/// Slices handed to one vectored write.
const SLICES_MAX: usize = 256;

/// A tarpc transport over a byte stream after the handshake, between clients and nodes or between nodes. In each
/// direction it holds one message of at most `frame_bytes_max` bytes, and what was read ahead.
#[derive(Debug)]
pub struct MessageTransport<S, Item, SinkItem> {
    stream: S,
    frame_bytes_max: usize,
    /// The read-ahead buffer.
    buffer: BytesMut,
    incoming: Option<Incoming<Item>>,
    arriving: InboundMessage,
    /// The write queue and its size.
    outgoing: VecDeque<Bytes>,
    unwritten: usize,
    turn: YieldPoint,
    /// Runs while the remote end has data left to read.
    taking: Timer,
    sends: PhantomData<fn(SinkItem)>,
}

/// A message whose payload has not arrived completely.
#[derive(Debug)]
struct Incoming<Item> {
    message: Item,
    payload: BytesMut,
    size: usize,
    /// The expected checksum of the payload.
    checksum: u32,
}

impl<S, Item, SinkItem> MessageTransport<S, Item, SinkItem> {
    /// Rejects messages that take more than `frame_bytes_max` bytes with their payload, in both directions.
    pub fn new(stream: S, frame_bytes_max: usize) -> Self {
        Self {
            stream,
            frame_bytes_max,
            buffer: BytesMut::new(),
            incoming: None,
            arriving: InboundMessage::new(None),
            outgoing: VecDeque::new(),
            unwritten: 0,
            turn: YieldPoint::default(),
            taking: Timer::new(Pace::any(CLIENT_STALLED_MAX)),
            sends: PhantomData,
        }
    }

    /// Configures the transport for a node's clients. Memory for large messages is reserved before they are read, and
    /// clients that send them, or read their responses, more slowly than [`Pace::of_clients`] allows are disconnected.
    #[must_use]
    pub fn for_clients(self, memory: Arc<dyn ArrivalMemory>) -> Self {
        Self { arriving: InboundMessage::new(Some(memory)), taking: Timer::new(Pace::of_clients()), ..self }
    }
}

fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "a message was corrupted in transit")
}

fn malformed(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("malformed message: {what}"))
}

/// Reads at most `bytes_max` bytes into a buffer. Cancel-safe: each poll starts a new read.
fn poll_read<S: AsyncRead + Unpin>(
    stream: &mut S,
    context: &mut Context<'_>,
    buffer: &mut BytesMut,
    bytes_max: usize,
    arriving: &mut InboundMessage,
) -> Poll<io::Result<usize>> {
    let mut room = buffer.limit(bytes_max);
    match pin!(stream.read_buf(&mut room)).poll(context) {
        Poll::Ready(read) => {
            arriving.came(*read.as_ref().unwrap_or(&0));
            Poll::Ready(read)
        }
        Poll::Pending => arriving.poll_slow(context),
    }
}

impl<S, Item, SinkItem> MessageTransport<S, Item, SinkItem>
where
    S: AsyncRead + Unpin,
    Item: Carrier + DeserializeOwned,
{
    /// Reads ahead until `size` bytes are there; false if the stream ends before the first of them.
    fn poll_fill(&mut self, context: &mut Context<'_>, size: usize) -> Poll<io::Result<bool>> {
        while self.buffer.len() < size {
            let missing = (size - self.buffer.len()).max(READ_AHEAD);
            self.buffer.reserve(missing);
            if ready!(poll_read(&mut self.stream, context, &mut self.buffer, missing, &mut self.arriving))? == 0 {
                return Poll::Ready(if self.buffer.is_empty() {
                    Ok(false)
                } else {
                    Err(io::ErrorKind::UnexpectedEof.into())
                });
            }
        }
        Poll::Ready(Ok(true))
    }

    /// The next message and as much of its payload as was read ahead; `None` at the end of the stream.
    fn poll_message(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Option<Incoming<Item>>>> {
        if !ready!(self.poll_fill(context, PREFIX))? {
            return Poll::Ready(Ok(None));
        }
        let mut prefix = &self.buffer[..PREFIX];
        let of_prefix = crc32c(&prefix[..CHECKSUM_AT]);
        let message = prefix.get_u32_le() as usize;
        let size = prefix.get_u32_le() as usize;
        let of_message = prefix.get_u32_le();
        let checksum = prefix.get_u32_le();
        if prefix.get_u32_le() != of_prefix {
            return Poll::Ready(Err(damaged()));
        }
        if message.saturating_add(size) > self.frame_bytes_max {
            let what = format!("{message} and {size} bytes, more than {}", self.frame_bytes_max);
            return Poll::Ready(Err(malformed(&what)));
        }
        ready!(self.arriving.poll_claim(context, message, size))?;
        ready!(self.poll_fill(context, PREFIX + message))?;
        let encoded = &self.buffer[PREFIX..PREFIX + message];
        if crc32c(encoded) != of_message {
            return Poll::Ready(Err(damaged()));
        }
        if !Item::is_plausible(encoded) {
            return Poll::Ready(Err(malformed("the deadline is out of range")));
        }
        let found = decode(encoded);
        self.buffer.advance(PREFIX + message);
        let mut message: Item = found.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        if !message.take().is_empty() {
            return Poll::Ready(Err(malformed("the payload is inline instead of following the message")));
        }
        if size > 0 && !message.put(Bytes::new()) {
            return Poll::Ready(Err(malformed("unexpected payload for this message type")));
        }
        let mut payload = BytesMut::with_capacity(size);
        let ahead = self.buffer.len().min(size);
        payload.extend_from_slice(&self.buffer[..ahead]);
        self.buffer.advance(ahead);
        // Frees the memory of a large message, instead of keeping it for small ones.
        if self.buffer.capacity() > 2 * READ_AHEAD {
            self.buffer = BytesMut::from(&self.buffer[..]);
        }
        Poll::Ready(Ok(Some(Incoming { message, payload, size, checksum })))
    }
}

impl<S, Item, SinkItem> Stream for MessageTransport<S, Item, SinkItem>
where
    S: AsyncRead + Unpin,
    Item: Carrier + DeserializeOwned + Unpin,
{
    type Item = io::Result<Item>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        if this.incoming.is_none() {
            this.incoming = ready!(this.poll_message(context))?;
        }
        let Some(Incoming { payload, size, checksum, .. }) = &mut this.incoming else {
            return Poll::Ready(None);
        };
        while payload.len() < *size {
            let missing = *size - payload.len();
            if ready!(poll_read(&mut this.stream, context, payload, missing, &mut this.arriving))? == 0 {
                return Poll::Ready(Some(Err(io::ErrorKind::UnexpectedEof.into())));
            }
        }
        if crc32c(payload) != *checksum {
            return Poll::Ready(Some(Err(damaged())));
        }
        this.arriving.end();
        Poll::Ready(this.incoming.take().map(|Incoming { mut message, payload, .. }| {
            // No effect on a message without a payload.
            message.put(payload.freeze());
            Ok(message)
        }))
    }
}

impl<S, Item, SinkItem> MessageTransport<S, Item, SinkItem>
where
    S: AsyncWrite + Unpin,
{
    /// Waits until the other side takes more. Fails if that takes too long.
    fn poll_untaken(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.taking.poll(context));
        let what = format!("the remote end reads too slowly, or not at all; {} bytes are unsent", self.unwritten);
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, what)))
    }

    /// Writes queued bytes until at most `rest` of them are left.
    fn poll_write(&mut self, context: &mut Context<'_>, rest: usize) -> Poll<io::Result<()>> {
        while self.unwritten > rest {
            let slices: Vec<IoSlice<'_>> =
                self.outgoing.iter().take(SLICES_MAX).map(|part| IoSlice::new(part)).collect();
            let mut written = match Pin::new(&mut self.stream).poll_write_vectored(context, &slices) {
                Poll::Ready(written) => written?,
                Poll::Pending => return self.poll_untaken(context),
            };
            self.taking.moved(written);
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.unwritten -= written;
            while let Some(part) = self.outgoing.front_mut() {
                let count = written.min(part.len());
                part.advance(count);
                written -= count;
                if !part.is_empty() {
                    break;
                }
                // Frees the memory of this part immediately, however long the others take.
                self.outgoing.pop_front();
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S, Item, SinkItem> Sink<SinkItem> for MessageTransport<S, Item, SinkItem>
where
    S: AsyncWrite + Unpin,
    Item: Unpin,
    SinkItem: Carrier + Serialize,
{
    type Error = io::Error;

    fn poll_ready(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll_write(context, UNWRITTEN_MAX)
    }

    fn start_send(self: Pin<&mut Self>, mut item: SinkItem) -> io::Result<()> {
        let this = self.get_mut();
        let mut payload = item.take();
        let mut message = encode(&item).map_err(io::Error::other)?;
        let mut size = message.len() + payload.len();
        if size > this.frame_bytes_max {
            let why =
                format!("{size} bytes exceed the message size limit of {}: request less data", this.frame_bytes_max);
            if !item.refuse(&why) {
                return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
            }
            payload = Payload::default();
            message = encode(&item).map_err(io::Error::other)?;
            size = message.len();
        }
        let (Ok(message_size), Ok(payload_size)) = (u32::try_from(message.len()), u32::try_from(payload.len())) else {
            return Err(malformed("too long"));
        };
        let mut head = BytesMut::with_capacity(PREFIX + message.len());
        head.put_u32_le(message_size);
        head.put_u32_le(payload_size);
        head.put_u32_le(crc32c(&message));
        head.put_u32_le(payload.parts().iter().fold(0, |checksum, part| crc32c_append(checksum, part)));
        head.put_u32_le(crc32c(&head));
        head.put_slice(&message);
        this.outgoing.push_back(head.freeze());
        this.outgoing.extend(payload.parts().iter().filter(|part| !part.is_empty()).cloned());
        this.unwritten += PREFIX + size;
        Ok(())
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if (1..=UNWRITTEN_MAX).contains(&this.unwritten) && !this.taking.is_blocked() {
            ready!(this.turn.poll_end(context));
        }
        ready!(this.poll_write(context, 0))?;
        // An encrypting stream has its own buffer, which the remote end must also drain.
        match Pin::new(&mut this.stream).poll_flush(context) {
            Poll::Ready(flushed) => {
                this.taking.rest();
                Poll::Ready(flushed)
            }
            Poll::Pending => this.poll_untaken(context),
        }
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.as_mut().poll_flush(context))?;
        Pin::new(&mut self.get_mut().stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod shared_writes;
#[cfg(test)]
mod slow_clients;
#[cfg(test)]
mod tests;
