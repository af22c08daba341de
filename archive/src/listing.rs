//! Finds the chunks of a chain by their names.

use std::{collections::HashMap, sync::Arc};

use quorate_cluster_config::PartitionId;

use crate::{
    Archive, ArchiveError, Archives, Chain, ChunkName, Owner, StoredChunk, Track,
    chunk::{Place, directory_of},
};

/// The last chunks of a chain.
#[derive(Clone, Debug, Default)]
pub struct Chunks {
    /// Oldest first.
    pub list: Vec<StoredChunk>,
    /// The newest chunk that is missing or damaged. The list may then lack earlier ones.
    pub damage: Option<ArchiveError>,
}

impl Chunks {
    /// Returns the list if all of its chunks exist.
    ///
    /// # Errors
    /// Names one that does not.
    pub fn complete(self) -> Result<Vec<StoredChunk>, ArchiveError> {
        self.damage.map_or(Ok(self.list), Err)
    }
}

/// Follows a chain back from `last` to a chunk that `is_first`, to its beginning, or to the one that follows `known`.
pub(crate) async fn follow(
    places: &[Arc<Place>],
    last: ChunkName,
    known: Option<ChunkName>,
    mut is_first: impl FnMut(ChunkName) -> bool,
) -> Result<Chunks, ArchiveError> {
    let unset =
        || ArchiveError::NotFound("neither archive.url nor archive.restore_from is set; set it again".to_owned());
    let own = places.first().ok_or_else(unset)?;
    let after = known.map(ChunkName::text).unwrap_or_default();
    // Not every origin exists in every location, so an error counts only if a chunk is found nowhere.
    let mut listed = HashMap::new();
    let mut failure = None;
    let mut reachable = Vec::new();
    for place in places.iter().rev() {
        match place.archive.list(&directory_of(place.partition), &after).await {
            Ok(names) => {
                let names = names.iter().filter_map(|name| ChunkName::parse(name));
                listed.extend(names.map(|name| (name.id, StoredChunk { name, place: place.clone() })));
                reachable.push(place);
            }
            // The archive of a restored cluster may not exist yet.
            Err(_) if failure.is_some() && Arc::ptr_eq(place, own) => {}
            Err(error) => failure = Some(error),
        }
    }
    let mut chunks = Chunks::default();
    let mut next = Some(last);
    while let Some(name) = next.take().filter(|name| Some(*name) != known) {
        let mut found = listed.remove(&name.id).filter(|found| found.name == name);
        // A listing may be out of date.
        for place in &reachable {
            let chunk = StoredChunk { name, place: (*place).clone() };
            if found.is_none() {
                match chunk.header().await {
                    Ok(_) | Err(ArchiveError::Damaged(..)) => found = Some(chunk),
                    Err(ArchiveError::Missing(_)) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        let place = listed.get(&name.previous).map_or(own, |previous| &previous.place).clone();
        let chunk = match (found, &failure) {
            (Some(chunk), _) => chunk,
            (None, Some(failure)) => return Err(failure.clone()),
            (None, None) => {
                let chunk = StoredChunk { name, place };
                chunks.damage.get_or_insert_with(|| chunk.place.archive.missing(&chunk.path()));
                chunk
            }
        };
        if name.previous != 0 && !is_first(name) {
            next = match known
                .filter(|known| known.id == name.previous)
                .or(listed.get(&name.previous).map(|found| found.name))
            {
                Some(previous) => Some(previous),
                // Only the header has the whole name.
                None => match chunk.header().await {
                    Ok(header) => header.previous.map(|previous| previous.name),
                    Err(error) if error.is_damage() => {
                        chunks.damage.get_or_insert(error);
                        None
                    }
                    Err(error) => return Err(error),
                },
            };
        }
        chunks.list.push(chunk);
    }
    chunks.list.reverse();
    Ok(chunks)
}

impl Archives {
    /// Returns the chunks that the track of a point in `archive` needs.
    pub(crate) async fn chunks_of(
        &self,
        archive: &Archive,
        partition: PartitionId,
        track: &Track,
    ) -> Result<Chunks, ArchiveError> {
        let Some(last) = track.chain.last else { return Ok(Chunks::default()) };
        let mut places = self.places(Owner { cluster: archive.cluster, partition }, &track.chain.origins);
        places.retain(|place| (place.archive.cluster, place.partition) != (archive.cluster, partition));
        places.insert(0, Arc::new(Place { archive: archive.clone(), partition }));
        follow(&places, last.name, None, track.first_needed()).await
    }

    /// Returns the chunks that a chain needs from its origins, and the number of the first ones that its owner has a
    /// copy of.
    ///
    /// # Errors
    /// If a store fails, or a chunk is missing.
    pub async fn inherited(
        &self,
        own: &Archive,
        partition: PartitionId,
        chain: &Chain,
        log_start_offset: u64,
    ) -> Result<(Vec<StoredChunk>, usize), ArchiveError> {
        let Some((last, _)) = chain.released else { return Ok(Default::default()) };
        let mut places = self.places(Owner { cluster: own.cluster, partition }, &chain.origins);
        places.rotate_left(1);
        let start_max = crate::StartMax { index: u64::MAX, offset: log_start_offset };
        let track = Track { chain: chain.clone(), start_max, ..Track::default() };
        let mut chunks = follow(&places, last.name, None, track.first_needed()).await?.complete()?;
        chunks.retain(|chunk| (chunk.place.archive.cluster, chunk.place.partition) != (own.cluster, partition));
        let copies = own.list(&directory_of(partition), "").await?;
        let copied = chunks.iter().take_while(|chunk| copies.binary_search(&chunk.name.text()).is_ok()).count();
        Ok((chunks, copied))
    }

    /// Returns the chunks of a chain that are not released and have retained records.
    ///
    /// # Errors
    /// If the store fails, or a chunk is missing.
    pub async fn unreleased(
        &self,
        owner: Owner,
        chain: &Chain,
        log_start_offset: u64,
    ) -> Result<Vec<StoredChunk>, ArchiveError> {
        let Some(last) = chain.last else { return Ok(Vec::new()) };
        let released = chain.released.map(|(chunk, _)| chunk.name);
        follow(&self.places(owner, &[]), last.name, released, |name| name.offset <= log_start_offset).await?.complete()
    }
}
