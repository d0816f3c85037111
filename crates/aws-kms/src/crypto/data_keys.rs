//! The operations that generate secrets for use outside KMS: data keys, data key pairs and random bytes.

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::Exception;
use strongroom_aws::hsm::Hsm;
use strongroom_client::Route;
use strongroom_crypto::seed_to_pkcs8;
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Handle, KeyType, Mechanism, MechanismType, ObjectClass,
    Result as HsmResult,
};
use strongroom_wire::{Operation, Request};

use super::recipient::{Recipient, add_secret};
use crate::access::EncryptionContext;
use crate::call::ApiCall;
use crate::clusters::{hsm_exception, own_cluster_exception};
use crate::keys::specs::{Family, KeySpec, SYMMETRIC};
use crate::values::base64;
use crate::{Kms, errors};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DataKeyInput {
    key_id: String,
    #[serde(default)]
    encryption_context: EncryptionContext,
    number_of_bytes: Option<u32>,
    key_spec: Option<String>,
    recipient: Option<Recipient>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DataKeyPairInput {
    key_id: String,
    #[serde(default)]
    encryption_context: EncryptionContext,
    key_pair_spec: String,
    recipient: Option<Recipient>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct RandomInput {
    number_of_bytes: Option<u32>,
    custom_key_store_id: Option<String>,
    recipient: Option<Recipient>,
}

/// A key pair that has been exported from the cluster.
struct ExportedKeyPair {
    /// SubjectPublicKeyInfo in DER.
    public: Blob,
    /// PKCS#8 in DER. For ML-KEM it contains only the seed, as on AWS.
    private: Blob,
}

impl Kms {
    pub(crate) fn generate_data_key(
        &self,
        call: &ApiCall<'_>,
        input: DataKeyInput,
    ) -> Result<Value, Exception> {
        let (mut response, data_key) = self.new_data_key(call, &input)?;
        add_secret(&mut response, "Plaintext", &data_key, input.recipient.as_ref())?;
        Ok(response)
    }

    pub(crate) fn generate_data_key_without_plaintext(
        &self,
        call: &ApiCall<'_>,
        input: DataKeyInput,
    ) -> Result<Value, Exception> {
        self.new_data_key(call, &input).map(|(response, _)| response)
    }

    /// Generates and encrypts a data key. Returns the response without the plaintext, and the plaintext.
    fn new_data_key(&self, call: &ApiCall<'_>, input: &DataKeyInput) -> Result<(Value, Blob), Exception> {
        let len = match (input.number_of_bytes, input.key_spec.as_deref()) {
            (Some(len), None) => len,
            (None, Some("AES_128")) => 16,
            // The only other `KeySpec` that the API's model accepts is `AES_256`.
            (None, Some(_)) => 32,
            _ => return Err(errors::validation("Please specify either number of bytes or key spec.")),
        };
        let context = &input.encryption_context;
        let key = self.find_encryption_key(call, &input.key_id, call.operation, SYMMETRIC, context)?;

        let data_key =
            self.hsm_for(&key.properties)?.random(len).map_err(|error| hsm_exception(&key, error))?;
        let encrypted = self.encrypt_with_key(call, &key, SYMMETRIC, context, &data_key)?;

        let response = json!({
            "CiphertextBlob": base64(&encrypted.ciphertext),
            "KeyId": key.arn(),
            "KeyMaterialId": encrypted.material_id,
        });
        Ok((response, data_key))
    }

    pub(crate) fn generate_data_key_pair(
        &self,
        call: &ApiCall<'_>,
        input: DataKeyPairInput,
    ) -> Result<Value, Exception> {
        let (mut response, private_key) = self.new_data_key_pair(call, &input)?;
        add_secret(&mut response, "PrivateKeyPlaintext", &private_key, input.recipient.as_ref())?;
        Ok(response)
    }

    pub(crate) fn generate_data_key_pair_without_plaintext(
        &self,
        call: &ApiCall<'_>,
        input: DataKeyPairInput,
    ) -> Result<Value, Exception> {
        self.new_data_key_pair(call, &input).map(|(response, _)| response)
    }

    /// Generates a data key pair, and encrypts its private key. Returns the response, which has only the
    /// encrypted private key, and separately the plaintext private key.
    fn new_data_key_pair(
        &self,
        call: &ApiCall<'_>,
        input: &DataKeyPairInput,
    ) -> Result<(Value, Blob), Exception> {
        // The API's model has already rejected unknown specs, so parsing can fail only for SM2.
        let spec: KeySpec = input.key_pair_spec.parse().map_err(|_| {
            errors::unsupported("KeyPairSpec SM2 isn't supported: use one such as ECC_NIST_P256.")
        })?;

        let context = &input.encryption_context;
        let key = self.find_encryption_key(call, &input.key_id, call.operation, SYMMETRIC, context)?;
        if key.properties.store.is_some() {
            return Err(errors::unsupported(format!(
                "{} is in a custom key store, whose keys can't encrypt data key pairs: use a key with origin \
                 AWS_KMS.",
                key.arn()
            )));
        }

        let hsm = self.own_hsm()?;
        let pair = generate_exported_pair(&hsm, spec).map_err(own_cluster_exception)?;
        let encrypted = self.encrypt_with_key(call, &key, SYMMETRIC, context, &pair.private)?;

        let response = json!({
            "PrivateKeyCiphertextBlob": base64(&encrypted.ciphertext),
            "PublicKey": base64(&pair.public),
            "KeyId": key.arn(),
            "KeyPairSpec": spec,
            "KeyMaterialId": encrypted.material_id,
        });
        Ok((response, pair.private))
    }

    pub(crate) fn generate_random(&self, call: &ApiCall<'_>, input: RandomInput) -> Result<Value, Exception> {
        let len = input.number_of_bytes.ok_or_else(|| errors::validation("NumberOfBytes is required."))?;
        let random = match &input.custom_key_store_id {
            Some(store_id) => self.random_from_store(call, store_id, len)?,
            None => self.own_hsm()?.random(len).map_err(own_cluster_exception)?,
        };

        let mut response = json!({});
        add_secret(&mut response, "Plaintext", &random, input.recipient.as_ref())?;
        Ok(response)
    }

    /// Returns random bytes from the cluster of a CloudHSM key store.
    fn random_from_store(&self, call: &ApiCall<'_>, store_id: &str, len: u32) -> Result<Blob, Exception> {
        let store = self.find_connected_store(call, store_id)?;
        if store.cluster_id().is_none() {
            return Err(errors::unsupported(
                "External key stores generate no random bytes: leave CustomKeyStoreId out.",
            ));
        }

        self.store_hsm(store_id)?.random(len).map_err(|error| {
            tracing::warn!("a call of KMS to the cluster of key store {store_id} failed: {error}");
            errors::store_invalid_state("KMS cannot communicate with your CloudHSM cluster.")
        })
    }
}

/// Generates a key pair as temporary objects in the cluster, exports it, and deletes the objects.
fn generate_exported_pair(hsm: &Hsm, spec: KeySpec) -> HsmResult<ExportedKeyPair> {
    let (mechanism, attributes) = spec.generation_parameters();
    let private =
        session_template(ObjectClass::PrivateKey).with(A::EXTRACTABLE, true).with(A::SENSITIVE, false);
    let mut public = session_template(ObjectClass::PublicKey);
    for (attribute, value) in attributes {
        public.set(attribute, value);
    }

    let request = Request::GeneratePair { mechanism, public, private };
    let (public_key, private_key) = hsm.send(Route::Any, &request)?.into_pair()?;

    let exported = export_pair(hsm, spec, private_key.handle);
    hsm.discard(public_key.handle);
    hsm.discard(private_key.handle);
    exported
}

fn export_pair(hsm: &Hsm, spec: KeySpec, private_key: Handle) -> HsmResult<ExportedKeyPair> {
    let public = hsm.attribute(private_key, A::PUBLIC_HALF)?;
    let mut private = export_private_key(hsm, private_key)?;
    if spec.family() == Family::MlKem {
        private = seed_to_pkcs8(&private)?;
    }
    Ok(ExportedKeyPair { public, private })
}

/// Exports an extractable private key as PKCS#8. PKCS#11 produces that encoding only when it wraps a key, so
/// the cluster wraps the key with a temporary AES key, and then decrypts the result as plain data.
fn export_private_key(hsm: &Hsm, private_key: Handle) -> HsmResult<Blob> {
    let template = session_template(ObjectClass::SecretKey)
        .with(A::KEY_TYPE, KeyType::Aes.to_ck())
        .with(A::VALUE_LEN, 32)
        .with(A::WRAP, true)
        .with(A::DECRYPT, true);
    let request = Request::GenerateKey { mechanism: Mechanism::plain(MechanismType::AES_KEY_GEN), template };
    let wrapping_key = hsm.send(Route::Any, &request)?.into_object()?.handle;

    let exported = wrap_and_decrypt(hsm, wrapping_key, private_key);
    hsm.discard(wrapping_key);
    exported
}

fn wrap_and_decrypt(hsm: &Hsm, wrapping_key: Handle, key: Handle) -> HsmResult<Blob> {
    let mechanism = Mechanism::plain(MechanismType::AES_KEY_WRAP_KWP);
    let wrap = Request::Wrap { mechanism: mechanism.clone(), wrapping: wrapping_key, key };
    let wrapped = hsm.send(Route::Of(wrapping_key), &wrap)?.into_bytes()?;

    let decrypt = Request::Decrypt(Operation { key: wrapping_key, mechanism, data: wrapped });
    Ok(hsm.send(Route::Of(wrapping_key), &decrypt)?.into_bytes()?)
}

/// Returns the template of a session object, which the cluster doesn't store persistently.
fn session_template(class: ObjectClass) -> Attributes {
    Attributes::new().with(A::CLASS, class.to_ck()).with(A::TOKEN, false)
}
