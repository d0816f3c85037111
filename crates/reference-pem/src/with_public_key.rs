//! Strongroom's own format for reference PEMs (key files that refer to a key in a cluster). Only Strongroom's
//! OpenSSL provider can load this format.
//!
//! The file is a `PrivateKeyInfo` (RFC 5208). Its private key is an OCTET STRING that contains a placeholder
//! in the [`Layout::EC`] layout, followed by the public key.
//!
//! A real RSA or EC key has a SEQUENCE instead of that OCTET STRING, and a real Ed25519 or ML-DSA key has a
//! different length. Without the provider, OpenSSL therefore rejects the file instead of signing with the
//! placeholder.

use x509_cert::der::asn1::{AnyRef, OctetStringRef};
use x509_cert::der::{self, Decode, Reader};
use x509_cert::spki::AlgorithmIdentifierRef;

use crate::der::{INTEGER, OCTET_STRING, element, sequence};
use crate::public_key::InfoFields;
use crate::{Encoded, Layout, PublicKey};

const PLACEHOLDER_LEN: usize = 32;

/// Encodes the reference PEM for the private key with the given `SubjectPublicKeyInfo` and handle. Returns
/// `None` if the key's type has no reference PEM.
pub fn encode(public_key_info: &[u8], handle: u64) -> Option<Encoded> {
    let InfoFields { algorithm, key: public_key } = PublicKey::from_info(public_key_info)?.to_fields();
    let placeholder = Layout::EC.build_placeholder(handle, PLACEHOLDER_LEN)?;
    let private = element(OCTET_STRING, &[placeholder, public_key].concat());

    let version = element(INTEGER, &[0]);
    let der = sequence(&[&version, &algorithm, &element(OCTET_STRING, &private)]);
    Some(Encoded { label: "PRIVATE KEY", der })
}

/// Extracts the public key and the handle from the DER of a file. Returns `None` if the file isn't in this
/// format.
pub fn decode(file: &[u8]) -> Option<(PublicKey<'_>, u64)> {
    let (algorithm, private) = decode_private_key_info(file).ok()?;

    let (placeholder, public_key) = private.split_at_checked(PLACEHOLDER_LEN)?;
    if public_key.is_empty() {
        return None;
    }
    Some((PublicKey::from_fields(algorithm, public_key)?, Layout::EC.extract_handle(placeholder)?))
}

/// Returns the algorithm of a `PrivateKeyInfo`, and the content of the OCTET STRING inside its private key.
fn decode_private_key_info(file: &[u8]) -> der::Result<(AlgorithmIdentifierRef<'_>, &[u8])> {
    AnyRef::from_der(file)?.sequence(|reader| {
        let _version: u8 = reader.decode()?;
        let algorithm = reader.decode()?;
        let private: &OctetStringRef = reader.decode()?;
        let inner = <&OctetStringRef>::from_der(private.as_bytes())?;
        Ok((algorithm, inner.as_bytes()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Algorithm;

    #[test]
    fn a_file_keeps_its_public_key_and_handle_unless_it_is_cut_short() {
        for key in [
            PublicKey::Bytes { algorithm: Algorithm::MlDsa44, key: &[7; 1312] },
            PublicKey::Ec { curve: &[0x2b, 0x81, 4, 0, 0x22], point: &[4; 97] },
            PublicKey::Rsa { modulus: &[0xc1; 256], exponent: &[1, 0, 1] },
        ] {
            let file = encode(&key.to_info(), 99).unwrap().der;
            assert_eq!(decode(&file), Some((key, 99)));
            assert!((0..file.len()).all(|len| decode(&file[..len]).is_none()));
        }
    }
}
