//! The metadata state machine. It applies commands to memory and, in one batch, to the key-value store.
//!
//! ```text
//! key    'm' 'a'                         value  term u64  log index u64, then the membership with its log id
//! key    'm' 'r' row kind u8  id bytes   value  bincode of Row
//! ```
//! *Architecture invariant:* an entry reaches the store only once it is on this replica's stable storage, so that the
//! store is never ahead of the log.

use std::{
    collections::BTreeSet,
    io,
    sync::{Arc, OnceLock},
};

use bytes::{BufMut, Bytes, BytesMut};
use openraft::EntryPayload;
use parking_lot::{Mutex, RwLock};
use quorate_cluster_config::{ClientKey, LoginName, Name, PartitionId, QuotaOf};
use quorate_metadata::{Levels, MetadataCommand, MetadataReply, MetadataState, NodeRow, Row};
use tokio::sync::watch;

use crate::{
    codec,
    log_store::DurableEnd,
    snapshots::SnapshotMeta,
    store::{KvBatch, KvError, KvStore, family, retry_on_shortage},
    types::{Applied, Entry, LogId, StoredMembership},
};

const APPLIED: &[u8] = &[family::METADATA, b'a'];
const ROWS: &[u8] = &[family::METADATA, b'r'];
/// The prefix of the rows of level 7. Older builds do not read them, so they report the level that they do not support
/// instead of a malformed row.
const LEVEL_7_ROWS: &[u8] = &[family::METADATA, b'u'];

/// The metadata as this replica has applied it.
#[derive(Debug)]
pub(crate) struct MetadataMachine {
    store: Arc<dyn KvStore>,
    /// The metadata levels that this build understands.
    levels: Levels,
    /// The reason why this build no longer supports the metadata.
    not_understood: OnceLock<String>,
    state: RwLock<Arc<MetadataState>>,
    /// One past the last applied log index.
    applied_end: watch::Sender<u64>,
    /// One past the greatest log index on stable storage. Set each time the log is opened.
    durable_end: Mutex<Option<watch::Receiver<DurableEnd>>>,
}

/// The machine and its position, as loaded from the store.
pub(crate) struct Loaded {
    pub(crate) machine: Arc<MetadataMachine>,
    pub(crate) applied: Option<LogId>,
    pub(crate) membership: StoredMembership,
}

impl MetadataMachine {
    pub(crate) fn load(store: Arc<dyn KvStore>, levels: Levels) -> Result<Loaded, KvError> {
        let mut state = MetadataState::default();
        for (_, value) in stored_rows(&*store)? {
            state.load(vec![bincode::deserialize(&value).map_err(|_| malformed("row"))?]);
        }
        state.check_understood(levels).map_err(KvError)?;
        let (applied, membership) = position(&*store)?;
        let machine = Arc::new(Self {
            store,
            levels,
            not_understood: OnceLock::new(),
            state: RwLock::new(Arc::new(state)),
            applied_end: watch::Sender::new(applied.map_or(0, |id| id.index + 1)),
            durable_end: Mutex::default(),
        });
        Ok(Loaded { machine, applied, membership })
    }

    /// This machine, for a log that is reopened.
    pub(crate) fn reload(self: &Arc<Self>) -> Result<Loaded, KvError> {
        let (applied, membership) = position(&*self.store)?;
        Ok(Loaded { machine: self.clone(), applied, membership })
    }

    /// Connects the machine to its log, before the first entry of it is applied.
    pub(crate) fn follow(&self, durable_end: watch::Receiver<DurableEnd>) {
        *self.durable_end.lock() = Some(durable_end);
    }

    pub(crate) fn state(&self) -> Arc<MetadataState> {
        self.state.read().clone()
    }

    pub(crate) fn applied_end(&self) -> watch::Receiver<u64> {
        self.applied_end.subscribe()
    }

    /// The reason why this build no longer supports the metadata.
    pub(crate) fn not_understood(&self) -> Option<&str> {
        self.not_understood.get().map(String::as_str)
    }

    /// Rejects metadata that this build does not understand, before anything is changed.
    pub(crate) fn check(&self, state: &MetadataState) -> Result<(), String> {
        state.check_understood(self.levels).inspect_err(|reason| _ = self.not_understood.set(reason.clone()))
    }

    /// Flushes the applied state to stable storage. Blocks.
    pub(crate) fn flush(&self) -> Result<(), KvError> {
        self.store.flush()
    }

    /// Installs a snapshot once the log is durable up to there. Returns when the state is on stable storage.
    pub(crate) async fn install(self: &Arc<Self>, meta: &SnapshotMeta, state: &Arc<MetadataState>) -> io::Result<()> {
        let Some(last) = meta.last_log_id else { return Ok(()) };
        self.wait_durable(last.index).await?;
        let machine = self.clone();
        let meta = meta.clone();
        let state = state.clone();
        let install = move || machine.replace_all(last, &meta.last_membership, state.clone());
        retry_on_shortage(install).await.map_err(io::Error::other)
    }

    /// Replaces all metadata by this state. Blocks.
    pub(super) fn replace_all(
        &self,
        last: LogId,
        membership: &StoredMembership,
        state: Arc<MetadataState>,
    ) -> Result<(), KvError> {
        self.check(&state).map_err(KvError)?;
        let batch = KvBatch::default().put(APPLIED.to_vec(), encode_position(last, membership));
        let mut batch = state.rows().iter().try_fold(batch, put_row)?;
        let kept: BTreeSet<Vec<u8>> = batch.puts.iter().map(|(key, _)| key.clone()).collect();
        let known = stored_rows(&*self.store)?.into_iter().map(|(key, _)| key);
        batch.deletes.extend(known.filter(|key| !kept.contains(key)));
        self.store.write(batch)?;
        self.store.flush()?;
        *self.state.write() = state;
        self.applied_end.send_replace(last.index + 1);
        Ok(())
    }

    /// Waits until the log is on stable storage up to this entry.
    async fn wait_durable(&self, index: u64) -> io::Result<()> {
        let durable = self.durable_end.lock().clone();
        let mut durable = durable.ok_or_else(|| io::Error::other("the metadata log is not open"))?;
        // A failed log ends the wait. Otherwise the replica could not stop.
        let reached = |end: &DurableEnd| end.as_ref().map_or(true, |end| *end > index);
        durable.wait_for(reached).await.map_err(io::Error::other)?.clone()?;
        Ok(())
    }

    pub(crate) async fn apply(&self, entry: &Entry, membership: &StoredMembership) -> io::Result<Applied> {
        let index = entry.log_id.index;
        self.wait_durable(index).await?;
        let mut state = MetadataState::clone(&self.state());
        let (applied, rows) = match &entry.payload {
            EntryPayload::Blank => (Applied::Nothing, Vec::new()),
            EntryPayload::Membership(membership) => {
                let members = membership.nodes().map(|(replica, node)| (*replica, *node));
                (Applied::Nothing, state.reserve(members))
            }
            EntryPayload::Normal(proposal) => {
                let command: MetadataCommand = bincode::deserialize(&proposal.payload).map_err(io::Error::other)?;
                let (reply, rows) = state.apply(&command, index);
                (Applied::Reply(encode_reply(&reply)?), rows)
            }
        };
        self.check(&state).map_err(io::Error::other)?;
        let batch = KvBatch::default().put(APPLIED.to_vec(), encode_position(entry.log_id, membership));
        let batch = rows.iter().try_fold(batch, put_row).map_err(io::Error::other)?;
        self.store.write(batch).map_err(io::Error::other)?;
        *self.state.write() = Arc::new(state);
        self.applied_end.send_replace(index + 1);
        Ok(applied)
    }
}

type StoredRow = (Vec<u8>, Vec<u8>);

fn stored_rows(store: &dyn KvStore) -> Result<Vec<StoredRow>, KvError> {
    let mut rows = store.scan(ROWS)?;
    rows.extend(store.scan(LEVEL_7_ROWS)?);
    Ok(rows)
}

fn malformed(what: &str) -> KvError {
    KvError(format!("the metadata store contains a malformed {what}"))
}

/// The last entry that a store has applied, and the last membership up to there.
fn position(store: &dyn KvStore) -> Result<(Option<LogId>, StoredMembership), KvError> {
    let Some(value) = store.get(APPLIED)? else { return Ok((None, StoredMembership::default())) };
    let mut value = Bytes::from(value);
    let applied = codec::get_log_id(&mut value).map_err(|_| malformed("position"))?;
    let id = codec::get_log_id(&mut value).map_err(|_| malformed("membership"))?;
    let membership = codec::decode_membership(value).map_err(|_| malformed("membership"))?;
    Ok((applied, StoredMembership::new(id, membership)))
}

/// Returns the nodes in the stored metadata, without opening the replica. Rows that cannot be decoded are skipped:
/// opening the replica reports them.
///
/// # Errors
/// Fails if the store cannot be read.
pub fn stored_nodes(store: &dyn KvStore) -> Result<Vec<NodeRow>, KvError> {
    let node = |(_, value): (Vec<u8>, Vec<u8>)| match bincode::deserialize(&value) {
        Ok(Row::Node(node)) => Some(node),
        _ => None,
    };
    Ok(store.scan(&[ROWS, b"n"].concat())?.into_iter().filter_map(node).collect())
}

/// Checks the level of the stored metadata without reading its other rows, which a newer build may have written.
/// Returns the reason why a build with these levels must not use the store, if there is one.
///
/// # Errors
/// Fails if the store cannot be read.
pub fn unsupported_level(store: &dyn KvStore, levels: Levels) -> Result<Option<String>, KvError> {
    let Some(value) = store.get(&row_key(b'l', 0))? else { return Ok(None) };
    let mut state = MetadataState::default();
    state.load(vec![bincode::deserialize(&value).map_err(|_| malformed("level"))?]);
    Ok(state.check_understood(levels).err())
}

fn row_key(kind: u8, id: u64) -> Vec<u8> {
    [ROWS, &[kind], &id.to_be_bytes()].concat()
}

fn level_7_key(kind: u8, id: u64) -> Vec<u8> {
    [LEVEL_7_ROWS, &[kind], &id.to_be_bytes()].concat()
}

fn move_key(partition: PartitionId) -> Vec<u8> {
    [row_key(b'v', partition.topic.0).as_slice(), &partition.index.to_be_bytes()].concat()
}

fn pin_key(partition: PartitionId) -> Vec<u8> {
    [level_7_key(b'w', partition.topic.0).as_slice(), &partition.index.to_be_bytes()].concat()
}

fn user_key(user: &Name) -> Vec<u8> {
    [&row_key(b'u', 0), user.as_str().as_bytes()].concat()
}

fn quota_key(of: &QuotaOf) -> Vec<u8> {
    match of {
        QuotaOf::Default => row_key(b'q', 0),
        QuotaOf::User(user) => [&row_key(b'q', 1), user.as_str().as_bytes()].concat(),
    }
}

fn client_key(login: &LoginName) -> Vec<u8> {
    // No name has a slash.
    [&row_key(b'f', 0), login.user.as_str().as_bytes(), b"/", login.credential.as_str().as_bytes()].concat()
}

fn revoked_key(key: &ClientKey) -> Vec<u8> {
    [row_key(b'g', 0).as_slice(), key.0.as_slice()].concat()
}

fn encode_position(applied: LogId, membership: &StoredMembership) -> Vec<u8> {
    let mut position = BytesMut::new();
    codec::put_log_id(&mut position, Some(&applied));
    codec::put_log_id(&mut position, membership.log_id().as_ref());
    position.put(codec::encode_membership(membership.membership()));
    position.to_vec()
}

fn put_row(batch: KvBatch, row: &Row) -> Result<KvBatch, KvError> {
    let key = match row {
        Row::TopicGone(id) => return Ok(batch.delete(row_key(b't', id.0))),
        Row::MoveGone(partition) => return Ok(batch.delete(move_key(*partition))),
        Row::Counters(_) => row_key(b'c', 0),
        Row::Node(node) => row_key(b'n', node.id.0),
        // Replaces the node's row.
        Row::NodeRetired(node) => row_key(b'n', node.0),
        Row::Evening(_) => row_key(b'e', 0),
        Row::Stream(name) => [&row_key(b's', 0), name.as_str().as_bytes()].concat(),
        Row::Topic(topic) => row_key(b't', topic.id.0),
        Row::TombstoneGone(replica) => return Ok(batch.delete(row_key(b'x', replica.0))),
        Row::RecoveryGone(replica) => return Ok(batch.delete(row_key(b'y', replica.0))),
        Row::Tombstone(tombstone) => row_key(b'x', tombstone.replica.0),
        Row::Recovery(row) => row_key(b'y', row.to.replica.0),
        Row::MetadataRecovery(row) => row_key(b'z', row.index),
        Row::Level(_) => row_key(b'l', 0),
        Row::ClusterUuidsFrom(_) => LEVEL_7_ROWS.to_vec(),
        Row::Authority(_) => row_key(b'a', 0),
        Row::Peers(_) => row_key(b'p', 0),
        Row::Invitations(_) => row_key(b'i', 0),
        Row::Move(moving) => move_key(moving.partition),
        Row::Pin(pin) => pin_key(pin.partition),
        Row::PinGone(partition) => return Ok(batch.delete(pin_key(*partition))),
        Row::User(user) => user_key(&user.name),
        Row::UserGone(name) => return Ok(batch.delete(user_key(name))),
        Row::UsersChangedAt(_) => row_key(b'r', 0),
        Row::Quota(row) if row.quota.is_empty() => return Ok(batch.delete(quota_key(&row.of))),
        Row::Quota(row) => quota_key(&row.of),
        Row::Audited(row) => row_key(b'j', row.index),
        Row::AuditedGone(index) => return Ok(batch.delete(row_key(b'j', *index))),
        Row::RecordsLost(_) => row_key(b'k', 0),
        Row::ClientKey(row) if row.key.is_none() => return Ok(batch.delete(client_key(&row.login))),
        Row::ClientKey(row) => client_key(&row.login),
        Row::RevokedKey { key, revoked_at: None } => return Ok(batch.delete(revoked_key(key))),
        Row::RevokedKey { key, .. } => revoked_key(key),
        Row::TopicOptions { topic, options } if options.is_empty() => {
            return Ok(batch.delete(level_7_key(b'o', topic.0)));
        }
        Row::TopicOptions { topic, .. } => level_7_key(b'o', topic.0),
        Row::Healing(_) => level_7_key(b'h', 0),
        Row::Backup(_) => level_7_key(b'b', 0),
        Row::Ancestors(_) => level_7_key(b'b', 1),
        Row::Timeline { topic, timeline: None } => return Ok(batch.delete(level_7_key(b't', topic.0))),
        Row::Timeline { topic, .. } => level_7_key(b't', topic.0),
        Row::Archive(_) => level_7_key(b'a', 0),
        Row::Restore(row) => level_7_key(b'r', row.topic.0),
        Row::RestoreGone(topic) => return Ok(batch.delete(level_7_key(b'r', topic.0))),
    };
    Ok(batch.put(key, bincode::serialize(row).map_err(|error| KvError(error.to_string()))?))
}

fn encode_reply(reply: &MetadataReply) -> io::Result<Bytes> {
    Ok(bincode::serialize(reply).map_err(io::Error::other)?.into())
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::{NodeId, ReplicaId};
    use quorate_layout::{assert_pinned, hex, samples};

    use super::*;
    use crate::{
        checkpoint::{Checkpoint, GroupState},
        types::{Membership, log_id},
    };

    #[test]
    fn each_revoked_key_has_a_row_of_its_own_until_it_is_forgotten() {
        let row = |key: u8, revoked_at| Row::RevokedKey { key: ClientKey([key; 32]), revoked_at };
        let stored = [row(1, Some(7)), row(2, Some(7))].iter().try_fold(KvBatch::default(), put_row).unwrap();
        assert_ne!(stored.puts[0].0, stored.puts[1].0);
        assert_eq!(bincode::deserialize::<Row>(&stored.puts[0].1).unwrap(), row(1, Some(7)));
        let forgotten = put_row(KvBatch::default(), &row(1, None)).unwrap();
        assert_eq!((forgotten.puts.len(), forgotten.deletes), (0, vec![stored.puts[0].0.clone()]));
    }

    /// With a changed key, an update or a deletion would leave the row of an earlier build in the store.
    #[test]
    fn the_keys_of_rows_are_as_written_down() {
        let line = |row: &Row| {
            let name: String = format!("{row:?}").chars().take_while(char::is_ascii_alphabetic).collect();
            let KvBatch { puts, deletes } = put_row(KvBatch::default(), row).unwrap();
            format!("{name} {}", hex(deletes.first().unwrap_or_else(|| &puts[0].0)))
        };
        assert_pinned("stored-keys.txt", samples().iter().map(line));
    }

    #[test]
    fn the_applied_position_and_a_snapshot_have_their_layout() {
        let nodes = std::collections::BTreeMap::from([(ReplicaId(6), NodeId(8)), (ReplicaId(7), NodeId(9))]);
        let voters = vec![BTreeSet::from([ReplicaId(6)]), BTreeSet::from([ReplicaId(7)])];
        let membership = StoredMembership::new(Some(log_id(2, 3)), Membership::new(voters, nodes).unwrap());
        let applied = "0104000000000000000500000000000000";
        let id = "0102000000000000000300000000000000";
        let voters = "02000100060000000000000001000700000000000000";
        let nodes = "02000600000000000000080000000000000007000000000000000900000000000000";
        assert_eq!(hex(&encode_position(log_id(4, 5), &membership)), [applied, id, voters, nodes].concat());

        let mut state = MetadataState::default();
        state.load(vec![Row::Level(10)]);
        let rows = hex(&bincode::serialize(&state.rows()).unwrap());
        let snapshot = Checkpoint { membership, state: GroupState::Metadata(Arc::new(state)) };
        assert_eq!(hex(&snapshot.encode()), ["0202", id, "38000000", voters, nodes, "0a000000", &rows].concat());
    }
}
