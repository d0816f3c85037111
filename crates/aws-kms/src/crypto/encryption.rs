//! `Encrypt`, `Decrypt` and `ReEncrypt`.

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::hsm::KeyName;
use strongroom_aws::{Exception, shown};
use strongroom_model::{Blob, ObjectClass};

use super::ciphertext;
use super::decryption::Source;
use crate::access::identifiers::Names;
use crate::access::{Context, Facts, Found};
use crate::call::ApiCall;
use crate::crypto::ciphertext::{Content, Format};
use crate::crypto::recipient::{Recipient, add_secret};
use crate::keys::import::name_at;
use crate::keys::key_state::StateRule;
use crate::keys::specs::{KeySpec, KeyUsage, oaep};
use crate::records::Material;
use crate::values::{Bytes, base64};
use crate::{Kms, errors};

/// The algorithm of symmetric keys.
pub(crate) const SYMMETRIC: &str = "SYMMETRIC_DEFAULT";
/// The most bytes in the keys and values of an encryption context. AWS's limit was measured with one pair.
const MAX_CONTEXT: usize = 8150;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct EncryptInput {
    key_id: String,
    plaintext: Bytes,
    #[serde(default)]
    encryption_context: Context,
    encryption_algorithm: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DecryptInput {
    ciphertext_blob: Option<Bytes>,
    #[serde(default)]
    encryption_context: Context,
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
    dry_run: bool,
    #[serde(default)]
    dry_run_modifiers: Vec<String>,
}

impl Kms {
    pub(crate) fn encrypt(&self, call: &ApiCall<'_>, input: EncryptInput) -> Result<Value, Exception> {
        let algorithm = input.encryption_algorithm.as_deref().unwrap_or(SYMMETRIC);
        let facts = facts(&input.encryption_context);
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
        };
        let opener = self.opener(call, &source)?;
        let algorithm = input.destination_encryption_algorithm.as_deref().unwrap_or(SYMMETRIC);
        let context = &input.destination_encryption_context;
        let facts = facts(context);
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

    /// Finds a key with a usage and an algorithm, for a call without an encryption context.
    pub(crate) fn using(
        &self,
        call: &ApiCall<'_>,
        key: &str,
        usage: KeyUsage,
        algorithm: &str,
    ) -> Result<Found, Exception> {
        let rule = StateRule::Cryptographic;
        let found = self.find(call, key, Names::KeysAndAliases, call.operation, rule, &Facts::default())?;
        check_use(call, &found, usage, algorithm)?;
        Ok(found)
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
        check_use(call, &found, KeyUsage::EncryptDecrypt, algorithm)?;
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

        let content = Content::of(call);
        let format = Format::Cms(content);
        let aad = format.additional_data(&material.id, &found.core.id, context);
        let sealed = hsm.seal(&key, &aad, data).map_err(failed)?;
        let sealed = match &found.core.external_id {
            Some(_) => self.seal_by_proxy(call, found, &aad, &sealed)?,
            None => sealed,
        };
        Ok((ciphertext::write(content, &material.id, &sealed), Some(material.id.clone())))
    }

    /// Returns the name of key material in its cluster.
    pub(crate) fn key_name(&self, found: &Found, material: &Material) -> KeyName {
        name_at(found.place(), &found.core, material)
    }
}

/// Returns the material that encrypts.
pub(crate) fn current(found: &Found) -> Result<&Material, Exception> {
    found.core.current().ok_or_else(|| errors::invalid_state(format!("{} is pending import.", found.arn())))
}

/// Returns what a request to encrypt or decrypt says beside the key.
pub(crate) fn facts(context: &Context) -> Facts<'_> {
    Facts { context: Some(context), ..Facts::default() }
}

/// Checks that a key has a usage and supports an algorithm.
pub(super) fn check_use(
    call: &ApiCall<'_>,
    found: &Found,
    usage: KeyUsage,
    algorithm: &str,
) -> Result<(), Exception> {
    let core = &found.core;
    if core.usage != usage {
        return Err(errors::invalid_key_usage(format!(
            "{} key usage is {} which is not valid for {}. Use a key with {usage}.",
            found.arn(),
            core.usage,
            call.operation
        )));
    }
    let (_, algorithms) = core.spec.algorithms(usage);
    if algorithms.contains(&algorithm) {
        return Ok(());
    }
    Err(errors::invalid_key_usage(format!(
        "Algorithm {algorithm} is incompatible with key spec {}. Use {}.",
        core.spec,
        algorithms.join(", ")
    )))
}

pub(super) fn check_context(algorithm: &str, context: Option<&Context>) -> Result<(), Exception> {
    let Some(context) = context else { return Ok(()) };
    if algorithm != SYMMETRIC && !context.is_empty() {
        return Err(errors::validation(
            "EncryptionContext is not supported when encrypting/decrypting with asymmetric CMKs. Leave it \
             out.",
        ));
    }

    if let Some((key, _)) = context.iter().find(|(_, value)| value.is_empty()) {
        return Err(errors::validation(format!(
            "Invalid EncryptionContext: the value of {} is empty. Leave the pair out.",
            shown(key)
        )));
    }

    let len: usize = context.iter().map(|(key, value)| key.len() + value.len()).sum();
    if len > MAX_CONTEXT {
        return Err(errors::validation(format!(
            "Invalid EncryptionContext: its keys and values have {len} bytes, and at most {MAX_CONTEXT} are \
             allowed."
        )));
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
        "Algorithm {algorithm} and key spec {} cannot encrypt data larger than {most} bytes. Plaintext has \
         {len}.",
        found.core.spec
    )))
}
