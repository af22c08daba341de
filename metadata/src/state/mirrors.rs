//! The promotion of mirrors.

use quorate_cluster_config::{Timeline, TopicId, TopicName};
use serde::{Deserialize, Serialize};

use super::{MetadataState, Row};
use crate::command::{MetadataRefusal, MetadataReply};

/// A mirror to promote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promotion {
    /// Its id, so that a topic that was re-created under the same name is not affected.
    pub topic: TopicId,
    /// Its name.
    pub name: TopicName,
    /// If the source may have more records, the end offsets of the partitions. A new history begins there, because new
    /// records get the offsets of those.
    pub forked_at: Option<Vec<u64>>,
    /// The ID of that history.
    pub history: u64,
}

impl MetadataState {
    pub(super) fn promote_mirrors(
        &mut self,
        promotions: &[Promotion],
    ) -> Result<(MetadataReply, Vec<Row>), MetadataRefusal> {
        let mut rows = Vec::new();
        for Promotion { topic, name, forked_at, history } in promotions {
            self.known_topic(*topic, name)?;
            let options = self.topic_options(*topic);
            if !options.is_mirror() {
                continue;
            }
            rows.push(Row::TopicOptions { topic: *topic, options: options.clone().promoted() });
            if let Some(end_offsets) = forked_at {
                let timeline = self.timeline(*topic).map(|known| Timeline::clone(known)).unwrap_or_default();
                let timeline = Some(timeline.restored(*history, end_offsets).into());
                rows.push(Row::Timeline { topic: *topic, timeline });
            }
        }
        self.load(rows.clone());
        Ok((MetadataReply::MirrorsPromoted, rows))
    }
}
