//! The reference PEM of AWS CloudHSM, which it also calls "fake PEM": a private key file with a real public part. Its private number has
//! the key's handle between filler words, so every program can parse the file. `docs/guides/openssl.md` describes the bytes.
//!
//! AWS hasn't published a form for Ed25519 and ML-DSA. Their files have a form of Strongroom's own ([`with_public_key`]),
//! which RSA and EC keys can have, too.

#![forbid(unsafe_code)]

pub mod der;
mod number;
mod public_key;
pub mod with_public_key;

use self::der::{INTEGER, OCTET_STRING, bit_string, element, sequence, unsigned};
pub use self::number::{Layout, has_filler};
pub use self::public_key::{Algorithm, PublicKey};

/// The tags of the curve and the point in an `ECPrivateKey`.
const EC_PARAMETERS: u8 = 0xa0;
const EC_POINT: u8 = 0xa1;

/// The content of a key file.
#[derive(Debug)]
pub struct Encoded {
    /// The label of the PEM block.
    pub label: &'static str,
    /// The bytes of the block.
    pub der: Vec<u8>,
}

/// Encodes the file that refers to a private key. Returns `None` for a type of key that has no such file.
pub fn encode(public_key_info: &[u8], handle: u64) -> Option<Encoded> {
    Some(match PublicKey::from_info(public_key_info)? {
        PublicKey::Rsa { modulus, exponent } => {
            // RFC 8017, appendix A.1.2. The version, the primes and the numbers that follow from them are 0.
            let zero = element(INTEGER, &[0]);
            let private = unsigned(&Layout::RSA.number(handle, modulus.len())?);
            let der = sequence(&[&zero, &unsigned(modulus), &unsigned(exponent), &private, &zero.repeat(5)]);
            Encoded { label: "RSA PRIVATE KEY", der }
        }
        PublicKey::Ec { curve, point } => {
            // RFC 5915, section 3.
            let private = element(OCTET_STRING, &Layout::EC.number(handle, point.len() / 2)?);
            let (curve, point) =
                (element(EC_PARAMETERS, &der::oid(curve)), element(EC_POINT, &bit_string(point)));
            Encoded {
                label: "EC PRIVATE KEY",
                der: sequence(&[&element(INTEGER, &[1]), &private, &curve, &point]),
            }
        }
        PublicKey::Bytes { .. } => with_public_key::encode(public_key_info, handle)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_rsa_2048_key_has_the_545_bytes_of_awss_files() {
        let info = PublicKey::Rsa { modulus: &[0xc1; 256], exponent: &[1, 0, 1] }.to_info();
        let Encoded { label, der } = encode(&info, 31).unwrap();
        assert_eq!((label, &der[..4], der.len()), ("RSA PRIVATE KEY", &[0x30, 0x82, 2, 0x21][..], 4 + 545));
        let private = [0xea, 0xfc, 0xfc, 0xee, 0xea, 0xfc, 0xfc, 0xee, 31, 0, 0, 0, 0, 0, 0, 0, 0xea];
        assert!(der.windows(private.len()).any(|window| window == private));
    }

    #[test]
    fn other_types_of_keys_have_no_file() {
        let x25519 = sequence(&[&sequence(&[&der::oid(&[0x2b, 0x65, 0x6e])]), &bit_string(&[9; 32])]);
        assert!(encode(&x25519, 1).is_none());
        assert!(encode(b"no key", 1).is_none());
    }
}
