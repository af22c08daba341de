//! Tests offset commits with `group.protocol=consumer`.

use super::*;
use crate::KafkaOffset;

impl Client {
    fn commit(&self, coordinator: &mut Coordinator, index: u32, offset: u64) -> Answer {
        let caller = Caller { member: self.id.clone(), instance: None, generation: self.epoch };
        let offset = KafkaOffset { offset, leader_epoch: -1, metadata: String::new() };
        coordinator.call(KafkaRequest::Commit { group: group(), caller, offsets: vec![(at(index), offset)] })
    }

    fn committed(&self, coordinator: &mut Coordinator) -> Answer {
        let reader = Some((self.id.clone(), self.epoch));
        coordinator.call(KafkaRequest::Committed { group: group(), reader, partitions: None })
    }
}

#[test]
fn a_lost_partition_can_be_committed_only_at_the_current_epoch() {
    let mut coordinator = Coordinator::new();
    let mut one = Client::new("one");
    let mut other = Client::new("other");
    settle(&mut coordinator, &mut [&mut one]);
    let before = one.clone();
    settle(&mut coordinator, &mut [&mut other, &mut one]);
    let lost = other.owned[0].index;
    let kept = one.owned[0].index;
    assert_eq!(before.commit(&mut coordinator, lost, 1), Err(KafkaRefusal::StaleEpoch));
    assert!(before.commit(&mut coordinator, kept, 1).is_ok(), "it has had this one since then");
    assert!(other.commit(&mut coordinator, lost, 2).is_ok());
    assert!(one.commit(&mut coordinator, lost, 1).is_ok(), "some applications commit all offsets that they know");
    let ahead = Client { epoch: one.epoch + 1, ..one.clone() };
    assert_eq!(ahead.commit(&mut coordinator, kept, 1), Err(KafkaRefusal::StaleEpoch));
    assert_eq!(ahead.committed(&mut coordinator), Err(KafkaRefusal::StaleEpoch));
    assert!(one.committed(&mut coordinator).is_ok());
    for outside in [Client::new("nobody"), Client { epoch: -1, ..Client::default() }] {
        assert_eq!(outside.commit(&mut coordinator, kept, 1), Err(KafkaRefusal::UnknownMember));
    }
    // Tools may look at any time.
    let asked = KafkaRequest::Committed { group: group(), reader: None, partitions: None };
    assert!(matches!(coordinator.call(asked), Ok(KafkaAnswer::Committed(offsets, _)) if offsets.len() == 2));
    one.leave(&mut coordinator, -1).unwrap();
    assert_eq!(before.commit(&mut coordinator, kept, 1), Err(KafkaRefusal::UnknownMember));
}

#[test]
fn a_member_still_commits_what_it_gives_up() {
    let mut coordinator = Coordinator::new();
    let mut one = Client::new("one");
    let mut other = Client::new("other");
    settle(&mut coordinator, &mut [&mut one]);
    other.beat(&mut coordinator).unwrap();
    for _ in 0..2 {
        (0..4).for_each(|index| assert!(one.commit(&mut coordinator, index, 5).is_ok()));
        one.beat(&mut coordinator).unwrap();
    }
    let deleted = KafkaRequest::DeleteOffsets { group: group(), partitions: vec![at(0)] };
    assert_eq!(coordinator.call(deleted), Ok(KafkaAnswer::OffsetsDeleted(vec![false])), "its topic is read");
}
