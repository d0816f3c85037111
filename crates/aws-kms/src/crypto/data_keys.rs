//! Data keys, which callers use without KMS, and random bytes.

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::Exception;
use strongroom_aws::hsm::Hsm;
use strongroom_client::Route;
use strongroom_model::{
    AttributeType as A, Attributes, Blob, KeyType, Mechanism, MechanismType, ObjectClass, ObjectInfo,
    Result as HsmResult,
};
use strongroom_wire::{Operation, Request};

use crate::access::Context;
use crate::call::ApiCall;
use crate::crypto::encryption::{SYMMETRIC, facts};
use crate::crypto::recipient::{Recipient, add_secret};
use crate::keys::specs::{Family, KeySpec};
use crate::values::base64;
use crate::{Kms, errors};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DataKeyInput {
    key_id: String,
    #[serde(default)]
    encryption_context: Context,
    number_of_bytes: Option<u32>,
    key_spec: Option<String>,
    recipient: Option<Recipient>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DataKeyPairInput {
    key_id: String,
    #[serde(default)]
    encryption_context: Context,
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

impl Kms {
    pub(crate) fn generate_data_key(
        &self,
        call: &ApiCall<'_>,
        input: DataKeyInput,
    ) -> Result<Value, Exception> {
        let (mut answer, key) = self.data_key(call, &input)?;
        add_secret(&mut answer, "Plaintext", &key, input.recipient.as_ref())?;
        Ok(answer)
    }

    pub(crate) fn generate_data_key_without_plaintext(
        &self,
        call: &ApiCall<'_>,
        input: DataKeyInput,
    ) -> Result<Value, Exception> {
        self.data_key(call, &input).map(|(answer, _)| answer)
    }

    fn data_key(&self, call: &ApiCall<'_>, input: &DataKeyInput) -> Result<(Value, Blob), Exception> {
        let len = match (input.number_of_bytes, input.key_spec.as_deref()) {
            (Some(len), None) => len,
            (None, Some("AES_128")) => 16,
            (None, Some(_)) => 32,
            _ => return Err(errors::validation("Please specify either number of bytes or key spec.")),
        };
        let context = &input.encryption_context;
        let facts = facts(context);
        let found = self.encrypting(call, &input.key_id, call.operation, SYMMETRIC, &facts)?;
        let key = self.hsm_of(&found)?.random(len).map_err(|error| self.failed(&found, error))?;
        let (blob, material) = self.seal(call, &found, SYMMETRIC, context, &key)?;
        let answer =
            json!({"CiphertextBlob": base64(&blob), "KeyId": found.arn(), "KeyMaterialId": material});
        Ok((answer, key))
    }

    pub(crate) fn generate_data_key_pair(
        &self,
        call: &ApiCall<'_>,
        input: DataKeyPairInput,
    ) -> Result<Value, Exception> {
        let (mut answer, key) = self.data_key_pair(call, &input)?;
        add_secret(&mut answer, "PrivateKeyPlaintext", &key, input.recipient.as_ref())?;
        Ok(answer)
    }

    pub(crate) fn generate_data_key_pair_without_plaintext(
        &self,
        call: &ApiCall<'_>,
        input: DataKeyPairInput,
    ) -> Result<Value, Exception> {
        self.data_key_pair(call, &input).map(|(answer, _)| answer)
    }

    fn data_key_pair(
        &self,
        call: &ApiCall<'_>,
        input: &DataKeyPairInput,
    ) -> Result<(Value, Blob), Exception> {
        let spec: KeySpec = input.key_pair_spec.parse().map_err(|_| {
            errors::unsupported("KeyPairSpec SM2 isn't supported: use one such as ECC_NIST_P256.")
        })?;
        let context = &input.encryption_context;
        let facts = facts(context);
        let found = self.encrypting(call, &input.key_id, call.operation, SYMMETRIC, &facts)?;
        if found.core.store.is_some() {
            return Err(errors::unsupported(format!(
                "{} is in a custom key store, whose keys can't encrypt data key pairs: use a key with origin AWS_KMS.",
                found.arn()
            )));
        }
        let hsm = self.own_hsm()?;
        let pair = generate_pair(&hsm, spec).map_err(|error| self.failed(&found, error))?;
        let (blob, material) = self.seal(call, &found, SYMMETRIC, context, &pair.private)?;
        let answer = json!({
            "PrivateKeyCiphertextBlob": base64(&blob),
            "PublicKey": base64(&pair.public),
            "KeyId": found.arn(),
            "KeyPairSpec": spec,
            "KeyMaterialId": material,
        });
        Ok((answer, pair.private))
    }

    pub(crate) fn generate_random(&self, call: &ApiCall<'_>, input: RandomInput) -> Result<Value, Exception> {
        let len = input.number_of_bytes.ok_or_else(|| errors::validation("NumberOfBytes is required."))?;
        let random = match &input.custom_key_store_id {
            Some(id) => self.random_of_store(call, id, len)?,
            None => self.own_hsm()?.random(len).map_err(|error| self.own_failed(error))?,
        };
        let mut answer = json!({});
        add_secret(&mut answer, "Plaintext", &random, input.recipient.as_ref())?;
        Ok(answer)
    }
}

/// A key pair outside of the cluster.
struct Pair {
    /// SubjectPublicKeyInfo in DER.
    public: Blob,
    /// PKCS#8 in DER. That of an ML-KEM key has the seed alone, as AWS's.
    private: Blob,
}

/// Generates a key pair in the cluster, and takes it out.
fn generate_pair(hsm: &Hsm, spec: KeySpec) -> HsmResult<Pair> {
    let (mechanism, attributes) = spec.generation();
    let session = |class: ObjectClass| Attributes::new().with(A::CLASS, class.to_ck()).with(A::TOKEN, false);
    let mut public = session(ObjectClass::PublicKey);
    attributes.into_iter().for_each(|(attribute, value)| drop(public.set(attribute, value)));
    let private = session(ObjectClass::PrivateKey).with(A::EXTRACTABLE, true).with(A::SENSITIVE, false);
    let request = Request::GeneratePair { mechanism, public, private };
    let (public, private) = hsm.send(Route::Any, &request)?.into_pair()?;
    let result = hsm
        .attribute(private.handle, A::PUBLIC_HALF)
        .and_then(|public| take_out(hsm, &private).map(|private| Pair { public, private }))
        .and_then(|pair| match spec.family() {
            Family::MlKem => Ok(Pair { private: strongroom_crypto::seed_to_pkcs8(&pair.private)?, ..pair }),
            _ => Ok(pair),
        });
    for object in [public, private] {
        hsm.discard(object.handle);
    }
    result
}

/// Returns a session key in PKCS#8: the node wraps it with a new key, and unwraps it as data.
fn take_out(hsm: &Hsm, private: &ObjectInfo) -> HsmResult<Blob> {
    let template = Attributes::new()
        .with(A::CLASS, ObjectClass::SecretKey.to_ck())
        .with(A::KEY_TYPE, KeyType::Aes.to_ck())
        .with(A::TOKEN, false)
        .with(A::VALUE_LEN, 32)
        .with(A::WRAP, true)
        .with(A::DECRYPT, true);
    let request = Request::GenerateKey { mechanism: Mechanism::plain(MechanismType::AES_KEY_GEN), template };
    let wrapping = hsm.send(Route::Any, &request)?.into_object()?;
    let key = wrapping.handle;
    let mechanism = Mechanism::plain(MechanismType::AES_KEY_WRAP_KWP);
    let wrap = Request::Wrap { mechanism: mechanism.clone(), wrapping: key, key: private.handle };
    let send = |request| -> HsmResult<Blob> { Ok(hsm.send(Route::Of(key), &request)?.into_bytes()?) };
    let result = send(wrap).and_then(|data| send(Request::Decrypt(Operation { key, mechanism, data })));
    hsm.discard(key);
    result
}
