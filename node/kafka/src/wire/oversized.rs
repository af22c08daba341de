//! Reads a Produce request that exceeds the frame limit, and discards its records as they arrive.
//!
//! Clients resend a request until it times out if the connection just closes. An error response must list the
//! partitions of the request, and those are interleaved with the records.

use std::io;

use bytes::Bytes;
use quorate_kafka_protocol::ApiKey;
use quorate_record::HEADER_SIZE;
use tokio::io::{AsyncRead, AsyncReadExt, Take, copy, sink};

use super::close_reason::CloseReason;

/// The maximum size of a request without its records.
pub(super) const KEPT_BYTES_MAX: usize = 2 << 20;
/// The first version that identifies topics by UUID.
const TOPIC_IDS_SINCE: i16 = 13;

/// Reads the rest of a Produce request of `size` bytes, after its API key. Returns the same request with every batch
/// truncated to its header, which is needed to keep an idempotent producer's batches in order.
pub(super) async fn read_without_records(from: impl AsyncRead + Unpin, size: usize) -> Result<Bytes, CloseReason> {
    let mut kept = Vec::with_capacity(KEPT_BYTES_MAX);
    kept.extend(ApiKey::Produce.key().to_be_bytes());
    let from = from.take(size.saturating_sub(kept.len()) as u64);
    let mut request = Request { from, kept, is_flexible: false };
    let version = request.header().await?;
    request.body(version).await?;
    request.discard(request.from.limit()).await?;
    Ok(request.kept.into())
}

/// A partially read request. Each step adds to `kept`, so its limit also bounds the loops.
struct Request<S> {
    from: Take<S>,
    kept: Vec<u8>,
    is_flexible: bool,
}

impl<S: AsyncRead + Unpin> Request<S> {
    /// Reads the header and returns the version.
    async fn header(&mut self) -> Result<i16, CloseReason> {
        let version = i16::from_be_bytes(self.array().await?);
        // The correlation id, and the client id, whose length is never compact.
        self.keep(4).await?;
        self.string().await?;
        self.is_flexible = ApiKey::Produce.is_flexible(version);
        self.tagged_fields().await?;
        Ok(version)
    }

    async fn body(&mut self, version: i16) -> Result<(), CloseReason> {
        // The transactional id, acks and the timeout.
        self.string().await?;
        self.keep(2 + 4).await?;
        for _topic in 0..self.length().await? {
            match version >= TOPIC_IDS_SINCE {
                true => self.keep(size_of::<u128>()).await?,
                false => self.string().await?,
            }
            for _partition in 0..self.length().await? {
                self.keep(4).await?;
                self.records().await?;
                self.tagged_fields().await?;
            }
            self.tagged_fields().await?;
        }
        self.tagged_fields().await
    }

    async fn records(&mut self) -> Result<(), CloseReason> {
        const { assert!(HEADER_SIZE + 1 < 0x80, "the new length must fit in one byte of a varint") };
        let start = self.kept.len();
        let size = self.length().await?;
        let header = size.min(HEADER_SIZE);
        self.kept.truncate(start);
        match self.is_flexible {
            true => self.kept.push(header as u8 + 1),
            false => self.kept.extend([0, 0, 0, header as u8]),
        }
        self.keep(header).await?;
        self.discard((size - header) as u64).await
    }

    async fn tagged_fields(&mut self) -> Result<(), CloseReason> {
        if self.is_flexible {
            for _field in 0..self.varint().await? {
                let _tag = self.varint().await?;
                let size = self.varint().await?;
                self.keep(size).await?;
            }
        }
        Ok(())
    }

    async fn string(&mut self) -> Result<(), CloseReason> {
        let size = match self.is_flexible {
            true => self.length().await?,
            false => usize::try_from(i16::from_be_bytes(self.array().await?)).unwrap_or(0),
        };
        self.keep(size).await
    }

    /// Reads the length of an array or a byte string. Null counts as empty.
    async fn length(&mut self) -> Result<usize, CloseReason> {
        Ok(match self.is_flexible {
            true => self.varint().await?.saturating_sub(1),
            false => usize::try_from(i32::from_be_bytes(self.array().await?)).unwrap_or(0),
        })
    }

    async fn varint(&mut self) -> Result<usize, CloseReason> {
        let mut number = 0;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.array().await?;
            number |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(io::Error::new(io::ErrorKind::InvalidData, "a varint in the request is longer than five bytes").into())
    }

    async fn array<const N: usize>(&mut self) -> Result<[u8; N], CloseReason> {
        self.keep(N).await?;
        let mut array = [0; N];
        array.copy_from_slice(&self.kept[self.kept.len() - N..]);
        Ok(array)
    }

    async fn keep(&mut self, size: usize) -> Result<(), CloseReason> {
        let start = self.kept.len();
        let end = self.kept.len().saturating_add(size);
        if end > KEPT_BYTES_MAX {
            return Err(CloseReason::Size { size: i32::try_from(end).unwrap_or(i32::MAX), size_max: KEPT_BYTES_MAX });
        }
        self.kept.resize(end, 0);
        self.from.read_exact(&mut self.kept[start..]).await?;
        Ok(())
    }

    async fn discard(&mut self, size: u64) -> Result<(), CloseReason> {
        if copy(&mut (&mut self.from).take(size), &mut sink()).await? < size {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        Ok(())
    }
}
