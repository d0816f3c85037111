//! Builds the `KeyMetadata` structure that `CreateKey`, `DescribeKey` and `ReplicateKey` return.

use serde_json::{Value, json};
use strongroom_aws::Timestamp;

use super::aws_managed::is_aws_managed;
use super::key_state::KeyState;
use crate::Kms;
use crate::access::ResolvedKey;
use crate::records::{Deletion, KeyPlace, Material, SharedProperties};
use crate::state::State;
use crate::values::epoch_seconds;

impl Kms {
    pub(super) fn key_metadata(&self, state: &State, key: &ResolvedKey, now: Timestamp) -> Value {
        let record = key.record();
        let properties = &key.properties;
        let key_state = self.key_state(state, key, now);

        let mut metadata = json!({
            "AWSAccountId": record.place.account,
            "KeyId": record.place.id,
            "Arn": record.place.arn(),
            "CreationDate": epoch_seconds(record.created),
            "Enabled": key_state == KeyState::Enabled,
            "Description": record.description,
            "KeyUsage": properties.usage,
            "KeyState": key_state,
            "Origin": properties.origin,
            "KeyManager": if is_aws_managed(state, &record.place) { "AWS" } else { "CUSTOMER" },
            "CustomerMasterKeySpec": properties.spec,
            "KeySpec": properties.spec,
            properties.usage.algorithms_member(): properties.spec.algorithms(properties.usage),
            "MultiRegion": properties.primary.is_some(),
        });

        if let Some(configuration) = multi_region_configuration(state, key) {
            metadata["MultiRegionConfiguration"] = configuration;
        }
        match &record.deletion {
            Some(Deletion { date: Some(date), .. }) => metadata["DeletionDate"] = epoch_seconds(*date),
            Some(Deletion { days, date: None }) => metadata["PendingDeletionWindowInDays"] = (*days).into(),
            None => {}
        }

        // AWS omits the material ID while a replica is being created, so this response does too.
        if properties.supports_material_versions()
            && key_state != KeyState::Creating
            && let Some(material) = properties.current_material()
        {
            metadata["CurrentKeyMaterialId"] = material.id.as_str().into();
        }
        if let Some(valid_to) = earliest_expiry(&properties.materials, now) {
            add_expiration(&mut metadata, valid_to);
        }

        add_key_store(&mut metadata, state, properties);
        metadata
    }
}

/// Adds the members `ExpirationModel` and `ValidTo`, which describe imported key material.
pub(super) fn add_expiration(structure: &mut Value, valid_to: Option<Timestamp>) {
    match valid_to {
        Some(valid_to) => {
            structure["ExpirationModel"] = "KEY_MATERIAL_EXPIRES".into();
            structure["ValidTo"] = epoch_seconds(valid_to);
        }
        None => structure["ExpirationModel"] = "KEY_MATERIAL_DOES_NOT_EXPIRE".into(),
    }
}

/// Adds the members that describe a key in a custom key store.
fn add_key_store(metadata: &mut Value, state: &State, properties: &SharedProperties) {
    if let Some(store_id) = &properties.store {
        metadata["CustomKeyStoreId"] = store_id.as_str().into();
        if let Some(cluster_id) = state.stores.get(store_id).and_then(|store| store.cluster_id()) {
            metadata["CloudHsmClusterId"] = cluster_id.into();
        }
    }

    if let Some(external_id) = &properties.external_id {
        metadata["XksKeyConfiguration"] = json!({"Id": external_id});
    }
}

/// Returns the earliest expiry of a key's imported material, which is when the key becomes unusable (AWS KMS
/// API Reference, "KeyMetadata", `ValidTo`:
/// <https://docs.aws.amazon.com/kms/latest/APIReference/API_KeyMetadata.html>).
///
/// Pending, deleted and expired material doesn't count. Returns `None` if no imported material remains, and
/// `Some(None)` if none of the remaining material expires.
fn earliest_expiry(materials: &[Material], now: Timestamp) -> Option<Option<Timestamp>> {
    let mut imports = materials
        .iter()
        .filter(|material| !material.is_pending() && material.is_present(now))
        .filter_map(|material| material.import.as_ref())
        .peekable();

    // Return `None` if `imports` is empty.
    imports.peek()?;
    Some(imports.filter_map(|import| import.valid_to).min())
}

/// Returns the `MultiRegionConfiguration` of a key, or `None` for a single-region key.
fn multi_region_configuration(state: &State, key: &ResolvedKey) -> Option<Value> {
    let primary_region = key.properties.primary.as_ref()?;
    let all_keys = state.related_keys(key.place()).chain([key.place()]);
    let (primary, replicas): (Vec<_>, Vec<_>) = all_keys.partition(|place| place.region == *primary_region);

    Some(json!({
        "MultiRegionKeyType": if key.is_primary() { "PRIMARY" } else { "REPLICA" },
        "PrimaryKey": primary.first().copied().map(multi_region_key),
        "ReplicaKeys": replicas.into_iter().map(multi_region_key).collect::<Vec<_>>(),
    }))
}

/// Returns the `MultiRegionKey` structure for a primary key or a replica.
fn multi_region_key(place: &KeyPlace) -> Value {
    json!({"Arn": place.arn(), "Region": place.region})
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::Import;

    #[test]
    fn valid_to_is_earliest_expiry_of_used_material() {
        let at = |seconds| Timestamp::from_millis(0).plus_seconds(seconds);
        let material = |is_used: bool, is_in_cluster, end: Option<i64>| Material {
            id: String::new(),
            since: is_used.then(|| at(0)),
            rotated_by: None,
            import: Some(Import { is_in_cluster, valid_to: end.map(at), description: String::new() }),
        };
        let of_kms = Material { import: None, ..material(true, true, None) };
        let (endless, soon, late) =
            (material(true, true, None), material(true, true, Some(5)), material(true, true, Some(105)));
        for (materials, end) in [
            (vec![], None),
            (vec![of_kms], None),
            (vec![endless.clone()], Some(None)),
            (vec![late.clone()], Some(Some(at(105)))),
            (vec![soon.clone(), late.clone()], Some(Some(at(5)))),
            (vec![late.clone(), soon.clone()], Some(Some(at(5)))),
            (vec![soon, endless.clone()], Some(Some(at(5)))),
            // Pending material doesn't count until the next rotation.
            (vec![endless, material(false, true, Some(5))], Some(None)),
            (vec![material(true, false, Some(5)), late], Some(Some(at(105)))),
            (vec![material(true, false, None)], None),
        ] {
            assert_eq!(earliest_expiry(&materials, at(1)), end, "{materials:?}");
        }
    }
}
