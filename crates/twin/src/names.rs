//! The names of PKCS#11's constants in a file. They have no prefix, but the reader accepts one.

use strongroom_model::{AttributeType, Hash, MECHANISMS, MechanismType, ReturnCode, mechanisms_and_aliases};

/// Defines an enum whose variants have names in the file.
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

/// The length of `CKA_`, `CKM_` and `CKR_`.
const PREFIX: usize = 4;

/// Returns the name of an attribute, a mechanism or a return code without its prefix.
pub(crate) fn short(constant: impl ToString) -> String {
    constant.to_string().split_off(PREFIX)
}

pub(crate) fn attribute(name: &str) -> Option<AttributeType> {
    let name = name.strip_prefix("CKA_").unwrap_or(name);
    AttributeType::ALL.iter().copied().find(|known| is_named(known.name(), name))
}

pub(crate) fn mechanism(name: &str) -> Option<MechanismType> {
    let name = name.strip_prefix("CKM_").unwrap_or(name);
    let known =
        || mechanisms_and_aliases().find(|known| is_named(Some(known.name), name)).map(|known| known.kind);
    hexadecimal(name).map(MechanismType).or_else(known)
}

/// Returns the mechanism by which questions and parameters name a hash.
pub fn digest_mechanism(hash: Hash) -> MechanismType {
    let mut all = MECHANISMS.iter().map(|spec| spec.kind);
    all.find(|kind| Hash::from_mechanism(*kind) == Some(hash)).expect("each hash has a mechanism")
}

pub(crate) fn return_code(name: &str) -> Option<ReturnCode> {
    let name = name.strip_prefix("CKR_").unwrap_or(name);
    let known = || ReturnCode::all().iter().copied().find(|known| is_named(known.name(), name));
    hexadecimal(name).map(ReturnCode).or_else(known)
}

pub(crate) fn hexadecimal(text: &str) -> Option<u64> {
    u64::from_str_radix(text.strip_prefix("0x")?, 16).ok()
}

fn is_named(full_name: Option<&str>, name: &str) -> bool {
    full_name.is_some_and(|full_name| full_name.len() == PREFIX + name.len() && full_name.ends_with(name))
}
