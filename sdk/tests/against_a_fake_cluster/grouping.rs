//! Members of consumer groups.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::StreamExt;
use quorate::{
    Client, CommitMode, ErrorCode, GroupConsumer, GroupState, MemberId, Name, OnTruncated, PartitionId, Position,
    ProducerRecord, RebalanceEvent, Record, TopicConfig,
};
use quorate_protocol::Heartbeat;

use crate::{
    cluster::{FakeCluster, orders},
    timing::until,
};

const WAIT: Duration = Duration::from_millis(100);

fn billing() -> Name {
    Name::parse("billing").unwrap()
}

async fn member(client: &Client, mode: CommitMode) -> GroupConsumer {
    let builder = client.group_consumer(&billing(), [orders()]).commit_mode(mode).max_wait(Duration::from_millis(20));
    builder.build().await.unwrap()
}

async fn fill(client: &Client, partitions: u32, records: u64) {
    let producer = client.producer(&orders()).build().await.unwrap();
    for number in 0..records {
        for partition in 0..partitions {
            let record = ProducerRecord { partition: Some(partition), record: Record::new(number.to_string(), 7) };
            drop(producer.send(record).await.unwrap());
        }
    }
    producer.close().await.unwrap();
}

async fn poll_until(member: &mut GroupConsumer, count: usize) -> Vec<(u32, u64)> {
    let mut polled = Vec::new();
    while polled.len() < count {
        polled.extend(member.poll(WAIT).await.unwrap().iter().map(|record| (record.partition, record.offset)));
    }
    polled
}

async fn committed(client: &Client) -> Vec<(u32, u64)> {
    let group = client.group(&billing()).await.unwrap();
    group.committed.iter().map(|(partition, committed)| (partition.index, committed.offset)).collect()
}

#[tokio::test]
async fn members_share_the_partitions_and_what_one_has_processed_the_next_does_not_get() {
    let cluster = FakeCluster::start(1, 4).await;
    let client = cluster.client().await;
    fill(&client, 4, 3).await;
    let mut first = member(&client, CommitMode::AfterProcessing).await;
    assert_eq!(poll_until(&mut first, 12).await.len(), 12);
    assert_eq!(first.assignment().len(), 4);
    let mut second = member(&client, CommitMode::AfterProcessing).await;
    assert!(second.poll(WAIT).await.unwrap().is_empty(), "the first one has not given anything up");
    while first.assignment().len() + second.assignment().len() != 4 || second.assignment().is_empty() {
        assert!(first.poll(WAIT).await.unwrap().is_empty(), "it resumes at its position");
        assert!(second.poll(WAIT).await.unwrap().is_empty(), "all was committed before it was given up");
    }
    assert_eq!(committed(&client).await, [(0, 3), (1, 3), (2, 3), (3, 3)]);
    assert_eq!(client.group(&billing()).await.unwrap().state, GroupState::Stable);
    second.close().await.unwrap();
    while first.assignment().len() < 4 {
        assert!(first.poll(WAIT).await.unwrap().is_empty());
    }
}

#[tokio::test]
async fn what_was_handed_out_and_not_processed_is_not_committed() {
    let cluster = FakeCluster::start(1, 1).await;
    let client = cluster.client().await;
    fill(&client, 1, 5).await;
    let mut first = member(&client, CommitMode::Interval(Duration::ZERO)).await;
    {
        let records = first.stream();
        futures::pin_mut!(records);
        // Asking for the third record means that two were processed.
        for _ in 0..3 {
            records.next().await.unwrap().unwrap();
        }
    }
    // Closing must not commit the third record, which is not processed.
    first.close().await.unwrap();
    assert_eq!(committed(&client).await, [(0, 2)]);
    let mut second = member(&client, CommitMode::Interval(Duration::ZERO)).await;
    assert_eq!(poll_until(&mut second, 3).await, [(0, 2), (0, 3), (0, 4)]);
    second.commit().await.unwrap();
    second.close().await.unwrap();
    assert_eq!(committed(&client).await, [(0, 5)], "it said that it is done");
}

#[tokio::test]
async fn a_stream_that_is_dropped_loses_no_record() {
    let cluster = FakeCluster::start(1, 1).await;
    let client = cluster.client().await;
    fill(&client, 1, 6).await;
    let mut member = member(&client, CommitMode::Manual).await;
    let mut seen = Vec::new();
    for _ in 0..3 {
        let records = member.stream();
        futures::pin_mut!(records);
        seen.push(records.next().await.unwrap().unwrap().offset);
    }
    seen.extend(poll_until(&mut member, 3).await.iter().map(|(_, offset)| offset));
    assert_eq!(seen, [0, 1, 2, 3, 4, 5]);
    assert!(committed(&client).await.is_empty());
    member.commit().await.unwrap();
    assert_eq!(committed(&client).await, [(0, 6)]);
}

#[tokio::test]
async fn a_member_that_was_given_up_says_what_it_has_lost_and_joins_anew() {
    let cluster = FakeCluster::start(1, 2).await;
    let client = cluster.client().await;
    fill(&client, 2, 1).await;
    let events: Arc<Mutex<Vec<RebalanceEvent>>> = Arc::default();
    let told = Arc::clone(&events);
    let builder = client.group_consumer(&billing(), [orders()]).commit_mode(CommitMode::Manual);
    let builder = builder.on_rebalance(move |event| told.lock().unwrap().push(event.clone()));
    let mut member = builder.max_wait(Duration::from_millis(20)).build().await.unwrap();
    poll_until(&mut member, 2).await;
    let before = member.member().unwrap();
    cluster.expel(&billing(), before);
    // The records are read again, since nothing was committed.
    poll_until(&mut member, 2).await;
    assert_ne!(member.member().unwrap(), before);
    let all: Vec<PartitionId> = member.assignment();
    let events = events.lock().unwrap();
    assert_eq!(
        events[..],
        [RebalanceEvent::Assigned(all.clone()), RebalanceEvent::Lost(all.clone()), RebalanceEvent::Assigned(all)]
    );
}

#[tokio::test]
async fn a_member_that_is_closed_may_write_its_results_before_their_records_are_committed() {
    let cluster = Arc::new(FakeCluster::start(1, 1).await);
    let client = cluster.client().await;
    fill(&client, 1, 2).await;
    let told = Arc::clone(&cluster);
    let seen = Arc::new(Mutex::new(None));
    let commits = Arc::clone(&seen);
    let builder =
        client.group_consumer(&billing(), [orders()]).commit_mode(CommitMode::Interval(Duration::from_secs(60)));
    let builder = builder.on_rebalance(move |event| {
        if matches!(event, RebalanceEvent::Revoked(_)) {
            *commits.lock().unwrap() = Some(told.state().groups.commits);
        }
    });
    let mut member = builder.max_wait(Duration::from_millis(20)).build().await.unwrap();
    poll_until(&mut member, 2).await;
    member.poll(Duration::from_millis(10)).await.unwrap();
    member.close().await.unwrap();
    assert_eq!(*seen.lock().unwrap(), Some(0));
    assert_eq!(committed(&client).await, [(0, 2)]);
}

#[tokio::test]
async fn a_member_that_was_given_up_before_it_commits_what_it_polled_goes_on_without_an_error() {
    let cluster = FakeCluster::start(1, 1).await;
    let client = cluster.client().await;
    fill(&client, 1, 3).await;
    let mut member = member(&client, CommitMode::AfterProcessing).await;
    poll_until(&mut member, 3).await;
    // As after a long stop: the member does not know yet that it was removed when the next poll commits.
    cluster.expel(&billing(), member.member().unwrap());
    assert_eq!(poll_until(&mut member, 3).await, [(0, 0), (0, 1), (0, 2)], "nothing was committed");
    while committed(&client).await != [(0, 3)] {
        member.poll(WAIT).await.unwrap();
    }
}

#[tokio::test]
async fn a_member_that_has_joined_again_does_not_report_the_epoch_of_its_former_id() {
    let cluster = FakeCluster::start(1, 1).await;
    let client = cluster.client().await;
    fill(&client, 1, 1).await;
    let mut member = member(&client, CommitMode::Manual).await;
    poll_until(&mut member, 1).await;
    let former = member.member().unwrap();
    let epoch = member.epoch().unwrap();
    cluster.expel(&billing(), former);
    // The heartbeat task joins again without a poll.
    until("the member joins again", || member.member().is_some_and(|id| id != former)).await;
    assert_eq!(member.epoch(), None);
    poll_until(&mut member, 1).await;
    assert!(member.epoch() > Some(epoch));
}

#[tokio::test]
async fn a_commit_of_who_is_no_member_yet_or_not_any_more_is_refused() {
    let cluster = FakeCluster::start(1, 1).await;
    let client = cluster.client().await;
    fill(&client, 1, 2).await;
    let mut member = member(&client, CommitMode::Manual).await;
    let partition = PartitionId { topic: client.topic(&orders()).await.unwrap().id, index: 0 };
    let early = member.commit_offsets(&[(partition, 1)]).await.unwrap_err();
    assert_eq!((early.code(), early.has_no_side_effects()), (Some(ErrorCode::UnknownMember), true), "{early}");
    poll_until(&mut member, 2).await;
    // The group removes the member, which cannot rejoin.
    cluster.expel(&billing(), member.member().unwrap());
    cluster.state().groups.deaf = true;
    while !member.assignment().is_empty() {
        assert!(member.poll(WAIT).await.unwrap().is_empty());
    }
    let late = member.commit_offsets(&[(partition, 2)]).await.unwrap_err();
    assert_eq!(late.code(), Some(ErrorCode::UnknownMember), "{late}");
    assert!(committed(&client).await.is_empty());
}

#[tokio::test]
async fn a_member_whose_coordinator_is_silent_stops_reading_when_its_session_is_over() {
    let cluster = FakeCluster::start(1, 1).await;
    let client = cluster.client().await;
    let builder = client.group_consumer(&billing(), [orders()]).session_timeout(Duration::from_secs(1));
    let mut member = builder.max_wait(Duration::from_millis(20)).build().await.unwrap();
    member.poll(WAIT).await.unwrap();
    assert_eq!(member.assignment().len(), 1);
    cluster.state().groups.deaf = true;
    let mut lost = false;
    for _ in 0..40 {
        lost |= member.poll(WAIT).await.is_err() || member.assignment().is_empty();
        if lost {
            break;
        }
    }
    assert!(lost, "another one may read it by now");
}

#[tokio::test]
async fn a_member_whose_heartbeats_are_interrupted_keeps_its_session() {
    // The client retries the first error within the call. After the second, the member sends a new heartbeat.
    for code in [ErrorCode::NotReady, ErrorCode::InvalidRequest] {
        let cluster = FakeCluster::start(1, 1).await;
        let client = cluster.client().await;
        let session = Duration::from_secs(4);
        let mut member = client.group_consumer(&billing(), [orders()]).session_timeout(session).build().await.unwrap();
        cluster.state().groups.interrupt = Some((session / 8, code));
        let end = tokio::time::Instant::now() + 2 * session;
        while tokio::time::Instant::now() < end {
            member.poll(WAIT).await.unwrap();
            assert_eq!((member.assignment().len(), cluster.state().groups.heard.len()), (1, 1), "{code:?}");
        }
    }
}

#[tokio::test]
async fn new_partitions_are_read_and_a_commit_that_fails_is_made_up_for() {
    let cluster = FakeCluster::start(1, 1).await;
    let client = cluster.client().await;
    fill(&client, 1, 2).await;
    let mut member = member(&client, CommitMode::Interval(Duration::ZERO)).await;
    cluster.state().groups.refuse_commits = vec![ErrorCode::MemberFenced];
    poll_until(&mut member, 2).await;
    while committed(&client).await != [(0, 2)] {
        member.poll(Duration::from_millis(10)).await.unwrap();
    }
    assert!(cluster.state().groups.commits >= 2);
}

#[tokio::test]
async fn a_committed_offset_whose_record_was_deleted_is_reported_or_skipped_as_asked() {
    let cluster = FakeCluster::start(1, 1).await;
    let client = cluster.client().await;
    fill(&client, 1, 10).await;
    let partition = PartitionId { topic: client.topic(&orders()).await.unwrap().id, index: 0 };
    client.reset_group(&billing(), &[(partition, Some(2))]).await.unwrap();
    client.trim(&orders(), 0, 6).await.unwrap();
    let with =
        |policy| client.group_consumer(&billing(), [orders()]).commit_mode(CommitMode::Manual).on_truncated(policy);
    let mut strict = with(OnTruncated::Error).build().await.unwrap();
    let error = loop {
        match strict.poll(Duration::from_secs(5)).await {
            Ok(records) => assert!(records.is_empty()),
            Err(error) => break error,
        }
    };
    assert_eq!(error.code(), Some(ErrorCode::OffsetOutOfRange), "{error}");
    strict.close().await.unwrap();
    let mut first = with(OnTruncated::First).build().await.unwrap();
    assert_eq!(poll_until(&mut first, 4).await[0], (0, 6));
    first.close().await.unwrap();
    let mut last = with(OnTruncated::Last).max_wait(Duration::from_millis(20)).build().await.unwrap();
    while last.position(partition) != Some(10) {
        assert!(last.poll(WAIT).await.unwrap().is_empty());
    }
}

#[tokio::test]
async fn what_comes_between_two_members_that_begin_at_the_end_is_not_skipped() {
    for mode in [CommitMode::default(), CommitMode::AfterProcessing, CommitMode::Manual] {
        let cluster = FakeCluster::start(1, 1).await;
        let client = cluster.client().await;
        fill(&client, 1, 2).await;
        let at_end = || client.group_consumer(&billing(), [orders()]).from(Position::Last).commit_mode(mode);
        let mut first = at_end().max_wait(Duration::from_millis(20)).build().await.unwrap();
        assert!(first.poll(WAIT).await.unwrap().is_empty());
        first.close().await.unwrap();
        fill(&client, 1, 3).await;
        let mut second = at_end().build().await.unwrap();
        let polled = tokio::time::timeout(Duration::from_secs(5), poll_until(&mut second, 3)).await;
        assert_eq!(polled, Ok(vec![(0, 2), (0, 3), (0, 4)]), "{mode:?}");
    }
}

#[tokio::test]
async fn a_member_seeks_before_anything_is_handed_out_of_what_it_takes_up() {
    let cluster = FakeCluster::start(1, 2).await;
    let client = cluster.client().await;
    fill(&client, 2, 5).await;
    let mut member = member(&client, CommitMode::Manual).await;
    while member.assignment().is_empty() {
        assert!(member.poll(WAIT).await.unwrap().is_empty());
    }
    for partition in member.assignment() {
        member.seek(partition, Position::Offset(4)).await.unwrap();
    }
    assert!(poll_until(&mut member, 2).await.iter().all(|(_, offset)| *offset == 4));
}

/// Waits until the last heartbeat of a member meets a condition.
async fn heard(cluster: &FakeCluster, member: MemberId, wanted: impl Fn(&Heartbeat) -> bool) {
    until("the expected heartbeat arrives", || cluster.state().groups.heard.get(&member).is_some_and(&wanted)).await;
}

#[tokio::test]
async fn a_member_may_seek_also_when_the_poll_that_took_partitions_up_was_dropped() {
    let cluster = FakeCluster::start(1, 2).await;
    let client = cluster.client().await;
    let mode = CommitMode::Interval(Duration::MAX);
    let mut other = member(&client, mode).await;
    let mut one = member(&client, mode).await;
    while other.assignment().len() != 1 || one.assignment().len() != 1 {
        assert!(other.poll(WAIT).await.unwrap().is_empty());
        assert!(one.poll(WAIT).await.unwrap().is_empty());
    }
    fill(&client, 2, 3).await;
    assert_eq!(poll_until(&mut one, 3).await, [(1, 0), (1, 1), (1, 2)]);
    let id = one.member().unwrap();
    cluster.state().groups.lookups_held = true;
    other.close().await.unwrap();
    let third = async {
        heard(&cluster, id, |beat| beat.owned.len() == 2).await;
        // While `one` starts to read partition 0, it has to give up partition 1, and the commit for that does not
        // finish.
        let third = member(&client, mode).await;
        let epoch = cluster.state().groups.state.assignment(&billing(), id).unwrap().epoch;
        heard(&cluster, id, |beat| beat.epoch == epoch).await;
        cluster.state().groups.refuse_commits = vec![ErrorCode::NotReady; 1_000];
        cluster.state().groups.lookups_held = false;
        until("a commit arrives", || cluster.state().groups.commits > 0).await;
        third
    };
    let _third = tokio::select! {
        polled = one.poll(Duration::MAX) => panic!("it was to be dropped: {polled:?}"),
        third = third => third,
    };
    cluster.state().groups.refuse_commits.clear();
    assert!(one.poll(Duration::from_secs(5)).await.unwrap().is_empty(), "it must have a chance to seek");
    assert_eq!(poll_until(&mut one, 3).await, [(0, 0), (0, 1), (0, 2)]);
}

#[tokio::test]
async fn members_seek_and_pause_and_know_their_lag() {
    let cluster = FakeCluster::start(1, 1).await;
    let client = cluster.client().await;
    fill(&client, 1, 4).await;
    let builder = client.group_consumer(&billing(), [orders()]).from(Position::Last).commit_mode(CommitMode::Manual);
    let mut member = builder.max_wait(Duration::from_millis(20)).build().await.unwrap();
    assert!(member.poll(WAIT).await.unwrap().is_empty());
    let partition = member.assignment()[0];
    assert_eq!(member.lag().await.unwrap()[&partition].records, 0);
    member.seek(partition, Position::Offset(1)).await.unwrap();
    let lag = member.lag().await.unwrap()[&partition];
    assert!(lag.records == 3 && lag.time > Duration::from_secs(3_600), "timestamps are of 1970: {lag:?}");
    member.pause(partition).unwrap();
    assert!(member.poll(WAIT).await.unwrap().is_empty());
    member.resume(partition).unwrap();
    assert_eq!(poll_until(&mut member, 3).await, [(0, 1), (0, 2), (0, 3)]);
    let elsewhere = PartitionId { index: 7, ..partition };
    assert_eq!(member.pause(elsewhere).unwrap_err().code(), Some(ErrorCode::UnknownPartition));
    assert!(member.seek(elsewhere, Position::First).await.is_err());
}

#[tokio::test]
async fn groups_are_listed_reset_and_deleted() {
    let cluster = FakeCluster::start(1, 1).await;
    let client = cluster.client().await;
    fill(&client, 1, 3).await;
    assert_eq!(client.group(&billing()).await.unwrap_err().code(), Some(ErrorCode::UnknownGroup));
    let mut member = member(&client, CommitMode::AfterProcessing).await;
    poll_until(&mut member, 3).await;
    assert!(member.poll(WAIT).await.unwrap().is_empty());
    let partition = member.assignment()[0];
    let refused = client.reset_group(&billing(), &[(partition, Some(0))]).await.unwrap_err();
    assert_eq!(refused.code(), Some(ErrorCode::GroupNotEmpty), "{refused}");
    member.close().await.unwrap();
    let names: BTreeSet<Name> = client.groups().await.unwrap().into_iter().map(|group| group.name).collect();
    assert_eq!(names, BTreeSet::from([billing()]));
    client.reset_group(&billing(), &[(partition, Some(1))]).await.unwrap();
    assert_eq!(committed(&client).await, [(0, 1)]);
    client.delete_group(&billing()).await.unwrap();
    assert_eq!(client.delete_group(&billing()).await.unwrap_err().code(), Some(ErrorCode::UnknownGroup));
}

#[tokio::test]
async fn settings_beyond_their_bounds_are_refused_before_anything_is_sent() {
    let cluster = FakeCluster::start(1, 1).await;
    let client = cluster.client().await;
    let group = || client.group_consumer(&billing(), [orders()]);
    for (builder, word) in [
        (client.group_consumer(&billing(), []), "topics"),
        (group().session_timeout(Duration::ZERO), "session_timeout"),
        (group().rebalance_timeout(Duration::MAX), "rebalance_timeout"),
        (group().client_name("x".repeat(250)), "client_name"),
        (group().fetch_bytes(0), "fetch_bytes"),
    ] {
        let error = builder.build().await.unwrap_err().to_string();
        assert!(error.contains(word), "{error}");
    }
    assert!(client.groups().await.unwrap().is_empty());
    assert_eq!(TopicConfig::default().partitions, 1);
}
