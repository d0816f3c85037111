//! The refusals of `on --strict` that a twin's file can't express. They are those of SoftHSM 2.6.

use strongroom_client::{Patience, Route};
use strongroom_model::function::Stage;
use strongroom_model::{
    Algorithm, AttributeType as A, Attributes, Error, Function, KeyType, Mechanism, MechanismType,
    ObjectClass, ObjectInfo, Result, ReturnCode, Value,
};
use strongroom_wire::{AttributeResult, Request, Response};

use crate::abi::{Call, RawMechanism};
use crate::device::twin::send_internal;
use crate::session::Session;
use crate::slot::Slot;

/// The attributes that a change can't name, even with their present values.
const FIXED: [A; 6] =
    [A::CLASS, A::COPYABLE, A::LOCAL, A::TRUSTED, A::WRAP_WITH_TRUSTED, A::ALWAYS_AUTHENTICATE];
/// The attributes that only a copy can name.
const FOR_COPIES: [A; 4] = [A::TOKEN, A::PRIVATE, A::MODIFIABLE, A::DESTROYABLE];

/// Refuses a call for its mechanism and its key.
pub(super) fn check_call(slot: &Slot, call: &Call<'_>) -> Result<()> {
    if call.mechanism().and_then(RawMechanism::oaep).is_some_and(|oaep| !oaep.pSourceData.is_null()) {
        return Err(refusal(ReturnCode::ARGUMENTS_BAD, "OAEP with pSourceData"));
    }

    if let Some(spec) = call.mechanism().and_then(|mechanism| mechanism.kind().spec())
        && let (Algorithm::Hmac, Some(hash)) = (spec.algorithm, spec.hash)
        && let Some(Ok(key)) = call.object().map(|key| slot.key_info(slot.resolve_handle(key)))
        && key.key_type.is_some_and(|key_type| spec.takes(key_type))
        && (key.size as usize) < hash.len()
    {
        return Err(refusal(ReturnCode::KEY_SIZE_RANGE, "a key that is shorter than the hash"));
    }
    Ok(())
}

/// Gives an error SoftHSM's code.
pub(super) fn recode(call: &Call<'_>, error: Error) -> Error {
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

/// Refuses a request for its template or its keys.
pub(super) fn check_request(session: &Session, request: &Request) -> Result<()> {
    let slot = session.slot();
    let generated = |mechanism: &Mechanism| mechanism.kind.spec().and_then(|spec| spec.key_type);
    let stated = |template: &Attributes| template.ulong(A::KEY_TYPE).and_then(KeyType::from_ck);

    match request {
        Request::Create { template } | Request::Unwrap { template, .. } => {
            check_new(slot, template, stated(template))
        }
        Request::GenerateKey { mechanism, template } => check_new(slot, template, generated(mechanism)),
        Request::GeneratePair { mechanism, public, private } => {
            check_types(public, generated(mechanism))?;
            check_new(slot, private, generated(mechanism))
        }
        Request::Derive { mechanism, template, .. } => {
            let needs_len =
                mechanism.kind.spec().is_some_and(|spec| spec.algorithm == Algorithm::EncryptData);
            let code = match stated(template)
                .filter(|_| needs_len && template.ulong(A::VALUE_LEN).unwrap_or(0) == 0)
            {
                Some(KeyType::Aes) => ReturnCode::ATTRIBUTE_VALUE_INVALID,
                Some(KeyType::GenericSecret) => ReturnCode::TEMPLATE_INCOMPLETE,
                _ => return check_new(slot, template, stated(template)),
            };
            Err(refusal(code, "this derivation without CKA_VALUE_LEN"))
        }
        Request::SetAttributes { handle, template } | Request::Copy { handle, template } => {
            // The node reports a missing object.
            let Ok(object) = slot.key_info(*handle) else { return Ok(()) };
            let flags = Request::GetAttributes { handle: *handle, types: vec![A::SENSITIVE, A::EXTRACTABLE] };
            let flags =
                send_internal(session, &flags, Route::Of(*handle), Patience::Reconnect)?.into_attributes()?;
            check_change(&object, &flags, template, matches!(request, Request::Copy { .. }))
        }
        Request::Wrap { key, .. } => match slot.key_info(*key).ok().and_then(|key| key.key_type) {
            Some(KeyType::EcEdwards | KeyType::EcMontgomery) => {
                Err(refusal(ReturnCode::KEY_NOT_WRAPPABLE, "to wrap an Edwards key"))
            }
            _ => Ok(()),
        },
        _ => Ok(()),
    }
}

/// Removes the attributes that SoftHSM's objects don't have from an answer.
pub(super) fn hide_attributes(slot: &Slot, request: &Request, response: &mut Response) {
    if let (Request::GetAttributes { handle, types }, Response::Answers(answers)) = (request, response)
        && let Ok(object) = slot.key_info(*handle)
    {
        for (_, answer) in
            types.iter().zip(answers).filter(|(attribute, _)| rejects_mechanism(object.key_type, **attribute))
        {
            *answer = AttributeResult::Invalid;
        }
    }
}

fn check_new(slot: &Slot, template: &Attributes, key_type: Option<KeyType>) -> Result<()> {
    let class = template.ulong(A::CLASS).and_then(ObjectClass::from_ck);
    let is_public_by_default = matches!(class, Some(ObjectClass::PublicKey | ObjectClass::Certificate));
    let is_complete = class.is_some() || key_type.is_some();
    if slot.role().is_none() && is_complete && !is_public_by_default && !template.contains(A::PRIVATE) {
        return Err(refusal(
            ReturnCode::USER_NOT_LOGGED_IN,
            "an object without a login and without CKA_PRIVATE",
        ));
    }
    check_types(template, key_type)
}

/// `flags` are the object's `CKA_SENSITIVE` and `CKA_EXTRACTABLE`.
fn check_change(
    object: &ObjectInfo,
    flags: &[AttributeResult],
    template: &Attributes,
    is_copy: bool,
) -> Result<()> {
    check_types(template, object.key_type)?;
    if is_copy && object.private && template.bool(A::PRIVATE) == Some(false) {
        return Err(refusal(ReturnCode::TEMPLATE_INCONSISTENT, "a public copy of a private object"));
    }

    let is_fixed = |attribute: &A| match *attribute {
        _ if FOR_COPIES.contains(attribute) => !is_copy,
        A::SENSITIVE => flags.first() == Some(&AttributeResult::Value(Value::Bool(true))),
        A::EXTRACTABLE => flags.last() == Some(&AttributeResult::Value(Value::Bool(false))),
        A::APPLICATION | A::OBJECT_ID => object.class == ObjectClass::Data,
        A::START_DATE | A::END_DATE | A::CHECK_VALUE => object.class == ObjectClass::Certificate,
        A::PUBLIC_KEY_INFO => matches!(object.class, ObjectClass::Certificate | ObjectClass::PublicKey),
        _ => FIXED.contains(attribute),
    };
    match template.iter().map(|(attribute, _)| attribute).find(is_fixed) {
        Some(attribute) => Err(refusal(ReturnCode::ATTRIBUTE_READ_ONLY, &format!("a change of {attribute}"))),
        None => Ok(()),
    }
}

fn check_types(template: &Attributes, key_type: Option<KeyType>) -> Result<()> {
    match template.iter().find(|(attribute, _)| rejects_mechanism(key_type, *attribute)) {
        Some((attribute, _)) => {
            Err(refusal(ReturnCode::ATTRIBUTE_TYPE_INVALID, &format!("{attribute} for this key")))
        }
        None => Ok(()),
    }
}

/// Returns whether SoftHSM's keys of a type lack an attribute that the nodes accept.
fn rejects_mechanism(key_type: Option<KeyType>, attribute: A) -> bool {
    match attribute {
        A::VALUE_LEN => matches!(key_type, Some(KeyType::Des | KeyType::Des2 | KeyType::Des3)),
        A::CHECK_VALUE => key_type.is_some_and(|key_type| !key_type.is_secret()),
        A::DERIVE_TEMPLATE | A::ENCAPSULATE | A::DECAPSULATE => key_type != Some(KeyType::MlKem),
        _ => false,
    }
}

fn refusal(code: ReturnCode, what: &str) -> Error {
    Error::new(code, format!("`softhsm on --strict` refuses {what}"))
}
