//! Generates the pages and tables of the manual that describe the node.

mod attributes;
mod cloudhsm_attributes;
#[path = "../../../../tests/support/generated.rs"]
mod generated;
mod limits;
mod rows;

use std::fmt::Write as _;

use strongroom_model::{
    CloudHsmOptions, MechanismSpec, MechanismType, Mode, Profile, ProfileSettings, Purposes, Quirk, ck,
    mechanisms_and_aliases,
};
use strongroom_node::audit::{LogType, opcode};
use strongroom_node::rules::allowed;

use generated::assert_current;
use rows::{Row, merged};

#[test]
fn the_page_on_attributes_is_current() {
    assert_current("reference/attributes.md", &attributes::page());
}

#[test]
fn the_page_on_mechanisms_is_current() {
    assert_current("reference/mechanisms.md", &mechanisms());
}

#[test]
fn table_of_quirks_is_current() {
    let mut table = "| quirk | default | effect when it's on |\n|---|---|---|\n".to_owned();
    for quirk in Quirk::ALL {
        let default = if quirk.is_default() { "on" } else { "off" };
        writeln!(table, "| `{}` | {default} | {} |", quirk.word(), quirk.meaning().trim()).unwrap();
    }
    assert_current("reference/quirks.md", &table);
}

#[test]
fn table_of_opcodes_is_current() {
    let mut table = "| log type | opcodes and their numbers |\n|---|---|\n".to_owned();
    let mut unlisted = opcode::ALL.to_vec();
    for log in [LogType::Minimal, LogType::User, LogType::Keys, LogType::Unknown, LogType::Generic] {
        let row = unlisted.extract_if(.., |opcode| opcode.log == log);
        let row: Vec<_> = row.map(|opcode| format!("`{}` {:#x}", opcode.name, opcode.number)).collect();
        writeln!(table, "| {} | {} |", log.label().0, row.join(", ")).unwrap();
    }
    assert_eq!(unlisted, []);
    assert_current("reference/audit-log.md", &table);
}

fn mechanisms() -> String {
    let mut page = String::from(
        "# Mechanisms\n\n\
         This page lists the PKCS#11 mechanisms that each [profile](../start/concepts.md#profiles) supports. To connect a program,\n\
         see [connecting PKCS#11 clients](../guides/clients.md).\n\n\
         `C_GetMechanismList` and `C_GetMechanismInfo` return the same information, except with the `cloudhsm` profile. That profile\n\
         returns AWS's list, which includes some mechanisms that don't work, and omits some that do.\n\n\
         The page is generated from the tables that the nodes use, in `crates/model/src/mechanism/` and\n\
         `crates/node/src/rules/mechanisms.rs`. Don't edit it by hand: `CONTRIBUTING.md` explains how to regenerate it.\n\n\
         ## Supported mechanisms\n\n\
         In the column for each profile, these letters show what a mechanism can do:\n\n\
         | letter | the mechanism |\n|---|---|\n\
         | G | generates keys |\n| S | signs and verifies |\n| R | signs and verifies with recovery |\n| D | digests |\n\
         | E | encrypts and decrypts |\n| W | wraps and unwraps |\n| V | derives keys |\n| K | encapsulates and decapsulates |\n\n\
         A lowercase letter means that only the public key operation is supported, such as verifying or encrypting. `=` means the\n\
         same operations as with the `standard` profile, and `-` means that the profile doesn't support the mechanism.\n\n\
         The key sizes are those that `C_GetMechanismInfo` reports with the `standard` profile. They're in bits for RSA, EC and\n\
         finite-field keys, and for `CKM_GENERIC_SECRET_KEY_GEN`, `CKM_CHACHA20` and `CKM_SSL3_*_MAC`. All other sizes are in bytes.\n\
         With the `cloudhsm` profile, RSA keys have 2,048 to 4,096 bits in steps of 256, and generic secrets have 1 to 800 bytes.\n\n\
         | mechanisms and their numbers | key type | key sizes | standard | strict | cloudhsm, FIPS | cloudhsm, \
         NON_FIPS | maximum bytes per call with cloudhsm |\n\
         |---|---|---|---|---|---|---|---|\n",
    );
    let specs: Vec<_> = mechanisms_and_aliases().collect();
    for family in specs.chunk_by(|one, next| one.key_type == next.key_type) {
        page += &merged(family.iter().copied().map(mechanism_row));
    }

    page += "\n## Notes on mechanisms\n\n\
             These notes apply wherever a profile supports the mechanism and the key size:\n";
    page += "\n- `CKM_EDDSA` with an empty context and without `phFlag` is pure Ed25519, because Ed25519ctx requires a context.\n\
             - `CKM_EC_KEY_PAIR_GEN_W_EXTRA_BITS` generates private keys with the same distribution as `CKM_EC_KEY_PAIR_GEN`.\n\
             - GCM decryption has a [size limit](../reference/limits.md#data-and-attributes), because the node must verify the tag before it\n  \
             returns any data. A longer ciphertext fails with `CKR_ENCRYPTED_DATA_LEN_RANGE`.\n\
             - RSA public keys of 512 to 1,023 bits can only verify signatures.\n\
             - Diffie-Hellman groups must have at least 1,024 bits, because anyone can compute the private values in smaller groups.\n";
    page += "\nWith the `cloudhsm` profile:\n\n\
             - Only `hsm2m.medium` supports EdDSA and ML-DSA, and the module accepts only AWS's vendor-defined mechanisms for them.\n\
             - Ed25519 keys are generated with `CKM_EC_KEY_PAIR_GEN`.\n\
             - In FIPS mode, ECDSA signs only with a hash that is at least as strong as the key.\n\
             - ECDH accepts the standard `CKD_SHA*_KDF` constants instead of `CKD_CLOUDHSM_X963_*`, whose values aren't public.\n\
             - The Java provider supports [a few more operations](../reference/java-provider.md#differences-between-profiles).\n\n\
             With the `strict` profile:\n\n\
             - When AES-GCM wraps a key, the node must generate the IV, because two keys that are wrapped with the same IV reveal each\n  \
             other. Use `CKM_CLOUDHSM_AES_GCM`, or `C_WrapKeyAuthenticated` with `CKG_GENERATE` or `CKG_GENERATE_RANDOM`.\n\
             - AES-CCM can unwrap keys, but wrapping with it fails with `CKR_MECHANISM_PARAM_INVALID`.\n\
             - The tag of a wrapped key must have at least 96 bits, because shorter tags can be guessed.\n\n\
             ## Not supported\n\n\
             Strongroom doesn't support the following mechanisms, although they're in the standard or in one of four reference tokens:\n\
             SoftHSM 2.7, kryoptic 1.5, openCryptoki's soft token, and AWS CloudHSM's Client SDK 5. The directory\n\
             `crates/node/tests/peers/` contains the mechanism lists of those tokens. AWS-LC is the cryptographic library that Strongroom uses.\n\n\
             | mechanisms | reason |\n|---|---|\n";
    for (which, why) in UNSUPPORTED {
        let _ = writeln!(page, "| {which} | {why} |");
    }
    page += "\n## Operations that are not supported\n\n\
             Strongroom supports the following mechanisms, but not all of the operations that other tokens offer for them.\n\n\
             | mechanisms | operation | reason |\n|---|---|---|\n";
    for (which, what, why) in UNSUPPORTED_OPERATIONS {
        let _ = writeln!(page, "| {which} | {what} | {why} |");
    }
    page
}

fn mechanism_row(spec: &MechanismSpec) -> Row {
    let cloudhsm = |mode| {
        ProfileSettings::new(Profile::CloudHsm, CloudHsmOptions { mode, ..CloudHsmOptions::default() })
    };
    let standard = if spec.kind.is_cloudhsm_alias() { "-".to_owned() } else { uses(spec.purposes) };
    let under = |profile_settings| match allowed(profile_settings, spec.kind) {
        None => "-".to_owned(),
        Some(allowed) if uses(allowed.purposes) == standard => "=".to_owned(),
        Some(allowed) => uses(allowed.purposes),
    };
    let most = allowed(cloudhsm(Mode::NonFips), spec.kind).and_then(|allowed| allowed.max_data);

    let cells = format!(
        "{} | {} | {standard} | {} | {} | {} | {}",
        spec.key_type.map_or("-".to_owned(), |key| format!("{key:?}")),
        sizes(spec.kind),
        under(ProfileSettings::of(Profile::Strict)),
        under(cloudhsm(Mode::Fips)),
        under(cloudhsm(Mode::NonFips)),
        most.map_or(String::new(), |most| most.to_string()),
    );
    Row { name: format!("`{}` {:#x}", spec.name, spec.kind.0), cells }
}

/// Operations of mechanisms that other tokens support and nodes don't.
const UNSUPPORTED_OPERATIONS: [(&str, &str, &str); 1] = [(
    "`CKM_AES_ECB`, `CKM_AES_CTR`, `CKM_AES_CTS`, `CKM_AES_OFB`, `CKM_AES_CFB*`, `CKM_AES_XTS`, `CKM_DES_*`, `CKM_DES3_ECB`",
    "W",
    "These modes don't detect modifications, so an attacker can swap the blocks of a wrapped key or \
         recover the key piece by piece (Clulow 2003, \"key binding\"). AES-KW, AES-KWP and AES-GCM \
         do detect them. The `standard` profile still allows wrapping with CBC, as SoftHSM does. To \
         import a key that another token wrapped with one of these mechanisms, decrypt the key instead of unwrapping it",
)];

/// Mechanisms that the standard or another token has and nodes don't.
const UNSUPPORTED: &[(&str, &str)] = &[
    (
        "`CKM_RSA_9796`",
        "ISO/IEC 9796:1991 was broken in 1999 and withdrawn, because a few signatures are enough to forge \
         others. AWS-LC doesn't implement it",
    ),
    (
        "`CKM_X9_42_DH_HYBRID_DERIVE`, `CKM_X9_42_MQV_DERIVE`, `CKM_ECMQV_DERIVE`",
        "No library computes them in constant time. Protocols use two separate derivations and a KDF instead",
    ),
    (
        "`CKM_DSA_SHAWE_TAYLOR_PARAMETER_GEN`, `CKM_DSA_FIPS_G_GEN`",
        "No reference token supports them. `CKM_DSA_PROBABILISTIC_PARAMETER_GEN` returns a seed that proves how the primes were generated",
    ),
    ("`CKM_SALSA20*`", "ChaCha20 replaced it, and no reference token supports it"),
    ("`CKM_WTLS_*`", "The protocol is obsolete"),
    ("`CKM_RSA_PKCS_TPM_1_1`, `CKM_RSA_PKCS_OAEP_TPM_1_1`", "That TPM version is obsolete"),
    (
        "`CKM_XEDDSA`, `CKM_X2RATCHET_*`, `CKM_X3DH_*`",
        "Only the Signal protocol uses them, and AWS-LC doesn't implement them",
    ),
    (
        "`CKM_BLAKE2B_*`, `CKM_RIPEMD*`",
        "No reference token supports them. AWS-LC implements only the digests BLAKE2b-256 and RIPEMD-160, and no HMAC with them",
    ),
    ("`CKM_FASTHASH`", "Neither the reference tokens nor AWS-LC support it"),
    (
        "`CKM_SHA512_T*`",
        "The two lengths in common use have their own mechanisms: `CKM_SHA512_224` and `CKM_SHA512_256`",
    ),
    (
        "`CKM_RC2_*`, `CKM_RC4*`, `CKM_RC5_*`, `CKM_CAST*`, `CKM_IDEA_*`, `CKM_BLOWFISH_*`, `CKM_TWOFISH_*`, `CKM_DES_MAC`, \
         `CKM_DES_MAC_GENERAL`, and their password-based keys: `CKM_PBE_MD*`, `CKM_PBE_SHA1_CAST*`, `CKM_PBE_SHA1_RC*`",
        "These ciphers are obsolete, and no reference token supports them",
    ),
    (
        "`CKM_SKIPJACK_*`, `CKM_KEA_*`, `CKM_FORTEZZA_*`, `CKM_BATON_*`, `CKM_JUNIPER_*`, `CKM_KEY_WRAP_LYNKS`, \
         `CKM_KEY_WRAP_SET_OAEP`",
        "They're for obsolete hardware and protocols, and no reference token supports them",
    ),
    (
        "`CKM_CMS_SIG`, `CKM_NULL`",
        "Applications build CMS messages themselves, and use the token only to sign. `CKM_NULL` changes \
         nothing, so it needs no token. No reference token supports them",
    ),
    (
        "`CKM_CAMELLIA_*`, `CKM_ARIA_*`, `CKM_SEED_*`, `CKM_GOST28147*`",
        "These are national ciphers that neither the reference tokens nor AWS-LC support",
    ),
    (
        "`CKM_HOTP*`, `CKM_SECURID*`, `CKM_ACTI*`, `CKM_KIP_*`",
        "They're for one-time passwords, and no reference token supports them. HOTP is a truncated `CKM_SHA_1_HMAC`",
    ),
    (
        "`CKM_HSS_KEY_PAIR_GEN`, `CKM_XMSS_KEY_PAIR_GEN`, `CKM_XMSSMT_KEY_PAIR_GEN`",
        "These keys are stateful, and must never sign twice from the same state. They therefore can't be \
         replicated to several nodes or backed up (NIST SP 800-208). Nodes can verify such signatures",
    ),
    (
        "`CKM_TLS10_MAC_SERVER`, `CKM_TLS10_MAC_CLIENT`",
        "`CKM_TLS_MAC` with `CKM_TLS_PRF` replaces both (PKCS#11 3.2 section 6.40)",
    ),
    (
        "`CKM_GOSTR3410*`, `CKM_GOSTR3411*`",
        "SoftHSM supports them if its OpenSSL does. The algorithms date from 1994 and 2001, and were \
         replaced in 2012. AWS-LC doesn't implement them",
    ),
    (
        "`CKM_MD2*`, `CKM_CDMF_*`",
        "MD2 is a broken hash, and CDMF is DES with a 40-bit key. Only openCryptoki supports them, as a build option",
    ),
    (
        "`CKM_IBM_*`",
        "These are specific to openCryptoki. Use the standard mechanisms for SHA-3, ML-DSA and ML-KEM. Dilithium is the predecessor of \
         ML-DSA",
    ),
    ("`KRM_SSHKDF_DERIVE`", "It's specific to kryoptic, and no known client uses it"),
    ("`CKM_CLOUDHSM_DES3_NIST_WRAP`", "Client SDK 5 no longer supports it"),
];

fn uses(purposes: Purposes) -> String {
    const PAIRS: [(char, u64, u64); 5] = [
        ('S', ck::CKF_SIGN, ck::CKF_VERIFY),
        ('R', ck::CKF_SIGN_RECOVER, ck::CKF_VERIFY_RECOVER),
        ('E', ck::CKF_DECRYPT, ck::CKF_ENCRYPT),
        ('W', ck::CKF_UNWRAP, ck::CKF_WRAP),
        ('K', ck::CKF_DECAPSULATE, ck::CKF_ENCAPSULATE),
    ];
    const SINGLE: [(char, u64); 4] = [
        ('G', ck::CKF_GENERATE),
        ('G', ck::CKF_GENERATE_KEY_PAIR),
        ('D', ck::CKF_DIGEST),
        ('V', ck::CKF_DERIVE),
    ];
    let single = SINGLE.into_iter().filter(|(_, flag)| purposes.contains(*flag)).map(|(letter, _)| letter);
    let pairs = PAIRS.into_iter().filter_map(|(letter, secret, public)| {
        match (purposes.contains(secret), purposes.contains(public)) {
            (true, _) => Some(letter),
            (false, true) => Some(letter.to_ascii_lowercase()),
            (false, false) => None,
        }
    });
    single.chain(pairs).collect()
}

fn sizes(kind: MechanismType) -> String {
    let standard = allowed(ProfileSettings::of(Profile::Standard), kind);
    let of_table = kind.spec().map(|spec| (spec.min_key, spec.max_key)).expect("a known mechanism");
    match standard.map_or(of_table, |standard| standard.stated_sizes(Profile::Standard)) {
        (0, 0) => "-".to_owned(),
        (min, max) if min == max => min.to_string(),
        (min, max) => format!("{min} to {max}"),
    }
}
