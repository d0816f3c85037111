//! Checks the rules that keep the code right where `CK_ULONG` has 32 bits.

use crate::sources::{assert_none, sources, words};

/// The folders that touch the C ABI of PKCS#11. The model widens the constants for all others.
const WITH_C_TYPES: [&str; 7] = [
    "pkcs11-shim/",
    "crates/model/src/ck.rs",
    "crates/probe/",
    "crates/testkit/",
    "tests/",
    "benches/",
    "fuzz/",
];

/// Returns the lines of Rust in the selected files whose code `is_bad` objects to.
pub(crate) fn offences(is_selected: impl Fn(&str) -> bool, is_bad: impl Fn(&str) -> bool) -> Vec<String> {
    let mut offences = Vec::new();
    for source in sources().iter().filter(|source| source.path.ends_with(".rs") && is_selected(&source.path))
    {
        for (at, line) in source.text.lines().enumerate() {
            if is_bad(line.split("//").next().unwrap_or_default()) {
                offences.push(format!("{}:{}: {}", source.path, at + 1, line.trim()));
            }
        }
    }
    offences
}

/// Reports whether code casts to `CK_ULONG`, to one of its aliases, or to a type that the compiler infers.
fn casts_to_ck_ulong(code: &str) -> bool {
    code.split(" as ").skip(1).any(|rest| {
        let path = rest.split(|letter: char| !letter.is_alphanumeric() && !"_:".contains(letter)).next();
        let name = path.and_then(|path| words(path).next_back()).unwrap_or_default();
        name.starts_with("CK_") || ["c_ulong", "_"].contains(&name)
    })
}

#[test]
fn the_module_never_casts_to_ck_ulong() {
    let is_cast = |code: &str| !code.trim_start().starts_with("use ") && casts_to_ck_ulong(code);
    let offences = offences(|path| path.starts_with("pkcs11-shim/"), is_cast);
    assert_none(&offences, "a cast truncates on Windows; use `narrow` of pkcs11-shim/src/abi/numbers.rs:");
}

#[test]
fn casts_are_recognized_under_each_name() {
    for code in ["n as CK_ULONG", "f(n as CK_SLOT_ID, 1)", "n as cryptoki_sys::CK_RV;", "n as u64 as _"] {
        assert!(casts_to_ck_ulong(code), "{code}");
    }
    for code in ["n as usize", "p as *mut CK_ULONG", "let n: CK_ULONG = narrow(m as u64)?;"] {
        assert!(!casts_to_ck_ulong(code), "{code}");
    }
}

#[test]
fn only_code_at_the_c_abi_names_cryptoki_sys() {
    let offences = offences(
        |path| !WITH_C_TYPES.iter().any(|folder| path.starts_with(folder)),
        |code| words(code).any(|word| word == "cryptoki_sys"),
    );
    assert_none(&offences, "its constants have 32 bits on Windows; use `strongroom_model::ck`:");
}
