//! The checks of the compacted topic after all faults and writes: the last passes, erasure, and the final scans.

use std::{fs, io, os::unix::fs::FileTypeExt, path::Path, time::Duration};

use quorate::{CompactionJob, OffsetQuery, ServeFrom, TopicInfo};
use quorate_log_engine::Vfs;
use tokio::time::{Instant, sleep, sleep_until};

use super::{Compacted, key_of, scans::Source, table};
use crate::{
    chaos::{cluster::ChaosCluster, workload::FILES},
    harness::eventually,
    history::{Call, Keyed, KeyedCall, Outcome},
};

/// The time after which a record is certainly older than `min.compaction.lag.ms`, in addition to that.
const LAG_MARGIN: Duration = Duration::from_millis(500);
/// A part of the log line that names the directory of a damaged replica after it was replaced.
const SET_ASIDE: &str = "a replica was set aside";
const SET_ASIDE_INTERVAL: Duration = Duration::from_secs(5);

impl Compacted {
    /// Forces a pass, and then searches the files of all running nodes for values. The writer must have stopped.
    pub(in crate::chaos) async fn erase(&mut self, cluster: &ChaosCluster) {
        let recorder = &self.sdk.process.recorder;
        let invoked_ns = self.sdk.process.recorder.now_ns();
        let passes = tokio::select! {
            passes = self.wait_for_passes() => passes,
            error = delete_set_aside(cluster) => Err(format!("a replica that was set aside cannot be deleted: {error}")),
        };
        let outcome = passes.clone().map_or_else(Outcome::Fail, Outcome::Ok);
        recorder.record(self.sdk.process.number, key_of(0), invoked_ns, Call::Keyed(KeyedCall::Pass { outcome }));
        if passes.is_err() {
            return;
        }
        self.compacted_at = Some(Instant::now());
        for node in cluster.nodes.iter().filter(|node| node.is_running()) {
            let searched = search(&*node.files(), &node.data_dir, &mut |file, numbers| {
                let call = Call::Keyed(KeyedCall::Found { file: file.display().to_string(), numbers });
                for index in 0..self.choices.partitions {
                    recorder.record(FILES, key_of(index), recorder.now_ns(), call.clone());
                }
            });
            if let Err(error) = searched {
                self.sdk.process.defects.add(format!("{} cannot be searched: {error}", node.data_dir.display()));
            }
        }
    }

    async fn wait_for_passes(&self) -> Result<(), String> {
        let client = &self.sdk.client;
        let topic = &self.sdk.topic;
        let within = self.sdk.process.defects.heal_timeout();
        let ages = self.choices.ages;
        if self.choices.max_lag.is_some() && !ages.has_clock_faults {
            let is_compacted = async || {
                for (index, info) in client.compaction(topic).await.map_err(|error| error.to_string())? {
                    let info = info.map_err(|error| error.to_string())?;
                    if info.dirty_bytes > 0 {
                        return Err(format!("partition {index} has {info:?}"));
                    }
                }
                Ok(())
            };
            eventually("max.compaction.lag.ms has caused a pass", within, is_compacted).await?;
        }
        if !ages.min_lag.is_zero() {
            sleep_until(self.written_at + ages.min_lag + LAG_MARGIN).await;
        }
        self.request_pass().await?.wait(within).await.map_err(|error| format!("a forced pass did not end: {error}"))
    }

    async fn request_pass(&self) -> Result<CompactionJob, String> {
        let request = async || self.sdk.client.compact(&self.sdk.topic).await.map_err(|error| error.to_string());
        Ok(eventually("a pass is requested", self.sdk.process.defects.heal_timeout(), request).await?.0)
    }

    /// Waits until the tombstones are gone, and reads each partition with all kinds of clients and from all of its
    /// replicas.
    pub(in crate::chaos) async fn finish(self, info: &TopicInfo) -> Result<(), String> {
        let ages = self.choices.ages;
        let defects = &self.sdk.process.defects;
        let mut deadline = Instant::now();
        if let Some(compacted_at) = self.compacted_at.filter(|_| !ages.has_clock_faults) {
            sleep_until(compacted_at + ages.delete_retention).await;
            if self.choices.max_lag.is_none() {
                // Otherwise a tombstone stays if it is the last record.
                self.request_pass().await?;
            }
            deadline = Instant::now() + defects.heal_timeout();
        }
        for partition in &info.partitions {
            let end = async || self.sdk.client.offset(&info.name, partition.index, OffsetQuery::Last).await;
            let end = async || end().await.map_err(|error| error.to_string());
            let (end, _) = eventually("the end offset is known", defects.heal_timeout(), end).await?;
            let nodes = partition.replicas.iter().map(|replica| Source::Node(replica.node));
            for source in [Source::Sdk(ServeFrom::Leader)].into_iter().chain(nodes) {
                self.sdk.scan_finally(source, partition.index, end, deadline).await;
            }
            if let Some(kafka) = &self.kafka {
                kafka.scan_finally(Source::Kafka, partition.index, end, deadline).await;
            }
        }
        if let Some(table) = &self.table {
            table::finish(&self.sdk.process, table, self.choices.partitions).await;
        }
        Ok(())
    }
}

/// Deletes the replicas that nodes set aside, as an operator must to complete an erasure. Returns only after an error.
async fn delete_set_aside(cluster: &ChaosCluster) -> io::Error {
    loop {
        sleep(SET_ASIDE_INTERVAL).await;
        for node in cluster.nodes.iter().filter(|node| node.is_running()) {
            let log = node.log();
            let named =
                log.lines().filter(|line| line.contains(SET_ASIDE)).filter_map(|line| line.split_once("directory="));
            for directory in named.map(|(_, name)| Path::new(name)) {
                if let Some(disk) = node.disk() {
                    disk.paths().iter().filter(|path| path.starts_with(directory)).for_each(|path| disk.lose(path));
                } else if let Err(error) = fs::remove_dir_all(directory)
                    && error.kind() != io::ErrorKind::NotFound
                {
                    return error;
                }
            }
        }
    }
}

/// Calls `found` for each file at or below `path` that contains values, with the numbers of their records.
fn search(vfs: &dyn Vfs, path: &Path, found: &mut dyn FnMut(&Path, Vec<u64>)) -> io::Result<()> {
    let searched = if vfs.directory_exists(path) {
        vfs.list(path).and_then(|names| names.iter().try_for_each(|name| search(vfs, &path.join(name), found)))
    } else if path.metadata().is_ok_and(|metadata| metadata.file_type().is_socket()) {
        Ok(())
    } else {
        vfs.open_read_only(path).and_then(|file| {
            let mut bytes = vec![0; file.size()? as usize];
            let mut size = 0;
            while let count @ 1.. = file.read_at(&mut bytes[size..], size as u64)? {
                size += count;
            }
            let numbers = Keyed::search(&bytes);
            if !numbers.is_empty() {
                found(path, numbers);
            }
            Ok(())
        })
    };
    // A running node may delete a file at any time.
    searched.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
