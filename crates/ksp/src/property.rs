//! The encoding of property values, and the property names that providers and keys share.

use crate::error::{KspError, Result};

/// `NCRYPT_USE_CONTEXT_PROPERTY`: a string that describes what the caller is doing.
pub(crate) const USE_CONTEXT: &str = "Use Context";
/// The properties with which callers customize a provider's dialogs. This provider shows no dialogs, so it
/// accepts these properties and ignores them.
pub(crate) const DIALOG_PROPERTIES: [&str; 2] = [USE_CONTEXT, "HWND Handle"];

/// Encodes numbers as consecutive little-endian `DWORD`s.
pub(crate) fn encode_dwords(numbers: &[u32]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_le_bytes()).collect()
}

/// Encodes a string as null-terminated, little-endian UTF-16.
pub(crate) fn encode_string(string: &str) -> Vec<u8> {
    string.encode_utf16().chain([0]).flat_map(u16::to_le_bytes).collect()
}

/// Decodes a `DWORD`. Fails with [`KspError::BadData`] unless `value` has exactly four bytes.
pub(crate) fn decode_dword(value: &[u8]) -> Result<u32> {
    value.try_into().map(u32::from_le_bytes).map_err(|_| KspError::BadData)
}
