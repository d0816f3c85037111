//! The public keys of approvers. An approver is a user who signs a quorum token to approve an operation, or
//! who signs a challenge to log in with multi-factor authentication (MFA).
//!
//! As on AWS CloudHSM, an approver's key is RSA-2048 (AWS CloudHSM User Guide, "Set up MFA for CloudHSM CLI":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/set-up-mfa-for-cloudhsm-cli.html>).

use std::fmt;

use ::rsa::pkcs1;
use p256::pkcs8::der::asn1::AnyRef;
use p256::pkcs8::der::{self, Decode};
use p256::pkcs8::spki::SubjectPublicKeyInfoRef;
use strongroom_model::{AttributeType, Attributes, Error, Hash, Result, ReturnCode};

use crate::encoding::spki;
use crate::rsa::RsaPublic;

/// The minimum public exponent, 65,537, in big-endian order.
const MIN_EXPONENT: &[u8] = &[1, 0, 1];

/// An RSA-2048 public key that verifies signatures with RSASSA-PKCS1-v1_5 and SHA-256 (RFC 8017 section 8.2).
#[derive(Clone, Debug)]
pub struct ApproverKey(RsaPublic);

impl ApproverKey {
    /// The length of the modulus in bits.
    pub const BITS: u32 = 2048;

    /// Parses a SubjectPublicKeyInfo in DER.
    ///
    /// # Errors
    /// `ARGUMENTS_BAD` if the data is malformed, if the key isn't an RSA key of [`Self::BITS`] bits, or if
    /// its public exponent is even or below 65,537 (NIST SP 800-56B rev. 2 section 6.2).
    pub fn from_spki(der: &[u8]) -> Result<Self> {
        let info = SubjectPublicKeyInfoRef::from_der(der).map_err(malformed)?;
        if info.algorithm.oid != pkcs1::ALGORITHM_OID {
            return Err(invalid_key("isn't an RSA key: generate one with `openssl genrsa 2048`"));
        }
        if info.algorithm.parameters.is_some_and(|parameters| parameters != AnyRef::NULL) {
            return Err(invalid_key("has algorithm parameters, which RSA keys don't have"));
        }

        let key_bytes =
            info.subject_public_key.as_bytes().ok_or_else(|| invalid_key("isn't a whole number of bytes"))?;
        let numbers = pkcs1::RsaPublicKeyRef::from_der(key_bytes).map_err(malformed)?;
        let modulus = numbers.modulus.as_bytes();
        let exponent = numbers.public_exponent.as_bytes();

        // The modulus and the exponent are big-endian without leading zeros, so their sizes can be checked on
        // the bytes.
        let has_required_bits = modulus.len() * 8 == Self::BITS as usize && modulus[0] & 0x80 != 0;
        if !has_required_bits {
            return Err(invalid_key("must have 2048 bits: generate one with `openssl genrsa 2048`"));
        }
        let is_large_enough = exponent.len() > MIN_EXPONENT.len()
            || (exponent.len() == MIN_EXPONENT.len() && exponent >= MIN_EXPONENT);
        if !is_large_enough {
            return Err(invalid_key("must have a public exponent of at least 65537"));
        }

        let attributes = Attributes::new()
            .with(AttributeType::MODULUS, modulus)
            .with(AttributeType::PUBLIC_EXPONENT, exponent);
        let key = RsaPublic::from_attributes(&attributes)
            .map_err(|error| invalid_key(&format!("can't be used: {}", error.message)))?;
        Ok(Self(key))
    }

    /// Returns the key as a DER SubjectPublicKeyInfo. The encoding is canonical, so equal keys have equal
    /// bytes.
    ///
    /// # Errors
    /// `FUNCTION_FAILED` if the key can't be encoded, which never happens for a parsed key.
    pub fn to_spki(&self) -> Result<Vec<u8>> {
        spki::encode_rsa(&self.0).map_err(spki::unencodable)
    }

    /// Returns whether `signature` is this key's signature of a message whose SHA-256 is `digest`.
    ///
    /// `openssl pkeyutl -sign -pkeyopt digest:sha256` creates such a signature from a file with the digest.
    pub fn verifies(&self, digest: &[u8; 32], signature: &[u8]) -> bool {
        self.0.verifies_digest(Hash::Sha256, digest, signature)
    }
}

impl fmt::Display for ApproverKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RSA-{}", Self::BITS)
    }
}

fn invalid_key(problem: &str) -> Error {
    Error::new(ReturnCode::ARGUMENTS_BAD, format!("the public key {problem}"))
}

fn malformed(_: der::Error) -> Error {
    invalid_key("isn't a SubjectPublicKeyInfo in DER")
}

#[cfg(test)]
mod tests {
    use ::rsa::pkcs1v15::Pkcs1v15Sign;
    use ::rsa::pkcs8::EncodePublicKey;
    use ::rsa::{PrivateKey, PublicKey};
    use sha2::{Digest, Sha256};

    use super::*;

    fn key(bits: usize) -> PrivateKey {
        let mut rng = rand::rngs::ThreadRng::default();
        PrivateKey::new(&mut rng, bits).unwrap()
    }

    fn spki(key: &PublicKey) -> Vec<u8> {
        key.to_public_key_der().unwrap().as_bytes().to_vec()
    }

    #[test]
    fn approver_key_verifies_only_its_signature() {
        let (ours, other) = (key(2048), key(2048));
        let approver = ApproverKey::from_spki(&spki(&ours.to_public_key())).unwrap();
        let digest: [u8; 32] = Sha256::digest(b"approval data").into();
        let sign = |key: &PrivateKey, digest: &[u8]| key.sign(Pkcs1v15Sign::new::<Sha256>(), digest).unwrap();
        let good = sign(&ours, &digest);
        assert!(approver.verifies(&digest, &good));
        assert!(!approver.verifies(&digest, &sign(&other, &digest)));
        assert!(!approver.verifies(&[0; 32], &good));
        assert!(!approver.verifies(&digest, &good[..255]));
        assert!(!approver.verifies(&digest, &[&good[..], &[0]].concat()));
        assert!(!approver.verifies(&digest, &[]));
        assert!(!approver.verifies(&digest, &[0xff; 256]), "a number that isn't below the modulus");
        let unprefixed = ours.sign(Pkcs1v15Sign::new_unprefixed(), &digest).unwrap();
        assert!(!approver.verifies(&digest, &unprefixed), "no DigestInfo");
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1;
            assert!(!approver.verifies(&digest, &bad));
        }
    }

    #[test]
    fn only_rsa_2048_with_a_large_odd_exponent() {
        let good = key(2048).to_public_key();
        let refused = |der: &[u8]| ApproverKey::from_spki(der).unwrap_err().message;
        for bits in [1024, 2040, 3072] {
            assert!(refused(&spki(&key(bits).to_public_key())).contains("2048 bits"), "{bits}");
        }
        use ::rsa::traits::PublicKeyParts;
        for exponent in [3u64, 17, 65535] {
            let key = PublicKey::new_unchecked(good.n().as_ref().clone(), exponent.into());
            assert!(refused(&spki(&key)).contains("at least 65537"), "{exponent}");
        }
        let even = PublicKey::new_unchecked(good.n().as_ref().clone(), 65538u64.into());
        assert!(refused(&spki(&even)).contains("can't be used"));
        let ec = p256::SecretKey::from_slice(&[7; 32]).unwrap().public_key();
        assert!(refused(ec.to_public_key_der().unwrap().as_bytes()).contains("isn't an RSA key"));
        let der = spki(&good);
        for len in 0..der.len() {
            assert!(ApproverKey::from_spki(&der[..len]).is_err(), "cut at {len}");
        }
        assert!(ApproverKey::from_spki(&[&der[..], &[0]].concat()).is_err());
        let again = ApproverKey::from_spki(&der).unwrap().to_spki().unwrap();
        assert_eq!(again, der);
    }
}
