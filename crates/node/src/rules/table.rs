//! The attribute table (PKCS#11 3.2 section 4), which defines the rules of the `standard` profile. `cell.rs`
//! adapts them to the other profiles.
//!
//! Each row of [`RULES`] states which objects have an attribute, whether the template of each function may
//! specify it, how it can change, and its default. Some attributes can change in only one direction, to
//! prevent known attacks (docs/reference/attacks.md).

use std::sync::OnceLock;

use strongroom_model::{AttributeType, KeyType, ObjectClass};

use super::subject::Origin;

/// Whether the template for a new object must, may or must not have an attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Supply {
    /// The attribute is required. A template without it causes `CKR_TEMPLATE_INCOMPLETE`.
    Must,
    /// The attribute is optional.
    May,
    /// The attribute is optional, but its value follows from the rest of the object. Another value causes
    /// `CKR_ATTRIBUTE_VALUE_INVALID`.
    Same,
    /// Only the token sets the attribute. A template with it causes `CKR_ATTRIBUTE_READ_ONLY`.
    Never,
    /// The attribute is optional, but must have its default value. Another value causes
    /// `CKR_ATTRIBUTE_VALUE_INVALID`.
    Default,
    /// The profile doesn't support the attribute in this template, and reports `CKR_TEMPLATE_INCONSISTENT`.
    Unsupported,
}

/// How an attribute of an existing object can change. Any other change causes `CKR_ATTRIBUTE_READ_ONLY`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutability {
    /// The attribute can't change.
    Fixed,
    /// The attribute can get any value.
    Free,
    /// The attribute can change only from false to true.
    Up,
    /// The attribute can change only from true to false.
    Down,
    /// Only an officer can change the attribute.
    Officer,
}

/// The value that an attribute gets if the template doesn't have the attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fallback {
    /// The attribute has no default, so the object stores it only if the template or the token sets it.
    Absent,
    /// The boolean value false.
    False,
    /// The boolean value true.
    True,
    /// The default of a usage, such as `CKA_SIGN`: true if the profile is `standard` and the key type
    /// supports the usage, and false otherwise.
    IfSupported,
    /// An empty byte string.
    Empty,
    /// The number 0.
    Zero,
}

/// A row of the attribute table: the rules for one attribute of some kinds of objects.
#[derive(Debug)]
pub struct Rule {
    /// The attribute that the row describes.
    pub attribute: AttributeType,
    /// The classes of the objects to which the row applies.
    pub classes: &'static [ObjectClass],
    /// The kinds of keys to which the row applies. An empty list means all kinds.
    pub keys: &'static [Kind],
    /// The rule for the template of `C_CreateObject`.
    pub create: Supply,
    /// The rule for the templates of `C_GenerateKey` and `C_GenerateKeyPair`.
    pub generate: Supply,
    /// The rule for the template of `C_UnwrapKey`.
    pub unwrap: Supply,
    /// The rule for the template of `C_DeriveKey`.
    pub derive: Supply,
    /// How `C_SetAttributeValue` can change the attribute.
    pub set: Mutability,
    /// How `C_CopyObject` can change the attribute in the copy.
    pub copy: Mutability,
    /// The attribute's default value.
    pub fallback: Fallback,
}

impl Rule {
    fn applies_to(&self, class: ObjectClass, kind: Option<Kind>) -> bool {
        self.classes.contains(&class)
            && (self.keys.is_empty() || kind.is_some_and(|kind| self.keys.contains(&kind)))
    }

    /// Returns the rule for the template of the function that creates the object.
    pub(super) fn supply(&self, origin: Origin) -> Supply {
        match origin {
            Origin::Create => self.create,
            Origin::Generate => self.generate,
            Origin::Unwrap => self.unwrap,
            Origin::Derive => self.derive,
        }
    }
}

/// A group of key types with the same attributes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// RSA keys.
    Rsa,
    /// Keys on elliptic curves of any form: short Weierstrass, Edwards or Montgomery.
    Ec,
    /// Keys with a numbered parameter set: ML-DSA, ML-KEM and SLH-DSA.
    ParameterSet,
    /// Keys for stateful hash-based signatures: HSS, XMSS and XMSS^MT.
    HashBased,
    /// DSA keys.
    Dsa,
    /// Diffie-Hellman keys as in PKCS #3, which have no subprime.
    Dh,
    /// Diffie-Hellman keys as in ANSI X9.42, which have a subprime.
    X942Dh,
    /// Secret keys of any type. This variant must stay last, because the cache of rows is sized by its index.
    Secret,
}

use AttributeType as A;
use Fallback::{Absent, Empty, False, IfSupported, True, Zero};
use Mutability::{Down, Fixed, Free, Officer, Up};
use ObjectClass::{
    Certificate, Data, DomainParameters, HwFeature, Mechanism, PrivateKey, Profile, PublicKey, SecretKey,
    Trust, Validation,
};
use Supply::{May, Must, Never, Same};

// Shorthands for the column `classes`.
const ALL: &[ObjectClass] = &ObjectClass::ALL;
const KEYS: &[ObjectClass] = &[PublicKey, PrivateKey, SecretKey];
/// The classes that have secret key material.
const HIDDEN: &[ObjectClass] = &[PrivateKey, SecretKey];
/// The classes whose `CKA_PRIVATE` is true by default.
const CLOSED: &[ObjectClass] = &[Data, PrivateKey, SecretKey];
/// The classes whose `CKA_PRIVATE` is false by default.
const OPEN: &[ObjectClass] =
    &[Certificate, PublicKey, DomainParameters, Trust, HwFeature, Mechanism, Profile, Validation];
const DOMAIN: &[ObjectClass] = &[DomainParameters];
/// The classes that have a `CKA_KEY_TYPE`.
const TYPED: &[ObjectClass] = &[PublicKey, PrivateKey, SecretKey, DomainParameters];
const TRUST: &[ObjectClass] = &[Trust];
const FEATURE: &[ObjectClass] = &[HwFeature];
const MECHANISM: &[ObjectClass] = &[Mechanism];
const PROFILE: &[ObjectClass] = &[Profile];
const VALIDATION: &[ObjectClass] = &[Validation];
const CERTIFICATE: &[ObjectClass] = &[Certificate];
const DATA: &[ObjectClass] = &[Data];
const PUBLIC: &[ObjectClass] = &[PublicKey];
const PRIVATE: &[ObjectClass] = &[PrivateKey];
const SECRET: &[ObjectClass] = &[SecretKey];
const PAIR: &[ObjectClass] = &[PublicKey, PrivateKey];

// Shorthands for the column `keys`.
/// An empty list, which matches every key type, and also objects without a key type.
const ANY: &[Kind] = &[];
const RSA: &[Kind] = &[Kind::Rsa];
const EC: &[Kind] = &[Kind::Ec];
/// The post-quantum keys that have a parameter set.
const SETS: &[Kind] = &[Kind::ParameterSet];
/// The keys for hash-based signatures.
const HASHES: &[Kind] = &[Kind::HashBased];
const DH: &[Kind] = &[Kind::Dh];
/// The kinds of keys whose group has a subprime.
const PRIMES: &[Kind] = &[Kind::Dsa, Kind::X942Dh];
/// The kinds of keys that belong to a group with a prime and a base.
const GROUPS: &[Kind] = &[Kind::Dsa, Kind::Dh, Kind::X942Dh];

/// The attribute table. An attribute can have several rows, but at most one row applies to any object.
#[rustfmt::skip]
pub static RULES: &[Rule] = &[
    // attribute                    classes      keys  create generate unwrap derive set      copy
    // fallback
    row(A::CLASS,                   ALL,         ANY,  Must,  Same,    Must,  Same,  Fixed,   Fixed,   Absent),
    row(A::TOKEN,                   ALL,         ANY,  May,   May,     May,   May,   Fixed,   Free,    False),
    row(A::PRIVATE,                 CLOSED,      ANY,  May,   May,     May,   May,   Fixed,   Up,      True),
    row(A::PRIVATE,                 OPEN,        ANY,  May,   May,     May,   May,   Fixed,   Up,      False),
    row(A::MODIFIABLE,              ALL,         ANY,  May,   May,     May,   May,   Fixed,   Down,    True),
    row(A::COPYABLE,                ALL,         ANY,  May,   May,     May,   May,   Down,    Down,    True),
    row(A::DESTROYABLE,             ALL,         ANY,  May,   May,     May,   May,   Fixed,   Down,    True),
    row(A::LABEL,                   ALL,         ANY,  May,   May,     May,   May,   Free,    Free,    Empty),
    row(A::UNIQUE_ID,               ALL,         ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),

    row(A::APPLICATION,             DATA,        ANY,  May,   Never,   Never, May,   Free,    Free,    Empty),
    row(A::OBJECT_ID,               DATA,        ANY,  May,   Never,   Never, May,   Free,    Free,    Empty),
    row(A::VALUE,                   DATA,        ANY,  May,   Never,   Never, Never, Free,    Free,    Empty),

    row(A::CERTIFICATE_TYPE,        CERTIFICATE, ANY,  Must,  Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::CERTIFICATE_CATEGORY,    CERTIFICATE, ANY,  May,   Never,   Never, Never, Fixed,   Fixed,   Zero),
    row(A::JAVA_MIDP_SECURITY_DOMAIN, CERTIFICATE, ANY, May,  Never,   Never, Never, Fixed,   Fixed,   Zero),
    row(A::SUBJECT,                 CERTIFICATE, ANY,  May,   Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::ISSUER,                  CERTIFICATE, ANY,  May,   Never,   Never, Never, Free,    Free,    Empty),
    row(A::SERIAL_NUMBER,           CERTIFICATE, ANY,  May,   Never,   Never, Never, Free,    Free,    Empty),
    row(A::VALUE,                   CERTIFICATE, ANY,  May,   Never,   Never, Never, Fixed,   Fixed,   Empty),
    row(A::URL,                     CERTIFICATE, ANY,  May,   Never,   Never, Never, Fixed,   Fixed,   Empty),
    row(A::HASH_OF_SUBJECT_PUBLIC_KEY, CERTIFICATE, ANY, May, Never,   Never, Never, Fixed,   Fixed,   Empty),
    row(A::HASH_OF_ISSUER_PUBLIC_KEY, CERTIFICATE, ANY, May,  Never,   Never, Never, Fixed,   Fixed,   Empty),
    row(A::NAME_HASH_ALGORITHM,     CERTIFICATE, ANY,  May,   Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::PUBLIC_KEY_INFO,         CERTIFICATE, ANY,  May,   Never,   Never, Never, Fixed,   Fixed,   Empty),
    row(A::CHECK_VALUE,             CERTIFICATE, ANY,  Same,  Never,   Never, Never, Fixed,   Fixed,   Empty),
    row(A::ID,                      CERTIFICATE, ANY,  May,   Never,   Never, Never, Free,    Free,    Empty),
    row(A::START_DATE,              CERTIFICATE, ANY,  May,   Never,   Never, Never, Fixed,   Fixed,   Empty),
    row(A::END_DATE,                CERTIFICATE, ANY,  May,   Never,   Never, Never, Fixed,   Fixed,   Empty),
    row(A::TRUSTED,                 CERTIFICATE, ANY,  May,   Never,   Never, Never, Officer, Officer, False),

    row(A::OWNER,                   CERTIFICATE, ANY,  May,   Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::AC_ISSUER,               CERTIFICATE, ANY,  May,   Never,   Never, Never, Free,    Free,    Empty),
    row(A::ATTR_TYPES,              CERTIFICATE, ANY,  May,   Never,   Never, Never, Free,    Free,    Empty),

    row(A::ISSUER,                  TRUST,       ANY,  Must,  Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::SERIAL_NUMBER,           TRUST,       ANY,  Must,  Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::HASH_OF_CERTIFICATE,     TRUST,       ANY,  May,   Never,   Never, Never, Fixed,   Fixed,   Empty),
    row(A::NAME_HASH_ALGORITHM,     TRUST,       ANY,  May,   Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::TRUST_SERVER_AUTH,       TRUST,       ANY,  May,   Never,   Never, Never, Free,    Free,    Zero),
    row(A::TRUST_CLIENT_AUTH,       TRUST,       ANY,  May,   Never,   Never, Never, Free,    Free,    Zero),
    row(A::TRUST_CODE_SIGNING,      TRUST,       ANY,  May,   Never,   Never, Never, Free,    Free,    Zero),
    row(A::TRUST_EMAIL_PROTECTION,  TRUST,       ANY,  May,   Never,   Never, Never, Free,    Free,    Zero),
    row(A::TRUST_IPSEC_IKE,         TRUST,       ANY,  May,   Never,   Never, Never, Free,    Free,    Zero),
    row(A::TRUST_TIME_STAMPING,     TRUST,       ANY,  May,   Never,   Never, Never, Free,    Free,    Zero),
    row(A::TRUST_OCSP_SIGNING,      TRUST,       ANY,  May,   Never,   Never, Never, Free,    Free,    Zero),

    row(A::HW_FEATURE_TYPE,         FEATURE,     ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALUE,                   FEATURE,     ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::RESET_ON_INIT,           FEATURE,     ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::HAS_RESET,               FEATURE,     ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::MECHANISM_TYPE,          MECHANISM,   ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::PROFILE_ID,              PROFILE,     ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALIDATION_TYPE,         VALIDATION,  ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALIDATION_VERSION,      VALIDATION,  ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALIDATION_LEVEL,        VALIDATION,  ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALIDATION_MODULE_ID,    VALIDATION,  ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALIDATION_FLAG,         VALIDATION,  ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALIDATION_AUTHORITY_TYPE, VALIDATION, ANY, Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALIDATION_COUNTRY,      VALIDATION,  ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALIDATION_CERTIFICATE_IDENTIFIER, VALIDATION, ANY, Never, Never, Never, Never, Fixed, Fixed, Absent),
    row(A::VALIDATION_CERTIFICATE_URI, VALIDATION, ANY, Never, Never,  Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALIDATION_VENDOR_URI,   VALIDATION,  ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALIDATION_PROFILE,      VALIDATION,  ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),

    row(A::KEY_TYPE,                TYPED,       ANY,  Must,  Same,    Must,  May,   Fixed,   Fixed,   Absent),
    row(A::ID,                      KEYS,        ANY,  May,   May,     May,   May,   Free,    Free,    Empty),
    row(A::START_DATE,              KEYS,        ANY,  May,   May,     May,   May,   Free,    Free,    Empty),
    row(A::END_DATE,                KEYS,        ANY,  May,   May,     May,   May,   Free,    Free,    Empty),
    row(A::LOCAL,                   TYPED,       ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::KEY_GEN_MECHANISM,       KEYS,        ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::OBJECT_VALIDATION_FLAGS, KEYS,        ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Zero),
    row(A::ALLOWED_MECHANISMS,      KEYS,        ANY,  May,   May,     May,   May,   Fixed,   Fixed,   Absent),
    row(A::DERIVE,                  KEYS,        ANY,  May,   May,     May,   May,   Free,    Free,    False),
    row(A::CHECK_VALUE,             KEYS,        ANY,  Same,  Same,    Same,  Same,  Fixed,   Fixed,   Absent),
    row(A::SUBJECT,                 PAIR,        ANY,  May,   May,     May,   Never, Free,    Free,    Empty),
    row(A::PUBLIC_KEY_INFO,         PAIR,        ANY,  Same,  Same,    Same,  Same,  Fixed,   Fixed,   Absent),

    row(A::ENCRYPT,                 PUBLIC,      ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::VERIFY,                  PUBLIC,      ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::VERIFY_RECOVER,          PUBLIC,      ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::WRAP,                    PUBLIC,      ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::TRUSTED,                 PUBLIC,      ANY,  May,   May,     May,   May,   Officer, Officer, False),
    row(A::WRAP_TEMPLATE,           PUBLIC,      ANY,  May,   May,     May,   May,   Fixed,   Fixed,   Absent),

    row(A::DECRYPT,                 PRIVATE,     ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::SIGN,                    PRIVATE,     ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::SIGN_RECOVER,            PRIVATE,     ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::UNWRAP,                  PRIVATE,     ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::ALWAYS_AUTHENTICATE,     PRIVATE,     ANY,  May,   May,     May,   May,   Fixed,   Fixed,   False),

    row(A::ENCRYPT,                 SECRET,      ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::DECRYPT,                 SECRET,      ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::SIGN,                    SECRET,      ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::VERIFY,                  SECRET,      ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::WRAP,                    SECRET,      ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::UNWRAP,                  SECRET,      ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::TRUSTED,                 SECRET,      ANY,  May,   May,     May,   May,   Officer, Officer, False),
    row(A::WRAP_TEMPLATE,           SECRET,      ANY,  May,   May,     May,   May,   Fixed,   Fixed,   Absent),

    row(A::SENSITIVE,               PRIVATE,     ANY,  May,   May,     May,   May,   Up,      Up,      True),
    row(A::SENSITIVE,               SECRET,      ANY,  May,   May,     May,   May,   Up,      Up,      False),
    row(A::EXTRACTABLE,             HIDDEN,      ANY,  May,   May,     May,   May,   Down,    Down,    False),
    row(A::WRAP_WITH_TRUSTED,       HIDDEN,      ANY,  May,   May,     May,   May,   Up,      Up,      False),
    row(A::ALWAYS_SENSITIVE,        HIDDEN,      ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::NEVER_EXTRACTABLE,       HIDDEN,      ANY,  Never, Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::UNWRAP_TEMPLATE,         HIDDEN,      ANY,  May,   May,     May,   May,   Fixed,   Fixed,   Absent),
    row(A::DERIVE_TEMPLATE,         HIDDEN,      ANY,  May,   May,     May,   May,   Fixed,   Fixed,   Absent),

    row(A::MODULUS,                 PAIR,        RSA,  Must,  Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::MODULUS_BITS,            PUBLIC,      RSA,  Same,  Must,    Never, Never, Fixed,   Fixed,   Absent),
    row(A::PUBLIC_EXPONENT,         PUBLIC,      RSA,  Must,  May,     Never, Never, Fixed,   Fixed,   Absent),
    row(A::PUBLIC_EXPONENT,         PRIVATE,     RSA,  May,   Same,    Never, Never, Fixed,   Fixed,   Absent),
    row(A::PRIVATE_EXPONENT,        PRIVATE,     RSA,  Must,  Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::PRIME_1,                 PRIVATE,     RSA,  May,   Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::PRIME_2,                 PRIVATE,     RSA,  May,   Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::EXPONENT_1,              PRIVATE,     RSA,  May,   Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::EXPONENT_2,              PRIVATE,     RSA,  May,   Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::COEFFICIENT,             PRIVATE,     RSA,  May,   Never,   Never, Never, Fixed,   Fixed,   Absent),

    row(A::EC_PARAMS,               PUBLIC,      EC,   Must,  Must,    Never, Never, Fixed,   Fixed,   Absent),
    row(A::EC_PARAMS,               PRIVATE,     EC,   Must,  Same,    Never, Never, Fixed,   Fixed,   Absent),
    row(A::EC_POINT,                PUBLIC,      EC,   Must,  Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALUE,                   PRIVATE,     EC,   Must,  Never,   Never, Never, Fixed,   Fixed,   Absent),

    row(A::PARAMETER_SET,           PUBLIC,      SETS, Must,  Must,    Never, Never, Fixed,   Fixed,   Absent),
    row(A::PARAMETER_SET,           PRIVATE,     SETS, Must,  Same,    Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALUE,                   PUBLIC,      SETS, Must,  Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALUE,                   PRIVATE,     SETS, May,   Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::SEED,                    PRIVATE,     SETS, May,   Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::ENCAPSULATE,             PUBLIC,      ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::DECAPSULATE,             PRIVATE,     ANY,  May,   May,     May,   May,   Free,    Free,    IfSupported),
    row(A::ENCAPSULATE_TEMPLATE,    PUBLIC,      ANY,  May,   May,     May,   May,   Fixed,   Fixed,   Absent),
    row(A::DECAPSULATE_TEMPLATE,    PRIVATE,     ANY,  May,   May,     May,   May,   Fixed,   Fixed,   Absent),

    row(A::VALUE,                   PUBLIC,      HASHES, Must, Never,  Never, Never, Fixed,   Fixed,   Absent),
    row(A::PARAMETER_SET,           PUBLIC,      HASHES, Same, Never,  Never, Never, Fixed,   Fixed,   Absent),
    row(A::HSS_LEVELS,              PUBLIC,      HASHES, Same, Never,  Never, Never, Fixed,   Fixed,   Absent),
    row(A::HSS_LMS_TYPE,            PUBLIC,      HASHES, Same, Never,  Never, Never, Fixed,   Fixed,   Absent),
    row(A::HSS_LMOTS_TYPE,          PUBLIC,      HASHES, Same, Never,  Never, Never, Fixed,   Fixed,   Absent),

    row(A::PRIME,                   DOMAIN,      GROUPS, Must, Never,  Never, Never, Fixed,   Fixed,   Absent),
    row(A::SUBPRIME,                DOMAIN,      PRIMES, Must, Never,  Never, Never, Fixed,   Fixed,   Absent),
    row(A::BASE,                    DOMAIN,      GROUPS, Must, Never,  Never, Never, Fixed,   Fixed,   Absent),
    row(A::PRIME_BITS,              DOMAIN,      GROUPS, Never, Must,  Never, Never, Fixed,   Fixed,   Absent),
    row(A::SUBPRIME_BITS,           DOMAIN,      PRIMES, Never, May,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::PRIME,                   PUBLIC,      GROUPS, Must, Must,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::SUBPRIME,                PUBLIC,      PRIMES, Must, Must,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::BASE,                    PUBLIC,      GROUPS, Must, Must,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALUE,                   PUBLIC,      GROUPS, Must, Never,  Never, Never, Fixed,   Fixed,   Absent),
    row(A::PRIME,                   PRIVATE,     GROUPS, Must, Same,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::SUBPRIME,                PRIVATE,     PRIMES, Must, Same,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::BASE,                    PRIVATE,     GROUPS, Must, Same,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALUE,                   PRIVATE,     GROUPS, Must, Never,  Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALUE_BITS,              PRIVATE,     DH,   Never, May,     Never, Never, Fixed,   Fixed,   Absent),

    row(A::VALUE,                   SECRET,      ANY,  Must,  Never,   Never, Never, Fixed,   Fixed,   Absent),
    row(A::VALUE_LEN,               SECRET,      ANY,  Same,  Must,    Same,  Same,  Fixed,   Fixed,   Absent),
];

/// Returns the row of an attribute for objects of a class and key type.
pub(crate) fn rule(
    attribute: AttributeType,
    class: ObjectClass,
    key_type: Option<KeyType>,
) -> Option<&'static Rule> {
    rules(class, key_type).find(|rule| rule.attribute == attribute)
}

/// Returns all rows for objects of a class and key type. The selection is cached, because a node iterates
/// over these rows several times for each new object.
pub(crate) fn rules(
    class: ObjectClass,
    key_type: Option<KeyType>,
) -> impl ExactSizeIterator<Item = &'static Rule> {
    /// The number of cache entries for each class: one for objects without a key type, and one for each
    /// [`Kind`].
    const ENTRIES_PER_CLASS: usize = Kind::Secret as usize + 2;
    static CACHE: [[OnceLock<Vec<&Rule>>; ENTRIES_PER_CLASS]; ALL.len()] =
        [const { [const { OnceLock::new() }; ENTRIES_PER_CLASS] }; ALL.len()];

    let kind = key_type.map(Kind::from_key_type);
    let entry = &CACHE[class as usize][kind.map_or(0, |kind| kind as usize + 1)];
    let rows = entry.get_or_init(|| RULES.iter().filter(|rule| rule.applies_to(class, kind)).collect());
    rows.iter().copied()
}

/// Returns whether an attribute is secret key material in objects of a class.
pub(crate) fn is_secret(attribute: AttributeType, class: ObjectClass) -> bool {
    HIDDEN.contains(&class) && attribute.is_key_material()
}

/// Returns whether keys of a type support a usage. `CKA_DERIVE` is never queried, because it's false by
/// default for every key (PKCS#11 3.2 section 4.8).
pub(crate) fn supports_usage(attribute: AttributeType, key_type: KeyType) -> bool {
    match key_type {
        KeyType::Rsa => !matches!(attribute, A::ENCAPSULATE | A::DECAPSULATE),
        KeyType::Aes | KeyType::Des | KeyType::Des2 | KeyType::Des3 => true,
        // Keys of these types can only derive.
        KeyType::EcMontgomery | KeyType::Dh | KeyType::X942Dh | KeyType::Hkdf => false,
        KeyType::MlKem => matches!(attribute, A::ENCAPSULATE | A::DECAPSULATE),
        KeyType::Ec
        | KeyType::EcEdwards
        | KeyType::MlDsa
        | KeyType::SlhDsa
        | KeyType::Hss
        | KeyType::Xmss
        | KeyType::XmssMt
        | KeyType::Dsa
        | KeyType::Poly1305
        | KeyType::GenericSecret
        | KeyType::Hmac(_) => matches!(attribute, A::SIGN | A::VERIFY),
        KeyType::AesXts | KeyType::ChaCha20 => matches!(attribute, A::ENCRYPT | A::DECRYPT),
    }
}

impl Kind {
    fn from_key_type(key_type: KeyType) -> Self {
        match key_type {
            KeyType::Rsa => Self::Rsa,
            KeyType::Ec | KeyType::EcEdwards | KeyType::EcMontgomery => Self::Ec,
            KeyType::MlKem | KeyType::MlDsa | KeyType::SlhDsa => Self::ParameterSet,
            KeyType::Hss | KeyType::Xmss | KeyType::XmssMt => Self::HashBased,
            KeyType::Dsa => Self::Dsa,
            KeyType::Dh => Self::Dh,
            KeyType::X942Dh => Self::X942Dh,
            KeyType::Aes
            | KeyType::AesXts
            | KeyType::Des
            | KeyType::Des2
            | KeyType::Des3
            | KeyType::ChaCha20
            | KeyType::Poly1305
            | KeyType::Hkdf
            | KeyType::GenericSecret
            | KeyType::Hmac(_) => Self::Secret,
        }
    }
}

#[allow(clippy::too_many_arguments, reason = "the columns of the table")]
const fn row(
    attribute: AttributeType,
    classes: &'static [ObjectClass],
    keys: &'static [Kind],
    create: Supply,
    generate: Supply,
    unwrap: Supply,
    derive: Supply,
    set: Mutability,
    copy: Mutability,
    fallback: Fallback,
) -> Rule {
    Rule { attribute, classes, keys, create, generate, unwrap, derive, set, copy, fallback }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_object_has_two_rows_for_an_attribute() {
        let keys = [KeyType::Rsa, KeyType::Ec, KeyType::Aes, KeyType::GenericSecret];
        for class in ObjectClass::ALL {
            for key_type in keys.map(Some).into_iter().chain([None]) {
                for &attribute in AttributeType::ALL {
                    let rows = rules(class, key_type).filter(|rule| rule.attribute == attribute).count();
                    assert!(rows <= 1, "{attribute} has {rows} rows for {class:?} {key_type:?}");
                }
            }
        }
    }

    #[test]
    fn every_known_attribute_is_in_the_table() {
        for &attribute in AttributeType::ALL {
            assert!(RULES.iter().any(|rule| rule.attribute == attribute), "{attribute}");
        }
    }
}
