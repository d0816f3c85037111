//! The supported hash functions, and the PKCS#11 constants that refer to them.

use serde::{Deserialize, Serialize};

use super::{Algorithm, MechanismType};
use crate::ck;

/// A hash function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Hash {
    /// SHA-1.
    Sha1,
    /// SHA-224.
    Sha224,
    /// SHA-256.
    Sha256,
    /// SHA-384.
    Sha384,
    /// SHA-512.
    Sha512,
    /// SHA-512/224 (FIPS 180-4).
    Sha512_224,
    /// SHA-512/256.
    Sha512_256,
    /// SHA3-224 (FIPS 202).
    Sha3_224,
    /// SHA3-256.
    Sha3_256,
    /// SHA3-384.
    Sha3_384,
    /// SHA3-512.
    Sha3_512,
    /// MD5 (RFC 1321). Broken; only for migrating old applications.
    Md5,
}

impl Hash {
    /// All hash functions.
    pub const ALL: [Self; 12] = [
        Self::Sha1,
        Self::Sha224,
        Self::Sha256,
        Self::Sha384,
        Self::Sha512,
        Self::Sha512_224,
        Self::Sha512_256,
        Self::Sha3_224,
        Self::Sha3_256,
        Self::Sha3_384,
        Self::Sha3_512,
        Self::Md5,
    ];

    /// Returns the length of the digest in bytes.
    #[expect(clippy::len_without_is_empty, reason = "no digest is empty")]
    pub const fn len(self) -> usize {
        match self {
            Self::Md5 => 16,
            Self::Sha1 => 20,
            Self::Sha224 | Self::Sha512_224 | Self::Sha3_224 => 28,
            Self::Sha256 | Self::Sha512_256 | Self::Sha3_256 => 32,
            Self::Sha384 | Self::Sha3_384 => 48,
            Self::Sha512 | Self::Sha3_512 => 64,
        }
    }

    /// Returns the key type (`CKK_*_HMAC`) for HMAC with this hash.
    pub const fn hmac_key_type(self) -> u64 {
        match self {
            Self::Md5 => ck::CKK_MD5_HMAC,
            Self::Sha1 => ck::CKK_SHA_1_HMAC,
            Self::Sha224 => ck::CKK_SHA224_HMAC,
            Self::Sha256 => ck::CKK_SHA256_HMAC,
            Self::Sha384 => ck::CKK_SHA384_HMAC,
            Self::Sha512 => ck::CKK_SHA512_HMAC,
            Self::Sha512_224 => ck::CKK_SHA512_224_HMAC,
            Self::Sha512_256 => ck::CKK_SHA512_256_HMAC,
            Self::Sha3_224 => ck::CKK_SHA3_224_HMAC,
            Self::Sha3_256 => ck::CKK_SHA3_256_HMAC,
            Self::Sha3_384 => ck::CKK_SHA3_384_HMAC,
            Self::Sha3_512 => ck::CKK_SHA3_512_HMAC,
        }
    }

    /// Returns the hash of an HMAC key type such as `CKK_SHA256_HMAC`.
    pub const fn from_hmac_key_type(key_type: u64) -> Option<Self> {
        // This is a `while` loop because a `const fn` can't use iterators.
        let mut index = 0;
        while index < Self::ALL.len() {
            if Self::ALL[index].hmac_key_type() == key_type {
                return Some(Self::ALL[index]);
            }
            index += 1;
        }

        None
    }

    /// Returns the hash of a digest mechanism such as `CKM_SHA256`.
    pub fn from_mechanism(kind: MechanismType) -> Option<Self> {
        kind.spec().filter(|spec| spec.algorithm == Algorithm::Digest)?.hash
    }

    /// Returns the hash of an HMAC mechanism such as `CKM_SHA256_HMAC`; `None` for `CKM_SHA256_HMAC_GENERAL`.
    pub fn from_hmac(kind: MechanismType) -> Option<Self> {
        kind.spec().filter(|spec| spec.algorithm == Algorithm::Hmac)?.hash
    }

    /// Returns the hash of a mask generation function such as `CKG_MGF1_SHA256`.
    pub fn from_mgf(mgf: u64) -> Option<Self> {
        match mgf {
            ck::CKG_MGF1_SHA1 => Some(Self::Sha1),
            ck::CKG_MGF1_SHA224 => Some(Self::Sha224),
            ck::CKG_MGF1_SHA256 => Some(Self::Sha256),
            ck::CKG_MGF1_SHA384 => Some(Self::Sha384),
            ck::CKG_MGF1_SHA512 => Some(Self::Sha512),
            ck::CKG_MGF1_SHA3_224 => Some(Self::Sha3_224),
            ck::CKG_MGF1_SHA3_256 => Some(Self::Sha3_256),
            ck::CKG_MGF1_SHA3_384 => Some(Self::Sha3_384),
            ck::CKG_MGF1_SHA3_512 => Some(Self::Sha3_512),
            _ => None,
        }
    }

    /// Returns the hash of a key derivation function such as `CKD_SHA256_KDF`; `None` for `CKD_NULL`.
    pub fn from_kdf(kdf: u64) -> Option<Self> {
        match kdf {
            ck::CKD_SHA1_KDF => Some(Self::Sha1),
            ck::CKD_SHA224_KDF => Some(Self::Sha224),
            ck::CKD_SHA256_KDF => Some(Self::Sha256),
            ck::CKD_SHA384_KDF => Some(Self::Sha384),
            ck::CKD_SHA512_KDF => Some(Self::Sha512),
            ck::CKD_SHA3_224_KDF => Some(Self::Sha3_224),
            ck::CKD_SHA3_256_KDF => Some(Self::Sha3_256),
            ck::CKD_SHA3_384_KDF => Some(Self::Sha3_384),
            ck::CKD_SHA3_512_KDF => Some(Self::Sha3_512),
            _ => None,
        }
    }
}
