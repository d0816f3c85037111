//! Validates public keys on Edwards curves. Public keys aren't secret, so the code needn't run in constant
//! time.

use ed448_goldilocks::VerifyingKey;
use ed448_goldilocks::elliptic_curve::group::GroupEncoding;
use strongroom_model::Result;

use crate::ffi::bignum::Number;
use crate::ffi::curve25519::KEY_LEN;

/// The field prime of edwards25519, p = 2^255 - 19, in big-endian order.
const P: [u8; KEY_LEN] = {
    let mut p = [0xff; KEY_LEN];
    p[0] = 0x7f;
    p[KEY_LEN - 1] = 0xed;
    p
};

/// The constant d in the equation of edwards25519 (RFC 8032 section 5.1), in big-endian order.
const D: [u8; KEY_LEN] = [
    0x52, 0x03, 0x6c, 0xee, 0x2b, 0x6f, 0xfe, 0x73, 0x8c, 0xc7, 0x40, 0x79, 0x77, 0x79, 0xe8, 0x98, 0x00,
    0x70, 0x0a, 0x4d, 0x41, 0x41, 0xd8, 0xab, 0x75, 0xeb, 0x4d, 0xca, 0x13, 0x59, 0x78, 0xa3,
];

/// Returns whether `bytes` is a valid Ed25519 public key: the canonical encoding of a point on edwards25519
/// (RFC 8032 section 5.1.3) that isn't one of the eight points of small order.
pub(super) fn is_valid_ed25519_key(bytes: &[u8; KEY_LEN]) -> Result<bool> {
    // The key encodes y in little-endian order, with the sign of x in the highest bit. That bit is cleared,
    // because the checks below depend only on y.
    let mut big_endian = *bytes;
    big_endian.reverse();
    big_endian[0] &= 0x7f;
    let p = Number::from_bytes(&P)?;
    let y = Number::from_bytes(&big_endian)?;

    // A y of p or more isn't canonical. The points with y = 0, y = 1 and y = -1 are rejected for their small
    // orders, which are 4, 1 and 2.
    let zero = Number::from_bytes(&[])?;
    if y >= p || y == zero || y.is_one() || y == p.sub_u64(1)? {
        return Ok(false);
    }

    // The point is on the curve if x^2 = (y^2 - 1) / (d y^2 + 1) has a solution. The fraction is a square
    // exactly if numerator * denominator is a square, which Euler's criterion tests. Neither factor is 0,
    // because y isn't 1 or -1, and -1/d isn't a square.
    let y2 = y.mod_mul(&y, &p)?;
    let dy2 = Number::from_bytes(&D)?.mod_mul(&y2, &p)?;
    let numerator = y2.sub_u64(1)?;
    let denominator = dy2.add(&Number::from_u64(1)?)?;
    let exponent = p.sub_u64(1)?.halved()?;
    if !numerator.mod_mul(&denominator, &p)?.mod_exp(&exponent, &p)?.is_one() {
        return Ok(false);
    }

    // Finally, reject the points of order 8. Doubling such a point yields a point of order 4, whose y is 0.
    // That implies x^2 + y^2 = 0, which turns the curve's equation into d y^4 + 2 y^2 = 1.
    let dy4 = dy2.mod_mul(&y2, &p)?;
    let has_order_8 = dy4.add(&y2)?.add(&y2)?.modulo(&p)?.is_one();
    Ok(!has_order_8)
}

/// Parses an Ed448 public key. Returns `None` unless `bytes` is the canonical encoding of a point on
/// edwards448 (RFC 8032 section 5.2.3). The point must be in the prime-order group, and must not be the
/// neutral element.
pub(super) fn parse_ed448_key(bytes: &[u8]) -> Option<VerifyingKey> {
    let key = VerifyingKey::from_bytes(bytes.try_into().ok()?).ok()?;

    // Parsing also accepts non-canonical encodings. To reject those, the point is encoded again and compared
    // with the input.
    let is_canonical = key.to_edwards().to_bytes()[..] == *bytes;
    if is_canonical { Some(key) } else { None }
}

#[cfg(test)]
mod tests {
    use strongroom_model::unhex;

    use super::*;

    fn is_public(hex: &str) -> bool {
        let bytes = unhex(hex);
        match <&[u8; KEY_LEN]>::try_from(&bytes[..]) {
            Ok(bytes) => is_valid_ed25519_key(bytes).unwrap(),
            Err(_) => parse_ed448_key(&bytes).is_some(),
        }
    }

    /// RFC 8032 section 7.1 and 7.4, and the base points.
    #[test]
    fn keys_are_taken() {
        for key in [
            "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a",
            "3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c",
            "5866666666666666666666666666666666666666666666666666666666666666",
            "58666666666666666666666666666666666666666666666666666666666666e6",
            "5fd7449b59b461fd2ce787ec616ad46a1da1342485a70e1f8a0ea75d80e96778edf124769b46c7061bd6783df1e50f6cd1fa1abeafe8256180",
        ] {
            assert!(is_public(key), "{key}");
        }
    }

    /// All points of order 1, 2, 4 and 8, in every way in which decoders have taken them; numbers that aren't
    /// less than p; a number that no point has.
    #[test]
    fn invalid_point_is_refused() {
        for key in [
            "0000000000000000000000000000000000000000000000000000000000000000",
            "0000000000000000000000000000000000000000000000000000000000000080",
            "0100000000000000000000000000000000000000000000000000000000000000",
            "0100000000000000000000000000000000000000000000000000000000000080",
            "ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
            "ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff",
            "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05",
            "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc85",
            "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a",
            "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac03fa",
            "edffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
            "eeffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
            "ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff",
            "0200000000000000000000000000000000000000000000000000000000000000",
            "000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000",
            "000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000080",
            "010000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000",
            "fefffffffffffffffffffffffffffffffffffffffffffffffffffffffeffffffffffffffffffffffffffffffffffffffffffffffffffffff00",
            "5fd7449b59b461fd2ce787ec616ad46a1da1342485a70e1f8a0ea75d80e96778edf124769b46c7061bd6783df1e50f6cd1fa1abeafe8256181",
            "ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff00",
        ] {
            assert!(!is_public(key), "{key}");
        }
    }
}
