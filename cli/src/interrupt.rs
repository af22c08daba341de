//! Waits for a termination signal: SIGINT (Ctrl-C), SIGTERM or SIGHUP.

use tokio::signal::unix::{SignalKind, signal};

use crate::error::Failure;

/// Resolves once SIGINT, SIGTERM or SIGHUP arrives.
///
/// After the first poll, these signals no longer terminate the process.
pub(crate) async fn interrupted() -> Result<(), Failure> {
    let listen =
        |kind| signal(kind).map_err(|error| Failure::message(format!("cannot listen for signals, {error}, try again")));
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    let mut hangup = listen(SignalKind::hangup())?;
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        _ = hangup.recv() => {}
    }
    Ok(())
}
