//! `KeyMetadata` in answers.

use serde_json::{Value, json};
use strongroom_aws::Timestamp;

use crate::Kms;
use crate::access::Found;
use crate::keys::aws_managed::is_aws_managed;
use crate::keys::key_state::KeyState;
use crate::keys::lifecycle::{is_primary, replicas};
use crate::keys::specs::KeySpec;
use crate::records::{Deletion, KeyPlace, Material};
use crate::state::State;
use crate::values::time;

impl Kms {
    /// Returns `KeyMetadata`.
    pub(crate) fn metadata(&self, state: &State, found: &Found, now: Timestamp) -> Value {
        let (record, core) = (&found.key.record, &found.core);
        let key_state = self.key_state(state, found, now);
        let (name, algorithms) = core.spec.algorithms(core.usage);
        let mut metadata = json!({
            "AWSAccountId": record.place.account,
            "KeyId": record.place.id,
            "Arn": record.place.arn(),
            "CreationDate": time(record.created),
            "Enabled": key_state == KeyState::Enabled,
            "Description": record.description,
            "KeyUsage": core.usage,
            "KeyState": key_state,
            "Origin": core.origin,
            "KeyManager": if is_aws_managed(state, &record.place) { "AWS" } else { "CUSTOMER" },
            "CustomerMasterKeySpec": core.spec,
            "KeySpec": core.spec,
            name: algorithms,
            "MultiRegion": core.primary.is_some(),
        });
        if let Some(configuration) = regions(state, found) {
            metadata["MultiRegionConfiguration"] = configuration;
        }
        match &record.deletion {
            Some(Deletion { date: Some(date), .. }) => metadata["DeletionDate"] = time(*date),
            Some(Deletion { days, date: None }) => metadata["PendingDeletionWindowInDays"] = (*days).into(),
            None => {}
        }
        let current = core.current();
        // A replica has no material while it's being created.
        let shows_material =
            core.spec == KeySpec::SymmetricDefault && core.store.is_none() && key_state != KeyState::Creating;
        if let Some(material) = current.filter(|_| shows_material) {
            metadata["CurrentKeyMaterialId"] = material.id.as_str().into();
        }
        match first_end(&core.materials, now) {
            Some(Some(end)) => {
                metadata["ExpirationModel"] = "KEY_MATERIAL_EXPIRES".into();
                metadata["ValidTo"] = time(end);
            }
            Some(None) => metadata["ExpirationModel"] = "KEY_MATERIAL_DOES_NOT_EXPIRE".into(),
            None => {}
        }
        if let Some(store) = &core.store {
            metadata["CustomKeyStoreId"] = store.as_str().into();
            if let Some(cluster) = state.stores.get(store).and_then(|store| store.cluster()) {
                metadata["CloudHsmClusterId"] = cluster.into();
            }
        }
        if let Some(id) = &core.external_id {
            metadata["XksKeyConfiguration"] = json!({"Id": id});
        }
        metadata
    }
}

/// Returns when the first imported key material of a key expires, because the key needs all of it (AWS KMS
/// API Reference, "KeyMetadata", `ValidTo`:
/// <https://docs.aws.amazon.com/kms/latest/APIReference/API_KeyMetadata.html>). It's `Some(None)` if none
/// expires, and `None` if the key has no imported key material.
fn first_end(materials: &[Material], now: Timestamp) -> Option<Option<Timestamp>> {
    let used = materials.iter().filter(|material| material.since.is_some() && material.is_there(now));
    let ends = used.filter_map(|material| material.import.as_ref()).map(|import| import.valid_to);
    ends.reduce(|one, other| one.into_iter().chain(other).min())
}

/// Returns `MultiRegionConfiguration`.
fn regions(state: &State, found: &Found) -> Option<Value> {
    let primary = found.core.primary.as_ref()?;
    let entry = |place: &KeyPlace| json!({"Arn": place.arn(), "Region": place.region});
    let all = replicas(state, found.place()).chain([found.place()]);
    let (primary, replicas): (Vec<_>, Vec<_>) = all.partition(|place| place.region == *primary);
    Some(json!({
        "MultiRegionKeyType": if is_primary(found) { "PRIMARY" } else { "REPLICA" },
        "PrimaryKey": primary.first().map(|place| entry(place)),
        "ReplicaKeys": replicas.into_iter().map(entry).collect::<Vec<_>>(),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::Import;

    #[test]
    fn valid_to_is_earliest_expiry_of_used_material() {
        let at = |seconds| Timestamp::from_millis(0).plus_seconds(seconds);
        let material = |is_used: bool, is_there, end: Option<i64>| Material {
            id: String::new(),
            since: is_used.then(|| at(0)),
            rotated_by: None,
            import: Some(Import { is_there, valid_to: end.map(at), description: String::new() }),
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
            // It isn't used until the next rotation.
            (vec![endless, material(false, true, Some(5))], Some(None)),
            (vec![material(true, false, Some(5)), late], Some(Some(at(105)))),
            (vec![material(true, false, None)], None),
        ] {
            assert_eq!(first_end(&materials, at(1)), end, "{materials:?}");
        }
    }
}
