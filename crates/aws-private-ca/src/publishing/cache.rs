//! A cache of signed CRLs and OCSP responses, so that the HSM cluster doesn't have to sign for every request.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use strongroom_aws::{Timestamp, s3};
use strongroom_aws_pki::Revoked;
use strongroom_http::{HttpRequest, HttpResponse};
use strongroom_model::hex;

/// The maximum number of entries in a cache. A full cache is emptied completely.
const MAX_ENTRIES: usize = 10_000;

/// Signed responses, by a key that identifies the request.
pub(super) struct Cache<K>(Mutex<HashMap<K, Arc<SignedResponse>>>);

/// A signed CRL or OCSP response.
pub(super) struct SignedResponse {
    der: Vec<u8>,
    signed_at: Timestamp,
    inputs: ResponseInputs,
    /// The HTTP entity tag.
    etag: String,
    /// Whether `Last-Modified` identifies this response. It doesn't if a different response to the same
    /// request may have been signed in the same second.
    has_unique_date: bool,
}

/// The values on which a response depends. A cached response is outdated if any of them has changed.
///
/// Each request reads these values from the records, so it also notices changes that other machines made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ResponseInputs {
    /// The sequence number of the CA certificate under which the response is signed. A renewal of the CA's
    /// certificate adds a new number.
    pub(super) import_number: Option<u32>,
    /// The number of revoked certificates that are relevant to the response. A revocation can't be undone, so
    /// an equal number means an equal set.
    pub(super) revocation_count: usize,
    /// How long the response is valid.
    pub(super) lifetime_seconds: i64,
}

impl SignedResponse {
    /// Wraps a response in DER. `revoked` has the revocations that the response reports.
    pub(super) fn new(
        der: Vec<u8>,
        signed_at: Timestamp,
        inputs: ResponseInputs,
        revoked: &[Revoked],
    ) -> Self {
        // S3 clients treat an entity tag without a hyphen as an MD5 digest and verify it, so this tag has
        // one.
        let etag = format!("sha256-{}", hex(&Sha256::digest(&der)));
        // If a certificate was revoked in this second, another machine may have signed a response in the same
        // second, just before the revocation. Both responses would then have the same `Last-Modified`.
        let has_unique_date = revoked.iter().all(|entry| entry.time < signed_at.whole_seconds());
        Self { der, signed_at, inputs, etag, has_unique_date }
    }

    /// Returns the time at which the response expires.
    pub(super) fn next_update(&self) -> Timestamp {
        self.signed_at.plus_seconds(self.inputs.lifetime_seconds)
    }

    /// Returns the HTTP response, which has the status 304 if the client already has this version.
    pub(super) fn respond(&self, request: &HttpRequest<'_>, content_type: &'static str) -> HttpResponse {
        let object = s3::Object {
            content: &self.der,
            content_type,
            version: &self.etag,
            modified: self.signed_at,
            has_unique_date: self.has_unique_date,
        };
        object.respond(request)
    }

    /// Returns whether the response is in the first half of its lifetime, after which it's signed again.
    fn is_fresh(&self, now: Timestamp) -> bool {
        (self.signed_at..self.signed_at.plus_seconds(self.inputs.lifetime_seconds / 2)).contains(&now)
    }
}

impl<K: Eq + Hash> Cache<K> {
    /// Returns the cached response for `key`, if it was built from `inputs` and is still fresh.
    pub(super) fn get(&self, key: &K, inputs: ResponseInputs, now: Timestamp) -> Option<Arc<SignedResponse>> {
        let cached = self.0.lock().get(key).cloned();
        cached.filter(|response| response.inputs == inputs && response.is_fresh(now))
    }

    /// Adds a response, replacing any previous response for `key`, and returns it.
    pub(super) fn insert(&self, key: K, mut response: SignedResponse) -> Arc<SignedResponse> {
        let mut entries = self.0.lock();
        // `Last-Modified` has whole seconds. It distinguishes this response from the previous one only if
        // this one was signed in a later second.
        if let Some(previous) = entries.get(&key)
            && previous.signed_at.whole_seconds() >= response.signed_at.whole_seconds()
        {
            response.has_unique_date = false;
        }

        if entries.len() >= MAX_ENTRIES {
            entries.clear();
        }
        let response = Arc::new(response);
        entries.insert(key, Arc::clone(&response));
        response
    }
}

impl<K> Default for Cache<K> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}
