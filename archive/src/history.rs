//! The list of points, and the choice of one for a restore.

use quorate_archive_format::{name_of, numbers_of};

use crate::{Archive, ArchiveError, PointName, point::POINTS};

/// The directory of an empty object that names the oldest round from which a restore is possible.
pub(crate) const HORIZONS: &str = "horizons";

/// The points of an archive.
#[derive(Clone, Debug)]
pub struct History {
    /// Oldest first. A deposed metadata leader may have written a point that the next one does not continue: it is left out.
    pub(crate) points: Vec<PointName>,
    /// The points that are left out. A restore may have chosen one before that was known.
    abandoned: Vec<PointName>,
    /// Points before this round remain only because later ones need them.
    pub(crate) horizon: u64,
}

/// The point to restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// The newest point, which must be whole.
    Newest,
    /// The newest whole point up to this time, in milliseconds since 1970.
    Time(i64),
    /// The point with this hash.
    Hash(String),
}

impl History {
    /// The points that can be restored, oldest first.
    #[must_use]
    pub fn kept(&self) -> &[PointName] {
        &self.points[self.points.partition_point(|point| point.round < self.horizon)..]
    }

    /// Returns the point of a round.
    ///
    /// # Errors
    /// If it is missing.
    pub fn point_of(&self, archive: &Archive, round: u64) -> Result<PointName, ArchiveError> {
        let found = self.points.binary_search_by_key(&round, |point| point.round);
        let found =
            found.ok().map(|at| &self.points[at]).or_else(|| self.abandoned.iter().find(|point| point.round == round));
        found.copied().ok_or_else(|| archive.missing(&format!("{POINTS}/{}-*", name_of(&[round]))))
    }
}

impl Archive {
    /// Lists the points.
    ///
    /// # Errors
    /// If the storage fails.
    pub async fn history(&self) -> Result<History, ArchiveError> {
        let horizons = self.list(HORIZONS, "").await?;
        let horizon = horizons.iter().filter_map(|name| numbers_of(name)).map(|[round]| round).max().unwrap_or(0);
        let (mut points, mut abandoned) = (Vec::<PointName>::new(), Vec::new());
        for name in self.list(POINTS, "").await?.iter().rev().filter_map(|name| PointName::parse(name)) {
            if points.last().is_none_or(|next| name.round <= next.previous) {
                points.push(name);
            } else {
                abandoned.push(name);
            }
        }
        points.reverse();
        Ok(History { points, abandoned, horizon })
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
    pub async fn hash_of(&self, name: PointName) -> Result<crate::Hash, ArchiveError> {
        Ok(self.point(name, None).await?.1)
    }

    /// Chooses a point.
    ///
    /// # Errors
    /// If there is no such point, or the newest one is partial.
    pub async fn choose(&self, history: &History, target: &Target) -> Result<PointName, ArchiveError> {
        let not_found = |what: &str| ArchiveError::NotFound(format!("the archive {} has {what}", self.url()));
        let mut newest_first = history.kept().iter().rev().copied();
        match target {
            Target::Time(time_ms) => {
                newest_first.find(|point| point.is_whole && point.time_ms <= *time_ms).ok_or_else(|| {
                    not_found("no whole point up to that time; list its points with `quorate-node archive list`")
                })
            }
            Target::Hash(hash) => {
                let mut error =
                    not_found("no readable point with that hash; list its points with `quorate-node archive list`");
                for point in newest_first {
                    match self.hash_of(point).await {
                        Ok(found) if found.to_string().eq_ignore_ascii_case(hash) => return Ok(point),
                        Err(newer @ ArchiveError::Unsupported(_)) => error = newer,
                        _ => {}
                    }
                }
                Err(error)
            }
            Target::Newest => match newest_first.next() {
                Some(newest) if newest.is_whole => Ok(newest),
                Some(_) => Err(not_found(
                    "a newest point that is partial; list its points with `quorate-node archive list`, and choose one with \
                     --restore-point or --restore-to",
                )),
                None => Err(not_found("no point")),
            },
        }
    }

    /// Returns the newest kept point that `is_allowed`, and whose catalog is accepted.
    ///
    /// # Errors
    /// If a point cannot be read.
    pub async fn newest_with(
        &self,
        history: &History,
        is_allowed: impl Fn(&PointName) -> bool,
        accepts: impl Fn(&[u8]) -> bool,
    ) -> Result<Option<PointName>, ArchiveError> {
        let mut candidate = None;
        for name in history.points.iter().rev().copied() {
            candidate = candidate.or(Some(name).filter(|name| is_allowed(name) && name.round >= history.horizon));
            // A catalog is valid from its point until the next one that has a catalog.
            if let Some(catalog) = self.point(name, None).await?.0.catalog
                && let Some(found) = candidate.take().filter(|_| accepts(&catalog))
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }
}
