//! `DeriveSharedSecret`, `Encapsulate`, `Decapsulate` and `GetPublicKey`.

use rsa::pkcs8::der::{Decode, Encode};
use rsa::pkcs8::spki::SubjectPublicKeyInfoRef;
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::Exception;
use strongroom_model::{
    AttributeType as A, Attributes, Blob, KeyType, Mechanism, MechanismType, ObjectClass, Params,
    Result as HsmResult,
};
use strongroom_wire::Request;

use crate::access::identifiers::Names;
use crate::access::{Facts, Found};
use crate::call::ApiCall;
use crate::crypto::encryption::current;
use crate::crypto::recipient::{Recipient, add_secret};
use crate::keys::key_state::StateRule;
use crate::keys::lifecycle::OneKey;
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

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct EncapsulationInput {
    key_id: String,
    encapsulation_algorithm: String,
    /// Only in requests to decapsulate.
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
        let found = self.using(call, &input.key_id, KeyUsage::KeyAgreement, algorithm)?;
        let public = point(&input.public_key.0, found.core.spec)?;
        let key = self.key_name(&found, current(&found)?);
        let params = Params::Ecdh { kdf: None, shared: Blob::new(), public };
        let mechanism = Mechanism { kind: MechanismType::ECDH1_DERIVE, params };
        let make = |base| Request::Derive { mechanism: mechanism.clone(), base, template: secret() };
        let hsm = self.hsm_of(&found)?;
        let derived =
            hsm.with_key(&key, make).and_then(|response| hsm.take(&response.into_object()?, A::VALUE));
        let derived = derived.map_err(|error| match error.code {
            strongroom_model::ReturnCode::MECHANISM_PARAM_INVALID => {
                errors::validation("PublicKey isn't a point of the key's curve.")
            }
            _ => self.failed(&found, error),
        })?;
        let mut answer =
            json!({"KeyId": found.arn(), "KeyAgreementAlgorithm": algorithm, "KeyOrigin": found.core.origin});
        add_secret(&mut answer, "SharedSecret", &derived, input.recipient.as_ref())?;
        Ok(answer)
    }

    pub(crate) fn encapsulate(
        &self,
        call: &ApiCall<'_>,
        input: EncapsulationInput,
    ) -> Result<Value, Exception> {
        let found = self.encapsulating(call, &input)?;
        let key = self.key_name(&found, current(&found)?).as_class(ObjectClass::PublicKey);
        let mechanism = Mechanism::plain(MechanismType::ML_KEM);
        let make = |public| Request::Encapsulate { mechanism: mechanism.clone(), public, template: secret() };
        let hsm = self.hsm_of(&found)?;
        let answer: HsmResult<_> = hsm.with_key(&key, make).and_then(|response| {
            let (object, ciphertext) = response.into_encapsulated()?;
            Ok((hsm.take(&object, A::VALUE)?, ciphertext))
        });
        let (shared, ciphertext) = answer.map_err(|error| self.failed(&found, error))?;
        Ok(json!({
            "KeyId": found.arn(),
            "SharedSecret": base64(&shared),
            "SharedSecretCiphertextBlob": base64(&ciphertext),
            "EncapsulationAlgorithm": input.encapsulation_algorithm,
        }))
    }

    pub(crate) fn decapsulate(
        &self,
        call: &ApiCall<'_>,
        input: EncapsulationInput,
    ) -> Result<Value, Exception> {
        let found = self.encapsulating(call, &input)?;
        let ciphertext = &input.shared_secret_ciphertext_blob.0;
        let wanted = match found.core.spec {
            KeySpec::MlKem512 => 768,
            KeySpec::MlKem768 => 1088,
            _ => 1568,
        };
        if ciphertext.len() != wanted {
            return Err(errors::invalid_ciphertext(format!(
                "A ciphertext for key spec {} has {wanted} bytes, and this one has {}.",
                found.core.spec,
                ciphertext.len()
            )));
        }
        let key = self.key_name(&found, current(&found)?);
        let mechanism = Mechanism::plain(MechanismType::ML_KEM);
        let make = |private| Request::Decapsulate {
            mechanism: mechanism.clone(),
            private,
            ciphertext: ciphertext.clone(),
            template: secret(),
        };
        let hsm = self.hsm_of(&found)?;
        let shared =
            hsm.with_key(&key, make).and_then(|response| hsm.take(&response.into_object()?, A::VALUE));
        Ok(json!({
            "KeyId": found.arn(),
            "SharedSecret": base64(&shared.map_err(|error| self.failed(&found, error))?),
            "EncapsulationAlgorithm": input.encapsulation_algorithm,
        }))
    }

    fn encapsulating(&self, call: &ApiCall<'_>, input: &EncapsulationInput) -> Result<Found, Exception> {
        let usage = KeyUsage::EncapsulateDecapsulate;
        self.using(call, &input.key_id, usage, &input.encapsulation_algorithm)
    }

    pub(crate) fn get_public_key(&self, call: &ApiCall<'_>, input: OneKey) -> Result<Value, Exception> {
        let facts = Facts::default();
        let rule = StateRule::PublicKey;
        let found = self.find(call, &input.key_id, Names::KeysAndAliases, call.operation, rule, &facts)?;
        let core = &found.core;
        if !core.spec.is_asymmetric() {
            return Err(errors::unsupported(format!(
                "{} has the key spec {}, and such keys have no public key.",
                found.arn(),
                core.spec
            )));
        }
        let (name, algorithms) = core.spec.algorithms(core.usage);
        Ok(json!({
            "KeyId": found.arn(),
            "PublicKey": base64(&self.public_key(&found)?),
            "CustomerMasterKeySpec": core.spec,
            "KeySpec": core.spec,
            "KeyUsage": core.usage,
            name: algorithms,
        }))
    }

    /// Returns the public key, as SubjectPublicKeyInfo in DER.
    pub(crate) fn public_key(&self, found: &Found) -> Result<Blob, Exception> {
        let (hsm, key) = (self.hsm_of(found)?, self.key_name(found, current(found)?));
        hsm.public_key(&key).map_err(|error| self.failed(found, error))
    }
}

/// Returns the template of a shared secret, which leaves the cluster and is deleted there.
fn secret() -> Attributes {
    Attributes::new()
        .with(A::CLASS, ObjectClass::SecretKey.to_ck())
        .with(A::KEY_TYPE, KeyType::GenericSecret.to_ck())
        .with(A::TOKEN, false)
        .with(A::SENSITIVE, false)
        .with(A::EXTRACTABLE, true)
}

/// Returns the point in a public key of a key's curve.
fn point(public_key: &[u8], spec: KeySpec) -> Result<Blob, Exception> {
    let unreadable =
        || errors::validation("PublicKey must be a SubjectPublicKeyInfo in DER, as GetPublicKey returns it.");
    let info = SubjectPublicKeyInfoRef::from_der(public_key).map_err(|_| unreadable())?;
    let curve = info.algorithm.parameters.and_then(|curve| curve.to_der().ok());
    if curve.as_deref() != Some(spec.curve()) {
        return Err(errors::validation(format!("PublicKey must be a key on the same curve, {spec}.")));
    }
    info.subject_public_key.as_bytes().map(Blob::from).ok_or_else(unreadable)
}
