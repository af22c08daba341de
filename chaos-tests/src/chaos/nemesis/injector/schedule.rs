//! Runs the plan: decides when faults begin and end.

use std::{
    pin::pin,
    time::{Duration, Instant},
};

use tokio::time::sleep_until;

use super::{Injected, Injector, membership};
use crate::chaos::nemesis::{Action, NemesisKind, State, Step};

/// The interval between connection resets while a reset is in force.
const RESET_EVERY: Duration = Duration::from_millis(250);
/// At the end: how long to retry a kind of fault that was never installed, and the longest time for which each then
/// lasts.
const CATCH_UP_MAX: Duration = Duration::from_secs(15);
const CATCH_UP_LASTS_MAX: Duration = Duration::from_secs(2);

impl Injector<'_> {
    /// Runs the plan to its end, or until the history is full, and heals everything. Installing a fault may take
    /// seconds. The plan then shifts, so that later faults keep their planned length and distance. With
    /// `needs_all_kinds`, a kind that could never be installed is tried again at the end.
    pub(in crate::chaos) async fn run(mut self, plan: &[Step], needs_all_kinds: bool) -> Injected {
        let began = Instant::now();
        let mut stood_still = Duration::ZERO;
        for step in plan {
            if self.recorder.is_full() {
                self.undone.push(format!(
                    "the history was full after {:.0?}: no further faults were injected",
                    began.elapsed()
                ));
            }
            if !self.undone.is_empty() {
                break;
            }
            let due = began + step.at + stood_still;
            self.meanwhile(sleep_until(due.into())).await;
            self.find_crashes();
            let _ = self.pay(Duration::ZERO).await;
            self.install(step).await;
            stood_still += due.elapsed();
        }
        self.heal_all().await;
        if needs_all_kinds {
            self.catch_up(plan).await;
        }
        if let Err(why) = self.pay(membership::PAY_MAX).await {
            self.defects.add(format!("the healed cluster did not complete a request: {why}"));
        }
        Injected { journal: self.journal, damaged: self.damaged, failed: self.failed, undone: self.undone }
    }

    /// Tries again to install each kind of fault that was never installed. A log may have been too short to be damaged,
    /// or a leader unknown.
    async fn catch_up(&mut self, plan: &[Step]) {
        let mut kinds: Vec<NemesisKind> = plan.iter().map(|step| step.kind).collect();
        kinds.sort_unstable();
        kinds.dedup();
        for kind in kinds {
            let Some(step) = plan.iter().find(|step| step.kind == kind) else { continue };
            if !self.was_installed(kind) && self.undone.is_empty() {
                let _ = self.pay(membership::PAY_MAX).await;
            }
            let deadline = Instant::now() + CATCH_UP_MAX;
            while !self.was_installed(kind) && self.undone.is_empty() && Instant::now() < deadline {
                self.find_crashes();
                let _ = self.pay(CATCH_UP_MAX).await;
                self.install(&Step { lasts: step.lasts.min(CATCH_UP_LASTS_MAX), ..*step }).await;
                self.heal_all().await;
            }
        }
    }

    fn was_installed(&self, kind: NemesisKind) -> bool {
        self.journal.iter().any(|entry| entry.kind == kind && entry.state == State::Installed)
    }

    /// Waits until all faults have ended and are healed.
    async fn heal_all(&mut self) {
        while let Some(((last, _), _)) = self.due.last_key_value() {
            let last = *last;
            self.meanwhile(sleep_until(last.into())).await;
            self.heal_due();
        }
    }

    /// Awaits `work`. In the meantime heals faults that are due, and repeats resets while they are in force.
    pub(super) async fn meanwhile<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            let resets = self.in_force.values().any(|action| matches!(action, Action::Reset(_)));
            let reset = resets.then(|| self.reset_at + RESET_EVERY);
            let due = self.due.first_key_value().map(|((due, _), _)| *due);
            let Some(next) = [reset, due].into_iter().flatten().min() else { return work.await };
            tokio::select! {
                done = &mut work => return done,
                () = sleep_until(next.into()) => {}
            }
            self.heal_due();
            if reset.is_some_and(|reset| reset <= Instant::now()) {
                self.reset_again();
            }
        }
    }

    fn heal_due(&mut self) {
        while let Some(first) = self.due.first_entry().filter(|first| first.key().0 <= Instant::now()) {
            let step = first.remove();
            self.heal(&step);
        }
    }

    fn reset_again(&mut self) {
        self.reset_at = Instant::now();
        for action in self.in_force.values() {
            if let Action::Reset(links) = action {
                let _ = self.cluster.reset(links);
            }
        }
    }
}
