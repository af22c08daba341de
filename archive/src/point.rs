//! Points: what a restore needs of the whole cluster at one moment. Most hold only the changes since the previous one.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use quorate_archive_format::{name_of, numbers_of, seal, unseal};
use quorate_cluster_config::PartitionId;
use serde::{Deserialize, Serialize};

use crate::{Archive, ArchiveError, Hash, Piece, Track, store::READ_AT_ONCE};

pub(crate) const POINTS: &str = "points";

/// The name of a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointName {
    /// The round that wrote it. Later rounds have greater numbers.
    pub round: u64,
    /// The time by which all partitions were cut, in milliseconds since 1970.
    pub time_ms: i64,
    /// True if it has all that was acknowledged before its round, and no part of a transaction without the others.
    pub is_whole: bool,
    /// The round of the previous point, or 0.
    pub previous: u64,
}

impl PointName {
    /// Parses the last segment of an object key.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let [round, time_ms, is_whole, previous] = numbers_of(name)?;
        Some(Self { round, time_ms: time_ms.cast_signed(), is_whole: is_whole != 0, previous })
    }

    /// Returns the last segment of its object key. These sort like the rounds.
    #[must_use]
    pub fn text(self) -> String {
        name_of(&[self.round, self.time_ms.cast_unsigned(), self.is_whole.into(), self.previous])
    }

    pub(crate) fn path(self) -> String {
        format!("{POINTS}/{}", self.text())
    }
}

/// The state of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// The number of repairs of the archive so far.
    pub repairs: u64,
    /// Its topics and users.
    pub catalog: Bytes,
    /// Its partitions. One without a track is empty.
    pub tracks: BTreeMap<PartitionId, Track>,
    /// The offsets of its consumer groups, by name.
    pub groups: BTreeMap<String, Bytes>,
}

/// A point as it is stored.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Point {
    name: PointName,
    /// The hash of the previous point, unless the archive was begun again.
    pub(crate) previous: Option<Hash>,
    /// The last full point, which may be this one.
    full: PointName,
    repairs: u64,
    pub(crate) catalog: Option<Bytes>,
    pub(crate) tracks: Vec<(PartitionId, Option<Track>)>,
    groups: Vec<(String, Option<Bytes>)>,
}

type ReadPoint = Result<(Point, Hash), ArchiveError>;

/// A point, together with what it takes from earlier ones.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// Its name.
    pub name: PointName,
    /// Its hash, which vouches for all objects that it needs.
    pub hash: Hash,
    /// The state of the cluster.
    pub contents: Contents,
    /// The pieces of the partitions for which they were requested, oldest first.
    pub pieces: BTreeMap<PartitionId, Vec<Piece>>,
    /// The last full point, which may be this one.
    pub full: PointName,
    /// The number of points since then.
    pub depth: u32,
}

impl Snapshot {
    /// The oldest round whose point or packs it needs.
    #[must_use]
    pub fn first_round(&self) -> u64 {
        let tails = self.contents.tracks.values().filter_map(|track| track.tail.as_ref());
        tails.map(|tail| tail.first_round).fold(self.full.round, u64::min)
    }
}

fn changes<K: Ord + Clone, V: PartialEq + Clone>(old: &BTreeMap<K, V>, new: &BTreeMap<K, V>) -> Vec<(K, Option<V>)> {
    let changed = new.iter().filter(|(key, value)| old.get(key) != Some(value));
    let gone = old.keys().filter(|key| !new.contains_key(key)).map(|key| (key.clone(), None));
    changed.map(|(key, value)| (key.clone(), Some(value.clone()))).chain(gone).collect()
}

/// Adds the changes of an earlier point, unless later ones have replaced them.
fn add_earlier<K: Ord, V>(known: &mut BTreeMap<K, Option<V>>, earlier: Vec<(K, Option<V>)>) {
    earlier.into_iter().for_each(|(key, value)| _ = known.entry(key).or_insert(value));
}

fn present<K: Ord, V>(known: BTreeMap<K, Option<V>>) -> BTreeMap<K, V> {
    known.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
}

impl Archive {
    /// Writes a point, after all objects that it names. Without a `previous` one, it is always full.
    ///
    /// # Errors
    /// If the storage fails. The point may exist nevertheless.
    pub async fn put_point(
        &self,
        name: PointName,
        contents: Contents,
        previous: Option<&Snapshot>,
        is_full: bool,
    ) -> Result<Snapshot, ArchiveError> {
        let base = previous.filter(|_| !is_full);
        let empty = Contents::default();
        let (full, old) = base.map_or((name, &empty), |base| (base.full, &base.contents));
        let point = Point {
            name,
            previous: previous.map(|previous| previous.hash),
            full,
            repairs: contents.repairs,
            catalog: Some(contents.catalog.clone()).filter(|catalog| base.is_none() || *catalog != old.catalog),
            tracks: changes(&old.tracks, &contents.tracks),
            groups: changes(&old.groups, &contents.groups),
        };
        let format = self.format;
        let (bytes, hash) = self.compute(POINTS, move || seal(&point, format)).await?;
        self.put(&name.path(), bytes.into()).await?;
        Ok(Snapshot {
            name,
            hash,
            contents,
            pieces: BTreeMap::new(),
            full,
            depth: base.map_or(0, |base| base.depth + 1),
        })
    }

    pub(crate) async fn point(&self, name: PointName) -> ReadPoint {
        let bytes = self.get(&name.path(), None).await?;
        let (point, hash): (Point, Hash) = self.compute(&name.path(), move || unseal(&bytes, None)).await?;
        if point.name == name { Ok((point, hash)) } else { Err(self.damaged(&name.path(), "it was renamed")) }
    }

    /// Returns the number of repairs of the archive before a point.
    ///
    /// # Errors
    /// If the point cannot be read.
    pub async fn repairs_at(&self, name: PointName) -> Result<u64, ArchiveError> {
        Ok(self.point(name).await?.0.repairs)
    }

    /// Reads points concurrently, and returns them in the given order.
    pub(crate) fn read_points(&self, names: Vec<PointName>) -> BoxStream<'_, (PointName, ReadPoint)> {
        stream::iter(names)
            .map(move |name| async move { (name, self.point(name).await) })
            .buffered(READ_AT_ONCE)
            .boxed()
    }

    /// Reads a point and the earlier ones that it needs, and collects the pieces of the `wanted` partitions.
    ///
    /// # Errors
    /// If one of these points cannot be read, or does not continue the hash chain.
    pub async fn snapshot(
        &self,
        name: PointName,
        wanted: impl Fn(PartitionId) -> bool,
    ) -> Result<Snapshot, ArchiveError> {
        let (mut point, hash) = self.point(name).await?;
        let mut earlier = self.read_points(Vec::new());
        let mut depth = 0;
        let full = point.full;
        let mut catalog = None;
        let mut tracks = BTreeMap::new();
        let mut groups = BTreeMap::new();
        let repairs = point.repairs;
        let mut pieces = BTreeMap::<_, Vec<Piece>>::new();
        let mut first_round = full.round;
        loop {
            if point.name.round >= full.round {
                depth += u32::from(point.name != full);
                catalog = catalog.or(point.catalog);
                add_earlier(&mut tracks, point.tracks.clone());
                add_earlier(&mut groups, point.groups);
            }
            for (partition, track) in point.tracks.iter().filter(|(partition, _)| wanted(*partition)) {
                let newest = tracks.get(partition).and_then(|newest| newest.as_ref()?.tail.as_ref());
                let Some((tail, newest)) = track.as_ref().and_then(|track| track.tail.as_ref()).zip(newest) else {
                    continue;
                };
                let pieces = pieces.entry(*partition).or_default();
                if tail.first_round == newest.first_round && pieces.last() != Some(&tail.last) {
                    pieces.push(tail.last);
                    first_round = first_round.min(tail.first_round);
                }
            }
            if point.name.round <= first_round {
                break;
            }
            let round = point.name.previous;
            let mut next = earlier.next().await;
            if next.is_none() {
                earlier = self.read_points(self.points(first_round..=round).await?.into_iter().rev().collect());
                next = earlier.next().await;
            }
            let (previous, hash) =
                next.filter(|(name, _)| name.round == round).ok_or_else(|| self.missing_point(round))?.1?;
            if point.previous.is_some_and(|expected| expected != hash) {
                return Err(self.damaged(&previous.name.path(), "it is not the object to which the hash chain refers"));
            }
            point = previous;
        }
        pieces.values_mut().for_each(|pieces| pieces.reverse());
        let contents = Contents {
            repairs,
            catalog: catalog.unwrap_or_default(),
            tracks: present(tracks),
            groups: present(groups),
        };
        Ok(Snapshot { name, hash, contents, pieces, full, depth })
    }
}
