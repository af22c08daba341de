//! Reduces the faults of a failed run.

/// The maximum number of runs.
const RUNS_MAX: usize = 200;

/// Returns a subset of `faults` for which `fails` holds, by delta debugging (Zeller and Hildebrandt, 2002). It must
/// hold for all of them. Unless the search reaches its limit of runs, removing any one more fault makes the run pass.
pub fn minimize<T: Clone>(mut faults: Vec<T>, mut fails: impl FnMut(&[T]) -> bool) -> Vec<T> {
    let mut size = faults.len();
    let mut runs = 0;
    while size > 0 && !faults.is_empty() {
        let mut start = 0;
        let before = faults.len();
        while start < faults.len() && runs < RUNS_MAX {
            let rest = [&faults[..start], &faults[(start + size).min(faults.len())..]].concat();
            runs += 1;
            if fails(&rest) { faults = rest } else { start += size }
        }
        // Without one fault the schedule differs, so another may have become unnecessary.
        size = if size > 1 { size.div_ceil(2) } else { usize::from(faults.len() < before) };
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_faults_that_the_failure_needs_remain() {
        for needed in [&[][..], &[0], &[29], &[3, 4], &[1, 17, 28]] {
            let fails = |faults: &[u32]| needed.iter().all(|fault| faults.contains(fault));
            assert_eq!(minimize((0..30).collect(), fails), needed);
        }
    }

    #[test]
    fn the_number_of_runs_is_bounded() {
        let mut runs = 0;
        let never = |_: &[u32]| {
            runs += 1;
            false
        };
        assert_eq!((minimize((0..1_000).collect(), never).len(), runs), (1_000, RUNS_MAX));
    }
}
