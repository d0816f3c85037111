//! Finds the key that a request names, and authorizes the caller by the key's policy or by a grant.
//!
//! [`identifiers`] resolves key IDs, ARNs and aliases, and [`conditions`] supplies the values of a policy's
//! condition keys. [`policies`] and [`grants`] implement the operations that manage permissions.
//!
//! A key's *place* ([`KeyPlace`]) is the account, region and ID that identify it.

pub(crate) mod conditions;
pub(crate) mod grants;
pub(crate) mod identifiers;
pub(crate) mod policies;

use std::collections::BTreeMap;
use std::sync::Arc;

use strongroom_aws::policy::Decision;
use strongroom_aws::{Caller, Exception, Timestamp};

use crate::call::ApiCall;
use crate::keys::key_state::{KeyState, StateRule};
use crate::keys::specs::KeyOrigin;
use crate::records::{KeyPlace, KeyRecord, SharedProperties};
use crate::state::{RegionalKey, State};
use crate::xks::error::NOT_CONNECTED;
use crate::{Kms, errors};
use conditions::PolicyContext;
use identifiers::{KeyIdForms, alias_in, resolve};

/// The key-value pairs that a caller binds to a ciphertext as additional authenticated data.
pub(crate) type EncryptionContext = BTreeMap<String, String>;

/// The actions that a key's policy or a grant can allow for callers from other accounts.
const CROSS_ACCOUNT_ACTIONS: &[&str] = &[
    "CreateGrant",
    "Decapsulate",
    "Decrypt",
    "DeriveSharedSecret",
    "DescribeKey",
    "Encapsulate",
    "Encrypt",
    "GenerateDataKey",
    "GenerateDataKeyPair",
    "GenerateDataKeyPairWithoutPlaintext",
    "GenerateDataKeyWithoutPlaintext",
    "GenerateMac",
    "GetKeyRotationStatus",
    "GetPublicKey",
    "ListGrants",
    "ReEncryptFrom",
    "ReEncryptTo",
    "RetireGrant",
    "RevokeGrant",
    "Sign",
    "Verify",
    "VerifyMac",
];

/// A snapshot of a key in one region, which stays usable after the records are unlocked.
#[derive(Clone)]
pub(crate) struct ResolvedKey {
    /// The description, policy, tags and other properties that the key has only in this region.
    regional: Arc<RegionalKey>,
    /// The spec, material and other properties that the key shares with its replicas.
    pub(crate) properties: Arc<SharedProperties>,
}

impl ResolvedKey {
    pub(crate) fn record(&self) -> &KeyRecord {
        &self.regional.record
    }

    pub(crate) fn place(&self) -> &KeyPlace {
        &self.record().place
    }

    pub(crate) fn arn(&self) -> String {
        self.place().arn()
    }

    /// Returns whether this is the primary key of a multi-region key.
    pub(crate) fn is_primary(&self) -> bool {
        self.properties.primary.as_ref() == Some(&self.place().region)
    }

    pub(crate) fn check_origin(&self, origin: KeyOrigin) -> Result<(), Exception> {
        if self.properties.origin == origin {
            return Ok(());
        }
        Err(errors::unsupported(format!(
            "{} origin is {} which is not valid for this operation. Use a key with origin {origin}.",
            self.arn(),
            self.properties.origin
        )))
    }
}

/// The parts of a request that policy conditions and grant constraints test for one key. `ReEncrypt` has
/// different values for its source key and its destination key.
#[derive(Default)]
pub(crate) struct RequestContext<'a> {
    pub(crate) encryption_context: Option<&'a EncryptionContext>,
    /// The alias by which the request names the key, if it uses one.
    pub(crate) alias: Option<&'a str>,
}

impl Kms {
    /// Finds a key by its ID or ARN, and authorizes the call's operation on it. Aliases are rejected.
    pub(crate) fn find_by_id(
        &self,
        call: &ApiCall<'_>,
        key_id: &str,
        rule: StateRule,
    ) -> Result<ResolvedKey, Exception> {
        self.find_key(call, key_id, KeyIdForms::IdOnly, call.operation, rule, None)
    }

    /// Finds a key by its ID, its ARN or an alias, and authorizes the call's operation on it.
    pub(crate) fn find_by_id_or_alias(
        &self,
        call: &ApiCall<'_>,
        key_id: &str,
        rule: StateRule,
    ) -> Result<ResolvedKey, Exception> {
        self.find_key(call, key_id, KeyIdForms::IdOrAlias, call.operation, rule, None)
    }

    /// Finds a key, and checks that the caller may perform `action` and that the key's state satisfies
    /// `rule`.
    pub(crate) fn find_key(
        &self,
        call: &ApiCall<'_>,
        key_id: &str,
        forms: KeyIdForms,
        action: &str,
        rule: StateRule,
        encryption_context: Option<&EncryptionContext>,
    ) -> Result<ResolvedKey, Exception> {
        let state = self.records.read();
        let place = resolve(&state, call.caller, key_id, forms)?;

        let request = RequestContext { encryption_context, alias: alias_in(key_id) };
        self.authorize(call, &state, &place, action, rule, &request)
    }

    /// Returns the key at `place` if the caller may perform `action` and the key's state satisfies `rule`.
    /// Also adds the key to the call's CloudTrail event, even if the caller is rejected.
    pub(crate) fn authorize(
        &self,
        call: &ApiCall<'_>,
        state: &State,
        place: &KeyPlace,
        action: &str,
        rule: StateRule,
        request: &RequestContext<'_>,
    ) -> Result<ResolvedKey, Exception> {
        let key = lookup_key(state, place).ok_or_else(|| missing_key(call.caller, action, place))?;
        call.record_key(place);
        if let Some(store_id) = &key.properties.store {
            call.add_event_data("customKeyStoreId", store_id.as_str());
        }

        self.check_permission(call, state, &key, action, request)?;

        let key_state = self.key_state(state, &key, call.now);
        // Clients recognize a disconnected external key store by its message, so it replaces the generic one.
        let is_in_external_store = key.properties.external_id.is_some();
        if is_in_external_store && key_state == KeyState::Unavailable && !key_state.allows(rule) {
            return Err(errors::invalid_state(NOT_CONNECTED));
        }
        key_state.check(rule, &key.arn())?;
        Ok(key)
    }

    /// Checks that the key's policy or one of its grants allows `action`. A denial in the policy overrides
    /// all grants.
    ///
    /// Grants take effect immediately here, so the request's grant tokens are ignored. AWS doesn't reject
    /// unknown grant tokens either.
    fn check_permission(
        &self,
        call: &ApiCall<'_>,
        state: &State,
        key: &ResolvedKey,
        action: &str,
        request: &RequestContext<'_>,
    ) -> Result<(), Exception> {
        let place = key.place();
        let is_own_account = place.account == call.caller.account;
        if !is_own_account && !CROSS_ACCOUNT_ACTIONS.contains(&action) {
            return Err(denied(call.caller, action, place));
        }

        match self.evaluate_policy(call, state, key, action, request) {
            Decision::Allowed => Ok(()),
            Decision::Undecided if is_granted(state, call.caller, place, action, request) => Ok(()),
            Decision::Denied if is_own_account => Err(explicitly_denied(call.caller, action, place)),
            _ => Err(denied(call.caller, action, place)),
        }
    }

    /// Evaluates the key's policy for an action, without considering grants.
    fn evaluate_policy(
        &self,
        call: &ApiCall<'_>,
        state: &State,
        key: &ResolvedKey,
        action: &str,
        request: &RequestContext<'_>,
    ) -> Decision {
        let context = PolicyContext {
            call,
            action,
            state,
            place: key.place(),
            properties: &key.properties,
            tags: &key.record().tags,
            request,
            idle_since: &|| self.idle_since(key),
        };
        context.evaluate(&key.regional.policy)
    }

    /// Returns the time since which a key has been unused. Uses are tracked only in memory, so without a
    /// known use this is the key's creation or the start of this service, whichever is later.
    fn idle_since(&self, key: &ResolvedKey) -> Timestamp {
        let last_use = self.last_uses.lock().get(key.place()).map(|usage| usage.time);
        last_use.unwrap_or_else(|| key.record().created.max(self.started))
    }

    pub(crate) fn key_state(&self, state: &State, key: &ResolvedKey, now: Timestamp) -> KeyState {
        let store = key.properties.store.as_ref().and_then(|id| state.stores.get(id));
        let store_state = store.map(|store| store.state);
        let transition_seconds = self.config.transition_delay_seconds.into();
        KeyState::derive(key.record(), &key.properties, store_state, transition_seconds, now)
    }
}

/// Returns the key at `place`, without checking any permission.
pub(crate) fn lookup_key(state: &State, place: &KeyPlace) -> Option<ResolvedKey> {
    let regional = Arc::clone(state.keys.get(place)?);
    let properties = Arc::clone(state.properties_by_id.get(&place.id)?);
    Some(ResolvedKey { regional, properties })
}

fn is_granted(
    state: &State,
    caller: &Caller,
    place: &KeyPlace,
    action: &str,
    request: &RequestContext<'_>,
) -> bool {
    state.grants_of(place).any(|grant| grant.allows(caller, action, request.encryption_context))
}

/// Returns the exception for a key that doesn't exist. A caller from another account gets the same exception
/// as for a missing permission, and so can't learn which keys exist.
fn missing_key(caller: &Caller, action: &str, place: &KeyPlace) -> Exception {
    if place.account == caller.account {
        errors::key_not_found(&place.arn())
    } else {
        denied(caller, action, place)
    }
}

/// Returns the exception for a caller without permission. For another account's key, the message doesn't
/// reveal the reason.
fn denied(caller: &Caller, action: &str, place: &KeyPlace) -> Exception {
    let reason = if place.account == caller.account {
        format!("no resource-based policy allows the kms:{action} action")
    } else {
        "the resource does not exist in this Region, no resource-based policies allow access, or a \
         resource-based policy explicitly denies access"
            .to_owned()
    };

    errors::access_denied(format!(
        "User: {} is not authorized to perform: kms:{action} on resource: {} because {reason}",
        caller.arn(),
        place.arn()
    ))
}

/// Returns the exception for an action that a `Deny` statement forbids. It reveals the reason, so it's only
/// for callers in the key's own account.
fn explicitly_denied(caller: &Caller, action: &str, place: &KeyPlace) -> Exception {
    errors::access_denied(format!(
        "User: {} is not authorized to perform: kms:{action} on resource: {} with an explicit deny in a \
         resource-based policy",
        caller.arn(),
        place.arn()
    ))
}

#[cfg(test)]
mod tests;
