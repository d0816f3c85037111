//! The cluster's side of an import: generates wrapping keys, unwraps key material, and stores the material
//! under an ID that is derived from it.

use sha2::{Digest, Sha256};
use strongroom_aws::hsm::{Hsm, KeyName};
use strongroom_client::Route;
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Error, Handle, Mechanism, MechanismType, ObjectClass, ObjectInfo,
    Params, Result as HsmResult, ReturnCode, hex,
};
use strongroom_wire::{Operation, Request};

use crate::keys::material::{name_in_own_cluster, random_material_id};
use crate::keys::specs::{Family, KeySpec, oaep_hash, oaep_mechanism};
use crate::records::{SharedProperties, WrappingKey};

/// Returns the name of a wrapping key's private half in KMS's own cluster.
pub(super) fn wrapping_key_name(wrapping_key: &WrappingKey) -> KeyName {
    let label = format!("import/{}", wrapping_key.key.id);
    KeyName { class: ObjectClass::PrivateKey, label, id: wrapping_key.id.clone() }
}

/// Generates the wrapping key pair for an import. Returns the public key, as SubjectPublicKeyInfo in DER.
pub(super) fn generate_wrapping_key(hsm: &Hsm, wrapping_key: &WrappingKey, spec: KeySpec) -> HsmResult<Blob> {
    let name = wrapping_key_name(wrapping_key);
    let (mechanism, attributes) = spec.generation_parameters();
    let private = name.template(ObjectClass::PrivateKey, &[A::UNWRAP, A::DECRYPT]);
    let mut public = name.template(ObjectClass::PublicKey, &[A::WRAP]);
    for (attribute, value) in attributes {
        public.set(attribute, value);
    }

    let request = Request::GeneratePair { mechanism, public, private };
    let (_, private_key) = hsm.send(Route::Any, &request)?.into_pair()?;
    hsm.attribute(private_key.handle, A::PUBLIC_HALF)
}

/// Unwraps key material inside the cluster, and stores it there. Returns its [`material_id`].
pub(super) fn unwrap_material(
    hsm: &Hsm,
    wrapping_key: &WrappingKey,
    properties: &SharedProperties,
    wrapped: &Blob,
) -> HsmResult<String> {
    let mechanism = unwrap_mechanism(&wrapping_key.algorithm);

    store_material(hsm, properties, |template| {
        let response = hsm.with_key(&wrapping_key_name(wrapping_key), |unwrapping| Request::Unwrap {
            mechanism: mechanism.clone(),
            unwrapping,
            wrapped: wrapped.clone(),
            template: template.clone(),
        })?;
        Ok(response.into_object()?)
    })
}

fn unwrap_mechanism(algorithm: &str) -> Mechanism {
    match algorithm {
        // `GetParametersForImport` rejects this algorithm. It's still handled here, because an earlier
        // version of Strongroom may have issued an import token for it, and tokens are valid for a day.
        "RSAES_PKCS1_V1_5" => Mechanism::plain(MechanismType::RSA_PKCS),
        "RSA_AES_KEY_WRAP_SHA_1" | "RSA_AES_KEY_WRAP_SHA_256" => {
            let hash = oaep_hash(algorithm);
            let params = Params::RsaAesWrap { key_len: 32, hash, mgf: hash, label: Blob::new() };
            Mechanism { kind: MechanismType::RSA_AES_KEY_WRAP, params }
        }
        _ => oaep_mechanism(algorithm),
    }
}

/// Returns the template for imported material of a key. Its `CKA_ID` is a random placeholder, because the
/// final ID can be computed only after the material is in the cluster.
pub(crate) fn material_template(properties: &SharedProperties) -> Attributes {
    let spec = properties.spec;
    let name = name_in_own_cluster(properties, random_material_id());

    name.template(name.class, spec.usage_attributes(properties.usage).secret)
        .with(A::KEY_TYPE, spec.key_type().to_ck())
        .with(A::PRIVATE, true)
        .with(A::SENSITIVE, true)
        .with(A::EXTRACTABLE, false)
        // An import supplies only the private half of a key pair. `derive_public_key` creates the public
        // half, which requires this attribute.
        .with(A::DERIVE, spec.is_asymmetric())
}

/// Stores key material in the cluster, and returns its [`material_id`]. `create` must create the key object
/// from the template that it receives. Storing the same material twice leaves one copy.
pub(crate) fn store_material(
    hsm: &Hsm,
    properties: &SharedProperties,
    create: impl FnOnce(Attributes) -> HsmResult<ObjectInfo>,
) -> HsmResult<String> {
    let object = create(material_template(properties))?;

    let result = finalize_object(hsm, properties, &object);
    if result.is_err() {
        hsm.discard(object.handle);
    }
    result
}

/// Validates a newly created key object, and replaces its placeholder ID with the final one. If the cluster
/// already has the same material, destroys the new object instead. Returns the final ID.
fn finalize_object(hsm: &Hsm, properties: &SharedProperties, object: &ObjectInfo) -> HsmResult<String> {
    let handle = object.handle;
    check_spec(hsm, properties.spec, object)?;

    let id = material_id(hsm, properties, handle)?;
    let name = name_in_own_cluster(properties, id.clone());
    if hsm.find(&name).is_ok() {
        hsm.send(Route::Of(handle), &Request::Destroy { handle })?;
        return Ok(id);
    }

    if properties.spec.is_asymmetric() {
        derive_public_key(hsm, properties, &name, handle)?;
    }
    let template = Attributes::new().with(A::ID, id.as_bytes());
    hsm.send(Route::Of(handle), &Request::SetAttributes { handle, template })?;
    Ok(id)
}

/// Checks the size, curve or parameter set of new material. The template enforces only the key type.
fn check_spec(hsm: &Hsm, spec: KeySpec, object: &ObjectInfo) -> HsmResult<()> {
    let has_curve = matches!(spec.family(), Family::Ec | Family::Edwards);
    let curve = if has_curve { Some(hsm.attribute(object.handle, A::EC_PARAMS)?) } else { None };
    if spec.matches_key(object.size, curve.as_ref().map(Blob::as_slice)) {
        return Ok(());
    }

    let reason = match spec.family() {
        Family::Ec | Family::Edwards => "it is on another curve.".to_owned(),
        Family::MlDsa | Family::MlKem => "it has another parameter set.".to_owned(),
        Family::Aes | Family::Hmac | Family::Rsa => format!("it has the size {}.", object.size),
    };
    Err(Error::new(ReturnCode::KEY_SIZE_RANGE, reason))
}

/// Creates the public key object for an imported private key.
fn derive_public_key(
    hsm: &Hsm,
    properties: &SharedProperties,
    name: &KeyName,
    private_key: Handle,
) -> HsmResult<()> {
    let template =
        name.template(ObjectClass::PublicKey, properties.spec.usage_attributes(properties.usage).public);
    let mechanism = Mechanism::plain(MechanismType::PUB_KEY_FROM_PRIV_KEY);

    hsm.send(Route::Of(private_key), &Request::Derive { mechanism, base: private_key, template })?;
    Ok(())
}

/// Computes the ID of the key material in the object `key`. The same material in the same KMS key always gets
/// the same ID, which is how a reimport is recognized.
///
/// The ID is a digest of the KMS key's ID and of a value that depends on the material: a ciphertext or a MAC
/// that the cluster computes, or the public key.
pub(crate) fn material_id(hsm: &Hsm, properties: &SharedProperties, key: Handle) -> HsmResult<String> {
    let key_id = properties.id.as_bytes();
    let fingerprint = match properties.spec.family() {
        Family::Aes => {
            let mechanism = Mechanism::plain(MechanismType::AES_ECB);
            let operation = Operation { key, mechanism, data: Blob::from(&Sha256::digest(key_id)[..]) };
            hsm.send(Route::Of(key), &Request::Encrypt(operation))?.into_bytes()?
        }
        Family::Hmac => {
            let mechanism = Mechanism::plain(MechanismType::SHA256_HMAC);
            let operation = Operation { key, mechanism, data: Blob::from(key_id) };
            hsm.send(Route::Of(key), &Request::Sign { operation, digested: false })?.into_bytes()?
        }
        _ => hsm.attribute(key, A::PUBLIC_HALF)?,
    };

    Ok(hex(&Sha256::new().chain_update(key_id).chain_update(&fingerprint[..]).finalize()))
}
