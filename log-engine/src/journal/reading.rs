//! Reads a journal file and finds the rounds that must be replayed at startup.

use std::{collections::BTreeMap, io, path::PathBuf, sync::Arc, thread, time::Duration};

use quorate_record::crc32c;

use super::{
    at,
    format::{HEAD_SIZE, PAGE, ROUND_HEAD_SIZE, RoundHead, decode_file_head},
    unusable,
};
use crate::{FailureKind, Vfs, VfsFile, vfs::read_exact_at};

/// The number of read attempts and the pause between them. A disk may fail briefly while the machine boots.
const TRIES: u32 = 5;
const PAUSE: Duration = Duration::from_millis(50);
/// The maximum number of unreadable pages. More indicate that the whole disk is failing, and a later startup may be
/// able to read everything.
const UNREADABLE_MAX: usize = 4;

/// An open journal file.
pub(super) struct JournalFile {
    path: PathBuf,
    file: Arc<dyn VfsFile>,
    /// The advice to report if the file is damaged.
    advice: &'static str,
}

/// An intact round.
pub(super) struct Round {
    /// The position of its first piece.
    pub(super) body: u64,
    pub(super) bytes: u32,
    needed_from: u64,
}

impl JournalFile {
    /// Returns `None` if there is no such file.
    pub(super) fn open(vfs: &dyn Vfs, path: PathBuf, advice: &'static str) -> io::Result<Option<Self>> {
        match vfs.open_read_only(&path) {
            Ok(file) => Ok(Some(Self { path, file, advice })),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(at(&path)(error)),
        }
    }

    pub(super) fn damaged(&self, reason: &str) -> io::Error {
        unusable(&self.path, &FailureKind::Corrupt.with(reason), self.advice)
    }

    /// Reads this many bytes, retrying on errors.
    pub(super) fn read(&self, position: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let mut buffer = vec![0; bytes];
        for _ in 1..TRIES {
            if read_exact_at(&*self.file, &mut buffer, position).is_ok() {
                return Ok(buffer);
            }
            thread::sleep(PAUSE);
        }
        match read_exact_at(&*self.file, &mut buffer, position) {
            Ok(()) => Ok(buffer),
            Err(error) => {
                let text = format!("{}: {error}; restart the node once the file is readable", self.path.display());
                Err(io::Error::new(error.kind(), text))
            }
        }
    }

    /// The rounds that may be needed.
    pub(super) fn needed_rounds(&self) -> io::Result<Vec<Round>> {
        let size = self.file.size().map_err(at(&self.path))?;
        if size < PAGE {
            return Err(self.damaged("it is truncated"));
        }
        let salt = decode_file_head(&self.read(0, HEAD_SIZE)?)
            .map_err(|failure| unusable(&self.path, &failure, self.advice))?;
        let mut rounds = BTreeMap::new();
        let mut unreadable = Vec::new();
        let mut position = PAGE;
        while position + ROUND_HEAD_SIZE as u64 <= size {
            let found = self.sound_round(position, size, salt).unwrap_or_else(|error| {
                unreadable.push(error);
                None
            });
            if unreadable.len() > UNREADABLE_MAX {
                return Err(unreadable.swap_remove(0));
            }
            let Some(head) = found else {
                position += PAGE;
                continue;
            };
            let body = position + ROUND_HEAD_SIZE as u64;
            rounds.insert(head.number, Round { body, bytes: head.bytes, needed_from: head.needed_from });
            position += head.size();
        }
        let unreadable = unreadable.into_iter().next();
        let newest = rounds.last_key_value().map(|(number, round)| (*number, round.needed_from));
        if let Some((newest, needed_from)) = newest
            && let Some(missing) = (needed_from..=newest).find(|number| !rounds.contains_key(number))
        {
            // A round is written only after the one before it was synced. So only the newest one can be torn.
            let reason = format!("round {missing} of {newest} was on stable storage and is damaged");
            return Err(unreadable.unwrap_or_else(|| self.damaged(&reason)));
        }
        if let Some(error) = unreadable {
            // A write may have failed there. In that case the rounds end before it, and nothing is missing.
            tracing::error!(%error, "part of the journal is unreadable; if it held the newest round, some logs lack \
                 their last acknowledged entries");
        }
        Ok(newest.map_or_else(Vec::new, |(_, needed_from)| rounds.split_off(&needed_from).into_values().collect()))
    }

    /// The head of the round that begins here, if the whole round is intact.
    fn sound_round(&self, position: u64, size: u64, salt: u64) -> io::Result<Option<RoundHead>> {
        let body = position + ROUND_HEAD_SIZE as u64;
        let head = RoundHead::decode(&self.read(position, ROUND_HEAD_SIZE)?, salt);
        let Some(head) = head.filter(|head| body + u64::from(head.bytes) <= size) else { return Ok(None) };
        let bytes = self.read(body, head.bytes as usize)?;
        Ok((crc32c(&bytes) == head.checksum).then_some(head))
    }
}
