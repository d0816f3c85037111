//! Generates `docs/reference/attributes.md`.

use std::fmt::Write as _;

use strongroom_model::ObjectClass;
use strongroom_node::rules::{Fallback, INCOMPATIBLE_WITH_WRAP, Kind, Mutability, RULES, Supply};

use crate::cloudhsm_attributes;
use crate::rows::{Row, merged};

/// The headings of the tables for `standard`.
const SECTIONS: [&str; 8] = [
    "All objects",
    "Keys of any type",
    "RSA keys",
    "EC keys",
    "Post-quantum keys",
    "DSA and Diffie-Hellman",
    "Certificates",
    "Other objects",
];

/// The start of the page, up to the tables for `standard`.
const INTRODUCTION: &str = "# Attributes\n\n\
         This page lists the PKCS#11 attributes of each kind of object: whether a template can set them, what their defaults are, and\n\
         how they can change. For everyday tasks with keys, see [keys and sharing](../guides/keys-and-sharing.md).\n\n\
         The rules depend on the cluster's [profile](../start/concepts.md#profiles): [`standard`](#the-standard-profile),\n\
         [`strict`](#the-strict-profile) or [`cloudhsm`](#the-cloudhsm-profile).\n\n\
         The page is generated from the tables that the nodes use, in `crates/node/src/rules/`. Don't edit it by hand:\n\
         `CONTRIBUTING.md` explains how to regenerate it.\n\n\
         ## Reading the tables\n\n\
         The columns `create`, `generate`, `unwrap` and `derive` show whether the template for that operation can contain the attribute:\n\n\
         | entry | meaning |\n\
         |---|---|\n\
         | must | The template must contain the attribute. Otherwise the call fails with `CKR_TEMPLATE_INCOMPLETE` |\n\
         | may | The attribute is optional |\n\
         | same | The attribute is optional, but must be empty or match the value that the rest of the object implies. \
         Any other value fails with `CKR_ATTRIBUTE_VALUE_INVALID`, or with `CKR_TEMPLATE_INCONSISTENT` for the class \
         and key type of a generated key |\n\
         | no | The template must not contain the attribute. Otherwise the call fails with `CKR_ATTRIBUTE_READ_ONLY` |\n\n\
         The columns `set` and `copy` show how `C_SetAttributeValue` and `C_CopyObject` can change the attribute:\n\n\
         | entry | meaning |\n\
         |---|---|\n\
         | fixed | The attribute can't change. An attempt fails with `CKR_ATTRIBUTE_READ_ONLY` |\n\
         | free | The attribute can change freely |\n\
         | to true | The attribute can only change from false to true |\n\
         | to false | The attribute can only change from true to false |\n\
         | officer | Only a crypto officer can change the attribute |\n\n\
         In the column `default`, \"if supported\" means that the attribute is true if the key type supports that usage, and otherwise\n\
         false. These defaults apply to PKCS#11 templates. The `strongroom key` commands have\n\
         [their own defaults](../reference/quirks.md#differences-between-profiles).\n\n\
         These errors apply to all attributes:\n\n\
         - If an attribute doesn't exist for an object's type, putting it in a template fails with `CKR_TEMPLATE_INCONSISTENT`, and\n  \
         reading it fails with `CKR_ATTRIBUTE_TYPE_INVALID`.\n\
         - Reading the value of a key that is sensitive or not extractable fails with `CKR_ATTRIBUTE_SENSITIVE`.\n\
         - If `CKA_MODIFIABLE`, `CKA_COPYABLE` or `CKA_DESTROYABLE` is false, changing, copying or destroying the object,\n  \
         respectively, fails with `CKR_ACTION_PROHIBITED`.\n\n\
         ## The `standard` profile\n";

pub(crate) fn page() -> String {
    let mut page = String::from(INTRODUCTION);
    for heading in SECTIONS {
        let _ = writeln!(
            page,
            "\n### {heading}\n\n\
             | attributes | objects | create | generate | unwrap | derive | set | copy | default |\n\
             |---|---|---|---|---|---|---|---|---|"
        );
        let rules = RULES.iter().filter(|rule| section(rule.classes, rule.keys) == heading);
        page += &merged(rules.map(|rule| {
            let supplies = [rule.create, rule.generate, rule.unwrap, rule.derive].map(supply);
            let motions = [rule.set, rule.copy].map(movement);
            let objects = objects(rule.classes, rule.keys);
            let default = fallback(rule.fallback);
            let cells = [&supplies[..], &motions[..]].concat().join(" | ");
            Row { name: format!("`{}`", rule.attribute), cells: format!("{objects} | {cells} | {default}") }
        }));
    }
    page += "\n### Special defaults\n\n\
             - For unwrapped, encapsulated and decapsulated keys, `CKA_EXTRACTABLE` is true by default.\n\
             - For session objects that are created without a login, `CKA_PRIVATE` is false by default.\n\
             - An empty `CKA_CHECK_VALUE`, whether in a template or set later, means that the object has no check value.\n\
             - `CKA_ALLOWED_MECHANISMS` and the attributes that hold a template are empty if they impose no restriction.\n\
             - `CKA_NAME_HASH_ALGORITHM` is `CKM_SHA_1` unless the template sets it.\n\n\
             ## The `strict` profile\n\n\
             All rules of the `standard` profile apply, with these additions:\n\n";
    page += &strict_rules();
    page += CLOUDHSM_RULES;
    page + &cloudhsm_attributes::tables()
}

/// Returns the rules that `strict` adds.
fn strict_rules() -> String {
    let mut page = String::new();
    let unlike: Vec<String> =
        INCOMPATIBLE_WITH_WRAP.iter().map(|attribute| format!("`{attribute}`")).collect();
    let _ = writeln!(
        page,
        "- If a key has `CKA_WRAP`, neither that key nor its matching private key can have any of\n  {}.\n  \
         The only other usage that they can have is `CKA_UNWRAP`.\n\
         - A key can't have both `CKA_UNWRAP` and `CKA_ENCRYPT`.",
        unlike.join(", ")
    );
    page += "- A key with `CKA_WRAP` must have `CKA_SENSITIVE`, which is the default for secret keys.\n\
             - The default of `CKA_PRIVATE` for session objects is the one in the table, even without a login.\n\
             - Key usages are false by default, and can only change from true to false. This also applies when you copy a key.\n\
             - A key can wrap other keys only if the cluster generated it randomly, or if an officer marked it as `CKA_TRUSTED`. Otherwise\n  \
             the call fails with `CKR_KEY_FUNCTION_NOT_PERMITTED`.\n\
             - A key can't wrap a stronger key. The call fails with `CKR_WRAPPING_KEY_SIZE_RANGE`.\n\
             - Keys that a trusted key unwraps have `CKA_WRAP_WITH_TRUSTED`.\n\
             - Unwrapped keys have `CKA_SENSITIVE`. A wrapped private key can't be unwrapped as a secret key.\n\
             - For unwrapped and decapsulated keys, `CKA_EXTRACTABLE` is false by default.\n\
             - The public exponent of an RSA key must be 65,537.\n\n\
             Creating an object that breaks one of the first three rules fails with `CKR_TEMPLATE_INCONSISTENT`. A change that would break\n\
             one fails with `CKR_ATTRIBUTE_VALUE_INVALID`. `strongroom key generate-symmetric` uses cloudhsm-cli's defaults, which conflict with\n\
             these rules, so generate a wrapping key with `--attributes wrap=true sign=false verify=false extractable=false`.\n\n\
             A wrapped key contains only the key's value and no attributes, because other HSMs must be able to unwrap it. The template\n\
             that you pass when you unwrap a secret key therefore determines its type and usages. To restrict them, give the unwrapping\n\
             key a `CKA_UNWRAP_TEMPLATE` that contains `CKA_KEY_TYPE` and the usages. Nobody can change that attribute later.\n\n";
    page
}

/// The rules of `cloudhsm` that precede its tables.
const CLOUDHSM_RULES: &str = "## The `cloudhsm` profile\n\n\
             A cluster can hold the kinds of keys that are listed below, as far as its\n\
             [HSM type and mode](../reference/quirks.md#hsm-type-and-mode) support them. It can also hold certificates if the client's setting\n\
             `certificate_storage` is on, but no other objects.\n\n\
             - `CKA_PRIVATE`, `CKA_SENSITIVE` and `CKA_EXTRACTABLE` are true by default. For generated secret keys, `CKA_SIGN` and\n  \
             `CKA_VERIFY` are also true by default.\n\
             - The tables below follow AWS's documentation, but observations of real clusters\n  \
             [override some cells](../reference/fidelity.md#cells-of-awss-attribute-tables). Secret keys are always sensitive. Public keys\n  \
             can't have `CKA_DERIVE`, but accept `CKA_EXTRACTABLE`. Private EC keys have `CKA_EC_POINT`.\n\
             - Like AWS's library, the module can't change a key's attributes. `C_SetAttributeValue` works only for certificates.\n\
             - Labels have a [length limit](../reference/limits.md#data-and-attributes).\n\
             - Ed25519 keys count as EC keys. Their key type is `CKK_EC`, and their `CKA_EC_POINT` is the whole `SubjectPublicKeyInfo`.\n\
             - The module can't import or unwrap Ed25519 or ML-DSA keys.\n\
             - For ML-DSA, use the standard `CKA_PARAMETER_SET` and its values instead of `CKA_CLOUDHSM_PARAMETER_SET`, whose number isn't\n  \
             public.\n\n\
             You can turn individual CloudHSM behaviors on or off with [quirks](../reference/quirks.md#quirks), including these rules.\n";

/// Returns the heading of the table that lists a rule for these objects.
fn section(classes: &[ObjectClass], kinds: &[Kind]) -> &'static str {
    let [all, keys, rsa, ec, post_quantum, finite_field, certificates, others] = SECTIONS;
    let has_keys = classes.iter().any(|class| class.is_key());
    let has_certificates = classes.contains(&ObjectClass::Certificate);
    match kinds.first() {
        Some(Kind::Rsa) => rsa,
        Some(Kind::Ec) => ec,
        Some(Kind::ParameterSet | Kind::HashBased) => post_quantum,
        Some(Kind::Dsa | Kind::Dh | Kind::X942Dh) => finite_field,
        _ if has_keys && (has_certificates || classes.contains(&ObjectClass::Data)) => all,
        _ if has_keys => keys,
        _ if has_certificates => certificates,
        _ => others,
    }
}

fn supply(supply: Supply) -> &'static str {
    match supply {
        Supply::Must => "must",
        Supply::May => "may",
        Supply::Same => "same",
        Supply::Never => "no",
        Supply::Default => "default",
        Supply::Unsupported => "unsupported",
    }
}

pub(crate) fn movement(mutability: Mutability) -> &'static str {
    match mutability {
        Mutability::Fixed => "fixed",
        Mutability::Free => "free",
        Mutability::Up => "to true",
        Mutability::Down => "to false",
        Mutability::Officer => "officer",
    }
}

fn fallback(fallback: Fallback) -> &'static str {
    match fallback {
        Fallback::Absent => "none",
        Fallback::False => "false",
        Fallback::True => "true",
        Fallback::IfSupported => "if supported",
        Fallback::Empty => "empty",
        Fallback::Zero => "0",
    }
}

fn objects(classes: &[ObjectClass], kinds: &[Kind]) -> String {
    let names = |class: &ObjectClass| match class {
        ObjectClass::Data => "data",
        ObjectClass::Certificate => "certificates",
        ObjectClass::PublicKey => "public keys",
        ObjectClass::PrivateKey => "private keys",
        ObjectClass::SecretKey => "secret keys",
        ObjectClass::DomainParameters => "domain parameters",
        ObjectClass::Trust => "trust",
        ObjectClass::HwFeature => "hardware features",
        ObjectClass::Mechanism => "mechanisms",
        ObjectClass::Profile => "profiles",
        ObjectClass::Validation => "validations",
    };
    let kinds: Vec<_> = kinds
        .iter()
        .map(|kind| match kind {
            Kind::Rsa => "RSA",
            Kind::Ec => "EC",
            Kind::ParameterSet => "ML-DSA, ML-KEM, SLH-DSA",
            Kind::HashBased => "HSS, XMSS, XMSS^MT",
            Kind::Dsa => "DSA",
            Kind::Dh => "DH",
            Kind::X942Dh => "X9.42 DH",
            Kind::Secret => "secret",
        })
        .collect();
    let classes = if classes.len() == ObjectClass::ALL.len() {
        "all".to_owned()
    } else {
        classes.iter().map(names).collect::<Vec<_>>().join(", ")
    };
    if kinds.is_empty() { classes } else { format!("{classes}: {}", kinds.join(", ")) }
}
