//! A log entry in memory, and its bytes on disk and on the wire.

use bytes::{BufMut, Bytes, BytesMut};
use quorate_record::{UNPROTECTED_SIZE, crc32c};

use crate::{
    FRAME_HEADER_SIZE, FrameError, FrameHeader, FrameKind,
    format::{ALIGNMENT, FrameContext},
};

/// The base offset and leader epoch that a batch is assigned when it is appended. They are stored in the bytes that the
/// batch's CRC does not cover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// The offset of its first record.
    pub base_offset: u64,
    /// The term in which it was appended, truncated to 32 bits.
    pub leader_epoch: i32,
}

/// A log entry in memory. The payload is shared, never copied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The type of the contents. Always an entry, never a vote or a log start.
    pub kind: FrameKind,
    /// The term.
    pub term: u64,
    /// The log index.
    pub index: u64,
    /// The leader's clock when it proposed the entry, milliseconds since 1970; 0 if it gave none.
    pub leader_time_ms: i64,
    /// If given, the batch is rejected unless the partition ends at this offset.
    pub expected_end_offset: Option<u64>,
    /// The payload. Ignore base offset and leader epoch in a batch's own header: they may come from an earlier append
    /// or from another replica. `stamp` has the valid ones.
    pub payload: Bytes,
    /// Base offset and leader epoch of a batch; `None` for other kinds and for a batch that was rejected.
    pub stamp: Option<Stamp>,
    /// The partition's end offset after this entry.
    pub next_offset: u64,
}

impl Frame {
    /// The first [`UNPROTECTED_SIZE`] bytes of a batch, with the stamp written into them; `None` for other kinds.
    fn unprotected(&self) -> Option<[u8; UNPROTECTED_SIZE]> {
        if !self.kind.is_batch() {
            return None;
        }
        let (base_offset, leader_epoch) =
            self.stamp.map_or((-1, -1), |stamp| (stamp.base_offset.cast_signed(), stamp.leader_epoch));
        Some(quorate_record::stamp(&self.payload, base_offset, leader_epoch))
    }

    pub(crate) fn header(&self) -> FrameHeader {
        FrameHeader {
            kind: self.kind,
            rejected: self.kind.is_batch() && self.stamp.is_none(),
            payload_bytes: u32::try_from(self.payload.len()).unwrap_or(u32::MAX),
            payload_checksum: if self.kind.is_batch() { 0 } else { crc32c(&self.payload) },
            term: self.term,
            index: self.index,
            leader_time_ms: self.leader_time_ms,
            expected_end_offset: self.expected_end_offset,
            durable_through: None,
            durable_position: 0,
            previous_checksum: 0,
            checksum: 0,
        }
    }

    /// Appends this frame's bytes on disk to `parts` and returns the header's checksum.
    pub(crate) fn encode_for_disk(&self, context: FrameContext, heads: &mut BytesMut, parts: &mut Vec<Bytes>) -> u32 {
        let checksum = self.encode(&self.header(), self.unprotected(), context, heads, parts);
        let padding = self.disk_size() as usize - FRAME_HEADER_SIZE - self.payload.len();
        if padding > 0 {
            parts.push(Bytes::from_static(&[0; ALIGNMENT as usize]).slice(..padding));
        }
        checksum
    }

    /// Appends this frame's bytes on the wire to `parts`. They omit the replica-local fields: stamp, rejection,
    /// checksum chain. `heads` is scratch space for the headers.
    pub fn encode_for_wire(&self, heads: &mut BytesMut, parts: &mut Vec<Bytes>) {
        let unprotected = self.kind.is_batch().then(|| quorate_record::stamp(&self.payload, 0, -1));
        let header = FrameHeader { rejected: false, ..self.header() };
        self.encode(&header, unprotected, FrameContext::default(), heads, parts);
    }

    fn encode(
        &self,
        header: &FrameHeader,
        unprotected: Option<[u8; UNPROTECTED_SIZE]>,
        context: FrameContext,
        heads: &mut BytesMut,
        parts: &mut Vec<Bytes>,
    ) -> u32 {
        let mut stamped = [0; quorate_record::HEADER_SIZE];
        let batch_header = match unprotected {
            Some(unprotected) => {
                stamped.copy_from_slice(&self.payload[..quorate_record::HEADER_SIZE]);
                stamped[..UNPROTECTED_SIZE].copy_from_slice(&unprotected);
                &stamped[..]
            }
            None => &[],
        };
        let checksum = header.encode_at(context, batch_header, heads);
        heads.put_slice(batch_header);
        parts.push(heads.split().freeze());
        let rest = self.payload.slice(batch_header.len()..);
        if !rest.is_empty() {
            parts.push(rest);
        }
        checksum
    }

    /// Bytes of this frame on the wire.
    #[must_use]
    pub fn wire_size(&self) -> usize {
        FRAME_HEADER_SIZE + self.payload.len()
    }

    /// Splits one frame off the front of `bytes`, as written by [`Frame::encode_for_wire`], and checks header and
    /// payload. `stamp` and `next_offset` are not set yet.
    ///
    /// # Errors
    /// See [`FrameError`].
    pub fn decode_from_wire(bytes: &mut Bytes, payload_bytes_max: u64) -> Result<Self, FrameError> {
        let header = FrameHeader::decode(bytes, 0, payload_bytes_max)?;
        let size = FRAME_HEADER_SIZE + header.payload_bytes as usize;
        if bytes.len() < size {
            return Err(FrameError::Short { expected: size as u64, found: bytes.len() as u64 });
        }
        let payload = bytes.split_to(size).slice(FRAME_HEADER_SIZE..);
        header.verify_payload(&payload)?;
        if !header.kind.is_entry() {
            return Err(FrameError::Kind(header.kind as u8));
        }
        Ok(Self::from_parts(&header, payload, None, 0))
    }

    pub(crate) fn from_parts(header: &FrameHeader, payload: Bytes, stamp: Option<Stamp>, next_offset: u64) -> Self {
        Self {
            kind: header.kind,
            term: header.term,
            index: header.index,
            leader_time_ms: header.leader_time_ms,
            expected_end_offset: header.expected_end_offset,
            payload,
            stamp,
            next_offset,
        }
    }

    /// Bytes of this frame on disk.
    #[must_use]
    pub fn disk_size(&self) -> u64 {
        (self.wire_size() as u64).next_multiple_of(ALIGNMENT)
    }

    /// The stamped batch, as two slices to send one after the other; `None` if this is not an accepted batch.
    #[must_use]
    pub fn stamped_batch(&self) -> Option<([u8; UNPROTECTED_SIZE], Bytes)> {
        self.stamp?;
        Some((self.unprotected()?, self.payload.slice(UNPROTECTED_SIZE..)))
    }
}
