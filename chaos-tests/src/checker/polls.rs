//! Checks the sequence of offsets that each consumer sees: `nonmonotonic-poll`, `poll-skip`.

use std::collections::BTreeSet;

use super::{AnomalyKind, Findings, view::View};
use crate::history::{Call, Outcome};

pub(super) fn judge(view: &View<'_>, findings: &mut Findings) {
    for pair in view.drain.unwrap_or_default().windows(2) {
        let (before, _) = pair[0];
        let (after, _) = pair[1];
        if after < before || pair[0] == pair[1] {
            findings.add(AnomalyKind::NonmonotonicPoll, (view.partition, after), || {
                format!("the final read returned offset {after} after offset {before}")
            });
        }
    }
    let known: BTreeSet<u64> =
        view.read().map(|(offset, _)| *offset).chain(view.acknowledged().map(|(_, _, offset)| offset)).collect();
    for (consumer, operations) in &view.polls {
        // The consumer's position, unknown until its first record or seek.
        let mut next: Option<u64> = None;
        let mut has_sought = false;
        for operation in operations {
            match &operation.call {
                Call::Seek { offset } => {
                    next = Some(*offset);
                    has_sought = true;
                }
                Call::Assigned { .. } => next = None,
                Call::Poll { outcome: Outcome::Ok(reads) } => {
                    // A seek to a deleted record continues at the first record that is left.
                    if std::mem::take(&mut has_sought) && !reads.is_empty() {
                        let kept_from = view.kept_from(operation.completed_ns);
                        next = next.map(|next| next.max(kept_from.min(reads[0].0)));
                    }
                    for (offset, _) in reads {
                        if let Some(next) = next {
                            step(view, findings, &known, *consumer, Step { next, offset: *offset });
                        }
                        next = Some(offset.saturating_add(1));
                    }
                }
                // The client noticed the gap and kept its position.
                Call::BrokenPoll { expected, found } if found < expected => {
                    step(view, findings, &known, *consumer, Step { next: *expected, offset: *found });
                }
                Call::BrokenPoll { expected, found } => {
                    findings.add_of(*consumer, AnomalyKind::PollSkip, (view.partition, *found), || {
                        format!("consumer {consumer} requested offset {expected} but received {found}")
                    })
                }
                _ => {}
            }
        }
    }
}

/// A record that a consumer has received.
struct Step {
    /// The offset that it expected.
    next: u64,
    /// The offset of the record.
    offset: u64,
}

fn step(view: &View<'_>, findings: &mut Findings, known: &BTreeSet<u64>, consumer: u32, step: Step) {
    let Step { next, offset } = step;
    if offset < next {
        findings.add_of(consumer, AnomalyKind::NonmonotonicPoll, (view.partition, offset), || {
            format!("consumer {consumer} expected offset {next} but received {offset}")
        });
    } else if let Some(skipped) = known.range(next..offset).next() {
        findings.add_of(consumer, AnomalyKind::PollSkip, (view.partition, *skipped), || {
            format!("consumer {consumer} received offset {offset} and skipped {skipped}")
        });
    }
}
