//! The task that compares this node's clock with those of the other nodes.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::{
    Member,
    health::{
        clocks::{BELIEVED_KEY, KEY, save},
        peer_status::Reported,
    },
    timer::every,
};

/// How often the only node of a cluster saves the time it believes.
const BELIEVED_EVERY: Duration = Duration::from_secs(60);
/// Between two comparisons.
const INTERVAL: Duration = Duration::from_millis(250);
/// Compares the clocks of the nodes all the time, and logs when this node's clock is off.
pub(crate) async fn compare_clocks(member: Arc<Member>) {
    let clock = &member.clock;
    let (mut saved, mut said) = (clock.since_ms(), None);
    let mut believed_at = None::<Instant>;
    let mut ticks = every(INTERVAL);
    loop {
        ticks.tick().await;
        let others = member.directory.nodes().into_iter().filter(|node| *node != member.identity.node).count();
        let reports: Vec<Reported> = member.peer_statuses.reports().into_values().collect();
        clock.compare(&reports, others + 1);
        if let Some(since_ms) = clock.since_ms().filter(|since_ms| saved != Some(*since_ms)) {
            let store = member.replicas.environment().store.clone();
            match tokio::task::spawn_blocking(move || save(&store, KEY, since_ms)).await {
                Ok(Ok(())) => saved = Some(since_ms),
                Ok(Err(error)) => {
                    tracing::debug!(%error, "saving when the shared time began is tried again")
                }
                Err(_) => return,
            }
        }
        let is_due = believed_at.is_none_or(|at| at.elapsed() >= BELIEVED_EVERY);
        let believed_ms = clock.state().believed_ms;
        if let Some(believed_ms) = believed_ms.filter(|_| is_due) {
            let store = member.replicas.environment().store.clone();
            // If this fails, the older time stays, and after a restart it may take longer until the clock counts.
            drop(tokio::task::spawn_blocking(move || save(&store, BELIEVED_KEY, believed_ms)).await);
            believed_at = Some(Instant::now());
        }
        let complaint = clock.complaint();
        match &complaint {
            Some(complaint) if said.is_none() => tracing::warn!("this node needs attention: {complaint}"),
            None if said.is_some() => tracing::info!("the clock of this node is right again"),
            _ => {}
        }
        said = complaint;
    }
}
