//! Grants: permissions of one principal for one key.

mod permission;
mod rules;

use std::collections::BTreeMap;

use base64ct::{Base64UrlUnpadded, Encoding};
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::policy::Decision;
use strongroom_aws::{Exception, Region, shown};

use crate::access::identifiers::{Names, resolve};
use crate::access::{Facts, denied};
use crate::call::ApiCall;
use crate::keys::key_state::StateRule;
use crate::records::{Grant, GrantConstraints, KeyPlace};
use crate::state::Entry;
use crate::values::{Paging, random_hex, time};
use crate::{Kms, errors};
use permission::is_same_principal;
pub(crate) use rules::OPERATIONS;
use rules::{account_of, check, check_passed_on};

/// The greatest number of a key's grants.
const MAX_GRANTS: usize = 50_000;
/// What a grant token is authenticated as.
const TOKEN: &[u8] = b"grant token";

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

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct EndGrantInput {
    grant_token: Option<String>,
    key_id: Option<String>,
    grant_id: Option<String>,
    #[serde(default)]
    dry_run: bool,
}

impl Kms {
    pub(crate) fn create_grant(
        &self,
        call: &ApiCall<'_>,
        input: CreateGrantInput,
    ) -> Result<Value, Exception> {
        let facts = Facts::default();
        let found = self.find(call, &input.key_id, Names::Keys, call.operation, StateRule::Grant, &facts)?;
        check(&input, &found.place().region, &found.core)?;
        let mut operations = input.operations;
        operations.sort_unstable();
        operations.dedup();
        let grant = Grant {
            id: random_hex(64),
            key: found.place().clone(),
            created: call.now,
            name: input.name,
            grantee: input.grantee_principal,
            retiring: input.retiring_principal,
            grantee_service: input.grantee_service_principal,
            retiring_service: input.retiring_service_principal,
            issuer: call.caller.account.clone(),
            operations,
            constraints: input.constraints,
        };
        {
            let state = self.records.read();
            // Whom only grants allow it can pass on what those allow.
            if self.ask_policy(call, &state, &found, call.operation, &facts) != Decision::Allowed {
                let others = state.grants.get(found.place()).into_iter().flat_map(BTreeMap::values);
                check_passed_on(call.caller, others, &grant)?;
            }
        }
        let id = self.change(|state| {
            let known = state.grants.get(found.place());
            let is_repeated = |known: &Grant| grant.name.is_some() && is_same(known, &grant);
            let same = known.into_iter().flatten().find(|(_, known)| is_repeated(known));
            if same.is_none() && known.is_some_and(|known| known.len() >= MAX_GRANTS) {
                return Err(errors::limit_exceeded(format!(
                    "{} has {MAX_GRANTS} grants: retire one first.",
                    found.arn()
                )));
            }
            if input.dry_run {
                return Err(errors::dry_run());
            }
            Ok(match same {
                Some((id, _)) => (Vec::new(), id.clone()),
                None => (vec![Entry::Grant(grant.clone())], grant.id.clone()),
            })
        })?;
        Ok(json!({"GrantToken": self.grant_token(found.place(), &id)?, "GrantId": id}))
    }

    fn grant_token(&self, place: &KeyPlace, id: &str) -> Result<String, Exception> {
        let content = serde_json::to_vec(&(place, id))
            .map_err(|error| errors::internal(format!("A grant token can't be encoded: {error}.")))?;
        Ok(Base64UrlUnpadded::encode_string(&self.sealer.seal(TOKEN, &content)))
    }

    /// Returns the key and the id of the grant of a token. The grant may have ended.
    fn open_grant_token(&self, token: &str) -> Result<(KeyPlace, String), Exception> {
        let sealed = Base64UrlUnpadded::decode_vec(token).ok();
        let content = sealed.and_then(|sealed| self.sealer.open(TOKEN, &sealed).ok());
        content.and_then(|content| serde_json::from_slice(&content).ok()).ok_or_else(|| {
            errors::invalid_grant_token(
                "The grant token isn't from this KMS: use the GrantToken that CreateGrant returned.",
            )
        })
    }

    pub(crate) fn list_grants(&self, call: &ApiCall<'_>, input: ListGrantsInput) -> Result<Value, Exception> {
        let rule = StateRule::Any;
        let found = self.find(call, &input.key_id, Names::Keys, "ListGrants", rule, &Facts::default())?;
        let (grantee, service) = (input.grantee_principal.as_deref(), &input.grantee_service_principal);
        if service.is_some() {
            return Err(match grantee {
                Some(_) => errors::validation("Give GranteePrincipal or GranteeServicePrincipal, not both."),
                None => for_services("GranteeServicePrincipal", "GranteePrincipal"),
            });
        }
        let state = self.records.read();
        let grants = state.grants.get(found.place());
        if let Some(id) = &input.grant_id
            && !grants.is_some_and(|grants| grants.contains_key(id))
        {
            return Err(unknown_grant(id));
        }
        let fits = |grant: &Grant| {
            input.grant_id.as_ref().is_none_or(|id| grant.id == *id)
                && grantee.is_none_or(|name| is_named(grant.grantee.as_deref(), name, &found.place().region))
        };
        let list = format!("grants {} {:?}", found.arn(), (&input.grant_id, grantee));
        input.paging.answer(&list, "Grants", 50, |after| {
            let after = after.unwrap_or_default().to_owned();
            let grants = grants.into_iter().flatten().filter(move |(id, _)| **id > after);
            grants.filter(|(_, grant)| fits(grant)).map(|(id, grant)| (id.clone(), entry(grant)))
        })
    }

    pub(crate) fn list_retirable_grants(
        &self,
        call: &ApiCall<'_>,
        input: ListRetirableInput,
    ) -> Result<Value, Exception> {
        let name = match (&input.retiring_principal, &input.retiring_service_principal) {
            (Some(name), None) => name,
            (None, Some(_)) => return Err(for_services("RetiringServicePrincipal", "RetiringPrincipal")),
            _ => {
                return Err(errors::validation("Give either RetiringPrincipal or RetiringServicePrincipal."));
            }
        };
        let (account, region) = (&call.caller.account, &call.caller.region);
        if account_of(name, region)? != *account {
            return Err(errors::access_denied(format!(
                "User: {} is not authorized to perform: kms:ListRetirableGrants on resource: {name} because it isn't in the account \
                 {account}",
                call.caller.arn()
            )));
        }
        let state = self.records.read();
        // Also of keys that belong to other accounts.
        let fits =
            |grant: &Grant| grant.key.region == *region && is_named(grant.retiring.as_deref(), name, region);
        let list = format!("retirable {region} {name}");
        input.paging.answer(&list, "Grants", 50, |after| {
            // Grants of several keys, in the order of their ids.
            let grants = state.grants.values().flatten().filter(|(_, grant)| fits(grant));
            let all: BTreeMap<_, _> = grants.map(|(id, grant)| (id.clone(), entry(grant))).collect();
            let after = after.unwrap_or_default().to_owned();
            all.into_iter().filter(move |(id, _)| *id > after)
        })
    }

    pub(crate) fn revoke_grant(&self, call: &ApiCall<'_>, input: EndGrantInput) -> Result<Value, Exception> {
        let rule = StateRule::Any;
        let (key, id) = (input.key_id.unwrap_or_default(), input.grant_id.unwrap_or_default());
        let found = self.find(call, &key, Names::Keys, "RevokeGrant", rule, &Facts::default())?;
        self.end_grant(found.place(), &id, input.dry_run)
    }

    pub(crate) fn retire_grant(&self, call: &ApiCall<'_>, input: EndGrantInput) -> Result<Value, Exception> {
        let (place, id) = match (input.grant_token, input.key_id, input.grant_id) {
            (Some(token), None, None) => self.open_grant_token(&token)?,
            (None, Some(key), Some(id)) => {
                (resolve(&self.records.read(), call.caller, &key, Names::Keys)?, id)
            }
            _ => return Err(errors::validation("Give either GrantToken, or KeyId and GrantId.")),
        };
        call.note("grantId", id.as_str());
        {
            let state = self.records.read();
            if !state.keys.contains_key(&place) {
                return Err(match place.account == call.caller.account {
                    true => errors::not_found(format!("Key '{}' does not exist", place.arn())),
                    false => denied(call.caller, "RetireGrant", &place),
                });
            }
            call.note_key(&place);
            let grant = state.grants.get(&place).and_then(|grants| grants.get(&id));
            if !grant.ok_or_else(|| unknown_grant(&id))?.can_be_retired_by(call.caller) {
                return Err(denied(call.caller, "RetireGrant", &place));
            }
        }
        self.end_grant(&place, &id, input.dry_run)
    }

    fn end_grant(&self, place: &KeyPlace, id: &str, is_dry: bool) -> Result<Value, Exception> {
        self.change(|state| {
            if !state.grants.get(place).is_some_and(|grants| grants.contains_key(id)) {
                return Err(unknown_grant(id));
            }
            if is_dry {
                return Err(errors::dry_run());
            }
            Ok((vec![Entry::NoGrant(place.clone(), id.to_owned())], json!({})))
        })
    }
}

/// Returns whether a grant in a region names this principal.
fn is_named(principal: Option<&str>, name: &str, region: &Region) -> bool {
    principal.is_some_and(|principal| is_same_principal(principal, name, region))
}

/// Returns the error for a filter that only services of AWS can use.
fn for_services(filter: &str, other: &str) -> Exception {
    errors::access_denied(format!("Only AWS services can list grants by {filter}: use {other}."))
}

fn unknown_grant(id: &str) -> Exception {
    errors::not_found(format!("Grant ID {} not found: ListGrants returns the grants of a key.", shown(id)))
}

fn entry(grant: &Grant) -> Value {
    let mut entry = json!({
        "KeyId": grant.key.arn(),
        "GrantId": grant.id,
        "Name": grant.name.as_deref().unwrap_or_default(),
        "CreationDate": time(grant.created),
        "IssuingAccount": format!("arn:{}:iam::{}:root", grant.key.region.partition(), grant.issuer),
        "Operations": grant.operations,
    });
    for (name, value) in [
        ("GranteePrincipal", &grant.grantee),
        ("RetiringPrincipal", &grant.retiring),
        ("GranteeServicePrincipal", &grant.grantee_service),
        ("RetiringServicePrincipal", &grant.retiring_service),
    ] {
        if let Some(value) = value {
            entry[name] = value.as_str().into();
        }
    }
    if grant.constraints != GrantConstraints::default() {
        entry["Constraints"] = json!(grant.constraints);
    }
    entry
}

/// Returns whether two grants differ only in their ids and times.
fn is_same(one: &Grant, other: &Grant) -> bool {
    Grant { id: other.id.clone(), created: other.created, ..one.clone() } == *other
}

#[cfg(test)]
mod tests;
