//! Signed answers that can be sent again.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_aws::Timestamp;

/// The greatest number of answers. Then all are dropped.
const MAX_ANSWERS: usize = 10_000;

/// Answers, by their questions.
pub(super) struct Cache<K>(Mutex<HashMap<K, Arc<Signed>>>);

/// A signed answer.
pub(super) struct Signed {
    pub(super) der: Vec<u8>,
    pub(super) made: Timestamp,
    pub(super) basis: Basis,
}

/// What an answer depends on. The records give it for each request, so changes on other machines count, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Basis {
    /// The number of the authority's certificate.
    pub(super) import: Option<u32>,
    /// How many of the certificates in question are revoked. A revocation is final, so this only grows.
    pub(super) revocations: usize,
    /// How long the answer is valid, in seconds.
    pub(super) life: i64,
}

impl<K: Eq + Hash> Cache<K> {
    /// Returns an answer that is still true, and in the first half of its life.
    pub(super) fn get(&self, access_request: &K, basis: Basis, now: Timestamp) -> Option<Arc<Signed>> {
        let signed = self.0.lock().get(access_request).cloned()?;
        let fresh = signed.made..signed.made.plus_seconds(basis.life / 2);
        (signed.basis == basis && fresh.contains(&now)).then_some(signed)
    }

    pub(super) fn put(&self, access_request: K, signed: Signed) -> Arc<Signed> {
        let (mut all, signed) = (self.0.lock(), Arc::new(signed));
        if all.len() >= MAX_ANSWERS {
            all.clear();
        }
        all.insert(access_request, Arc::clone(&signed));
        signed
    }
}

impl<K> Default for Cache<K> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}
