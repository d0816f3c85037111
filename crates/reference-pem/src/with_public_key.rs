//! The key files that only the provider reads: a `PrivateKeyInfo` (RFC 5208) whose private key is an OCTET
//! STRING with a number as in an EC file, followed by the public key.
//!
//! A real RSA or EC key has a SEQUENCE there, and a real Ed25519 or ML-DSA key has another length. So OpenSSL
//! refuses the file without the provider, and never signs with the filler.

use x509_cert::der::asn1::{AnyRef, OctetStringRef};
use x509_cert::der::{self, Decode, Reader};
use x509_cert::spki::AlgorithmIdentifierRef;

use crate::der::{INTEGER, OCTET_STRING, element, sequence};
use crate::{Encoded, Layout, PublicKey};

const NUMBER_LEN: usize = 32;

/// Encodes the file that refers to a private key. Returns `None` for a type of key that has no such file.
pub fn encode(public_key_info: &[u8], handle: u64) -> Option<Encoded> {
    let (algorithm, key) = PublicKey::from_info(public_key_info)?.to_fields();
    let private = element(OCTET_STRING, &[Layout::EC.number(handle, NUMBER_LEN)?, key].concat());
    let der = sequence(&[&element(INTEGER, &[0]), &algorithm, &element(OCTET_STRING, &private)]);
    Some(Encoded { label: "PRIVATE KEY", der })
}

/// Returns the public key and the handle in a file, or `None` if the file has another form.
pub fn decode(file: &[u8]) -> Option<(PublicKey<'_>, u64)> {
    let fields = AnyRef::from_der(file).ok()?.sequence(|reader| {
        let _version: u8 = reader.decode()?;
        let algorithm: AlgorithmIdentifierRef<'_> = reader.decode()?;
        let private: &OctetStringRef = reader.decode()?;
        Ok::<_, der::Error>((algorithm, <&OctetStringRef>::from_der(private.as_bytes())?))
    });
    let (algorithm, private) = fields.ok()?;
    let (number, key) = private.as_bytes().split_at_checked(NUMBER_LEN).filter(|(_, key)| !key.is_empty())?;
    Some((PublicKey::from_fields(algorithm, key)?, Layout::EC.handle(number)?))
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
