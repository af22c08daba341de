//! Files of another version are rejected with an error that says so, however short they are, and stay unchanged.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use quorate_faulty_vfs::Disk;
use quorate_log_engine::{
    Checkpoint, CheckpointError, FRAME_HEADER_SIZE, Frame, FrameError, FrameHeader, IndexFile, IndexFileError,
    InspectOptions, Log, OpenError, Opened, SEGMENT_HEADER_SIZE, SegmentHeader, SegmentHeaderError, inspect,
};

use crate::fixture::{self, Entries, engine, options};

const OTHERS: [u8; 2] = [0, 2];

/// The first file with this extension in the fixture.
fn first(extension: &str) -> Vec<u8> {
    let (_, bytes) = fixture::files().into_iter().find(|(name, _)| name.ends_with(extension)).unwrap();
    bytes
}

#[test]
fn other_versions_of_a_segment_are_refused_by_their_number() {
    for format in OTHERS {
        let mut bytes = first(".log");
        bytes[4] = format;
        assert!(matches!(SegmentHeader::decode(&bytes), Err(SegmentHeaderError::Damaged(_))), "the checksum is of 1");
        set_version(&mut bytes[..SEGMENT_HEADER_SIZE], format);
        for size in [5, 64, bytes.len()] {
            assert_eq!(SegmentHeader::decode(&bytes[..size]), Err(SegmentHeaderError::Format(format)));
        }
    }
}

#[test]
fn other_versions_of_a_frame_are_refused_by_their_number() {
    for format in OTHERS {
        let mut bytes = first(".log")[128..].to_vec();
        bytes[2] = format;
        assert_eq!(FrameHeader::decode(&bytes, 0, 1 << 20), Err(FrameError::Format(format)));
        assert_eq!(Frame::decode_from_wire(&mut Bytes::from(bytes), 1 << 20), Err(FrameError::Format(format)));
    }
}

#[test]
fn other_versions_of_an_index_are_refused_by_their_number() {
    for format in OTHERS {
        let mut bytes = first(".index");
        bytes[4] = format;
        for size in [5, bytes.len()] {
            assert_eq!(IndexFile::decode(&bytes[..size]), Err(IndexFileError::Format(format)));
        }
    }
}

#[test]
fn other_versions_of_a_checkpoint_are_refused_by_their_number() {
    for format in OTHERS {
        let mut bytes = first(".checkpoint");
        bytes[4] = format;
        for size in [5, bytes.len()] {
            let bytes = Bytes::copy_from_slice(&bytes[..size]);
            assert_eq!(Checkpoint::decode(&bytes), Err(CheckpointError::Format(format)));
        }
    }
}

#[test]
fn a_log_with_a_segment_of_another_version_is_refused_and_left_alone() {
    for format in OTHERS {
        let mut files = fixture::files();
        let newest = files.iter_mut().rfind(|(name, _)| name.ends_with(".log")).unwrap();
        set_version(&mut newest.1[..SEGMENT_HEADER_SIZE], format);
        let expected_path = Path::new("/log").join(&newest.0);
        let contents: Vec<(PathBuf, Vec<u8>)> =
            files.into_iter().map(|(name, bytes)| (Path::new("/log").join(name), bytes)).collect();
        let disk = Disk::of(&contents);
        let before = disk.contents();
        let refused = Log::open(&engine(), disk.vfs(), Path::new("/log"), &options(2_048), &mut Entries::default());
        match refused {
            Err(OpenError::Format { path, found, supported: 1 }) => {
                assert_eq!((path, found), (expected_path, format));
            }
            other => panic!("{other:?}"),
        }
        assert_eq!(disk.contents(), before);
    }
}

/// Returns a disk with the fixture, in which the files with this suffix are changed.
fn changed(suffix: &str, change: impl Fn(&mut [u8])) -> Disk {
    let mut files = fixture::files();
    files.iter_mut().filter(|(name, _)| name.ends_with(suffix)).for_each(|(_, bytes)| change(bytes));
    Disk::of(&Vec::from_iter(files.into_iter().map(|(name, bytes)| (Path::new("/log").join(name), bytes))))
}

/// Sets the version of a segment header, a checkpoint or an index, with a valid checksum.
fn set_version(bytes: &mut [u8], format: u8) {
    let (content, checksum) = bytes.split_last_chunk_mut().unwrap();
    content[4] = format;
    *checksum = crc32c::crc32c(content).to_le_bytes();
}

fn open(disk: &Disk) -> Result<Opened, OpenError> {
    Log::open(&engine(), disk.vfs(), Path::new("/log"), &options(2_048), &mut Entries::default())
}

#[track_caller]
fn assert_unsupported(disk: &Disk, expected: &str) {
    let before = disk.contents();
    let error = open(disk).unwrap_err();
    assert!(matches!(error, OpenError::Format { .. }) && error.to_string().contains(expected), "{error}");
    assert!(disk.contents() == before);
}

#[test]
fn a_newer_checkpoint_is_not_taken_for_a_damaged_one() {
    assert_unsupported(
        &changed(".checkpoint", |bytes| set_version(bytes, 2)),
        ".checkpoint: disk format 2 is not supported",
    );
    assert!(open(&changed("5.checkpoint", |bytes| bytes[4] = 2)).is_ok(), "a damaged one is ignored");
}

#[test]
fn a_synced_entry_of_a_newer_kind_is_not_taken_for_damage() {
    for segment in ["4.log", "5.log"] {
        let disk = changed(segment, |bytes| {
            let salt = SegmentHeader::decode(bytes).unwrap().1;
            let (head, checksum) = bytes[SEGMENT_HEADER_SIZE..][..FRAME_HEADER_SIZE].split_last_chunk_mut().unwrap();
            head[3] = 99;
            *checksum = crc32c::crc32c_append(salt, head).to_le_bytes();
        });
        assert_unsupported(&disk, "an entry is of a kind that this build does not support");
    }
}

#[test]
fn a_newer_index_is_neither_used_nor_overwritten() {
    let disk = changed(".index", |bytes| set_version(bytes, 2));
    let intact = changed("", |_| {});
    let before = disk.contents();
    let read = |disk: &Disk| fixture::opened(disk.vfs(), Path::new("/log"));
    assert_eq!(read(&disk), read(&intact));
    assert!(disk.contents() == before);
}

#[test]
fn an_inspection_does_not_report_a_newer_file_as_damage() {
    for suffix in [".index", ".checkpoint"] {
        let vfs = changed(suffix, |bytes| set_version(bytes, 2)).vfs();
        let error = inspect(&*vfs, Path::new("/log"), InspectOptions::default(), &mut |_| Ok(())).unwrap_err();
        assert!(error.to_string().contains(&format!("{suffix}: disk format 2 is not supported")), "{error}");
    }
}

#[test]
fn damage_around_the_version_of_a_segment_is_not_another_version() {
    let mut bytes = first(".log");
    bytes[4..8].fill(0xff);
    assert!(matches!(SegmentHeader::decode(&bytes), Err(SegmentHeaderError::Damaged(_))));
}
