//! The names of PKCS#11 constants in a twin file, and a macro for enums whose variants have names there.
//!
//! A file is written without the prefixes `CKA_`, `CKM_` and `CKR_`, but the parser also accepts them.

use strongroom_model::{AttributeType, Hash, MECHANISMS, MechanismType, ReturnCode, mechanisms_and_aliases};

/// Defines an enum whose variants are parsed from and displayed as the given names.
macro_rules! named {
    ($(#[$doc:meta])* $type:ident { $($variant:ident = $name:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $type {
            $(#[doc = concat!("`", $name, "`.")] $variant,)*
        }

        impl $type {
            /// All variants.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the variant with this name.
            pub fn parse(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$variant),)*
                    _ => None,
                }
            }
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(match self {
                    $(Self::$variant => $name,)*
                })
            }
        }
    };
}
pub(crate) use named;

/// The length of the prefixes `CKA_`, `CKM_` and `CKR_`.
const PREFIX_LEN: usize = 4;

/// Returns the digest mechanism of a hash, such as `CKM_SHA256`. Twin files and PKCS#11 parameters both use
/// this mechanism to identify the hash.
pub fn digest_mechanism(hash: Hash) -> MechanismType {
    MECHANISMS
        .iter()
        .map(|spec| spec.kind)
        .find(|mechanism| Hash::from_mechanism(*mechanism) == Some(hash))
        .expect("each hash has a mechanism")
}

/// Returns the name of an attribute, a mechanism or a return code without its prefix.
pub(crate) fn short_name(constant: impl ToString) -> String {
    constant.to_string().split_off(PREFIX_LEN)
}

pub(crate) fn parse_attribute(name: &str) -> Option<AttributeType> {
    let name = name.strip_prefix("CKA_").unwrap_or(name);
    AttributeType::ALL.iter().copied().find(|attribute| has_short_name(attribute.name(), name))
}

/// Parses the name of a mechanism, or its number in hexadecimal.
pub(crate) fn parse_mechanism(name: &str) -> Option<MechanismType> {
    let name = name.strip_prefix("CKM_").unwrap_or(name);
    if let Some(number) = parse_hex_number(name) {
        return Some(MechanismType(number));
    }

    mechanisms_and_aliases().find(|spec| has_short_name(Some(spec.name), name)).map(|spec| spec.kind)
}

/// Parses the name of a return code, or its number in hexadecimal.
pub(crate) fn parse_return_code(name: &str) -> Option<ReturnCode> {
    let name = name.strip_prefix("CKR_").unwrap_or(name);
    if let Some(number) = parse_hex_number(name) {
        return Some(ReturnCode(number));
    }

    ReturnCode::all().iter().copied().find(|code| has_short_name(code.name(), name))
}

/// Parses a number such as `0x1087`.
pub(crate) fn parse_hex_number(text: &str) -> Option<u64> {
    u64::from_str_radix(text.strip_prefix("0x")?, 16).ok()
}

/// Returns whether `full_name`, such as `CKA_SIGN`, equals `short_name` once its prefix is removed.
fn has_short_name(full_name: Option<&str>, short_name: &str) -> bool {
    let Some(full_name) = full_name else { return false };
    full_name.len() == PREFIX_LEN + short_name.len() && full_name.ends_with(short_name)
}
