//! Signed answers that can be sent again.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use strongroom_aws::{Timestamp, s3};
use strongroom_aws_pki::Revoked;
use strongroom_http::{HttpRequest, HttpResponse};
use strongroom_model::hex;

/// The greatest number of answers. Then all are dropped.
const MAX_ANSWERS: usize = 10_000;

/// Answers, by their questions.
pub(super) struct Cache<K>(Mutex<HashMap<K, Arc<Signed>>>);

/// A signed answer.
pub(super) struct Signed {
    der: Vec<u8>,
    made: Timestamp,
    basis: Basis,
    /// Its entity tag.
    version: String,
    /// Whether no other answer to the same request has the same `Last-Modified`.
    has_unique_date: bool,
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

impl Signed {
    /// Creates an answer that reports these revocations.
    pub(super) fn new(der: Vec<u8>, made: Timestamp, basis: Basis, revoked: &[Revoked]) -> Self {
        // Clients of S3 take a tag without a hyphen for an MD5 digest, and check it.
        let version = format!("sha256-{}", hex(&Sha256::digest(&der)));
        // Another machine may have answered in the same second, just before a revocation.
        let has_unique_date = revoked.iter().all(|revoked| revoked.time < made.whole_seconds());
        Self { der, made, basis, version, has_unique_date }
    }

    /// Returns the end of its validity.
    pub(super) fn next_update(&self) -> Timestamp {
        self.made.plus_seconds(self.basis.life)
    }

    /// Returns the response with the answer, or the status 304 if the client has it.
    pub(super) fn respond(&self, request: &HttpRequest<'_>, content_type: &'static str) -> HttpResponse {
        let object = s3::Object {
            content: &self.der,
            content_type,
            version: &self.version,
            modified: self.made,
            has_unique_date: self.has_unique_date,
        };
        object.respond(request)
    }
}

impl<K: Eq + Hash> Cache<K> {
    /// Returns an answer that is still true, and in the first half of its life.
    pub(super) fn get(&self, access_request: &K, basis: Basis, now: Timestamp) -> Option<Arc<Signed>> {
        let signed = self.0.lock().get(access_request).cloned()?;
        let fresh = signed.made..signed.made.plus_seconds(basis.life / 2);
        (signed.basis == basis && fresh.contains(&now)).then_some(signed)
    }

    pub(super) fn put(&self, access_request: K, mut signed: Signed) -> Arc<Signed> {
        let mut all = self.0.lock();
        let second = signed.made.whole_seconds();
        signed.has_unique_date &=
            all.get(&access_request).is_none_or(|former| former.made.whole_seconds() < second);
        let signed = Arc::new(signed);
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
