//! Aliases: names that can move from one key to another.

use std::ops::Bound;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{Exception, shown};

use crate::access::identifiers::aliases_of;
use crate::access::{Found, alias_in};
use crate::call::ApiCall;
use crate::keys::aws_managed::{AWS_PREFIX, predefined_aliases};
use crate::keys::key_state::StateRule;
use crate::records::{Alias, AliasPlace, Core};
use crate::state::{Entry, State};
use crate::values::{Paging, time};
use crate::{Kms, errors};

/// The greatest number of a key's aliases.
pub(crate) const MAX_ALIASES: usize = 50;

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
        let place = alias_place(call, &input.alias_name)?;
        let found = self.target(call, &input)?;
        self.change(|state| {
            if state.aliases.contains_key(&place) {
                return Err(errors::already_exists(format!(
                    "An alias with the name {} already exists",
                    place.arn()
                )));
            }
            check_room(state, &found)?;
            let alias = Alias::new(&found.core.id, call.now);
            Ok((vec![Entry::Alias(place.clone(), alias)], json!({})))
        })
    }

    pub(crate) fn update_alias(&self, call: &ApiCall<'_>, input: AliasInput) -> Result<Value, Exception> {
        let place = alias_place(call, &input.alias_name)?;
        let found = self.target(call, &input)?;
        // The caller also needs the permission for the key that loses the alias.
        let old = self.records.read().aliases.get(&place).cloned().ok_or_else(|| not_found(&place))?;
        self.managed(call, &old.target, StateRule::Any)?;
        self.change(|state| {
            let alias = state.aliases.get(&place).ok_or_else(|| not_found(&place))?;
            if let Some(old) = state.cores.get(&alias.target)
                && !can_replace(old, &found.core)
            {
                return Err(cannot_replace(&place.name, old, &found.core));
            }
            if alias.target != found.core.id {
                check_room(state, &found)?;
            }
            let alias = Alias { target: found.core.id.clone(), created: alias.created, updated: call.now };
            Ok((vec![Entry::Alias(place.clone(), alias)], json!({})))
        })
    }

    pub(crate) fn delete_alias(
        &self,
        call: &ApiCall<'_>,
        input: DeleteAliasInput,
    ) -> Result<Value, Exception> {
        let place = alias_place(call, &input.alias_name)?;
        let alias = self.records.read().aliases.get(&place).cloned().ok_or_else(|| not_found(&place))?;
        self.managed(call, &alias.target, StateRule::Any)?;
        self.change(|_| Ok((vec![Entry::NoAlias(place.clone())], json!({}))))
    }

    pub(crate) fn list_aliases(
        &self,
        call: &ApiCall<'_>,
        input: ListAliasesInput,
    ) -> Result<Value, Exception> {
        let target = match &input.key_id {
            Some(key) => Some(self.managed(call, key, StateRule::Any)?.core.id.clone()),
            None => None,
        };
        let (account, region) = (&call.caller.account, &call.caller.region);
        let list = format!("aliases {account} {region} {target:?}");
        let state = self.records.read();
        input.paging.answer(&list, "Aliases", 50, |after| {
            let start = AliasPlace::new(account, region, after.unwrap_or_default());
            let mut own = state
                .aliases
                .range((Bound::Excluded(&start), Bound::Unbounded))
                .take_while(|(place, _)| place.account == *account && place.region == *region)
                .filter(|(_, alias)| target.as_ref().is_none_or(|target| alias.target == *target))
                .map(|(place, alias)| (place.name.clone(), entry(place, alias)))
                .peekable();
            let mut keyless = predefined_aliases(call.caller)
                .skip_while(move |place| *place <= start)
                .filter(|place| target.is_none() && !state.aliases.contains_key(place))
                .map(|place| (place.name.clone(), json!({"AliasName": place.name, "AliasArn": place.arn()})))
                .peekable();

            // Both are sorted by name, as markers require of the result.
            std::iter::from_fn(move || {
                keyless
                    .next_if(|(name, _)| own.peek().is_none_or(|(next, _)| name < next))
                    .or_else(|| own.next())
            })
        })
    }

    /// Finds the key that an alias is to name.
    fn target(&self, call: &ApiCall<'_>, input: &AliasInput) -> Result<Found, Exception> {
        if alias_in(&input.target_key_id).is_some() {
            return Err(errors::validation(
                "Aliases must refer to keys. Not aliases. Use the key's ID as TargetKeyId.",
            ));
        }
        self.managed(call, &input.target_key_id, StateRule::Edit)
    }
}

fn entry(place: &AliasPlace, alias: &Alias) -> Value {
    json!({
        "AliasName": place.name,
        "AliasArn": place.arn(),
        "TargetKeyId": alias.target,
        "CreationDate": time(alias.created),
        "LastUpdatedDate": time(alias.updated),
    })
}

/// Returns whether an alias can move from one key to another: both are symmetric, asymmetric or for HMAC, and
/// have the same usage.
fn can_replace(old: &Core, new: &Core) -> bool {
    // The usage of keys for HMAC is theirs alone.
    (old.spec.is_asymmetric(), old.usage) == (new.spec.is_asymmetric(), new.usage)
}

fn cannot_replace(alias: &str, old: &Core, new: &Core) -> Exception {
    const ADVICE: &str = "The new key must have the same type and key usage as the current one: delete the \
                          alias, and create it for the new key.";
    if old.usage == new.usage {
        return errors::validation(ADVICE);
    }
    errors::validation(format!(
        "Alias {alias} cannot be changed from a CMK with key usage {} to a CMK with key usage {}. The key \
         usage of the current CMK and the new CMK must be the same. {ADVICE}",
        old.usage, new.usage
    ))
}

fn not_found(place: &AliasPlace) -> Exception {
    errors::not_found(format!("Alias {} is not found.", place.arn()))
}

fn alias_place(call: &ApiCall<'_>, name: &str) -> Result<AliasPlace, Exception> {
    let Some(rest) = name.strip_prefix("alias/") else {
        return Err(errors::validation(format!(
            "Alias must start with the prefix \"alias/\". Please see https://docs.aws.amazon.com/kms/latest/developerguide/kms-alias.html; \
             this one is {}.",
            shown(name)
        )));
    };
    if rest.is_empty() {
        return Err(errors::validation(
            "The alias has no name after \"alias/\": add one, such as alias/orders.",
        ));
    }
    if name.starts_with(AWS_PREFIX) {
        return Err(errors::not_authorized(
            "The alias name for a customer managed CMK cannot begin with alias/aws/. These names belong to \
             AWS.",
        ));
    }
    if rest.contains(':') {
        return Err(errors::invalid_alias_name(format!(
            "{} isn't possible: aliases have no colon.",
            shown(name)
        )));
    }
    Ok(AliasPlace::new(&call.caller.account, &call.caller.region, name))
}

/// Checks that a key can have another alias.
fn check_room(state: &State, found: &Found) -> Result<(), Exception> {
    if aliases_of(state, found.place()).count() < MAX_ALIASES {
        return Ok(());
    }
    Err(errors::limit_exceeded(format!("{} has {MAX_ALIASES} aliases: delete one first.", found.arn())))
}

#[cfg(test)]
mod tests {
    use strongroom_aws::{Caller, Timestamp};

    use super::*;
    use crate::keys::specs::{KeySpec as S, KeyUsage as U};

    /// API reference, `UpdateAlias`.
    #[test]
    fn an_alias_moves_between_keys_of_the_same_type_and_usage() {
        let key = |(spec, usage)| crate::testing::core(spec, usage);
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
            assert_eq!(can_replace(&key(old), &key(new)), can_move, "{old:?} {new:?}");
            assert_eq!(can_replace(&key(new), &key(old)), can_move, "{new:?} {old:?}");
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
            let error = alias_place(&call, name).unwrap_err();
            assert!(error.name == exception && error.message.contains(part), "{name}: {error}");
        }
        assert_eq!(alias_place(&call, "alias/a/b").unwrap().name, "alias/a/b");
    }
}
