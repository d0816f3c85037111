//! Checks how the module is divided: what may name a device, and what may follow a pointer.

use crate::numbers::offences;
use crate::sources::assert_none;

/// Reports whether a file is product code of the module, outside of some places.
fn is_outside(path: &str, places: &[&str]) -> bool {
    let Some(path) = path.strip_prefix("pkcs11-shim/src/") else { return false };
    !path.contains("tests") && !places.iter().any(|place| path.starts_with(place))
}

#[test]
fn general_files_name_no_device() {
    let names = ["CloudHsm", "cloudhsm::", "Quirk", "SoftHsm", "softhsm", "Twin", "twin(", "Library::"];
    let found = offences(
        |path| is_outside(path, &["device/", "token_directory/"]),
        |code| names.iter().any(|name| code.contains(name)),
    );
    assert_none(&found, "ask the slot's `Device` instead:");
}

#[test]
fn only_abi_handles_the_structures_with_pointers() {
    let names = ["pParameter", "pValue", "CK_ATTRIBUTE", "read_unaligned", "from_raw_parts"];
    let found = offences(
        |path| is_outside(path, &["abi/", "fuzzing/"]),
        |code| names.iter().any(|name| code.contains(name)),
    );
    assert_none(&found, "add a safe method to a type of pkcs11-shim/src/abi/:");
}
