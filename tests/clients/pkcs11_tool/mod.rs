//! OpenSC's `pkcs11-tool` with keys in a cluster.
//!
//! Whatever a key in the cluster makes is checked by an `openssl` that knows nothing of PKCS#11, and what that one
//! makes is used with the cluster's keys.

mod ciphers;
mod derivation;
mod generation;
mod import;
mod pins;
mod self_tests;
mod signatures;
mod wrapping;

/// The digests as `openssl` calls them, and as they are called in names of PKCS#11's mechanisms of their own.
const DIGESTS: [(&str, &str); 5] = [
    ("SHA1", "SHA-1"),
    ("SHA224", "SHA224"),
    ("SHA256", "SHA256"),
    ("SHA384", "SHA384"),
    ("SHA512", "SHA512"),
];

/// The curves as `openssl` calls them.
const CURVES: [&str; 5] = ["secp224r1", "prime256v1", "secp384r1", "secp521r1", "secp256k1"];

/// Returns a field of the first object that the tool printed.
#[track_caller]
fn value(said: &str, name: &str) -> String {
    let objects = strongroom_tests::workbench::listed(said);
    let value = objects.first().map_or("", |object| object.field(name));
    assert!(!value.is_empty(), "there is no {name} in: {said}");
    value.to_owned()
}
