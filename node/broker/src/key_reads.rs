//! Reads of one key, and of the state of a partition's key index.

use std::time::Duration;

use bytes::Bytes;
use quorate_cluster_config::PartitionId;
use quorate_metadata::TopicAccess;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{ApiError, ErrorCode, KeyIndexInfo, KeyRequest, KeyResponse};
use quorate_raft::{KeyQuery, KeyRecords, LookupError};
use quorate_record::partition_of_key;
use tokio::time::{Instant, sleep, timeout_at};

use crate::{
    errors,
    locate::{confirmed_end, find_led},
    partitions::{
        fetch_scope::FetchScope,
        keys::{SHOWN_KEY_BYTES_MAX, reject_misplaced, require_index, too_slow},
    },
    session::ClientSession,
};

/// The interval at which a read is repeated while an open transaction holds it back.
const TRANSACTION_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns records of a key, including all that were acknowledged before the call.
pub async fn read(session: &ClientSession, request: KeyRequest, deadline: Instant) -> Result<KeyResponse, ApiError> {
    let KeyRequest { partition: id, key, from, only_last, max_bytes, max_wait } = request;
    let joined = session.joined()?;
    let scope = FetchScope::strict(session, max_bytes, max_wait)?.with_deadline(deadline);
    let bytes_max = scope.bytes_max();
    let until = scope.until();
    let replica = find_led(joined, id)?;
    let end = confirmed_end(&replica, id, deadline).await?;
    // A reader that waits for new records gets those that are held back in the same way.
    let needed_to = if max_wait.is_zero() { end } else { 0 };
    let mut needs_all = only_last;
    let mut query = KeyQuery { key, from, only_last, needs_last_offset: true, needed_to, bytes_max };
    let mut known_last = None;
    loop {
        let partitions = joined.indexed_partitions(id);
        let seen = replica.high_watermark();
        check_partition(joined, id, &query.key)?;
        let failed = |error| errors::of_lookup(id, &LookupError::Fetch(error));
        let timed_out = || too_slow(&replica, id, partitions, "the read of the key has timed out; try again");
        // An index that is being built, or a slow store, must not hold up the memory of other readers.
        if let Some(partitions) = partitions {
            match timeout_at(deadline, replica.index_keys_to(partitions, seen)).await {
                Ok(indexed) => indexed.map_err(failed)?,
                Err(_) => return Err(timed_out().await),
            }
            reject_misplaced(joined, id, partitions).await?;
        }
        match timeout_at(deadline, replica.download_key(partitions, &query)).await {
            Ok(downloaded) => downloaded.map_err(failed)?,
            Err(_) => return Err(timed_out().await),
        }
        let mut reservation = scope.reserve().await?;
        let read = async {
            match partitions {
                Some(partitions) => replica.read_key(partitions, &query).await,
                None => replica.scan_key(&query).await,
            }
        };
        let KeyRecords { batches, next_offset, is_complete, is_held_back, last_offset } =
            match timeout_at(deadline, read).await {
                Ok(read) => read.map_err(failed)?,
                Err(_) => return Err(timed_out().await),
            };
        if is_held_back && (needs_all || batches.is_empty()) {
            // The next request would need later records, too, so the read of a busy key must finish in this one.
            needs_all = true;
            if Instant::now() + 2 * TRANSACTION_POLL_INTERVAL < deadline {
                drop((batches, reservation));
                sleep(TRANSACTION_POLL_INTERVAL).await;
                find_led(joined, id)?;
                continue;
            }
            let message = "an open transaction holds back acknowledged records of the key; try again, or see `quorate \
                 transaction list`";
            return Err(ApiError::new(ErrorCode::NotReady, message));
        }
        let is_complete = is_complete && !is_held_back;
        let last_offset = last_offset.or(known_last);
        let retained = replica.log_start_offset()..replica.high_watermark();
        let is_in_range = (retained.start..=retained.end).contains(&from) || from == 0;
        if batches.is_empty() && is_complete && is_in_range && Instant::now() < until {
            drop(reservation);
            query.from = next_offset;
            query.needs_last_offset = false;
            known_last = last_offset;
            let has_records = tokio::select! {
                moved = timeout_at(until, replica.moved_from(seen, false)) => moved.is_ok(),
                () = replica.deposed() => false,
            };
            find_led(joined, id)?;
            if has_records {
                continue;
            }
            let is_indexed = partitions.is_some();
            return Ok(KeyResponse {
                batches: Default::default(),
                next_offset,
                retained,
                is_complete,
                is_indexed,
                last_offset,
            });
        }
        // The last batch may exceed the limit. The client repeats the read if no memory is free for it.
        let records = reservation.hold(batches).map_err(|_| scope.overloaded())?;
        let batches = scope.permit(id.topic)?.deliver(records).into();
        let is_indexed = partitions.is_some();
        return Ok(KeyResponse { batches, next_offset, retained, is_complete, is_indexed, last_offset });
    }
}

/// Rejects a read of a key in another partition. A topic without an index may have got more partitions.
fn check_partition(joined: &JoinedNode, id: PartitionId, key: &[u8]) -> Result<(), ApiError> {
    let home = joined.metadata.state().topic(id.topic).map(|topic| partition_of_key(key, topic.config.partitions));
    let Some(home) = home.filter(|home| *home != id.index) else { return Ok(()) };
    let message = format!("the key belongs to partition {home} now, not {}; start the read again", id.index);
    Err(ApiError::new(ErrorCode::InvalidRequest, message))
}

/// Returns the state of the key index of a partition that this node leads.
pub async fn index_info(session: &ClientSession, id: PartitionId, deadline: Instant) -> Result<KeyIndexInfo, ApiError> {
    let joined = session.joined()?;
    let replica = find_led(joined, id)?;
    let partitions = require_index(joined, id).await?;
    let end_offset = confirmed_end(&replica, id, deadline).await?;
    let unreadable = |error| errors::of_lookup(id, &LookupError::Fetch(error));
    let status = replica.key_index_status(partitions).await.map_err(unreadable)?;
    let state = joined.metadata.state();
    let may_read =
        state.topic(id.topic).is_some_and(|topic| session.access.on_topic(&state, topic) >= TopicAccess::Read);
    let shown = |key: Bytes| key.slice(..if may_read { key.len().min(SHOWN_KEY_BYTES_MAX) } else { 0 });
    let misplaced = match status.misplaced {
        Some(offset) => Some((
            offset,
            replica.key_at(offset).await.map_err(unreadable)?.map(|record| shown(record.key)).unwrap_or_default(),
        )),
        None => None,
    };
    let log_start_offset = replica.log_start_offset();
    let indexed_to = status.indexed_to.min(end_offset);
    Ok(KeyIndexInfo { log_start_offset, indexed_to, end_offset, bytes: status.bytes, misplaced })
}
