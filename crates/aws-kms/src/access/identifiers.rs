//! The names of keys in requests: ids, ARNs, and aliases.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value;
use strongroom_aws::{AccountId, Caller, Exception, Region, echoed};

use crate::crypto::ciphertext::Ciphertext;
use crate::errors;
use crate::records::{AliasPlace, KeyPlace, MULTI_REGION_PREFIX};
use crate::state::State;
use crate::values::Bytes;

/// What a request can call a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Names {
    /// Only its id or ARN.
    Keys,
    /// Also an alias.
    KeysAndAliases,
}

/// Returns the place of the key that a request names.
pub(crate) fn resolve(
    state: &State,
    caller: &Caller,
    name: &str,
    names: Names,
) -> Result<KeyPlace, Exception> {
    let invalid = || errors::not_found(format!("Invalid keyId '{}'", echoed(name)));
    let (account, region, resource) = match name.strip_prefix("arn:") {
        None => (caller.account.clone(), caller.region.clone(), name.to_owned()),
        Some(_) => parse(caller, name)?,
    };
    if let Some(alias) = resource.strip_prefix("alias/") {
        if names == Names::Keys {
            return Err(errors::invalid_arn(
                "Key Aliases are not supported for this operation. Use the KeyId that DescribeKey returns \
                 for the alias.",
            ));
        }
        if alias.is_empty() {
            return Err(invalid());
        }
        let place = AliasPlace { account, region, name: resource };
        let alias = state
            .aliases
            .get(&place)
            .ok_or_else(|| errors::not_found(format!("Alias {} is not found.", place.arn())))?;
        return Ok(KeyPlace::new(&place.account, &place.region, &alias.target));
    }
    let id = match name.strip_prefix("arn:") {
        Some(_) => resource.strip_prefix("key/").ok_or_else(invalid)?,
        None => resource.strip_prefix("key/").unwrap_or(&resource),
    };
    // A declared key can have an ID of any form.
    if !is_key_id(id) && !state.cores.contains_key(id) {
        return Err(invalid());
    }
    Ok(KeyPlace::new(&account, &region, id))
}

/// Returns the place of the key that made a ciphertext, if the caller's region has that key.
pub(crate) fn key_of(state: &State, caller: &Caller, ciphertext: &Ciphertext) -> Option<KeyPlace> {
    let core = state.cores.get(state.materials.get(&ciphertext.material)?)?;
    Some(KeyPlace::new(&core.account, &caller.region, &core.id))
        .filter(|place| state.keys.contains_key(place))
}

/// Returns the IDs, ARNs and aliases of the keys that a request names, and of its ciphertext's key.
pub(crate) fn all_names(state: &State, caller: &Caller, input: &Value) -> Vec<String> {
    let named = ["KeyId", "TargetKeyId", "SourceKeyId", "DestinationKeyId"]
        .into_iter()
        .filter_map(|member| resolve(state, caller, input[member].as_str()?, Names::KeysAndAliases).ok());
    let blob = Bytes::deserialize(&input["CiphertextBlob"]).unwrap_or_default();
    let of_ciphertext = Ciphertext::read(&blob.0).and_then(|ciphertext| key_of(state, caller, &ciphertext));
    let mut names = Vec::new();
    for key in named.chain(of_ciphertext).collect::<BTreeSet<_>>() {
        names.extend(aliases_of(state, &key).flat_map(|alias| [alias.name.clone(), alias.arn()]));
        names.extend([key.arn(), key.id]);
    }
    names
}

/// Returns the aliases that point to a key.
pub(crate) fn aliases_of<'a>(state: &'a State, key: &'a KeyPlace) -> impl Iterator<Item = &'a AliasPlace> {
    let own = state.aliases.iter().filter(|(of, alias)| {
        (&of.account, &of.region, &alias.target) == (&key.account, &key.region, &key.id)
    });
    own.map(|(of, _)| of)
}

/// Splits an ARN into account, region and resource.
fn parse(caller: &Caller, arn: &str) -> Result<(AccountId, Region, String), Exception> {
    let invalid = || errors::not_found(format!("Invalid arn {}", echoed(arn)));
    let ["arn", partition, "kms", region, account, resource] = arn.splitn(6, ':').collect::<Vec<_>>()[..]
    else {
        return Err(invalid());
    };
    let (region, account) = (region.parse::<Region>(), account.parse::<AccountId>());
    let (Ok(region), Ok(account)) = (region, account) else { return Err(invalid()) };
    if region != caller.region {
        return Err(errors::not_found(format!("Invalid arn {region}")));
    }
    if partition != region.partition() {
        return Err(errors::not_found(format!("Invalid arn {}", echoed(partition))));
    }
    Ok((account, region, resource.to_owned()))
}

/// Returns whether a text has the form of a key's id: a UUID, or `mrk-` and 32 hexadecimal digits.
fn is_key_id(id: &str) -> bool {
    let is_hex = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    match id.strip_prefix(MULTI_REGION_PREFIX) {
        Some(digits) => digits.len() == 32 && is_hex(digits),
        None => {
            let parts: Vec<_> = id.split('-').collect();
            parts.iter().map(|part| part.len()).eq([8, 4, 4, 4, 12]) && parts.into_iter().all(is_hex)
        }
    }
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
            let found = resolve(&state, &caller, &name, Names::KeysAndAliases);
            assert_eq!(found.unwrap(), KeyPlace::of(&caller, ID), "{name}");
            assert_eq!(
                resolve(&state, &caller, &name, Names::Keys).is_ok(),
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
            let error = resolve(&state, &caller, name, Names::KeysAndAliases).unwrap_err();
            assert!(error.name == "NotFoundException" && error.message.contains(why), "{name}: {error}");
        }
    }
}
