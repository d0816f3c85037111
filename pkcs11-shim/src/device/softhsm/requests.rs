//! SoftHSM's defaults and conventions in templates, on which programs rely without saying so. A twin has its
//! device's instead.

use strongroom_model::{
    AttributeType as A, Attributes, Error, KeyType, MechanismType, ObjectClass, ReturnCode,
};
use strongroom_wire::Request;

/// `CKA_EC_PARAMS` of X25519 and X448: their OIDs (RFC 8410, section 3), and their names.
const MONTGOMERY_CURVES: [&[u8]; 4] =
    [b"\x06\x03\x2b\x65\x6e", b"\x06\x03\x2b\x65\x6f", b"\x13\x0acurve25519", b"\x13\x08curve448"];

/// Returns the request that has the same effect here as this one in SoftHSM; `None` if that is the same one.
pub(crate) fn adapt(request: &Request) -> Option<Request> {
    if !matches!(
        request,
        Request::GeneratePair { .. }
            | Request::Create { .. }
            | Request::Unwrap { .. }
            | Request::Derive { .. }
    ) {
        return None;
    }
    let mut request = request.clone();
    match &mut request {
        Request::GeneratePair { mechanism, public, private } => {
            default_to_false(private, A::SENSITIVE);
            if mechanism.kind == MechanismType::EC_EDWARDS_KEY_PAIR_GEN && is_montgomery(public) {
                mechanism.kind = MechanismType::EC_MONTGOMERY_KEY_PAIR_GEN;
                correct_key_type(public);
                correct_key_type(private);
            }
        }
        Request::Create { template } => adapt_imported(template),
        Request::Unwrap { template, .. } => {
            adapt_imported(template);
            default_to_false(template, A::EXTRACTABLE);
        }
        // That asks for the whole secret.
        Request::Derive { template, .. } if template.ulong(A::VALUE_LEN) == Some(0) => {
            _ = template.remove(A::VALUE_LEN)
        }
        _ => {}
    }
    Some(request)
}

/// Gives an error SoftHSM's return code: it has no special one if a derivation has too little data.
pub(crate) fn recode(request: &Request, error: Error) -> Error {
    match (request, error.code) {
        (Request::Derive { .. }, ReturnCode::DATA_LEN_RANGE) => {
            Error { code: ReturnCode::FUNCTION_FAILED, ..error }
        }
        _ => error,
    }
}

fn adapt_imported(template: &mut Attributes) {
    if template.ulong(A::CLASS) == Some(ObjectClass::PrivateKey.to_ck()) {
        default_to_false(template, A::SENSITIVE);
    }
    if is_montgomery(template) {
        correct_key_type(template);
    }
}

fn default_to_false(template: &mut Attributes, attribute: A) {
    if !template.contains(attribute) {
        template.set(attribute, false);
    }
}

fn is_montgomery(template: &Attributes) -> bool {
    template.bytes(A::EC_PARAMS).is_some_and(|curve| MONTGOMERY_CURVES.contains(&curve))
}

/// SoftHSM has keys on Montgomery curves as Edwards keys.
fn correct_key_type(template: &mut Attributes) {
    if template.ulong(A::KEY_TYPE) == Some(KeyType::EcEdwards.to_ck()) {
        template.set(A::KEY_TYPE, KeyType::EcMontgomery.to_ck());
    }
}
