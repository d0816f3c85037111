//! Converts PKCS#11 attributes to and from the names and value formats of cloudhsm-cli, and parses key
//! filters.

pub(crate) mod key_id;
pub(crate) mod key_length;

use std::fmt::Write;

use serde_json::{Value as Json, json};
use strongroom_model::{AttributeType, Attributes, Blob, KeyType, ObjectClass, ObjectInfo, Value};

use crate::error::{CliError, ErrorCode, Hint};

/// How an attribute's value is written on the command line and in JSON.
#[derive(Clone, Copy)]
enum ValueFormat {
    Bool,
    Text,
    Number,
    Hex,
    Class,
    KeyType,
    Curve,
}

/// The attributes that commands show and accept in filters, with their names in cloudhsm-cli.
const KNOWN_ATTRIBUTES: &[(&str, AttributeType, ValueFormat)] = &[
    ("key-type", AttributeType::KEY_TYPE, ValueFormat::KeyType),
    ("label", AttributeType::LABEL, ValueFormat::Text),
    ("id", AttributeType::ID, ValueFormat::Hex),
    ("check-value", AttributeType::CHECK_VALUE, ValueFormat::Hex),
    ("class", AttributeType::CLASS, ValueFormat::Class),
    ("encrypt", AttributeType::ENCRYPT, ValueFormat::Bool),
    ("decrypt", AttributeType::DECRYPT, ValueFormat::Bool),
    ("token", AttributeType::TOKEN, ValueFormat::Bool),
    ("always-sensitive", AttributeType::ALWAYS_SENSITIVE, ValueFormat::Bool),
    ("derive", AttributeType::DERIVE, ValueFormat::Bool),
    ("destroyable", AttributeType::DESTROYABLE, ValueFormat::Bool),
    ("extractable", AttributeType::EXTRACTABLE, ValueFormat::Bool),
    ("local", AttributeType::LOCAL, ValueFormat::Bool),
    ("modifiable", AttributeType::MODIFIABLE, ValueFormat::Bool),
    ("never-extractable", AttributeType::NEVER_EXTRACTABLE, ValueFormat::Bool),
    ("private", AttributeType::PRIVATE, ValueFormat::Bool),
    ("sensitive", AttributeType::SENSITIVE, ValueFormat::Bool),
    ("sign", AttributeType::SIGN, ValueFormat::Bool),
    ("trusted", AttributeType::TRUSTED, ValueFormat::Bool),
    ("unwrap", AttributeType::UNWRAP, ValueFormat::Bool),
    ("verify", AttributeType::VERIFY, ValueFormat::Bool),
    ("wrap", AttributeType::WRAP, ValueFormat::Bool),
    ("wrap-with-trusted", AttributeType::WRAP_WITH_TRUSTED, ValueFormat::Bool),
    ("curve", AttributeType::EC_PARAMS, ValueFormat::Curve),
    ("ec-point", AttributeType::EC_POINT, ValueFormat::Hex),
    ("public-exponent", AttributeType::PUBLIC_EXPONENT, ValueFormat::Hex),
    ("modulus", AttributeType::MODULUS, ValueFormat::Hex),
    ("modulus-size-bits", AttributeType::MODULUS_BITS, ValueFormat::Number),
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

/// The curve names, each with the DER encoding of its object identifier (SEC 2, RFC 5639, RFC 8410). If a
/// curve has two names, the output uses the first.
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

/// The explanation of the filter syntax in error messages.
const FILTER_SYNTAX: &str = "a filter is attr.NAME=VALUE or key-reference=0x...";

/// Returns the types of all attributes that commands show.
pub(crate) fn known_types() -> Vec<AttributeType> {
    KNOWN_ATTRIBUTES.iter().map(|(_, attribute, _)| *attribute).collect()
}

/// Returns cloudhsm-cli's name for an attribute, or `"other"` if commands don't show the attribute.
pub(crate) fn name(attribute: AttributeType) -> &'static str {
    find_by_type(attribute).map_or("other", |(name, _)| name)
}

/// Returns whether an attribute is one of the booleans that commands show.
pub(crate) fn is_flag(attribute: AttributeType) -> bool {
    matches!(find_by_type(attribute), Some((_, ValueFormat::Bool)))
}

/// Returns the possible values of the attribute `name`, or an empty list if its values aren't an enumeration.
pub(crate) fn choices(name: &str) -> Vec<&'static str> {
    match find_by_name(name).map(|(_, format)| format) {
        Some(ValueFormat::Bool) => vec!["true", "false"],
        Some(ValueFormat::Class) => CLASSES.map(|(name, _)| name).into(),
        Some(ValueFormat::KeyType) => KEY_TYPES.map(|(name, _)| name).into(),
        Some(ValueFormat::Curve) => CURVES.map(|(name, _)| name).into(),
        _ => Vec::new(),
    }
}

/// Returns the name and the JSON value of an attribute, or `None` if commands don't show the attribute.
pub(crate) fn to_json_member(attribute: AttributeType, value: &Value) -> Option<(&'static str, Json)> {
    let (name, format) = find_by_type(attribute)?;
    let json = match (format, value) {
        (ValueFormat::Class, Value::Ulong(class)) => {
            let class = ObjectClass::from_ck(*class)?;
            json!(CLASSES.iter().find(|(_, known)| *known == class)?.0)
        }
        (ValueFormat::KeyType, Value::Ulong(key_type)) => json!(key_type_name(KeyType::from_ck(*key_type)?)),
        (ValueFormat::Curve, Value::Bytes(oid)) => {
            match CURVES.iter().find(|(_, known)| *known == oid.as_slice()) {
                Some((name, _)) => json!(name),
                None => json!(hex(oid)),
            }
        }
        (ValueFormat::Text, Value::Bytes(text)) => json!(String::from_utf8_lossy(text)),
        (_, Value::Bytes(bytes)) => json!(hex(bytes)),
        (_, Value::Bool(value)) => json!(value),
        (_, Value::Ulong(number)) => json!(number),
        _ => return None,
    };
    Some((name, json))
}

/// Returns cloudhsm-cli's name for a key type.
pub(crate) fn key_type_name(key_type: KeyType) -> &'static str {
    // Unlike `==`, `serves` also matches a subtype with its general type. So an HMAC key is shown as
    // `generic-secret`, for example.
    KEY_TYPES.iter().find(|(_, known)| key_type.serves(*known)).map_or("other", |(name, _)| name)
}

/// Returns the name that commands print for an object class.
pub(crate) fn class_name(class: ObjectClass) -> &'static str {
    // `CLASSES` has only the key classes, because it also defines the values that key filters accept.
    if class == ObjectClass::Certificate {
        return "certificate";
    }
    CLASSES.iter().find(|(_, known)| *known == class).map_or("other", |(name, _)| name)
}

/// Returns the size of a key in bits, or `None` for the post-quantum types, which have a parameter set
/// instead.
pub(crate) fn bits(info: &ObjectInfo) -> Option<u32> {
    match (info.class, info.key_type) {
        (_, Some(KeyType::MlDsa | KeyType::MlKem | KeyType::SlhDsa)) => None,
        // `size` is in bytes for a secret key, and in bits for other keys.
        (ObjectClass::SecretKey, _) => Some(info.size * 8),
        _ => Some(info.size),
    }
}

/// Parses an attribute from its name and value on the command line.
pub(crate) fn parse(name: &str, value: &str) -> Result<(AttributeType, Value), CliError> {
    let Some((attribute, format)) = find_by_name(name) else {
        let message = format!("there is no attribute {name:?}. {}", list_known_names());
        return Err(CliError::new(ErrorCode::Usage, message));
    };

    let value = parse_value(format, value).ok_or_else(|| invalid_value_error(name, value))?;
    Ok((attribute, value))
}

/// Parses `NAME=VALUE` arguments into a template. Each attribute may occur only once.
pub(crate) fn template(arguments: &[String]) -> Result<Attributes, CliError> {
    let mut template = Attributes::new();
    for argument in arguments {
        let Some((name, value)) = argument.split_once('=') else {
            let message = format!("the attribute {argument:?} has no =; write NAME=VALUE");
            return Err(CliError::new(ErrorCode::Usage, message));
        };

        let (attribute, value) = parse(name, value)?;
        if template.contains(attribute) {
            return Err(CliError::new(ErrorCode::Usage, format!("the attribute {name} is given twice")));
        }
        template.set(attribute, value);
    }
    Ok(template)
}

/// Returns the value of `CKA_EC_PARAMS` for a named curve.
pub(crate) fn curve(name: &str) -> Result<Value, CliError> {
    parse_value(ValueFormat::Curve, name).ok_or_else(|| {
        let message = format!("there is no curve {name:?}; curves are {}", choices("curve").join(", "));
        CliError::new(ErrorCode::Usage, message)
    })
}

/// Returns the PKCS#11 key type of keys on a named curve.
pub(crate) fn curve_type(name: &str) -> KeyType {
    match name {
        "ed25519" | "ed448" => KeyType::EcEdwards,
        "x25519" | "x448" => KeyType::EcMontgomery,
        _ => KeyType::Ec,
    }
}

/// Parses hexadecimal digits with an optional `0x` prefix.
pub(crate) fn parse_hex(text: &str) -> Result<Blob, CliError> {
    decode_hex(text).map(Blob::from).ok_or_else(|| {
        CliError::new(ErrorCode::Usage, format!("{text:?} isn't hexadecimal; write a value such as 0x01af"))
    })
}

/// Formats bytes in hexadecimal with a `0x` prefix.
pub(crate) fn hex(bytes: &[u8]) -> String {
    format!("0x{}", strongroom_model::hex(bytes))
}

/// Percent-encodes a label or an ID for a URI or a file name. Only the unreserved characters of RFC 3986,
/// section 2.3, are kept.
pub(crate) fn percent_encoded(bytes: &[u8]) -> String {
    let mut text = String::new();
    for &byte in bytes {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            text.push(byte.into());
        } else {
            // Writing to a string can't fail.
            let _ = write!(text, "%{byte:02X}");
        }
    }
    text
}

/// The conditions by which a command selects keys. A key must meet all of them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Filter {
    /// The key reference, which is the key's handle.
    pub(crate) reference: Option<u64>,
    /// The attribute values that the key must have.
    pub(crate) template: Attributes,
}

impl Filter {
    /// Parses arguments of the format `attr.NAME=VALUE` or `key-reference=0x...`.
    pub(crate) fn parse(arguments: &[String]) -> Result<Self, CliError> {
        let mut filter = Self::default();
        for argument in arguments {
            filter.add_condition(argument)?;
        }
        Ok(filter)
    }

    fn add_condition(&mut self, condition: &str) -> Result<(), CliError> {
        let Some((name, value)) = condition.split_once('=') else {
            let message = format!("the filter {condition:?} has no =; {FILTER_SYNTAX}");
            return Err(CliError::new(ErrorCode::Usage, message));
        };

        if name == "key-reference" {
            self.reference = Some(parse_key_reference(value)?);
            return Ok(());
        }

        let Some((attribute, format)) = name.strip_prefix("attr.").and_then(find_by_name) else {
            let message = format!(
                "the filter {condition:?} doesn't refer to a known attribute; {FILTER_SYNTAX}. {}",
                list_known_names()
            );
            return Err(CliError::new(ErrorCode::Usage, message));
        };
        let value = parse_value(format, value).ok_or_else(|| invalid_value_error(name, value))?;
        self.template.set(attribute, value);
        Ok(())
    }
}

fn find_by_name(name: &str) -> Option<(AttributeType, ValueFormat)> {
    let (_, attribute, format) = KNOWN_ATTRIBUTES.iter().find(|(known_name, ..)| *known_name == name)?;
    Some((*attribute, *format))
}

fn find_by_type(attribute: AttributeType) -> Option<(&'static str, ValueFormat)> {
    let (name, _, format) = KNOWN_ATTRIBUTES.iter().find(|(_, known_type, _)| *known_type == attribute)?;
    Some((name, *format))
}

fn parse_key_reference(text: &str) -> Result<u64, CliError> {
    u64::from_str_radix(text.trim_start_matches("0x"), 16).map_err(|_| {
        let message = format!("{text:?} isn't a key reference; write a value such as 0x000000000000002a");
        CliError::new(ErrorCode::Usage, message)
    })
}

fn parse_value(format: ValueFormat, text: &str) -> Option<Value> {
    Some(match format {
        ValueFormat::Bool => Value::Bool(text.parse().ok()?),
        ValueFormat::Text => Value::from(text.as_bytes()),
        ValueFormat::Number => Value::Ulong(text.parse().ok()?),
        ValueFormat::Hex => Value::from(decode_hex(text)?),
        ValueFormat::Class => Value::Ulong(value_named(&CLASSES, text)?.to_ck()),
        ValueFormat::KeyType => Value::Ulong(value_named(&KEY_TYPES, text)?.to_ck()),
        ValueFormat::Curve => Value::from(value_named(&CURVES, text)?),
    })
}

/// Looks up a name in a table of `(name, value)` pairs.
fn value_named<T: Copy>(table: &[(&str, T)], wanted: &str) -> Option<T> {
    table.iter().find(|(name, _)| *name == wanted).map(|(_, value)| *value)
}

fn decode_hex(text: &str) -> Option<Vec<u8>> {
    strongroom_model::parse_hex(text.strip_prefix("0x").unwrap_or(text))
}

/// Returns the error for a value that an attribute can't have. `name` may have a filter's `attr.` prefix.
fn invalid_value_error(name: &str, value: &str) -> CliError {
    let error = CliError::new(ErrorCode::Usage, format!("{value:?} can't be the value of {name}"));

    let name = name.trim_start_matches("attr.");
    if name == "id" {
        let hint =
            format!("Write the ID in hexadecimal. In hexadecimal, this text is {}.", hex(value.as_bytes()));
        return error.with_hint(Hint::new(hint));
    }

    let choices = choices(name);
    if choices.is_empty() {
        return error;
    }
    error.with_hint(Hint::new(format!("Write one of: {}.", choices.join(", "))))
}

/// Returns the part of an error message that lists all attribute names.
fn list_known_names() -> String {
    let names: Vec<&str> = KNOWN_ATTRIBUTES.iter().map(|(name, _, _)| *name).collect();
    format!("Attributes: {}", names.join(", "))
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
        for (name, attribute, format) in KNOWN_ATTRIBUTES {
            let value = match format {
                ValueFormat::Bool => Value::Bool(true),
                ValueFormat::Text => Value::from(&b"some text"[..]),
                ValueFormat::Number => Value::Ulong(2048),
                ValueFormat::Hex => Value::from(&[1, 0, 1][..]),
                ValueFormat::Class => Value::Ulong(ObjectClass::SecretKey.to_ck()),
                ValueFormat::KeyType => Value::Ulong(KeyType::Aes.to_ck()),
                ValueFormat::Curve => Value::from(CURVES[1].1),
            };
            let (shown_name, json) = to_json_member(*attribute, &value).unwrap();
            assert_eq!(shown_name, *name);
            let text = json.as_str().map_or_else(|| json.to_string(), str::to_string);
            let filter = parse(&[&format!("attr.{name}={text}")]).unwrap();
            assert_eq!(filter.template.get(*attribute), Some(&value), "{name}");
        }
    }
}
