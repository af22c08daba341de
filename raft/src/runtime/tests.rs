use std::{
    pin::{Pin, pin},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll, Wake, Waker},
};

use futures::future::join_all;
use openraft::{
    AsyncRuntime,
    async_runtime::{
        Mpsc, MpscReceiver, MpscSender, MpscWeakSender, SendError,
        watch::{Watch, WatchReceiver, WatchSender},
    },
    rt::testing::Suite,
};

use super::{
    Runtime,
    mpsc::{NotSent, Queues, Sender, queue},
    watch::Watches,
};

/// Counts how often it is woken.
#[derive(Default)]
struct Alarm(AtomicUsize);

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Relaxed);
    }
}

impl Alarm {
    fn rang(&self) -> usize {
        self.0.load(Relaxed)
    }
}

fn alarm() -> (Arc<Alarm>, Waker) {
    let alarm = Arc::new(Alarm::default());
    (alarm.clone(), alarm.into())
}

fn poll<F: Future>(future: Pin<&mut F>, waker: &Waker) -> Poll<F::Output> {
    future.poll(&mut Context::from_waker(waker))
}

#[test]
fn it_is_what_openraft_expects() {
    Suite::<Runtime>::test_all();
}

#[test]
fn blocked_senders_get_their_messages_back_from_a_receiver_that_is_dropped() {
    let (sender, receiver) = Queues::channel(1);
    let (alarms, wakers): (Vec<_>, Vec<_>) = (0..2).map(|_| alarm()).unzip();
    assert_eq!(poll(pin!(sender.send("in the queue")), &wakers[0]), Poll::Ready(Ok(())));
    let mut first = Box::pin(sender.send("first"));
    let mut second = Box::pin(sender.send("second"));
    assert!(poll(first.as_mut(), &wakers[0]).is_pending());
    assert!(poll(second.as_mut(), &wakers[1]).is_pending());
    drop(receiver);
    assert_eq!(alarms.iter().map(|alarm| alarm.rang()).collect::<Vec<_>>(), [1, 1]);
    let returned = |sent: Poll<Result<(), SendError<&'static str>>>| match sent {
        Poll::Ready(Err(error)) => error.0,
        other => panic!("{other:?}"),
    };
    assert_eq!(returned(poll(second.as_mut(), &wakers[1])), "second");
    assert_eq!(returned(poll(first.as_mut(), &wakers[0])), "first");
}

#[test]
fn blocked_senders_are_served_in_their_order_except_those_that_gave_up() {
    let (sender, mut receiver) = Queues::channel(1);
    let (alarms, wakers): (Vec<_>, Vec<_>) = (0..4).map(|_| alarm()).unzip();
    assert!(poll(pin!(sender.send(0)), &wakers[0]).is_ready());
    let mut blocked: Vec<_> = (1..4).map(|message| Some(Box::pin(sender.send(message)))).collect();
    for (send, waker) in blocked.iter_mut().flatten().zip(&wakers[1..]) {
        assert!(poll(send.as_mut(), waker).is_pending());
    }
    blocked[0] = None;
    assert_eq!(receiver.try_recv(), Ok(0));
    // The room belongs to the second. One that comes only now must not overtake.
    assert_eq!(alarms.iter().map(|alarm| alarm.rang()).collect::<Vec<_>>(), [0, 0, 1, 0]);
    let mut late = Box::pin(sender.send(4));
    assert!(poll(late.as_mut(), &wakers[0]).is_pending());
    assert!(blocked[1].take().is_some_and(|mut send| poll(send.as_mut(), &wakers[2]).is_ready()));
    assert_eq!(receiver.try_recv(), Ok(2));
    // The third has the slot now. It gives up, so its message is not sent, and the slot goes to the next.
    blocked[2] = None;
    assert!(receiver.try_recv().is_err());
    assert_eq!((alarms[0].rang(), sender.try_send(5)), (1, Err(NotSent::Full)));
    assert!(poll(late.as_mut(), &wakers[0]).is_ready());
    assert_eq!(receiver.try_recv(), Ok(4));
    assert_eq!(sender.try_send(5), Ok(()));
}

#[test]
fn who_does_not_wait_for_room_is_told_why_there_is_none() {
    let (sender, mut receiver) = queue(2);
    assert_eq!([1, 2, 3].map(|message| sender.try_send(message)), [Ok(()), Ok(()), Err(NotSent::Full)]);
    assert_eq!(poll(pin!(receiver.next()), Waker::noop()), Poll::Ready(Some(1)));
    assert_eq!(sender.try_send(4), Ok(()));
    assert!(!sender.is_closed());
    drop(receiver);
    assert_eq!((sender.try_send(5), sender.is_closed()), (Err(NotSent::Closed), true));
}

#[test]
fn the_waker_of_the_last_poll_counts() {
    let [(old, old_waker), (new, new_waker)] = [alarm(), alarm()];
    let rang = |times| assert_eq!((old.rang(), new.rang()), (0, times));

    let (sender, mut receiver) = Queues::channel(1);
    let mut receive = Box::pin(receiver.recv());
    assert!(poll(receive.as_mut(), &old_waker).is_pending());
    assert!(poll(receive.as_mut(), &new_waker).is_pending());
    assert!(poll(pin!(sender.send(1)), Waker::noop()).is_ready());
    rang(1);
    assert_eq!(poll(receive.as_mut(), &new_waker), Poll::Ready(Some(1)));
    drop(receive);

    assert!(poll(pin!(sender.send(2)), Waker::noop()).is_ready());
    let mut send = Box::pin(sender.send(3));
    assert!(poll(send.as_mut(), &old_waker).is_pending());
    assert!(poll(send.as_mut(), &new_waker).is_pending());
    assert_eq!(receiver.try_recv(), Ok(2));
    rang(2);

    let (sender, mut receiver) = Watches::channel(1);
    let mut change = Box::pin(receiver.changed());
    assert!(poll(change.as_mut(), &old_waker).is_pending());
    assert!(poll(change.as_mut(), &new_waker).is_pending());
    assert!(sender.send(2).is_ok());
    rang(3);
    assert_eq!(poll(change.as_mut(), &new_waker), Poll::Ready(Ok(())));
}

#[test]
fn a_dropped_receiver_is_not_woken() {
    let (alarm, waker) = alarm();
    let (sender, mut receiver) = Watches::channel(1);
    let mut other = receiver.clone();
    let mut stays = Box::pin(other.changed());
    {
        let mut change = Box::pin(receiver.changed());
        assert!(poll(change.as_mut(), &waker).is_pending());
        assert!(poll(stays.as_mut(), Waker::noop()).is_pending());
    }
    assert!(poll(pin!(receiver.changed()), &waker).is_pending());
    assert_eq!(Arc::strong_count(&alarm), 4, "a receiver has one place among the waiters");
    drop(receiver);
    assert_eq!(Arc::strong_count(&alarm), 2, "the waker was kept");
    assert!(sender.send(2).is_ok());
    assert_eq!(alarm.rang(), 0);
    assert!(poll(stays.as_mut(), Waker::noop()).is_ready());
}

#[test]
fn a_queue_returns_the_memory_of_a_burst() {
    let (sender, mut receiver) = Queues::channel(1_000);
    for message in 0..1_000 {
        assert!(poll(pin!(sender.send(message)), Waker::noop()).is_ready());
    }
    assert!(receiver.slots() >= 1_000);
    assert!((0..1_000).all(|message| receiver.try_recv() == Ok(message)));
    assert_eq!(receiver.slots(), 0);
}

/// A proposal on its way into a replica may hold the last handle of that replica.
#[test]
fn messages_may_use_their_own_queue_when_they_are_dropped() {
    struct Message(#[expect(dead_code, reason = "only dropped")] Sender<Message>);
    let (sender, receiver) = Queues::channel(2);
    let weak = sender.downgrade();
    assert!(poll(pin!(sender.send(Message(sender.clone()))), Waker::noop()).is_ready());
    drop(sender);
    assert!(weak.upgrade().is_some());
    drop(receiver);
    assert!(weak.upgrade().is_none());
}

const SENDERS: usize = 8;
const MESSAGES: usize = 5_000;

#[test]
fn many_threads_send_through_a_narrow_queue() {
    Runtime::new(4).block_on(async {
        let (sender, mut receiver) = Queues::channel(3);
        let tasks = (0..SENDERS).map(|id| {
            let sender = sender.clone();
            Runtime::spawn(async move {
                for number in 0..MESSAGES {
                    let mut send = pin!(sender.send((id, number)));
                    // Every other one is blocked under another task's waker first.
                    if number % 2 == 0 && poll(send.as_mut(), Waker::noop()).is_ready() {
                        continue;
                    }
                    assert!(send.await.is_ok());
                }
            })
        });
        let tasks: Vec<_> = tasks.collect();
        drop(sender);
        let mut next = [0; SENDERS];
        while let Some((id, number)) = receiver.recv().await {
            assert_eq!(number, next[id], "the order of sender {id}");
            next[id] += 1;
        }
        assert_eq!(next, [MESSAGES; SENDERS]);
        assert!(join_all(tasks).await.iter().all(Result::is_ok));
    });
}

#[test]
fn many_threads_see_the_last_value() {
    Runtime::new(4).block_on(async {
        let (sender, receiver) = Watches::channel(0);
        let watchers = (0..SENDERS).map(|_| {
            let mut receiver = receiver.clone();
            Runtime::spawn(async move {
                let mut last = 0;
                while receiver.changed().await.is_ok() {
                    let value = *receiver.borrow_watched();
                    assert!(value >= last, "{value} after {last}");
                    last = value;
                }
                last
            })
        });
        let watchers: Vec<_> = watchers.collect();
        let senders = (0..SENDERS).map(|_| {
            let sender = sender.clone();
            Runtime::spawn(async move {
                for _ in 0..MESSAGES {
                    sender.send_if_modified(|value| {
                        *value += 1;
                        true
                    });
                    tokio::task::yield_now().await;
                }
            })
        });
        let senders: Vec<_> = senders.collect();
        drop(sender);
        assert!(join_all(senders).await.iter().all(Result::is_ok));
        for last in join_all(watchers).await {
            assert_eq!(last.ok(), Some(SENDERS * MESSAGES));
        }
    });
}
