//! `Encrypt`, `Decrypt` and `ReEncrypt`.

mod opening;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::Exception;
use strongroom_aws::hsm::KeyName;
use strongroom_model::{Blob, ObjectClass};

use crate::access::{Context, Facts, Found};
use crate::call::ApiCall;
use crate::identifiers::Names;
use crate::key_state::StateRule;
use crate::recipient::{Recipient, add_secret};
use crate::records::Material;
use crate::specs::{KeySpec, KeyUsage, oaep};
use crate::values::{Bytes, base64};
use crate::{Kms, ciphertext, errors};
use opening::Source;

/// The algorithm of symmetric keys.
pub(crate) const SYMMETRIC: &str = "SYMMETRIC_DEFAULT";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct EncryptInput {
    key_id: String,
    plaintext: Bytes,
    #[serde(default)]
    encryption_context: Context,
    #[serde(default)]
    grant_tokens: Vec<String>,
    encryption_algorithm: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DecryptInput {
    ciphertext_blob: Option<Bytes>,
    #[serde(default)]
    encryption_context: Context,
    #[serde(default)]
    grant_tokens: Vec<String>,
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
    source_encryption_context: Context,
    source_key_id: Option<String>,
    destination_key_id: String,
    #[serde(default)]
    destination_encryption_context: Context,
    source_encryption_algorithm: Option<String>,
    destination_encryption_algorithm: Option<String>,
    #[serde(default)]
    grant_tokens: Vec<String>,
    #[serde(default)]
    dry_run: bool,
    #[serde(default)]
    dry_run_modifiers: Vec<String>,
}

impl Kms {
    pub(crate) fn encrypt(&self, call: &ApiCall<'_>, input: EncryptInput) -> Result<Value, Exception> {
        let algorithm = input.encryption_algorithm.as_deref().unwrap_or(SYMMETRIC);
        let facts = facts(&input.encryption_context, &input.grant_tokens);
        let found = self.encrypting(call, &input.key_id, "Encrypt", algorithm, &facts)?;
        check_len(&found, algorithm, input.plaintext.0.len())?;
        let (blob, _) = self.seal(call, &found, algorithm, &input.encryption_context, &input.plaintext.0)?;
        Ok(json!({"CiphertextBlob": base64(&blob), "KeyId": found.arn(), "EncryptionAlgorithm": algorithm}))
    }

    pub(crate) fn decrypt(&self, call: &ApiCall<'_>, input: DecryptInput) -> Result<Value, Exception> {
        let source = Source {
            action: "Decrypt",
            ciphertext: input.ciphertext_blob.as_ref(),
            ignores_ciphertext: input.dry_run && !input.dry_run_modifiers.is_empty(),
            context: &input.encryption_context,
            key: input.key_id.as_deref(),
            algorithm: input.encryption_algorithm.as_deref(),
            grant_tokens: &input.grant_tokens,
        };
        let opener = self.opener(call, &source)?;
        if source.ignores_ciphertext {
            return Err(errors::dry_run());
        }
        let plaintext = self.open_blob(call, &opener, &source)?;
        let mut answer = json!({"KeyId": opener.found.arn(), "EncryptionAlgorithm": opener.algorithm});
        if let Some(material) = &opener.material {
            answer["KeyMaterialId"] = material.id.as_str().into();
        }
        add_secret(&mut answer, "Plaintext", &plaintext, input.recipient.as_ref())?;
        Ok(answer)
    }

    pub(crate) fn re_encrypt(&self, call: &ApiCall<'_>, input: ReEncryptInput) -> Result<Value, Exception> {
        let source = Source {
            action: "ReEncryptFrom",
            ciphertext: input.ciphertext_blob.as_ref(),
            ignores_ciphertext: input.dry_run && !input.dry_run_modifiers.is_empty(),
            context: &input.source_encryption_context,
            key: input.source_key_id.as_deref(),
            algorithm: input.source_encryption_algorithm.as_deref(),
            grant_tokens: &input.grant_tokens,
        };
        let opener = self.opener(call, &source)?;
        let algorithm = input.destination_encryption_algorithm.as_deref().unwrap_or(SYMMETRIC);
        let context = &input.destination_encryption_context;
        let facts = facts(context, &input.grant_tokens);
        let found = self.encrypting(call, &input.destination_key_id, "ReEncryptTo", algorithm, &facts)?;
        if source.ignores_ciphertext {
            return Err(errors::dry_run());
        }
        let plaintext = self.open_blob(call, &opener, &source)?;
        check_len(&found, algorithm, plaintext.len())?;
        let (blob, material) = self.seal(call, &found, algorithm, context, &plaintext)?;
        let mut answer = json!({
            "CiphertextBlob": base64(&blob),
            "SourceKeyId": opener.found.arn(),
            "KeyId": found.arn(),
            "SourceEncryptionAlgorithm": opener.algorithm,
            "DestinationEncryptionAlgorithm": algorithm,
        });
        if let Some(material) = &opener.material {
            answer["SourceKeyMaterialId"] = material.id.as_str().into();
        }
        if let Some(material) = material {
            answer["DestinationKeyMaterialId"] = material.into();
        }
        Ok(answer)
    }

    /// Finds a key that can encrypt with an algorithm.
    pub(crate) fn encrypting(
        &self,
        call: &ApiCall<'_>,
        key: &str,
        action: &str,
        algorithm: &str,
        facts: &Facts<'_>,
    ) -> Result<Found, Exception> {
        let found = self.find(call, key, Names::KeysAndAliases, action, StateRule::Cryptographic, facts)?;
        check_use(&found, KeyUsage::EncryptDecrypt, algorithm)?;
        check_context(algorithm, facts.context)?;
        Ok(found)
    }

    /// Encrypts data. Returns the ciphertext, and the id of the key material if the key is symmetric.
    pub(crate) fn seal(
        &self,
        call: &ApiCall<'_>,
        found: &Found,
        algorithm: &str,
        context: &Context,
        data: &Blob,
    ) -> Result<(Vec<u8>, Option<String>), Exception> {
        let material = current(found)?;
        let key = self.key_name(found, material);
        let hsm = self.hsm_of(found)?;
        let failed = |error| self.failed(found, error);
        if algorithm != SYMMETRIC {
            let sealed = hsm.encrypt(&key.as_class(ObjectClass::PublicKey), &oaep(algorithm), data);
            return Ok((sealed.map_err(failed)?.to_vec(), None));
        }
        let aad = ciphertext::additional_data(&material.id, &found.core.id, context);
        let sealed = hsm.seal(&key, &aad, data).map_err(failed)?;
        let sealed = match &found.core.external_id {
            Some(_) => self.seal_by_proxy(call, found, &aad, &sealed)?,
            None => sealed,
        };
        Ok((ciphertext::write(&material.id, &sealed), Some(material.id.clone())))
    }

    /// Returns the name of key material in its cluster.
    pub(crate) fn key_name(&self, found: &Found, material: &Material) -> KeyName {
        let core = &found.core;
        let class = if core.spec.is_asymmetric() { ObjectClass::PrivateKey } else { ObjectClass::SecretKey };
        // The customer sees the keys of a custom key store, which are in one region.
        let is_customers = core.store.is_some() && core.external_id.is_none();
        let label = if is_customers { found.arn() } else { format!("key/{}", core.id) };
        KeyName { class, label, id: material.id.clone() }
    }
}

/// Returns the material that encrypts.
pub(crate) fn current(found: &Found) -> Result<&Material, Exception> {
    found.core.current().ok_or_else(|| errors::invalid_state(format!("{} is pending import.", found.arn())))
}

/// Returns what a request to encrypt or decrypt says beside the key.
pub(crate) fn facts<'a>(context: &'a Context, tokens: &'a [String]) -> Facts<'a> {
    Facts { context: Some(context), grant_tokens: tokens, ..Facts::default() }
}

/// Checks that a key has a usage and supports an algorithm.
pub(crate) fn check_use(found: &Found, usage: KeyUsage, algorithm: &str) -> Result<(), Exception> {
    let core = &found.core;
    if core.usage != usage {
        return Err(errors::invalid_key_usage(format!(
            "{} key usage is {} which is not valid for this operation: use a key with {usage}.",
            found.arn(),
            core.usage
        )));
    }
    let (_, algorithms) = core.spec.algorithms(usage);
    if algorithms.contains(&algorithm) {
        return Ok(());
    }
    Err(errors::invalid_key_usage(format!(
        "Algorithm {algorithm} is incompatible with key spec {}: use {}.",
        core.spec,
        algorithms.join(", ")
    )))
}

fn check_context(algorithm: &str, context: Option<&Context>) -> Result<(), Exception> {
    if algorithm != SYMMETRIC && context.is_some_and(|context| !context.is_empty()) {
        return Err(errors::validation("EncryptionContext is for symmetric keys only: leave it out."));
    }
    Ok(())
}

/// Checks the length of data to encrypt.
fn check_len(found: &Found, algorithm: &str, len: usize) -> Result<(), Exception> {
    let modulus = match found.core.spec {
        KeySpec::Rsa2048 => 256,
        KeySpec::Rsa3072 => 384,
        KeySpec::Rsa4096 => 512,
        _ => return Ok(()),
    };
    let hash = if algorithm.ends_with("_SHA_1") { 20 } else { 32 };
    let most = modulus - 2 * hash - 2;
    if len <= most {
        return Ok(());
    }
    Err(errors::validation(format!(
        "{algorithm} with key spec {} encrypts at most {most} bytes, and Plaintext has {len}.",
        found.core.spec
    )))
}
