//! Summaries: the hashes of some consecutive points, and all topics that kept points have had so far.
//!
//! They are derived from the points, and only shorten searches. A summary has the name of its last point.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, future::join_all};
use quorate_archive_format::{seal, unseal};
use quorate_cluster_config::{TopicId, TopicName};
use serde::{Deserialize, Serialize};

use crate::{
    Archive, ArchiveError, Hash, PointName,
    store::{READ_AT_ONCE, if_intact},
};

pub(crate) const SUMMARIES: &str = "summaries";
/// The number of points in one summary. Their names fit into one page of a listing.
const POINTS_MAX: usize = 900;

/// Returns the archived topics in an encoded catalog.
pub type TopicsOf = fn(&[u8]) -> Result<BTreeMap<TopicId, TopicName>, String>;

/// Consecutive points that have the records of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lifetime {
    /// The topic.
    pub id: TopicId,
    /// Its name.
    pub name: TopicName,
    /// The round of the first point, which may have expired.
    pub first_round: u64,
    /// The last point.
    pub last: PointName,
    /// The last whole one.
    pub last_whole: Option<PointName>,
    /// True if a later point lacks it, because it was deleted or has opted out.
    pub has_ended: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Summary {
    points: Vec<(PointName, Hash)>,
    topics: Vec<Lifetime>,
}

impl Summary {
    /// `topics` is `None` if they are those of the previous point.
    fn add(&mut self, point: PointName, hash: Hash, mut topics: Option<BTreeMap<TopicId, TopicName>>) {
        self.points.push((point, hash));
        let whole = point.is_whole.then_some(point);
        for topic in self.topics.iter_mut().filter(|topic| !topic.has_ended) {
            topic.has_ended = topics.as_mut().is_some_and(|topics| topics.remove(&topic.id).is_none());
            if !topic.has_ended {
                topic.last = point;
                topic.last_whole = whole.or(topic.last_whole);
            }
        }
        let begin = |(id, name)| Lifetime {
            id,
            name,
            first_round: point.round,
            last: point,
            last_whole: whole,
            has_ended: false,
        };
        self.topics.extend(topics.into_iter().flatten().map(begin));
    }
}

fn path_of(name: PointName) -> String {
    format!("{SUMMARIES}/{}", name.text())
}

impl Archive {
    /// Lists the summaries from a round on, oldest first.
    pub(crate) async fn summaries(&self, from: u64) -> Result<Vec<PointName>, ArchiveError> {
        Ok(self
            .list_rounds(SUMMARIES, from..=u64::MAX)
            .await?
            .iter()
            .filter_map(|name| PointName::parse(name))
            .collect())
    }

    async fn summary(&self, name: PointName) -> Result<Option<Summary>, ArchiveError> {
        let Some(bytes) = if_intact(self.get(&path_of(name), None).await)? else { return Ok(None) };
        if_intact(self.compute(&path_of(name), move || Ok(unseal(&bytes, None)?.0)).await)
    }

    /// Returns the topics of the kept points, in the order of their creation. With `summarize_to`, it ends with that
    /// round, and writes the summaries that are missing.
    ///
    /// # Errors
    /// If the store fails. Damaged points are skipped.
    pub async fn lifetimes(
        &self,
        topics_of: TopicsOf,
        summarize_to: Option<u64>,
    ) -> Result<Vec<Lifetime>, ArchiveError> {
        let horizon = self.horizon().await?;
        let mut summary = Summary::default();
        let mut from = 0;
        for name in self.summaries(horizon).await?.into_iter().rev() {
            if let Some(found) = self.summary(name).await? {
                summary = found;
                from = name.round.saturating_add(1);
                break;
            }
        }
        summary.topics.retain(|topic| topic.last.round >= horizon);
        for names in self.points(from..=summarize_to.unwrap_or(u64::MAX)).await?.chunks(POINTS_MAX) {
            self.summarize(&mut summary, names, topics_of).await?;
            if let Some(last) = summarize_to.and(names.last()) {
                let written = summary.clone();
                let format = self.format;
                let (bytes, _) = self.compute(SUMMARIES, move || seal(&written, format)).await?;
                self.put(&path_of(*last), bytes.into()).await?;
            }
        }
        summary.topics.retain(|topic| topic.last.round >= horizon);
        Ok(summary.topics)
    }

    async fn summarize(
        &self,
        summary: &mut Summary,
        names: &[PointName],
        topics_of: TopicsOf,
    ) -> Result<(), ArchiveError> {
        summary.points.clear();
        let mut points = self.read_points(names.to_vec());
        while let Some((name, read)) = points.next().await {
            let Some((point, hash)) = if_intact(read)? else { continue };
            summary.add(
                name,
                hash,
                point.catalog.as_deref().map(topics_of).transpose().map_err(ArchiveError::NotFound)?,
            );
        }
        Ok(())
    }

    /// Returns the [`lifetimes`](Self::lifetimes) of one name. In an archive without summaries, it may omit all but the
    /// last.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn lifetimes_of(&self, name: &TopicName, topics_of: TopicsOf) -> Result<Vec<Lifetime>, ArchiveError> {
        let named = |all: Vec<Lifetime>| all.into_iter().filter(|topic| topic.name == *name).collect::<Vec<_>>();
        let unsummarized = if self.summaries(0).await?.is_empty() { self.kept().await? } else { Vec::new() };
        let mut count = POINTS_MAX;
        while 2 * count < unsummarized.len() {
            let mut summary = Summary::default();
            self.summarize(&mut summary, &unsummarized[unsummarized.len() - count..], topics_of).await?;
            match named(summary.topics) {
                found if found.last().is_some_and(|topic| topic.last_whole.is_some()) => return Ok(found),
                _ => count *= 4,
            }
        }
        self.lifetimes(topics_of, None).await.map(named)
    }

    /// Deletes the summaries from a round on, because points that they lack have been put back.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn forget_summaries(&self, from: u64) -> Result<(), ArchiveError> {
        for name in self.summaries(from).await?.into_iter().rev() {
            self.delete(&path_of(name)).await?;
        }
        Ok(())
    }

    /// Returns the kept point with a hash.
    ///
    /// # Errors
    /// If the store fails, or the point may be one of a newer format.
    pub async fn point_with(&self, hash: &str) -> Result<Option<PointName>, ArchiveError> {
        let horizon = self.horizon().await?;
        let summaries = self.summaries(horizon).await?;
        let mut known = BTreeSet::new();
        let recent = summaries.last().map_or(horizon, |last| last.round);
        if let Some(found) = self.search(self.points(recent..=u64::MAX).await?, hash).await? {
            return Ok(Some(found));
        }
        for names in summaries.rchunks(READ_AT_ONCE) {
            for summary in join_all(names.iter().map(|name| self.summary(*name))).await {
                for (name, found) in summary?.unwrap_or_default().points {
                    known.insert(name.round);
                    // No hash vouches for a summary.
                    if name.round >= horizon && found.to_string().eq_ignore_ascii_case(hash) {
                        return self.search(vec![name], hash).await;
                    }
                }
            }
        }
        let mut others = self.points(horizon..=recent).await?;
        others.retain(|name| !known.contains(&name.round));
        self.search(others, hash).await
    }

    async fn search(&self, mut names: Vec<PointName>, hash: &str) -> Result<Option<PointName>, ArchiveError> {
        names.reverse();
        let mut points = self.read_points(names);
        let mut result = Ok(None);
        while let Some((name, read)) = points.next().await {
            match if_intact(read) {
                Ok(Some((_, found))) if found.to_string().eq_ignore_ascii_case(hash) => return Ok(Some(name)),
                Err(newer @ ArchiveError::Unsupported(_)) => result = Err(newer),
                other => drop(other?),
            }
        }
        result
    }
}
