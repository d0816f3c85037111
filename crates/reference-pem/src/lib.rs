//! Reference PEMs: private key files that refer to a key in a cluster. AWS CloudHSM also calls them "fake
//! PEM".
//!
//! A reference PEM has a real public key, so every program can parse the file. Its private number (the RSA
//! private exponent or the EC scalar) is a placeholder, which contains the key's handle between fixed marker
//! words. `docs/guides/openssl.md` describes the bytes.
//!
//! AWS hasn't published a format for Ed25519 and ML-DSA keys. Their files use Strongroom's own format
//! ([`with_public_key`]), which is also available for RSA and EC keys.

#![forbid(unsafe_code)]

pub mod der;
mod number;
mod public_key;
pub mod with_public_key;

use self::der::{INTEGER, OCTET_STRING, bit_string, element, sequence, unsigned};
pub use self::number::{Layout, has_marker};
pub use self::public_key::{Algorithm, PublicKey};

/// The context-specific tags of the curve and the public point in an `ECPrivateKey`.
const EC_PARAMETERS: u8 = 0xa0;
const EC_POINT: u8 = 0xa1;

/// A reference PEM before Base64 encoding.
#[derive(Debug)]
pub struct Encoded {
    /// The label of the PEM block, such as `RSA PRIVATE KEY`.
    pub label: &'static str,
    /// The DER content of the PEM block.
    pub der: Vec<u8>,
}

/// Encodes the reference PEM for the private key with the given `SubjectPublicKeyInfo` and handle. Returns
/// `None` if the key's type has no reference PEM.
pub fn encode(public_key_info: &[u8], handle: u64) -> Option<Encoded> {
    match PublicKey::from_info(public_key_info)? {
        PublicKey::Rsa { modulus, exponent } => encode_rsa(modulus, exponent, handle),
        PublicKey::Ec { curve, point } => encode_ec(curve, point, handle),
        PublicKey::Bytes { .. } => with_public_key::encode(public_key_info, handle),
    }
}

/// Encodes an `RSAPrivateKey` (RFC 8017, appendix A.1.2). The version, both primes and the three CRT values
/// are 0.
fn encode_rsa(modulus: &[u8], exponent: &[u8], handle: u64) -> Option<Encoded> {
    let zero = element(INTEGER, &[0]);
    let private = unsigned(&Layout::RSA.build_placeholder(handle, modulus.len())?);
    let primes_and_crt = zero.repeat(5);

    let der = sequence(&[&zero, &unsigned(modulus), &unsigned(exponent), &private, &primes_and_crt]);
    Some(Encoded { label: "RSA PRIVATE KEY", der })
}

/// Encodes an `ECPrivateKey` (RFC 5915, section 3).
fn encode_ec(curve: &[u8], point: &[u8], handle: u64) -> Option<Encoded> {
    let version = element(INTEGER, &[1]);
    // The scalar is as long as one of the point's two coordinates.
    let scalar_len = point.len() / 2;
    let private = element(OCTET_STRING, &Layout::EC.build_placeholder(handle, scalar_len)?);
    let curve = element(EC_PARAMETERS, &der::oid(curve));
    let point = element(EC_POINT, &bit_string(point));

    Some(Encoded { label: "EC PRIVATE KEY", der: sequence(&[&version, &private, &curve, &point]) })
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
