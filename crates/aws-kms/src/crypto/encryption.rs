//! The operations `Encrypt`, `Decrypt` and `ReEncrypt`. The steps of a decryption are in
//! [`super::decryption`].

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{Exception, quoted};
use strongroom_model::{Blob, ObjectClass};

use super::check_usage;
use super::ciphertext::{self, ContentKind, Format};
use super::decryption::DecryptionRequest;
use super::recipient::{Recipient, add_secret};
use crate::access::identifiers::KeyIdForms;
use crate::access::{EncryptionContext, ResolvedKey};
use crate::call::ApiCall;
use crate::clusters::hsm_exception;
use crate::keys::key_state::StateRule;
use crate::keys::specs::{KeySpec, KeyUsage, SYMMETRIC, oaep_hash, oaep_mechanism};
use crate::values::{Bytes, base64};
use crate::{Kms, errors};

/// The maximum total length of the keys and values in an encryption context, in bytes. The limit was measured
/// on AWS, with a context of one pair.
const MAX_CONTEXT_LEN: usize = 8150;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct EncryptInput {
    key_id: String,
    plaintext: Bytes,
    #[serde(default)]
    encryption_context: EncryptionContext,
    encryption_algorithm: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DecryptInput {
    ciphertext_blob: Option<Bytes>,
    #[serde(default)]
    encryption_context: EncryptionContext,
    key_id: Option<String>,
    encryption_algorithm: Option<String>,
    recipient: Option<Recipient>,
    #[serde(default)]
    dry_run: bool,
    #[serde(default)]
    dry_run_modifiers: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ReEncryptInput {
    ciphertext_blob: Option<Bytes>,
    #[serde(default)]
    source_encryption_context: EncryptionContext,
    source_key_id: Option<String>,
    destination_key_id: String,
    #[serde(default)]
    destination_encryption_context: EncryptionContext,
    source_encryption_algorithm: Option<String>,
    destination_encryption_algorithm: Option<String>,
    #[serde(default)]
    dry_run: bool,
    #[serde(default)]
    dry_run_modifiers: Vec<String>,
}

/// The result of an encryption.
pub(super) struct Encrypted {
    pub(super) ciphertext: Vec<u8>,
    /// The ID of the key material that was used. It's `None` for an RSA key.
    pub(super) material_id: Option<String>,
}

impl Kms {
    pub(crate) fn encrypt(&self, call: &ApiCall<'_>, input: EncryptInput) -> Result<Value, Exception> {
        let algorithm = input.encryption_algorithm.as_deref().unwrap_or(SYMMETRIC);
        let context = &input.encryption_context;
        let key = self.find_encryption_key(call, &input.key_id, "Encrypt", algorithm, context)?;
        check_plaintext_len(key.properties.spec, algorithm, input.plaintext.0.len())?;

        let encrypted = self.encrypt_with_key(call, &key, algorithm, context, &input.plaintext.0)?;
        Ok(json!({
            "CiphertextBlob": base64(&encrypted.ciphertext),
            "KeyId": key.arn(),
            "EncryptionAlgorithm": algorithm,
        }))
    }

    pub(crate) fn decrypt(&self, call: &ApiCall<'_>, input: DecryptInput) -> Result<Value, Exception> {
        let request = DecryptionRequest {
            action: "Decrypt",
            ciphertext: input.ciphertext_blob.as_ref(),
            ignores_ciphertext: ignores_ciphertext(input.dry_run, &input.dry_run_modifiers),
            context: &input.encryption_context,
            key_id: input.key_id.as_deref(),
            algorithm: input.encryption_algorithm.as_deref().unwrap_or(SYMMETRIC),
        };
        let decryptor = self.find_decryptor(call, &request)?;
        if request.ignores_ciphertext {
            return Err(errors::dry_run());
        }

        let plaintext = self.decrypt_with(call, &decryptor, &request)?;

        let mut response = json!({"KeyId": decryptor.key.arn(), "EncryptionAlgorithm": request.algorithm});
        if let Some(material) = &decryptor.material {
            response["KeyMaterialId"] = material.id.as_str().into();
        }
        add_secret(&mut response, "Plaintext", &plaintext, input.recipient.as_ref())?;
        Ok(response)
    }

    pub(crate) fn re_encrypt(&self, call: &ApiCall<'_>, input: ReEncryptInput) -> Result<Value, Exception> {
        let source = DecryptionRequest {
            action: "ReEncryptFrom",
            ciphertext: input.ciphertext_blob.as_ref(),
            ignores_ciphertext: ignores_ciphertext(input.dry_run, &input.dry_run_modifiers),
            context: &input.source_encryption_context,
            key_id: input.source_key_id.as_deref(),
            algorithm: input.source_encryption_algorithm.as_deref().unwrap_or(SYMMETRIC),
        };
        let decryptor = self.find_decryptor(call, &source)?;

        let algorithm = input.destination_encryption_algorithm.as_deref().unwrap_or(SYMMETRIC);
        let context = &input.destination_encryption_context;
        let destination =
            self.find_encryption_key(call, &input.destination_key_id, "ReEncryptTo", algorithm, context)?;
        if source.ignores_ciphertext {
            return Err(errors::dry_run());
        }

        let plaintext = self.decrypt_with(call, &decryptor, &source)?;
        check_plaintext_len(destination.properties.spec, algorithm, plaintext.len())?;
        let encrypted = self.encrypt_with_key(call, &destination, algorithm, context, &plaintext)?;

        let mut response = json!({
            "CiphertextBlob": base64(&encrypted.ciphertext),
            "SourceKeyId": decryptor.key.arn(),
            "KeyId": destination.arn(),
            "SourceEncryptionAlgorithm": source.algorithm,
            "DestinationEncryptionAlgorithm": algorithm,
        });
        if let Some(material) = &decryptor.material {
            response["SourceKeyMaterialId"] = material.id.as_str().into();
        }
        if let Some(material_id) = encrypted.material_id {
            response["DestinationKeyMaterialId"] = material_id.into();
        }
        Ok(response)
    }

    /// Finds an encryption key, authorizes `action` on it, and validates the algorithm and the encryption
    /// context.
    pub(super) fn find_encryption_key(
        &self,
        call: &ApiCall<'_>,
        key_id: &str,
        action: &str,
        algorithm: &str,
        context: &EncryptionContext,
    ) -> Result<ResolvedKey, Exception> {
        let key = self.find_key(
            call,
            key_id,
            KeyIdForms::IdOrAlias,
            action,
            StateRule::Cryptographic,
            Some(context),
        )?;
        check_usage(call, &key, KeyUsage::EncryptDecrypt, algorithm)?;
        check_encryption_context(algorithm, context)?;
        Ok(key)
    }

    /// Encrypts `plaintext` with the current material of `key`.
    pub(super) fn encrypt_with_key(
        &self,
        call: &ApiCall<'_>,
        key: &ResolvedKey,
        algorithm: &str,
        context: &EncryptionContext,
        plaintext: &Blob,
    ) -> Result<Encrypted, Exception> {
        let material = key.current_material()?;
        let key_name = key.material_name(material);
        let hsm = self.hsm_for(&key.properties)?;

        if algorithm != SYMMETRIC {
            let ciphertext = hsm
                .encrypt(&key_name.as_class(ObjectClass::PublicKey), &oaep_mechanism(algorithm), plaintext)
                .map_err(|error| hsm_exception(key, error))?;
            return Ok(Encrypted { ciphertext: ciphertext.to_vec(), material_id: None });
        }

        let kind = ContentKind::for_call(call);
        let aad = Format::Cms(kind).additional_data(&material.id, &key.properties.id, context);
        let mut sealed = hsm.seal(&key_name, &aad, plaintext).map_err(|error| hsm_exception(key, error))?;
        // A key in an external key store encrypts twice: the external key manager adds the outer layer.
        if key.properties.external_id.is_some() {
            sealed = self.encrypt_externally(call, key, &aad, &sealed)?;
        }

        let ciphertext = ciphertext::encode(kind, &material.id, &sealed);
        Ok(Encrypted { ciphertext, material_id: Some(material.id.clone()) })
    }
}

/// Returns whether a request is a dry run with `IGNORE_CIPHERTEXT`. That is the only modifier in the API's
/// model, so any entry in the list is that one.
fn ignores_ciphertext(is_dry_run: bool, modifiers: &[String]) -> bool {
    is_dry_run && !modifiers.is_empty()
}

pub(super) fn check_encryption_context(
    algorithm: &str,
    context: &EncryptionContext,
) -> Result<(), Exception> {
    if algorithm != SYMMETRIC && !context.is_empty() {
        return Err(errors::validation(
            "EncryptionContext is not supported when encrypting/decrypting with asymmetric CMKs. Leave it \
             out.",
        ));
    }

    if let Some((key, _)) = context.iter().find(|(_, value)| value.is_empty()) {
        return Err(errors::validation(format!(
            "Invalid EncryptionContext: the value of {} is empty. Leave the pair out.",
            quoted(key)
        )));
    }

    let len: usize = context.iter().map(|(key, value)| key.len() + value.len()).sum();
    if len > MAX_CONTEXT_LEN {
        return Err(errors::validation(format!(
            "Invalid EncryptionContext: its keys and values have {len} bytes, and at most {MAX_CONTEXT_LEN} \
             are allowed."
        )));
    }
    Ok(())
}

/// Checks that a plaintext fits into one RSAES-OAEP block (RFC 8017 section 7.1.1). Symmetric keys need no
/// check, because the API's model already limits the length.
fn check_plaintext_len(spec: KeySpec, algorithm: &str, len: usize) -> Result<(), Exception> {
    let modulus_len = match spec {
        KeySpec::Rsa2048 => 256,
        KeySpec::Rsa3072 => 384,
        KeySpec::Rsa4096 => 512,
        _ => return Ok(()),
    };
    let max_len = modulus_len - 2 * oaep_hash(algorithm).len() - 2;
    if len <= max_len {
        return Ok(());
    }

    Err(errors::validation(format!(
        "Algorithm {algorithm} and key spec {spec} cannot encrypt data larger than {max_len} bytes. \
         Plaintext has {len}."
    )))
}
