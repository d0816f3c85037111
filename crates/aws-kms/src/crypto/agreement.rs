//! The operations that establish a shared secret: `DeriveSharedSecret` with ECDH, and `Encapsulate` and
//! `Decapsulate` with ML-KEM.

use rsa::pkcs8::der::{Decode, Encode};
use rsa::pkcs8::spki::SubjectPublicKeyInfoRef;
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::Exception;
use strongroom_aws::hsm::{Hsm, KeyName};
use strongroom_model::{
    AttributeType as A, Attributes, Blob, KeyType, Mechanism, MechanismType, ObjectClass, Params,
    Result as HsmResult, ReturnCode,
};
use strongroom_wire::Request;

use super::recipient::{Recipient, add_secret};
use crate::call::ApiCall;
use crate::clusters::hsm_exception;
use crate::keys::specs::{KeySpec, KeyUsage};
use crate::values::{Bytes, base64};
use crate::{Kms, errors};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DeriveInput {
    key_id: String,
    key_agreement_algorithm: String,
    public_key: Bytes,
    recipient: Option<Recipient>,
}

/// The input of `Encapsulate` and `Decapsulate`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct EncapsulationInput {
    key_id: String,
    encapsulation_algorithm: String,
    /// The ciphertext for `Decapsulate`. It's empty for `Encapsulate`.
    #[serde(default)]
    shared_secret_ciphertext_blob: Bytes,
}

impl Kms {
    pub(crate) fn derive_shared_secret(
        &self,
        call: &ApiCall<'_>,
        input: DeriveInput,
    ) -> Result<Value, Exception> {
        let algorithm = &input.key_agreement_algorithm;
        let key = self.find_for_usage(call, &input.key_id, KeyUsage::KeyAgreement, algorithm)?;
        let peer_point = parse_ec_point(&input.public_key.0, key.properties.spec)?;

        let key_name = key.current_material_name()?;
        let hsm = self.hsm_for(&key.properties)?;
        let secret = ecdh(&hsm, &key_name, peer_point).map_err(|error| match error.code {
            ReturnCode::MECHANISM_PARAM_INVALID => {
                errors::validation("PublicKey isn't a point of the key's curve.")
            }
            _ => hsm_exception(&key, error),
        })?;

        let mut response = json!({
            "KeyId": key.arn(),
            "KeyAgreementAlgorithm": algorithm,
            "KeyOrigin": key.properties.origin,
        });
        add_secret(&mut response, "SharedSecret", &secret, input.recipient.as_ref())?;
        Ok(response)
    }

    pub(crate) fn encapsulate(
        &self,
        call: &ApiCall<'_>,
        input: EncapsulationInput,
    ) -> Result<Value, Exception> {
        let algorithm = &input.encapsulation_algorithm;
        let key = self.find_for_usage(call, &input.key_id, KeyUsage::EncapsulateDecapsulate, algorithm)?;

        let key_name = key.current_material_name()?.as_class(ObjectClass::PublicKey);
        let hsm = self.hsm_for(&key.properties)?;
        let (secret, ciphertext) =
            ml_kem_encapsulate(&hsm, &key_name).map_err(|error| hsm_exception(&key, error))?;

        Ok(json!({
            "KeyId": key.arn(),
            "SharedSecret": base64(&secret),
            "SharedSecretCiphertextBlob": base64(&ciphertext),
            "EncapsulationAlgorithm": algorithm,
        }))
    }

    pub(crate) fn decapsulate(
        &self,
        call: &ApiCall<'_>,
        input: EncapsulationInput,
    ) -> Result<Value, Exception> {
        let algorithm = &input.encapsulation_algorithm;
        let key = self.find_for_usage(call, &input.key_id, KeyUsage::EncapsulateDecapsulate, algorithm)?;
        let ciphertext = &input.shared_secret_ciphertext_blob.0;
        check_ml_kem_ciphertext_len(key.properties.spec, ciphertext.len())?;

        let key_name = key.current_material_name()?;
        let hsm = self.hsm_for(&key.properties)?;
        let secret =
            ml_kem_decapsulate(&hsm, &key_name, ciphertext).map_err(|error| hsm_exception(&key, error))?;

        Ok(json!({"KeyId": key.arn(), "SharedSecret": base64(&secret), "EncapsulationAlgorithm": algorithm}))
    }
}

/// Returns the raw ECDH secret of a private key in the cluster and the peer's public point.
fn ecdh(hsm: &Hsm, private_key: &KeyName, peer_point: Blob) -> HsmResult<Blob> {
    let params = Params::Ecdh { kdf: None, shared: Blob::new(), public: peer_point };
    let mechanism = Mechanism { kind: MechanismType::ECDH1_DERIVE, params };

    let response = hsm.with_key(private_key, |base| Request::Derive {
        mechanism: mechanism.clone(),
        base,
        template: shared_secret_template(),
    })?;
    hsm.take(&response.into_object()?, A::VALUE)
}

/// Returns a new shared secret, and the ciphertext that encapsulates it.
fn ml_kem_encapsulate(hsm: &Hsm, public_key: &KeyName) -> HsmResult<(Blob, Blob)> {
    let response = hsm.with_key(public_key, |public| Request::Encapsulate {
        mechanism: Mechanism::plain(MechanismType::ML_KEM),
        public,
        template: shared_secret_template(),
    })?;

    let (secret, ciphertext) = response.into_encapsulated()?;
    Ok((hsm.take(&secret, A::VALUE)?, ciphertext))
}

fn ml_kem_decapsulate(hsm: &Hsm, private_key: &KeyName, ciphertext: &Blob) -> HsmResult<Blob> {
    let response = hsm.with_key(private_key, |private| Request::Decapsulate {
        mechanism: Mechanism::plain(MechanismType::ML_KEM),
        private,
        ciphertext: ciphertext.clone(),
        template: shared_secret_template(),
    })?;
    hsm.take(&response.into_object()?, A::VALUE)
}

/// Returns the template for a shared secret: an extractable session key, which KMS reads and then deletes.
fn shared_secret_template() -> Attributes {
    Attributes::new()
        .with(A::CLASS, ObjectClass::SecretKey.to_ck())
        .with(A::KEY_TYPE, KeyType::GenericSecret.to_ck())
        .with(A::TOKEN, false)
        .with(A::SENSITIVE, false)
        .with(A::EXTRACTABLE, true)
}

/// Checks that a ciphertext has the length that FIPS 203 (table 3) defines for the parameter set. `spec` must
/// be an ML-KEM spec.
fn check_ml_kem_ciphertext_len(spec: KeySpec, len: usize) -> Result<(), Exception> {
    let expected_len = match spec {
        KeySpec::MlKem512 => 768,
        KeySpec::MlKem768 => 1088,
        _ => 1568,
    };
    if len == expected_len {
        return Ok(());
    }

    Err(errors::invalid_ciphertext(format!(
        "A ciphertext for key spec {spec} has {expected_len} bytes, and this one has {len}."
    )))
}

/// Extracts the point from the peer's SubjectPublicKeyInfo, which must name the curve of `spec`.
fn parse_ec_point(public_key_info: &[u8], spec: KeySpec) -> Result<Blob, Exception> {
    let info = SubjectPublicKeyInfoRef::from_der(public_key_info).map_err(|_| malformed_public_key())?;

    let curve = info.algorithm.parameters.and_then(|curve| curve.to_der().ok());
    if curve.as_deref() != Some(spec.curve()) {
        return Err(errors::validation(format!("PublicKey must be a key on the same curve, {spec}.")));
    }
    info.subject_public_key.as_bytes().map(Blob::from).ok_or_else(malformed_public_key)
}

fn malformed_public_key() -> Exception {
    errors::validation("PublicKey must be a SubjectPublicKeyInfo in DER, as GetPublicKey returns it.")
}
