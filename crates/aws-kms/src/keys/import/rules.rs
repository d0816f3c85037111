//! The rules for which key material can be imported into a key, and how it must be wrapped (AWS KMS API
//! Reference, "GetParametersForImport" and "ImportKeyMaterial":
//! <https://docs.aws.amazon.com/kms/latest/APIReference/API_ImportKeyMaterial.html>).

use strongroom_aws::{DAY, Exception, Timestamp};

use super::ImportInput;
use crate::errors;
use crate::keys::specs::{Family, KeySpec};
use crate::records::{Import, Material, SharedProperties};
use crate::values::from_epoch_seconds;

/// The maximum time between an import and the expiry of its key material.
const MAX_VALIDITY_SECONDS: i64 = 365 * DAY;

impl ImportInput {
    fn is_new_material(&self) -> bool {
        self.import_type.as_deref() == Some("NEW_KEY_MATERIAL")
    }
}

/// Parses `wrapping_spec`, and checks that a wrapping key with this spec can wrap material of `key_spec` with
/// `algorithm`.
pub(super) fn parse_wrapping_spec(
    key_spec: KeySpec,
    algorithm: &str,
    wrapping_spec: &str,
) -> Result<KeySpec, Exception> {
    // The API's model has already rejected unknown specs, so parsing can fail only for SM2.
    let wrapping_spec = match wrapping_spec.parse::<KeySpec>() {
        Ok(spec) if algorithm != "SM2PKE" => spec,
        _ => {
            return Err(errors::unsupported(
                "SM2 isn't supported: use a WrappingKeySpec and a WrappingAlgorithm of RSA.",
            ));
        }
    };

    // Without the intermediate AES key of `RSA_AES_KEY_WRAP`, the material must fit into one RSA block.
    let is_direct = !algorithm.starts_with("RSA_AES_");
    let violation = match key_spec.family() {
        Family::Rsa if is_direct => {
            "An RSA key is too long for this WrappingAlgorithm: use RSA_AES_KEY_WRAP_SHA_256."
        }
        _ if algorithm == "RSAES_PKCS1_V1_5" => {
            "WrappingAlgorithm RSAES_PKCS1_V1_5 isn't supported any more: use RSAES_OAEP_SHA_256."
        }
        Family::Ec if is_direct && key_spec == KeySpec::P521 && wrapping_spec == KeySpec::Rsa2048 => {
            "A key on P-521 is too long for this WrappingKeySpec: use RSA_4096."
        }
        Family::Aes | Family::Hmac if !is_direct => {
            "This WrappingAlgorithm is for private keys only: use RSAES_OAEP_SHA_256."
        }
        _ => return Ok(wrapping_spec),
    };
    Err(errors::unsupported(violation))
}

/// Checks the request members that refer to versions of key material. They are allowed only for symmetric
/// encryption keys, because other keys have a single version.
pub(super) fn check_version_members(key_spec: KeySpec, input: &ImportInput) -> Result<(), Exception> {
    let members = [
        ("ImportType", &input.import_type),
        ("KeyMaterialDescription", &input.key_material_description),
        ("KeyMaterialId", &input.key_material_id),
    ];
    if key_spec != KeySpec::SymmetricDefault
        && let Some((name, _)) = members.iter().find(|(_, value)| value.is_some())
    {
        return Err(errors::unsupported(format!(
            "{name} is only for keys with key spec SYMMETRIC_DEFAULT, and this one has {key_spec}: leave it \
             out."
        )));
    }

    if input.is_new_material() && input.key_material_id.is_some() {
        return Err(errors::validation(
            "KeyMaterialId is for key material that the key had before: omit either KeyMaterialId or \
             ImportType NEW_KEY_MATERIAL.",
        ));
    }
    Ok(())
}

/// Returns when the imported key material expires, or `None` if it never does.
pub(super) fn expiration(input: &ImportInput, now: Timestamp) -> Result<Option<Timestamp>, Exception> {
    if input.expiration_model.as_deref() == Some("KEY_MATERIAL_DOES_NOT_EXPIRE") {
        if input.valid_to.is_some() {
            return Err(errors::validation("ValidTo is only for key material that expires: leave it out."));
        }
        return Ok(None);
    }

    let Some(valid_to) = input.valid_to.map(from_epoch_seconds) else {
        return Err(errors::validation(
            "A validTo date must be set if the ExpirationModel is KEY_MATERIAL_EXPIRES",
        ));
    };
    if valid_to <= now || valid_to > now.plus_seconds(MAX_VALIDITY_SECONDS) {
        return Err(errors::validation("ValidTo must be in the future, and at most 365 days from now."));
    }
    Ok(Some(valid_to))
}

/// Validates an import of the material `material_id`, and returns `properties` with the import recorded. The
/// material is either new to the key, or a reimport of material that the key had before.
pub(super) fn with_import(
    mut properties: SharedProperties,
    arn: &str,
    material_id: &str,
    valid_to: Option<Timestamp>,
    input: &ImportInput,
    now: Timestamp,
) -> Result<SharedProperties, Exception> {
    let existing = properties.materials.iter_mut().find(|material| material.id == material_id);
    if let Some(expected_id) = &input.key_material_id
        && (expected_id != material_id || existing.is_none())
    {
        return Err(errors::incorrect_key_material(
            "KeyMaterialId isn't the id of this key material, or the key never had it.",
        ));
    }

    if let Some(existing) = existing {
        reimport(existing, valid_to, input)?;
        return Ok(properties);
    }

    check_new_material(&properties, arn, material_id, input)?;
    let description = input.key_material_description.clone().unwrap_or_default();
    properties.materials.push(Material {
        id: material_id.to_owned(),
        // A key's first material becomes current immediately. Later material is pending until a rotation.
        since: if properties.materials.is_empty() { Some(now) } else { None },
        rotated_by: None,
        import: Some(Import { is_in_cluster: true, valid_to, description }),
    });
    Ok(properties)
}

/// Marks existing material as present again, with a new expiry. The material keeps its description, unless
/// the request has one.
fn reimport(
    material: &mut Material,
    valid_to: Option<Timestamp>,
    input: &ImportInput,
) -> Result<(), Exception> {
    if input.is_new_material() {
        return Err(errors::incorrect_key_material(
            "The key already has this key material: import other material.",
        ));
    }

    let previous_description = material.import.take().map(|import| import.description);
    let description = input.key_material_description.clone().or(previous_description).unwrap_or_default();
    material.import = Some(Import { is_in_cluster: true, valid_to, description });
    Ok(())
}

/// Checks that a key can accept material that it has never had.
fn check_new_material(
    properties: &SharedProperties,
    arn: &str,
    material_id: &str,
    input: &ImportInput,
) -> Result<(), Exception> {
    // Without `NEW_KEY_MATERIAL`, unknown material is accepted only as a key's first import.
    if !input.is_new_material() {
        if properties.materials.is_empty() && input.import_type.is_some() {
            return Err(errors::incorrect_key_material(
                "The key never had key material: leave out ImportType EXISTING_KEY_MATERIAL.",
            ));
        }
        if let Some(current) = properties.current_material() {
            return Err(errors::incorrect_key_material(format!(
                "Imported key material does not have the expected identifier ({}). The key had other key \
                 material, and only the same can be imported again.",
                current.id
            )));
        }
    }

    if let Some(pending) = properties.pending_material() {
        return Err(errors::invalid_state(format!(
            "New key material (id: {material_id}) cannot be imported into KMS key {arn}, because another key \
             material (id: {}) is pending rotation. Call RotateKeyOnDemand first.",
            pending.id
        )));
    }
    Ok(())
}

/// Returns whether a key has the material `material_id`, and that material is neither deleted nor expired.
pub(super) fn has_material(properties: &SharedProperties, material_id: &str, now: Timestamp) -> bool {
    properties.materials.iter().any(|material| material.id == material_id && material.is_present(now))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::keys::specs::{KeyOrigin, KeyUsage};

    const NOW: Timestamp = Timestamp::from_millis(0);

    fn input(members: &Value) -> ImportInput {
        let mut all = json!({"KeyId": "", "ImportToken": "", "EncryptedKeyMaterial": ""});
        for (name, value) in members.as_object().unwrap() {
            all[name] = value.clone();
        }
        serde_json::from_value(all).unwrap()
    }

    /// Imports key material with these ids and members, one after the other.
    fn key_after(imports: &[(&str, Value)]) -> Result<SharedProperties, Exception> {
        let properties = SharedProperties {
            origin: KeyOrigin::External,
            ..crate::testing::properties(KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt)
        };
        imports.iter().try_fold(properties, |properties, (id, members)| {
            with_import(properties, "arn", id, None, &input(members), NOW)
        })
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
                let outcome = parse_wrapping_spec(key, algorithm, wrapping);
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
            assert!(check_version_members(KeySpec::SymmetricDefault, &input).is_ok());
            for other in [KeySpec::Hmac256, KeySpec::P256, KeySpec::Rsa2048] {
                let error = check_version_members(other, &input).unwrap_err();
                assert_eq!(error.name, "UnsupportedOperationException", "{member}");
            }
        }
        let both = input(&json!({"ImportType": "NEW_KEY_MATERIAL", "KeyMaterialId": "x"}));
        assert_eq!(
            check_version_members(KeySpec::SymmetricDefault, &both).unwrap_err().name,
            "ValidationException"
        );
        assert!(check_version_members(KeySpec::Hmac256, &input(&json!({}))).is_ok());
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
            let found =
                found.as_ref().map(|properties| properties.materials.len()).map_err(|error| error.name);
            assert_eq!(found, outcome, "{imports:?}");
        }
        let rotated = key_after(&[("a", none), ("b", new)]).unwrap();
        assert_eq!(rotated.current_material().unwrap().id, "a");
        assert_eq!(rotated.pending_material().unwrap().id, "b");
    }

    #[test]
    fn a_refused_import_leaves_nothing_of_deleted_key_material() {
        let mut properties = key_after(&[("a", json!({}))]).unwrap();
        assert!(has_material(&properties, "a", NOW));
        assert!(!has_material(&properties, "b", NOW));
        properties.materials[0].import.as_mut().unwrap().is_in_cluster = false;
        assert!(!has_material(&properties, "a", NOW));
    }
}
