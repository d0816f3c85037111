//! Entry points for fuzzing and its tests: templates and mechanism parameters in raw C memory.
//!
//! The input decides the content of the memory. Each pointer is NULL, or points to as many bytes as its length says.
//! Only lengths above every limit are wrong, since the module must reject them before it reads anything. Each buffer
//! is a separate allocation of exactly its length, so that the address sanitizer notices every access beyond it.

mod layouts;
mod memory;
#[cfg(test)]
mod tests;

use std::hint::black_box;

use cryptoki_sys::CK_MECHANISM;
use strongroom_model::{AttributeType, Attributes, Function, MECHANISMS, ReturnCode, Shape, Value, limits};
use strongroom_wire::AttributeResult;

use crate::abi::params::message::{Aead, MessageParams};
use crate::abi::template::{AttributeQuery, Template};
use crate::abi::{ParamBlock, RawMechanism};
use memory::{Input, Memory};

/// The allowed errors for a template.
const TEMPLATE_CODES: [ReturnCode; 4] = [
    ReturnCode::ARGUMENTS_BAD,
    ReturnCode::ATTRIBUTE_TYPE_INVALID,
    ReturnCode::ATTRIBUTE_VALUE_INVALID,
    ReturnCode::TEMPLATE_INCONSISTENT,
];

/// Reads a template in all ways that the module has.
///
/// # Panics
///
/// If the error isn't allowed for templates, or the result exceeds a limit.
pub fn template(input: &[u8]) {
    let mut input = Input::new(input);
    let mut memory = Memory::default();
    if input.byte().is_multiple_of(2) {
        let (start, count) = memory.template(&mut input, 0, false);
        // SAFETY: the memory is as its own documentation says.
        let template = unsafe { Template::new(start, count) };
        match template.attributes() {
            Ok(attributes) => check(&attributes),
            Err(error) => assert!(TEMPLATE_CODES.contains(&error.code), "{error:?}"),
        }
        if let Ok(Some(wanted)) = template.search_criteria() {
            check(&wanted);
        }
    } else {
        let (start, count) = memory.template(&mut input, 0, true);
        // SAFETY: as above, and all of it can be written to.
        let query = unsafe { AttributeQuery::new(start, count) };
        if query.types().is_ok() {
            let pick = input.byte();
            let _ = query.write_results(|kind| answer(kind, pick));
        }
    }
}

/// Reads a mechanism, its parameters and the outputs in them.
///
/// # Panics
///
/// If the error isn't allowed for parameters.
pub fn parameters(input: &[u8]) {
    let mut input = Input::new(input);
    let mut memory = Memory::default();
    let row = &MECHANISMS[usize::from(input.short()) % MECHANISMS.len()];
    let (start, len) = memory.parameter(&mut input, layouts::of(row.kind.0));
    let ck = CK_MECHANISM { mechanism: row.kind.0, pParameter: start.cast(), ulParameterLen: len };
    // SAFETY: the memory is as its own documentation says.
    let mechanism =
        unsafe { RawMechanism::new(Function::C_DeriveKey, &raw const ck) }.expect("it isn't null");
    match mechanism.parse_with_outputs() {
        Ok((_, outputs)) => _ = black_box(outputs.returns_key()),
        Err(error) => {
            let code = error.code;
            let known = code == ReturnCode::MECHANISM_PARAM_INVALID || TEMPLATE_CODES.contains(&code);
            assert!(known, "{}: {error:?}", row.name);
        }
    }
    if let Some(aead) = Aead::from_mechanism(row.kind) {
        message(aead, &mut memory, &mut input);
        wrapping(aead, &mut memory, &mut input);
    }
}

/// Reads the parameters of a wrapped key, and writes its nonce.
fn wrapping(aead: Aead, memory: &mut Memory, input: &mut Input<'_>) {
    let layout = match aead {
        Aead::Gcm => layouts::GCM_WRAP,
        Aead::Ccm => layouts::CCM_WRAP,
        Aead::ChaCha20Poly1305 => return,
    };
    let (start, len) = memory.parameter(input, &[layout]);
    // SAFETY: the memory is as its own documentation says, and can be written to.
    let block = unsafe { ParamBlock::new(start.cast_const().cast(), len) };
    if let Ok(Some((params, associated))) = MessageParams::read_for_wrapping(aead, block) {
        black_box((params.nonce().is_ok(), associated.len()));
        let _ = params.put_nonce(&vec![1; params.nonce_len()]);
    }
}

/// Reads the parameters of one message, and writes its nonce and tag.
fn message(aead: Aead, memory: &mut Memory, input: &mut Input<'_>) {
    let (start, len) = memory.parameter(input, layouts::MESSAGE);
    // SAFETY: the memory is as its own documentation says, and can be written to.
    let block = unsafe { ParamBlock::new(start.cast_const().cast(), len) };
    if let Ok(params) = MessageParams::read(aead, block) {
        black_box((params.nonce().is_ok(), params.tag().is_ok()));
        let _ = params.put_nonce(&vec![1; params.nonce_len()]);
        let _ = params.put_tag(&vec![2; params.tag_len()]);
    }
}

/// Checks attributes that were read.
fn check(attributes: &Attributes) {
    assert!(attributes.len() <= limits::MAX_TEMPLATE);
    for (kind, value) in attributes.iter() {
        let shape = kind.shape().expect("only known attributes are taken");
        assert!(value.has_shape(shape), "{kind} is {value:?}");
        if let Value::Template(inner) = value {
            check(inner);
        }
    }
}

/// Returns an answer of the right type for an attribute.
fn answer(kind: AttributeType, pick: u8) -> Option<AttributeResult> {
    let value = match kind.shape()? {
        Shape::Bool => Value::Bool(pick > 100),
        Shape::Ulong => Value::Ulong(u64::from(pick)),
        Shape::Bytes => Value::from(vec![pick; usize::from(pick)]),
        Shape::Date => Value::from(vec![b'2'; if pick > 30 { 8 } else { 0 }]),
        Shape::Mechanisms => Value::Mechanisms(vec![u64::from(pick); usize::from(pick % 5)]),
        Shape::Template => Value::Template(
            Attributes::new()
                .with(AttributeType::TOKEN, true)
                .with(AttributeType::LABEL, vec![pick; usize::from(pick % 40)])
                .with(
                    AttributeType::WRAP_TEMPLATE,
                    Value::Template(Attributes::new().with(AttributeType::CLASS, 3)),
                ),
        ),
    };
    match pick % 5 {
        0 => Some(AttributeResult::Sensitive),
        1 => Some(AttributeResult::Invalid),
        _ => Some(AttributeResult::Value(value)),
    }
}
