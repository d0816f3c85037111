//! `Sign` and `Verify` with asymmetric keys, and `GenerateMac` and `VerifyMac` with HMAC keys.

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{Exception, Region};
use strongroom_crypto::x509::{ecdsa_der_to_raw, ecdsa_raw_to_der};
use strongroom_model::{
    Blob, Hash, Mechanism, MechanismType, ObjectClass, Params, ReturnCode, UnusualAnswer,
};
use strongroom_wire::{Operation, Request};

use crate::access::ResolvedKey;
use crate::call::ApiCall;
use crate::clusters::hsm_exception;
use crate::keys::specs::{Family, KeyUsage};
use crate::values::{Bytes, base64};
use crate::{Kms, errors};

/// The length of ML-DSA's message representative μ, in bytes.
const EXTERNAL_MU_LEN: usize = 64;

/// The input of `Sign` and `Verify`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct SignInput {
    key_id: String,
    message: Bytes,
    message_type: Option<String>,
    signing_algorithm: String,
    /// The signature for `Verify`. It's empty for `Sign`.
    #[serde(default)]
    signature: Bytes,
}

/// The input of `GenerateMac` and `VerifyMac`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct MacInput {
    key_id: String,
    message: Bytes,
    mac_algorithm: String,
    /// The MAC for `VerifyMac`. It's empty for `GenerateMac`.
    #[serde(default)]
    mac: Bytes,
}

/// A key, and the mechanism with which the cluster signs or verifies the message of a request.
struct Signer {
    key: ResolvedKey,
    mechanism: Mechanism,
    /// Whether the message is already the digest that the mechanism would compute.
    is_digested: bool,
}

impl Kms {
    pub(crate) fn sign(&self, call: &ApiCall<'_>, input: SignInput) -> Result<Value, Exception> {
        let signer = self.find_signer(call, &input)?;

        // A test can request a valid signature of a rare form, such as one with a leading zero. In that case
        // the message is signed repeatedly until such a signature comes up.
        let signature = UnusualAnswer::sign(call.caller.chosen_signature, signer.mechanism.kind, || {
            self.sign_message(&signer, &input.message.0)
        })?;

        // The cluster returns an ECDSA signature as `r` followed by `s`, but the API requires DER.
        let signature = match signer.key.properties.spec.family() {
            Family::Ec => ecdsa_raw_to_der(&signature)
                .ok_or_else(|| errors::internal("The cluster returned a malformed signature."))?,
            _ => signature.to_vec(),
        };
        Ok(json!({
            "KeyId": signer.key.arn(),
            "Signature": base64(&signature),
            "SigningAlgorithm": input.signing_algorithm,
        }))
    }

    pub(crate) fn verify(&self, call: &ApiCall<'_>, input: SignInput) -> Result<Value, Exception> {
        let signer = self.find_signer(call, &input)?;

        let spec = signer.key.properties.spec;
        let signature = match spec.family() {
            Family::Ec => {
                ecdsa_der_to_raw(&input.signature.0, spec.curve_bits()).ok_or_else(wrong_signature)?
            }
            _ => input.signature.0.clone(),
        };
        if !self.is_valid_signature(&signer, &input.message.0, &signature)? {
            return Err(wrong_signature());
        }

        Ok(json!({
            "KeyId": signer.key.arn(),
            "SignatureValid": true,
            "SigningAlgorithm": input.signing_algorithm,
        }))
    }

    pub(crate) fn generate_mac(&self, call: &ApiCall<'_>, input: MacInput) -> Result<Value, Exception> {
        let signer = self.find_mac_signer(call, &input)?;
        let mac = self.sign_message(&signer, &input.message.0)?;
        Ok(json!({"KeyId": signer.key.arn(), "Mac": base64(&mac), "MacAlgorithm": input.mac_algorithm}))
    }

    pub(crate) fn verify_mac(&self, call: &ApiCall<'_>, input: MacInput) -> Result<Value, Exception> {
        let signer = self.find_mac_signer(call, &input)?;
        if !self.is_valid_signature(&signer, &input.message.0, &input.mac.0)? {
            return Err(errors::invalid_mac("The MAC doesn't match this key and message."));
        }
        Ok(json!({"KeyId": signer.key.arn(), "MacValid": true, "MacAlgorithm": input.mac_algorithm}))
    }

    /// Finds the key for `Sign` or `Verify`, and validates the request's algorithm and message.
    fn find_signer(&self, call: &ApiCall<'_>, input: &SignInput) -> Result<Signer, Exception> {
        let algorithm = input.signing_algorithm.as_str();
        let message_type = input.message_type.as_deref().unwrap_or("RAW");
        let key = self.find_for_usage(call, &input.key_id, KeyUsage::SignVerify, algorithm)?;

        let mechanism = mechanism_for(algorithm, message_type)?;
        check_message_type(&call.caller.region, algorithm, message_type)?;
        check_digest_len(algorithm, message_type, input.message.0.len())?;

        Ok(Signer { key, mechanism, is_digested: is_digested(algorithm, message_type) })
    }

    fn find_mac_signer(&self, call: &ApiCall<'_>, input: &MacInput) -> Result<Signer, Exception> {
        let algorithm = input.mac_algorithm.as_str();
        let key = self.find_for_usage(call, &input.key_id, KeyUsage::GenerateVerifyMac, algorithm)?;
        Ok(Signer { key, mechanism: mechanism_for(algorithm, "RAW")?, is_digested: false })
    }

    fn sign_message(&self, signer: &Signer, message: &Blob) -> Result<Blob, Exception> {
        let key_name = signer.key.current_material_name()?;
        let hsm = self.hsm_for(&signer.key.properties)?;
        hsm.sign(&key_name, &signer.mechanism, message, signer.is_digested)
            .map_err(|error| hsm_exception(&signer.key, error))
    }

    /// Verifies a signature or a MAC in the cluster.
    fn is_valid_signature(
        &self,
        signer: &Signer,
        message: &Blob,
        signature: &Blob,
    ) -> Result<bool, Exception> {
        let mut key_name = signer.key.current_material_name()?;
        if signer.key.properties.spec.is_asymmetric() {
            key_name = key_name.as_class(ObjectClass::PublicKey);
        }

        let result = self.hsm_for(&signer.key.properties)?.with_key(&key_name, |key| Request::Verify {
            operation: Operation { key, mechanism: signer.mechanism.clone(), data: message.clone() },
            digested: signer.is_digested,
            signature: signature.clone(),
        });

        let Err(error) = result else { return Ok(true) };
        match error.code {
            ReturnCode::SIGNATURE_INVALID | ReturnCode::SIGNATURE_LEN_RANGE => Ok(false),
            _ => Err(hsm_exception(&signer.key, error)),
        }
    }
}

/// Returns the PKCS#11 mechanism for a signing algorithm or a MAC algorithm of the API.
fn mechanism_for(algorithm: &str, message_type: &str) -> Result<Mechanism, Exception> {
    use MechanismType as M;

    Ok(match algorithm {
        "RSASSA_PKCS1_V1_5_SHA_256" => Mechanism::plain(M::SHA256_RSA_PKCS),
        "RSASSA_PKCS1_V1_5_SHA_384" => Mechanism::plain(M::SHA384_RSA_PKCS),
        "RSASSA_PKCS1_V1_5_SHA_512" => Mechanism::plain(M::SHA512_RSA_PKCS),
        "RSASSA_PSS_SHA_256" => pss_mechanism(M::SHA256_RSA_PKCS_PSS, Hash::Sha256),
        "RSASSA_PSS_SHA_384" => pss_mechanism(M::SHA384_RSA_PKCS_PSS, Hash::Sha384),
        "RSASSA_PSS_SHA_512" => pss_mechanism(M::SHA512_RSA_PKCS_PSS, Hash::Sha512),
        "ECDSA_SHA_256" => Mechanism::plain(M::ECDSA_SHA256),
        "ECDSA_SHA_384" => Mechanism::plain(M::ECDSA_SHA384),
        "ECDSA_SHA_512" => Mechanism::plain(M::ECDSA_SHA512),
        "ED25519_SHA_512" => Mechanism::plain(M::EDDSA),
        "ED25519_PH_SHA_512" => {
            Mechanism { kind: M::EDDSA, params: Params::Eddsa { prehash: true, context: Vec::new().into() } }
        }
        "ML_DSA_SHAKE_256" if message_type == "EXTERNAL_MU" => {
            Mechanism::plain(M::STRONGROOM_ML_DSA_EXTERNAL_MU)
        }
        "ML_DSA_SHAKE_256" => Mechanism::plain(M::ML_DSA),
        "HMAC_SHA_224" => Mechanism::plain(M::SHA224_HMAC),
        "HMAC_SHA_256" => Mechanism::plain(M::SHA256_HMAC),
        "HMAC_SHA_384" => Mechanism::plain(M::SHA384_HMAC),
        "HMAC_SHA_512" => Mechanism::plain(M::SHA512_HMAC),
        _ => return Err(errors::unsupported(format!("{algorithm} isn't supported."))),
    })
}

/// Returns an RSASSA-PSS mechanism whose salt is as long as the digest.
fn pss_mechanism(kind: MechanismType, hash: Hash) -> Mechanism {
    let salt = u32::try_from(hash.len()).unwrap_or_default();
    Mechanism { kind, params: Params::Pss { hash, mgf: hash, salt } }
}

/// Returns whether the message replaces the digest that the algorithm would compute.
///
/// Ed25519ph is a special case: it hashes a `DIGEST` again, and skips hashing only for a `PRE_HASH` (AWS KMS
/// API Reference, "Sign", `MessageType`:
/// <https://docs.aws.amazon.com/kms/latest/APIReference/API_Sign.html>).
fn is_digested(algorithm: &str, message_type: &str) -> bool {
    match algorithm {
        "ED25519_PH_SHA_512" => message_type == "PRE_HASH",
        _ => message_type == "DIGEST",
    }
}

/// Checks that `algorithm` accepts `message_type`. The China regions (`aws-cn`) accept fewer types for
/// Ed25519ph.
fn check_message_type(region: &Region, algorithm: &str, message_type: &str) -> Result<(), Exception> {
    let allowed: &[&str] = match algorithm {
        "ED25519_SHA_512" => &["RAW"],
        "ED25519_PH_SHA_512" if region.partition() == "aws-cn" => &["DIGEST"],
        "ED25519_PH_SHA_512" => &["RAW", "PRE_HASH", "DIGEST"],
        "ML_DSA_SHAKE_256" => &["RAW", "EXTERNAL_MU"],
        _ => &["RAW", "DIGEST"],
    };
    if allowed.contains(&message_type) {
        return Ok(());
    }

    Err(errors::validation(format!(
        "Message type {message_type} is incompatible with algorithm {algorithm}. Use {}.",
        allowed.join(" or ")
    )))
}

/// Checks the length of a message that the caller has already hashed. The message type must have passed
/// [`check_message_type`].
fn check_digest_len(algorithm: &str, message_type: &str, len: usize) -> Result<(), Exception> {
    let expected_len = match message_type {
        "RAW" => return Ok(()),
        "EXTERNAL_MU" => EXTERNAL_MU_LEN,
        _ if algorithm.ends_with("_SHA_512") => Hash::Sha512.len(),
        _ if algorithm.ends_with("_SHA_384") => Hash::Sha384.len(),
        _ => Hash::Sha256.len(),
    };
    if len == expected_len {
        return Ok(());
    }

    Err(errors::validation(format!(
        "Digest is invalid length for algorithm {algorithm}. It must have {expected_len} bytes, and has \
         {len}."
    )))
}

fn wrong_signature() -> Exception {
    errors::invalid_signature("The signature doesn't match this key, message and algorithm.")
}
