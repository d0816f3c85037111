//! Attributes with the names and formats of cloudhsm-cli.

pub(crate) mod key_length;

use serde_json::{Value as Json, json};
use strongroom_model::{AttributeType, Attributes, Blob, KeyType, ObjectClass, ObjectInfo, Value};

use crate::error::{CliError, ErrorCode, Hint};

/// The format of an attribute's value.
#[derive(Clone, Copy)]
enum Form {
    Bool,
    Text,
    Number,
    Hex,
    Class,
    KeyType,
    Curve,
}

/// The attributes that commands show and filter by.
const KNOWN: &[(&str, AttributeType, Form)] = &[
    ("key-type", AttributeType::KEY_TYPE, Form::KeyType),
    ("label", AttributeType::LABEL, Form::Text),
    ("id", AttributeType::ID, Form::Hex),
    ("check-value", AttributeType::CHECK_VALUE, Form::Hex),
    ("class", AttributeType::CLASS, Form::Class),
    ("encrypt", AttributeType::ENCRYPT, Form::Bool),
    ("decrypt", AttributeType::DECRYPT, Form::Bool),
    ("token", AttributeType::TOKEN, Form::Bool),
    ("always-sensitive", AttributeType::ALWAYS_SENSITIVE, Form::Bool),
    ("derive", AttributeType::DERIVE, Form::Bool),
    ("destroyable", AttributeType::DESTROYABLE, Form::Bool),
    ("extractable", AttributeType::EXTRACTABLE, Form::Bool),
    ("local", AttributeType::LOCAL, Form::Bool),
    ("modifiable", AttributeType::MODIFIABLE, Form::Bool),
    ("never-extractable", AttributeType::NEVER_EXTRACTABLE, Form::Bool),
    ("private", AttributeType::PRIVATE, Form::Bool),
    ("sensitive", AttributeType::SENSITIVE, Form::Bool),
    ("sign", AttributeType::SIGN, Form::Bool),
    ("trusted", AttributeType::TRUSTED, Form::Bool),
    ("unwrap", AttributeType::UNWRAP, Form::Bool),
    ("verify", AttributeType::VERIFY, Form::Bool),
    ("wrap", AttributeType::WRAP, Form::Bool),
    ("wrap-with-trusted", AttributeType::WRAP_WITH_TRUSTED, Form::Bool),
    ("curve", AttributeType::EC_PARAMS, Form::Curve),
    ("ec-point", AttributeType::EC_POINT, Form::Hex),
    ("public-exponent", AttributeType::PUBLIC_EXPONENT, Form::Hex),
    ("modulus", AttributeType::MODULUS, Form::Hex),
    ("modulus-size-bits", AttributeType::MODULUS_BITS, Form::Number),
];

const CLASSES: [(&str, ObjectClass); 3] = [
    ("public-key", ObjectClass::PublicKey),
    ("private-key", ObjectClass::PrivateKey),
    ("secret-key", ObjectClass::SecretKey),
];

const KEY_TYPES: [(&str, KeyType); 13] = [
    ("rsa", KeyType::Rsa),
    ("ec", KeyType::Ec),
    ("ec-edwards", KeyType::EcEdwards),
    ("ec-montgomery", KeyType::EcMontgomery),
    ("dsa", KeyType::Dsa),
    ("dh", KeyType::Dh),
    ("des3", KeyType::Des3),
    ("chacha20", KeyType::ChaCha20),
    ("aes", KeyType::Aes),
    ("generic-secret", KeyType::GenericSecret),
    ("ml-dsa", KeyType::MlDsa),
    ("ml-kem", KeyType::MlKem),
    ("slh-dsa", KeyType::SlhDsa),
];

/// Curves with the DER encoding of their object identifiers (SEC 2, RFC 5639, RFC 8410). A second name of a curve follows the
/// first.
const CURVES: [(&str, &[u8]); 13] = [
    ("secp224r1", &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x21]),
    ("secp256r1", &[0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07]),
    ("secp384r1", &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x22]),
    ("secp521r1", &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x23]),
    ("secp256k1", &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x0a]),
    ("prime256v1", &[0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07]),
    ("brainpoolP256r1", &[0x06, 0x09, 0x2b, 0x24, 0x03, 0x03, 0x02, 0x08, 0x01, 0x01, 0x07]),
    ("brainpoolP384r1", &[0x06, 0x09, 0x2b, 0x24, 0x03, 0x03, 0x02, 0x08, 0x01, 0x01, 0x0b]),
    ("brainpoolP512r1", &[0x06, 0x09, 0x2b, 0x24, 0x03, 0x03, 0x02, 0x08, 0x01, 0x01, 0x0d]),
    ("ed25519", &[0x06, 0x03, 0x2b, 0x65, 0x70]),
    ("ed448", &[0x06, 0x03, 0x2b, 0x65, 0x71]),
    ("x25519", &[0x06, 0x03, 0x2b, 0x65, 0x6e]),
    ("x448", &[0x06, 0x03, 0x2b, 0x65, 0x6f]),
];

/// Returns the types of all attributes that [`shown`] formats.
pub(crate) fn known_types() -> Vec<AttributeType> {
    KNOWN.iter().map(|(_, attribute, _)| *attribute).collect()
}

/// Formats an attribute as a JSON member. Returns `None` for attributes that commands don't show.
pub(crate) fn to_json_member(attribute: AttributeType, value: &Value) -> Option<(&'static str, Json)> {
    let (name, _, form) = KNOWN.iter().find(|(_, known, _)| *known == attribute)?;
    let json = match (form, value) {
        (Form::Class, Value::Ulong(class)) => {
            let class = ObjectClass::from_ck(*class)?;
            json!(CLASSES.iter().find(|(_, known)| *known == class)?.0)
        }
        (Form::KeyType, Value::Ulong(key_type)) => json!(key_type_name(KeyType::from_ck(*key_type)?)),
        (Form::Curve, Value::Bytes(oid)) => match CURVES.iter().find(|(_, known)| *known == oid.as_slice()) {
            Some((name, _)) => json!(name),
            None => json!(hex(oid)),
        },
        (Form::Text, Value::Bytes(text)) => json!(String::from_utf8_lossy(text)),
        (_, Value::Bytes(bytes)) => json!(hex(bytes)),
        (_, Value::Bool(value)) => json!(value),
        (_, Value::Ulong(number)) => json!(number),
        _ => return None,
    };
    Some((name, json))
}

/// Returns true if the attribute is a boolean.
pub(crate) fn is_flag(attribute: AttributeType) -> bool {
    KNOWN.iter().any(|(_, known, form)| *known == attribute && matches!(form, Form::Bool))
}

/// Returns the name of an attribute.
pub(crate) fn name(attribute: AttributeType) -> &'static str {
    KNOWN.iter().find(|(_, known, _)| *known == attribute).map_or("other", |(name, _, _)| name)
}

/// Returns the values that an attribute can have, if they have names.
pub(crate) fn choices(name: &str) -> Vec<&'static str> {
    match KNOWN.iter().find(|(known, _, _)| *known == name).map(|(_, _, form)| form) {
        Some(Form::Bool) => vec!["true", "false"],
        Some(Form::Class) => CLASSES.map(|(name, _)| name).into(),
        Some(Form::KeyType) => KEY_TYPES.map(|(name, _)| name).into(),
        Some(Form::Curve) => CURVES.map(|(name, _)| name).into(),
        _ => Vec::new(),
    }
}

/// Parses the name and the value of an attribute.
pub(crate) fn parse(name: &str, value: &str) -> Result<(AttributeType, Value), CliError> {
    let Some((_, attribute, form)) = KNOWN.iter().find(|(known, _, _)| *known == name) else {
        return Err(CliError::new(ErrorCode::Usage, format!("there is no attribute {name:?}. {}", names())));
    };
    Ok((*attribute, parse_value(*form, value).ok_or_else(|| wrong_value(name, value))?))
}

fn wrong_value(name: &str, value: &str) -> CliError {
    let error = CliError::new(ErrorCode::Usage, format!("{value:?} can't be the value of {name}"));
    let name = name.trim_start_matches("attr.");

    let sentence = if name == "id" {
        format!("Write an ID in hexadecimal. This text is {}.", hex(value.as_bytes()))
    } else if choices(name).is_empty() {
        return error;
    } else {
        format!("Write one of: {}.", choices(name).join(", "))
    };
    error.with_hint(Hint::new(sentence))
}

/// Parses a list of `NAME=VALUE` into a template.
pub(crate) fn template(texts: &[String]) -> Result<Attributes, CliError> {
    let mut template = Attributes::new();
    for text in texts {
        let (name, value) = text.split_once('=').ok_or_else(|| {
            CliError::new(ErrorCode::Usage, format!("the attribute {text:?} has no =; it's NAME=VALUE"))
        })?;
        let (attribute, value) = parse(name, value)?;
        if template.contains(attribute) {
            return Err(CliError::new(ErrorCode::Usage, format!("the attribute {name} is given twice")));
        }
        template.set(attribute, value);
    }
    Ok(template)
}

/// Returns the value of `CKA_EC_PARAMS` for the name of a curve.
pub(crate) fn curve(name: &str) -> Result<Value, CliError> {
    parse("curve", name).map(|(_, value)| value).map_err(|_| {
        let names: Vec<&str> = CURVES.iter().map(|(name, _)| *name).collect();
        CliError::new(
            ErrorCode::Usage,
            format!("there is no curve {name:?}; curves are {}", names.join(", ")),
        )
    })
}

/// Returns the type of keys on a curve.
pub(crate) fn curve_type(name: &str) -> KeyType {
    match name {
        "ed25519" | "ed448" => KeyType::EcEdwards,
        "x25519" | "x448" => KeyType::EcMontgomery,
        _ => KeyType::Ec,
    }
}

/// Parses hexadecimal digits, with or without 0x before them.
pub(crate) fn parse_hex(text: &str) -> Result<Blob, CliError> {
    let bytes = strongroom_model::parse_hex(text.strip_prefix("0x").unwrap_or(text));
    bytes.map(Blob::from).ok_or_else(|| {
        CliError::new(ErrorCode::Usage, format!("{text:?} isn't hexadecimal; it looks like 0x01af"))
    })
}

fn names() -> String {
    let names: Vec<&str> = KNOWN.iter().map(|(name, _, _)| *name).collect();
    format!("Attributes: {}", names.join(", "))
}

/// Returns the name of a key type.
pub(crate) fn key_type_name(key_type: KeyType) -> &'static str {
    // Keys for one HMAC mechanism are shown as generic secrets.
    KEY_TYPES.iter().find(|(_, known)| key_type.serves(*known)).map_or("other", |(name, _)| name)
}

/// Returns the name of an object class.
pub(crate) fn class_name(class: ObjectClass) -> &'static str {
    if class == ObjectClass::Certificate {
        return "certificate";
    }
    CLASSES.iter().find(|(_, known)| *known == class).map_or("other", |(name, _)| name)
}

/// Returns the size of a key in bits, or `None` if its size is the number of a parameter set.
pub(crate) fn bits(info: &ObjectInfo) -> Option<u32> {
    match (info.class, info.key_type) {
        (_, Some(KeyType::MlDsa | KeyType::MlKem | KeyType::SlhDsa)) => None,
        (ObjectClass::SecretKey, _) => Some(info.size * 8),
        _ => Some(info.size),
    }
}

/// A filter for keys. A key must match the reference and all attributes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Filter {
    pub(crate) reference: Option<u64>,
    pub(crate) template: Attributes,
}

impl Filter {
    pub(crate) fn parse(texts: &[String]) -> Result<Self, CliError> {
        let mut filter = Self::default();
        for text in texts {
            let Some((name, value)) = text.split_once('=') else {
                return Err(CliError::new(ErrorCode::Usage, format!("the filter {text:?} has no =; {HOW}")));
            };
            if name == "key-reference" {
                let digits = value.trim_start_matches("0x");
                let reference = u64::from_str_radix(digits, 16).map_err(|_| {
                    CliError::new(
                        ErrorCode::Usage,
                        format!("{value:?} isn't a key reference; one looks like 0x000000000000002a"),
                    )
                })?;
                filter.reference = Some(reference);
                continue;
            }
            let known =
                name.strip_prefix("attr.").and_then(|name| KNOWN.iter().find(|(known, _, _)| *known == name));
            let Some((_, attribute, form)) = known else {
                return Err(CliError::new(
                    ErrorCode::Usage,
                    format!("the filter {text:?} names no attribute; {HOW}. {}", names()),
                ));
            };
            let value = parse_value(*form, value).ok_or_else(|| wrong_value(name, value))?;
            filter.template.set(*attribute, value);
        }
        Ok(filter)
    }
}

const HOW: &str = "a filter is attr.NAME=VALUE or key-reference=0x...";

fn parse_value(form: Form, text: &str) -> Option<Value> {
    Some(match form {
        Form::Bool => Value::Bool(text.parse().ok()?),
        Form::Text => Value::from(text.as_bytes()),
        Form::Number => Value::Ulong(text.parse().ok()?),
        Form::Hex => Value::from(strongroom_model::parse_hex(text.strip_prefix("0x").unwrap_or(text))?),
        Form::Class => Value::Ulong(CLASSES.iter().find(|(name, _)| *name == text)?.1.to_ck()),
        Form::KeyType => Value::Ulong(KEY_TYPES.iter().find(|(name, _)| *name == text)?.1.to_ck()),
        Form::Curve => Value::from(CURVES.iter().find(|(name, _)| *name == text)?.1),
    })
}

/// Formats bytes in hexadecimal, with 0x in front.
pub(crate) fn hex(bytes: &[u8]) -> String {
    format!("0x{}", strongroom_model::hex(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(texts: &[&str]) -> Result<Filter, CliError> {
        Filter::parse(&texts.iter().map(ToString::to_string).collect::<Vec<_>>())
    }

    #[test]
    fn filters_become_templates() {
        let filter =
            parse(&["attr.label=a=b", "attr.class=private-key", "attr.id=0x01ff", "key-reference=0x2a"])
                .unwrap();
        let template = Attributes::new()
            .with(AttributeType::LABEL, &b"a=b"[..])
            .with(AttributeType::CLASS, ObjectClass::PrivateKey.to_ck())
            .with(AttributeType::ID, &[1, 255][..]);
        assert_eq!(filter, Filter { reference: Some(42), template });
    }

    #[test]
    fn malformed_filter_is_refused() {
        for text in [
            "label",
            "attr.label",
            "attr.colour=red",
            "attr.sign=maybe",
            "attr.id=0x1",
            "attr.id=0x+1",
            "key-reference=x",
            "attr.id=é",
        ] {
            assert!(parse(&[text]).is_err(), "{text}");
        }
    }

    #[test]
    fn listed_values_are_valid_filters() {
        for (name, attribute, form) in KNOWN {
            let value = match form {
                Form::Bool => Value::Bool(true),
                Form::Text => Value::from(&b"some text"[..]),
                Form::Number => Value::Ulong(2048),
                Form::Hex => Value::from(&[1, 0, 1][..]),
                Form::Class => Value::Ulong(ObjectClass::SecretKey.to_ck()),
                Form::KeyType => Value::Ulong(KeyType::Aes.to_ck()),
                Form::Curve => Value::from(CURVES[1].1),
            };
            let (shown_name, json) = to_json_member(*attribute, &value).unwrap();
            assert_eq!(shown_name, *name);
            let text = json.as_str().map_or_else(|| json.to_string(), str::to_string);
            let filter = parse(&[&format!("attr.{name}={text}")]).unwrap();
            assert_eq!(filter.template.get(*attribute), Some(&value), "{name}");
        }
    }
}
