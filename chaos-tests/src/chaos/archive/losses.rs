//! The loss of stored objects, which the cluster must repair.

use std::collections::BTreeSet;

use quorate::ArchiveRequest;
use quorate_archive::{Archive, Archives, PointName};
use tokio::time::sleep;

use super::{Backup, LONG_KEEP, SECOND, WITHIN, clients::text};
use crate::harness::eventually;

/// Reads the objects that a point needs. One scrub covers an archive of this size.
pub(super) async fn check(archive: &Archive, point: PointName) -> Result<(), String> {
    Archives::default().check_objects(archive, point, |_| true, Some((0, BTreeSet::new()))).await.map_err(text)
}

impl Backup<'_> {
    /// Deletes a pack, and a chunk of some partitions whose records are all on the disks.
    pub(super) async fn lose_objects(&mut self, archive: &Archive) -> Result<(), String> {
        let client = &self.clients.client;
        let mut tiered = Vec::new();
        for topic in client.topics().await.map_err(text)? {
            tiered.extend(
                client.topic_options(&topic).await.map_err(text)?.is_tiered().then(|| format!("/{:016x}-", topic.id.0)),
            );
        }
        let list = async |directory: String| {
            let names = self.store.list(directory.clone(), String::new()).await.map_err(text)?;
            Ok::<_, String>(names.iter().map(|name| format!("{directory}/{name}")).collect::<BTreeSet<_>>())
        };
        let mut directories = list(format!("{}/chunks", archive.cluster)).await?;
        directories.retain(|name| !tiered.iter().any(|topic| name.contains(topic)) && self.random.chance(1, 3));
        for directory in directories.into_iter().chain([format!("{}/packs", archive.cluster)]) {
            let names = list(directory).await?;
            if let Some(name) = names.iter().nth(self.random.below(names.len().max(1) as u64) as usize) {
                self.store.delete(name.clone()).await.map_err(text)?;
            }
        }
        Ok(())
    }

    /// Waits until the newest point is whole and intact.
    pub(super) async fn wait_for_repair(&mut self, archive: &Archive) -> Result<(), String> {
        // With this keep time, the cluster's next check is minutes away.
        if self.keep == LONG_KEEP {
            let request = if self.random.chance(1, 2) {
                ArchiveRequest::Repair
            } else {
                ArchiveRequest::Verify { expected: None }
            };
            self.clients.point(WITHIN).await?;
            self.clients.client.archive(request).await.map_err(text)?;
        }
        let is_repaired = async || {
            sleep(SECOND).await;
            let hash = self.clients.point(WITHIN).await?;
            check(archive, archive.point_with(&hash).await.map_err(text)?.ok_or("the newest point is missing")?).await
        };
        eventually("the archive is repaired", WITHIN, is_repaired).await.map(drop)
    }
}
