//! The cryptographic operations and key lookups of a [`CryptoUser`]. Each call logs in first if necessary.

use std::sync::PoisonError;

use strongroom_model::{
    AttributeType, Attributes, Blob, Handle, Mechanism, NodeId, ObjectInfo, Result, Value,
};
use strongroom_wire::{AttributeResult, Operation, Request, Response, UnexpectedResponse};

use super::trust::KeyIdentifier;
use super::{Attempt, CallError, CryptoUser, FoundKey};
use crate::{Call, Route, Search, SendOptions};

/// The number of trusted keys after which a lookup stops fetching more candidates. It's also the page size.
/// `trust.rs` defines which keys are trusted.
const MAX_CANDIDATES: usize = 16;

/// Identifies a token (persistent) key by its attributes. Unlike a handle, a query stays valid when the
/// cluster is restored from a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct KeyQuery {
    /// The attributes that the key must have.
    pub template: Attributes,
    /// The kind of attribute in `template` that identifies the key.
    pub identifier: KeyIdentifier,
    /// The first tie-breaker: among several matching keys, one that allows this usage is preferred.
    pub usage: Option<AttributeType>,
    /// The second tie-breaker: among the remaining keys, the one with this handle is preferred.
    pub handle: Option<Handle>,
}

impl CryptoUser {
    /// Sends a request. If `call` is given, the daemon treats the request as that PKCS#11 call when it
    /// injects faults and records calls.
    pub fn send(
        &self,
        call: Option<Call<'_>>,
        request: &Request,
        options: SendOptions<'_>,
    ) -> Result<Response, CallError> {
        self.with_login(|attempt| attempt.send(call, request, options).map_err(CallError::Request))
    }

    /// Looks up a key, and sends the request that `build_request` returns for the key's handle.
    pub fn send_with_key(
        &self,
        call: Option<Call<'_>>,
        key: &KeyQuery,
        build_request: impl Fn(Handle) -> Request,
    ) -> Result<Response, CallError> {
        self.with_login(|attempt| {
            let handle = attempt.handle(key)?;
            let mut result = attempt.send_for_key(call, key, handle, &build_request(handle));

            // The cached handle is stale if the key was deleted and imported again, so search once more.
            if result.as_ref().is_err_and(|error| error.is_missing_object()) {
                let new_handle = attempt.find(key)?.handle;
                if new_handle != handle {
                    result = attempt.send_for_key(call, key, new_handle, &build_request(new_handle));
                }
            }
            result.map_err(CallError::Request)
        })
    }

    /// Signs data. `digested` is true if the data has already been hashed with the mechanism's hash function.
    pub fn sign(
        &self,
        key: &KeyQuery,
        mechanism: &Mechanism,
        data: &[u8],
        digested: bool,
    ) -> Result<Blob, CallError> {
        self.run_operation("C_Sign", key, mechanism, data, |operation| Request::Sign { operation, digested })
    }

    /// Encrypts data in a single part, and returns the ciphertext.
    pub fn encrypt(&self, key: &KeyQuery, mechanism: &Mechanism, data: &[u8]) -> Result<Blob, CallError> {
        self.run_operation("C_Encrypt", key, mechanism, data, Request::Encrypt)
    }

    /// Decrypts data in a single part, and returns the plaintext.
    pub fn decrypt(&self, key: &KeyQuery, mechanism: &Mechanism, data: &[u8]) -> Result<Blob, CallError> {
        self.run_operation("C_Decrypt", key, mechanism, data, Request::Decrypt)
    }

    /// Runs a single-part operation as the PKCS#11 call `function`, and returns its output.
    fn run_operation(
        &self,
        function: &str,
        key: &KeyQuery,
        mechanism: &Mechanism,
        data: &[u8],
        to_request: impl Fn(Operation) -> Request,
    ) -> Result<Blob, CallError> {
        let call = Call { mechanism: Some(mechanism.kind), ..Call::of(function) };
        let response = self.send_with_key(Some(call), key, |handle| {
            to_request(Operation { key: handle, mechanism: mechanism.clone(), data: data.into() })
        })?;
        Ok(response.into_bytes()?)
    }

    /// Generates a key pair, and returns the public key and the private key, in that order.
    pub fn generate_key_pair(
        &self,
        mechanism: Mechanism,
        public: Attributes,
        private: Attributes,
    ) -> Result<(ObjectInfo, ObjectInfo), CallError> {
        let call = Call { mechanism: Some(mechanism.kind), ..Call::of("C_GenerateKeyPair") };
        let request = Request::GeneratePair { mechanism, public, private };
        Ok(self.send(Some(call), &request, SendOptions::default())?.into_pair()?)
    }

    /// Searches the cluster for a key, bypassing the cache of handles.
    pub fn find(&self, key: &KeyQuery) -> Result<ObjectInfo, CallError> {
        self.with_login(|attempt| attempt.find(key))
    }

    /// Returns the handle of a key, from the cache if possible. A cached handle expires with the login. For a
    /// query by label, it also expires with any change in the cluster.
    pub fn handle(&self, key: &KeyQuery) -> Result<Handle, CallError> {
        self.with_login(|attempt| attempt.handle(key))
    }

    /// Returns the token and session objects that match a template, and that the user owns or that are shared
    /// with the user.
    pub fn find_all(&self, template: &Attributes) -> Result<Vec<ObjectInfo>, CallError> {
        self.with_login(|attempt| {
            let found = self
                .run_as_call(Call::of("C_FindObjects"), |session| self.search_all_nodes(template, session))
                .map_err(CallError::Search)?;
            attempt.own_or_shared(found)
        })
    }

    /// Runs a search to its end. Returns the last node that responded, and all objects that were found.
    fn search_all_nodes(
        &self,
        template: &Attributes,
        session: u64,
    ) -> Result<(Option<NodeId>, Vec<ObjectInfo>)> {
        let mut search = Search::new(&self.client, template.clone());
        let mut last_node = None;
        let mut objects = Vec::new();

        while search.has_more() {
            let page = search.fetch_page(|request, route, reconnect| {
                let options = SendOptions { route, session, reconnect, ..SendOptions::default() };
                let reply = self.client.send(request, options)?;
                last_node = Some(reply.node);
                Ok(reply.response)
            })?;
            objects.extend(page);
        }
        Ok((last_node, objects))
    }

    /// Returns the value of an attribute whose type is a byte string.
    pub fn attribute(&self, handle: Handle, attribute: AttributeType) -> Result<Blob, CallError> {
        let request = Request::GetAttributes { handle, types: vec![attribute] };
        match self.send(None, &request, options_for_object(handle))?.into_attributes()?.pop() {
            Some(AttributeResult::Value(Value::Bytes(value))) => Ok(value),
            _ => Err(UnexpectedResponse.into()),
        }
    }
}

impl Attempt<'_> {
    /// Sends a request that uses `handle`, the current handle of `key`. If the request destroys the key, this
    /// also evicts the key from the cache.
    fn send_for_key(
        &self,
        call: Option<Call<'_>>,
        key: &KeyQuery,
        handle: Handle,
        request: &Request,
    ) -> Result<Response> {
        if matches!(request, Request::Destroy { .. }) {
            self.user.key_cache.write().unwrap_or_else(PoisonError::into_inner).remove(key);
        }

        let call = call.map(|call| Call { key: Some(handle), ..call });
        self.send(call, request, options_for_object(handle))
    }

    /// Returns the cached handle of a key, or searches for the key if the cache has no current handle.
    fn handle(&self, key: &KeyQuery) -> Result<Handle, CallError> {
        let cached = self.user.key_cache.read().unwrap_or_else(PoisonError::into_inner).get(key).copied();
        match cached {
            Some(cached) if self.is_current(key, cached) => Ok(cached.handle),
            _ => Ok(self.find(key)?.handle),
        }
    }

    /// Returns whether a cached search result can still be used.
    fn is_current(&self, key: &KeyQuery, cached: FoundKey) -> bool {
        if cached.login_number != self.login_number {
            return false;
        }

        // A user can move a label to another key, so a result for a label expires with any change in the
        // cluster. The other identifiers always refer to the same key material.
        key.identifier != KeyIdentifier::Label || cached.revision == self.user.client.recent_revision()
    }

    /// Searches the cluster for the best match of a query, and updates the cache.
    fn find(&self, key: &KeyQuery) -> Result<ObjectInfo, CallError> {
        // Read the revision first, so that a change during the search invalidates the cached result.
        let revision = self.user.client.revision();
        let candidates = self.candidates(key)?;
        if key.identifier == KeyIdentifier::Label && candidates.len() > 1 {
            return Err(CallError::AmbiguousKey);
        }

        // Among equally good keys, the one with the lowest handle wins. `max_by_key` returns the last of
        // several equal maxima, so reverse the list, which is sorted by handle.
        let best = candidates.into_iter().rev().max_by_key(|object| {
            let allows_usage = key.usage.is_some_and(|usage| object.usage.allows(usage));
            let has_preferred_handle = key.handle == Some(object.handle);
            (allows_usage, has_preferred_handle)
        });

        let mut cache = self.user.key_cache.write().unwrap_or_else(PoisonError::into_inner);
        let Some(best) = best else {
            cache.remove(key);
            return Err(CallError::NoKey);
        };

        let found = FoundKey { handle: best.handle, login_number: self.login_number, revision };
        cache.insert(key.clone(), found);
        Ok(best)
    }

    /// Returns the first trusted keys that match a query. This may take many pages, because any number of
    /// other users' keys can precede the trusted ones.
    fn candidates(&self, key: &KeyQuery) -> Result<Vec<ObjectInfo>, CallError> {
        let mut candidates = Vec::new();
        let mut after = None;
        // Each page of results takes one request. Only the first request takes `call`, so that the daemon
        // sees the whole search as a single `C_FindObjects`.
        let mut call = Some(Call::of("C_FindObjects"));

        loop {
            let request =
                Request::Find { template: key.template.clone(), after, limit: MAX_CANDIDATES as u32 };
            let response =
                self.send(call.take(), &request, SendOptions::default()).map_err(CallError::Search)?;
            let page = response.into_found()?;

            let last = page.objects.last().map(|object| object.handle);
            candidates.extend(self.trusted_for(key.identifier, page.objects)?);

            // Stop if the cursor doesn't advance, so that a faulty node can't cause an endless loop.
            let has_advanced = last > after;
            if !page.more || !has_advanced || candidates.len() >= MAX_CANDIDATES {
                return Ok(candidates);
            }
            after = last;
        }
    }
}

/// Returns the options that route a request to a node that has this object.
pub(super) fn options_for_object(handle: Handle) -> SendOptions<'static> {
    SendOptions { route: Route::Of(handle), ..SendOptions::default() }
}
