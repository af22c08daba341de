//! Tests that pin the stored bytes. The fields of each sample have distinct values, so that a swap changes its bytes.

#![expect(clippy::unwrap_used, reason = "tests")]

use bytes::BytesMut;
use quorate_archive_format::{Chain, Change};
use quorate_layout::{assert_pinned, hex, layout, samples};

use crate::{
    IdleProducer, KeyTable, KeyedBatch, PartitionState, ProducerEntry, ProducerTable, Written,
    compaction::{Compaction, Step},
    entries::{encode, encode_expiry, encode_trim},
    transactions::Transactions,
};

#[test]
fn the_stored_types_are_as_written_down() {
    let types =
        [layout::<Step>(), layout::<Compaction>(), layout::<Transactions>(), layout::<Change>(), layout::<Chain>()];
    assert_pinned("stored-types.txt", types.concat());
}

#[test]
fn trims_and_expiries_have_their_layout() {
    assert_eq!(hex(&encode_trim(2)), "0200000000000000");
    let expiry = encode_expiry(&[IdleProducer { producer_id: 2, last_index: 3 }]);
    assert_eq!(hex(&expiry), "0100000002000000000000000300000000000000");
}

#[test]
fn a_state_with_all_parts_has_its_layout() {
    let mut producers = ProducerTable::default();
    let mut keys = KeyTable::default();
    let written = Written { first_sequence: 7, last_sequence: 8, base_offset: 9, index: 10 };
    let mut producer = ProducerEntry::new(4, true).with(written, 5);
    producer.closed = 6;
    producers.set(3, Some(producer));
    keys.remember(KeyedBatch { key: 11, records: (12, 13), base_offset: 14 });
    let compaction = Compaction::default().with_survivors(15);
    let transactions = samples::<Transactions>().remove(0);
    let chain = samples::<Chain>().remove(0);
    let head = [
        "ff000000000000000200000000000000", // end offset, log start offset
        "01000000030000000000000004000500000000000000c10600000000000000", // one producer
        "070000000800000009000000000000000a00000000000000", // its batch
        "010000000b000000000000000c000d0000000e00000000000000", // one idempotency key
    ];
    let parts = [encode(&compaction), encode(&transactions), encode(&chain)];
    let parts = parts.map(|part| hex(&(part.len() as u32).to_le_bytes()) + &hex(&part));

    let state = PartitionState::new(255, 2, producers, keys);
    let state = state.with_compaction(compaction).with_transactions(transactions).with_chain(chain);
    let mut bytes = BytesMut::new();
    state.encode(&mut bytes);
    assert_eq!(hex(&bytes), head.concat() + &parts.concat());
    assert_eq!(PartitionState::decode(&mut bytes.freeze(), 6).unwrap(), state);

    let state = state.with_mirrored(crate::Mirrored { end_offset: 16, source_epoch: 17 });
    let mut bytes = BytesMut::new();
    state.encode(&mut bytes);
    assert_eq!(hex(&bytes), head.concat() + &parts.concat() + "100000000000000011000000");
    assert_eq!(PartitionState::decode(&mut bytes.freeze(), state.kind()).unwrap(), state);
}
