//! Plans the fault schedule from the seed alone.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use quorate_faulty_vfs::SplitMix64;

use super::{NemesisKind, Role};

/// The longest slot is this many times as long as the shortest.
const SLOT_WEIGHT_MAX: u64 = 5;
/// The share of its slot for which a fault lasts, in percent.
const LASTS_PERCENT: Range<u64> = 25..75;
/// The same for faults that need long to do their harm.
const LASTS_LONG_PERCENT: u64 = 85;
/// One in this many faults overlaps with a second one.
const OVERLAP_ONCE_IN: u64 = 3;

/// The frequency and the targets of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    /// The average length of a slot: a fault, its healing and the quiet time after it. Shorter if the kinds would not
    /// all fit.
    pub every: Duration,
    /// If set, the only role that is hit. Does not apply to kinds that cannot hit it.
    pub role: Option<Role>,
    /// True if faults may overlap.
    pub overlap: bool,
}

impl Default for Pace {
    fn default() -> Self {
        Self { every: Duration::from_millis(3_500), role: None, overlap: true }
    }
}

/// A planned fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The fault's number, from 1.
    pub fault: u64,
    /// The start time, relative to the beginning of the fault phase.
    pub at: Duration,
    /// The duration.
    pub lasts: Duration,
    /// The kind of fault.
    pub kind: NemesisKind,
    /// The nodes that it hits.
    pub role: Role,
    /// A random number that decides everything else, such as which of several followers is hit.
    pub choice: u64,
}

/// The faults of a run, in the order in which they begin. Every kind occurs at least once, and all end within `within`.
#[must_use]
pub fn plan(seed: u64, kinds: &[NemesisKind], within: Duration, pace: Pace) -> Vec<Step> {
    if kinds.is_empty() {
        return Vec::new();
    }
    // The order in which the kinds were given does not matter.
    let kinds: &[NemesisKind] = &kinds.iter().copied().collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>();
    let mut random = SplitMix64::stream(seed, 0);
    let slots = (within.as_millis() / pace.every.as_millis().max(1)).max(kinds.len() as u128) as u64;
    let weights: Vec<u64> = (0..slots).map(|_| 1 + random.below(SLOT_WEIGHT_MAX)).collect();
    let unit = within.as_secs_f64() / weights.iter().sum::<u64>() as f64;
    let mut begins = Duration::ZERO;
    let mut steps: Vec<Step> = Vec::new();
    let mut kinds_left = Vec::new();
    for weight in weights {
        let slot = Duration::from_secs_f64(unit * weight as f64);
        if kinds_left.is_empty() {
            kinds_left = shuffled(kinds, &mut random);
        }
        let percent = |percent: u64| slot * percent as u32 / 100;
        let lasts = LASTS_PERCENT.start + random.below(LASTS_PERCENT.end - LASTS_PERCENT.start);
        let lasts = match kinds_left.last() {
            Some(NemesisKind::VoteLoss | NemesisKind::Snapshot) => LASTS_LONG_PERCENT,
            _ => lasts,
        };
        let at = random.below(90 - lasts);
        steps.extend(kinds_left.pop().map(|kind| step(&mut random, kind, pace, begins + percent(at), percent(lasts))));
        if random.chance(1, OVERLAP_ONCE_IN) && pace.overlap {
            let kind = kinds[random.below(kinds.len() as u64) as usize];
            let at = at + random.below(lasts);
            let lasts = (95 - at).min(LASTS_PERCENT.start);
            steps.push(step(&mut random, kind, pace, begins + percent(at), percent(lasts)));
        }
        begins += slot;
    }
    steps.sort_by_key(|step| step.at);
    for (number, step) in (1..).zip(&mut steps) {
        step.fault = number;
    }
    steps
}

fn step(random: &mut SplitMix64, kind: NemesisKind, pace: Pace, at: Duration, lasts: Duration) -> Step {
    let roles = kind.roles();
    let drawn = roles[random.below(roles.len() as u64) as usize];
    let role = pace.role.filter(|role| roles.contains(role)).unwrap_or(drawn);
    Step { fault: 0, at, lasts, kind, role, choice: random.next_number() }
}

/// Shuffles by the method of Fisher and Yates.
fn shuffled(kinds: &[NemesisKind], random: &mut SplitMix64) -> Vec<NemesisKind> {
    let mut kinds = kinds.to_vec();
    for end in (1..kinds.len()).rev() {
        kinds.swap(end, random.below(end as u64 + 1) as usize);
    }
    kinds
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(seed: u64, kinds: &[NemesisKind], within: Duration) -> Vec<Step> {
        super::plan(seed, kinds, within, Pace::default())
    }

    #[test]
    fn a_seed_gives_one_plan_that_has_every_kind_and_ends_in_time() {
        for seed in 0..200 {
            let within = Duration::from_secs(5 + seed % 60);
            let plan = plan(seed, &NemesisKind::ALL, within);
            assert_eq!(plan, self::plan(seed, &NemesisKind::ALL, within));
            assert!(plan.is_sorted_by_key(|step| step.at));
            for kind in NemesisKind::ALL {
                assert!(plan.iter().any(|step| step.kind == kind), "seed {seed}: {kind} is missing");
            }
            for step in &plan {
                let in_time = step.at + step.lasts <= within + Duration::from_micros(1);
                assert!(in_time && !step.lasts.is_zero(), "seed {seed}: {step:?}");
                assert!(step.kind.roles().contains(&step.role));
            }
        }
        assert_ne!(
            plan(1, &NemesisKind::ALL, Duration::from_secs(30)),
            plan(2, &NemesisKind::ALL, Duration::from_secs(30))
        );
        assert!(plan(1, &[], Duration::from_secs(30)).is_empty());
    }

    #[test]
    fn every_role_is_hit_by_some_seed() {
        for kind in NemesisKind::ALL {
            for role in kind.roles() {
                let hit = |seed| plan(seed, &[kind], Duration::from_secs(9)).iter().any(|step| step.role == *role);
                assert!((0..100).any(hit), "{kind} never hits {role:?}");
            }
        }
    }

    #[test]
    fn faults_come_as_often_and_against_whom_they_are_to() {
        let pace = Pace { every: Duration::from_millis(500), role: Some(Role::Follower), ..Pace::default() };
        let kinds = [NemesisKind::Kill, NemesisKind::Split];
        let plan = super::plan(1, &kinds, Duration::from_secs(50), pace);
        assert!(plan.len() >= 100, "{}", plan.len());
        let roles = |kind| plan.iter().filter(move |step| step.kind == kind).map(|step| step.role);
        assert!(roles(NemesisKind::Kill).all(|role| role == Role::Follower));
        assert!(roles(NemesisKind::Split).all(|role| role == Role::All), "it hits nobody else");
    }
}
