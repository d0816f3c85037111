//! Unsigned big-endian integers, as PKCS#11 and DER have them.

/// Returns an integer without the zero bytes at its beginning. Zero becomes empty.
pub fn without_leading_zeros(integer: &[u8]) -> &[u8] {
    &integer[integer.iter().take_while(|byte| **byte == 0).count()..]
}
