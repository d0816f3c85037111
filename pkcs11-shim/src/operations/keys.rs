//! Sends the requests that generate, wrap, unwrap, derive and encapsulate keys.
//!
//! The node that receives a request validates it. But a node doesn't know whether the session is read-only,
//! so [`Nodes::create_objects`] checks whether the session may create token objects.

use strongroom_model::algorithm_sizes::ML_KEM_CIPHERTEXTS;
use strongroom_model::ck::{
    CKF_DECAPSULATE, CKF_DERIVE, CKF_ENCAPSULATE, CKF_GENERATE, CKF_GENERATE_KEY_PAIR, CKF_UNWRAP, CKF_WRAP,
    CKP_ML_KEM_512, CKP_ML_KEM_768, CKP_ML_KEM_1024,
};
use strongroom_model::{
    AttributeType, Attributes, Blob, Error, Handle, KeyType, Mechanism, ObjectInfo, ObjectLocation, Params,
    Result, ReturnCode, limits,
};
use strongroom_wire::{Request, Response, UnexpectedResponse};

use super::checked_key::check_mechanism_supports;
use super::stream::response_bytes;
use super::{Nodes, Route};
use crate::abi::OutBytes;
use crate::abi::params::ParsedMechanism;

/// The result of generating or deriving keys.
pub(super) struct CreatedKeys {
    /// The new keys, in the order that the mechanism defines.
    pub(super) keys: Vec<Handle>,
    /// Data for the outputs in the mechanism's parameters, such as an IV.
    pub(super) output_data: Blob,
}

/// Generates a secret key or domain parameters for `C_GenerateKey` (PKCS#11 3.2, section 5.18).
pub(super) fn generate(
    nodes: &dyn Nodes,
    parsed: ParsedMechanism,
    template: Attributes,
) -> Result<CreatedKeys> {
    let mechanism = require_support(parsed, CKF_GENERATE, "generate keys")?;
    let request = Request::GenerateKey { mechanism, template: template.clone() };
    created_keys(nodes.create_objects(&[&template], &[], &request)?)
}

/// Generates a key pair, and returns the handles of the public key and of the private key.
pub(super) fn generate_pair(
    nodes: &dyn Nodes,
    parsed: ParsedMechanism,
    public: Attributes,
    private: Attributes,
) -> Result<(Handle, Handle)> {
    let mechanism = require_support(parsed, CKF_GENERATE_KEY_PAIR, "generate key pairs")?;
    let templates = [public.clone(), private.clone()];
    let request = Request::GeneratePair { mechanism, public, private };

    let (public, private) = nodes.create_objects(&templates.each_ref(), &[], &request)?.into_pair()?;
    Ok((public.handle, private.handle))
}

/// Wraps `key` with the key `wrapping`. Wrapping has no side effects, so length queries also use this
/// function.
pub(super) fn wrap(
    nodes: &dyn Nodes,
    parsed: ParsedMechanism,
    wrapping: Handle,
    key: Handle,
) -> Result<Blob> {
    let mechanism = require_support(parsed, CKF_WRAP, "wrap")?;

    // A token key is on all nodes, but a session key is on only one. So route by the wrapping key if it's a
    // session key, and otherwise by the key to wrap.
    let route =
        if wrapping.location() == ObjectLocation::Cluster { Route::Of(key) } else { Route::Of(wrapping) };
    response_bytes(nodes.call(route, &Request::Wrap { mechanism, wrapping, key })?)
}

/// Rejects a wrapped key that is larger than any object can be.
pub(super) fn check_wrapped_len(wrapped: &[u8]) -> Result<()> {
    if wrapped.len() > limits::MAX_OBJECT {
        return Err(ReturnCode::WRAPPED_KEY_LEN_RANGE.into());
    }
    Ok(())
}

/// Unwraps a key, and returns the new key's handle.
pub(super) fn unwrap(
    nodes: &dyn Nodes,
    parsed: ParsedMechanism,
    unwrapping: Handle,
    wrapped: Blob,
    template: Attributes,
) -> Result<Handle> {
    let mechanism = require_support(parsed, CKF_UNWRAP, "unwrap")?;
    create_key(nodes, &[unwrapping], template, |template| Request::Unwrap {
        mechanism,
        unwrapping,
        wrapped,
        template,
    })
}

/// Derives one or more keys from the key `base`.
pub(super) fn derive(
    nodes: &dyn Nodes,
    parsed: ParsedMechanism,
    base: Handle,
    template: Attributes,
) -> Result<CreatedKeys> {
    let mechanism = require_support(parsed, CKF_DERIVE, "derive keys")?;
    let additional_templates = match &mechanism.params {
        Params::Kbkdf(params) => params.further.clone(),
        _ => Vec::new(),
    };
    let templates: Vec<_> = std::iter::once(&template).chain(&additional_templates).collect();
    let used_keys: Vec<_> = std::iter::once(base).chain(mechanism.params.keys()).collect();

    let request = Request::Derive { mechanism, base, template: template.clone() };
    created_keys(nodes.create_objects(&templates, &used_keys, &request)?)
}

fn created_keys(response: Response) -> Result<CreatedKeys> {
    match response {
        Response::Object(info) => Ok(CreatedKeys { keys: vec![info.handle], output_data: Blob::new() }),
        Response::Derived { keys, written } => {
            Ok(CreatedKeys { keys: keys.iter().map(|key| key.handle).collect(), output_data: written })
        }
        _ => Err(UnexpectedResponse.into()),
    }
}

/// Creates a shared secret for a public key, writes the ciphertext to `out`, and returns the secret's handle.
///
/// The public key determines the ciphertext's length, so a length query creates no key and returns `None`.
pub(super) fn encapsulate(
    nodes: &dyn Nodes,
    parsed: ParsedMechanism,
    public: Handle,
    template: Attributes,
    out: &OutBytes,
) -> Result<Option<Handle>> {
    let mechanism = require_support(parsed, CKF_ENCAPSULATE, "encapsulate")?;
    let mut key = nodes.key_info(public)?;
    if !key.usage.allows(AttributeType::ENCAPSULATE) {
        // The cached attribute may be outdated, so fetch it again before rejecting the key.
        key = nodes.fetch_key_info(public)?;
    }

    let len = ciphertext_len(&key)?;
    if !key.usage.allows(AttributeType::ENCAPSULATE) {
        return Err(Error::new(
            ReturnCode::KEY_FUNCTION_NOT_PERMITTED,
            format!("key {public} can't encapsulate: its CKA_ENCAPSULATE isn't true"),
        ));
    }
    if out.negotiate_len(len)?.is_length_query() {
        return Ok(None);
    }

    let request = Request::Encapsulate { mechanism, public, template: template.clone() };
    let (object, ciphertext) =
        nodes.create_objects(&[&template], &[public], &request)?.into_encapsulated()?;
    out.fill(&ciphertext)?;
    Ok(Some(object.handle))
}

/// Returns the length of the ciphertext for an ML-KEM public key (FIPS 203, table 3). For such a key, `size`
/// is the parameter set.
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

/// Recovers the shared secret from a ciphertext with a private key, and returns the secret's handle.
pub(super) fn decapsulate(
    nodes: &dyn Nodes,
    parsed: ParsedMechanism,
    private: Handle,
    ciphertext: Blob,
    template: Attributes,
) -> Result<Handle> {
    let mechanism = require_support(parsed, CKF_DECAPSULATE, "decapsulate")?;
    create_key(nodes, &[private], template, |template| Request::Decapsulate {
        mechanism,
        private,
        ciphertext,
        template,
    })
}

/// Returns the mechanism if it has `flag`, such as `CKF_WRAP`. `verb`, such as "wrap", is for the error
/// message.
fn require_support(parsed: ParsedMechanism, flag: u64, verb: &str) -> Result<Mechanism> {
    check_mechanism_supports(parsed.spec, flag, verb)?;
    Ok(parsed.mechanism)
}

/// Sends a request that creates a single key from `template`, and returns the key's handle.
fn create_key(
    nodes: &dyn Nodes,
    used_keys: &[Handle],
    template: Attributes,
    build_request: impl FnOnce(Attributes) -> Request,
) -> Result<Handle> {
    let info =
        nodes.create_objects(&[&template.clone()], used_keys, &build_request(template))?.into_object()?;
    Ok(info.handle)
}
