//! The steps that `Decrypt` and `ReEncrypt` share: finding the key of a ciphertext, and decrypting with it.

use strongroom_aws::Exception;
use strongroom_model::{Blob, Error, ObjectClass, ReturnCode};

use super::check_usage;
use super::ciphertext::{Ciphertext, Format};
use super::encryption::check_encryption_context;
use crate::access::identifiers::{KeyIdForms, alias_in, key_of_ciphertext, resolve};
use crate::access::{EncryptionContext, RequestContext, ResolvedKey};
use crate::call::ApiCall;
use crate::clusters::hsm_exception;
use crate::keys::key_state::StateRule;
use crate::keys::specs::{KeyUsage, SYMMETRIC, oaep_mechanism};
use crate::records::{KeyPlace, Material};
use crate::state::State;
use crate::values::Bytes;
use crate::xks::error::WRONG_PLAINTEXT;
use crate::{Kms, errors};

/// The members of a `Decrypt` or `ReEncrypt` request that describe the decryption.
pub(super) struct DecryptionRequest<'a> {
    /// The permission that the caller needs: `Decrypt` or `ReEncryptFrom`.
    pub(super) action: &'a str,
    pub(super) ciphertext: Option<&'a Bytes>,
    /// Whether the request is a dry run with `IGNORE_CIPHERTEXT`, which checks the key but decrypts nothing.
    pub(super) ignores_ciphertext: bool,
    pub(super) context: &'a EncryptionContext,
    pub(super) key_id: Option<&'a str>,
    pub(super) algorithm: &'a str,
}

/// The key that will decrypt a ciphertext, after the caller has been authorized to use it.
pub(super) struct Decryptor {
    pub(super) key: ResolvedKey,
    /// The version of a symmetric key's material that encrypted the ciphertext. It's `None` for an RSA key,
    /// and if the ciphertext is ignored.
    pub(super) material: Option<Material>,
    /// The parsed ciphertext of a symmetric key. It's `None` in the same cases as `material`.
    parsed: Option<Ciphertext>,
}

impl DecryptionRequest<'_> {
    fn ciphertext_bytes(&self) -> Result<&Blob, Exception> {
        let Bytes(blob) = self.ciphertext.ok_or_else(|| errors::validation("CiphertextBlob is missing."))?;
        Ok(blob)
    }

    fn request_context(&self) -> RequestContext<'_> {
        RequestContext { encryption_context: Some(self.context), alias: self.key_id.and_then(alias_in) }
    }
}

impl Kms {
    /// Finds the key that can decrypt a ciphertext, and checks that the caller may use it.
    pub(super) fn find_decryptor(
        &self,
        call: &ApiCall<'_>,
        request: &DecryptionRequest<'_>,
    ) -> Result<Decryptor, Exception> {
        let DecryptionRequest { action, algorithm, context, .. } = *request;

        // The request must name the key if the ciphertext can't: an RSA ciphertext doesn't identify its key,
        // and a dry run with `IGNORE_CIPHERTEXT` doesn't read the ciphertext.
        if algorithm != SYMMETRIC || request.ignores_ciphertext {
            let key_id = request.key_id.ok_or_else(|| {
                errors::validation("KeyId is missing: only ciphertexts of symmetric keys name their key.")
            })?;
            let key = self.find_encryption_key(call, key_id, action, algorithm, context)?;
            return Ok(Decryptor { key, material: None, parsed: None });
        }

        let state = self.records.read();
        let (place, parsed) = self.identify_symmetric_key(call, &state, request)?;
        let rule = StateRule::Cryptographic;
        let key = self.authorize(call, &state, &place, action, rule, &request.request_context())?;
        check_usage(call, &key, KeyUsage::EncryptDecrypt, algorithm)?;

        let material =
            key.properties.materials.iter().find(|material| material.id == parsed.material_id).cloned();
        Ok(Decryptor { key, material, parsed: Some(parsed) })
    }

    /// Parses a ciphertext, and returns it with the account, region and ID of the symmetric key that
    /// encrypted it. If the request also names a key, the two keys must be the same.
    fn identify_symmetric_key(
        &self,
        call: &ApiCall<'_>,
        state: &State,
        request: &DecryptionRequest<'_>,
    ) -> Result<(KeyPlace, Ciphertext), Exception> {
        let parsed = Ciphertext::parse(request.ciphertext_bytes()?);
        let actual = parsed.as_ref().and_then(|parsed| key_of_ciphertext(state, call.caller, parsed));

        if let Some(key_id) = request.key_id {
            let named = match resolve(state, call.caller, key_id, KeyIdForms::IdOrAlias) {
                Ok(named) => named,
                // The ARN is invalid here, for example because it's from another region, and the ciphertext's
                // key is unknown too. AWS reports the unknown key in this case, so that error takes
                // precedence.
                Err(_) if key_id.contains(":key/") && parsed.is_some() && actual.is_none() => {
                    return Err(unknown_key());
                }
                Err(error) => return Err(error),
            };

            if !actual.as_ref().is_some_and(|actual| is_named_key(actual, &named, key_id)) {
                // The request names the wrong key. Authorize that key first, because an error about its
                // existence or the caller's permission takes precedence.
                self.authorize(
                    call,
                    state,
                    &named,
                    request.action,
                    StateRule::Any,
                    &request.request_context(),
                )?;
                return Err(if actual.is_some() { incorrect_key() } else { foreign_ciphertext() });
            }
        }

        let parsed = parsed.ok_or_else(foreign_ciphertext)?;
        match actual {
            Some(place) => Ok((place, parsed)),
            None if parsed.may_be_corrupt_cms() => Err(foreign_ciphertext()),
            None => Err(unknown_key()),
        }
    }

    /// Decrypts the ciphertext of `request`.
    pub(super) fn decrypt_with(
        &self,
        call: &ApiCall<'_>,
        decryptor: &Decryptor,
        request: &DecryptionRequest<'_>,
    ) -> Result<Blob, Exception> {
        let ciphertext_bytes = request.ciphertext_bytes()?;
        let key = &decryptor.key;
        let hsm = self.hsm_for(&key.properties)?;

        // Only the ciphertexts of symmetric keys are parsed, so the `else` branch handles RSA keys.
        let Decryptor { material: Some(material), parsed: Some(parsed), .. } = decryptor else {
            let key_name = key.current_material_name()?.as_class(ObjectClass::PrivateKey);
            return hsm
                .decrypt(&key_name, &oaep_mechanism(request.algorithm), ciphertext_bytes)
                .map_err(|error| decryption_exception(key, error));
        };

        // Earlier releases wrote the compact format, and accepted encryption contexts that AWS rejects. Their
        // ciphertexts must stay readable, so the context is validated only for the newer format.
        if parsed.format != Format::Compact {
            check_encryption_context(SYMMETRIC, request.context)?;
        }

        let aad = parsed.format.additional_data(&material.id, &key.properties.id, request.context);
        let key_name = key.material_name(material);
        if key.properties.external_id.is_none() {
            return hsm
                .open(&key_name, &aad, &parsed.sealed)
                .map_err(|error| decryption_exception(key, error));
        }

        // A key in an external key store encrypts twice. The external key manager removes the outer layer,
        // and then the cluster removes the inner one.
        let sealed = self.decrypt_externally(call, key, &aad, &parsed.sealed)?;
        hsm.open(&key_name, &aad, &sealed).map_err(|error| match error.code {
            ReturnCode::ENCRYPTED_DATA_INVALID => errors::invalid_state(WRONG_PLAINTEXT),
            _ => decryption_exception(key, error),
        })
    }
}

/// Returns whether the ciphertext's key, `actual`, is the one that the request asks for. `key_id` is the
/// identifier in the request, and `named` is the key that it resolves to.
///
/// An identifier that isn't an ARN resolves in the caller's account. It's also accepted if the ciphertext's
/// key has the same key ID but belongs to another account.
fn is_named_key(actual: &KeyPlace, named: &KeyPlace, key_id: &str) -> bool {
    actual == named || (actual.id == named.id && !key_id.starts_with("arn:"))
}

/// Converts the cluster's error from a decryption to an API exception.
fn decryption_exception(key: &ResolvedKey, error: Error) -> Exception {
    match error.code {
        ReturnCode::ENCRYPTED_DATA_INVALID | ReturnCode::ENCRYPTED_DATA_LEN_RANGE => {
            errors::invalid_ciphertext(
                "The ciphertext was modified or truncated, or it was encrypted with another encryption \
                 context or algorithm.",
            )
        }
        _ => hsm_exception(key, error),
    }
}

fn unknown_key() -> Exception {
    errors::access_denied(
        "The ciphertext refers to a customer master key that does not exist, does not exist in this region, \
         or you are not allowed to access.",
    )
}

fn incorrect_key() -> Exception {
    errors::incorrect_key(
        "The key ID in the request does not identify a CMK that can perform this operation.",
    )
}

fn foreign_ciphertext() -> Exception {
    errors::invalid_ciphertext("The ciphertext isn't from this KMS, or it was truncated or modified.")
}
