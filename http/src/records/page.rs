//! Collection of one page of records, shared fairly among partitions.

use std::{
    collections::{HashMap, VecDeque},
    time::Duration,
};

use bytes::Bytes;
use futures::future::join_all;
use quorate::{Isolation, PartitionIndex, TopicInfo};
use tokio::time::timeout;

use super::{
    cursor::Cursor,
    encode::Lines,
    fetch::Fetch,
    outage,
    read::{Found, Gap, Size, read},
};
use crate::{caller::Caller, problem::Problem};

/// The maximum number of records per response.
pub(super) const RECORDS_MAX: usize = 10_000;
/// The maximum encoded size of a response.
const TEXT_BYTES_MAX: usize = 8 << 20;
/// The bounds of the size of one read.
const READ_BYTES_MIN: usize = 16 << 10;
const READ_BYTES_MAX: usize = 1 << 20;
/// The maximum encoded size of one read.
const PART_BYTES_MAX: usize = 1 << 20;
/// A guess, so that few records need only a short read.
const RECORD_BYTES: usize = 256;
/// If the host extends timeouts by more than this, other nodes are too far away to read one partition after another.
const FAR: Duration = Duration::from_millis(60);
/// The number of partitions that are then read at once, and the maximum encoded size of each such read.
const AHEAD_MAX: usize = 64;
const AHEAD_BYTES_MAX: usize = 64 << 10;

/// Records and the cursor after them.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) parts: Vec<Lines>,
    pub(super) next: Cursor,
}

/// Reads at most `limit` records from the cursor on, or finds a gap at the cursor.
pub(super) async fn gather(
    caller: &Caller,
    topic: &TopicInfo,
    mut next: Cursor,
    limit: usize,
    isolation: Isolation,
    key: Option<&Bytes>,
) -> Result<Result<Page, Gap>, Problem> {
    let client = &caller.client;
    let within = caller.host.extended(outage::PARTITION_TIMEOUT);
    // One busy partition must not starve the others.
    let share = limit.div_ceil(next.len().max(1));
    let mut parts = Vec::new();
    let mut records = limit;
    let mut text = TEXT_BYTES_MAX;
    let mut partitions: VecDeque<_> = next.partitions().collect();
    // A response may fill up before the last partition is read, so rotate the starting partition.
    partitions.rotate_left((next.sum() % next.len().max(1) as u64) as usize);
    // Partitions that timed out are retried once, after the others.
    let mut late = Vec::new();
    // Reads that took too long. After two, the cause is not a partition, and nothing is gained by trying each.
    let mut timeouts = 0;
    let mut expected = 0;
    let with_short_timeout = caller.read_bytes.with_short_timeout();
    let is_far = caller.host.extended(Duration::ZERO) > FAR;
    let mut ahead = HashMap::new();
    while records > 0
        && text > 0
        && let Some(partition) = partitions.pop_front()
    {
        if !parts.is_empty() && late.contains(&partition) {
            continue;
        }
        let from = next.get(partition).unwrap_or_default();
        let wanted = share.min(records);
        let bytes = (wanted * RECORD_BYTES).clamp(READ_BYTES_MIN, READ_BYTES_MAX);
        let size = Size { text_bytes: text.min(PART_BYTES_MAX), records: wanted };
        let fetch =
            Fetch { budget: &with_short_timeout, client, topic, partition, from, isolation, key, bytes, timeout: None };
        if is_far && timeouts == 0 && !partitions.is_empty() && !ahead.contains_key(&partition) {
            let unread = [&partition].into_iter().chain(&partitions).filter(|other| !ahead.contains_key(*other));
            let fetches = unread.take(AHEAD_MAX).map(|&partition| {
                let from = next.get(partition).unwrap_or_default();
                Fetch { partition, from, bytes: bytes.min(AHEAD_BYTES_MAX), ..fetch }
            });
            let found = read_ahead(fetches.collect(), wanted, within).await;
            ahead.extend(found);
        }
        let read_already = ahead.remove(&partition).flatten();
        let holds_memory = !parts.is_empty() || ahead.values().flatten().any(|(lines, _)| lines.len() > 0);
        let fetch = if holds_memory { fetch } else { Fetch { budget: &caller.read_bytes, ..fetch } };
        let reading = async {
            match read_already {
                Some((lines, end)) if lines.len() > wanted => Ok(Found::Records(lines.part(lines.first, wanted), end)),
                Some((lines, end)) => Ok(Found::Records(lines, end)),
                None => read(fetch, size, &mut expected).await,
            }
        };
        let has_no_timeout = parts.is_empty() && (partitions.is_empty() || late.contains(&partition) || timeouts > 1);
        let Ok(found) = (if has_no_timeout { Ok(reading.await) } else { timeout(within, reading).await }) else {
            timeouts += 1;
            if timeouts == 1 {
                // All at once, because many may have lost the same nodes.
                late = outage::silent(client, &topic.name, partitions.make_contiguous(), within).await;
                partitions.retain(|other| !late.contains(other));
                partitions.extend(&late);
            } else if !parts.is_empty() {
                break;
            }
            late.push(partition);
            partitions.push_back(partition);
            continue;
        };
        let (lines, end) = match found {
            Ok(Found::Records(lines, end)) => (lines, end),
            // Return the records before the gap first; the next page reports it.
            Ok(Found::Gap(_)) if parts.iter().any(|lines: &Lines| lines.partition == partition) => continue,
            Ok(Found::Gap(gap)) => return Ok(Err(gap)),
            // Return the partial page: waiting would hold memory that others may need.
            Err(problem) if problem.retryable && !parts.is_empty() => break,
            Err(problem) => return Err(problem),
        };
        next.set(partition, lines.next_offset());
        records -= lines.len();
        text = text.saturating_sub(lines.size());
        if lines.next_offset() < end {
            partitions.push_back(partition);
        }
        if lines.len() > 0 {
            parts.push(lines);
        }
    }
    Ok(Ok(Page { parts, next }))
}

/// Reads partitions concurrently, and returns the records and the end of each. Any other outcome is left to a read in
/// turn.
async fn read_ahead(
    fetches: Vec<Fetch<'_>>,
    records: usize,
    within: Duration,
) -> Vec<(PartitionIndex, Option<(Lines, u64)>)> {
    let size = Size { text_bytes: AHEAD_BYTES_MAX, records };
    let reads = fetches.into_iter().map(|fetch| async move {
        match timeout(within, read(fetch, size, &mut 0)).await {
            Ok(Ok(Found::Records(lines, end))) => (fetch.partition, Some((lines, end))),
            _ => (fetch.partition, None),
        }
    });
    join_all(reads).await
}
