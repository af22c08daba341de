//! Reports cluster health as findings, alongside the machine checks.

use quorate_views::{Health, Trouble};

use super::checks::{Finding, Verdict};
use crate::commands::cluster::health;
use crate::context::Context;
use crate::error::Failure;

pub(super) const CLUSTER: &str = "cluster";

/// Fetches the health of the cluster. A missing response is also a finding.
pub(super) async fn look(context: &Context) -> Vec<Finding> {
    match ask(context).await {
        Ok(health) => judge(&health.troubles.iter().map(with_advice).collect::<Vec<_>>(), &health.notes()),
        Err(failure) => vec![Finding::new(CLUSTER, Verdict::Bad, "no response", failure.to_string())],
    }
}

async fn ask(context: &Context) -> Result<Health, Failure> {
    let client = context.connect().await?;
    health::ask(context, &client).await
}

fn with_advice(trouble: &Trouble) -> String {
    trouble.advice().map_or_else(|| trouble.what.clone(), |advice| format!("{}; {advice}", trouble.what))
}

fn judge(reasons: &[String], notes: &[String]) -> Vec<Finding> {
    let finding = |verdict, found| move |line: &String| Finding::new(CLUSTER, verdict, found, line.clone());
    let found = reasons.iter().map(finding(Verdict::Bad, "unhealthy"));
    let found: Vec<_> = found.chain(notes.iter().map(finding(Verdict::Warning, "note"))).collect();
    if found.is_empty() { vec![Finding::ok(CLUSTER, "healthy")] } else { found }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_node_says_is_as_bad_as_it_says() {
        let verdicts = |reasons: &[String], notes: &[String]| {
            judge(reasons, notes).iter().map(|finding| finding.verdict).collect::<Vec<_>>()
        };
        let line = ["node 1: its disk is full".to_owned()];
        assert_eq!(verdicts(&[], &[]), [Verdict::Ok]);
        assert_eq!(verdicts(&line, &line), [Verdict::Bad, Verdict::Warning]);
    }
}
