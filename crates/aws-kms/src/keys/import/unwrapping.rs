//! Decrypts imported key material in the cluster.

use sha2::{Digest, Sha256};
use strongroom_aws::hsm::{Hsm, KeyName};
use strongroom_client::Route;
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Error, Handle, Hash, Mechanism, MechanismType, ObjectClass,
    ObjectInfo, Params, Result as HsmResult, ReturnCode, hex,
};
use strongroom_wire::{Operation, Request};

use crate::keys::specs::{Family, KeySpec, oaep};
use crate::records::{Core, WrappingKey};
use crate::values::random_hex;

pub(crate) fn wrapping_name(key: &WrappingKey) -> KeyName {
    KeyName { class: ObjectClass::PrivateKey, label: format!("import/{}", key.key.id), id: key.id.clone() }
}

/// Generates a key pair for an import. Returns the public key.
pub(crate) fn generate_wrapping(hsm: &Hsm, wrapping: &WrappingKey, spec: KeySpec) -> HsmResult<Blob> {
    let name = wrapping_name(wrapping);
    let (mechanism, attributes) = spec.generation();
    let half = |class, usage| name.as_class(class).attributes().with(A::TOKEN, true).with(usage, true);
    let mut public = half(ObjectClass::PublicKey, A::WRAP);
    attributes.into_iter().for_each(|(attribute, value)| drop(public.set(attribute, value)));
    let private = half(ObjectClass::PrivateKey, A::UNWRAP).with(A::DECRYPT, true);
    let (_, private) =
        hsm.send(Route::Any, &Request::GeneratePair { mechanism, public, private })?.into_pair()?;
    hsm.attribute(private.handle, A::PUBLIC_HALF)
}

/// Decrypts key material in the cluster, and stores it there. Returns its id, which is the same for the same
/// material.
pub(crate) fn unwrap(hsm: &Hsm, wrapping: &WrappingKey, core: &Core, wrapped: &Blob) -> HsmResult<String> {
    let mechanism = match wrapping.algorithm.as_str() {
        // New tokens don't have it, but those of an earlier version are valid for a day.
        "RSAES_PKCS1_V1_5" => Mechanism::plain(MechanismType::RSA_PKCS),
        "RSA_AES_KEY_WRAP_SHA_1" | "RSA_AES_KEY_WRAP_SHA_256" => {
            let hash = if wrapping.algorithm.ends_with("_SHA_1") { Hash::Sha1 } else { Hash::Sha256 };
            let params = Params::RsaAesWrap { key_len: 32, hash, mgf: hash, label: Blob::new() };
            Mechanism { kind: MechanismType::RSA_AES_KEY_WRAP, params }
        }
        other => oaep(other),
    };
    store(hsm, core, |template| {
        let make = |unwrapping| Request::Unwrap {
            mechanism: mechanism.clone(),
            unwrapping,
            wrapped: wrapped.clone(),
            template: template.clone(),
        };
        Ok(hsm.with_key(&wrapping_name(wrapping), make)?.into_object()?)
    })
}

/// Returns the template for a key's material. Its ID is random, because the real one depends on the material.
pub(crate) fn template(core: &Core) -> Attributes {
    let spec = core.spec;
    let (own, other) = spec.usage_attributes(core.usage);
    let name = material_name(core, random_hex(64));
    name.template(name.class, if spec.is_asymmetric() { other } else { own })
        .with(A::KEY_TYPE, spec.key_type().to_ck())
        .with(A::PRIVATE, true)
        .with(A::SENSITIVE, true)
        .with(A::EXTRACTABLE, false)
        // The public half is derived from the private one.
        .with(A::DERIVE, spec.is_asymmetric())
}

/// Returns the name of key material in KMS's own cluster.
pub(super) fn material_name(core: &Core, id: String) -> KeyName {
    let class = if core.spec.is_asymmetric() { ObjectClass::PrivateKey } else { ObjectClass::SecretKey };
    KeyName { class, label: format!("key/{}", core.id), id }
}

/// Stores the material that `create` makes from a template, unless the cluster has it. Returns its ID.
pub(crate) fn store(
    hsm: &Hsm,
    core: &Core,
    create: impl FnOnce(Attributes) -> HsmResult<ObjectInfo>,
) -> HsmResult<String> {
    let spec = core.spec;
    let object = create(template(core))?;
    let handle = object.handle;
    let finish = || -> HsmResult<String> {
        check_spec(hsm, spec, &object)?;
        let id = fingerprint(hsm, core, handle)?;
        let name = material_name(core, id.clone());
        if hsm.find(&name).is_ok() {
            hsm.send(Route::Of(handle), &Request::Destroy { handle })?;
            return Ok(id);
        }
        if spec.is_asymmetric() {
            add_public(hsm, core, &name, handle)?;
        }
        let template = Attributes::new().with(A::ID, id.as_bytes());
        hsm.send(Route::Of(handle), &Request::SetAttributes { handle, template })?;
        Ok(id)
    };
    finish().inspect_err(|_| drop(hsm.send(Route::Of(handle), &Request::Destroy { handle })))
}

/// Checks the size or curve of new material. Its template has fixed only its type.
fn check_spec(hsm: &Hsm, spec: KeySpec, object: &ObjectInfo) -> HsmResult<()> {
    let has_curve = matches!(spec.family(), Family::Ec | Family::Edwards);
    let curve = if has_curve { Some(hsm.attribute(object.handle, A::EC_PARAMS)?) } else { None };
    if spec.fits(object.size, curve.as_ref().map(Blob::as_slice)) {
        return Ok(());
    }

    let reason = match spec.family() {
        Family::Ec | Family::Edwards => "it is on another curve.".to_owned(),
        Family::MlDsa | Family::MlKem => "it has another parameter set.".to_owned(),
        Family::Aes | Family::Hmac | Family::Rsa => format!("it has the size {}.", object.size),
    };
    Err(Error::new(ReturnCode::KEY_SIZE_RANGE, reason))
}

/// Creates the public half of an imported private key.
fn add_public(hsm: &Hsm, core: &Core, name: &KeyName, private: Handle) -> HsmResult<()> {
    let (usages, _) = core.spec.usage_attributes(core.usage);
    let name = name.as_class(ObjectClass::PublicKey);
    let template = usages
        .iter()
        .fold(name.attributes().with(A::TOKEN, true), |template, usage| template.with(*usage, true));
    let mechanism = Mechanism::plain(MechanismType::PUB_KEY_FROM_PRIV_KEY);
    hsm.send(Route::Of(private), &Request::Derive { mechanism, base: private, template }).map(drop)
}

/// Returns the id of key material: a digest that only the cluster can compute, because it needs the key.
pub(crate) fn fingerprint(hsm: &Hsm, core: &Core, key: Handle) -> HsmResult<String> {
    let data = Blob::from(core.id.as_bytes());
    let value = match core.spec.family() {
        Family::Aes => {
            let block = Sha256::digest(data.as_slice());
            let mechanism = Mechanism::plain(MechanismType::AES_ECB);
            let operation = Operation { key, mechanism, data: Blob::from(&block[..]) };
            hsm.send(Route::Of(key), &Request::Encrypt(operation))?.into_bytes()?
        }
        Family::Hmac => {
            let mechanism = Mechanism::plain(MechanismType::SHA256_HMAC);
            let operation = Operation { key, mechanism, data };
            hsm.send(Route::Of(key), &Request::Sign { operation, digested: false })?.into_bytes()?
        }
        _ => hsm.attribute(key, A::PUBLIC_HALF)?,
    };
    Ok(hex(&Sha256::new().chain_update(core.id.as_bytes()).chain_update(&value[..]).finalize()))
}
