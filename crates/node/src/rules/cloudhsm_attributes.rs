//! The attributes of keys with the `cloudhsm` profile, as in AWS's tables for Client SDK 5 (AWS CloudHSM User
//! Guide, "Supported key attributes for the PKCS #11 library":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/pkcs11-attributes-interpreting.html>).
//!
//! AWS has one table for each PKCS#11 function, with a row for each attribute and a column for each kind of
//! key. Here, each cell of those tables is one [`Letter`].
//!
//! Keys have only the attributes that are listed here. Where real clusters contradict AWS's tables, `cell.rs`
//! overrides the letter, depending on a quirk (a CloudHSM behavior that can be turned on or off).

use strongroom_model::{AttributeType as A, CloudHsmOptions, HsmType, KeyType, ObjectClass};

use super::subject::Origin;
use super::table::{Fallback, Mutability};

/// The meaning of a letter in AWS's tables, which states whether a template may have an attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Letter {
    /// `Y`: the template may have the attribute.
    Settable,
    /// `N`: the attribute isn't supported.
    Unsupported,
    /// `R`: the attribute is read-only.
    ReadOnly,
    /// `1`: the template may have the attribute only with its default value.
    OnlyDefault,
    /// `2`: the template must have the attribute.
    Mandatory,
    /// `-`: AWS's table has no row for the attribute, so the rule of the `standard` profile applies.
    Unspecified,
}

/// One attribute's letters from AWS's tables. The manual's attribute reference is generated from them.
#[derive(Clone, Copy, Debug)]
pub struct Letters {
    /// The attribute that the letters describe.
    pub attribute: A,
    /// The letters for creating, generating, unwrapping, deriving and reading a key, in that order. Each
    /// entry has one letter for each of [`COLUMNS`].
    pub by_function: [&'static [u8; COLUMNS.len()]; 5],
}

/// The kinds of keys, in the order of their letters within a table entry.
pub const COLUMNS: [&str; 9] = [
    "private EC",
    "public EC",
    "private RSA",
    "public RSA",
    "AES",
    "triple DES",
    "generic secret",
    "private ML-DSA",
    "public ML-DSA",
];

/// Returns the letters of all attributes.
pub fn letters() -> impl Iterator<Item = Letters> {
    ROWS.iter().flat_map(|row| {
        let by_function = [row.create, row.generate, row.unwrap, row.derive, row.get];
        row.attributes.iter().map(move |attribute| Letters { attribute: *attribute, by_function })
    })
}

/// Attributes that have the same letters. Each function's entry has one letter for each of [`COLUMNS`].
struct Row {
    attributes: &'static [A],
    generate: &'static [u8; COLUMNS.len()],
    create: &'static [u8; COLUMNS.len()],
    unwrap: &'static [u8; COLUMNS.len()],
    derive: &'static [u8; COLUMNS.len()],
    /// Whether `C_GetAttributeValue` returns the attribute: always for `Y` and `R`, for `S` only if the key
    /// isn't sensitive, and never for `N`.
    get: &'static [u8; COLUMNS.len()],
}

#[rustfmt::skip]
static ROWS: &[Row] = &[
    //                                      generate      create        unwrap        derive        get
    row(&[A::CLASS, A::KEY_TYPE],           b"YYYYYYYYY", b"2222222NN", b"2N2N222NN", b"NNNN222NN", b"YYYYYYYYY"),
    row(&[A::LABEL, A::ID, A::TOKEN],       b"YYYYYYYYY", b"YYYYYYYNN", b"YNYNYYYNN", b"NNNNYYYNN", b"YYYYYYYYY"),
    row(&[A::LOCAL],                        b"RRRRRRRRR", b"RRRRRRRNN", b"RNRNRRRNN", b"NNNNRRRNN", b"YYYYYYYRR"),
    row(&[A::PRIVATE],                      b"111111111", b"1111111NN", b"1N1N111NN", b"NNNN111NN", b"YYYYYYYYY"),
    row(&[A::MODIFIABLE, A::DESTROYABLE],   b"YYYYYYYYY", b"YYYYYYYNN", b"YNYNYYYNN", b"NNNNYYYNN", b"YYYYYYYYY"),
    row(&[A::DERIVE],                       b"YYYYYYYNN", b"YYYYYYYNN", b"YNYNYYYNN", b"NNNNYYYNN", b"YYYYYYYNN"),
    row(&[A::ENCRYPT],                      b"NYNYYYNNN", b"NNNYYYNNN", b"NNNNYYNNN", b"NNNNYYNNN", b"NNNYYYNNN"),
    row(&[A::DECRYPT],                      b"YNYNYYNNN", b"NNYNYYNNN", b"NNYNYYNNN", b"NNNNYYNNN", b"NNYNYYNNN"),
    row(&[A::SIGN],                         b"YNYNYYYYN", b"YNYNYYYNN", b"YNYNYYYNN", b"NNNNYYYNN", b"YNYNYYYYN"),
    row(&[A::VERIFY],                       b"NYNYYYYNY", b"NYNYYYYNN", b"NNNNYYYNN", b"NNNNYYYNN", b"NYNYYYYNY"),
    row(&[A::SIGN_RECOVER],                 b"NNNNNNNNN", b"NNNNNNNNN", b"NNNNNNNNN", b"NNNNNNNNN", b"NNYNNNNNN"),
    row(&[A::VERIFY_RECOVER],               b"NNNNNNNNN", b"NNNNNNNNN", b"NNNNNNNNN", b"NNNNNNNNN", b"NNNYNNNNN"),
    row(&[A::WRAP],                         b"NYNYYYNNN", b"NNNYYYNNN", b"NNNNYYNNN", b"NNNNYYNNN", b"NNNYYYNNN"),
    row(&[A::UNWRAP],                       b"YNYNYYNNN", b"NNYNYYNNN", b"NNYNYYNNN", b"NNNNYYNNN", b"NNYNYYNNN"),
    row(&[A::WRAP_TEMPLATE],                b"NYNYYYNNN", b"NYNYYYNNN", b"NNNN--NNN", b"NNNN--NNN", b"NYNYYYNNN"),
    row(&[A::UNWRAP_TEMPLATE],              b"YNYNYYNNN", b"YNYNYYNNN", b"-N-N--NNN", b"NNNN--NNN", b"YNYNYYNNN"),
    row(&[A::TRUSTED],                      b"NYNYYYNNY", b"NYNYYYNNN", b"NNNN---NN", b"NNNN---NN", b"NYNYYYYNY"),
    row(&[A::WRAP_WITH_TRUSTED],            b"YNYNYYYYN", b"YNYNYYYNN", b"-N-N---NN", b"NNNN---NN", b"YNYNYYYYN"),
    // AWS's guide marks `CKA_SENSITIVE` of derived keys as read-only. A real cluster accepted true, and
    // rejected false as an invalid value. The fourth entry (derive) therefore has `1`: only the default.
    row(&[A::SENSITIVE],                    b"1N1NYYYYN", b"YNYNYYYNN", b"YNYNYYYNN", b"NNNN111NN", b"YNYNYYYYN"),
    row(&[A::EXTRACTABLE],                  b"YNYNYYYYN", b"YNYNYYYNN", b"YNYNYYYNN", b"NNNNYYYNN", b"YNYNYYYYN"),
    row(&[A::ALWAYS_SENSITIVE],             b"RNRNNNNNN", b"RNRNRRRNN", b"RNRNRRRNN", b"NNNNRRRNN", b"RRRRRRRRR"),
    row(&[A::NEVER_EXTRACTABLE],            b"RNRNRRRNN", b"RNRNRRRNN", b"RNRNRRRNN", b"NNNNRRRNN", b"YNYNYYYRR"),
    row(&[A::CHECK_VALUE],                  b"RRRRRRRNN", b"RRRRRRRNN", b"RNRNRRRNN", b"NNNNRRRNN", b"YYYYYYNNN"),
    row(&[A::EC_PARAMS],                    b"N2NNNNNNN", b"22NNNNNNN", b"NNNNNNNNN", b"NNNNNNNNN", b"YYNNNNNNN"),
    row(&[A::EC_POINT],                     b"NNNNNNNNN", b"N2NNNNNNN", b"NNNNNNNNN", b"NNNNNNNNN", b"NYNNNNNNN"),
    row(&[A::MODULUS_BITS],                 b"NNN2NNNNN", b"NNNNNNNNN", b"NNNNNNNNN", b"NNNNNNNNN", b"NNNYNNNNN"),
    row(&[A::PUBLIC_EXPONENT],              b"NNN2NNNNN", b"NN22NNNNN", b"NNNNNNNNN", b"NNNNNNNNN", b"NNYYNNNNN"),
    row(&[A::MODULUS],                      b"NNNNNNNNN", b"NN22NNNNN", b"NNNNNNNNN", b"NNNNNNNNN", b"NNYYNNNNN"),
    row(&[A::PRIVATE_EXPONENT],             b"NNNNNNNNN", b"NN2NNNNNN", b"NNNNNNNNN", b"NNNNNNNNN", b"NNSNNNNNN"),
    row(&[A::PRIME_1, A::PRIME_2, A::EXPONENT_1, A::EXPONENT_2, A::COEFFICIENT],
                                            b"NNNNNNNNN", b"NNYNNNNNN", b"NNNNNNNNN", b"NNNNNNNNN", b"NNSNNNNNN"),
    row(&[A::VALUE],                        b"NNNNNNNNN", b"2NNN222NN", b"NNNNNNNNN", b"NNNNNNNNN", b"SNNNYYYNN"),
    row(&[A::VALUE_LEN],                    b"NNNN2N2NN", b"NNNNNNNNN", b"NNNNNNNNN", b"NNNN2N2NN", b"NNNNYNYNN"),
    // `CKA_PARAMETER_SET` replaces AWS's `CKA_CLOUDHSM_PARAMETER_SET`, whose number isn't public.
    row(&[A::PARAMETER_SET],                b"NNNNNNNY2", b"NNNNNNNNN", b"NNNNNNNNN", b"NNNNNNNNN", b"NNNNNNNRR"),
];

/// Returns the letter for an attribute in a template.
pub(super) fn letter(attribute: A, class: ObjectClass, key_type: KeyType, origin: Origin) -> Letter {
    let Some((row, column)) = find_entry(attribute, class, key_type) else { return Letter::Unsupported };
    let letters = match origin {
        Origin::Create => row.create,
        Origin::Generate => row.generate,
        Origin::Unwrap => row.unwrap,
        Origin::Derive => row.derive,
    };

    match letters[column] {
        b'Y' => Letter::Settable,
        b'R' => Letter::ReadOnly,
        b'1' => Letter::OnlyDefault,
        b'2' => Letter::Mandatory,
        b'-' => Letter::Unspecified,
        _ => Letter::Unsupported,
    }
}

/// Returns whether `C_GetAttributeValue` returns an attribute for keys of a class and type.
pub(super) fn is_readable(attribute: A, class: ObjectClass, key_type: KeyType) -> bool {
    find_entry(attribute, class, key_type).is_some_and(|(row, column)| row.get[column] != b'N')
}

/// Returns whether CloudHSM has keys of a class and type.
pub(super) fn supports_key(class: ObjectClass, key_type: KeyType) -> bool {
    column(class, key_type).is_some()
}

/// Returns an attribute's default value on CloudHSM, or `None` if the default from `table.rs` applies.
pub(super) fn fallback(attribute: A, class: ObjectClass, origin: Origin) -> Option<Fallback> {
    match attribute {
        A::PRIVATE | A::EXTRACTABLE => Some(Fallback::True),
        A::SIGN | A::VERIFY if class == ObjectClass::SecretKey && origin == Origin::Generate => {
            Some(Fallback::True)
        }
        _ => None,
    }
}

/// Returns the only value that an attribute of a new certificate can have, or `None` if the caller can choose
/// (AWS CloudHSM User Guide, "Certificate storage attributes").
pub(super) const fn fixed_in_certificates(attribute: A) -> Option<Fallback> {
    match attribute {
        A::TOKEN | A::MODIFIABLE | A::DESTROYABLE => Some(Fallback::True),
        A::PRIVATE | A::COPYABLE | A::TRUSTED => Some(Fallback::False),
        _ => None,
    }
}

/// Returns how an attribute can be changed. These are the rules of cloudhsm-cli, because AWS's PKCS#11
/// library can't change any attribute (AWS CloudHSM User Guide, "Key attributes for CloudHSM CLI":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/cloudhsm_cli-key-attributes.html>).
pub(super) fn mutability(attribute: A, class: ObjectClass, cloudhsm_options: CloudHsmOptions) -> Mutability {
    let is_hsm2m = cloudhsm_options.hsm == HsmType::Hsm2m;
    match attribute {
        A::LABEL | A::ENCRYPT | A::DECRYPT | A::SIGN | A::VERIFY | A::WRAP | A::UNWRAP => Mutability::Free,
        A::WRAP_TEMPLATE | A::UNWRAP_TEMPLATE => Mutability::Free,
        A::ID if is_hsm2m => Mutability::Free,
        A::DERIVE if is_hsm2m && class != ObjectClass::PublicKey => Mutability::Free,
        A::EXTRACTABLE if is_hsm2m => Mutability::Down,
        A::MODIFIABLE | A::DESTROYABLE => Mutability::Down,
        A::WRAP_WITH_TRUSTED => Mutability::Up,
        A::TRUSTED => Mutability::Officer,
        _ => Mutability::Fixed,
    }
}

/// Returns the row and the column of [`ROWS`] for an attribute of keys of a class and type.
fn find_entry(attribute: A, class: ObjectClass, key_type: KeyType) -> Option<(&'static Row, usize)> {
    let column = column(class, key_type)?;
    let row = ROWS.iter().find(|row| row.attributes.contains(&attribute))?;
    Some((row, column))
}

/// Returns the index in [`COLUMNS`] for keys of a class and type, or `None` if CloudHSM has no such keys.
fn column(class: ObjectClass, key_type: KeyType) -> Option<usize> {
    match (class, key_type) {
        (ObjectClass::PrivateKey, KeyType::Ec | KeyType::EcEdwards) => Some(0),
        (ObjectClass::PublicKey, KeyType::Ec | KeyType::EcEdwards) => Some(1),
        (ObjectClass::PrivateKey, KeyType::Rsa) => Some(2),
        (ObjectClass::PublicKey, KeyType::Rsa) => Some(3),
        (ObjectClass::SecretKey, KeyType::Aes) => Some(4),
        (ObjectClass::SecretKey, KeyType::Des3) => Some(5),
        (ObjectClass::SecretKey, KeyType::GenericSecret) => Some(6),
        (ObjectClass::PrivateKey, KeyType::MlDsa) => Some(7),
        (ObjectClass::PublicKey, KeyType::MlDsa) => Some(8),
        _ => None,
    }
}

const fn row(
    attributes: &'static [A],
    generate: &'static [u8; COLUMNS.len()],
    create: &'static [u8; COLUMNS.len()],
    unwrap: &'static [u8; COLUMNS.len()],
    derive: &'static [u8; COLUMNS.len()],
    get: &'static [u8; COLUMNS.len()],
) -> Row {
    Row { attributes, generate, create, unwrap, derive, get }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_have_known_letters_and_each_attribute_once() {
        let mut seen = std::collections::BTreeSet::new();
        for row in ROWS {
            assert!(row.attributes.iter().all(|attribute| seen.insert(*attribute)));
            for letters in [row.generate, row.create, row.unwrap, row.derive] {
                assert!(letters.iter().all(|letter| b"YNR12-".contains(letter)), "{:?}", row.attributes);
            }
            assert!(row.get.iter().all(|letter| b"YNRS".contains(letter)), "{:?}", row.attributes);
            assert_eq!(&row.derive[..4], b"NNNN", "{:?}: derived keys are secret", row.attributes);
            assert_eq!(
                (row.unwrap[1], row.unwrap[3]),
                (b'N', b'N'),
                "{:?}: public keys aren't unwrapped",
                row.attributes
            );
        }
    }
}
