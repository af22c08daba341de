//! The trend of a consumer group's lag.

/// The direction in which lag is changing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trend {
    Shrinking,
    Steady,
    Growing,
}

/// Returns the trend of these samples (oldest first), or `None` if there are too few.
///
/// Fluctuating lag counts as steady: it is growing only if no sample in the newer half is below one in the older half.
pub(super) fn trend(lags: &[u64]) -> Option<Trend> {
    let (older, newer) = lags.split_at(lags.len() / 2);
    let bounds = |lags: &[u64]| Some((*lags.iter().min()?, *lags.iter().max()?));
    let (older_min, older_max) = bounds(older)?;
    let (newer_min, newer_max) = bounds(newer)?;
    Some(if newer_min >= older_max && newer_max > older_min {
        Trend::Growing
    } else if newer_max <= older_min && newer_min < older_max {
        Trend::Shrinking
    } else {
        Trend::Steady
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_growing_shrinking_or_steady() {
        for (lags, expected) in [
            (&[][..], None),
            (&[7], None),
            (&[7, 8], Some(Trend::Growing)),
            (&[8, 7], Some(Trend::Shrinking)),
            (&[7, 7], Some(Trend::Steady)),
            (&[0, 0, 0, 0], Some(Trend::Steady)),
            (&[5, 5, 5, 6], Some(Trend::Growing)),
            (&[6, 5, 5, 5], Some(Trend::Shrinking)),
            (&[10, 200, 15, 190], Some(Trend::Steady)),
            (&[100, 200, 300, 400, 500], Some(Trend::Growing)),
        ] {
            assert_eq!(trend(lags), expected, "{lags:?}");
        }
    }
}
