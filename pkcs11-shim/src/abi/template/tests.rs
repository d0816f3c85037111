//! Malformed templates, and lengths of attributes.

use cryptoki_sys::{
    CK_UNAVAILABLE_INFORMATION, CKA_CLASS, CKA_LABEL, CKA_TOKEN, CKA_WRAP_TEMPLATE, CKO_SECRET_KEY,
};
use strongroom_wire::AttributeResult;

use super::*;
use crate::abi::{IS_NARROW, ulong};

fn entry(kind: CK_ULONG, value: &[u8]) -> CK_ATTRIBUTE {
    CK_ATTRIBUTE { type_: kind, pValue: value.as_ptr().cast_mut().cast(), ulValueLen: ulong(value.len()) }
}

fn nested(kind: CK_ULONG, inner: &[CK_ATTRIBUTE]) -> CK_ATTRIBUTE {
    CK_ATTRIBUTE {
        type_: kind,
        pValue: inner.as_ptr().cast_mut().cast(),
        ulValueLen: ulong(size_of_val(inner)),
    }
}

fn template(entries: &[CK_ATTRIBUTE]) -> Template<'_> {
    // SAFETY: Each entry points to live memory or is null, or has a false length that the parser must reject
    // before it reads.
    unsafe { Template::new(entries.as_ptr(), ulong(entries.len())) }
}

fn code(entries: &[CK_ATTRIBUTE]) -> ReturnCode {
    template(entries).attributes().unwrap_err().code
}

#[test]
fn attributes_are_read_at_any_address() {
    let class = CKO_SECRET_KEY.to_ne_bytes();
    let odd: Vec<u8> = [&[0], class.as_slice()].concat();
    let entries = [entry(CKA_CLASS, &odd[1..]), entry(CKA_TOKEN, &[1]), entry(CKA_LABEL, b"x")];
    let mut room = vec![0u8; 1 + size_of_val(&entries)];
    // SAFETY: `room` is one byte longer than `entries`, so the copy fits at offset 1.
    unsafe {
        let source = entries.as_ptr().cast::<u8>();
        std::ptr::copy_nonoverlapping(source, room.as_mut_ptr().wrapping_add(1), size_of_val(&entries));
    }
    // SAFETY: `room` holds three entries at offset 1, and their values are still live.
    let misaligned = unsafe { Template::new(room.as_ptr().wrapping_add(1).cast(), 3) };
    let attributes = misaligned.attributes().unwrap();
    assert_eq!(attributes.ulong(AttributeType::CLASS), Some(widen(CKO_SECRET_KEY)));
    assert_eq!(attributes.bool(AttributeType::TOKEN), Some(true));
    assert_eq!(attributes.bytes(AttributeType::LABEL), Some(b"x".as_slice()));
}

#[test]
fn wrong_lengths_are_refused() {
    let lying = |kind, pointer: *const u8, len| CK_ATTRIBUTE {
        type_: kind,
        pValue: pointer.cast_mut().cast(),
        ulValueLen: len,
    };
    let value = [1u8; 16];
    assert_eq!(code(&[lying(CKA_LABEL, value.as_ptr(), CK_ULONG::MAX)]), ReturnCode::ATTRIBUTE_VALUE_INVALID);
    assert_eq!(code(&[lying(CKA_LABEL, std::ptr::null(), 3)]), ReturnCode::ARGUMENTS_BAD);
    assert_eq!(code(&[entry(CKA_TOKEN, &value[..2])]), ReturnCode::ATTRIBUTE_VALUE_INVALID);
    assert_eq!(code(&[entry(CKA_TOKEN, &[])]), ReturnCode::ATTRIBUTE_VALUE_INVALID);
    assert_eq!(code(&[entry(CKA_CLASS, &value[..ULONG_SIZE / 2])]), ReturnCode::ATTRIBUTE_VALUE_INVALID);
    assert_eq!(
        code(&[entry(ulong(AttributeType::START_DATE.0), &value[..7])]),
        ReturnCode::ATTRIBUTE_VALUE_INVALID
    );
    assert_eq!(
        code(&[entry(ulong(AttributeType::ALLOWED_MECHANISMS.0), &value[..9])]),
        ReturnCode::ATTRIBUTE_VALUE_INVALID
    );
    assert_eq!(
        code(&[entry(CKA_WRAP_TEMPLATE, &value[..ATTRIBUTE_SIZE - 8])]),
        ReturnCode::ATTRIBUTE_VALUE_INVALID
    );
    assert_eq!(code(&[entry(0x8000_1234, b"x")]), ReturnCode::ATTRIBUTE_TYPE_INVALID);
    assert_eq!(code(&[entry(CKA_TOKEN, &[1]), entry(CKA_TOKEN, &[0])]), ReturnCode::TEMPLATE_INCONSISTENT);
    for count in [1, CK_ULONG::MAX] {
        // SAFETY: `Template::new` accepts a null pointer, and never reads through it.
        let nothing = unsafe { Template::new(std::ptr::null(), count) };
        assert_eq!(nothing.attributes().unwrap_err().code, ReturnCode::ARGUMENTS_BAD);
    }
    // SAFETY: The parser rejects an impossible count before it reads the array.
    let endless = unsafe { Template::new([entry(CKA_TOKEN, &[1])].as_ptr(), CK_ULONG::MAX) };
    assert_eq!(endless.attributes().unwrap_err().code, ReturnCode::ARGUMENTS_BAD);
}

#[test]
fn repeated_attribute_counts_once() {
    let attributes = template(&[entry(CKA_TOKEN, &[1]), entry(CKA_TOKEN, &[1])]).attributes().unwrap();
    assert_eq!((attributes.len(), attributes.bool(AttributeType::TOKEN)), (1, Some(true)));
}

#[test]
fn templates_nest_only_so_deep() {
    let mut innermost = [entry(CKA_TOKEN, &[1])];
    let mut chain: Vec<Box<[CK_ATTRIBUTE; 1]>> = vec![Box::new(innermost)];
    for depth in 1..=limits::MAX_TEMPLATE_DEPTH + 1 {
        let outer = nested(CKA_WRAP_TEMPLATE, chain.last().unwrap().as_slice());
        chain.push(Box::new([outer]));
        let result = template(chain.last().unwrap().as_slice()).attributes();
        assert_eq!(result.is_ok(), depth <= limits::MAX_TEMPLATE_DEPTH, "{depth}");
    }
    // One that contains itself.
    innermost[0].type_ = CKA_WRAP_TEMPLATE;
    innermost[0].pValue = innermost.as_mut_ptr().cast();
    innermost[0].ulValueLen = ulong(ATTRIBUTE_SIZE);
    assert_eq!(code(&innermost), ReturnCode::TEMPLATE_INCONSISTENT);
}

#[test]
fn a_search_for_the_unknown_finds_nothing() {
    let class = CK_ULONG::to_ne_bytes(0xce53_4353);
    assert_eq!(template(&[entry(CKA_CLASS, &class)]).search_criteria().unwrap(), None);
    assert_eq!(template(&[entry(0xce53_4363, &class)]).search_criteria().unwrap(), None);
    assert_eq!(template(&[entry(CKA_TOKEN, &class)]).search_criteria().unwrap(), None);
    assert_eq!(template(&[entry(CKA_TOKEN, &[1]), entry(CKA_TOKEN, &[0])]).search_criteria().unwrap(), None);
    assert_eq!(template(&[]).search_criteria().unwrap(), Some(Attributes::new()));
    let twice = template(&[entry(CKA_TOKEN, &[1]), entry(CKA_TOKEN, &[1])]).search_criteria().unwrap();
    assert_eq!(twice.map(|wanted| wanted.len()), Some(1));
}

#[test]
fn answers_fill_what_they_can() {
    let (mut label, mut short, mut token) = ([0u8; 8], [0u8; 2], [9u8]);
    let mut entries = [
        entry(CKA_LABEL, &label),
        entry(CKA_LABEL, &short),
        nested(CKA_LABEL, &[]),
        entry(CKA_TOKEN, &token),
        entry(ulong(AttributeType::VALUE.0), &[]),
        entry(0x8000_1234, &[]),
    ];
    entries[0].pValue = label.as_mut_ptr().cast();
    entries[1].pValue = short.as_mut_ptr().cast();
    entries[2].pValue = std::ptr::null_mut();
    entries[3].pValue = token.as_mut_ptr().cast();
    // SAFETY: The entries' pointers are null or to arrays of their lengths.
    let query = unsafe { AttributeQuery::new(entries.as_mut_ptr(), 6) };
    assert_eq!(query.types().unwrap()[3], AttributeType::TOKEN);
    let answer = |kind| match kind {
        AttributeType::LABEL => Some(AttributeResult::Value(b"name".as_slice().into())),
        AttributeType::TOKEN => Some(AttributeResult::Value(true.into())),
        AttributeType::VALUE => Some(AttributeResult::Sensitive),
        _ => None,
    };
    assert_eq!(query.write_results(answer).unwrap_err().code, ReturnCode::ATTRIBUTE_SENSITIVE);
    let lens = entries.map(|entry| entry.ulValueLen);
    assert_eq!(lens, [4, CK_ULONG::MAX, 4, 1, CK_ULONG::MAX, CK_ULONG::MAX]);
    assert_eq!((&label, short, token), (b"name\0\0\0\0", [0; 2], [1]));
}

#[test]
fn nested_answers_come_in_three_steps() {
    let value =
        Attributes::new().with(AttributeType::TOKEN, true).with(AttributeType::LABEL, b"abc".as_slice());
    let answer = |_| Some(AttributeResult::Value(Value::Template(value.clone())));
    let ask = |outer: &mut CK_ATTRIBUTE| {
        // SAFETY: The pointer is null or to two entries, with pointers that are null or to buffers of their
        // lengths.
        unsafe { AttributeQuery::new(outer, 1) }.write_results(answer)
    };
    let mut outer = nested(CKA_WRAP_TEMPLATE, &[]);
    outer.pValue = std::ptr::null_mut();
    ask(&mut outer).unwrap();
    assert_eq!({ outer.ulValueLen }, 2 * ulong(ATTRIBUTE_SIZE));

    let none = CK_ATTRIBUTE { type_: 0, pValue: std::ptr::null_mut(), ulValueLen: 0 };
    let mut inner = [none; 2];
    outer.pValue = inner.as_mut_ptr().cast();
    ask(&mut outer).unwrap();
    assert_eq!((inner[0].type_, inner[0].ulValueLen), (CKA_TOKEN, 1));
    assert_eq!((inner[1].type_, inner[1].ulValueLen), (CKA_LABEL, 3));

    let (mut token, mut label) = ([0u8], [0u8; 3]);
    inner[0].pValue = token.as_mut_ptr().cast();
    inner[1].pValue = label.as_mut_ptr().cast();
    outer.pValue = inner.as_mut_ptr().cast();
    ask(&mut outer).unwrap();
    assert_eq!((token, &label), ([1], b"abc"));
    outer.ulValueLen = ulong(ATTRIBUTE_SIZE);
    assert_eq!(ask(&mut outer).unwrap_err().code, ReturnCode::BUFFER_TOO_SMALL);
}

/// If the application doesn't expect a nested template, its buffer may have any bytes instead of attributes
/// with valid pointers.
#[test]
fn nested_templates_are_filled_in_only_if_the_application_expects_them() {
    let inner = Attributes::new().with(AttributeType::LABEL, b"abc".as_slice());
    let value = Attributes::new().with(AttributeType::WRAP_TEMPLATE, Value::Template(inner));
    let answer = |_| Some(AttributeResult::Value(Value::Template(value.clone())));
    let ask = |outer: &mut CK_ATTRIBUTE| {
        // SAFETY: The pointer leads to an entry, with a pointer to as many bytes as it says.
        unsafe { AttributeQuery::new(outer, 1) }.write_results(answer)
    };
    let room = [0xa5_u8; 2 * ATTRIBUTE_SIZE];
    let mut middle = [entry(CKA_LABEL, &room)];
    let mut outer = nested(CKA_WRAP_TEMPLATE, &middle);
    outer.pValue = middle.as_mut_ptr().cast();
    assert_eq!(ask(&mut outer).unwrap_err().code, ReturnCode::BUFFER_TOO_SMALL);
    assert_eq!((middle[0].type_, middle[0].ulValueLen), (CKA_WRAP_TEMPLATE, CK_UNAVAILABLE_INFORMATION));
    assert_eq!(room, [0xa5; 2 * ATTRIBUTE_SIZE]);

    let mut text = [0_u8; 3];
    let mut label = entry(CKA_LABEL, &[]);
    (label.pValue, label.ulValueLen) = (text.as_mut_ptr().cast(), 3);
    let mut last = [label];
    middle[0] = nested(CKA_WRAP_TEMPLATE, &[]);
    (middle[0].pValue, middle[0].ulValueLen) = (last.as_mut_ptr().cast(), ulong(ATTRIBUTE_SIZE));
    outer = nested(CKA_WRAP_TEMPLATE, &[]);
    (outer.pValue, outer.ulValueLen) = (middle.as_mut_ptr().cast(), ulong(ATTRIBUTE_SIZE));
    ask(&mut outer).unwrap();
    assert_eq!(&text, b"abc");
}

/// Returns the length that the application gets for a value, and what the module reads from those bytes
/// again.
fn round_trip(kind: AttributeType, value: &Value) -> Result<(usize, Value)> {
    let mut room = [0_u8; 32];
    let mut entries =
        [CK_ATTRIBUTE { type_: ulong(kind.0), pValue: room.as_mut_ptr().cast(), ulValueLen: 32 }];
    // SAFETY: The entry points to as many bytes as it says.
    let query = unsafe { AttributeQuery::new(entries.as_mut_ptr(), 1) };
    query.write_results(|_| Some(AttributeResult::Value(value.clone())))?;
    Ok((to_usize(entries[0].ulValueLen), template(&entries).attributes()?.remove(kind).unwrap()))
}

#[test]
fn numbers_have_the_width_of_ck_ulong_and_are_never_truncated() {
    for (kind, value, count, fits) in [
        (AttributeType::VALUE_LEN, Value::Ulong(32), 1, true),
        (AttributeType::KEY_GEN_MECHANISM, Value::Ulong(u64::MAX), 1, true),
        (AttributeType::ALLOWED_MECHANISMS, Value::Mechanisms(vec![1, 0x8000_1087, 3]), 3, true),
        (AttributeType::VALUE_LEN, Value::Ulong(1 << 32 | 32), 1, !IS_NARROW),
        (AttributeType::ALLOWED_MECHANISMS, Value::Mechanisms(vec![1, 1 << 32 | 3]), 2, !IS_NARROW),
    ] {
        let result = round_trip(kind, &value).map_err(|error| error.code);
        assert_eq!(
            result,
            if fits { Ok((count * ULONG_SIZE, value)) } else { Err(ReturnCode::ATTRIBUTE_TYPE_INVALID) }
        );
    }
}
