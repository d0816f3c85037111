//! Which key material can be imported into a key, and how (AWS KMS API Reference, "GetParametersForImport"
//! and "ImportKeyMaterial":
//! <https://docs.aws.amazon.com/kms/latest/APIReference/API_ImportKeyMaterial.html>).

use strongroom_aws::{Exception, Timestamp};

use super::ImportInput;
use crate::errors;
use crate::keys::specs::{Family, KeySpec};
use crate::records::{Core, Import, Material};
use crate::values::read_time;

/// The longest time before key material expires, in seconds.
const MAX_VALIDITY: i64 = 365 * 24 * 3600;

/// Checks how key material for a key will be encrypted. Returns the spec of the key pair for that.
pub(super) fn check_wrapping(key: KeySpec, algorithm: &str, wrapping: &str) -> Result<KeySpec, Exception> {
    let (Ok(wrapping), false) = (wrapping.parse::<KeySpec>(), algorithm == "SM2PKE") else {
        return Err(errors::unsupported(
            "SM2 isn't supported: use a WrappingKeySpec and a WrappingAlgorithm of RSA.",
        ));
    };
    let is_direct = !algorithm.starts_with("RSA_AES_");
    let violation = match key.family() {
        Family::Rsa if is_direct => {
            "An RSA key is too long for this WrappingAlgorithm: use RSA_AES_KEY_WRAP_SHA_256."
        }
        _ if algorithm == "RSAES_PKCS1_V1_5" => {
            "WrappingAlgorithm RSAES_PKCS1_V1_5 isn't supported any more: use RSAES_OAEP_SHA_256."
        }
        Family::Ec if is_direct && key == KeySpec::P521 && wrapping == KeySpec::Rsa2048 => {
            "A key on P-521 is too long for this WrappingKeySpec: use RSA_4096."
        }
        Family::Aes | Family::Hmac if !is_direct => {
            "This WrappingAlgorithm is for private keys only: use RSAES_OAEP_SHA_256."
        }
        _ => return Ok(wrapping),
    };
    Err(errors::unsupported(violation))
}

/// Checks the members that are only for symmetric keys, which can have several versions of key material.
pub(super) fn check_members(key: KeySpec, input: &ImportInput) -> Result<(), Exception> {
    let given = [
        ("ImportType", input.import_type.is_some()),
        ("KeyMaterialDescription", input.key_material_description.is_some()),
        ("KeyMaterialId", input.key_material_id.is_some()),
    ];
    let given = given.iter().find(|(_, is_given)| *is_given);
    if let Some((name, _)) = given.filter(|_| key != KeySpec::SymmetricDefault) {
        return Err(errors::unsupported(format!(
            "{name} is only for keys with key spec SYMMETRIC_DEFAULT, and this one has {key}: leave it out."
        )));
    }
    if is_new(input) && input.key_material_id.is_some() {
        return Err(errors::validation(
            "KeyMaterialId is for key material that the key had before: leave it out, or ImportType NEW_KEY_MATERIAL.",
        ));
    }
    Ok(())
}

/// Returns when key material expires, if it does.
pub(super) fn validity(input: &ImportInput, now: Timestamp) -> Result<Option<Timestamp>, Exception> {
    match (input.expiration_model.as_deref(), input.valid_to.map(read_time)) {
        (Some("KEY_MATERIAL_DOES_NOT_EXPIRE"), None) => Ok(None),
        (Some("KEY_MATERIAL_DOES_NOT_EXPIRE"), Some(_)) => {
            Err(errors::validation("ValidTo is only for key material that expires: leave it out."))
        }
        (_, None) => Err(errors::validation(
            "A validTo date must be set if the ExpirationModel is KEY_MATERIAL_EXPIRES",
        )),
        (_, Some(end)) if end <= now || end > now.plus_seconds(MAX_VALIDITY) => {
            Err(errors::validation("ValidTo must be in the future, and at most 365 days from now."))
        }
        (_, Some(end)) => Ok(Some(end)),
    }
}

/// Adds imported material to a key, or imports the same material again. `id` is that of the material.
pub(super) fn with_import(
    mut core: Core,
    arn: &str,
    id: &str,
    valid_to: Option<Timestamp>,
    input: &ImportInput,
    now: Timestamp,
) -> Result<Core, Exception> {
    let has_others = !core.materials.is_empty();
    let known = core.materials.iter_mut().find(|material| material.id == id);
    if input.key_material_id.as_deref().is_some_and(|wanted| wanted != id || known.is_none()) {
        return Err(errors::incorrect_key_material(
            "KeyMaterialId isn't the id of this key material, or the key never had it.",
        ));
    }
    let description = input.key_material_description.clone();
    if let Some(known) = known {
        if is_new(input) {
            return Err(errors::incorrect_key_material(
                "The key already has this key material: import other material.",
            ));
        }
        let earlier = known.import.take().map(|import| import.description);
        let description = description.or(earlier).unwrap_or_default();
        known.import = Some(Import { is_there: true, valid_to, description });
        return Ok(core);
    }
    if !has_others && input.import_type.is_some() && !is_new(input) {
        return Err(errors::incorrect_key_material(
            "The key never had key material: leave out ImportType EXISTING_KEY_MATERIAL.",
        ));
    }
    if let Some(current) = core.current()
        && !is_new(input)
    {
        return Err(errors::incorrect_key_material(format!(
            "Imported key material does not have the expected identifier ({}). The key had other key \
             material, and only the same can be imported again.",
            current.id
        )));
    }
    if let Some(pending) = core.pending() {
        return Err(errors::invalid_state(format!(
            "New key material (id: {id}) cannot be imported into KMS key {arn}, because another key material \
             (id: {}) is pending rotation. Call RotateKeyOnDemand first.",
            pending.id
        )));
    }
    core.materials.push(Material {
        id: id.to_owned(),
        // The first encrypts at once, and others after a rotation.
        since: (!has_others).then_some(now),
        rotated_by: None,
        import: Some(Import { is_there: true, valid_to, description: description.unwrap_or_default() }),
    });
    Ok(core)
}

/// Returns whether a key has key material at a time. A refused import deletes what it brought, but not that.
pub(super) fn has_material(core: &Core, id: &str, now: Timestamp) -> bool {
    core.materials.iter().any(|material| material.id == id && material.is_there(now))
}

fn is_new(input: &ImportInput) -> bool {
    input.import_type.as_deref() == Some("NEW_KEY_MATERIAL")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::keys::specs::{KeyOrigin, KeyUsage};

    const NOW: Timestamp = Timestamp::from_millis(0);

    fn input(members: &Value) -> ImportInput {
        let mut all = json!({"KeyId": "", "ImportToken": "", "EncryptedKeyMaterial": ""});
        members.as_object().unwrap().iter().for_each(|(name, value)| all[name] = value.clone());
        serde_json::from_value(all).unwrap()
    }

    /// Imports key material with these ids and members, one after the other.
    fn key_after(imports: &[(&str, Value)]) -> Result<Core, Exception> {
        let core = Core {
            origin: KeyOrigin::External,
            ..crate::testing::core(KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt)
        };
        imports
            .iter()
            .try_fold(core, |core, (id, members)| with_import(core, "arn", id, None, &input(members), NOW))
    }

    #[test]
    fn wrapping_algorithms_depend_on_the_key_as_on_aws() {
        use KeySpec as S;
        let all = [
            "RSAES_PKCS1_V1_5",
            "RSAES_OAEP_SHA_1",
            "RSAES_OAEP_SHA_256",
            "RSA_AES_KEY_WRAP_SHA_1",
            "RSA_AES_KEY_WRAP_SHA_256",
            "SM2PKE",
        ];
        for (key, wrapping, accepted) in [
            (S::SymmetricDefault, "RSA_2048", &all[1..3]),
            (S::Hmac512, "RSA_4096", &all[1..3]),
            (S::Rsa2048, "RSA_3072", &all[3..5]),
            (S::P256, "RSA_2048", &all[1..5]),
            (S::Ed25519, "RSA_2048", &all[1..5]),
            (S::P521, "RSA_2048", &all[3..5]),
            (S::P521, "RSA_3072", &all[1..5]),
            (S::P256, "SM2", &[]),
        ] {
            for algorithm in all {
                let outcome = check_wrapping(key, algorithm, wrapping);
                assert_eq!(outcome.is_ok(), accepted.contains(&algorithm), "{key} {algorithm} {wrapping}");
                if let Err(error) = outcome {
                    assert_eq!(error.name, "UnsupportedOperationException");
                }
            }
        }
    }

    #[test]
    fn members_about_versions_are_for_symmetric_keys() {
        for member in [
            json!({"ImportType": "NEW_KEY_MATERIAL"}),
            json!({"KeyMaterialDescription": "x"}),
            json!({"KeyMaterialId": "x"}),
        ] {
            let input = input(&member);
            assert!(check_members(KeySpec::SymmetricDefault, &input).is_ok());
            for other in [KeySpec::Hmac256, KeySpec::P256, KeySpec::Rsa2048] {
                let error = check_members(other, &input).unwrap_err();
                assert_eq!(error.name, "UnsupportedOperationException", "{member}");
            }
        }
        let both = input(&json!({"ImportType": "NEW_KEY_MATERIAL", "KeyMaterialId": "x"}));
        assert_eq!(check_members(KeySpec::SymmetricDefault, &both).unwrap_err().name, "ValidationException");
        assert!(check_members(KeySpec::Hmac256, &input(&json!({}))).is_ok());
    }

    #[test]
    fn a_description_stays_until_an_import_has_another() {
        let (first, none) = (json!({"KeyMaterialDescription": "from the safe"}), json!({}));
        let description = |imports: &[(&str, Value)]| {
            key_after(imports).unwrap().materials.remove(0).import.unwrap().description
        };
        assert_eq!(description(&[("a", first.clone()), ("a", none.clone())]), "from the safe");
        let other = json!({"KeyMaterialDescription": "from the bank"});
        assert_eq!(description(&[("a", first), ("a", other)]), "from the bank");
        assert_eq!(description(&[("a", none)]), "");
    }

    #[test]
    fn new_and_earlier_key_material_are_told_apart() {
        let (new, earlier) =
            (json!({"ImportType": "NEW_KEY_MATERIAL"}), json!({"ImportType": "EXISTING_KEY_MATERIAL"}));
        let (none, named) = (json!({}), json!({"KeyMaterialId": "a"}));
        let refused = Err("IncorrectKeyMaterialException");
        for (imports, outcome) in [
            (vec![("a", &none)], Ok(1)),
            (vec![("a", &new)], Ok(1)),
            (vec![("a", &earlier)], refused),
            (vec![("a", &named)], refused),
            (vec![("a", &none), ("a", &none)], Ok(1)),
            (vec![("a", &none), ("a", &earlier)], Ok(1)),
            (vec![("a", &none), ("a", &named)], Ok(1)),
            (vec![("a", &none), ("a", &new)], refused),
            (vec![("a", &none), ("b", &none)], refused),
            (vec![("a", &none), ("b", &earlier)], refused),
            (vec![("a", &none), ("b", &named)], refused),
            (vec![("a", &none), ("b", &new)], Ok(2)),
            (vec![("a", &none), ("b", &new), ("b", &none)], Ok(2)),
            (vec![("a", &none), ("b", &new), ("c", &new)], Err("KMSInvalidStateException")),
        ] {
            let imports: Vec<_> = imports.into_iter().map(|(id, members)| (id, members.clone())).collect();
            let found = key_after(&imports);
            let found = found.as_ref().map(|core| core.materials.len()).map_err(|error| error.name);
            assert_eq!(found, outcome, "{imports:?}");
        }
        let rotated = key_after(&[("a", none), ("b", new)]).unwrap();
        assert_eq!(rotated.current().unwrap().id, "a");
        assert_eq!(rotated.pending().unwrap().id, "b");
    }

    #[test]
    fn a_refused_import_leaves_nothing_of_deleted_key_material() {
        let mut core = key_after(&[("a", json!({}))]).unwrap();
        assert!(has_material(&core, "a", NOW));
        assert!(!has_material(&core, "b", NOW));
        core.materials[0].import.as_mut().unwrap().is_there = false;
        assert!(!has_material(&core, "a", NOW));
    }
}
