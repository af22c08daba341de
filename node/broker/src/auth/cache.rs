//! Secrets of tokens that were right before. A program that speaks HTTP shows its secret with each request, and a check takes milliseconds.
//!
//! Passwords are always checked: people choose them, so they could be guessed here without the delay after wrong ones.

use std::num::NonZeroUsize;

use lru::LruCache;
use parking_lot::Mutex;
use quorate_cluster_config::Verifier;
use ring::hmac;

/// How many are remembered. Each takes about a hundred bytes.
const REMEMBERED_MAX: NonZeroUsize = NonZeroUsize::new(4_096).expect("it is not 0");

/// Hashes with a key that only this process has. They count for one verifier: with another one, the token has another secret.
#[derive(Debug)]
pub(super) struct Checked {
    key: hmac::Key,
    right: Mutex<LruCache<[u8; 32], ()>>,
}

impl Default for Checked {
    fn default() -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &rand::random::<[u8; 32]>());
        Self { key, right: Mutex::new(LruCache::new(REMEMBERED_MAX)) }
    }
}

impl Checked {
    pub(super) fn was_right(&self, secret: &str, verifier: &Verifier) -> bool {
        self.right.lock().get(&self.hash(secret, verifier)).is_some()
    }

    pub(super) fn remember(&self, secret: &str, verifier: &Verifier) {
        self.right.lock().put(self.hash(secret, verifier), ());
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
    fn only_the_same_secret_of_the_same_token_was_right() {
        let [one, other] = [(); 2].map(|()| verifier(ScramHash::Sha256, "hush", 4_096));
        let checked = Checked::default();
        checked.remember("hush", &one);
        assert!(checked.was_right("hush", &one));
        assert!(!checked.was_right("guess", &one) && !checked.was_right("hush", &other));
    }
}
