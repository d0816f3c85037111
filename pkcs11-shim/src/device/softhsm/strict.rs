//! The additional checks of `strongroom softhsm on --strict`, which follow SoftHSM 2.6.
//!
//! Most of SoftHSM's behavior in that mode comes from a *twin file*, which lists the results of probing
//! SoftHSM. This file has the rules that a twin file can't express.

use strongroom_client::{ReconnectPolicy, Route};
use strongroom_model::function::Stage;
use strongroom_model::{
    Algorithm, AttributeType as A, Attributes, Error, Function, Handle, KeyType, Mechanism, MechanismType,
    ObjectClass, ObjectInfo, Result, ReturnCode, Value,
};
use strongroom_wire::{AttributeResult, Request, Response};

use crate::abi::{Call, RawMechanism};
use crate::device::twin::send_internal;
use crate::device::{generated_key_type, template_class, template_key_type};
use crate::session::Session;
use crate::slot::Slot;

/// The attributes that `C_SetAttributeValue` and `C_CopyObject` reject, even with their current values.
const READ_ONLY: [A; 6] =
    [A::CLASS, A::COPYABLE, A::LOCAL, A::TRUSTED, A::WRAP_WITH_TRUSTED, A::ALWAYS_AUTHENTICATE];
/// The attributes that `C_CopyObject` accepts, but `C_SetAttributeValue` rejects.
const ONLY_IN_COPIES: [A; 4] = [A::TOKEN, A::PRIVATE, A::MODIFIABLE, A::DESTROYABLE];

/// The two functions that apply a template to an existing object.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ChangeKind {
    SetAttributes,
    Copy,
}

/// The state of an object that decides which of its attributes can still change.
struct Protection {
    is_sensitive: bool,
    is_unextractable: bool,
}

/// Rejects a call whose mechanism or key SoftHSM wouldn't accept.
pub(super) fn check_call(slot: &Slot, call: &Call<'_>) -> Result<()> {
    if call.mechanism().and_then(RawMechanism::oaep_params).is_some_and(|oaep| !oaep.pSourceData.is_null()) {
        return Err(rejection(ReturnCode::ARGUMENTS_BAD, "OAEP with pSourceData"));
    }

    if let Some(spec) = call.mechanism().and_then(|mechanism| mechanism.kind().spec())
        && spec.algorithm == Algorithm::Hmac
        && let Some(hash) = spec.hash
        && let Some(handle) = call.object()
        && let Ok(key) = slot.key_info(slot.resolve_handle(handle))
        && key.key_type.is_some_and(|key_type| spec.takes(key_type))
        && (key.size as usize) < hash.len()
    {
        return Err(rejection(ReturnCode::KEY_SIZE_RANGE, "a key that is shorter than the hash"));
    }
    Ok(())
}

/// Replaces an error's code with the code that SoftHSM returns for the same mistake.
pub(super) fn translate_error(call: &Call<'_>, error: Error) -> Error {
    let has_one_key = call.function().stage() == Stage::Init || call.function() == Function::C_DeriveKey;
    let code = match error.code {
        ReturnCode::KEY_HANDLE_INVALID if has_one_key => ReturnCode::OBJECT_HANDLE_INVALID,
        ReturnCode::MECHANISM_PARAM_INVALID
            if call.mechanism().is_some_and(|mechanism| mechanism.kind() == MechanismType::RSA_PKCS_OAEP) =>
        {
            ReturnCode::ARGUMENTS_BAD
        }
        code => code,
    };
    Error { code, ..error }
}

/// Rejects a request whose template or key SoftHSM wouldn't accept.
pub(super) fn check_request(session: &Session, request: &Request) -> Result<()> {
    let slot = session.slot();
    match request {
        Request::Create { template } | Request::Unwrap { template, .. } => {
            check_new_object(slot, template, template_key_type(template))
        }
        Request::GenerateKey { mechanism, template } => {
            check_new_object(slot, template, generated_key_type(mechanism))
        }
        Request::GeneratePair { mechanism, public, private } => {
            check_attribute_types(public, generated_key_type(mechanism))?;
            check_new_object(slot, private, generated_key_type(mechanism))
        }
        Request::Derive { mechanism, template, .. } => {
            check_derived_len(mechanism, template)?;
            check_new_object(slot, template, template_key_type(template))
        }
        Request::SetAttributes { handle, template } => {
            check_change(session, *handle, template, ChangeKind::SetAttributes)
        }
        Request::Copy { handle, template } => check_change(session, *handle, template, ChangeKind::Copy),
        Request::Wrap { key, .. } => check_wrappable(slot, *key),
        _ => Ok(()),
    }
}

/// Marks the attributes that SoftHSM's objects don't have as invalid in the response to `GetAttributes`.
pub(super) fn hide_attributes(slot: &Slot, request: &Request, response: &mut Response) {
    let Request::GetAttributes { handle, types } = request else { return };
    let Response::Answers(results) = response else { return };
    let Ok(object) = slot.key_info(*handle) else { return };

    for (attribute, result) in types.iter().zip(results) {
        if is_missing_in_softhsm(*attribute, object.key_type) {
            *result = AttributeResult::Invalid;
        }
    }
}

/// Checks the template of a new object. If `CKA_PRIVATE` is missing, SoftHSM treats all objects but public
/// keys and certificates as private, so they need a login.
fn check_new_object(slot: &Slot, template: &Attributes, key_type: Option<KeyType>) -> Result<()> {
    let class = template_class(template);
    // A template with neither a class nor a key type is left for the node to reject.
    let is_kind_known = class.is_some() || key_type.is_some();
    let is_public_by_default = matches!(class, Some(ObjectClass::PublicKey | ObjectClass::Certificate));

    if slot.role().is_none() && is_kind_known && !is_public_by_default && !template.contains(A::PRIVATE) {
        return Err(rejection(
            ReturnCode::USER_NOT_LOGGED_IN,
            "creating an object without a login and without CKA_PRIVATE",
        ));
    }
    check_attribute_types(template, key_type)
}

/// Requires `CKA_VALUE_LEN` for an AES key or a generic secret that is derived by encrypting data.
fn check_derived_len(mechanism: &Mechanism, template: &Attributes) -> Result<()> {
    let needs_len = mechanism.kind.spec().is_some_and(|spec| spec.algorithm == Algorithm::EncryptData);
    let has_len = template.ulong(A::VALUE_LEN).is_some_and(|len| len > 0);
    if !needs_len || has_len {
        return Ok(());
    }

    let code = match template_key_type(template) {
        Some(KeyType::Aes) => ReturnCode::ATTRIBUTE_VALUE_INVALID,
        Some(KeyType::GenericSecret) => ReturnCode::TEMPLATE_INCOMPLETE,
        _ => return Ok(()),
    };
    Err(rejection(code, "this derivation without CKA_VALUE_LEN"))
}

fn check_wrappable(slot: &Slot, key: Handle) -> Result<()> {
    let key_type = slot.key_info(key).ok().and_then(|key| key.key_type);
    if matches!(key_type, Some(KeyType::EcEdwards | KeyType::EcMontgomery)) {
        return Err(rejection(ReturnCode::KEY_NOT_WRAPPABLE, "wrapping an Edwards key"));
    }
    Ok(())
}

/// Checks the template of `C_SetAttributeValue` or `C_CopyObject`.
fn check_change(session: &Session, handle: Handle, template: &Attributes, kind: ChangeKind) -> Result<()> {
    // If the object doesn't exist or isn't a key, the request proceeds, and the node decides.
    let Ok(object) = session.slot().key_info(handle) else { return Ok(()) };
    let protection = fetch_protection(session, handle)?;

    check_attribute_types(template, object.key_type)?;
    if kind == ChangeKind::Copy && object.private && template.bool(A::PRIVATE) == Some(false) {
        return Err(rejection(ReturnCode::TEMPLATE_INCONSISTENT, "a public copy of a private object"));
    }

    for (attribute, _) in template.iter() {
        if is_read_only(attribute, &object, &protection, kind) {
            return Err(rejection(ReturnCode::ATTRIBUTE_READ_ONLY, &format!("a change of {attribute}")));
        }
    }
    Ok(())
}

fn fetch_protection(session: &Session, handle: Handle) -> Result<Protection> {
    let request = Request::GetAttributes { handle, types: vec![A::SENSITIVE, A::EXTRACTABLE] };
    let results =
        send_internal(session, &request, Route::Of(handle), ReconnectPolicy::Reconnect)?.into_attributes()?;

    Ok(Protection {
        is_sensitive: results.first() == Some(&AttributeResult::Value(Value::Bool(true))),
        is_unextractable: results.last() == Some(&AttributeResult::Value(Value::Bool(false))),
    })
}

fn is_read_only(attribute: A, object: &ObjectInfo, protection: &Protection, kind: ChangeKind) -> bool {
    if ONLY_IN_COPIES.contains(&attribute) {
        return kind == ChangeKind::SetAttributes;
    }

    match attribute {
        A::SENSITIVE => protection.is_sensitive,
        A::EXTRACTABLE => protection.is_unextractable,
        A::APPLICATION | A::OBJECT_ID => object.class == ObjectClass::Data,
        A::START_DATE | A::END_DATE | A::CHECK_VALUE => object.class == ObjectClass::Certificate,
        A::PUBLIC_KEY_INFO => matches!(object.class, ObjectClass::Certificate | ObjectClass::PublicKey),
        _ => READ_ONLY.contains(&attribute),
    }
}

/// Rejects a template with an attribute that SoftHSM's keys of this type don't have.
fn check_attribute_types(template: &Attributes, key_type: Option<KeyType>) -> Result<()> {
    for (attribute, _) in template.iter() {
        if is_missing_in_softhsm(attribute, key_type) {
            return Err(rejection(ReturnCode::ATTRIBUTE_TYPE_INVALID, &format!("{attribute} for this key")));
        }
    }
    Ok(())
}

/// Returns whether the attribute is missing from SoftHSM's keys of this type, although the nodes accept it.
fn is_missing_in_softhsm(attribute: A, key_type: Option<KeyType>) -> bool {
    match attribute {
        A::VALUE_LEN => matches!(key_type, Some(KeyType::Des | KeyType::Des2 | KeyType::Des3)),
        A::CHECK_VALUE => key_type.is_some_and(|key_type| !key_type.is_secret()),
        A::DERIVE_TEMPLATE | A::ENCAPSULATE | A::DECAPSULATE => key_type != Some(KeyType::MlKem),
        _ => false,
    }
}

fn rejection(code: ReturnCode, subject: &str) -> Error {
    Error::new(code, format!("`softhsm on --strict` rejects {subject}"))
}
