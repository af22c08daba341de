//! Reads the logs of stopped nodes from their files, without changing them.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
};

use quorate::{ReplicaId, TopicInfo};
use quorate_log_engine::{FrameKind, InspectOptions, InspectedFrame, Vfs, inspect};

use super::{cluster::ChaosCluster, workload::FILES};
use crate::history::{Call, FNV_OFFSET, LogEntry, Outcome, PartitionKey, Recorder, ReplicaLog, fnv1a};

/// Adds the logs of all replicas of a topic to the history. Returns how many are unreadable. Only logs that were
/// damaged on purpose may be: a node finds damage when it reads the place, or when it checks the sealed segment.
pub(super) fn read(
    cluster: &ChaosCluster,
    topic: u32,
    info: &TopicInfo,
    damaged: &BTreeSet<(u64, ReplicaId)>,
    recorder: &Recorder,
) -> usize {
    let mut unreadable = 0;
    for partition in &info.partitions {
        for replica in &partition.replicas {
            let invoked_ns = recorder.now_ns();
            let node = replica.node.0;
            let outcome = match cluster.nodes.get(node as usize - 1) {
                Some(of) => {
                    let directory = log_directory(&of.data_dir, replica.id);
                    match read_log(&*of.files(), &directory) {
                        Ok(log) => Outcome::Ok(log),
                        Err(why) if damaged.contains(&(node, replica.id)) => {
                            unreadable += 1;
                            Outcome::Info(why)
                        }
                        Err(why) => Outcome::Fail(why),
                    }
                }
                None => Outcome::Fail(format!("there is no node {node}")),
            };
            let key = PartitionKey { topic, index: partition.index };
            recorder.record(FILES, key, invoked_ns, Call::Replica { node, outcome });
        }
    }
    unreadable
}

/// The directory of a replica's log on a node with this data directory.
#[must_use]
pub fn log_directory(data_dir: &Path, replica: ReplicaId) -> PathBuf {
    data_dir.join("replicas").join(format!("replica-{}", replica.0))
}

/// The segment files of a log, in order.
///
/// # Errors
/// If the directory cannot be listed.
pub fn segment_files(vfs: &dyn Vfs, directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths: Vec<PathBuf> = vfs.list(directory)?.iter().map(|name| directory.join(name)).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    paths.sort();
    Ok(paths)
}

/// Returns the number of the segment in this file.
pub(super) fn segment_number(file: &Path) -> Option<u64> {
    file.file_stem()?.to_str()?.parse().ok()
}

/// The entries of a log. Verifies all checksums, also those of the records.
pub(in crate::chaos) fn read_log(vfs: &dyn Vfs, directory: &Path) -> Result<ReplicaLog, String> {
    let mut entries = BTreeMap::new();
    let inspected = inspect(vfs, directory, InspectOptions { verify: true }, &mut |frame| {
        if frame.on_chain && !matches!(frame.header.kind, FrameKind::Vote | FrameKind::Start) {
            entries.insert(frame.header.index, entry(frame));
        }
        Ok(())
    });
    let inspected = inspected.map_err(|error| format!("{}: {error}", directory.display()))?;
    if !inspected.is_sound() {
        let damage = &inspected.damage;
        let next_open = &inspected.next_open;
        return Err(format!("{} is damaged: {damage:?}, {next_open:?}", directory.display()));
    }
    Ok(entries.into_values().collect())
}

/// The entry without positions and durable marks, which differ between nodes.
fn entry(frame: &InspectedFrame) -> LogEntry {
    let header = &frame.header;
    let common = format!(
        "{:?} {} {} {} {:?} {:?}",
        header.kind,
        header.rejected,
        header.payload_checksum,
        header.leader_time_ms,
        header.expected_end_offset,
        frame.batch
    );
    LogEntry {
        index: header.index,
        term: header.term,
        end_offset: frame.offsets.end,
        hash: fnv1a(FNV_OFFSET, common.as_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_is_not_there_is_no_empty_log() {
        assert!(read_log(&quorate_log_engine::RealVfs, Path::new("/nowhere")).is_err());
    }
}
