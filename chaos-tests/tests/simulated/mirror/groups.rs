//! The offsets of consumer groups.

use quorate::{Name, PartitionId, mirror::MirrorState};
use quorate_chaos_tests::harness::until;
use quorate_fake_kafka::Format;
use quorate_mirror::Selection;

use super::{Copier, Setup, WITHIN, name, records};

impl Setup {
    /// The offset of a group in the first partition of `orders`.
    pub(super) async fn offset(&self, group: &str) -> Option<u64> {
        let group = self.client.group(&Name::parse_group(group).unwrap()).await.ok()?;
        group.committed.iter().find(|(partition, _)| partition.index == 0).map(|(_, committed)| committed.offset)
    }

    async fn wait_for_offset(&self, group: &str, offset: u64) {
        let has_offset = async || match self.offset(group).await {
            Some(found) if found == offset => Ok(()),
            other => Err(format!("{other:?}")),
        };
        until("the offset is copied", WITHIN, has_offset).await;
    }

    pub(super) async fn commit_locally(&self, group: &str, offset: u64) {
        let partition = PartitionId { topic: self.client.topic(&name("orders")).await.unwrap().id, index: 0 };
        self.client.reset_group(&group.parse().unwrap(), &[(partition, Some(offset))]).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_follow_in_both_directions_but_never_pass_the_copy_or_replace_a_local_commit() {
    if crate::is_real_time() {
        return;
    }
    let setup = Setup::new(2).await;
    let source = setup.source();
    source.append(&records(0..10));
    source.append_in_transaction(&records(10..12), Format { producer_id: Some(1), ..Format::default() });
    source.append(&records(12..20));
    let commit = |group, offset| setup.kafka.commit_offset(group, "orders", 0, offset, "");
    for group in ["billing", "billing early", "bill.early", "other"] {
        commit(group, 15);
    }
    let mut mirror = setup.mirror();
    mirror.selection = Selection::new(vec!["orders".parse().unwrap()], vec!["bill*".parse().unwrap()]);
    let copier = Copier::start(mirror);
    setup.wait_for_offset("billing", 10).await;
    source.commit(1);
    setup.wait_for_offset("billing early", 15).await;

    // An open transaction holds back only its own partitions.
    setup.kafka.commit_pending_offset("billing", "orders", 1, 0, "");
    setup.commit_locally("bill.early", 18).await;
    commit("bill.early", 16);
    commit("billing", 3);
    copier.wait_for_line("group bill.early was used in this cluster").await;
    setup.wait_for_offset("billing", 3).await;
    assert_eq!((setup.offset("bill.early").await, setup.offset("other").await), (Some(18), None));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_offsets_of_a_topic_that_was_created_again_are_not_copied() {
    if crate::is_real_time() {
        return;
    }
    let setup = Setup::new(1).await;
    setup.kafka.create_topic("prices", 1);
    setup.kafka.partition("prices", 0).append(&records(0..10));
    setup.source().append(&records(0..10));
    setup.kafka.commit_offset("billing", "orders", 0, 8, "");
    let _copier = Copier::start(setup.mirror_of(&["orders", "prices"]));
    setup.wait_for_offset("billing", 8).await;
    setup.kafka.recreate_topic("orders");
    setup.source().append(&records(0..5));
    setup.kafka.commit_offset("billing", "orders", 0, 2, "");
    setup.wait_for_state(MirrorState::Stopped).await;
    setup.kafka.commit_offset("pricing", "prices", 0, 1, "");
    setup.wait_for_offset("pricing", 1).await;
    assert_eq!(setup.offset("billing").await, Some(8));
}
