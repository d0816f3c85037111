//! JSON serialization for the PKCS#11 module, so that the module needs no direct dependency on `serde_json`.

use serde::Serialize;

/// Serializes a value as JSON on a single line.
///
/// # Errors
///
/// Fails if the value's `Serialize` implementation fails.
pub fn to_json(value: &impl Serialize) -> Result<String, serde_json::Error> {
    serde_json::to_string(value)
}
