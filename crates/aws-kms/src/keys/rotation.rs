//! Rotation: new key material encrypts, and the old still decrypts.

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{DAY, Exception, Timestamp};

use crate::access::identifiers::Names;
use crate::access::{Facts, Found};
use crate::call::ApiCall;
use crate::keys::key_state::StateRule;
use crate::keys::lifecycle::{OneKey, core_of, is_primary};
use crate::keys::specs::{KeyOrigin, KeySpec};
use crate::records::{Core, Material, Rotation, RotationType};
use crate::state::Entry;
use crate::values::{Paging, random_hex, time};
use crate::{Kms, errors};

/// The usual time between rotations, in days.
pub(crate) const ROTATION_DAYS: u32 = 365;
/// The greatest number of a key's rotations on demand.
const MAX_ON_DEMAND: u32 = 25;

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

impl Rotation {
    /// Returns a schedule that begins now.
    pub(crate) fn every(days: u32, now: Timestamp) -> Self {
        Self { days, next: now.plus_seconds(i64::from(days) * DAY) }
    }
}

impl Kms {
    pub(crate) fn enable_key_rotation(
        &self,
        call: &ApiCall<'_>,
        input: EnableRotationInput,
    ) -> Result<Value, Exception> {
        let days = input.rotation_period_in_days.unwrap_or(ROTATION_DAYS);
        self.set_rotation(call, &input.key_id, Some(Rotation::every(days, call.now)))
    }

    pub(crate) fn disable_key_rotation(&self, call: &ApiCall<'_>, input: OneKey) -> Result<Value, Exception> {
        self.set_rotation(call, &input.key_id, None)
    }

    fn set_rotation(
        &self,
        call: &ApiCall<'_>,
        key: &str,
        rotation: Option<Rotation>,
    ) -> Result<Value, Exception> {
        let found = self.managed(call, key, StateRule::Any)?;
        found.check_origin(KeyOrigin::AwsKms)?;
        self.key_state(&self.records.read(), &found, call.now).check(StateRule::Rotation, &found.arn())?;
        if rotation.is_some() && found.core.spec != KeySpec::SymmetricDefault {
            return Err(errors::unsupported(format!(
                "{} can't be rotated automatically: only symmetric keys with origin AWS_KMS can.",
                found.arn()
            )));
        }
        check_primary(call, &found)?;

        self.change(|state| {
            let core = Core { rotation: rotation.clone(), ..core_of(state, &found.core.id)? };
            Ok((vec![Entry::Core(core)], json!({})))
        })
    }

    pub(crate) fn get_key_rotation_status(
        &self,
        call: &ApiCall<'_>,
        input: OneKey,
    ) -> Result<Value, Exception> {
        let rule = StateRule::Any;
        let found = self.find(call, &input.key_id, Names::Keys, call.operation, rule, &Facts::default())?;
        if found.core.store.is_some() {
            return Err(errors::unsupported(format!(
                "{} is in a custom key store, whose keys can't be rotated.",
                found.arn()
            )));
        }
        let is_pending_deletion = found.key.record.deletion.is_some();
        let mut status = json!({"KeyRotationEnabled": false, "KeyId": found.arn()});
        if let Some(rotation) = found.core.rotation.as_ref().filter(|_| !is_pending_deletion) {
            status["KeyRotationEnabled"] = true.into();
            status["RotationPeriodInDays"] = rotation.days.into();
            status["NextRotationDate"] = time(rotation.next);
        }
        Ok(status)
    }

    pub(crate) fn rotate_key_on_demand(&self, call: &ApiCall<'_>, input: OneKey) -> Result<Value, Exception> {
        let found = self.managed(call, &input.key_id, StateRule::Rotation)?;
        let core = &found.core;
        if !core.is_complete(call.now) && core.pending().is_none() {
            return Err(errors::invalid_state(format!("{} is pending import.", found.arn())));
        }
        if core.spec != KeySpec::SymmetricDefault || core.store.is_some() {
            return Err(errors::unsupported(format!(
                "{} can't be rotated: only symmetric keys outside of custom key stores can.",
                found.arn()
            )));
        }
        check_primary(call, &found)?;
        if core.on_demand >= MAX_ON_DEMAND {
            return Err(errors::limit_exceeded(format!(
                "The on-demand rotations limit has been reached for the given keyId. No more on-demand \
                 rotations can be performed for this key: {}. It has been rotated on demand {MAX_ON_DEMAND} \
                 times.",
                found.arn()
            )));
        }
        if core.origin == KeyOrigin::External && core.pending().is_none() {
            return Err(nothing_pending(&found));
        }
        self.rotate(&found, RotationType::OnDemand, call.now)?;
        Ok(json!({"KeyId": found.arn()}))
    }

    /// Makes new key material current. Returns false if another machine has carried out a scheduled rotation.
    pub(crate) fn rotate(&self, found: &Found, by: RotationType, now: Timestamp) -> Result<bool, Exception> {
        let is_imported = found.core.origin == KeyOrigin::External;
        let new = Material { id: random_hex(64), since: Some(now), rotated_by: Some(by), import: None };
        let generated = Core { materials: vec![new.clone()], ..(*found.core).clone() };
        if !is_imported {
            self.generate(found.place(), &generated)?;
        }
        let rotated = self.change(|state| {
            let mut core = core_of(state, &found.core.id)?;
            let is_due = core.rotation.as_ref().is_some_and(|rotation| rotation.next <= now);
            if by == RotationType::Automatic && !is_due {
                return Ok((Vec::new(), false));
            }
            match core.materials.iter_mut().find(|material| material.since.is_none()) {
                Some(pending) => (pending.since, pending.rotated_by) = (Some(now), Some(by)),
                // Another call has used or deleted it since.
                None if is_imported => return Err(nothing_pending(found)),
                None => core.materials.push(new.clone()),
            }
            match by {
                RotationType::OnDemand => core.on_demand += 1,
                RotationType::Automatic => {
                    if let Some(rotation) = &mut core.rotation {
                        *rotation = Rotation::every(rotation.days, now);
                    }
                }
            }
            Ok((vec![Entry::Core(core)], true))
        });
        if !matches!(rotated, Ok(true)) && !is_imported {
            self.forget_material(found.place(), &generated);
        }
        rotated
    }

    pub(crate) fn list_key_rotations(
        &self,
        call: &ApiCall<'_>,
        input: ListRotationsInput,
    ) -> Result<Value, Exception> {
        let found = self.managed(call, &input.key_id, StateRule::Any)?;
        let core = &found.core;
        if core.spec != KeySpec::SymmetricDefault || core.store.is_some() {
            return Err(errors::unsupported(format!("{} can't be rotated.", found.arn())));
        }
        let is_all = input.include_key_material.as_deref() == Some("ALL_KEY_MATERIAL");
        let current = core.current().map(|material| material.id.as_str());
        let list = format!("rotations {} {is_all}", found.arn());
        input.paging.answer(&list, "Rotations", 100, |after| {
            // The position of each version is its key in the list.
            let start = after.and_then(|after| after.parse::<usize>().ok()).map_or(0, |last| last + 1);
            let all = core.materials.iter().enumerate().skip(start);
            let chosen = all.filter(move |(_, material)| is_all || material.rotated_by.is_some());
            chosen.map(|(at, material)| (at.to_string(), entry(&found, material, current, call.now)))
        })
    }
}

fn nothing_pending(found: &Found) -> Exception {
    errors::invalid_state(format!(
        "No available key material pending rotation for the key: {}. Import some with ImportType \
         NEW_KEY_MATERIAL.",
        found.arn()
    ))
}

fn entry(found: &Found, material: &Material, current: Option<&str>, now: Timestamp) -> Value {
    let state = match material.since {
        None => "PENDING_ROTATION",
        Some(_) if current == Some(material.id.as_str()) => "CURRENT",
        Some(_) => "NON_CURRENT",
    };
    let mut entry = json!({"KeyId": found.arn(), "KeyMaterialId": material.id, "KeyMaterialState": state});
    if let (Some(since), Some(by)) = (material.since, material.rotated_by) {
        entry["RotationDate"] = time(since);
        entry["RotationType"] = by.as_str().into();
    }
    if let Some(import) = &material.import {
        entry["ImportState"] = if material.is_there(now) { "IMPORTED" } else { "PENDING_IMPORT" }.into();
        entry["KeyMaterialDescription"] = import.description.as_str().into();
        let model =
            if import.valid_to.is_some() { "KEY_MATERIAL_EXPIRES" } else { "KEY_MATERIAL_DOES_NOT_EXPIRE" };
        entry["ExpirationModel"] = model.into();
        if let Some(end) = import.valid_to {
            entry["ValidTo"] = time(end);
        }
    }
    entry
}

fn check_primary(call: &ApiCall<'_>, found: &Found) -> Result<(), Exception> {
    match &found.core.primary {
        Some(primary) if !is_primary(found) => Err(errors::unsupported(format!(
            "{} is a multi-region replica key which is not valid for {}. Change the rotation of the primary \
             key, in {primary}.",
            found.arn(),
            call.operation
        ))),
        _ => Ok(()),
    }
}
