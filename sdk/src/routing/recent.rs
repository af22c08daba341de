//! Metadata that was looked up a moment ago.

use std::{
    collections::HashMap,
    hash::Hash,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

/// The time for which a value is reused.
const AGE_MAX: Duration = Duration::from_secs(1);

/// Values that were fetched since one time, and at one metadata index. They are discarded together.
#[derive(Debug)]
pub(crate) struct Recent<K, V>(Mutex<Generation<K, V>>);

#[derive(Debug)]
struct Generation<K, V> {
    began: Option<(Instant, u64)>,
    values: HashMap<K, Arc<V>>,
}

impl<K: Clone + Eq + Hash, V> Recent<K, V> {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(Generation { began: None, values: HashMap::new() }))
    }

    /// Reuses a value, unless it is old or the client has learned of a change of the metadata since.
    pub(crate) async fn get_or_fetch<E>(
        &self,
        key: &K,
        metadata_index: u64,
        fetch: impl Future<Output = Result<V, E>>,
    ) -> Result<Arc<V>, E> {
        let began = {
            let mut known = self.0.lock();
            if known.began.is_none_or(|(at, index)| at.elapsed() >= AGE_MAX || index != metadata_index) {
                *known = Generation { began: Some((Instant::now(), metadata_index)), values: HashMap::new() };
            }
            if let Some(value) = known.values.get(key) {
                return Ok(value.clone());
            }
            known.began
        };
        let value = Arc::new(fetch.await?);
        let mut known = self.0.lock();
        if known.began == began {
            known.values.insert(key.clone(), value.clone());
        }
        Ok(value)
    }
}
