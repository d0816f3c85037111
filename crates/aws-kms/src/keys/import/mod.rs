//! The operations that import key material, and delete it again.
//!
//! `GetParametersForImport` generates a wrapping key pair in KMS's own cluster. The caller encrypts the key
//! material with the public key, and `ImportKeyMaterial` has the cluster unwrap it. The plaintext therefore
//! never exists in KMS outside the cluster.

mod rules;
pub(super) mod unwrapping;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{DAY, Exception, Timestamp};
use strongroom_model::{Blob, Error, ReturnCode};

use super::key_state::StateRule;
use super::material::name_in_own_cluster;
use super::specs::{KeyOrigin, KeySpec};
use crate::access::ResolvedKey;
use crate::call::ApiCall;
use crate::clusters::own_cluster_exception;
use crate::records::{SharedProperties, WrappingKey};
use crate::state::{Entry, State};
use crate::values::{Bytes, base64, epoch_seconds, random_hex};
use crate::{Kms, errors};
use rules::{check_version_members, expiration, has_material, parse_wrapping_spec, with_import};
use unwrapping::{generate_wrapping_key, unwrap_material, wrapping_key_name};

const TOKEN_LIFETIME_SECONDS: i64 = DAY;
/// The maximum number of valid import tokens for one key, which limits the number of wrapping key pairs in
/// the cluster. Issuing one more token invalidates the oldest.
const MAX_TOKENS: usize = 100;
/// The associated data for encrypting import tokens, so that no other encrypted value is accepted as one.
const TOKEN_AAD: &[u8] = b"import token";
/// The number of hexadecimal digits in the ID of a wrapping key.
const WRAPPING_KEY_ID_LEN: usize = 32;

/// The reason why imported key material is deleted.
#[derive(Clone, Copy)]
pub(crate) enum DeletionCause {
    /// A caller has requested the deletion.
    Requested,
    /// The material was found to be expired at this time. It's kept if it has been imported again in the
    /// meantime.
    ExpiredAt(Timestamp),
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ImportParametersInput {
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
        input: ImportParametersInput,
    ) -> Result<Value, Exception> {
        let key = self.find_importable(call, &input.key_id, StateRule::ImportParameters)?;
        let spec =
            parse_wrapping_spec(key.properties.spec, &input.wrapping_algorithm, &input.wrapping_key_spec)?;

        let wrapping_key = WrappingKey {
            id: random_hex(WRAPPING_KEY_ID_LEN),
            key: key.place().clone(),
            algorithm: input.wrapping_algorithm,
            valid_to: call.now.plus_seconds(TOKEN_LIFETIME_SECONDS),
        };
        let hsm = self.own_hsm()?;
        let public_key = generate_wrapping_key(&hsm, &wrapping_key, spec).map_err(own_cluster_exception)?;

        let evicted = self.change(|state| {
            let evicted = wrapping_keys_to_evict(state, &wrapping_key);
            let mut entries: Vec<_> =
                evicted.iter().map(|old| Entry::DeleteWrappingKey(old.id.clone())).collect();
            entries.push(Entry::WrappingKey(wrapping_key.clone()));
            Ok((entries, evicted))
        })?;
        self.destroy_wrapping_keys(&evicted);

        Ok(json!({
            "KeyId": key.arn(),
            "ImportToken": base64(&self.sealer.seal(TOKEN_AAD, wrapping_key.id.as_bytes())),
            "PublicKey": base64(&public_key),
            "ParametersValidTo": epoch_seconds(wrapping_key.valid_to),
        }))
    }

    /// Deletes wrapping key pairs from the cluster, after their records have been deleted. Failures aren't
    /// returned: a leftover pair is harmless, because an import token can't be used without the record.
    pub(crate) fn destroy_wrapping_keys(&self, keys: &[WrappingKey]) {
        for key in keys {
            match self.own_hsm() {
                Ok(hsm) => {
                    let _ = hsm.delete(&wrapping_key_name(key));
                }
                Err(error) => tracing::warn!("a key pair for imports can't be deleted: {error}"),
            }
        }
    }

    pub(crate) fn import_key_material(
        &self,
        call: &ApiCall<'_>,
        input: ImportInput,
    ) -> Result<Value, Exception> {
        let key = self.find_importable(call, &input.key_id, StateRule::Import)?;
        check_version_members(key.properties.spec, &input)?;
        let valid_to = expiration(&input, call.now)?;
        let wrapping_key = self.open_import_token(&input.import_token.0, &key, call.now)?;

        let hsm = self.own_hsm()?;
        let _import_guard = self.import_lock.lock();
        let material_id =
            unwrap_material(&hsm, &wrapping_key, &key.properties, &input.encrypted_key_material.0)
                .map_err(|error| unwrap_exception(error, &wrapping_key, key.properties.spec))?;

        let committed = self.change(|state| {
            let properties = state.clone_properties(&key.properties.id)?;
            let properties = with_import(properties, &key.arn(), &material_id, valid_to, &input, call.now)?;
            Ok((vec![Entry::Properties(properties)], ()))
        });
        if let Err(error) = committed {
            // Remove the rejected material from the cluster, unless an earlier import has the same material.
            if !self.is_material_in_use(&key.properties.id, &material_id) {
                let _ = hsm.delete(&name_in_own_cluster(&key.properties, material_id));
            }
            return Err(error);
        }

        Ok(json!({"KeyId": key.arn(), "KeyMaterialId": material_id}))
    }

    fn is_material_in_use(&self, key_id: &str, material_id: &str) -> bool {
        let state = self.records.read();
        state
            .properties_by_id
            .get(key_id)
            .is_some_and(|properties| has_material(properties, material_id, self.clock.confirmed()))
    }

    pub(crate) fn delete_imported_key_material(
        &self,
        call: &ApiCall<'_>,
        input: DeleteImportInput,
    ) -> Result<Value, Exception> {
        let key = self.find_importable(call, &input.key_id, StateRule::ImportDeletion)?;

        let material_id = input
            .key_material_id
            .or_else(|| key.properties.current_material().map(|material| material.id.clone()));
        // A key that has never had material has nothing to delete.
        let Some(material_id) = material_id else { return Ok(json!({"KeyId": key.arn()})) };

        self.delete_imported_material(&key.properties, &material_id, DeletionCause::Requested)?;
        Ok(json!({"KeyId": key.arn(), "KeyMaterialId": material_id}))
    }

    /// Deletes imported key material from the cluster, and returns whether it did. Material is kept only if
    /// `cause` is an expiry that no longer applies.
    ///
    /// If the material has ever been current, the key keeps its record, because only the same material may be
    /// imported again.
    pub(crate) fn delete_imported_material(
        &self,
        properties: &SharedProperties,
        material_id: &str,
        cause: DeletionCause,
    ) -> Result<bool, Exception> {
        let _import_guard = self.import_lock.lock();

        let is_deleted = self.change(|state| {
            let mut properties = state.clone_properties(&properties.id)?;
            let Some(material) = properties.materials.iter_mut().find(|material| material.id == material_id)
            else {
                return Err(errors::not_found(format!("The key has no key material {material_id}.")));
            };
            if let DeletionCause::ExpiredAt(time) = cause
                && material.is_present(time)
            {
                return Ok((Vec::new(), false));
            }

            if !material.is_pending()
                && let Some(import) = &mut material.import
            {
                import.is_in_cluster = false;
            } else {
                // Pending material has never encrypted anything, so the key needs no record of it.
                properties.materials.retain(|material| material.id != material_id);
            }
            Ok((vec![Entry::Properties(properties)], true))
        })?;

        if is_deleted {
            let name = name_in_own_cluster(properties, material_id.to_owned());
            self.own_hsm()?.delete(&name).map_err(own_cluster_exception)?;
        }
        Ok(is_deleted)
    }

    /// Finds a key whose origin is `EXTERNAL`.
    fn find_importable(
        &self,
        call: &ApiCall<'_>,
        key_id: &str,
        rule: StateRule,
    ) -> Result<ResolvedKey, Exception> {
        let key = self.find_by_id(call, key_id, rule)?;
        key.check_origin(KeyOrigin::External)?;
        Ok(key)
    }

    /// Returns the wrapping key of an import token, if the token was issued for `key` and is still valid.
    fn open_import_token(
        &self,
        token: &Blob,
        key: &ResolvedKey,
        now: Timestamp,
    ) -> Result<WrappingKey, Exception> {
        let wrapping_id = self.sealer.open(TOKEN_AAD, token).map_err(|_| invalid_token())?;

        let state = self.records.read();
        match state.wrapping_keys.get(&*String::from_utf8_lossy(&wrapping_id)) {
            Some(wrapping_key) if wrapping_key.key != *key.place() => Err(invalid_token()),
            Some(wrapping_key) if now < wrapping_key.valid_to => Ok(wrapping_key.clone()),
            _ => Err(errors::expired_import_token(
                "The import token has expired, or too many newer ones have replaced it: call \
                 GetParametersForImport again.",
            )),
        }
    }
}

/// Returns the oldest wrapping keys of the same KMS key, as many as must be deleted to add `new` without
/// exceeding [`MAX_TOKENS`].
fn wrapping_keys_to_evict(state: &State, new: &WrappingKey) -> Vec<WrappingKey> {
    let mut existing: Vec<_> = state.wrapping_keys.values().filter(|old| old.key == new.key).collect();
    existing.sort_by_key(|old| old.valid_to);

    let excess = (existing.len() + 1).saturating_sub(MAX_TOKENS);
    existing.into_iter().take(excess).cloned().collect()
}

/// Converts the cluster's error from unwrapping key material to an API exception.
fn unwrap_exception(error: Error, wrapping_key: &WrappingKey, spec: KeySpec) -> Exception {
    match error.code {
        ReturnCode::WRAPPED_KEY_INVALID
        | ReturnCode::WRAPPED_KEY_LEN_RANGE
        | ReturnCode::ENCRYPTED_DATA_INVALID
        | ReturnCode::ENCRYPTED_DATA_LEN_RANGE => errors::invalid_ciphertext(format!(
            "EncryptedKeyMaterial can't be decrypted: encrypt it by {} with the PublicKey of the same \
             GetParametersForImport.",
            wrapping_key.algorithm
        )),
        ReturnCode::KEY_SIZE_RANGE
        | ReturnCode::ATTRIBUTE_VALUE_INVALID
        | ReturnCode::TEMPLATE_INCONSISTENT => errors::incorrect_key_material(format!(
            "The key material doesn't fit the key spec {spec}: {}",
            error.message
        )),
        _ => own_cluster_exception(error),
    }
}

fn invalid_token() -> Exception {
    errors::invalid_import_token("The import token is for another key, or it isn't from this KMS.")
}
