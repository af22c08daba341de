//! The Tokio runtime of a node.

use std::thread::available_parallelism;

use tokio::runtime::Builder;

/// A saturated worker thread polls its sockets and timers, and resumes the tasks that have yielded, after this many
/// tasks. More than Tokio's default of 61 saves CPU time, but new requests and pings wait longer.
const TASKS_BETWEEN_POLLS: u32 = 255;
/// The same for a single thread, which has all tasks of the node in one queue.
const TASKS_BETWEEN_POLLS_SINGLE: u32 = 1023;
/// A single thread alternates between the tasks that it has woken and those that other threads have. With Tokio's
/// default, each completed write would wait for 30 other tasks.
const REMOTE_TASK_INTERVAL: u32 = 2;

/// Returns a builder for the runtime on which [`Node::start`](crate::Node::start) should be called. By default it has
/// one thread per core, but at least two, so that one CPU-bound task does not block all others.
///
/// A single worker needs no work stealing, and is the thread that calls
/// [`block_on`](tokio::runtime::Runtime::block_on). The node then runs only during that call.
#[must_use]
pub fn runtime_builder(worker_threads: Option<u32>) -> Builder {
    let per_core = || available_parallelism().map_or(2, |cores| cores.get().max(2));
    let threads = worker_threads.map_or_else(per_core, |threads| threads as usize);
    if threads > 1 {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(threads).event_interval(TASKS_BETWEEN_POLLS).enable_all();
        return builder;
    }
    let mut builder = Builder::new_current_thread();
    builder.event_interval(TASKS_BETWEEN_POLLS_SINGLE).global_queue_interval(REMOTE_TASK_INTERVAL).enable_all();
    builder
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::{sync::mpsc::channel, thread};

    use super::*;

    #[test]
    fn the_setting_is_the_number_of_workers() {
        let workers = |setting| runtime_builder(setting).build().unwrap().metrics().num_workers();
        assert_eq!([Some(1), Some(3)].map(workers), [1, 3]);
        assert!(workers(None) >= 2);
    }

    #[test]
    fn a_single_thread_alternates_between_its_own_tasks_and_those_of_other_threads() {
        let runtime = runtime_builder(Some(1)).build().unwrap();
        let (ran, order) = channel();
        let spawn = |is_remote: bool| {
            let run = |ran: std::sync::mpsc::Sender<bool>| runtime.spawn(async move { ran.send(is_remote).unwrap() });
            vec![ran.clone(); 50].into_iter().map(run).collect::<Vec<_>>()
        };
        runtime.block_on(async {
            let remote = thread::scope(|scope| scope.spawn(|| spawn(true)).join().unwrap());
            futures::future::join_all(spawn(false).into_iter().chain(remote)).await;
        });
        assert_eq!(order.try_iter().take(20).filter(|is_remote| *is_remote).count(), 10);
    }
}
