//! The task that compares this node's clock with those of the other nodes.

use std::{sync::Arc, time::Duration};

use quorate_raft::every;
use tokio::time::Instant;

use crate::{
    JoinedNode,
    health::{
        clocks::{KEY, TRUSTED_KEY, save},
        peer_status::Reported,
    },
};

/// The interval at which a single-node cluster saves its trusted time.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);
/// The interval between comparisons.
const INTERVAL: Duration = Duration::from_millis(250);
/// Periodically compares the clocks of the nodes, and logs a warning when this node's clock is wrong.
pub(crate) async fn compare_clocks(joined: Arc<JoinedNode>) {
    let clock = &joined.clock;
    let mut saved = clock.since_ms();
    let mut logged = None;
    let mut saved_at = None::<Instant>;
    let mut ticks = every(INTERVAL);
    loop {
        ticks.tick().await;
        let others = joined.directory.nodes().into_iter().filter(|node| *node != joined.identity.node).count();
        let reports: Vec<Reported> = joined.peer_statuses.reports().into_values().collect();
        clock.compare(&reports, others + 1);
        if let Some(since_ms) = clock.since_ms().filter(|since_ms| saved != Some(*since_ms)) {
            let store = joined.replicas.environment().store.clone();
            match tokio::task::spawn_blocking(move || save(&store, KEY, since_ms)).await {
                Ok(Ok(())) => saved = Some(since_ms),
                Ok(Err(error)) => {
                    tracing::debug!(%error, "cannot save the time at which the clocks first agreed; retrying")
                }
                Err(_) => return,
            }
        }
        let is_due = saved_at.is_none_or(|at| at.elapsed() >= SAVE_INTERVAL);
        let trusted_ms = clock.state().trusted_ms;
        if let Some(trusted_ms) = trusted_ms.filter(|_| is_due) {
            let store = joined.replicas.environment().store.clone();
            // If this fails, the older time remains, and after a restart it may take longer until the clock is trusted.
            drop(tokio::task::spawn_blocking(move || save(&store, TRUSTED_KEY, trusted_ms)).await);
            saved_at = Some(Instant::now());
        }
        let warning = clock.warning();
        match &warning {
            Some(warning) if logged.is_none() => tracing::warn!("this node needs attention: {warning}"),
            None if logged.is_some() => tracing::info!("the clock of this node is correct again"),
            _ => {}
        }
        logged = warning;
    }
}
