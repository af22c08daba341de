//! Admission control: the work of clients waits in fair queues before it starts, and not in the scheduler, the writers
//! and the network, where all clients would wait behind it. See `docs/internals/overload.md`.
//!
//! * `window`: the number of appends in progress.
//! * `congestion`: the resource for which they queue.
//! * `overload`: the verdict that operators see.
//! * `control`: the task that connects these.

mod congestion;
mod control;
mod overload;
mod window;

use std::{
    future::poll_fn,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU32, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use quorate_node_cluster::budget::{FairQueue, Flow, Ticket};
use tokio::{
    task::yield_now,
    time::{Instant, timeout},
};

pub use self::congestion::Resource;
pub(crate) use self::control::control_load;
use self::window::{WINDOW_INITIAL, WINDOW_MIN};

/// The size of an append has one unit for this many bytes. A small append needs the CPU time of four units.
const BYTES_PER_UNIT: usize = 4 << 10;
/// The size of any other request has one unit for each such time that its connection's previous request ran.
const TIME_PER_UNIT: Duration = Duration::from_micros(10);
/// The largest size of a request, so that a pause of the process is not held against a connection.
const REQUEST_SIZE_MAX: u32 = 1_024;
/// A request of this size that had to wait lets the runtime poll its sockets first. A busy runtime does that only after
/// hundreds of tasks, however long they run, and no queue can favor a request that has not been read.
const YIELD_SIZE_MIN: u32 = 10;
/// The window of other requests, for each worker thread. They are in progress only until they first wait.
const REQUEST_WINDOW_PER_THREAD: u64 = 64;
/// The longest time that work waits for its turn.
pub(crate) const TURN_WAIT_MAX: Duration = Duration::from_secs(30);

/// The queues of a node.
#[derive(Debug)]
pub struct Load {
    appends: Arc<FairQueue>,
    requests: Arc<FairQueue>,
    delayed: AtomicU64,
    waited_us: AtomicU64,
    overloaded_by: Mutex<Option<Resource>>,
}

/// The figures of [`Load`] for metrics.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct LoadStats {
    /// The number of batches and other requests that have waited in a queue.
    pub delayed: u64,
    /// The sum of their waits.
    pub waited: Duration,
    /// The current window of appends.
    pub append_window: u64,
    /// The congested resource, if the node is overloaded.
    pub overloaded_by: Option<Resource>,
}

impl Load {
    pub(crate) fn new(worker_threads: usize) -> Self {
        let request_window = REQUEST_WINDOW_PER_THREAD * worker_threads as u64;
        Self {
            appends: FairQueue::new(WINDOW_INITIAL, WINDOW_MIN),
            requests: FairQueue::new(request_window, request_window),
            delayed: AtomicU64::new(0),
            waited_us: AtomicU64::new(0),
            overloaded_by: Mutex::new(None),
        }
    }

    /// Queues a batch of this size.
    pub(crate) fn queue_append(&self, flow: Flow, bytes: usize) -> Ticket {
        self.appends.enter(flow, u32::try_from(bytes / BYTES_PER_UNIT).unwrap_or(u32::MAX))
    }

    /// Runs a request in its turn. `size` holds that of the connection's previous request, and then that of this one.
    pub(crate) async fn run_request<T>(
        &self,
        flow: Flow,
        size: &AtomicU32,
        mut request: Pin<&mut impl Future<Output = T>>,
    ) -> T {
        let expected_size = size.load(Relaxed);
        let mut ticket = self.requests.enter(flow, expected_size);
        if !ticket.is_admitted() {
            // After the timeout it runs anyway: not every request has a response that tells its client to retry.
            drop(timeout(TURN_WAIT_MAX, ticket.admitted()).await);
            if expected_size >= YIELD_SIZE_MIN {
                yield_now().await;
            }
        }
        let mut ticket = Some(ticket);
        poll_fn(|context| {
            let Some(_ticket) = ticket.take() else { return request.as_mut().poll(context) };
            let began = Instant::now();
            let polled = request.as_mut().poll(context);
            let units = began.elapsed().div_duration_f32(TIME_PER_UNIT) as u32;
            size.store(units.min(REQUEST_SIZE_MAX), Relaxed);
            polled
        })
        .await
    }

    /// Returns the current figures.
    pub fn stats(&self) -> LoadStats {
        LoadStats {
            delayed: self.delayed.load(Relaxed),
            waited: Duration::from_micros(self.waited_us.load(Relaxed)),
            append_window: self.appends.window(),
            overloaded_by: *self.overloaded_by.lock(),
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::{io::Write, os::unix::net::UnixStream, pin::pin};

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
            let first = load.requests.enter(flow, REQUEST_SIZE_MAX);
            let mut tasks = JoinSet::new();
            for _ in 0..REQUESTS {
                let load = load.clone();
                let served = served.clone();
                tasks.spawn(async move {
                    let size = AtomicU32::new(REQUEST_SIZE_MAX);
                    load.run_request(flow, &size, pin!(async { served.fetch_add(1, Relaxed) })).await
                });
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
