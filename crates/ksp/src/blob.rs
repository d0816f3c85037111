//! Public keys as `BCRYPT_RSAKEY_BLOB` and `BCRYPT_ECCKEY_BLOB`.

use strongroom_reference_pem::PublicKey;

use crate::algorithm::Algorithm;
use crate::error::{KspError, Result};
use crate::property::numbers;

/// Encodes a key as a type of blob. `PUBLICBLOB` means the type for the key's algorithm.
pub(crate) fn encode(key: PublicKey<'_>, kind: &str) -> Result<Vec<u8>> {
    let len = |bytes: &[u8]| u32::try_from(bytes.len()).expect("a public key has a few kilobytes");
    match (kind, key, Algorithm::of(key)) {
        ("RSAPUBLICBLOB" | "PUBLICBLOB", PublicKey::Rsa { modulus, exponent }, Some((_, bits))) => {
            // The last two numbers are the lengths of the primes.
            let header = numbers(&[bits, len(exponent), len(modulus), 0, 0]);
            Ok([b"RSA1", &header[..], exponent, modulus].concat())
        }
        (
            "ECCPUBLICBLOB" | "PUBLICBLOB",
            PublicKey::Ec { point: [4, coordinates @ ..], .. },
            Some((Algorithm::Ecdsa(curve), _)),
        ) => Ok([curve.magic, &numbers(&[len(coordinates) / 2])[..], coordinates].concat()),
        _ => Err(KspError::NotSupported),
    }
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
