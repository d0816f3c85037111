//! The *flags* of a seed file: the boolean PKCS#11 attributes that a key's entry can set, such as
//! `sign = true`.

use strongroom_model::AttributeType as A;
use strongroom_model::ObjectClass::{self, Certificate, PrivateKey, PublicKey, SecretKey};

const ALL_CLASSES: &[ObjectClass] = &[PrivateKey, PublicKey, SecretKey, Certificate];
const PUBLIC_OR_SECRET: &[ObjectClass] = &[PublicKey, SecretKey];
const PRIVATE_OR_SECRET: &[ObjectClass] = &[PrivateKey, SecretKey];

/// Each flag's name in a seed file, its attribute, and the classes of the objects to which it applies.
pub const FLAGS: [(&str, A, &[ObjectClass]); 13] = [
    ("sign", A::SIGN, PRIVATE_OR_SECRET),
    ("verify", A::VERIFY, PUBLIC_OR_SECRET),
    ("encrypt", A::ENCRYPT, PUBLIC_OR_SECRET),
    ("decrypt", A::DECRYPT, PRIVATE_OR_SECRET),
    ("wrap", A::WRAP, PUBLIC_OR_SECRET),
    ("unwrap", A::UNWRAP, PRIVATE_OR_SECRET),
    ("derive", A::DERIVE, PRIVATE_OR_SECRET),
    ("extractable", A::EXTRACTABLE, PRIVATE_OR_SECRET),
    ("sensitive", A::SENSITIVE, PRIVATE_OR_SECRET),
    ("wrap-with-trusted", A::WRAP_WITH_TRUSTED, PRIVATE_OR_SECRET),
    ("private", A::PRIVATE, ALL_CLASSES),
    ("modifiable", A::MODIFIABLE, ALL_CLASSES),
    ("destroyable", A::DESTROYABLE, ALL_CLASSES),
];

/// Returns the names of all [`FLAGS`], separated by commas, for use in messages.
pub fn flag_names() -> String {
    FLAGS.map(|(name, ..)| name).join(", ")
}

/// Returns the attribute that a flag sets. The name may have underscores instead of hyphens.
pub(crate) fn flag_attribute(name: &str) -> Option<A> {
    let name = name.replace('_', "-");
    FLAGS.iter().find(|(flag, ..)| *flag == name).map(|(_, attribute, _)| *attribute)
}

/// Returns "public" or "private": the half of a key pair to which a flag with these `classes` applies. Error
/// messages use the word.
pub(crate) fn key_pair_half(classes: &[ObjectClass]) -> &'static str {
    if classes == PUBLIC_OR_SECRET { "public" } else { "private" }
}
