//! Resolves the identifiers by which requests name keys: key IDs, key ARNs, alias names and alias ARNs.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value;
use strongroom_aws::{AccountId, Caller, Exception, Region, echoed};

use crate::crypto::ciphertext::Ciphertext;
use crate::errors;
use crate::records::{AliasPlace, KeyPlace, MULTI_REGION_PREFIX};
use crate::state::State;
use crate::values::Bytes;

/// The kinds of identifier that an operation accepts for a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyIdForms {
    /// A key ID or a key ARN.
    IdOnly,
    /// A key ID, a key ARN, an alias name or an alias ARN.
    IdOrAlias,
}

/// Returns the account, region and ID of the key that `identifier` refers to. An alias must exist, but this
/// function doesn't check that the key does.
pub(crate) fn resolve(
    state: &State,
    caller: &Caller,
    identifier: &str,
    forms: KeyIdForms,
) -> Result<KeyPlace, Exception> {
    let is_arn = identifier.starts_with("arn:");
    let (account, region, resource) = if is_arn {
        parse_arn(caller, identifier)?
    } else {
        (caller.account.clone(), caller.region.clone(), identifier)
    };

    if let Some(alias_name) = resource.strip_prefix("alias/") {
        if forms == KeyIdForms::IdOnly {
            return Err(errors::invalid_arn(
                "Key Aliases are not supported for this operation. Use the KeyId that DescribeKey returns \
                 for the alias.",
            ));
        }
        if alias_name.is_empty() {
            return Err(invalid_key_id(identifier));
        }

        let place = AliasPlace { account, region, name: resource.to_owned() };
        let alias = state.alias(&place)?;
        return Ok(KeyPlace::new(&place.account, &place.region, &alias.target));
    }

    let id = match resource.strip_prefix("key/") {
        Some(id) => id,
        None if is_arn => return Err(invalid_key_id(identifier)),
        None => resource,
    };
    // Tests can create keys with IDs of any form, so an ID is also accepted if such a key exists.
    if !is_key_id(id) && !state.properties_by_id.contains_key(id) {
        return Err(invalid_key_id(identifier));
    }
    Ok(KeyPlace::new(&account, &region, id))
}

/// Returns the alias name in a key identifier, if the identifier is an alias name or an alias ARN.
pub(crate) fn alias_in(identifier: &str) -> Option<&str> {
    // The resource is the last of an ARN's six fields.
    let resource =
        if identifier.starts_with("arn:") { identifier.splitn(6, ':').last()? } else { identifier };
    if resource.starts_with("alias/") { Some(resource) } else { None }
}

/// Identifies the key that encrypted a ciphertext. Returns `None` unless that key exists in the caller's
/// region.
pub(crate) fn key_of_ciphertext(state: &State, caller: &Caller, ciphertext: &Ciphertext) -> Option<KeyPlace> {
    let key_id = state.materials.get(&ciphertext.material_id)?;
    let properties = state.properties_by_id.get(key_id)?;

    let place = KeyPlace::new(&properties.account, &caller.region, &properties.id);
    if state.keys.contains_key(&place) { Some(place) } else { None }
}

/// Returns every ID, ARN and alias of the keys that a request refers to, including the key of its ciphertext.
/// Identifiers that can't be resolved are skipped.
pub(crate) fn resource_names(state: &State, caller: &Caller, input: &Value) -> Vec<String> {
    let mut keys: BTreeSet<_> = ["KeyId", "TargetKeyId", "SourceKeyId", "DestinationKeyId"]
        .into_iter()
        .filter_map(|member| resolve(state, caller, input[member].as_str()?, KeyIdForms::IdOrAlias).ok())
        .collect();

    let blob = Bytes::deserialize(&input["CiphertextBlob"]).unwrap_or_default();
    if let Some(ciphertext) = Ciphertext::parse(&blob.0) {
        keys.extend(key_of_ciphertext(state, caller, &ciphertext));
    }

    let mut names = Vec::new();
    for key in keys {
        names.extend(state.aliases_of(&key).flat_map(|alias| [alias.name.clone(), alias.arn()]));
        names.extend([key.arn(), key.id]);
    }
    names
}

/// Splits a KMS ARN into its account, region and resource. The ARN must be in the caller's region.
fn parse_arn<'a>(caller: &Caller, arn: &'a str) -> Result<(AccountId, Region, &'a str), Exception> {
    let fields: Vec<_> = arn.splitn(6, ':').collect();
    let ["arn", partition, "kms", region, account, resource] = fields[..] else {
        return Err(invalid_arn(arn));
    };
    let region: Region = region.parse().map_err(|_| invalid_arn(arn))?;
    let account: AccountId = account.parse().map_err(|_| invalid_arn(arn))?;

    if region != caller.region {
        return Err(errors::not_found(format!("Invalid arn {region}")));
    }
    if partition != region.partition() {
        return Err(invalid_arn(partition));
    }
    Ok((account, region, resource))
}

/// Returns whether `id` has the form of a key ID: a UUID, or `mrk-` and 32 hexadecimal digits.
fn is_key_id(id: &str) -> bool {
    match id.strip_prefix(MULTI_REGION_PREFIX) {
        Some(digits) => digits.len() == 32 && is_hex(digits),
        None => id.split('-').map(str::len).eq([8, 4, 4, 4, 12]) && id.split('-').all(is_hex),
    }
}

fn is_hex(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn invalid_key_id(identifier: &str) -> Exception {
    errors::not_found(format!("Invalid keyId '{}'", echoed(identifier)))
}

/// Returns the exception for a malformed ARN. Its type is `NotFoundException`, not `InvalidArnException`.
fn invalid_arn(wrong_part: &str) -> Exception {
    errors::not_found(format!("Invalid arn {}", echoed(wrong_part)))
}

#[cfg(test)]
mod tests {
    use strongroom_aws::Timestamp;

    use super::*;
    use crate::records::Alias;

    const ID: &str = "1234abcd-12ab-34cd-56ef-1234567890ab";

    #[test]
    fn each_form_names_the_same_key() {
        let caller = Caller::new("123456789012".parse().unwrap(), "us-east-1".parse().unwrap(), "");
        let mut state = State::default();
        let place = AliasPlace {
            account: caller.account.clone(),
            region: caller.region.clone(),
            name: "alias/a/b".to_owned(),
        };
        let now = Timestamp::from_millis(0);
        state.aliases.insert(place, Alias { target: ID.to_owned(), created: now, updated: now });
        let arn = |resource: &str| format!("arn:aws:kms:us-east-1:123456789012:{resource}");
        for name in [ID.to_owned(), arn(&format!("key/{ID}")), "alias/a/b".to_owned(), arn("alias/a/b")] {
            let found = resolve(&state, &caller, &name, KeyIdForms::IdOrAlias);
            assert_eq!(found.unwrap(), KeyPlace::for_caller(&caller, ID), "{name}");
            assert_eq!(
                resolve(&state, &caller, &name, KeyIdForms::IdOnly).is_ok(),
                !name.contains("alias"),
                "{name}"
            );
        }
        for (name, why) in [
            ("x", "Invalid keyId"),
            ("alias/", "Invalid keyId"),
            ("alias/c", "is not found"),
            ("arn:aws:kms:us-east-1", "Invalid arn"),
            ("arn:aws:kms:eu-west-1:123456789012:key/x", "Invalid arn eu-west-1"),
            ("arn:aws:s3:us-east-1:123456789012:key/x", "Invalid arn"),
            (&arn(&format!("key/{ID}")).replace("arn:aws:", "arn:aws-cn:"), "aws-cn"),
            (&arn("alias/a/b").replace("arn:aws:", "arn::"), "Invalid arn"),
        ] {
            let error = resolve(&state, &caller, name, KeyIdForms::IdOrAlias).unwrap_err();
            assert!(error.name == "NotFoundException" && error.message.contains(why), "{name}: {error}");
        }
    }
}
