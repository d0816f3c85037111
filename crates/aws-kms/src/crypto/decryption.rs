//! Finds the key that encrypted a ciphertext, and decrypts.

use strongroom_aws::Exception;
use strongroom_model::{Blob, Error, ObjectClass, ReturnCode};

use super::encryption::{SYMMETRIC, check_context, check_use, current, facts};
use crate::access::identifiers::{Names, key_of, resolve};
use crate::access::{Context, Facts, Found, alias_in};
use crate::call::ApiCall;
use crate::crypto::ciphertext::{Ciphertext, Format};
use crate::keys::key_state::StateRule;
use crate::keys::specs::{KeyUsage, oaep};
use crate::records::{KeyPlace, Material};
use crate::state::State;
use crate::values::Bytes;
use crate::xks::error::WRONG_PLAINTEXT;
use crate::{Kms, errors};

/// What is to be decrypted.
pub(super) struct Source<'a> {
    pub(super) action: &'a str,
    pub(super) ciphertext: Option<&'a Bytes>,
    /// Whether a dry run without a ciphertext is wanted.
    pub(super) ignores_ciphertext: bool,
    pub(super) context: &'a Context,
    pub(super) key: Option<&'a str>,
    pub(super) algorithm: Option<&'a str>,
}

/// A key that can decrypt, and the material that did encrypt.
pub(super) struct Opener {
    pub(super) found: Found,
    pub(super) algorithm: String,
    /// `None` for RSA keys.
    pub(super) material: Option<Material>,
    /// The parts of the ciphertext; `None` for RSA keys.
    parsed: Option<Ciphertext>,
}

impl Kms {
    /// Finds the key that can decrypt a ciphertext, and checks that the caller may use it.
    pub(super) fn opener(&self, call: &ApiCall<'_>, source: &Source<'_>) -> Result<Opener, Exception> {
        let algorithm = source.algorithm.unwrap_or(SYMMETRIC);
        let facts = Facts { alias: source.key.and_then(alias_in), ..facts(source.context) };
        if algorithm != SYMMETRIC || source.ignores_ciphertext {
            let key = source.key.ok_or_else(|| {
                errors::validation("KeyId is missing: only ciphertexts of symmetric keys name their key.")
            })?;
            let found = self.encrypting(call, key, source.action, algorithm, &facts)?;
            return Ok(Opener { found, algorithm: algorithm.to_owned(), material: None, parsed: None });
        }
        let state = self.records.read();
        let (place, parsed) = self.encrypted_by(call, &state, source, &facts)?;
        let found = self.admit(call, &state, &place, source.action, StateRule::Cryptographic, &facts)?;
        check_use(call, &found, KeyUsage::EncryptDecrypt, algorithm)?;
        let material = found.core.materials.iter().find(|known| known.id == parsed.material).cloned();
        Ok(Opener { found, algorithm: algorithm.to_owned(), material, parsed: Some(parsed) })
    }

    /// Returns the symmetric key that encrypted a ciphertext, and the ciphertext's parts. If the request
    /// names a key, it must be that one.
    fn encrypted_by(
        &self,
        call: &ApiCall<'_>,
        state: &State,
        source: &Source<'_>,
        facts: &Facts<'_>,
    ) -> Result<(KeyPlace, Ciphertext), Exception> {
        let parsed = Ciphertext::read(&source.ciphertext.ok_or_else(no_ciphertext)?.0);
        let place = parsed.as_ref().and_then(|parsed| key_of(state, call.caller, parsed));
        if let Some(name) = source.key {
            let named = match resolve(state, call.caller, name, Names::KeysAndAliases) {
                // AWS answers so for a key of another region, too.
                Err(_) if name.contains(":key/") && parsed.is_some() && place.is_none() => {
                    return Err(unknown_key());
                }
                named => named?,
            };
            // The id alone can be that of another account's key.
            let is_same =
                |place: &KeyPlace| *place == named || place.id == named.id && !name.starts_with("arn:");
            if !place.as_ref().is_some_and(is_same) {
                // A key that is gone, or that the caller may not use, is the better reason.
                self.admit(call, state, &named, source.action, StateRule::Any, facts)?;
                return Err(if place.is_some() { incorrect_key() } else { not_ours() });
            }
        }

        let parsed = parsed.ok_or_else(not_ours)?;
        match place {
            Some(place) => Ok((place, parsed)),
            None if parsed.may_be_damaged_cms() => Err(not_ours()),
            None => Err(unknown_key()),
        }
    }

    /// Decrypts a ciphertext.
    pub(super) fn open_blob(
        &self,
        call: &ApiCall<'_>,
        opener: &Opener,
        source: &Source<'_>,
    ) -> Result<Blob, Exception> {
        let blob = &source.ciphertext.ok_or_else(no_ciphertext)?.0;
        let found = &opener.found;
        let hsm = self.hsm_of(found)?;
        let failed = |error: Error| match error.code {
            ReturnCode::ENCRYPTED_DATA_INVALID | ReturnCode::ENCRYPTED_DATA_LEN_RANGE => {
                errors::invalid_ciphertext(
                    "The ciphertext was modified or truncated, or it was encrypted with another encryption context or algorithm.",
                )
            }
            _ => self.failed(found, error),
        };
        let (Some(material), Some(parsed)) = (&opener.material, &opener.parsed) else {
            let key = self.key_name(found, current(found)?).as_class(ObjectClass::PrivateKey);
            return hsm.decrypt(&key, &oaep(&opener.algorithm), blob).map_err(failed);
        };

        // A compact ciphertext can have a context that AWS refuses, and must stay readable.
        if parsed.format != Format::Compact {
            check_context(SYMMETRIC, Some(source.context))?;
        }

        let aad = parsed.format.additional_data(&material.id, &found.core.id, source.context);
        let key = self.key_name(found, material);
        match &found.core.external_id {
            Some(_) => {
                let sealed = self.open_by_proxy(call, found, &aad, &parsed.sealed)?;
                hsm.open(&key, &aad, &sealed).map_err(|error| match error.code {
                    ReturnCode::ENCRYPTED_DATA_INVALID => errors::invalid_state(WRONG_PLAINTEXT),
                    _ => failed(error),
                })
            }
            None => hsm.open(&key, &aad, &parsed.sealed).map_err(failed),
        }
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

fn no_ciphertext() -> Exception {
    errors::validation("CiphertextBlob is missing.")
}

fn not_ours() -> Exception {
    errors::invalid_ciphertext("The ciphertext isn't from this KMS, or it was truncated or modified.")
}
