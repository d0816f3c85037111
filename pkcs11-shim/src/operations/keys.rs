//! Generates, wraps, unwraps and derives keys. The node checks the request; this module checks what only it knows,
//! the session.

use strongroom_model::algorithm_sizes::ML_KEM_CIPHERTEXTS;
use strongroom_model::ck::{
    CKF_DECAPSULATE, CKF_DERIVE, CKF_ENCAPSULATE, CKF_GENERATE, CKF_GENERATE_KEY_PAIR, CKF_UNWRAP, CKF_WRAP,
    CKP_ML_KEM_512, CKP_ML_KEM_768, CKP_ML_KEM_1024,
};
use strongroom_model::{
    AttributeType, Attributes, Blob, Error, Handle, KeyType, Mechanism, ObjectInfo, ObjectLocation, Params,
    Result, ReturnCode,
};
use strongroom_wire::{Request, Response, UnexpectedResponse};

use super::stream::bytes;
use super::{Nodes, Route};
use crate::abi::OutBytes;
use crate::abi::params::ParsedMechanism;

/// The result of generating or deriving keys.
pub(super) struct CreatedKeys {
    /// The keys, in the mechanism's order.
    pub(super) keys: Vec<Handle>,
    /// The data for the outputs in the mechanism's parameters.
    pub(super) written: Blob,
}

/// `C_GenerateKey`: PKCS#11 3.2, section 5.18.
pub(super) fn generate(
    nodes: &dyn Nodes,
    parsed: ParsedMechanism,
    template: Attributes,
) -> Result<CreatedKeys> {
    let mechanism = supporting(parsed, CKF_GENERATE, "generate keys")?;
    let request = Request::GenerateKey { mechanism, template: template.clone() };
    created_keys(nodes.create_objects(&[&template], &[], &request)?)
}

/// `C_GenerateKeyPair`. Returns the public and the private key.
pub(super) fn generate_pair(
    nodes: &dyn Nodes,
    parsed: ParsedMechanism,
    public: Attributes,
    private: Attributes,
) -> Result<(Handle, Handle)> {
    let mechanism = supporting(parsed, CKF_GENERATE_KEY_PAIR, "generate key pairs")?;
    let templates = [public.clone(), private.clone()];
    let request = Request::GeneratePair { mechanism, public, private };
    let (public, private) = nodes.create_objects(&templates.each_ref(), &[], &request)?.into_pair()?;
    Ok((public.handle, private.handle))
}

/// `C_WrapKey`. Wrapping twice does no harm, so the module wraps the key even if the application asks only for the length.
pub(super) fn wrap(
    nodes: &dyn Nodes,
    parsed: ParsedMechanism,
    wrapping: Handle,
    key: Handle,
) -> Result<Blob> {
    let mechanism = supporting(parsed, CKF_WRAP, "wrap")?;
    // A session key exists on one node only.
    let route =
        if wrapping.location() == ObjectLocation::Cluster { Route::Of(key) } else { Route::Of(wrapping) };
    bytes(nodes.call(route, &Request::Wrap { mechanism, wrapping, key })?)
}

/// `C_UnwrapKey`.
pub(super) fn unwrap(
    nodes: &dyn Nodes,
    parsed: ParsedMechanism,
    unwrapping: Handle,
    wrapped: Blob,
    template: Attributes,
) -> Result<Handle> {
    let mechanism = supporting(parsed, CKF_UNWRAP, "unwrap")?;
    make(nodes, &[unwrapping], template, |template| Request::Unwrap {
        mechanism,
        unwrapping,
        wrapped,
        template,
    })
}

/// `C_DeriveKey`.
pub(super) fn derive(
    nodes: &dyn Nodes,
    parsed: ParsedMechanism,
    base: Handle,
    template: Attributes,
) -> Result<CreatedKeys> {
    let mechanism = supporting(parsed, CKF_DERIVE, "derive keys")?;
    let further = match &mechanism.params {
        Params::Kbkdf(params) => params.further.clone(),
        _ => Vec::new(),
    };
    let templates: Vec<_> = std::iter::once(&template).chain(&further).collect();
    let uses: Vec<_> = std::iter::once(base).chain(mechanism.params.keys()).collect();
    let request = Request::Derive { mechanism, base, template: template.clone() };
    created_keys(nodes.create_objects(&templates, &uses, &request)?)
}

fn created_keys(response: Response) -> Result<CreatedKeys> {
    match response {
        Response::Object(info) => Ok(CreatedKeys { keys: vec![info.handle], written: Blob::new() }),
        Response::Derived { keys, written } => {
            Ok(CreatedKeys { keys: keys.iter().map(|key| key.handle).collect(), written })
        }
        _ => Err(UnexpectedResponse.into()),
    }
}

/// `C_EncapsulateKey`. The public key determines the ciphertext's length, so a query for the length creates no key, and
/// returns `None`.
pub(super) fn encapsulate(
    nodes: &dyn Nodes,
    parsed: ParsedMechanism,
    public: Handle,
    template: Attributes,
    out: &OutBytes,
) -> Result<Option<Handle>> {
    let mechanism = supporting(parsed, CKF_ENCAPSULATE, "encapsulate")?;
    let may = |key: &ObjectInfo| key.usage.allows(AttributeType::ENCAPSULATE);
    let mut known = nodes.key(public)?;
    if !may(&known) {
        // The key's attributes may have changed since.
        known = nodes.fetch_key(public)?;
    }
    let len = ciphertext_len(&known)?;
    if !may(&known) {
        return Err(Error::new(
            ReturnCode::KEY_FUNCTION_NOT_PERMITTED,
            format!("key {public} can't encapsulate: its CKA_ENCAPSULATE isn't true"),
        ));
    }
    if !out.negotiate_len(len)? {
        return Ok(None);
    }
    let request = Request::Encapsulate { mechanism, public, template: template.clone() };
    let (object, ciphertext) =
        nodes.create_objects(&[&template], &[public], &request)?.into_encapsulated()?;

    out.fill(&ciphertext)?;
    Ok(Some(object.handle))
}

/// Returns the ciphertext's length for a public key (FIPS 203, table 3).
fn ciphertext_len(public: &ObjectInfo) -> Result<usize> {
    match (public.key_type, u64::from(public.size)) {
        (Some(KeyType::MlKem), CKP_ML_KEM_512) => Ok(ML_KEM_CIPHERTEXTS[0]),
        (Some(KeyType::MlKem), CKP_ML_KEM_768) => Ok(ML_KEM_CIPHERTEXTS[1]),
        (Some(KeyType::MlKem), CKP_ML_KEM_1024) => Ok(ML_KEM_CIPHERTEXTS[2]),
        _ => Err(Error::new(
            ReturnCode::KEY_TYPE_INCONSISTENT,
            format!("key {} can't encapsulate: it isn't an ML-KEM key", public.handle),
        )),
    }
}

/// `C_DecapsulateKey`.
pub(super) fn decapsulate(
    nodes: &dyn Nodes,
    parsed: ParsedMechanism,
    private: Handle,
    ciphertext: Blob,
    template: Attributes,
) -> Result<Handle> {
    let mechanism = supporting(parsed, CKF_DECAPSULATE, "decapsulate")?;
    make(nodes, &[private], template, |template| Request::Decapsulate {
        mechanism,
        private,
        ciphertext,
        template,
    })
}

/// Returns the mechanism if it supports this purpose.
fn supporting(parsed: ParsedMechanism, purpose: u64, verb: &str) -> Result<Mechanism> {
    if parsed.spec.purposes.contains(purpose) {
        Ok(parsed.mechanism)
    } else {
        Err(Error::new(ReturnCode::MECHANISM_INVALID, format!("{} can't {verb}", parsed.spec.name)))
    }
}

/// Creates one key.
fn make(
    nodes: &dyn Nodes,
    uses: &[Handle],
    template: Attributes,
    request: impl FnOnce(Attributes) -> Request,
) -> Result<Handle> {
    let info = nodes.create_objects(&[&template.clone()], uses, &request(template))?.into_object()?;
    Ok(info.handle)
}
