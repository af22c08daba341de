//! Checks the copied offsets of groups, and moves one group to the mirror before its promotion.

use std::collections::BTreeMap;

use quorate::{ErrorCode, Name, PartitionId, TopicInfo};

use super::{Scene, TOPIC, target::Target, text};

/// The group that also reads open transactions, so that its offsets are often ahead of the copy.
pub(super) const UNCOMMITTED: &str = "moved-uncommitted";
/// The group that commits an offset of the first partition in the target, and continues to commit in the source.
pub(super) const EARLY: &str = "moved-early";
pub(super) const GROUPS: [&str; 3] = ["moved-readers", UNCOMMITTED, EARLY];

/// The offset that [`EARLY`] commits in the target.
#[derive(Clone, Copy, Debug)]
struct LocalCommit {
    offset: u64,
    is_acknowledged: bool,
}

/// What has been seen of the groups in the target.
#[derive(Debug, Default)]
pub(super) struct Groups {
    /// The last offset of each group and partition.
    seen: BTreeMap<(&'static str, u32), u64>,
    local: Option<LocalCommit>,
}

impl Groups {
    /// Reads the offsets of a group, and reports violations.
    ///
    /// # Errors
    /// If a request fails.
    pub(super) async fn observe(
        &mut self,
        scene: &Scene,
        target: &Target,
        topic: &TopicInfo,
        group: &'static str,
    ) -> Result<(), String> {
        let committed = match target.client.group(&Name::parse(group).map_err(text)?).await {
            Err(error) if error.code() == Some(ErrorCode::UnknownGroup) => Vec::new(),
            described => described.map_err(text)?.committed,
        };
        let offsets: BTreeMap<_, _> = committed.iter().map(|(id, committed)| (id.index, committed.offset)).collect();
        for index in 0..topic.config.partitions {
            let offset = offsets.get(&index).copied();
            let end = target.position(topic, index).await?.mirrored_end_offset;
            let originals = scene.kafka.group_history(group).into_iter().filter(|found| found.partition == index);
            let original = originals.map(|found| found.offset).max();
            let before = self.seen.get(&(group, index)).copied();
            let violation = match self.local.filter(|_| (group, index) == (EARLY, 0)) {
                Some(local) if offset == Some(local.offset) => continue,
                Some(local) if local.is_acknowledged => format!("has replaced the local commit of {}", local.offset),
                _ if offset > Some(end) => format!("is ahead of the mirror, which ends at {end}"),
                _ if offset > original => format!("is ahead of its original, {original:?}"),
                _ if offset < before => format!("has moved back from {before:?}"),
                _ => {
                    self.seen.extend(offset.map(|offset| ((group, index), offset)));
                    scene.state().counts.offsets_read += u64::from(offset.is_some());
                    continue;
                }
            };
            scene.report(&format!("the offset {offset:?} of group {group} in partition {index} {violation}"));
        }
        Ok(())
    }

    /// Commits an offset of [`EARLY`] in the target, once one was copied. It is less than any later copy.
    pub(super) async fn move_early(&mut self, target: &Target, topic: &TopicInfo) -> Result<(), String> {
        let Some(offset) = self.seen.get(&(EARLY, 0)).and_then(|copied| copied.checked_sub(1)) else { return Ok(()) };
        let local = self.local.get_or_insert(LocalCommit { offset, is_acknowledged: false });
        if !local.is_acknowledged {
            let offsets = [(PartitionId { topic: topic.id, index: 0 }, Some(local.offset))];
            target.client.reset_group(&Name::parse(EARLY).map_err(text)?, &offsets).await.map_err(text)?;
            local.is_acknowledged = true;
        }
        Ok(())
    }

    /// Reports the offsets that differ from those in the source, after a checked promotion.
    ///
    /// # Errors
    /// If a request fails.
    pub(super) async fn compare(&self, scene: &Scene, target: &Target) -> Result<(), String> {
        for (group, copies) in target.kafka.group_offsets(GROUPS.map(String::from).into(), &[TOPIC.into()].into()).await
        {
            let group = group.as_str();
            let mut copies = copies.map_err(text)?.offsets;
            let mut originals = scene.kafka.group_offsets(group);
            for offsets in [&mut copies, &mut originals] {
                offsets.retain(|found| self.local.is_none() || (group, found.partition) != (EARLY, 0));
            }
            // A truncation can leave a group beyond the end.
            for original in &mut originals {
                let end = scene.kafka.partition(TOPIC, original.partition).bounds().high_watermark;
                if original.offset > end {
                    original.offset = end;
                    original.metadata.clear();
                }
            }
            if copies != originals {
                scene.report(&format!("group {group} has {copies:?} after the promotion, instead of {originals:?}"));
            }
        }
        Ok(())
    }
}
