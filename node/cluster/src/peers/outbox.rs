//! The frames that wait to be written to one stream. All sessions put theirs here.
//!
//! The writer waits for the end of the turn, when every task that was ready has run. So the small frames of many groups
//! share one write. On an idle node nothing else is ready, and a frame leaves at once. The bytes of one write are
//! bounded, too, so that large frames never wait for others.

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

/// With so many bytes the writer does not wait for the end of the turn.
const GATHERED_MAX: usize = 64 << 10;
/// Small frames are copied into memory of this size, one behind the other.
const CHUNK: usize = 16 << 10;

/// Takes frames from many tasks, and writes them in the order in which they came.
#[derive(Debug)]
pub(crate) struct Outbox {
    frames: Mutex<Frames>,
    /// The bytes for which there is room. Closed when the writer ends.
    room: Semaphore,
    bytes_max: usize,
}

#[derive(Debug, Default)]
struct Frames {
    parts: Vec<Bytes>,
    /// The small frames behind these parts.
    copied: BytesMut,
    bytes: usize,
    /// The room that the frames take.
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

/// Closes the outbox of a writer that has ended, however it ended.
struct Closing<'a>(&'a Outbox);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        self.0.room.close();
        *self.0.frames.lock() = Frames::default();
    }
}

impl Outbox {
    /// Has room for `bytes_max` bytes. A frame that is longer needs all of it.
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { frames: Mutex::default(), room: Semaphore::new(bytes_max), bytes_max }
    }

    /// Waits until there is room for a frame with this body. Fails once the writer has ended.
    pub(crate) async fn room(&self, body: &[Bytes]) -> Result<SemaphorePermit<'_>, AcquireError> {
        let size = frame::size(body).min(self.bytes_max);
        self.room.acquire_many(u32::try_from(size).unwrap_or(u32::MAX)).await
    }

    /// Puts a frame behind the others, unless the writer has ended. Only the end of a session may come without room.
    pub(crate) fn put(&self, kind: LaneFrameKind, key: SessionKey, body: &[Bytes], room: Option<SemaphorePermit<'_>>) {
        let prefix = frame::prefix(kind, key, body);
        // The writer gives the room back.
        let claimed = room.map_or(0, |room| {
            let claimed = room.num_permits();
            room.forget();
            claimed
        });
        let mut frames = self.frames.lock();
        if self.room.is_closed() {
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

    /// Waits for room and puts a frame behind the others.
    pub(crate) async fn send(&self, kind: LaneFrameKind, key: SessionKey, body: &[Bytes]) -> Result<(), AcquireError> {
        let room = self.room(body).await?;
        self.put(kind, key, body, Some(room));
        Ok(())
    }

    /// Writes frames until the stream breaks.
    pub(crate) async fn write<W: AsyncWrite + Unpin>(&self, mut stream: W) -> io::Error {
        let _closing = Closing(self);
        let mut parts = Vec::new();
        loop {
            if self.filled().await < GATHERED_MAX {
                // tokio polls this task again when no other is ready, or after some dozens of polls. It does so earlier
                // if `put` wakes it.
                tokio::task::yield_now().await;
            }
            let claimed = self.take(&mut parts);
            if let Err(error) = frame::write_all(&mut stream, &mut parts).await {
                return error;
            }
            self.room.add_permits(claimed);
        }
    }

    /// Waits for a frame; returns how many bytes there are.
    async fn filled(&self) -> usize {
        poll_fn(|context| {
            let mut frames = self.frames.lock();
            frames.writer = Some(context.waker().clone());
            if frames.bytes == 0 { Poll::Pending } else { Poll::Ready(frames.bytes) }
        })
        .await
    }

    /// Moves all frames into `parts`, which is empty; returns the room that they take until they are written.
    fn take(&self, parts: &mut Vec<Bytes>) -> usize {
        let mut frames = self.frames.lock();
        frames.seal();
        std::mem::swap(&mut frames.parts, parts);
        frames.writer = None;
        frames.bytes = 0;
        std::mem::take(&mut frames.claimed)
    }
}
