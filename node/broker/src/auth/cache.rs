//! A cache of verified token secrets. An HTTP client sends its secret with every request, and verification takes
//! milliseconds.
//!
//! Passwords are never cached: users choose them, so they could be guessed against the cache without being throttled.

use std::num::NonZeroUsize;

use lru::LruCache;
use parking_lot::Mutex;
use quorate_cluster_config::Verifier;
use ring::hmac;

/// The maximum number of entries, about a hundred bytes each.
const ENTRIES_MAX: NonZeroUsize = NonZeroUsize::new(4_096).expect("it is not 0");

/// A set of hashes under a key that is private to this process. An entry is valid for one verifier only, so changing
/// the token's secret invalidates it.
#[derive(Debug)]
pub(super) struct SecretCache {
    key: hmac::Key,
    verified: Mutex<LruCache<[u8; 32], ()>>,
}

impl Default for SecretCache {
    fn default() -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &rand::random::<[u8; 32]>());
        Self { key, verified: Mutex::new(LruCache::new(ENTRIES_MAX)) }
    }
}

impl SecretCache {
    pub(super) fn contains(&self, secret: &str, verifier: &Verifier) -> bool {
        self.verified.lock().get(&self.hash(secret, verifier)).is_some()
    }

    pub(super) fn insert(&self, secret: &str, verifier: &Verifier) {
        self.verified.lock().put(self.hash(secret, verifier), ());
    }

    fn hash(&self, secret: &str, verifier: &Verifier) -> [u8; 32] {
        let mut hashed = hmac::Context::with_key(&self.key);
        for part in [&verifier.stored_key[..], &verifier.salt, secret.as_bytes()] {
            hashed.update(&part.len().to_be_bytes());
            hashed.update(part);
        }
        let mut hash = [0; 32];
        hash.copy_from_slice(hashed.sign().as_ref());
        hash
    }
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::ScramHash;
    use quorate_protocol::scram::verifier;

    use super::*;

    #[test]
    fn an_entry_matches_only_the_same_secret_of_the_same_token() {
        let [one, other] = [(); 2].map(|()| verifier(ScramHash::Sha256, "hush", 4_096));
        let cache = SecretCache::default();
        cache.insert("hush", &one);
        assert!(cache.contains("hush", &one));
        assert!(!cache.contains("guess", &one) && !cache.contains("hush", &other));
    }
}
