//! Writes JSON for the module, which has no other use for that crate.

use serde::Serialize;

/// Writes a value as JSON on one line.
///
/// # Errors
///
/// Those of the value.
pub fn to_json(value: &impl Serialize) -> Result<String, serde_json::Error> {
    serde_json::to_string(value)
}
