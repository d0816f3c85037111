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
         This page lists the attributes of objects: which templates can have them, their defaults, and how they can change. It's\n\
         generated from the tables in `crates/node/src/rules/`, which the nodes use. Don't edit it: `CONTRIBUTING.md`\n\
         says how to regenerate it.\n\n\
         The rules depend on the profile: [`standard`](#under-standard), [`strict`](#under-strict) or\n\
         [`cloudhsm`](#under-cloudhsm).\n\n\
         | word | meaning |\n|---|---|\n\
         | must | The template must have the attribute, else `CKR_TEMPLATE_INCOMPLETE` |\n\
         | may | The template can have it |\n\
         | same | The template can have it, empty or with the value that the rest of the object implies. Another value gives \
         `CKR_ATTRIBUTE_VALUE_INVALID`, or `CKR_TEMPLATE_INCONSISTENT` for the class and the type of a generated key |\n\
         | no | The template can't have it: `CKR_ATTRIBUTE_READ_ONLY` |\n\
         | fixed, free | It can't change (`CKR_ATTRIBUTE_READ_ONLY`), or it can change freely |\n\
         | up, down | It can only change from false to true, or from true to false |\n\
         | officer | Only a crypto officer can change it |\n\
         | if able | Under `standard`, true if the key type supports the usage, otherwise false |\n\n\
         An attribute that an object can't have gives `CKR_TEMPLATE_INCONSISTENT` in a template and\n\
         `CKR_ATTRIBUTE_TYPE_INVALID` when it's read. The value of a key that is sensitive or not extractable gives\n\
         `CKR_ATTRIBUTE_SENSITIVE`. An object with `CKA_MODIFIABLE`, `CKA_COPYABLE` or `CKA_DESTROYABLE` false can't be changed,\n\
         copied or destroyed: `CKR_ACTION_PROHIBITED`.\n\n\
         ## Under `standard`\n";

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
             Unwrapped, encapsulated and decapsulated keys have `CKA_EXTRACTABLE` true by default. Session objects that are created\n\
             without a login have `CKA_PRIVATE` false by default. An empty `CKA_CHECK_VALUE`, in a template or set later, means that\n\
             the object has none. Without a restriction, `CKA_ALLOWED_MECHANISMS` and the attributes that hold a template are empty.\n\
             `CKA_NAME_HASH_ALGORITHM` is `CKM_SHA_1` unless the template has it.\n\n\
             ## Under `strict`\n\nThe rules of `standard` apply, and also these:\n\n";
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
        "- A key with `CKA_WRAP`, and the private key of a public key with it, can't have\n  {}.\n  Unwrapping is their only \
         other usage.\n- A key can't have both `CKA_UNWRAP` and `CKA_ENCRYPT`.",
        unlike.join(", ")
    );
    page += "- A key with `CKA_WRAP` must have `CKA_SENSITIVE`. Secret keys have it by default.\n\
             - `CKA_PRIVATE` of session objects is as in the table, with or without a login.\n\
             - Usages are false by default, and can only change from true to false, in copies too.\n\
             - A key can only wrap if it was randomly generated here, or if an officer marked it as `CKA_TRUSTED`\n  \
               (`CKR_KEY_FUNCTION_NOT_PERMITTED`). It can only wrap keys that aren't stronger than itself\n  \
               (`CKR_WRAPPING_KEY_SIZE_RANGE`).\n\
             - Keys that a trusted key unwraps have `CKA_WRAP_WITH_TRUSTED`.\n\
             - Unwrapped keys have `CKA_SENSITIVE`. A wrapped private key can't be unwrapped as a secret key.\n\
             - Unwrapped and decapsulated keys have `CKA_EXTRACTABLE` false by default.\n\
             - RSA keys have the public exponent 65,537.\n\n\
             A new object that breaks one of the first three rules gives `CKR_TEMPLATE_INCONSISTENT`, a change\n\
             `CKR_ATTRIBUTE_VALUE_INVALID`. `strongroom key generate-symmetric` has the defaults of cloudhsm-cli, so generate a wrapping\n\
             key with `--attributes wrap=true sign=false verify=false extractable=false`.\n\n\
             A wrapped key contains its value and no attributes, because other HSMs must be able to unwrap it. The template for\n\
             unwrapping determines the type and the usages of a secret key. To constrain them, give the unwrapping key a\n\
             `CKA_UNWRAP_TEMPLATE` with `CKA_KEY_TYPE` and the usages. Nobody can change it later.\n\n";
    page
}

/// The rules of `cloudhsm` that precede its tables.
const CLOUDHSM_RULES: &str = "## Under `cloudhsm`\n\n\
             Depending on its [type and mode](../guides/profiles.md#hsm-type-and-mode), a cluster has keys of the kinds below, certificates\n\
             with the option `certificate_storage`, and no other objects.\n\
             \n`CKA_PRIVATE`, `CKA_SENSITIVE` and `CKA_EXTRACTABLE` are true by default. So are `CKA_SIGN` and `CKA_VERIFY` of generated secret keys.\n\
             Observations [override some cells](../reference/fidelity.md#cells-of-awss-attribute-tables) below: secret keys are always sensitive, public keys\n\
             never have `CKA_DERIVE` but accept `CKA_EXTRACTABLE`, and private EC keys have `CKA_EC_POINT`.\n\
             Like AWS's library, the module can't change keys: `C_SetAttributeValue` only\n\
             works for certificates. Labels have a [length limit](../reference/limits.md#data-and-attributes).\n\n\
             Ed25519 keys count as EC keys: they have the type `CKK_EC`, and their `CKA_EC_POINT` is the whole `SubjectPublicKeyInfo`.\n\
             Neither they nor ML-DSA keys can be imported or unwrapped. The standard's `CKA_PARAMETER_SET` and its values stand in for\n\
             `CKA_CLOUDHSM_PARAMETER_SET`, whose number isn't public.\n\n\
             [Quirks](../reference/quirks.md) turn individual behaviors of CloudHSM on or off, including these rules.\n";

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
        Mutability::Up => "up",
        Mutability::Down => "down",
        Mutability::Officer => "officer",
    }
}

fn fallback(fallback: Fallback) -> &'static str {
    match fallback {
        Fallback::Absent => "none",
        Fallback::False => "false",
        Fallback::True => "true",
        Fallback::IfSupported => "if able",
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
