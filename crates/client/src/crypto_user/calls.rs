//! The calls of a crypto user. Each logs in if necessary, and fails with a [`CallError`].

use std::sync::PoisonError;

use strongroom_model::{AttributeType, Attributes, Blob, Handle, Mechanism, ObjectInfo, Value};
use strongroom_wire::{AttributeResult, Operation, Request, Response, UnexpectedResponse};

use super::trust::KeyIdentifier;
use super::{Attempt, CallError, CryptoUser, FoundKey};
use crate::{Call, Route, Search, SendOptions};

/// The most trusted keys that a search compares.
const MAX_CANDIDATES: usize = 16;

/// Names a token key by its attributes. Unlike a handle, they stay valid when the cluster is restored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct KeyQuery {
    /// The attributes of the key.
    pub template: Attributes,
    /// What among them identifies the key.
    pub identifier: KeyIdentifier,
    /// If several keys match, one that allows this usage is preferred.
    pub usage: Option<AttributeType>,
    /// If that still leaves several, the one with this handle is preferred.
    pub handle: Option<Handle>,
}

impl CryptoUser {
    /// Sends a request. Fault plans and recordings see it if it stands for a `call`.
    pub fn send(
        &self,
        call: Option<Call<'_>>,
        request: &Request,
        options: SendOptions<'_>,
    ) -> Result<Response, CallError> {
        self.with_login(|attempt| attempt.send(call, request, options).map_err(CallError::Request))
    }

    /// Sends the request that `make` returns for the handle of a key.
    pub fn send_with_key(
        &self,
        call: Option<Call<'_>>,
        key: &KeyQuery,
        make: impl Fn(Handle) -> Request,
    ) -> Result<Response, CallError> {
        self.with_login(|attempt| {
            let send = |handle| {
                let call = call.map(|call| Call { key: Some(handle), ..call });
                let request = make(handle);
                if matches!(request, Request::Destroy { .. }) {
                    self.handles.write().unwrap_or_else(PoisonError::into_inner).remove(key);
                }
                attempt.send(call, &request, to_node_of(handle))
            };
            let handle = attempt.handle(key)?;
            let result = match send(handle) {
                // Somebody may have deleted the key and imported it again.
                Err(error) if error.is_missing_object() => match attempt.find(key)?.handle {
                    same if same == handle => Err(error),
                    other => send(other),
                },
                result => result,
            };
            result.map_err(CallError::Request)
        })
    }

    /// Signs data. If `digested` is set, the data is already the digest by the mechanism's hash.
    pub fn sign(
        &self,
        key: &KeyQuery,
        mechanism: &Mechanism,
        data: &[u8],
        digested: bool,
    ) -> Result<Blob, CallError> {
        self.operate("C_Sign", key, mechanism, data, |operation| Request::Sign { operation, digested })
    }

    /// Encrypts data.
    pub fn encrypt(&self, key: &KeyQuery, mechanism: &Mechanism, data: &[u8]) -> Result<Blob, CallError> {
        self.operate("C_Encrypt", key, mechanism, data, Request::Encrypt)
    }

    /// Decrypts data.
    pub fn decrypt(&self, key: &KeyQuery, mechanism: &Mechanism, data: &[u8]) -> Result<Blob, CallError> {
        self.operate("C_Decrypt", key, mechanism, data, Request::Decrypt)
    }

    fn operate(
        &self,
        function: &str,
        key: &KeyQuery,
        mechanism: &Mechanism,
        data: &[u8],
        request: impl Fn(Operation) -> Request,
    ) -> Result<Blob, CallError> {
        let call = Call { mechanism: Some(mechanism.kind), ..Call::of(function) };
        let make = |key| request(Operation { key, mechanism: mechanism.clone(), data: data.into() });
        Ok(self.send_with_key(Some(call), key, make)?.into_bytes()?)
    }

    /// Generates a key pair, and returns its public and its private key.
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

    /// Searches the cluster for a key.
    pub fn find(&self, key: &KeyQuery) -> Result<ObjectInfo, CallError> {
        self.with_login(|attempt| attempt.find(key))
    }

    /// Returns the handle of a key. The search is repeated after a new login, and for a label also after
    /// a change in the cluster.
    pub fn handle(&self, key: &KeyQuery) -> Result<Handle, CallError> {
        self.with_login(|attempt| attempt.handle(key))
    }

    /// Returns the token and session objects with these attributes that are the user's own, or shared with
    /// it.
    pub fn find_all(&self, template: &Attributes) -> Result<Vec<ObjectInfo>, CallError> {
        let find = |session| {
            let mut search = Search::new(&self.client, template.clone());
            let mut node = None;
            let mut objects = Vec::new();
            while search.has_more() {
                objects.extend(search.ask(|request, route, patience| {
                    let options = SendOptions { route, session, patience, ..SendOptions::default() };
                    let answer = self.client.send(request, options)?;
                    node = Some(answer.node);
                    Ok(answer.response)
                })?);
            }
            Ok((node, objects))
        };
        self.with_login(|attempt| {
            let found = self.announced(Call::of("C_FindObjects"), find).map_err(CallError::Search)?;
            attempt.own_or_shared(found)
        })
    }

    /// Returns the value of an attribute that consists of bytes.
    pub fn attribute(&self, handle: Handle, attribute: AttributeType) -> Result<Blob, CallError> {
        let request = Request::GetAttributes { handle, types: vec![attribute] };
        match self.send(None, &request, to_node_of(handle))?.into_attributes()?.pop() {
            Some(AttributeResult::Value(Value::Bytes(value))) => Ok(value),
            _ => Err(UnexpectedResponse.into()),
        }
    }
}

impl Attempt<'_> {
    fn handle(&self, key: &KeyQuery) -> Result<Handle, CallError> {
        let known = self.user.handles.read().unwrap_or_else(PoisonError::into_inner).get(key).copied();
        match known {
            Some(known) if self.is_current(key, known) => Ok(known.handle),
            _ => Ok(self.find(key)?.handle),
        }
    }

    fn is_current(&self, key: &KeyQuery, known: FoundKey) -> bool {
        if known.login != self.login {
            return false;
        }

        // A user can move a label to another key. The other identifiers always mean the same key material.
        key.identifier != KeyIdentifier::Label || known.revision == self.user.client.recent_revision()
    }

    fn find(&self, key: &KeyQuery) -> Result<ObjectInfo, CallError> {
        let revision = self.user.client.revision();
        let candidates = self.candidates(key)?;
        if key.identifier == KeyIdentifier::Label && candidates.len() > 1 {
            return Err(CallError::AmbiguousKey);
        }
        // Among equals, the oldest key wins.
        let best = candidates.into_iter().rev().max_by_key(|object| {
            (key.usage.is_some_and(|usage| object.usage.allows(usage)), key.handle == Some(object.handle))
        });
        let mut handles = self.user.handles.write().unwrap_or_else(PoisonError::into_inner);
        match &best {
            Some(best) => {
                handles.insert(key.clone(), FoundKey { handle: best.handle, login: self.login, revision })
            }
            None => handles.remove(key),
        };
        best.ok_or(CallError::NoKey)
    }

    /// Returns the first trusted keys that match. Any number of strangers' keys can come before them.
    fn candidates(&self, key: &KeyQuery) -> Result<Vec<ObjectInfo>, CallError> {
        let mut candidates = Vec::new();
        let mut after = None;
        loop {
            let request =
                Request::Find { template: key.template.clone(), after, limit: MAX_CANDIDATES as u32 };
            let call = after.is_none().then(|| Call::of("C_FindObjects"));
            let response = self.send(call, &request, SendOptions::default());
            let found = response.map_err(CallError::Search)?.into_found()?;
            let last = found.objects.last().map(|object| object.handle);
            candidates.extend(self.trusted_for(key.identifier, found.objects)?);
            if !found.more || last <= after || candidates.len() >= MAX_CANDIDATES {
                return Ok(candidates);
            }
            after = last;
        }
    }
}

pub(super) fn to_node_of(handle: Handle) -> SendOptions<'static> {
    SendOptions { route: Route::Of(handle), ..SendOptions::default() }
}
