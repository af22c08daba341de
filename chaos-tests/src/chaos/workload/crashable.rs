//! A client that can crash: it has its own runtime, which can be shut down at any moment with all its tasks and
//! connections.

use std::{io, time::Duration};

use tokio::runtime::{Builder, Runtime};

/// The time to wait for tasks to yield. A task that does not is abandoned.
const KILL_MAX: Duration = Duration::from_secs(5);

/// The runtime of a client.
#[derive(Debug)]
pub(super) struct CrashableClient(Option<Runtime>);

impl CrashableClient {
    pub(super) fn run(client: impl Future<Output = ()> + Send + 'static) -> io::Result<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        runtime.spawn(client);
        Ok(Self(Some(runtime)))
    }

    /// Ends the client. When this returns, none of its tasks runs any more.
    pub(super) async fn kill(mut self) {
        if let Some(runtime) = self.0.take() {
            // `shutdown_timeout` blocks, so it must not run in an async task.
            let _ = tokio::task::spawn_blocking(move || runtime.shutdown_timeout(KILL_MAX)).await;
        }
    }
}

impl Drop for CrashableClient {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
