//! The send queue of one stream, shared by all of its sessions.
//!
//! The writer yields until every ready task has run, so small frames from many groups share one write. On an idle node
//! no other task is ready, and a frame is sent immediately. The writer also stops waiting once enough bytes are queued,
//! so large frames never wait for others.

#[cfg(test)]
mod tests;

use std::{
    future::poll_fn,
    io,
    task::{Poll, Waker},
};

use bytes::{BufMut, Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::{
    io::AsyncWrite,
    sync::{AcquireError, Semaphore, SemaphorePermit},
};

use super::frame::{self, LaneFrameKind, PREFIX, SMALL, SessionKey};

/// The number of queued bytes at which the writer stops waiting for other tasks.
const GATHERED_MAX: usize = 64 << 10;
/// The size of the buffers into which consecutive small frames are copied.
const CHUNK: usize = 16 << 10;

/// A queue that accepts frames from many tasks and writes them in arrival order.
#[derive(Debug)]
pub(crate) struct Outbox {
    frames: Mutex<Frames>,
    /// The free capacity, in bytes. Closed when the writer exits.
    capacity: Semaphore,
    bytes_max: usize,
}

#[derive(Debug, Default)]
struct Frames {
    parts: Vec<Bytes>,
    /// The small frames that follow `parts`.
    copied: BytesMut,
    bytes: usize,
    /// The capacity that the frames have reserved.
    claimed: usize,
    /// Set while the writer waits for frames.
    writer: Option<Waker>,
}

impl Frames {
    fn push(&mut self, prefix: &[u8; PREFIX], body: &[Bytes]) {
        let size = frame::size(body);
        self.bytes += size;
        let copied = if size <= PREFIX + SMALL { size } else { PREFIX };
        if self.copied.capacity() - self.copied.len() < copied {
            self.seal();
            self.copied.reserve(CHUNK);
        }
        self.copied.put_slice(prefix);
        if copied == size {
            body.iter().for_each(|part| self.copied.put_slice(part));
        } else {
            self.seal();
            self.parts.extend(body.iter().filter(|part| !part.is_empty()).cloned());
        }
    }

    fn seal(&mut self) {
        if !self.copied.is_empty() {
            self.parts.push(self.copied.split().freeze());
        }
    }
}

/// A guard that closes the outbox when the writer exits, for any reason.
struct Closing<'a>(&'a Outbox);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        self.0.capacity.close();
        *self.0.frames.lock() = Frames::default();
    }
}

impl Outbox {
    /// Creates an outbox with a capacity of `bytes_max` bytes. A larger frame reserves the whole capacity.
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { frames: Mutex::default(), capacity: Semaphore::new(bytes_max), bytes_max }
    }

    /// Waits for the capacity for a frame with this body and reserves it. Fails once the writer has exited.
    pub(crate) async fn reserve(&self, body: &[Bytes]) -> Result<SemaphorePermit<'_>, AcquireError> {
        let size = frame::size(body).min(self.bytes_max);
        self.capacity.acquire_many(u32::try_from(size).unwrap_or(u32::MAX)).await
    }

    /// Enqueues a frame, unless the writer has exited. Only an `End` frame may be enqueued without a permit.
    pub(crate) fn put(
        &self,
        kind: LaneFrameKind,
        key: SessionKey,
        body: &[Bytes],
        permit: Option<SemaphorePermit<'_>>,
    ) {
        let prefix = frame::prefix(kind, key, body);
        // The writer releases the capacity.
        let claimed = permit.map_or(0, |permit| {
            let claimed = permit.num_permits();
            permit.forget();
            claimed
        });
        let mut frames = self.frames.lock();
        if self.capacity.is_closed() {
            return;
        }
        let before = frames.bytes;
        frames.push(&prefix, body);
        frames.claimed += claimed;
        let enough = before < GATHERED_MAX && frames.bytes >= GATHERED_MAX;
        let writer = if before == 0 || enough { frames.writer.clone() } else { None };
        drop(frames);
        if let Some(writer) = writer {
            writer.wake();
        }
    }

    /// Waits for capacity and enqueues a frame.
    pub(crate) async fn send(&self, kind: LaneFrameKind, key: SessionKey, body: &[Bytes]) -> Result<(), AcquireError> {
        let permit = self.reserve(body).await?;
        self.put(kind, key, body, Some(permit));
        Ok(())
    }

    /// Writes frames until the stream fails.
    pub(crate) async fn write<W: AsyncWrite + Unpin>(&self, mut stream: W) -> io::Error {
        let _closing = Closing(self);
        let mut parts = Vec::new();
        loop {
            if self.filled().await < GATHERED_MAX {
                // Tokio polls this task again when no other task is ready, after its event interval, or as soon as
                // `put` wakes it.
                tokio::task::yield_now().await;
            }
            let claimed = self.take(&mut parts);
            if let Err(error) = frame::write_all(&mut stream, &mut parts).await {
                return error;
            }
            self.capacity.add_permits(claimed);
        }
    }

    /// Waits for a frame and returns the number of queued bytes.
    async fn filled(&self) -> usize {
        poll_fn(|context| {
            let mut frames = self.frames.lock();
            frames.writer = Some(context.waker().clone());
            if frames.bytes == 0 { Poll::Pending } else { Poll::Ready(frames.bytes) }
        })
        .await
    }

    /// Moves all frames into `parts`, which must be empty. Returns the capacity that they hold until they are written.
    fn take(&self, parts: &mut Vec<Bytes>) -> usize {
        let mut frames = self.frames.lock();
        frames.seal();
        std::mem::swap(&mut frames.parts, parts);
        frames.writer = None;
        frames.bytes = 0;
        std::mem::take(&mut frames.claimed)
    }
}
