#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::SeqCst},
};

use quorate_cluster_config::{GroupKind, ReplicaId};
use tokio::io::{AsyncReadExt, duplex};

use super::*;
use crate::peers::frame::FrameReader;

fn session(number: u64) -> SessionKey {
    SessionKey { kind: GroupKind::Partition, from: ReplicaId(1), to: ReplicaId(2), number }
}

fn body(number: u64, size: usize) -> [Bytes; 2] {
    let bytes: Bytes = (0..size).map(|at| (at as u64 + number) as u8).collect();
    [bytes.slice(..size / 3), bytes.slice(size / 3..)]
}

#[tokio::test]
async fn frames_arrive_in_order_however_large_they_are_and_however_slowly_they_are_read() {
    let sizes = [0, 1, SMALL, SMALL + 1, 100, 100_000, 7, 3 * SMALL, 50_000];
    let outbox = Arc::new(Outbox::new(100_000));
    let (near, far) = duplex(3_000);
    let unsent = outbox.clone();
    tokio::spawn(async move { unsent.write(near).await });
    tokio::spawn(async move {
        for number in 0..500 {
            let size = sizes[number as usize % sizes.len()];
            outbox.send(LaneFrameKind::Request, session(number), &body(number, size)).await.unwrap();
        }
        // All capacity is released once everything is written.
        drop(outbox.capacity.acquire_many(100_000).await.unwrap());
        outbox.put(LaneFrameKind::End, session(500), &[], None);
    });
    let mut reader = FrameReader::new(far);
    for number in 0..500 {
        let frame = reader.next().await.unwrap();
        assert_eq!((frame.kind, frame.session), (LaneFrameKind::Request, session(number)));
        assert_eq!(frame.body, body(number, sizes[number as usize % sizes.len()]).concat());
    }
    assert_eq!(reader.next().await.unwrap().kind, LaneFrameKind::End);
}

#[tokio::test]
async fn a_sender_waiting_for_capacity_fails_when_the_stream_breaks() {
    let outbox = Outbox::new(1_000);
    let (near, far) = duplex(10);
    let full = async { while outbox.send(LaneFrameKind::Request, session(1), &body(1, 300)).await.is_ok() {} };
    let breaks = async {
        tokio::task::yield_now().await;
        drop(far);
    };
    let (error, (), ()) = tokio::join!(outbox.write(near), full, breaks);
    assert_eq!(error.kind(), io::ErrorKind::BrokenPipe);
}

/// Runs an always-ready task that enqueues one small frame per poll. Returns the number of polls until the first frame
/// was written, at most `polls_max`.
fn polls_until_written(frames: usize, polls_max: usize) -> usize {
    // By default, the runtime wakes yielded tasks every 61 polls.
    let runtime = tokio::runtime::Builder::new_current_thread().event_interval(u32::MAX).build().unwrap();
    runtime.block_on(async {
        let outbox = Arc::new(Outbox::new(1 << 20));
        let (near, mut far) = duplex(1 << 20);
        let written = Arc::new(AtomicBool::new(false));
        let unsent = outbox.clone();
        tokio::spawn(async move { unsent.write(near).await });
        let arrived = written.clone();
        tokio::spawn(async move {
            far.read_u8().await.unwrap();
            arrived.store(true, SeqCst);
            far
        });
        // Let both tasks start waiting.
        tokio::task::yield_now().await;
        let mut polls = 0;
        let busy = poll_fn(move |context| {
            if polls < frames {
                outbox.put(LaneFrameKind::Request, session(1), &body(1, 1_000), None);
            }
            polls += 1;
            context.waker().wake_by_ref();
            if written.load(SeqCst) || polls == polls_max { Poll::Ready(polls) } else { Poll::Pending }
        });
        tokio::spawn(busy).await.unwrap()
    })
}

#[test]
fn a_write_waits_for_tasks_that_are_ready_until_there_are_many_bytes() {
    assert_eq!(polls_until_written(10, 1_000), 1_000);
    assert!(polls_until_written(1_000, 1_000) < 100);
}
