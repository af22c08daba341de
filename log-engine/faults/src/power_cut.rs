//! The effect of a power cut on unsynced changes.

use crate::random::SplitMix64;

/// The unit, in bytes, that a disk writes completely or not at all. Sectors are counted from the start of each file.
pub const SECTOR_BYTES: u64 = 512;

/// What a power cut does to unsynced changes. Synced data and names always survive.
///
/// The seeded modes decide separately for each file's data and each directory's names. So a file's data may survive
/// without its name, or a later write without an earlier one to another file. The same seed has the same effect on the
/// same disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PowerCut {
    /// All unsynced changes are lost.
    LoseAll,
    /// For each file and each directory, the first few changes survive: any number from none to all. The first write
    /// that does not survive completely may be torn at a sector boundary.
    KeepPrefix(u64),
    /// Each sector written, and each truncation, creation, removal and rename, survives or not, as disks reorder
    /// writes. If a write made the file longer, the new length may survive without the bytes, which then are zeros.
    KeepSome(u64),
    /// All unsynced changes survive, as if they had just been written back.
    KeepAll,
    /// All unsynced changes survive, except the last sector of each file's last change, if that is a write.
    TearLast,
    /// One of the other modes for the whole disk, or a different one for each file and each directory.
    Any(u64),
}

/// What a power cut does to one file or one directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    LoseAll,
    KeepPrefix,
    KeepSome,
    KeepAll,
    TearLast,
}

const MODES: [Mode; 5] = [Mode::LoseAll, Mode::KeepPrefix, Mode::KeepSome, Mode::KeepAll, Mode::TearLast];

/// The choices of [`PowerCut::Any`]: one mode for the whole disk, or `None` for a different one each. The modes with
/// only one outcome are rare, so that fewer cases repeat.
const ANY: [Option<Mode>; 10] = [
    Some(Mode::LoseAll),
    Some(Mode::KeepAll),
    Some(Mode::TearLast),
    Some(Mode::KeepPrefix),
    Some(Mode::KeepPrefix),
    Some(Mode::KeepSome),
    Some(Mode::KeepSome),
    Some(Mode::KeepSome),
    None,
    None,
];

/// The chance that a change survives [`Mode::KeepSome`], in eighths. Rare losses and rare survivals reveal different
/// faults.
const SURVIVAL_EIGHTHS: [u64; 3] = [1, 4, 7];

/// How a power cut treats one file or one directory.
#[derive(Clone, Debug)]
pub(crate) struct Fate {
    pub(crate) mode: Mode,
    random: SplitMix64,
    survival_eighths: u64,
}

impl PowerCut {
    /// How this power cut treats the file or directory with this number.
    pub(crate) fn fate(self, number: u64) -> Fate {
        let (mode, seed) = match self {
            Self::LoseAll => (Some(Mode::LoseAll), 0),
            Self::KeepAll => (Some(Mode::KeepAll), 0),
            Self::TearLast => (Some(Mode::TearLast), 0),
            Self::KeepPrefix(seed) => (Some(Mode::KeepPrefix), seed),
            Self::KeepSome(seed) => (Some(Mode::KeepSome), seed),
            Self::Any(seed) => (ANY[SplitMix64::new(seed).below(ANY.len() as u64) as usize], seed),
        };
        let mut random = SplitMix64::stream(seed, number);
        let mode = mode.unwrap_or_else(|| MODES[random.below(MODES.len() as u64) as usize]);
        let survival_eighths = SURVIVAL_EIGHTHS[random.below(SURVIVAL_EIGHTHS.len() as u64) as usize];
        Fate { mode, random, survival_eighths }
    }
}

impl Fate {
    /// Returns true if one change survives [`Mode::KeepSome`].
    pub(crate) fn survives(&mut self) -> bool {
        self.random.chance(self.survival_eighths, 8)
    }

    /// How many of `count` survive [`Mode::KeepPrefix`].
    pub(crate) fn prefix(&mut self, count: usize) -> usize {
        self.random.below(count as u64 + 1) as usize
    }
}
