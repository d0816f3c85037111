//! Exports public keys in Windows' formats `BCRYPT_RSAKEY_BLOB` and `BCRYPT_ECCKEY_BLOB`.
//!
//! Both consist of four magic bytes, a header of little-endian `DWORD`s, and the key's big-endian numbers.

use strongroom_reference_pem::PublicKey;

use crate::algorithm::Algorithm;
use crate::error::{KspError, Result};
use crate::property::encode_dwords;

/// The first byte of an uncompressed point (SEC 1, section 2.3.3).
const UNCOMPRESSED: u8 = 4;

/// Encodes a public key as the requested type of blob. `PUBLICBLOB` selects the type that fits the key's
/// algorithm.
pub(crate) fn encode(key: PublicKey<'_>, blob_type: &str) -> Result<Vec<u8>> {
    let (algorithm, bits) = Algorithm::identify(key).ok_or(KspError::NotSupported)?;

    if matches!(blob_type, "RSAPUBLICBLOB" | "PUBLICBLOB")
        && let PublicKey::Rsa { modulus, exponent } = key
    {
        // The last two fields are the lengths of the primes, which a public key doesn't have.
        let header = encode_dwords(&[bits, dword_len(exponent), dword_len(modulus), 0, 0]);
        return Ok([b"RSA1", &header[..], exponent, modulus].concat());
    }

    if matches!(blob_type, "ECCPUBLICBLOB" | "PUBLICBLOB")
        && let Algorithm::Ecdsa(curve) = algorithm
        && let PublicKey::Ec { point: [UNCOMPRESSED, coordinates @ ..], .. } = key
    {
        let coordinate_len = dword_len(coordinates) / 2;
        let header = encode_dwords(&[coordinate_len]);
        return Ok([curve.magic, &header[..], coordinates].concat());
    }

    Err(KspError::NotSupported)
}

fn dword_len(bytes: &[u8]) -> u32 {
    u32::try_from(bytes.len()).expect("a public key has a few kilobytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    const RSA: PublicKey<'_> = PublicKey::Rsa { modulus: &[0x81, 0x07], exponent: &[1, 0, 1] };
    const P521: PublicKey<'_> = PublicKey::Ec { curve: &[0x2b, 0x81, 4, 0, 0x23], point: &[4, 0, 7, 0, 9] };

    #[test]
    fn blobs_have_the_layout_of_bcrypt() {
        let rsa = b"RSA1\x10\0\0\0\x03\0\0\0\x02\0\0\0\0\0\0\0\0\0\0\0\x01\0\x01\x81\x07";
        assert_eq!(encode(RSA, "RSAPUBLICBLOB").unwrap(), rsa);
        assert_eq!(encode(RSA, "PUBLICBLOB").unwrap(), rsa);
        assert_eq!(encode(P521, "ECCPUBLICBLOB").unwrap(), b"ECS5\x02\0\0\0\0\x07\0\x09");
    }

    #[test]
    fn private_and_foreign_types_are_not_supported() {
        for (key, kind) in [(RSA, "RSAPRIVATEBLOB"), (RSA, "ECCPUBLICBLOB"), (P521, "PKCS8_PRIVATEKEY")] {
            assert_eq!(encode(key, kind), Err(KspError::NotSupported));
        }
    }
}
