//! The binary encoding of a partition's state. `raft/src/checkpoint.rs` documents the layout.

use alloc::vec::Vec;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use quorate_cluster_config::limits::{BATCHES_IN_FLIGHT_MAX, KEYS_PER_PARTITION_MAX, PRODUCERS_PER_PARTITION_MAX};

use crate::{
    KeyTable, KeyedBatch, Mirrored, PartitionState, ProducerEntry, ProducerTable, Written,
    compaction::Compaction,
    decode::{DecodeError, need},
    entries,
};

/// Bytes of a producer without its batches, and of each of these.
const PRODUCER_SIZE: usize = 19;
const WRITTEN_SIZE: usize = 24;
/// Bytes of an idempotency key with its batch.
const KEY_SIZE: usize = 22;
/// A flag stored with the number of batches: the producer is a Kafka client.
const OF_KAFKA: u8 = 0x80;

/// Another such flag: the number of the producer's last closed transaction follows.
const HAS_CLOSED: u8 = 0x40;

impl PartitionState {
    /// Returns the state kind of its checkpoint: the oldest one that can hold this state, so that older builds read it.
    pub fn kind(&self) -> u8 {
        match self {
            _ if self.is_mirrored() => 7,
            _ if self.has_chain() => 6,
            _ if self.has_transactions() => 5,
            _ if self.compaction().is_used() => 4,
            _ if self.keys().is_empty() => 1,
            _ => 3,
        }
    }

    /// Returns true if only builds with mirrors can read this state.
    fn is_mirrored(&self) -> bool {
        self.mirrored().end_offset > 0
    }

    /// Returns true if only builds with transactions can read this state.
    pub(crate) fn has_transactions(&self) -> bool {
        !self.transactions().is_empty() || self.producers().iter().any(|(_, producer)| producer.closed > 0)
    }

    /// The same bytes on every replica that has the same state.
    pub fn encode(&self, buffer: &mut BytesMut) {
        let mut producers: Vec<_> = self.producers().iter().collect();
        producers.sort_unstable_by_key(|(id, _)| *id);
        #[cfg(feature = "planted-bugs")]
        producers.retain(|_| !quorate_planted_bugs::PlantedBug::DedupLostInSnapshot.is_planted());
        buffer.reserve(20 + producers.len() * (PRODUCER_SIZE + BATCHES_IN_FLIGHT_MAX * WRITTEN_SIZE));
        buffer.put_u64_le(self.end_offset());
        buffer.put_u64_le(self.log_start_offset());
        buffer.put_u32_le(producers.len() as u32);
        for (id, producer) in producers {
            buffer.put_i64_le(id);
            buffer.put_i16_le(producer.epoch);
            buffer.put_i64_le(producer.last_time_ms);
            let flag = if producer.is_of_kafka { OF_KAFKA } else { 0 };
            let has_closed = if producer.closed > 0 { HAS_CLOSED } else { 0 };
            buffer.put_u8(producer.written().count() as u8 | flag | has_closed);
            if producer.closed > 0 {
                buffer.put_u64_le(producer.closed);
            }
            for written in producer.written() {
                buffer.put_i32_le(written.first_sequence);
                buffer.put_i32_le(written.last_sequence);
                buffer.put_u64_le(written.base_offset);
                buffer.put_u64_le(written.index);
            }
        }
        let is_compacted = self.compaction().is_used();
        let has_chain = self.has_chain() || self.is_mirrored();
        let has_transactions = self.has_transactions() || has_chain;
        if !self.keys().is_empty() || is_compacted || has_transactions {
            encode_keys(self.keys(), buffer);
        }
        if is_compacted || has_transactions {
            put_part(if is_compacted { self.compaction().encode() } else { Bytes::new() }, buffer);
        }
        if has_transactions {
            let transactions = self.transactions().clone();
            #[cfg(feature = "planted-bugs")]
            let transactions = transactions.into_planted();
            put_part(entries::encode(&*transactions), buffer);
        }
        if has_chain {
            put_part(entries::encode(self.chain()), buffer);
        }
        if self.is_mirrored() {
            buffer.put_u64_le(self.mirrored().end_offset);
            buffer.put_i32_le(self.mirrored().source_epoch);
        }
    }

    /// Decodes a state from the front of `bytes`, given the state kind of its checkpoint.
    pub fn decode(bytes: &mut Bytes, kind: u8) -> Result<Self, DecodeError> {
        let has_keys = kind == 3;
        let is_compacted = kind == 4;
        let has_transactions = kind >= 5;
        need(bytes, 20)?;
        let end_offset = bytes.get_u64_le();
        let log_start_offset = bytes.get_u64_le();
        let count = bytes.get_u32_le() as usize;
        if log_start_offset > end_offset {
            return Err(DecodeError::Malformed("log start offset"));
        }
        if count > PRODUCERS_PER_PARTITION_MAX {
            return Err(DecodeError::Malformed("producer table"));
        }
        let mut producers = ProducerTable::default();
        let mut last = None;
        for _ in 0..count {
            need(bytes, PRODUCER_SIZE)?;
            let id = bytes.get_i64_le();
            let epoch = bytes.get_i16_le();
            let time_ms = bytes.get_i64_le();
            let batches = bytes.get_u8();
            let has_closed = if has_transactions { batches & HAS_CLOSED } else { 0 };
            need(bytes, if has_closed != 0 { 8 } else { 0 })?;
            let closed = if has_closed != 0 { bytes.get_u64_le() } else { 0 };
            let is_of_kafka = batches & OF_KAFKA != 0;
            let batches = usize::from(batches & !OF_KAFKA & !has_closed);
            if batches > BATCHES_IN_FLIGHT_MAX || last.replace(id) >= Some(id) {
                return Err(DecodeError::Malformed("producer"));
            }
            need(bytes, batches * WRITTEN_SIZE)?;
            let written = |_| Written {
                first_sequence: bytes.get_i32_le(),
                last_sequence: bytes.get_i32_le(),
                base_offset: bytes.get_u64_le(),
                index: bytes.get_u64_le(),
            };
            let remember = |producer: ProducerEntry, written| producer.with(written, time_ms);
            let mut producer = (0..batches).map(written).fold(ProducerEntry::new(epoch, is_of_kafka), remember);
            producer.closed = closed;
            producers.set(id, Some(producer));
        }
        let keys = if has_keys || is_compacted || has_transactions {
            decode_keys(bytes, end_offset)?
        } else {
            KeyTable::default()
        };
        if has_keys && keys.is_empty() {
            return Err(DecodeError::Malformed("number of idempotency keys"));
        }
        let mut state = Self::new(end_offset, log_start_offset, producers, keys);
        let compaction = if is_compacted || has_transactions { get_part(bytes)? } else { Bytes::new() };
        if is_compacted || !compaction.is_empty() {
            state = state.with_compaction(Compaction::decode(&compaction)?);
        }
        if has_transactions {
            state = state.with_transactions(entries::decode(&get_part(bytes)?, "transactions")?);
        }
        if kind >= 6 {
            state = state.with_chain(entries::decode(&get_part(bytes)?, "archived chunks")?);
        }
        if kind == 7 {
            need(bytes, 12)?;
            let mirrored = Mirrored { end_offset: bytes.get_u64_le(), source_epoch: bytes.get_i32_le() };
            if !(1..=end_offset).contains(&mirrored.end_offset) {
                return Err(DecodeError::Malformed("end of the mirrored offsets"));
            }
            state = state.with_mirrored(mirrored);
        }
        Ok(state)
    }
}

fn put_part(part: Bytes, buffer: &mut BytesMut) {
    buffer.put_u32_le(part.len() as u32);
    buffer.put(part);
}

fn get_part(bytes: &mut Bytes) -> Result<Bytes, DecodeError> {
    need(bytes, 4)?;
    let size = bytes.get_u32_le() as usize;
    need(bytes, size)?;
    Ok(bytes.split_to(size))
}

fn encode_keys(keys: &KeyTable, buffer: &mut BytesMut) {
    buffer.reserve(4 + keys.iter().len() * KEY_SIZE);
    buffer.put_u32_le(keys.iter().len() as u32);
    for KeyedBatch { key, records: (epoch, sequence), base_offset } in keys.iter() {
        buffer.put_i64_le(*key);
        buffer.put_i16_le(*epoch);
        buffer.put_i32_le(*sequence);
        buffer.put_u64_le(*base_offset);
    }
}

fn decode_keys(bytes: &mut Bytes, end_offset: u64) -> Result<KeyTable, DecodeError> {
    need(bytes, 4)?;
    let count = bytes.get_u32_le() as usize;
    if count > KEYS_PER_PARTITION_MAX {
        return Err(DecodeError::Malformed("number of idempotency keys"));
    }
    need(bytes, count * KEY_SIZE)?;
    let mut keys = KeyTable::default();
    let mut next_offset = 0;
    for _ in 0..count {
        let key = bytes.get_i64_le();
        let epoch = bytes.get_i16_le();
        let sequence = bytes.get_i32_le();
        let base_offset = bytes.get_u64_le();
        if !(next_offset..end_offset).contains(&base_offset) || keys.get(key).is_some() {
            return Err(DecodeError::Malformed("idempotency key"));
        }
        next_offset = base_offset + 1;
        keys.remember(KeyedBatch { key, records: (epoch, sequence), base_offset });
    }
    Ok(keys)
}
