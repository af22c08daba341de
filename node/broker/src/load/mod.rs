//! Admission control: the work of clients waits in fair queues before it starts, and not in the scheduler, the writers
//! and the network, where all clients would wait behind it. See `docs/internals/overload.md`.
//!
//! * `window`: the number of appends in progress.
//! * `requests`: the turns of all other requests.
//! * `congestion`: the resource for which they queue.
//! * `overload`: the verdict that operators see.
//! * `control`: the task that connects these.

mod congestion;
mod control;
mod overload;
mod requests;
mod window;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use quorate_node_cluster::budget::{FairQueue, Flow, Ticket};

pub(crate) use self::control::control_load;
use self::window::{WINDOW_INITIAL, WINDOW_MIN};
pub use self::{congestion::Resource, requests::QueuedRequest};

/// The size of an append has one unit for this many bytes. A small append needs the CPU time of four units.
const BYTES_PER_UNIT: usize = 4 << 10;
/// The window of other requests, for each worker thread: 128 small ones, or 5 ms of work.
const REQUEST_WINDOW_PER_THREAD: u64 = 512;
/// The longest time that work waits for its turn.
pub(crate) const TURN_WAIT_MAX: Duration = Duration::from_secs(30);

/// The queues of a node.
#[derive(Debug)]
pub struct Load {
    appends: Arc<FairQueue>,
    requests: Arc<FairQueue>,
    /// The total size of the requests that have run since one of them last yielded to the runtime.
    size_since_yield: AtomicU32,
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
            size_since_yield: AtomicU32::new(0),
            delayed: AtomicU64::new(0),
            waited_us: AtomicU64::new(0),
            overloaded_by: Mutex::new(None),
        }
    }

    /// Queues a batch of this size.
    pub(crate) fn queue_append(&self, flow: Flow, bytes: usize) -> Ticket {
        self.appends.enter(flow, u32::try_from(bytes / BYTES_PER_UNIT).unwrap_or(u32::MAX))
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
