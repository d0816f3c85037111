//! The operations on aliases. An alias is a name for a key, and can be moved to another key.
//!
//! An alias's *place* ([`AliasPlace`]) is the account, region and name that identify it.

use std::ops::Bound;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{Exception, quoted};

use super::aws_managed::{AWS_ALIAS_PREFIX, predefined_aliases};
use super::key_state::StateRule;
use crate::access::ResolvedKey;
use crate::access::identifiers::alias_in;
use crate::call::ApiCall;
use crate::records::{Alias, AliasPlace, SharedProperties};
use crate::state::{Entry, State};
use crate::values::{Paging, epoch_seconds};
use crate::{Kms, errors};

/// The maximum number of aliases for one key.
pub(crate) const MAX_ALIASES: usize = 50;
const DEFAULT_PAGE_SIZE: usize = 50;

/// The input of `CreateAlias` and `UpdateAlias`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct AliasInput {
    alias_name: String,
    target_key_id: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DeleteAliasInput {
    alias_name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ListAliasesInput {
    key_id: Option<String>,
    #[serde(flatten)]
    paging: Paging,
}

impl Kms {
    pub(crate) fn create_alias(&self, call: &ApiCall<'_>, input: AliasInput) -> Result<Value, Exception> {
        let place = parse_alias_name(call, &input.alias_name)?;
        let target = self.find_alias_target(call, &input.target_key_id)?;

        self.change(|state| {
            if state.aliases.contains_key(&place) {
                return Err(errors::already_exists(format!(
                    "An alias with the name {} already exists",
                    place.arn()
                )));
            }
            check_alias_quota(state, &target)?;

            let alias = Alias::new(&target.properties.id, call.now);
            Ok((vec![Entry::Alias(place.clone(), alias)], json!({})))
        })
    }

    pub(crate) fn update_alias(&self, call: &ApiCall<'_>, input: AliasInput) -> Result<Value, Exception> {
        let place = parse_alias_name(call, &input.alias_name)?;
        let target = self.find_alias_target(call, &input.target_key_id)?;
        self.authorize_current_target(call, &place)?;

        self.change(|state| {
            let alias = state.alias(&place)?;
            if let Some(previous) = state.properties_by_id.get(&alias.target)
                && !can_move_alias(previous, &target.properties)
            {
                return Err(incompatible_target(&place.name, previous, &target.properties));
            }
            if alias.target != target.properties.id {
                check_alias_quota(state, &target)?;
            }

            let alias =
                Alias { target: target.properties.id.clone(), created: alias.created, updated: call.now };
            Ok((vec![Entry::Alias(place.clone(), alias)], json!({})))
        })
    }

    pub(crate) fn delete_alias(
        &self,
        call: &ApiCall<'_>,
        input: DeleteAliasInput,
    ) -> Result<Value, Exception> {
        let place = parse_alias_name(call, &input.alias_name)?;
        self.authorize_current_target(call, &place)?;

        self.change(|_| Ok((vec![Entry::DeleteAlias(place.clone())], json!({}))))
    }

    pub(crate) fn list_aliases(
        &self,
        call: &ApiCall<'_>,
        input: ListAliasesInput,
    ) -> Result<Value, Exception> {
        let target = match &input.key_id {
            Some(key_id) => Some(self.find_by_id(call, key_id, StateRule::Any)?.properties.id.clone()),
            None => None,
        };
        let account = &call.caller.account;
        let region = &call.caller.region;
        let list_id = format!("aliases {account} {region} {target:?}");

        let state = self.records.read();
        input.paging.respond(&list_id, "Aliases", DEFAULT_PAGE_SIZE, |after| {
            let start = AliasPlace::new(account, region, after.unwrap_or_default());
            let mut stored = state
                .aliases
                .range((Bound::Excluded(&start), Bound::Unbounded))
                .take_while(|(place, _)| place.account == *account && place.region == *region)
                .filter(|(_, alias)| target.as_ref().is_none_or(|target| alias.target == *target))
                .map(|(place, alias)| (place.name.clone(), list_entry(place, alias)))
                .peekable();

            // The aliases of AWS managed keys are listed even before their keys exist. They have no target
            // yet, so a filter by key excludes them.
            let mut without_key = predefined_aliases(call.caller)
                .skip_while(move |place| *place <= start)
                .filter(|place| target.is_none() && !state.aliases.contains_key(place))
                .map(|place| (place.name.clone(), json!({"AliasName": place.name, "AliasArn": place.arn()})))
                .peekable();

            // Paging needs one list that is sorted by name, so the two sorted sequences are merged.
            std::iter::from_fn(move || {
                without_key
                    .next_if(|(name, _)| stored.peek().is_none_or(|(next_stored, _)| name < next_stored))
                    .or_else(|| stored.next())
            })
        })
    }

    /// Finds the key to which a new or updated alias will point.
    fn find_alias_target(&self, call: &ApiCall<'_>, key_id: &str) -> Result<ResolvedKey, Exception> {
        if alias_in(key_id).is_some() {
            return Err(errors::validation(
                "Aliases must refer to keys. Not aliases. Use the key's ID as TargetKeyId.",
            ));
        }
        self.find_by_id(call, key_id, StateRule::Edit)
    }

    /// Checks that an alias exists, and that the caller has permission on the key that will lose the alias.
    fn authorize_current_target(&self, call: &ApiCall<'_>, place: &AliasPlace) -> Result<(), Exception> {
        let target_id = self.records.read().alias(place)?.target.clone();
        self.find_by_id(call, &target_id, StateRule::Any)?;
        Ok(())
    }
}

/// Returns the `AliasListEntry` for an alias.
fn list_entry(place: &AliasPlace, alias: &Alias) -> Value {
    json!({
        "AliasName": place.name,
        "AliasArn": place.arn(),
        "TargetKeyId": alias.target,
        "CreationDate": epoch_seconds(alias.created),
        "LastUpdatedDate": epoch_seconds(alias.updated),
    })
}

/// Returns whether `UpdateAlias` may move an alias between two keys. The keys must have the same usage, and
/// be of the same type: symmetric, asymmetric or HMAC.
fn can_move_alias(old: &SharedProperties, new: &SharedProperties) -> bool {
    // Only HMAC keys have the usage `GENERATE_VERIFY_MAC`, so comparing usages also separates HMAC keys from
    // symmetric encryption keys.
    old.spec.is_asymmetric() == new.spec.is_asymmetric() && old.usage == new.usage
}

fn incompatible_target(alias: &str, old: &SharedProperties, new: &SharedProperties) -> Exception {
    const HINT: &str = "The new key must have the same type and key usage as the current one: delete the \
                        alias, and create it for the new key.";

    if old.usage == new.usage {
        return errors::validation(HINT);
    }
    errors::validation(format!(
        "Alias {alias} cannot be changed from a CMK with key usage {} to a CMK with key usage {}. The key \
         usage of the current CMK and the new CMK must be the same. {HINT}",
        old.usage, new.usage
    ))
}

/// Validates the name of an alias that the caller wants to create, update or delete.
fn parse_alias_name(call: &ApiCall<'_>, name: &str) -> Result<AliasPlace, Exception> {
    let Some(suffix) = name.strip_prefix("alias/") else {
        return Err(errors::validation(format!(
            "Alias must start with the prefix \"alias/\". Please see \
             https://docs.aws.amazon.com/kms/latest/developerguide/kms-alias.html; this one is {}.",
            quoted(name)
        )));
    };

    if suffix.is_empty() {
        return Err(errors::validation(
            "The alias has no name after \"alias/\": add one, such as alias/orders.",
        ));
    }
    if name.starts_with(AWS_ALIAS_PREFIX) {
        return Err(errors::not_authorized(
            "The alias name for a customer managed CMK cannot begin with alias/aws/. These names belong to \
             AWS.",
        ));
    }
    if suffix.contains(':') {
        return Err(errors::invalid_alias_name(format!(
            "{} isn't possible: aliases have no colon.",
            quoted(name)
        )));
    }

    Ok(AliasPlace::for_caller(call.caller, name))
}

/// Checks that a key can have one more alias.
fn check_alias_quota(state: &State, key: &ResolvedKey) -> Result<(), Exception> {
    if state.aliases_of(key.place()).count() < MAX_ALIASES {
        return Ok(());
    }
    Err(errors::limit_exceeded(format!("{} has {MAX_ALIASES} aliases: delete one first.", key.arn())))
}

#[cfg(test)]
mod tests {
    use strongroom_aws::{Caller, Timestamp};

    use super::*;
    use crate::keys::specs::{KeySpec as S, KeyUsage as U};

    /// API reference, `UpdateAlias`.
    #[test]
    fn an_alias_moves_between_keys_of_the_same_type_and_usage() {
        let key = |(spec, usage)| crate::testing::properties(spec, usage);
        for (old, new, can_move) in [
            ((S::SymmetricDefault, U::EncryptDecrypt), (S::SymmetricDefault, U::EncryptDecrypt), true),
            ((S::Rsa2048, U::SignVerify), (S::P256, U::SignVerify), true),
            ((S::Rsa2048, U::SignVerify), (S::MlDsa44, U::SignVerify), true),
            ((S::Hmac256, U::GenerateVerifyMac), (S::Hmac512, U::GenerateVerifyMac), true),
            ((S::Rsa2048, U::SignVerify), (S::Rsa2048, U::EncryptDecrypt), false),
            ((S::P256, U::SignVerify), (S::P256, U::KeyAgreement), false),
            ((S::SymmetricDefault, U::EncryptDecrypt), (S::Rsa2048, U::EncryptDecrypt), false),
            ((S::SymmetricDefault, U::EncryptDecrypt), (S::Hmac256, U::GenerateVerifyMac), false),
        ] {
            assert_eq!(can_move_alias(&key(old), &key(new)), can_move, "{old:?} {new:?}");
            assert_eq!(can_move_alias(&key(new), &key(old)), can_move, "{new:?} {old:?}");
        }
    }

    #[test]
    fn wrong_names_are_refused_with_the_reason() {
        let caller = Caller::new("111111111111".parse().unwrap(), "us-east-1".parse().unwrap(), "");
        let call = ApiCall::new(&caller, "CreateAlias", &Value::Null, Timestamp::from_millis(0));
        for (name, exception, part) in [
            ("orders", "ValidationException", "must start with the prefix"),
            ("alias", "ValidationException", "must start with the prefix"),
            ("alias/", "ValidationException", "has no name after"),
            ("alias/aws/s3", "NotAuthorizedException", "belong to AWS"),
            ("alias/a:b", "InvalidAliasNameException", "no colon"),
        ] {
            let error = parse_alias_name(&call, name).unwrap_err();
            assert!(error.name == exception && error.message.contains(part), "{name}: {error}");
        }
        assert_eq!(parse_alias_name(&call, "alias/a/b").unwrap().name, "alias/a/b");
    }
}
