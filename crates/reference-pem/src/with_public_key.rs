//! The key files of Ed25519 and ML-DSA: a `PrivateKeyInfo` (RFC 5208) whose private key is a number as in an EC file, followed by the
//! public key.
//!
//! Software computes the public key of these algorithms from the private key, so their standard form has no place for it. No real
//! private key has this length. So OpenSSL refuses the file without the provider, and never signs with the filler.

use x509_cert::der::asn1::{AnyRef, OctetStringRef};
use x509_cert::der::{self, Decode, Reader};
use x509_cert::spki::AlgorithmIdentifierRef;

use crate::der::{INTEGER, OCTET_STRING, element, sequence};
use crate::{Algorithm, Layout, PublicKey};

const NUMBER_LEN: usize = 32;

pub(crate) fn encode(algorithm: Algorithm, key: &[u8], handle: u64) -> Option<Vec<u8>> {
    let private = element(OCTET_STRING, &[&Layout::EC.number(handle, NUMBER_LEN)?, key].concat());
    Some(sequence(&[&element(INTEGER, &[0]), &algorithm.identifier(&[]), &element(OCTET_STRING, &private)]))
}

/// Returns the public key and the handle in a file, or `None` if the file has another form.
pub fn decode(file: &[u8]) -> Option<(PublicKey<'_>, u64)> {
    let fields = AnyRef::from_der(file).ok()?.sequence(|reader| {
        let _version: u8 = reader.decode()?;
        let algorithm: AlgorithmIdentifierRef<'_> = reader.decode()?;
        let private: &OctetStringRef = reader.decode()?;
        Ok::<_, der::Error>((algorithm.oid, <&OctetStringRef>::from_der(private.as_bytes())?))
    });
    let (oid, private) = fields.ok()?;
    let algorithm =
        Algorithm::of(oid).filter(|algorithm| !matches!(algorithm, Algorithm::Rsa | Algorithm::Ec))?;
    let (number, key) = private.as_bytes().split_at_checked(NUMBER_LEN).filter(|(_, key)| !key.is_empty())?;
    Some((PublicKey::Bytes { algorithm, key }, Layout::EC.handle(number)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_keeps_its_public_key_and_handle_unless_it_is_cut_short() {
        let key = PublicKey::Bytes { algorithm: Algorithm::MlDsa44, key: &[7; 1312] };
        let file = crate::encode(&key.to_info(), 99).unwrap().der;
        assert_eq!(decode(&file), Some((key, 99)));
        assert!((0..file.len()).all(|len| decode(&file[..len]).is_none()));
    }
}
