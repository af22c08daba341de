//! The turns of requests other than appends. Their size is the time for which they run.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use quorate_node_cluster::budget::{Flow, Ticket};
use tokio::{
    task::yield_now,
    time::{Instant, timeout},
};

use super::{Load, TURN_WAIT_MAX};

/// The size of a request has one unit for each such time that its connection's previous request ran.
const TIME_PER_UNIT: Duration = Duration::from_micros(10);
/// The largest size of a request, so that a pause of the process is not held against a connection.
const SIZE_MAX: u32 = 1_024;
/// After requests of this total size, those that had to wait let the runtime poll its sockets. A busy runtime does that
/// only after hundreds of tasks, however long they run, and no queue can favor a request that has not been read.
const YIELD_AFTER: u32 = 200;

/// The place of a request in the queue.
///
/// A connection takes it when it reads the request, and not in the request's task. Otherwise the backlog would be in
/// the scheduler, and a request that never waits would leave the window before the next one enters it.
#[derive(Debug)]
#[must_use]
pub struct QueuedRequest(Ticket);

impl Load {
    /// Queues a request. `size` holds that of the connection's previous one.
    pub(crate) fn queue_request(&self, flow: Flow, size: &AtomicU32) -> QueuedRequest {
        QueuedRequest(self.requests.enter(flow, size.load(Relaxed)))
    }

    /// Runs a request in its turn, which ends when it first waits. Stores its `size`.
    pub(crate) async fn run_request<T>(
        &self,
        QueuedRequest(mut ticket): QueuedRequest,
        size: &AtomicU32,
        mut request: Pin<&mut impl Future<Output = T>>,
    ) -> T {
        if !ticket.is_admitted() {
            // After the timeout it runs anyway: not every request has a response that tells its client to retry.
            drop(timeout(TURN_WAIT_MAX, ticket.admitted()).await);
            if self.size_since_yield.load(Relaxed) >= YIELD_AFTER {
                yield_now().await;
                self.size_since_yield.store(0, Relaxed);
            }
        }
        let mut ticket = Some(ticket);
        let mut total: u32 = 0;
        poll_fn(|context| {
            let _ticket = ticket.take();
            let began = Instant::now();
            let polled = request.as_mut().poll(context);
            let units = SIZE_MAX.min(began.elapsed().div_duration_f32(TIME_PER_UNIT) as u32);
            total = SIZE_MAX.min(total + units);
            size.store(total, Relaxed);
            self.size_since_yield.fetch_add(units, Relaxed);
            polled
        })
        .await
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::{io::Write, os::unix::net::UnixStream, pin::pin, sync::Arc, thread};

    use quorate_node_cluster::budget::Origin;
    use tokio::{io::AsyncReadExt, runtime::Builder, task::JoinSet};

    use super::*;

    #[test]
    fn a_socket_is_read_while_expensive_requests_wait() {
        const REQUESTS: u32 = 200;
        let runtime = Builder::new_current_thread().event_interval(10 * REQUESTS).enable_all().build().unwrap();
        let (mut sender, receiver) = UnixStream::pair().unwrap();
        receiver.set_nonblocking(true).unwrap();
        let served_before = runtime.block_on(async {
            let load = Arc::new(Load::new(1));
            let flow = Flow { origin: Origin::User(1), connection: 1, partition: None };
            let served = Arc::new(AtomicU32::new(0));
            let first = load.requests.enter(flow, SIZE_MAX);
            let mut tasks = JoinSet::new();
            for _ in 0..REQUESTS {
                let load = load.clone();
                let served = served.clone();
                let size = AtomicU32::new(SIZE_MAX);
                let queued = load.queue_request(flow, &size);
                let request = async move {
                    // Stands in for CPU time.
                    thread::sleep(TIME_PER_UNIT * YIELD_AFTER);
                    served.fetch_add(1, Relaxed)
                };
                tasks.spawn(async move { load.run_request(queued, &size, pin!(request)).await });
            }
            let mut receiver = tokio::net::UnixStream::from_std(receiver).unwrap();
            let reader = tokio::spawn(async move { receiver.read_u8().await.map(|_| served.load(Relaxed)) });
            yield_now().await;
            sender.write_all(&[1]).unwrap();
            drop(first);
            reader.await.unwrap().unwrap()
        });
        assert!(served_before < 10, "{served_before} requests ran first");
    }
}
