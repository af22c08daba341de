//! The maximum consumer lag per topic, for the topic list.

use std::{collections::HashMap, time::Duration};

use quorate::TopicId;
use tokio::time::timeout;

use crate::{Shared, caller::Caller};

/// The maximum time that the topic list waits for lag.
const SOON: Duration = Duration::from_secs(1);

/// Returns the maximum group lag of each topic that has a group. The result is empty on a timeout.
pub(in crate::console) async fn greatest_lags(shared: &Shared, caller: &Caller) -> HashMap<TopicId, u64> {
    let mut greatest = HashMap::new();
    let Ok(Ok(groups)) = timeout(caller.host.extended(SOON), shared.lags.of(shared, caller)).await else {
        return greatest;
    };
    for (topic, records) in groups.iter().filter_map(|group| group.behind.as_ref()).flat_map(|behind| &behind.topics) {
        let lag = greatest.entry(*topic).or_default();
        *lag = (*records).max(*lag);
    }
    greatest
}
