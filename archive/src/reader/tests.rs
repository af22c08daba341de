use std::{io, ops::Range};

use futures::future::{BoxFuture, ok};
use quorate_cluster_config::{ArchiveConfig, ClusterId, PartitionId, TopicId};
use quorate_log_engine::FrameKind;

use super::*;
use crate::{Chunk, Operation, Position, Store};

const BLOCKS: u64 = 11;

#[derive(Debug, Default)]
struct OneObject(Mutex<Vec<u8>>);

impl Store for OneObject {
    fn put(&self, _: String, data: Bytes) -> BoxFuture<'_, io::Result<()>> {
        *self.0.lock() = data.into();
        ok(()).boxed()
    }

    fn get(&self, _: String, range: Option<Range<u64>>) -> BoxFuture<'_, io::Result<Option<Bytes>>> {
        ok(range.map(|range| Bytes::copy_from_slice(&self.0.lock()[range.start as usize..range.end as usize]))).boxed()
    }

    fn list(&self, _: String, _: String) -> BoxFuture<'_, io::Result<Vec<String>>> {
        ok(Vec::new()).boxed()
    }

    fn delete(&self, _: String) -> BoxFuture<'_, io::Result<()>> {
        ok(()).boxed()
    }
}

fn entry(index: u64) -> Frame {
    let kind = FrameKind::Membership;
    let payload = vec![index as u8; BLOCK_BYTES].into();
    Frame { kind, term: 1, index, leader_time_ms: 0, expected_end_offset: None, payload, stamp: None, next_offset: 0 }
}

#[tokio::test]
async fn adjacent_blocks_share_a_request_but_not_their_damage() {
    // The header and the first block have requests of their own. A damaged block is requested again after a while.
    for (cache_bytes, requests) in [(128 << 20, Some(4)), (3 << 20, Some(1 + BLOCKS)), (128 << 20, None)] {
        let is_damaged = requests.is_none();
        let store = Arc::new(OneObject::default());
        let config = ArchiveConfig { url: Some("/archive".to_owned()), cache_bytes, ..ArchiveConfig::default() };
        let archives = Arc::new(Archives::new(&config, |_| store.clone()));
        let owner = Owner { cluster: ClusterId(1), partition: PartitionId { topic: TopicId(1), index: 0 } };
        let archive = archives.own(owner.cluster).unwrap();
        let entries = (0..BLOCKS).map(entry).collect();
        let chunk = Chunk { previous: None, start: Position::default(), checkpoint: None, entries };
        let name = archive.put_chunk(owner.partition, 0, chunk).await.unwrap().name;
        store.0.lock()[9 * BLOCK_BYTES + BLOCK_BYTES / 2] ^= u8::from(is_damaged);
        let chunks = Chunks { list: vec![archive.stored(owner.partition, name)], damage: None };
        let reader = Reader::new(archives.clone(), owner);
        let budget = BackgroundBudget::default();
        for index in 0..BLOCKS {
            let read = reader.read(&chunks, Seek::Index(index), 1, &budget).await;
            let is_same = read.map(|entries| entries[0].payload == entry(index).payload);
            assert_eq!(
                is_same.map_err(|error| error.is_damage()),
                if is_damaged && index == 9 { Err(true) } else { Ok(true) }
            );
        }
        assert_eq!((!is_damaged).then(|| archives.traffic(Operation::Get).requests), requests);
    }
}
