//! Imported key material.
//!
//! `GetParametersForImport` generates a key pair in KMS's cluster. The caller encrypts the key material for
//! it, and the cluster decrypts it: KMS never has it outside of the cluster.

mod rules;
mod unwrapping;

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::hsm::KeyName;
use strongroom_aws::{Exception, Timestamp};
use strongroom_model::{Blob, ReturnCode};

use crate::access::Found;
use crate::call::ApiCall;
use crate::keys::key_state::StateRule;
use crate::keys::lifecycle::core_of;
use crate::keys::specs::KeyOrigin;
use crate::records::{Core, KeyPlace, Material, WrappingKey};
use crate::state::Entry;
use crate::values::{Bytes, base64, random_hex, time};
use crate::{Kms, errors};
use rules::{check_members, check_wrapping, has_material, validity, with_import};
pub(crate) use unwrapping::{fingerprint, store, template};
use unwrapping::{generate_wrapping, material_name, unwrap, wrapping_name};

/// How long an import token is valid, in seconds.
const TOKEN_SECONDS: i64 = 24 * 3600;
/// The greatest number of valid tokens for one key, because each has a key pair in the cluster. A new one
/// ends the oldest.
const MAX_TOKENS: usize = 100;
/// What an import token is authenticated as.
const TOKEN: &[u8] = b"import token";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ParametersInput {
    key_id: String,
    wrapping_algorithm: String,
    wrapping_key_spec: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ImportInput {
    key_id: String,
    import_token: Bytes,
    encrypted_key_material: Bytes,
    valid_to: Option<f64>,
    expiration_model: Option<String>,
    import_type: Option<String>,
    key_material_description: Option<String>,
    key_material_id: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DeleteImportInput {
    key_id: String,
    key_material_id: Option<String>,
}

impl Kms {
    pub(crate) fn get_parameters_for_import(
        &self,
        call: &ApiCall<'_>,
        input: ParametersInput,
    ) -> Result<Value, Exception> {
        let found = self.importing(call, &input.key_id, StateRule::ImportParameters)?;
        let spec = check_wrapping(found.core.spec, &input.wrapping_algorithm, &input.wrapping_key_spec)?;
        let wrapping = WrappingKey {
            id: random_hex(32),
            key: found.place().clone(),
            algorithm: input.wrapping_algorithm,
            valid_to: call.now.plus_seconds(TOKEN_SECONDS),
        };
        let hsm = self.own_hsm()?;
        let public = generate_wrapping(&hsm, &wrapping, spec).map_err(|error| self.own_failed(error))?;
        let ended = self.change(|state| {
            let mut own: Vec<_> =
                state.wrapping_keys.values().filter(|known| known.key == wrapping.key).collect();
            own.sort_by_key(|known| known.valid_to);
            let ended: Vec<_> = own
                .iter()
                .take((own.len() + 1).saturating_sub(MAX_TOKENS))
                .map(|key| (*key).clone())
                .collect();
            let mut entries: Vec<_> = ended.iter().map(|key| Entry::NoWrappingKey(key.id.clone())).collect();
            entries.push(Entry::WrappingKey(wrapping.clone()));
            Ok((entries, ended))
        })?;
        self.delete_wrapping(&ended);
        Ok(json!({
            "KeyId": found.arn(),
            "ImportToken": base64(&self.sealer.seal(TOKEN, wrapping.id.as_bytes())),
            "PublicKey": base64(&public),
            "ParametersValidTo": time(wrapping.valid_to),
        }))
    }

    /// Deletes wrapping keys in the cluster, whose records are deleted already. What fails stays there, and
    /// does no harm.
    pub(crate) fn delete_wrapping(&self, keys: &[WrappingKey]) {
        for key in keys {
            if let Err(error) = self.own_hsm().map(|hsm| hsm.delete(&wrapping_name(key))) {
                tracing::warn!("a key pair for imports can't be deleted: {error}");
            }
        }
    }

    pub(crate) fn import_key_material(
        &self,
        call: &ApiCall<'_>,
        input: ImportInput,
    ) -> Result<Value, Exception> {
        let found = self.importing(call, &input.key_id, StateRule::Import)?;
        check_members(found.core.spec, &input)?;
        let valid_to = validity(&input, call.now)?;
        let wrapping = self.wrapping_of(&input.import_token.0, &found, call.now)?;
        let hsm = self.own_hsm()?;
        let _imports = self.imports.lock();
        let id = unwrap(&hsm, &wrapping, &found.core, &input.encrypted_key_material.0).map_err(|error| match error.code {
            ReturnCode::WRAPPED_KEY_INVALID
            | ReturnCode::WRAPPED_KEY_LEN_RANGE
            | ReturnCode::ENCRYPTED_DATA_INVALID
            | ReturnCode::ENCRYPTED_DATA_LEN_RANGE => errors::invalid_ciphertext(format!(
                "EncryptedKeyMaterial can't be decrypted: encrypt it by {} with the PublicKey of the same GetParametersForImport.",
                wrapping.algorithm
            )),
            ReturnCode::KEY_SIZE_RANGE | ReturnCode::ATTRIBUTE_VALUE_INVALID | ReturnCode::TEMPLATE_INCONSISTENT => {
                errors::incorrect_key_material(format!(
                    "The key material doesn't fit the key spec {}: {}",
                    found.core.spec, error.message
                ))
            }
            _ => self.own_failed(error),
        })?;
        let result = self.change(|state| {
            let core = core_of(state, &found.core.id)?;
            let core = with_import(core, &found.arn(), &id, valid_to, &input, call.now)?;
            Ok((vec![Entry::Core(core)], ()))
        });
        if let Err(error) = result {
            let is_kept = |core: &Arc<Core>| has_material(core, &id, self.clock.confirmed());
            if !self.records.read().cores.get(&found.core.id).is_some_and(is_kept) {
                let _ = hsm.delete(&material_name(&found.core, id));
            }
            return Err(error);
        }
        Ok(json!({"KeyId": found.arn(), "KeyMaterialId": id}))
    }

    pub(crate) fn delete_imported_key_material(
        &self,
        call: &ApiCall<'_>,
        input: DeleteImportInput,
    ) -> Result<Value, Exception> {
        let found = self.importing(call, &input.key_id, StateRule::ImportDeletion)?;
        let wanted =
            input.key_material_id.or_else(|| found.core.current().map(|material| material.id.clone()));
        let Some(wanted) = wanted else { return Ok(json!({"KeyId": found.arn()})) };
        self.forget_import(&found.core, &wanted, None)?;
        Ok(json!({"KeyId": found.arn(), "KeyMaterialId": wanted}))
    }

    /// Deletes imported key material, or returns false if it's valid at a time. Its record stays, because
    /// only the same material can replace it.
    pub(crate) fn forget_import(
        &self,
        core: &Core,
        id: &str,
        unless_valid_at: Option<Timestamp>,
    ) -> Result<bool, Exception> {
        let _imports = self.imports.lock();
        let is_deleted = self.change(|state| {
            let mut core = core_of(state, &core.id)?;
            let material = core.materials.iter_mut().find(|material| material.id == id);
            let Some(material) = material else {
                return Err(errors::not_found(format!("The key has no key material {id}.")));
            };
            if unless_valid_at.is_some_and(|time| material.is_there(time)) {
                return Ok((Vec::new(), false));
            }
            match &mut material.import {
                Some(import) if material.since.is_some() => import.is_there = false,
                // What never encrypted anything isn't missed.
                _ => core.materials.retain(|material| material.id != id),
            }
            Ok((vec![Entry::Core(core)], true))
        })?;
        if is_deleted {
            let name = material_name(core, id.to_owned());
            self.own_hsm()?.delete(&name).map_err(|error| self.own_failed(error))?;
        }
        Ok(is_deleted)
    }

    fn importing(&self, call: &ApiCall<'_>, key: &str, rule: StateRule) -> Result<Found, Exception> {
        let found = self.managed(call, key, rule)?;
        found.check_origin(KeyOrigin::External)?;
        Ok(found)
    }

    fn wrapping_of(&self, token: &Blob, found: &Found, now: Timestamp) -> Result<WrappingKey, Exception> {
        let invalid = || {
            errors::invalid_import_token("The import token is for another key, or it isn't from this KMS.")
        };
        let id = self.sealer.open(TOKEN, token).map_err(|_| invalid())?;
        let state = self.records.read();
        let known = state.wrapping_keys.get(&*String::from_utf8_lossy(&id));
        match known {
            Some(known) if known.key != *found.place() => Err(invalid()),
            Some(known) if now < known.valid_to => Ok(known.clone()),
            _ => Err(errors::expired_import_token(
                "The import token has expired, or too many newer ones have replaced it: call GetParametersForImport again.",
            )),
        }
    }
}

/// Returns the places where key material of a key is.
pub(crate) fn names(place: &KeyPlace, core: &Core) -> impl Iterator<Item = KeyName> {
    core.materials.iter().map(move |material| name_at(place, core, material))
}

/// Returns the name of key material in its cluster.
pub(crate) fn name_at(place: &KeyPlace, core: &Core, material: &Material) -> KeyName {
    let name = material_name(core, material.id.clone());
    // The customer sees the keys of a custom key store, which are in one region.
    let is_customers = core.store.is_some() && core.external_id.is_none();
    if is_customers { KeyName { label: place.arn(), ..name } } else { name }
}
