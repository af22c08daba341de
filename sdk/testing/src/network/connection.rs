//! A connection in memory.
//!
//! Invariant: in each direction, the bytes read are a prefix of those written, except for corrupted bits.

use std::{
    collections::VecDeque,
    io::{self, IoSlice},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use bytes::{Buf, Bytes};
use parking_lot::Mutex;
use quorate_faulty_vfs::SplitMix64;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Instant, Sleep, sleep_until},
};

use super::{Link, Rule};

/// The maximum number of unread bytes in one direction.
const BUFFER_BYTES: usize = 256 << 10;
/// The same on a link with a delay. With 20 ms, it allows 800 MB/s.
const DELAYED_BUFFER_BYTES: usize = 16 << 20;
/// The largest unit that is delivered at once.
const CHUNK_BYTES_MAX: usize = 64 << 10;
/// The first bytes of the protocols that detect a flipped bit: peers, native clients and TLS. Kafka's protocol relies
/// on TCP for that, so its bytes are never corrupted.
const CHECKSUMMED: [&[u8]; 3] = [b"QRTP", b"QRTC", &[0x16, 3]];

#[derive(Debug)]
pub(super) struct Connection {
    /// From the node that opened the connection, which is side 0, to the one that accepted it.
    pub(super) link: Link,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The bytes that each side sends.
    pipes: [Pipe; 2],
    is_reset: bool,
    /// Decided by the first bytes.
    has_checksums: Option<bool>,
    random: SplitMix64,
    /// Woken after the lock is released.
    ready: Vec<Waker>,
}

/// One direction.
#[derive(Debug, Default)]
struct Pipe {
    rule: Rule,
    /// Each chunk with the time of its arrival, if that is not at once.
    chunks: VecDeque<(Option<Instant>, Bytes)>,
    size: usize,
    has_lost_bytes: bool,
    /// The sender sends nothing more.
    is_finished: bool,
    /// The sender has closed its end, so it reads nothing more either.
    is_closed: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Pipe {
    fn is_blocked(&self) -> bool {
        self.rule >= Rule::Hold
    }

    fn clear(&mut self) {
        self.chunks = VecDeque::new();
        self.size = 0;
    }

    /// Returns the arrival time of bytes that are sent now.
    fn arrival(&self, size: usize) -> Option<Instant> {
        match self.rule {
            Rule::Delay(delay) => Some(Instant::now() + delay),
            Rule::Throttle(bytes_per_second) => {
                let takes = Duration::from_secs_f64(size as f64 / f64::from(bytes_per_second.max(1)));
                let free = self.chunks.back().and_then(|(arrival, _)| *arrival).max(Some(Instant::now()));
                free.map(|free| free + takes)
            }
            Rule::Pass | Rule::Corrupt(_) | Rule::Hold | Rule::Drop => None,
        }
    }
}

impl State {
    fn wake_all(&mut self) {
        let wakers = self.pipes.iter_mut().flat_map(|pipe| [pipe.reader.take(), pipe.writer.take()]);
        self.ready.extend(wakers.flatten());
    }

    fn close(&mut self, side: usize) {
        self.pipes[side].is_finished = true;
        self.pipes[side].is_closed = true;
        self.pipes[1 - side].clear();
        self.wake_all();
    }

    fn write(&mut self, side: usize, slices: &[IoSlice<'_>], waker: &Waker) -> Poll<io::Result<usize>> {
        let is_unread = self.pipes[1 - side].is_closed;
        let is_close_known = !self.pipes[1 - side].is_blocked();
        let pipe = &mut self.pipes[side];
        if self.is_reset || pipe.is_finished || (is_unread && is_close_known) {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let size: usize = slices.iter().map(|slice| slice.len()).sum();
        if pipe.rule == Rule::Drop || is_unread || size == 0 {
            pipe.has_lost_bytes |= size > 0;
            return Poll::Ready(Ok(size));
        }
        if pipe.size >= if matches!(pipe.rule, Rule::Delay(_)) { DELAYED_BUFFER_BYTES } else { BUFFER_BYTES } {
            pipe.writer = Some(waker.clone());
            return Poll::Pending;
        }
        let size = size.min(CHUNK_BYTES_MAX);
        let mut bytes = Vec::with_capacity(size);
        for slice in slices {
            bytes.extend_from_slice(&slice[..slice.len().min(size - bytes.len())]);
        }
        let is_checksummed = || CHECKSUMMED.iter().any(|first| bytes.starts_with(first));
        if *self.has_checksums.get_or_insert_with(is_checksummed)
            && let Rule::Corrupt(once_in) = pipe.rule
        {
            corrupt(&mut bytes, once_in, &mut self.random);
        }
        if quorate_scheduler::is_active() {
            quorate_scheduler::add_to_trace(crc32c::crc32c(&bytes).into());
        }
        pipe.chunks.push_back((pipe.arrival(size), bytes.into()));
        pipe.size += size;
        // Otherwise the reader waits for the arrival of an earlier chunk.
        if pipe.chunks.len() == 1 && !pipe.is_blocked() {
            self.ready.extend(pipe.reader.take());
        }
        Poll::Ready(Ok(size))
    }

    /// Reads the bytes that have arrived. If there are none yet, returns the time at which the next will, if it is
    /// known.
    fn read(
        &mut self,
        side: usize,
        buffer: &mut ReadBuf<'_>,
        waker: &Waker,
    ) -> Result<io::Result<()>, Option<Instant>> {
        if self.is_reset || self.pipes[side].is_closed {
            return Ok(Err(io::ErrorKind::ConnectionReset.into()));
        }
        let pipe = &mut self.pipes[1 - side];
        let before = buffer.remaining();
        let mut next = None;
        while !pipe.is_blocked()
            && buffer.remaining() > 0
            && let Some((arrival, bytes)) = pipe.chunks.front_mut()
        {
            if arrival.is_some_and(|arrival| arrival > Instant::now()) {
                next = *arrival;
                break;
            }
            let size = bytes.len().min(buffer.remaining());
            buffer.put_slice(&bytes[..size]);
            bytes.advance(size);
            pipe.size -= size;
            if bytes.is_empty() {
                pipe.chunks.pop_front();
            }
        }
        let is_at_end = pipe.is_finished && pipe.chunks.is_empty() && !pipe.is_blocked();
        if buffer.remaining() < before || before == 0 || is_at_end {
            self.ready.extend(pipe.writer.take());
            return Ok(Ok(()));
        }
        pipe.reader = Some(waker.clone());
        Err(next)
    }
}

/// Flips a bit in about one of `once_in` bytes.
fn corrupt(bytes: &mut [u8], once_in: u32, random: &mut SplitMix64) {
    let mut at = random.below(2 * u64::from(once_in)) as usize;
    while at < bytes.len() {
        bytes[at] ^= 1 << random.below(8);
        at += 1 + random.below(2 * u64::from(once_in)) as usize;
    }
}

impl Connection {
    pub(super) fn new(link: Link, rules: [Rule; 2], seed: u64) -> Self {
        let pipes = rules.map(|rule| Pipe { rule, ..Pipe::default() });
        let random = SplitMix64::new(seed);
        Self {
            link,
            state: Mutex::new(State { pipes, is_reset: false, has_checksums: None, random, ready: Vec::new() }),
        }
    }

    pub(super) fn ends(self: Arc<Self>) -> (MemoryStream, MemoryStream) {
        let end = |connection, side| MemoryStream { connection, side, timer: None };
        (end(Arc::clone(&self), 0), end(self, 1))
    }

    fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.lock();
        let result = change(&mut state);
        let ready = std::mem::take(&mut state.ready);
        drop(state);
        ready.into_iter().for_each(Waker::wake);
        result
    }

    pub(super) fn reset(&self) {
        self.with(|state| {
            state.is_reset = true;
            state.wake_all();
        });
    }

    pub(super) fn close_ends_of(&self, node: u64) {
        for (side, _) in [self.link.from, self.link.to].into_iter().enumerate().filter(|(_, end)| *end == node) {
            self.with(|state| {
                // Held bytes are those that the sender would retransmit.
                if state.pipes[side].is_blocked() {
                    state.pipes[side].clear();
                }
                state.close(side);
            });
        }
    }

    pub(super) fn set_rules(&self, rule_of: impl Fn(Link) -> Rule) {
        self.with(|state| {
            for (side, rule) in [self.link, self.link.reversed()].map(rule_of).into_iter().enumerate() {
                let pipe = &mut state.pipes[side];
                let before = std::mem::replace(&mut pipe.rule, rule);
                if before == rule {
                    continue;
                }
                if rule == Rule::Drop {
                    pipe.has_lost_bytes |= pipe.size > 0;
                    pipe.clear();
                } else if rule < before {
                    // The bytes no longer wait for a time that the old rule has set.
                    pipe.chunks.iter_mut().for_each(|(arrival, _)| *arrival = None);
                    state.is_reset |= before == Rule::Drop && pipe.has_lost_bytes;
                }
                state.wake_all();
            }
        });
    }
}

/// One end of a connection in memory.
#[derive(Debug)]
pub struct MemoryStream {
    connection: Arc<Connection>,
    side: usize,
    /// Expires when the next bytes arrive.
    timer: Option<Pin<Box<Sleep>>>,
}

impl AsyncRead for MemoryStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            match self.connection.with(|state| state.read(self.side, buffer, context.waker())) {
                Ok(result) => return Poll::Ready(result),
                Err(None) => return Poll::Pending,
                Err(Some(arrival)) => ready!(self.timer.insert(Box::pin(sleep_until(arrival))).as_mut().poll(context)),
            }
        }
    }
}

impl AsyncWrite for MemoryStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.connection.with(|state| state.write(self.side, slices, context.waker()))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.connection.with(|state| {
            state.pipes[self.side].is_finished = true;
            state.wake_all();
        });
        Poll::Ready(Ok(()))
    }
}

impl MemoryStream {
    /// Copies bytes between this end and a socket until both have finished.
    ///
    /// # Errors
    /// If either is reset.
    pub async fn relay(mut self, socket: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> io::Result<()> {
        let size = CHUNK_BYTES_MAX;
        tokio::io::copy_bidirectional_with_sizes(&mut self, socket, size, size).await.map(drop)
    }
}

impl Drop for MemoryStream {
    fn drop(&mut self) {
        self.connection.with(|state| state.close(self.side));
    }
}
