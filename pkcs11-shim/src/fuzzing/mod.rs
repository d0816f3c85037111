//! The fuzz targets for the code that parses templates and mechanism parameters in C memory.
//!
//! The fuzzer's input determines the memory's content. Each pointer is NULL or points to as many bytes as its
//! length says. The only false lengths exceed every limit, so the module must reject them before it reads
//! anything. Each buffer is a separate allocation of exactly its length, so that the address sanitizer
//! detects every access beyond it.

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

/// The errors that parsing a template may return.
const TEMPLATE_CODES: [ReturnCode; 4] = [
    ReturnCode::ARGUMENTS_BAD,
    ReturnCode::ATTRIBUTE_TYPE_INVALID,
    ReturnCode::ATTRIBUTE_VALUE_INVALID,
    ReturnCode::TEMPLATE_INCONSISTENT,
];

/// Builds a template from the fuzzer's input, and parses it as an input template or fills it as a query.
///
/// # Panics
///
/// Panics if parsing returns an unexpected error, or attributes that exceed a limit.
pub fn template(input: &[u8]) {
    let mut input = Input::new(input);
    let mut memory = Memory::default();
    if input.byte().is_multiple_of(2) {
        parse_template(&mut memory, &mut input);
    } else {
        fill_query(&mut memory, &mut input);
    }
}

/// Builds a mechanism's parameters from the fuzzer's input, and parses them together with their outputs.
///
/// # Panics
///
/// Panics if parsing returns an unexpected error.
pub fn parameters(input: &[u8]) {
    let mut input = Input::new(input);
    let mut memory = Memory::default();

    let row = &MECHANISMS[usize::from(input.short()) % MECHANISMS.len()];
    let (start, len) = memory.parameter(&mut input, layouts::for_mechanism(row.kind.0));
    let ck = CK_MECHANISM { mechanism: row.kind.0, pParameter: start.cast(), ulParameterLen: len };

    // SAFETY: `ck` outlives the wrapper. `memory` owns the parameter and every buffer in it, and states a
    // false input length only if that length exceeds every limit, so that the parser must not read the
    // buffer. Output buffers may be shorter than stated, but this target never writes to them.
    let mechanism =
        unsafe { RawMechanism::new(Function::C_DeriveKey, &raw const ck) }.expect("it isn't null");
    match mechanism.parse_with_outputs() {
        Ok((_, outputs)) => _ = black_box(outputs.returns_key()),
        Err(error) => {
            let code = error.code;
            let is_expected = code == ReturnCode::MECHANISM_PARAM_INVALID || TEMPLATE_CODES.contains(&code);
            assert!(is_expected, "{}: {error:?}", row.name);
        }
    }

    if let Some(aead) = Aead::from_mechanism(row.kind) {
        parse_message_params(aead, &mut memory, &mut input);
        parse_wrap_params(aead, &mut memory, &mut input);
    }
}

/// Parses a template both for an object and for a search.
fn parse_template(memory: &mut Memory, input: &mut Input<'_>) {
    let (start, count) = memory.template(input, 0, false);
    // SAFETY: `memory` owns the array and every value in it, and states a false length only if that length
    // exceeds every limit, so that the parser must not read the value.
    let template = unsafe { Template::new(start, count) };

    match template.attributes() {
        Ok(attributes) => check_attributes(&attributes),
        Err(error) => assert!(TEMPLATE_CODES.contains(&error.code), "{error:?}"),
    }
    if let Ok(Some(criteria)) = template.search_criteria() {
        check_attributes(&criteria);
    }
}

/// Writes results to a template, as `C_GetAttributeValue` does.
fn fill_query(memory: &mut Memory, input: &mut Input<'_>) {
    let (start, count) = memory.template(input, 0, true);
    // SAFETY: `memory` owns the array and every value in it, and all values are writable for their stated
    // length. A false count exceeds the limit, so `types` rejects it before anything is accessed.
    let query = unsafe { AttributeQuery::new(start, count) };

    if query.types().is_ok() {
        let seed = input.byte();
        let _ = query.write_results(|kind| sample_result(kind, seed));
    }
}

/// Parses the AEAD parameters of a wrapped key, and writes a nonce to them.
fn parse_wrap_params(aead: Aead, memory: &mut Memory, input: &mut Input<'_>) {
    let layout = match aead {
        Aead::Gcm => layouts::GCM_WRAP,
        Aead::Ccm => layouts::CCM_WRAP,
        Aead::ChaCha20Poly1305 => return,
    };
    let (start, len) = memory.parameter(input, &[layout]);

    // SAFETY: `memory` owns the structure and the buffers in it, which are readable and writable. It states a
    // false length only if that length exceeds every limit.
    let block = unsafe { ParamBlock::new(start.cast_const().cast(), len) };
    if let Ok(Some((params, associated))) = MessageParams::read_for_wrapping(aead, block) {
        black_box((params.nonce().is_ok(), associated.len()));
        let _ = params.put_nonce(&vec![1; params.nonce_len()]);
    }
}

/// Parses the AEAD parameters of one message, and writes a nonce and a tag to them.
fn parse_message_params(aead: Aead, memory: &mut Memory, input: &mut Input<'_>) {
    let (start, len) = memory.parameter(input, layouts::MESSAGE);
    // SAFETY: `memory` owns the structure and the buffers in it, which are readable and writable. It states a
    // false length only if that length exceeds every limit.
    let block = unsafe { ParamBlock::new(start.cast_const().cast(), len) };
    if let Ok(params) = MessageParams::read(aead, block) {
        black_box((params.nonce().is_ok(), params.tag().is_ok()));
        let _ = params.put_nonce(&vec![1; params.nonce_len()]);
        let _ = params.put_tag(&vec![2; params.tag_len()]);
    }
}

/// Asserts that parsed attributes are within the limit, and that each value has its attribute's type.
fn check_attributes(attributes: &Attributes) {
    assert!(attributes.len() <= limits::MAX_TEMPLATE);
    for (kind, value) in attributes.iter() {
        let shape = kind.shape().expect("only known attributes are taken");
        assert!(value.has_shape(shape), "{kind} is {value:?}");
        if let Value::Template(inner) = value {
            check_attributes(inner);
        }
    }
}

/// Returns a result of the right type for an attribute. `seed` varies the value and the kind of result.
fn sample_result(kind: AttributeType, seed: u8) -> Option<AttributeResult> {
    let value = match kind.shape()? {
        Shape::Bool => Value::Bool(seed > 100),
        Shape::Ulong => Value::Ulong(u64::from(seed)),
        Shape::Bytes => Value::from(vec![seed; usize::from(seed)]),
        Shape::Date => Value::from(vec![b'2'; if seed > 30 { 8 } else { 0 }]),
        Shape::Mechanisms => Value::Mechanisms(vec![u64::from(seed); usize::from(seed % 5)]),
        Shape::Template => Value::Template(
            Attributes::new()
                .with(AttributeType::TOKEN, true)
                .with(AttributeType::LABEL, vec![seed; usize::from(seed % 40)])
                .with(
                    AttributeType::WRAP_TEMPLATE,
                    Value::Template(Attributes::new().with(AttributeType::CLASS, 3)),
                ),
        ),
    };

    match seed % 5 {
        0 => Some(AttributeResult::Sensitive),
        1 => Some(AttributeResult::Invalid),
        _ => Some(AttributeResult::Value(value)),
    }
}
