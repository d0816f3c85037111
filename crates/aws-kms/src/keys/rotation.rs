//! Automatic and on-demand key rotation. After a rotation, the key encrypts with new material, and keeps the
//! previous material for decryption.

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{Exception, Timestamp};

use super::KeyInput;
use super::key_state::StateRule;
use super::material::random_material_id;
use super::metadata::add_expiration;
use super::specs::{KeyOrigin, KeySpec};
use crate::access::ResolvedKey;
use crate::call::ApiCall;
use crate::records::{Material, Rotation, RotationType, SharedProperties};
use crate::state::Entry;
use crate::values::{Paging, epoch_seconds};
use crate::{Kms, errors};

/// The default period of automatic rotation, in days.
pub(crate) const DEFAULT_ROTATION_DAYS: u32 = 365;
/// The maximum number of on-demand rotations of one key.
const MAX_ON_DEMAND_ROTATIONS: u32 = 25;
const DEFAULT_PAGE_SIZE: usize = 100;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct EnableRotationInput {
    key_id: String,
    rotation_period_in_days: Option<u32>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ListRotationsInput {
    key_id: String,
    include_key_material: Option<String>,
    #[serde(flatten)]
    paging: Paging,
}

impl Kms {
    pub(crate) fn enable_key_rotation(
        &self,
        call: &ApiCall<'_>,
        input: EnableRotationInput,
    ) -> Result<Value, Exception> {
        let days = input.rotation_period_in_days.unwrap_or(DEFAULT_ROTATION_DAYS);
        self.set_rotation(call, &input.key_id, Some(Rotation::every(days, call.now)))
    }

    pub(crate) fn disable_key_rotation(
        &self,
        call: &ApiCall<'_>,
        input: KeyInput,
    ) -> Result<Value, Exception> {
        self.set_rotation(call, &input.key_id, None)
    }

    fn set_rotation(
        &self,
        call: &ApiCall<'_>,
        key_id: &str,
        rotation: Option<Rotation>,
    ) -> Result<Value, Exception> {
        // A wrong origin takes precedence over a wrong key state, so the state is checked separately,
        // afterward.
        let key = self.find_by_id(call, key_id, StateRule::Any)?;
        key.check_origin(KeyOrigin::AwsKms)?;
        self.key_state(&self.records.read(), &key, call.now).check(StateRule::Rotation, &key.arn())?;

        if rotation.is_some() && key.properties.spec != KeySpec::SymmetricDefault {
            return Err(errors::unsupported(format!(
                "{} can't be rotated automatically: only symmetric keys with origin AWS_KMS can.",
                key.arn()
            )));
        }
        check_not_replica(call, &key)?;

        self.change(|state| {
            let properties = SharedProperties {
                rotation: rotation.clone(),
                ..state.clone_properties(&key.properties.id)?
            };
            Ok((vec![Entry::Properties(properties)], json!({})))
        })
    }

    pub(crate) fn get_key_rotation_status(
        &self,
        call: &ApiCall<'_>,
        input: KeyInput,
    ) -> Result<Value, Exception> {
        let key = self.find_by_id(call, &input.key_id, StateRule::Any)?;
        if key.properties.store.is_some() {
            return Err(errors::unsupported(format!(
                "{} is in a custom key store, whose keys can't be rotated.",
                key.arn()
            )));
        }

        let mut status = json!({"KeyRotationEnabled": false, "KeyId": key.arn()});
        // A key that is pending deletion keeps its schedule, but reports rotation as disabled.
        if key.record().deletion.is_none()
            && let Some(rotation) = &key.properties.rotation
        {
            status["KeyRotationEnabled"] = true.into();
            status["RotationPeriodInDays"] = rotation.days.into();
            status["NextRotationDate"] = epoch_seconds(rotation.next);
        }
        Ok(status)
    }

    pub(crate) fn rotate_key_on_demand(
        &self,
        call: &ApiCall<'_>,
        input: KeyInput,
    ) -> Result<Value, Exception> {
        let key = self.find_by_id(call, &input.key_id, StateRule::Rotation)?;
        check_on_demand_rotation(call, &key)?;

        self.rotate(&key, RotationType::OnDemand, call.now)?;
        Ok(json!({"KeyId": key.arn()}))
    }

    /// Makes new key material current: the pending material of an imported key, or else newly generated
    /// material.
    ///
    /// Returns whether the key was rotated. An automatic rotation is skipped if it's no longer needed, for
    /// example because another machine has performed it.
    pub(crate) fn rotate(
        &self,
        key: &ResolvedKey,
        kind: RotationType,
        now: Timestamp,
    ) -> Result<bool, Exception> {
        let is_imported = key.properties.origin == KeyOrigin::External;
        let material =
            Material { id: random_material_id(), since: Some(now), rotated_by: Some(kind), import: None };
        // This copy lists only the new material, so that the cleanup below can't delete the older versions.
        let new_material_only = SharedProperties {
            materials: vec![material.clone()],
            ..SharedProperties::clone(&key.properties)
        };
        if !is_imported {
            self.generate_material(key.place(), &new_material_only)?;
        }

        let is_rotated = self.change(|state| {
            let mut properties = state.clone_properties(&key.properties.id)?;
            if kind == RotationType::Automatic && !properties.is_rotation_due(now) {
                return Ok((Vec::new(), false));
            }

            match properties.materials.iter_mut().find(|material| material.is_pending()) {
                Some(pending) => {
                    pending.since = Some(now);
                    pending.rotated_by = Some(kind);
                }
                // A concurrent call has activated or deleted the pending material, so there is nothing to
                // rotate to.
                None if is_imported => return Err(no_pending_material(key)),
                None => properties.materials.push(material.clone()),
            }
            record_rotation(&mut properties, kind, now);
            Ok((vec![Entry::Properties(properties)], true))
        });

        if !is_imported && is_rotated != Ok(true) {
            self.delete_material(key.place(), &new_material_only);
        }
        is_rotated
    }

    pub(crate) fn list_key_rotations(
        &self,
        call: &ApiCall<'_>,
        input: ListRotationsInput,
    ) -> Result<Value, Exception> {
        let key = self.find_by_id(call, &input.key_id, StateRule::Any)?;
        if !key.properties.supports_material_versions() {
            return Err(errors::unsupported(format!("{} can't be rotated.", key.arn())));
        }

        let includes_all = input.include_key_material.as_deref() == Some("ALL_KEY_MATERIAL");
        let current_id = key.properties.current_material().map(|material| material.id.as_str());
        let list_id = format!("rotations {} {includes_all}", key.arn());

        input.paging.respond(&list_id, "Rotations", DEFAULT_PAGE_SIZE, |after| {
            // The marker holds the index of the last material on the previous page.
            let start = after.and_then(|after| after.parse::<usize>().ok()).map_or(0, |last| last + 1);
            let materials = key.properties.materials.iter().enumerate().skip(start);
            let listed = materials.filter(move |(_, material)| includes_all || material.rotated_by.is_some());
            listed.map(|(index, material)| {
                (index.to_string(), list_entry(&key, material, current_id, call.now))
            })
        })
    }
}

fn check_on_demand_rotation(call: &ApiCall<'_>, key: &ResolvedKey) -> Result<(), Exception> {
    let properties = &key.properties;
    let has_pending_material = properties.pending_material().is_some();
    if !properties.has_all_material(call.now) && !has_pending_material {
        return Err(errors::pending_import(&key.arn()));
    }

    if !properties.supports_material_versions() {
        return Err(errors::unsupported(format!(
            "{} can't be rotated: only symmetric keys outside of custom key stores can.",
            key.arn()
        )));
    }
    check_not_replica(call, key)?;

    if properties.on_demand >= MAX_ON_DEMAND_ROTATIONS {
        return Err(errors::limit_exceeded(format!(
            "The on-demand rotations limit has been reached for the given keyId. No more on-demand rotations \
             can be performed for this key: {}. It has been rotated on demand {MAX_ON_DEMAND_ROTATIONS} \
             times.",
            key.arn()
        )));
    }
    if properties.origin == KeyOrigin::External && !has_pending_material {
        return Err(no_pending_material(key));
    }
    Ok(())
}

/// Rejects a replica, because only the primary key controls the rotation of a multi-region key.
fn check_not_replica(call: &ApiCall<'_>, key: &ResolvedKey) -> Result<(), Exception> {
    if let Some(primary_region) = &key.properties.primary
        && !key.is_primary()
    {
        return Err(errors::unsupported(format!(
            "{} is a multi-region replica key which is not valid for {}. Change the rotation of the primary \
             key, in {primary_region}.",
            key.arn(),
            call.operation
        )));
    }
    Ok(())
}

/// Counts an on-demand rotation against its quota, or schedules the next automatic rotation.
fn record_rotation(properties: &mut SharedProperties, kind: RotationType, now: Timestamp) {
    match kind {
        RotationType::OnDemand => properties.on_demand += 1,
        RotationType::Automatic => {
            if let Some(rotation) = &mut properties.rotation {
                *rotation = Rotation::every(rotation.days, now);
            }
        }
    }
}

/// Returns the `RotationsListEntry` for one version of a key's material.
fn list_entry(key: &ResolvedKey, material: &Material, current_id: Option<&str>, now: Timestamp) -> Value {
    let state = if material.is_pending() {
        "PENDING_ROTATION"
    } else if current_id == Some(&material.id) {
        "CURRENT"
    } else {
        "NON_CURRENT"
    };
    let mut entry = json!({"KeyId": key.arn(), "KeyMaterialId": material.id, "KeyMaterialState": state});

    if let Some(date) = material.since
        && let Some(kind) = material.rotated_by
    {
        entry["RotationDate"] = epoch_seconds(date);
        entry["RotationType"] = kind.as_str().into();
    }

    if let Some(import) = &material.import {
        entry["ImportState"] = if material.is_present(now) { "IMPORTED" } else { "PENDING_IMPORT" }.into();
        entry["KeyMaterialDescription"] = import.description.as_str().into();
        add_expiration(&mut entry, import.valid_to);
    }
    entry
}

fn no_pending_material(key: &ResolvedKey) -> Exception {
    errors::invalid_state(format!(
        "No available key material pending rotation for the key: {}. Import some with ImportType \
         NEW_KEY_MATERIAL.",
        key.arn()
    ))
}
