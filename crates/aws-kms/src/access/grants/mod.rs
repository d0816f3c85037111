//! The operations on grants. A grant allows one principal to perform some operations with one key. The key is
//! identified by a [`KeyPlace`]: its account, region and ID.
//!
//! [`rules`] validates new grants, and [`permission`] decides what an existing grant allows.

mod permission;
mod rules;

use std::collections::BTreeMap;

use base64ct::{Base64UrlUnpadded, Encoding};
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::policy::Decision;
use strongroom_aws::{Exception, Region, quoted};

use super::identifiers::{KeyIdForms, resolve};
use super::{RequestContext, ResolvedKey, denied, missing_key};
use crate::call::ApiCall;
use crate::keys::key_state::StateRule;
use crate::records::{Grant, GrantConstraints, KeyPlace};
use crate::state::Entry;
use crate::values::{Paging, epoch_seconds, random_hex};
use crate::{Kms, errors};
use permission::is_same_principal;
pub(crate) use rules::GRANT_OPERATIONS;
use rules::{check_delegation, check_request, principal_account};

/// The maximum number of grants for one key.
const MAX_GRANTS: usize = 50_000;
/// The number of hexadecimal digits in a grant ID.
const GRANT_ID_LEN: usize = 64;
const DEFAULT_PAGE_SIZE: usize = 50;
/// The associated data for encrypting grant tokens, so that no other encrypted value is accepted as one.
const TOKEN_AAD: &[u8] = b"grant token";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct CreateGrantInput {
    key_id: String,
    grantee_principal: Option<String>,
    retiring_principal: Option<String>,
    operations: Vec<String>,
    #[serde(default)]
    constraints: GrantConstraints,
    name: Option<String>,
    #[serde(default)]
    dry_run: bool,
    grantee_service_principal: Option<String>,
    retiring_service_principal: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ListGrantsInput {
    key_id: String,
    grant_id: Option<String>,
    grantee_principal: Option<String>,
    grantee_service_principal: Option<String>,
    #[serde(flatten)]
    paging: Paging,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ListRetirableInput {
    retiring_principal: Option<String>,
    retiring_service_principal: Option<String>,
    #[serde(flatten)]
    paging: Paging,
}

/// The input of `RetireGrant` and `RevokeGrant`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DeleteGrantInput {
    grant_token: Option<String>,
    key_id: Option<String>,
    grant_id: Option<String>,
    #[serde(default)]
    dry_run: bool,
}

impl CreateGrantInput {
    fn into_grant(mut self, call: &ApiCall<'_>, key: &KeyPlace) -> Grant {
        // Normalize the list, so that `is_retry_of` ignores order and duplicates.
        self.operations.sort_unstable();
        self.operations.dedup();

        Grant {
            id: random_hex(GRANT_ID_LEN),
            key: key.clone(),
            created: call.now,
            name: self.name,
            grantee: self.grantee_principal,
            retiring: self.retiring_principal,
            grantee_service: self.grantee_service_principal,
            retiring_service: self.retiring_service_principal,
            issuer: call.caller.account.clone(),
            operations: self.operations,
            constraints: self.constraints,
        }
    }
}

impl Kms {
    pub(crate) fn create_grant(
        &self,
        call: &ApiCall<'_>,
        input: CreateGrantInput,
    ) -> Result<Value, Exception> {
        let key = self.find_by_id(call, &input.key_id, StateRule::Grant)?;
        check_request(&input, &key.place().region, &key.properties)?;

        let is_dry_run = input.dry_run;
        let grant = input.into_grant(call, key.place());
        self.check_may_grant(call, &key, &grant)?;

        let id = self.commit_grant(&grant, is_dry_run)?;
        Ok(json!({"GrantToken": self.seal_grant_token(key.place(), &id)?, "GrantId": id}))
    }

    /// Checks that the caller may hand out the permissions in `grant`. If the key's policy allows the caller
    /// to create grants, the caller may grant anything. A caller who is authorized only by another grant
    /// can't exceed that grant.
    fn check_may_grant(&self, call: &ApiCall<'_>, key: &ResolvedKey, grant: &Grant) -> Result<(), Exception> {
        let state = self.records.read();
        let decision = self.evaluate_policy(call, &state, key, call.operation, &RequestContext::default());
        if decision == Decision::Allowed {
            return Ok(());
        }
        check_delegation(call.caller, state.grants_of(key.place()), grant)
    }

    /// Stores a grant and returns its ID. If the request is a retry, returns the ID of the existing grant.
    fn commit_grant(&self, grant: &Grant, is_dry_run: bool) -> Result<String, Exception> {
        self.change(|state| {
            let duplicate = state.grants_of(&grant.key).find(|existing| is_retry_of(grant, existing));
            let is_full = state.grants.get(&grant.key).is_some_and(|grants| grants.len() >= MAX_GRANTS);
            if duplicate.is_none() && is_full {
                return Err(errors::limit_exceeded(format!(
                    "{} has {MAX_GRANTS} grants: retire one first.",
                    grant.key.arn()
                )));
            }
            if is_dry_run {
                return Err(errors::dry_run());
            }

            Ok(match duplicate {
                Some(existing) => (Vec::new(), existing.id.clone()),
                None => (vec![Entry::Grant(grant.clone())], grant.id.clone()),
            })
        })
    }

    /// Returns a grant token: the key and the grant ID, encrypted and authenticated, in Base64.
    fn seal_grant_token(&self, key: &KeyPlace, grant_id: &str) -> Result<String, Exception> {
        let content = serde_json::to_vec(&(key, grant_id))
            .map_err(|error| errors::internal(format!("A grant token can't be encoded: {error}.")))?;
        Ok(Base64UrlUnpadded::encode_string(&self.sealer.seal(TOKEN_AAD, &content)))
    }

    /// Returns the key and the grant ID in a token, or `None` if this KMS didn't issue the token. The grant
    /// may have been retired or revoked in the meantime.
    fn open_grant_token(&self, token: &str) -> Option<(KeyPlace, String)> {
        let sealed = Base64UrlUnpadded::decode_vec(token).ok()?;
        let content = self.sealer.open(TOKEN_AAD, &sealed).ok()?;
        serde_json::from_slice(&content).ok()
    }

    pub(crate) fn list_grants(&self, call: &ApiCall<'_>, input: ListGrantsInput) -> Result<Value, Exception> {
        let key = self.find_by_id(call, &input.key_id, StateRule::Any)?;
        let grantee = input.grantee_principal.as_deref();
        if input.grantee_service_principal.is_some() {
            return Err(match grantee {
                Some(_) => errors::validation("Give GranteePrincipal or GranteeServicePrincipal, not both."),
                None => services_only_filter("GranteeServicePrincipal", "GranteePrincipal"),
            });
        }

        let state = self.records.read();
        if let Some(id) = &input.grant_id
            && state.grant(key.place(), id).is_none()
        {
            return Err(grant_not_found(id));
        }

        let region = &key.place().region;
        let matching = state
            .grants_of(key.place())
            .filter(|grant| input.grant_id.as_ref().is_none_or(|id| grant.id == *id))
            .filter(|grant| grantee.is_none_or(|name| is_principal(grant.grantee.as_deref(), name, region)));

        let list_id = format!("grants {} {:?}", key.arn(), (&input.grant_id, grantee));
        input.paging.respond(&list_id, "Grants", DEFAULT_PAGE_SIZE, |after| page_items(matching, after))
    }

    pub(crate) fn list_retirable_grants(
        &self,
        call: &ApiCall<'_>,
        input: ListRetirableInput,
    ) -> Result<Value, Exception> {
        let principal = match (&input.retiring_principal, &input.retiring_service_principal) {
            (Some(principal), None) => principal,
            (None, Some(_)) => {
                return Err(services_only_filter("RetiringServicePrincipal", "RetiringPrincipal"));
            }
            _ => {
                return Err(errors::validation("Give either RetiringPrincipal or RetiringServicePrincipal."));
            }
        };

        let account = &call.caller.account;
        let region = &call.caller.region;
        if principal_account(principal, region)? != *account {
            return Err(errors::access_denied(format!(
                "User: {} is not authorized to perform: kms:ListRetirableGrants on resource: {principal} \
                 because it isn't in the account {account}",
                call.caller.arn()
            )));
        }

        let state = self.records.read();
        let list_id = format!("retirable {region} {principal}");
        input.paging.respond(&list_id, "Grants", DEFAULT_PAGE_SIZE, |after| {
            // The list spans all keys in the region, including those of other accounts. Paging needs it
            // sorted by grant ID, so the grants are collected into a map first.
            let grants_by_id: BTreeMap<_, _> = state
                .grants
                .values()
                .flatten()
                .filter(|(_, grant)| grant.key.region == *region)
                .filter(|(_, grant)| is_principal(grant.retiring.as_deref(), principal, region))
                .collect();
            page_items(grants_by_id.into_values().map(|grant| &**grant), after)
        })
    }

    pub(crate) fn revoke_grant(
        &self,
        call: &ApiCall<'_>,
        input: DeleteGrantInput,
    ) -> Result<Value, Exception> {
        // The API's model requires both members for `RevokeGrant`, so the defaults are never used.
        let key_id = input.key_id.unwrap_or_default();
        let grant_id = input.grant_id.unwrap_or_default();

        let key = self.find_by_id(call, &key_id, StateRule::Any)?;
        self.delete_grant(key.place(), &grant_id, input.dry_run)
    }

    pub(crate) fn retire_grant(
        &self,
        call: &ApiCall<'_>,
        input: DeleteGrantInput,
    ) -> Result<Value, Exception> {
        let (place, grant_id) = match (input.grant_token, input.key_id, input.grant_id) {
            (Some(token), None, None) => self.open_grant_token(&token).ok_or_else(foreign_grant_token)?,
            (None, Some(key_id), Some(grant_id)) => {
                let place = resolve(&self.records.read(), call.caller, &key_id, KeyIdForms::IdOnly)?;
                (place, grant_id)
            }
            _ => return Err(errors::validation("Give either GrantToken, or KeyId and GrantId.")),
        };
        call.add_event_data("grantId", grant_id.as_str());

        self.authorize_retirement(call, &place, &grant_id)?;
        self.delete_grant(&place, &grant_id, input.dry_run)
    }

    /// Checks that a grant exists and that the caller may retire it. Also adds the key to the call's
    /// CloudTrail event.
    fn authorize_retirement(
        &self,
        call: &ApiCall<'_>,
        key: &KeyPlace,
        grant_id: &str,
    ) -> Result<(), Exception> {
        let state = self.records.read();
        if !state.keys.contains_key(key) {
            return Err(missing_key(call.caller, "RetireGrant", key));
        }
        call.record_key(key);

        let grant = state.grant(key, grant_id).ok_or_else(|| grant_not_found(grant_id))?;
        if !grant.can_be_retired_by(call.caller) {
            return Err(denied(call.caller, "RetireGrant", key));
        }
        Ok(())
    }

    fn delete_grant(&self, key: &KeyPlace, grant_id: &str, is_dry_run: bool) -> Result<Value, Exception> {
        self.change(|state| {
            if state.grant(key, grant_id).is_none() {
                return Err(grant_not_found(grant_id));
            }
            if is_dry_run {
                return Err(errors::dry_run());
            }

            Ok((vec![Entry::DeleteGrant(key.clone(), grant_id.to_owned())], json!({})))
        })
    }
}

/// Returns whether `principal`, a grant's optional grantee or retiring principal, is the same as `name`.
fn is_principal(principal: Option<&str>, name: &str, region: &Region) -> bool {
    principal.is_some_and(|principal| is_same_principal(principal, name, region))
}

/// Returns whether `new` differs from `existing` only in its ID and creation time. A grant without a name is
/// never a retry, because `CreateGrant` is idempotent only for named grants.
fn is_retry_of(new: &Grant, existing: &Grant) -> bool {
    new.name.is_some() && Grant { id: new.id.clone(), created: new.created, ..existing.clone() } == *new
}

/// Returns the grant ID and the list entry of each grant whose ID sorts after `after`. `grants` must be
/// sorted by ID.
fn page_items<'a, I: Iterator<Item = &'a Grant>>(
    grants: I,
    after: Option<&str>,
) -> impl Iterator<Item = (String, Value)> + use<'a, I> {
    let after = after.unwrap_or_default().to_owned();
    grants.filter(move |grant| grant.id > after).map(|grant| (grant.id.clone(), list_entry(grant)))
}

/// Returns the `GrantListEntry` for a grant.
fn list_entry(grant: &Grant) -> Value {
    let mut entry = json!({
        "KeyId": grant.key.arn(),
        "GrantId": grant.id,
        "Name": grant.name.as_deref().unwrap_or_default(),
        "CreationDate": epoch_seconds(grant.created),
        "IssuingAccount": format!("arn:{}:iam::{}:root", grant.key.region.partition(), grant.issuer),
        "Operations": grant.operations,
    });

    for (member, principal) in [
        ("GranteePrincipal", &grant.grantee),
        ("RetiringPrincipal", &grant.retiring),
        ("GranteeServicePrincipal", &grant.grantee_service),
        ("RetiringServicePrincipal", &grant.retiring_service),
    ] {
        if let Some(principal) = principal {
            entry[member] = principal.as_str().into();
        }
    }

    if grant.constraints != GrantConstraints::default() {
        entry["Constraints"] = json!(grant.constraints);
    }
    entry
}

/// Returns the exception for a list filter that only AWS services may use.
fn services_only_filter(filter: &str, alternative: &str) -> Exception {
    errors::access_denied(format!("Only AWS services can list grants by {filter}: use {alternative}."))
}

fn foreign_grant_token() -> Exception {
    errors::invalid_grant_token(
        "The grant token isn't from this KMS: use the GrantToken that CreateGrant returned.",
    )
}

fn grant_not_found(id: &str) -> Exception {
    errors::not_found(format!("Grant ID {} not found: ListGrants returns the grants of a key.", quoted(id)))
}

#[cfg(test)]
mod tests;
