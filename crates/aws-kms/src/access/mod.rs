//! Finds the key of a call, and decides whether the caller may use it: by the key's policy, or by a grant.

pub(crate) mod conditions;
pub(crate) mod grants;
pub(crate) mod identifiers;
mod policies;

use std::collections::BTreeMap;
use std::sync::Arc;

use strongroom_aws::policy::Decision;
use strongroom_aws::{Caller, Exception, Timestamp};

use crate::access::conditions::Circumstances;
use crate::access::identifiers::{Names, resolve};
use crate::call::ApiCall;
use crate::keys::key_state::{KeyState, StateRule};
use crate::keys::specs::KeyOrigin;
use crate::records::{Core, KeyPlace};
use crate::state::{Key, State};
use crate::xks::error::NOT_CONNECTED;
use crate::{Kms, errors};

/// An encryption context.
pub(crate) type Context = BTreeMap<String, String>;

/// The operations that other accounts can call, if the key's policy allows it.
const FOR_OTHER_ACCOUNTS: &[&str] = &[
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

/// A key that a call may use.
#[derive(Clone)]
pub(crate) struct Found {
    pub(crate) key: Arc<Key>,
    pub(crate) core: Arc<Core>,
}

impl Found {
    pub(crate) fn place(&self) -> &KeyPlace {
        &self.key.record.place
    }

    pub(crate) fn arn(&self) -> String {
        self.place().arn()
    }

    pub(crate) fn check_origin(&self, origin: KeyOrigin) -> Result<(), Exception> {
        if self.core.origin == origin {
            return Ok(());
        }
        Err(errors::unsupported(format!(
            "{} origin is {} which is not valid for this operation. Use a key with origin {origin}.",
            self.arn(),
            self.core.origin
        )))
    }
}

/// What a request says beside the key, for conditions of policies and constraints of grants.
#[derive(Default)]
pub(crate) struct Facts<'a> {
    pub(crate) context: Option<&'a Context>,
    /// The name by which the request calls the key, if that's an alias.
    pub(crate) alias: Option<&'a str>,
}

impl Kms {
    /// Finds a key of the caller's account, which the call manages. No alias can name it.
    pub(crate) fn managed(
        &self,
        call: &ApiCall<'_>,
        name: &str,
        rule: StateRule,
    ) -> Result<Found, Exception> {
        self.find(call, name, Names::Keys, call.operation, rule, &Facts::default())
    }

    /// Finds a key, and checks that the caller may do `action` with it and that its state allows that.
    pub(crate) fn find(
        &self,
        call: &ApiCall<'_>,
        name: &str,
        names: Names,
        action: &str,
        rule: StateRule,
        facts: &Facts<'_>,
    ) -> Result<Found, Exception> {
        let state = self.records.read();
        let place = resolve(&state, call.caller, name, names)?;
        let facts = Facts { alias: alias_in(name), ..*facts };
        self.admit(call, &state, &place, action, rule, &facts)
    }

    /// As [`Self::find`], for a key whose place is known.
    pub(crate) fn admit(
        &self,
        call: &ApiCall<'_>,
        state: &State,
        place: &KeyPlace,
        action: &str,
        rule: StateRule,
        facts: &Facts<'_>,
    ) -> Result<Found, Exception> {
        let is_own = place.account == call.caller.account;
        let found = lookup(state, place).ok_or_else(|| match is_own {
            true => errors::not_found(format!("Key '{}' does not exist", place.arn())),
            false => denied(call.caller, action, place),
        })?;
        call.note_key(place);
        if let Some(store) = &found.core.store {
            call.note("customKeyStoreId", store.as_str());
        }

        // Grants take effect at once, so grant tokens add nothing. AWS doesn't refuse unknown ones either.
        let decision = match is_own || FOR_OTHER_ACCOUNTS.contains(&action) {
            true => self.ask_policy(call, state, &found, action, facts),
            false => Decision::Denied,
        };
        match decision {
            Decision::Allowed => {}
            Decision::Undecided if is_granted(state, call.caller, place, action, facts) => {}
            Decision::Denied if is_own => return Err(explicitly_denied(call.caller, action, place)),
            _ => return Err(denied(call.caller, action, place)),
        }
        let key_state = self.key_state(state, &found, call.now);
        key_state.check(rule, &found.arn()).map_err(|error| match key_state {
            KeyState::Unavailable if found.core.external_id.is_some() => errors::invalid_state(NOT_CONNECTED),
            _ => error,
        })?;
        Ok(found)
    }

    /// Asks the policy of a key whether it allows an action. If it's undecided, a grant can allow it.
    pub(crate) fn ask_policy(
        &self,
        call: &ApiCall<'_>,
        state: &State,
        found: &Found,
        action: &str,
        facts: &Facts<'_>,
    ) -> Decision {
        let (place, core, tags) = (found.place(), &found.core, &found.key.record.tags);
        let idle_since = || self.idle_since(found);
        Circumstances { call, action, state, place, core, tags, facts, idle_since: &idle_since }
            .ask(&found.key.policy)
    }

    /// Returns since when nobody has used a key. KMS knows only the uses since its own start.
    fn idle_since(&self, found: &Found) -> Timestamp {
        let last_use = self.last_uses.lock().get(found.place()).map(|usage| usage.time);
        last_use.unwrap_or_else(|| found.key.record.created.max(self.started))
    }

    /// Returns the state of a key.
    pub(crate) fn key_state(&self, state: &State, found: &Found, now: Timestamp) -> KeyState {
        let store = found.core.store.as_ref().and_then(|id| state.stores.get(id));
        let delay = self.config.transition_delay_seconds.into();
        KeyState::of(&found.key.record, &found.core, store.map(|store| store.state), delay, now)
    }
}

/// Returns the alias in the name of a key, if it has one. The name can be an ARN.
pub(crate) fn alias_in(name: &str) -> Option<&str> {
    let resource = if name.starts_with("arn:") { name.splitn(6, ':').last() } else { Some(name) };
    resource.filter(|resource| resource.starts_with("alias/"))
}

pub(crate) fn lookup(state: &State, place: &KeyPlace) -> Option<Found> {
    let key = Arc::clone(state.keys.get(place)?);
    let core = Arc::clone(state.cores.get(&place.id)?);
    Some(Found { key, core })
}

/// Returns the error for a caller without permission. It's the same if another account's key doesn't exist.
pub(crate) fn denied(caller: &Caller, action: &str, place: &KeyPlace) -> Exception {
    let because = match place.account == caller.account {
        true => format!("no resource-based policy allows the kms:{action} action"),
        false => "the resource does not exist in this Region, no resource-based policies allow access, or a resource-based \
                  policy explicitly denies access"
            .to_owned(),
    };
    errors::access_denied(format!(
        "User: {} is not authorized to perform: kms:{action} on resource: {} because {because}",
        caller.arn(),
        place.arn()
    ))
}

/// Returns the error for a caller whom a statement of the policy denies an action. Only the key's own account
/// learns that.
fn explicitly_denied(caller: &Caller, action: &str, place: &KeyPlace) -> Exception {
    errors::access_denied(format!(
        "User: {} is not authorized to perform: kms:{action} on resource: {} with an explicit deny in a resource-based policy",
        caller.arn(),
        place.arn()
    ))
}

fn is_granted(state: &State, caller: &Caller, place: &KeyPlace, action: &str, facts: &Facts<'_>) -> bool {
    let mut grants = state.grants.get(place).into_iter().flat_map(BTreeMap::values);
    grants.any(|grant| grant.allows(caller, action, facts.context))
}

#[cfg(test)]
mod tests;
