//! `Sign`, `Verify`, `GenerateMac` and `VerifyMac`.

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{Exception, Region};
use strongroom_crypto::x509::{ecdsa_der, ecdsa_numbers};
use strongroom_model::{Blob, Error, ObjectClass, ReturnCode, UnusualAnswer};
use strongroom_wire::{Operation, Request};

use crate::access::Found;
use crate::call::ApiCall;
use crate::crypto::encryption::current;
use crate::keys::specs::{Family, KeyUsage, Signing, signing};
use crate::values::{Bytes, base64};
use crate::{Kms, errors};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct SignInput {
    key_id: String,
    message: Bytes,
    message_type: Option<String>,
    signing_algorithm: String,
    /// Only in requests to verify.
    #[serde(default)]
    signature: Bytes,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct MacInput {
    key_id: String,
    message: Bytes,
    mac_algorithm: String,
    /// Only in requests to verify.
    #[serde(default)]
    mac: Bytes,
}

impl Kms {
    pub(crate) fn sign(&self, call: &ApiCall<'_>, input: SignInput) -> Result<Value, Exception> {
        let (found, signing) = self.signer(call, &input)?;
        let signature = UnusualAnswer::sign(call.caller.chosen_signature, signing.mechanism.kind, || {
            self.sign_with(&found, &signing, is_digested(&input), &input.message.0)
        })?;
        let signature = match found.core.spec.family() {
            Family::Ec => ecdsa_der(&signature)
                .ok_or_else(|| errors::internal("The cluster returned a malformed signature."))?,
            _ => signature.to_vec(),
        };
        Ok(json!({
            "KeyId": found.arn(),
            "Signature": base64(&signature),
            "SigningAlgorithm": input.signing_algorithm,
        }))
    }

    pub(crate) fn verify(&self, call: &ApiCall<'_>, input: SignInput) -> Result<Value, Exception> {
        let (found, signing) = self.signer(call, &input)?;
        let wrong =
            || errors::invalid_signature("The signature doesn't match this key, message and algorithm.");
        let signature = match found.core.spec.family() {
            Family::Ec => {
                ecdsa_numbers(&input.signature.0, found.core.spec.curve_bits()).ok_or_else(wrong)?
            }
            _ => input.signature.0.clone(),
        };
        self.verify_with(&found, &signing, is_digested(&input), &input.message.0, &signature, wrong)?;
        Ok(json!({"KeyId": found.arn(), "SignatureValid": true, "SigningAlgorithm": input.signing_algorithm}))
    }

    /// Finds the key and the mechanism of a signature.
    fn signer(&self, call: &ApiCall<'_>, input: &SignInput) -> Result<(Found, Signing), Exception> {
        let (algorithm, message_type) =
            (input.signing_algorithm.as_str(), input.message_type.as_deref().unwrap_or("RAW"));
        let found = self.using(call, &input.key_id, KeyUsage::SignVerify, algorithm)?;
        let signing = signing(algorithm, message_type)
            .ok_or_else(|| errors::unsupported(format!("{algorithm} isn't supported.")))?;
        check_message(&call.caller.region, algorithm, message_type, &signing, input.message.0.len())?;
        Ok((found, signing))
    }

    pub(crate) fn generate_mac(&self, call: &ApiCall<'_>, input: MacInput) -> Result<Value, Exception> {
        let (found, signing) = self.mac_key(call, &input)?;
        let mac = self.sign_with(&found, &signing, false, &input.message.0)?;
        Ok(json!({"KeyId": found.arn(), "Mac": base64(&mac), "MacAlgorithm": input.mac_algorithm}))
    }

    pub(crate) fn verify_mac(&self, call: &ApiCall<'_>, input: MacInput) -> Result<Value, Exception> {
        let (found, signing) = self.mac_key(call, &input)?;
        let wrong = || errors::invalid_mac("The MAC doesn't match this key and message.");
        self.verify_with(&found, &signing, false, &input.message.0, &input.mac.0, wrong)?;
        Ok(json!({"KeyId": found.arn(), "MacValid": true, "MacAlgorithm": input.mac_algorithm}))
    }

    fn mac_key(&self, call: &ApiCall<'_>, input: &MacInput) -> Result<(Found, Signing), Exception> {
        let algorithm = input.mac_algorithm.as_str();
        let found = self.using(call, &input.key_id, KeyUsage::GenerateVerifyMac, algorithm)?;
        let signing = signing(algorithm, "RAW")
            .ok_or_else(|| errors::unsupported(format!("{algorithm} isn't supported.")))?;
        Ok((found, signing))
    }

    fn sign_with(
        &self,
        found: &Found,
        signing: &Signing,
        digested: bool,
        message: &Blob,
    ) -> Result<Blob, Exception> {
        let key = self.key_name(found, current(found)?);
        let signed = self.hsm_of(found)?.sign(&key, &signing.mechanism, message, digested);
        signed.map_err(|error| self.failed(found, error))
    }

    fn verify_with(
        &self,
        found: &Found,
        signing: &Signing,
        digested: bool,
        message: &Blob,
        signature: &Blob,
        wrong: impl Fn() -> Exception,
    ) -> Result<(), Exception> {
        let mut key = self.key_name(found, current(found)?);
        if found.core.spec.is_asymmetric() {
            key = key.as_class(ObjectClass::PublicKey);
        }
        let make = |key| Request::Verify {
            operation: Operation { key, mechanism: signing.mechanism.clone(), data: message.clone() },
            digested,
            signature: signature.clone(),
        };
        let failed = |error: Error| match error.code {
            ReturnCode::SIGNATURE_INVALID | ReturnCode::SIGNATURE_LEN_RANGE => wrong(),
            _ => self.failed(found, error),
        };
        self.hsm_of(found)?.with_key(&key, make).map(drop).map_err(failed)
    }
}

/// Returns whether the message takes the place of the digest that the algorithm computes. Ed25519ph hashes a
/// `DIGEST` again, but not a `PRE_HASH` (AWS KMS API Reference, "Sign",
/// `MessageType`: <https://docs.aws.amazon.com/kms/latest/APIReference/API_Sign.html>).
fn is_digested(input: &SignInput) -> bool {
    let digested = if input.signing_algorithm == "ED25519_PH_SHA_512" { "PRE_HASH" } else { "DIGEST" };
    input.message_type.as_deref() == Some(digested)
}

/// Checks whether an algorithm accepts the type and the length of a message.
fn check_message(
    region: &Region,
    algorithm: &str,
    message_type: &str,
    signing: &Signing,
    len: usize,
) -> Result<(), Exception> {
    let types: &[&str] = match algorithm {
        "ED25519_SHA_512" => &["RAW"],
        "ED25519_PH_SHA_512" if region.partition() == "aws-cn" => &["DIGEST"],
        "ED25519_PH_SHA_512" => &["RAW", "PRE_HASH", "DIGEST"],
        "ML_DSA_SHAKE_256" => &["RAW", "EXTERNAL_MU"],
        _ => &["RAW", "DIGEST"],
    };
    if !types.contains(&message_type) {
        return Err(errors::validation(format!(
            "Message type {message_type} is incompatible with algorithm {algorithm}. Use {}.",
            types.join(" or ")
        )));
    }
    let wanted = match (message_type, signing.hash) {
        ("DIGEST" | "PRE_HASH", Some(hash)) => hash.len(),
        ("EXTERNAL_MU", _) => 64,
        _ => return Ok(()),
    };
    if len == wanted {
        return Ok(());
    }
    Err(errors::validation(format!(
        "Digest is invalid length for algorithm {algorithm}. It must have {wanted} bytes, and has {len}."
    )))
}
