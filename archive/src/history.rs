//! Finds points by their names. Summaries divide the listing, so that a search reads only a part of it.

use std::ops::RangeInclusive;

use quorate_archive_format::{name_of, numbers_of};

use crate::{Archive, ArchiveError, Hash, PointName, point::POINTS};

/// The directory of an empty object that names the oldest round from which a restore is possible.
pub(crate) const HORIZONS: &str = "horizons";

impl Archive {
    /// Returns the oldest round that can be restored. Earlier points remain only because later ones need them.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn horizon(&self) -> Result<u64, ArchiveError> {
        let horizons = self.list(HORIZONS, "").await?;
        Ok(horizons.iter().filter_map(|name| numbers_of(name)).map(|[round]| round).max().unwrap_or(0))
    }

    /// Lists the points of some rounds, oldest first. A deposed metadata leader may have written a point that the next
    /// one does not continue: it is left out.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn points(&self, rounds: RangeInclusive<u64>) -> Result<Vec<PointName>, ArchiveError> {
        let mut points = Vec::<PointName>::new();
        for name in self.list_rounds(POINTS, rounds).await?.iter().rev().filter_map(|name| PointName::parse(name)) {
            // A point has no predecessor if it was written before the earlier ones were copied here.
            if points.last().is_none_or(|next| name.round <= next.previous || next.previous == 0) {
                points.push(name);
            }
        }
        points.reverse();
        Ok(points)
    }

    /// Lists all points that can be restored, oldest first.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn kept(&self) -> Result<Vec<PointName>, ArchiveError> {
        self.points(self.horizon().await?..=u64::MAX).await
    }

    /// Returns the point of a round.
    ///
    /// # Errors
    /// If it is missing.
    pub async fn point_of(&self, round: u64) -> Result<PointName, ArchiveError> {
        self.points(round..=round).await?.pop().ok_or_else(|| self.missing_point(round))
    }

    pub(crate) fn missing_point(&self, round: u64) -> ArchiveError {
        self.missing(&format!("{POINTS}/{}-*", name_of(&[round])))
    }

    /// Returns the newest kept point whose time `is_early` enough, and that `is_allowed`.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn newest(
        &self,
        is_early: impl Fn(i64) -> bool,
        is_allowed: impl Fn(PointName) -> bool,
    ) -> Result<Option<PointName>, ArchiveError> {
        let horizon = self.horizon().await?;
        let bounds = self.summaries(horizon).await?;
        let early = bounds.iter().rposition(|bound| is_early(bound.time_ms)).map_or(0, |at| at + 1);
        for at in (0..=early).rev() {
            let first = bounds[..at].last().map_or(horizon, |bound| bound.round);
            let points = self.points(first..=bounds.get(at).map_or(u64::MAX, |bound| bound.round)).await?;
            if let Some(found) = points.into_iter().rfind(|point| is_early(point.time_ms) && is_allowed(*point)) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Checks that a point exists, without reading it.
    ///
    /// # Errors
    /// If it does not, or the store fails.
    pub async fn check_point(&self, name: PointName) -> Result<(), ArchiveError> {
        self.get(&name.path(), Some(0..1)).await.map(drop)
    }

    /// Returns the hash of a point.
    ///
    /// # Errors
    /// If the point cannot be read.
    pub async fn hash_of(&self, name: PointName) -> Result<Hash, ArchiveError> {
        Ok(self.point(name).await?.1)
    }
}
