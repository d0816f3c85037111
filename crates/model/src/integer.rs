//! Unsigned big-endian integers, as PKCS#11 and DER encode them.

/// Strips the leading zero bytes from an integer. The integer zero becomes an empty slice.
pub fn without_leading_zeros(integer: &[u8]) -> &[u8] {
    let zeros = integer.iter().take_while(|byte| **byte == 0).count();
    &integer[zeros..]
}
