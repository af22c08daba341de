//! Frames of a lane: a prefix and a body. Little-endian.
//!
//! ```text
//!  0  body bytes u32   4  kind u8   5  group kind u8   6  reserved u16
//!  8  from replica u64   16  to replica u64   24  session u64
//! 32  CRC-32C u32 of the body   36  CRC-32C u32 of the prefix up to here
//! ```
//! A checksum mismatch closes the lane, because the following frame boundaries can no longer be trusted.

use std::io::{self, IoSlice};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use quorate_cluster_config::{GroupKind, ReplicaId, limits};
use quorate_record::{crc32c, crc32c_append};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The size of the prefix, in bytes.
pub(crate) const PREFIX: usize = 40;
/// The position of the prefix checksum.
const CHECKSUM_AT: usize = 36;
/// Bodies up to this size pass through the write buffer and the read buffer.
pub(crate) const SMALL: usize = 4 << 10;
/// The maximum number of slices in one vectored write.
const SLICES_MAX: usize = 256;

/// The kind of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LaneFrameKind {
    /// An AppendEntries request.
    Request = 1,
    /// The response to the oldest pending request of the session.
    Response = 2,
    /// The end of the session: the sender will send no further requests or responses.
    End = 3,
}

/// The session that a frame belongs to. A connection never reuses a session number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SessionKey {
    pub(crate) kind: GroupKind,
    pub(crate) from: ReplicaId,
    pub(crate) to: ReplicaId,
    pub(crate) number: u64,
}

#[derive(Debug)]
pub(crate) struct LaneFrame {
    pub(crate) kind: LaneFrameKind,
    pub(crate) session: SessionKey,
    pub(crate) body: Bytes,
}

fn group_code(kind: GroupKind) -> u8 {
    match kind {
        GroupKind::Metadata => 0,
        GroupKind::Partition => 1,
        GroupKind::Coordinator => 2,
    }
}

fn malformed(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("malformed frame from a peer: {what}"))
}

/// Returns the size of a frame with this body, in bytes.
pub(crate) fn size(body: &[Bytes]) -> usize {
    PREFIX + body.iter().map(Bytes::len).sum::<usize>()
}

/// Encodes the prefix for a body.
pub(crate) fn prefix(kind: LaneFrameKind, session: SessionKey, body: &[Bytes]) -> [u8; PREFIX] {
    let mut prefix = [0; PREFIX];
    let mut fields = &mut prefix[..CHECKSUM_AT];
    fields.put_u32_le(u32::try_from(size(body) - PREFIX).unwrap_or(u32::MAX));
    fields.put_u8(kind as u8);
    fields.put_u8(group_code(session.kind));
    fields.put_u16_le(0);
    fields.put_u64_le(session.from.0);
    fields.put_u64_le(session.to.0);
    fields.put_u64_le(session.number);
    fields.put_u32_le(body.iter().fold(0, |checksum, part| crc32c_append(checksum, part)));
    let checksum = crc32c(&prefix[..CHECKSUM_AT]);
    prefix[CHECKSUM_AT..].copy_from_slice(&checksum.to_le_bytes());
    prefix
}

/// Writes all parts with as few system calls as possible, and flushes the stream. Leaves the vector empty.
pub(crate) async fn write_all<W: AsyncWrite + Unpin>(writer: &mut W, parts: &mut Vec<Bytes>) -> io::Result<()> {
    let mut first = 0;
    while first < parts.len() {
        let slices: Vec<IoSlice<'_>> = parts[first..].iter().take(SLICES_MAX).map(|part| IoSlice::new(part)).collect();
        let mut written = writer.write_vectored(&slices).await?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        while first < parts.len() && written >= parts[first].len() {
            written -= parts[first].len();
            // Free each part as soon as it is sent, however long the rest takes.
            parts[first] = Bytes::new();
            first += 1;
        }
        if written > 0 {
            parts[first].advance(written);
        }
    }
    parts.clear();
    writer.flush().await
}

/// Reads frames off a lane.
#[derive(Debug)]
pub(crate) struct FrameReader<R> {
    reader: R,
    buffer: BytesMut,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub(crate) fn new(reader: R) -> Self {
        Self { reader, buffer: BytesMut::with_capacity(2 * SMALL) }
    }

    /// Returns the next frame. Cancel-safe while waiting for a small frame.
    pub(crate) async fn next(&mut self) -> io::Result<LaneFrame> {
        self.fill(PREFIX).await?;
        if crc32c(&self.buffer[..CHECKSUM_AT]).to_le_bytes() != self.buffer[CHECKSUM_AT..PREFIX] {
            return Err(malformed("corrupted in transit"));
        }
        let size = u32::from_le_bytes([self.buffer[0], self.buffer[1], self.buffer[2], self.buffer[3]]) as usize;
        if size > limits::PEER_FRAME_BYTES_MAX {
            return Err(malformed("too long"));
        }
        if size <= SMALL {
            self.fill(PREFIX + size).await?;
        }
        let mut prefix = self.buffer.split_to(PREFIX);
        prefix.advance(4);
        let kind = match prefix.get_u8() {
            1 => LaneFrameKind::Request,
            2 => LaneFrameKind::Response,
            3 => LaneFrameKind::End,
            _ => return Err(malformed("unknown kind")),
        };
        let group = match prefix.get_u8() {
            0 => GroupKind::Metadata,
            1 => GroupKind::Partition,
            2 => GroupKind::Coordinator,
            _ => return Err(malformed("unknown group kind")),
        };
        prefix.advance(2);
        let from = ReplicaId(prefix.get_u64_le());
        let to = ReplicaId(prefix.get_u64_le());
        let session = SessionKey { kind: group, from, to, number: prefix.get_u64_le() };
        let checksum = prefix.get_u32_le();
        let body = self.body(size).await?;
        if crc32c(&body) != checksum {
            return Err(malformed("corrupted in transit"));
        }
        Ok(LaneFrame { kind, session, body })
    }

    /// Gives each body its own allocation. The tail cache keeps entries for long and counts only their size, so a slice
    /// would keep the whole read buffer alive without being counted.
    async fn body(&mut self, size: usize) -> io::Result<Bytes> {
        let mut body = BytesMut::with_capacity(size);
        let held = self.buffer.len().min(size);
        body.extend_from_slice(&self.buffer[..held]);
        self.buffer.advance(held);
        while body.len() < size {
            let left = size - body.len();
            if self.reader.read_buf(&mut (&mut body).limit(left)).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(body.freeze())
    }

    async fn fill(&mut self, size: usize) -> io::Result<()> {
        while self.buffer.len() < size {
            self.buffer.reserve(2 * SMALL);
            if self.reader.read_buf(&mut (&mut self.buffer).limit(2 * SMALL)).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn frame(body: Vec<Bytes>) -> Vec<u8> {
        let session = SessionKey { kind: GroupKind::Partition, from: ReplicaId(3), to: ReplicaId(4), number: 5 };
        [&prefix(LaneFrameKind::Request, session, &body)[..], &body.concat()].concat()
    }

    #[tokio::test]
    async fn frames_arrive_as_they_were_sent() {
        let bodies =
            [vec![], vec![Bytes::from_static(b"ab"), Bytes::from_static(b"c")], vec![vec![7; 3 * SMALL].into()]];
        let bytes = bodies.clone().map(frame).concat();
        let mut reader = FrameReader::new(&bytes[..]);
        for body in bodies {
            let read = reader.next().await.unwrap();
            assert_eq!(
                (read.kind, read.session.number, &read.body[..]),
                (LaneFrameKind::Request, 5, &body.concat()[..])
            );
        }
    }

    #[tokio::test]
    async fn a_body_keeps_no_more_memory_alive_than_its_size() {
        let bytes = frame(vec![Bytes::from_static(b"small")]).repeat(2);
        let mut reader = FrameReader::new(&bytes[..]);
        let body = reader.next().await.unwrap().body;
        assert_eq!(body.try_into_mut().map(|owned| owned.capacity()), Ok(5));
    }

    #[tokio::test]
    async fn whatever_bit_is_damaged_on_the_way_the_lane_ends() {
        for body in [vec![], vec![Bytes::from_static(b"some body"), Bytes::from_static(b"in parts")]] {
            let intact = frame(body);
            for bit in 0..intact.len() * 8 {
                let mut damaged = intact.clone();
                damaged[bit / 8] ^= 1 << (bit % 8);
                let error = FrameReader::new(&damaged[..]).next().await.unwrap_err();
                assert_eq!(error.kind(), io::ErrorKind::InvalidData, "bit {bit}");
            }
        }
    }
}
