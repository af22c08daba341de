//! An index file: an immutable file with the rows of a range of offsets, sorted by key hash and then by offset.
//!
//! ```text
//! block    4,092 bytes of content, and their CRC-32C
//! header   block 0: "QRTK" and version u32 (1), secret 16 bytes, partition count u32, row count u64, and the offset of
//!          a misplaced record u64 (all ones: there is none)
//! rows     all other blocks: up to 204 rows of hash 3 × u32, and offset × 2 + is_transactional u64
//! ```
//! Integers are little-endian. A checksum also covers the secret, the replica, the offsets and the number of the block,
//! so a block in the wrong place or of an earlier index counts as damage. A damaged file is discarded, and rebuilt. One
//! of another version is kept, and the index does not open.

use std::{
    io::{self, IoSlice},
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::{Buf, BufMut};
use quorate_cluster_config::ReplicaId;
use quorate_log_engine::VfsFile;
use quorate_record::{crc32c, crc32c_append};
use siphasher::sip128::SipHasher13;

use crate::KeyIndexes;

pub(crate) const BLOCK_BYTES: usize = 4_096;
const CONTENT_BYTES: usize = BLOCK_BYTES - size_of::<u32>();
const ROW_BYTES: usize = 20;
const ROWS_PER_BLOCK: u64 = (CONTENT_BYTES / ROW_BYTES) as u64;
const MAGIC: [u8; 8] = *b"QRTK\x01\0\0\0";
/// The size of one write.
const WRITE_BYTES: usize = 64 * BLOCK_BYTES;
/// The number of steps for which a search relies on the even spread of hashes. Keys with many records defeat that.
const INTERPOLATIONS_MAX: u32 = 4;

/// 96 bits of a keyed hash. Two of a billion keys in a partition collide with a probability below 10⁻¹¹.
pub type KeyHash = [u32; 3];

/// A record in the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row {
    /// The hash of its key.
    pub hash: KeyHash,
    /// Its offset.
    pub offset: u64,
    /// If true, only the log knows whether the record is visible.
    pub is_transactional: bool,
}

impl Row {
    /// The least row of a key at an offset.
    pub(crate) fn at(hash: KeyHash, offset: u64) -> Self {
        Self { hash, offset, is_transactional: false }
    }
}

/// The properties that all files of one index share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Owner {
    /// An unsafe recovery, which may reuse offsets, gives a replica a new id.
    pub(crate) replica: ReplicaId,
    /// The partition count of the topic, against which keys were checked.
    pub partitions: u32,
    /// The key of the hash, so that no producer can craft a collision.
    pub(crate) secret: [u8; 16],
}

impl Owner {
    /// Hashes a key.
    pub fn hash(&self, key: &[u8]) -> KeyHash {
        let hash = SipHasher13::new_with_key(&self.secret).hash(key);
        [(hash.h1 >> 32) as u32, hash.h1 as u32, hash.h2 as u32]
    }

    pub(crate) fn checksum(&self, offsets: &Range<u64>, number: u64, content: &[u8]) -> [u8; 4] {
        let place = [self.replica.0, offsets.start, offsets.end, number].map(u64::to_le_bytes);
        crc32c_append(crc32c_append(crc32c(&self.secret), place.as_flattened()), content).to_le_bytes()
    }
}

/// The description of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexFile {
    /// The offsets that it covers.
    pub offsets: Range<u64>,
    /// The number of its rows.
    pub rows: u64,
    /// The last record whose key belongs to another partition.
    pub(crate) misplaced: Option<u64>,
}

impl IndexFile {
    /// Reads the header of a file.
    pub(crate) fn open(shared: &KeyIndexes, replica: ReplicaId, offsets: Range<u64>) -> io::Result<(Owner, Self)> {
        let file = shared.vfs.open_read_only(&shared.path(replica, &offsets))?;
        let mut block = [0; BLOCK_BYTES];
        read_block(&*file, 0, &mut block)?;
        let mut header = &block[MAGIC.len()..];
        let mut secret = [0; 16];
        header.copy_to_slice(&mut secret);
        let owner = Owner { replica, secret, partitions: header.get_u32_le() };
        let rows = header.get_u64_le();
        let misplaced = Some(header.get_u64_le()).filter(|offset| *offset != u64::MAX);
        verify(&owner, &offsets, 0, &block)?;
        if !block.starts_with(&MAGIC) {
            let path = shared.path(replica, &offsets);
            let version = (&block[4..]).get_u32_le();
            let advice = "use the build that wrote it, or delete the file to have it rebuilt";
            let message = format!("{}: format {version} is not supported; {advice}", path.display());
            return Err(io::Error::new(io::ErrorKind::Unsupported, message));
        }
        let index_file = Self { offsets, rows, misplaced };
        if file.size()? != index_file.file_bytes() {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "wrong size"));
        }
        Ok((owner, index_file))
    }

    /// Its size on disk.
    pub fn file_bytes(&self) -> u64 {
        (1 + self.rows.div_ceil(ROWS_PER_BLOCK)) * BLOCK_BYTES as u64
    }
}

fn read_block(file: &dyn VfsFile, number: u64, block: &mut [u8; BLOCK_BYTES]) -> io::Result<()> {
    let mut done = 0;
    while done < BLOCK_BYTES {
        match file.read_at(&mut block[done..], number * BLOCK_BYTES as u64 + done as u64)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            count => done += count,
        }
    }
    Ok(())
}

fn verify(owner: &Owner, offsets: &Range<u64>, number: u64, block: &[u8; BLOCK_BYTES]) -> io::Result<()> {
    let (content, checksum) = block.split_at(CONTENT_BYTES);
    if owner.checksum(offsets, number, content) == checksum {
        return Ok(());
    }
    let message = format!("block {number} of the file for offsets {offsets:?} has a wrong checksum");
    Err(io::Error::new(io::ErrorKind::InvalidData, message))
}

/// An open file, with the block that was read last.
pub(crate) struct FileReader<'a> {
    file: Arc<dyn VfsFile>,
    owner: &'a Owner,
    index_file: &'a IndexFile,
    /// The number of `block`; 0 if it is not valid.
    number: u64,
    block: [u8; BLOCK_BYTES],
}

impl<'a> FileReader<'a> {
    pub(crate) fn new(shared: &KeyIndexes, owner: &'a Owner, index_file: &'a IndexFile) -> io::Result<Self> {
        let file = shared.vfs.open_read_only(&shared.path(owner.replica, &index_file.offsets))?;
        Ok(Self { file, owner, index_file, number: 0, block: [0; BLOCK_BYTES] })
    }

    /// Returns the row at a position, or `None` beyond the last one.
    pub(crate) fn row(&mut self, position: u64) -> io::Result<Option<Row>> {
        if position >= self.index_file.rows {
            return Ok(None);
        }
        let number = 1 + position / ROWS_PER_BLOCK;
        if self.number != number {
            self.number = 0;
            read_block(&*self.file, number, &mut self.block)?;
            verify(self.owner, &self.index_file.offsets, number, &self.block)?;
            self.number = number;
        }
        let mut bytes = &self.block[(position % ROWS_PER_BLOCK) as usize * ROW_BYTES..];
        let hash = [(); 3].map(|()| bytes.get_u32_le());
        let tagged = bytes.get_u64_le();
        Ok(Some(Row { hash, offset: tagged >> 1, is_transactional: tagged & 1 == 1 }))
    }

    /// Returns the position of the first row that is not less than `wanted`. Usually this reads two or three blocks.
    pub(crate) fn position_of(&mut self, wanted: &Row) -> io::Result<u64> {
        let mut positions = 0..self.index_file.rows;
        let mut hashes = 0..1_u64 << 32;
        let mut steps = 0;
        while !positions.is_empty() {
            let count = positions.end - positions.start;
            let guess = match steps < INTERPOLATIONS_MAX {
                true => {
                    let part = u128::from(u64::from(wanted.hash[0]) - hashes.start);
                    (u128::from(count) * part / u128::from(hashes.end - hashes.start)) as u64
                }
                false => count / 2,
            };
            steps += 1;
            // Narrow the search with all rows of the block.
            let first = (positions.start + guess) / ROWS_PER_BLOCK * ROWS_PER_BLOCK;
            let mut block = first.max(positions.start)..(first + ROWS_PER_BLOCK).min(positions.end);
            while !block.is_empty() {
                let middle = block.start.midpoint(block.end);
                match self.row(middle)?.unwrap_or(*wanted) {
                    row if row < *wanted => {
                        block.start = middle + 1;
                        positions.start = middle + 1;
                        hashes.start = row.hash[0].into();
                    }
                    row => {
                        block.end = middle;
                        positions.end = middle;
                        hashes.end = u64::from(row.hash[0]) + 1;
                    }
                }
            }
        }
        Ok(positions.start)
    }
}

/// A file that is being written under a temporary name. Dropping it deletes that file.
pub(crate) struct FileWriter<'a> {
    shared: &'a KeyIndexes,
    owner: &'a Owner,
    path: PathBuf,
    file: Arc<dyn VfsFile>,
    index_file: IndexFile,
    buffer: Vec<u8>,
    /// The number of the block at the start of the buffer.
    number: u64,
}

impl<'a> FileWriter<'a> {
    pub(crate) fn new(shared: &'a KeyIndexes, owner: &'a Owner, offsets: Range<u64>) -> io::Result<Self> {
        if !shared.vfs.directory_exists(&shared.directory) {
            shared.vfs.create_directory(&shared.directory)?;
        }
        let path = shared.temporary_path(owner.replica);
        let file = shared.vfs.create(&path)?;
        let index_file = IndexFile { offsets, rows: 0, misplaced: None };
        Ok(Self { shared, owner, path, file, index_file, buffer: Vec::new(), number: 1 })
    }

    /// Adds a row, which must be greater than the last one.
    pub(crate) fn push(&mut self, row: &Row) -> io::Result<()> {
        row.hash.iter().for_each(|part| self.buffer.put_u32_le(*part));
        self.buffer.put_u64_le(row.offset << 1 | u64::from(row.is_transactional));
        self.index_file.rows += 1;
        if self.index_file.rows.is_multiple_of(ROWS_PER_BLOCK) {
            self.end_block();
        }
        if self.buffer.len() == WRITE_BYTES { self.write() } else { Ok(()) }
    }

    fn end_block(&mut self) {
        let before = self.buffer.len() / BLOCK_BYTES;
        self.buffer.resize(before * BLOCK_BYTES + CONTENT_BYTES, 0);
        let content = &self.buffer[before * BLOCK_BYTES..];
        let checksum = self.owner.checksum(&self.index_file.offsets, self.number + before as u64, content);
        self.buffer.extend(checksum);
    }

    fn write(&mut self) -> io::Result<()> {
        if !self.buffer.is_empty() {
            self.file.write_all_at(&[IoSlice::new(&self.buffer)], self.number * BLOCK_BYTES as u64)?;
        }
        self.number += (self.buffer.len() / BLOCK_BYTES) as u64;
        self.buffer.clear();
        Ok(())
    }

    /// Writes the header and syncs the file. Returns the file, and the path from which it must be renamed.
    pub(crate) fn finish(&mut self, misplaced: Option<u64>) -> io::Result<(IndexFile, &Path)> {
        if !self.index_file.rows.is_multiple_of(ROWS_PER_BLOCK) {
            self.end_block();
        }
        self.write()?;
        self.number = 0;
        self.buffer.extend(MAGIC.iter().chain(&self.owner.secret));
        self.buffer.put_u32_le(self.owner.partitions);
        self.buffer.put_u64_le(self.index_file.rows);
        self.buffer.put_u64_le(misplaced.unwrap_or(u64::MAX));
        self.end_block();
        self.write()?;
        self.file.sync_data()?;
        Ok((IndexFile { misplaced, ..self.index_file.clone() }, &self.path))
    }
}

impl Drop for FileWriter<'_> {
    fn drop(&mut self) {
        // This fails if the file was renamed.
        drop(self.shared.vfs.remove_file(&self.path));
    }
}
