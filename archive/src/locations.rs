//! The stores that a node is configured with, and the archives in them.

use std::sync::Arc;

use parking_lot::Mutex;
use quorate_cluster_config::{ArchiveConfig, ClusterId};

use crate::{
    Archive, ArchiveError, Directory, Operation, Owner, Store, Traffic, chunk::Place, point::POINTS, reader::Caches,
    store::Location,
};

/// A node's access to archives: that of its cluster, and that from which the cluster was restored.
#[derive(Debug)]
pub struct Archives {
    own: Option<Arc<Location>>,
    /// With the cluster, if the URL ends with one.
    source: Option<(Arc<Location>, Option<ClusterId>)>,
    traffic: Arc<Mutex<[Traffic; 4]>>,
    pub(crate) caches: Caches,
}

/// Without any archive.
impl Default for Archives {
    fn default() -> Self {
        Self::new(&ArchiveConfig::default(), |url| Arc::new(Directory::new(url)))
    }
}

fn cluster_named(name: &str) -> Option<ClusterId> {
    u128::from_str_radix(name, 16).ok().map(ClusterId).filter(|cluster| cluster.to_string() == name)
}

impl Archives {
    /// `open` returns the store with a URL, without accessing it.
    pub fn new(config: &ArchiveConfig, open: impl Fn(&str) -> Arc<dyn Store>) -> Self {
        let traffic = Arc::<Mutex<[Traffic; 4]>>::default();
        let location = |url: &str| Location::new(open(if url.is_empty() { "/" } else { url }), url, traffic.clone());
        let source = config.restore_from.as_deref().map(|url| {
            let url = url.trim_end_matches('/');
            let (parent, last) = url.rsplit_once('/').unwrap_or((".", url));
            cluster_named(last).map_or_else(|| (location(url), None), |cluster| (location(parent), Some(cluster)))
        });
        let own = config.url.as_deref().map(|url| location(url.trim_end_matches('/')));
        Self { own, source, traffic, caches: Caches::new(config.cache_bytes) }
    }

    /// Returns the archive of a cluster at `archive.url`.
    #[must_use]
    pub fn own(&self, cluster: ClusterId) -> Option<Archive> {
        Some(Archive::new(self.own.clone()?, cluster))
    }

    /// Returns the archive of a cluster at `archive.restore_from`.
    #[must_use]
    pub fn source(&self, cluster: ClusterId) -> Option<Archive> {
        Some(Archive::new(self.source.as_ref()?.0.clone(), cluster))
    }

    /// Returns the archive of an earlier cluster, from the first location that has it.
    ///
    /// # Errors
    /// [`ArchiveError::NotFound`] if neither has it, or the error of one that cannot be read.
    pub async fn find(&self, cluster: ClusterId) -> Result<Archive, ArchiveError> {
        let mut why = ArchiveError::NotFound(format!(
            "cannot find the archive of cluster {cluster}; set archive.restore_from to it on all nodes, and restart \
             them"
        ));
        for archive in [self.source(cluster), self.own(cluster)].into_iter().flatten() {
            match archive.newest(|_| true, |_| true).await {
                Ok(Some(_)) => return Ok(archive),
                Ok(None) => {}
                Err(error) => why = error,
            }
        }
        Err(why)
    }

    /// Returns all archives that `archive.restore_from` selects.
    ///
    /// # Errors
    /// If the store fails, or has none.
    pub async fn sources(&self) -> Result<Vec<Archive>, ArchiveError> {
        let unset = || ArchiveError::NotFound("archive.restore_from is not set".to_owned());
        let (location, named) = self.source.as_ref().ok_or_else(unset)?;
        let listed = location.list("", "", None).await?;
        if named.is_none() && listed.iter().any(|name| name == POINTS) {
            return Ok(vec![Archive::new(location.clone(), Archive::RENAMED)]);
        }
        let clusters =
            listed.iter().filter_map(|name| cluster_named(name)).filter(|id| named.is_none_or(|named| named == *id));
        let found: Vec<_> = clusters.map(|cluster| Archive::new(location.clone(), cluster)).collect();
        if found.is_empty() {
            let of = named.map(|cluster| format!(" of cluster {cluster}")).unwrap_or_default();
            let advice =
                "check the path, and that it is mounted; if a cluster's directory was renamed, give that directory";
            return Err(ArchiveError::NotFound(format!("{} contains no archive{of}; {advice}", location.url)));
        }
        Ok(found)
    }

    /// Returns the places that may have the chunks of a chain: that of its owner, and then those of its origins.
    pub(crate) fn places(&self, owner: Owner, origins: &[Owner]) -> Vec<Arc<Place>> {
        let inherited = origins.iter().flat_map(|origin| {
            [self.source(origin.cluster), self.own(origin.cluster)].map(|archive| (archive, origin.partition))
        });
        let all = [(self.own(owner.cluster), owner.partition)].into_iter().chain(inherited);
        all.filter_map(|(archive, partition)| Some(Arc::new(Place { archive: archive?, partition }))).collect()
    }

    /// The requests of one kind so far.
    #[must_use]
    pub fn traffic(&self, operation: Operation) -> Traffic {
        self.traffic.lock()[operation as usize].clone()
    }
}
