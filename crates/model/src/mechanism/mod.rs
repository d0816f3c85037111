//! PKCS#11 mechanisms: their numbers, their parameters, and the keys and operations that each supports.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{KeyType, ck};

mod algorithm;
pub mod algorithm_sizes;
mod derivation;
mod family;
mod hash;
mod numbers;
mod params;
mod result_length;
mod signing;
mod table;

pub use algorithm::Algorithm;
pub use derivation::{
    AgreementKdf, ConnectionSizes, Hkdf, Ike, Kbkdf, KbkdfField, NumberFormat, PasswordBased, Prf, Randoms,
    Salt, Tls,
};
pub use family::Family;
pub use hash::Hash;
pub use params::Params;
pub use result_length::ResultLength;
pub use signing::{Hedge, SignContext};
pub use table::MECHANISMS;

/// Returns the rows of [`MECHANISMS`], followed by AWS CloudHSM's vendor-defined aliases for some of them.
pub fn mechanisms_and_aliases() -> impl Iterator<Item = &'static MechanismSpec> {
    MECHANISMS.iter().chain(table::CLOUDHSM_ALIASES)
}

/// The type of a mechanism (`CK_MECHANISM_TYPE`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MechanismType(pub u64);

/// A mechanism with its parsed parameters (`CK_MECHANISM`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mechanism {
    /// The mechanism's number.
    pub kind: MechanismType,
    /// The parameters, or [`Params::None`] if the caller passed none.
    pub params: Params,
}

/// The operations that a mechanism supports, as the `CKF_*` flags of `CK_MECHANISM_INFO`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Purposes(pub u64);

/// One row of the mechanism table.
#[derive(Debug)]
pub struct MechanismSpec {
    /// The mechanism's number.
    pub kind: MechanismType,
    /// The name of the mechanism's constant, such as `CKM_AES_GCM`.
    pub name: &'static str,
    /// The algorithm that implements the mechanism.
    pub algorithm: Algorithm,
    /// The hash that the mechanism implies, such as SHA-256 for `CKM_ECDSA_SHA256`.
    pub hash: Option<Hash>,
    /// The type of the mechanism's keys, or `None` if it has no single type, as for a digest.
    pub key_type: Option<KeyType>,
    /// The minimum key size. The unit is bits for RSA and EC, bytes for secret keys, and bytes of the public
    /// key for ML-KEM, ML-DSA and SLH-DSA.
    pub min_key: u64,
    /// The maximum key size, in the unit of `min_key`.
    pub max_key: u64,
    /// The operations that the mechanism supports.
    pub purposes: Purposes,
}

impl MechanismSpec {
    /// Returns whether the mechanism accepts keys of this type.
    pub fn takes(&self, key_type: KeyType) -> bool {
        if self.algorithm.takes_any_secret() {
            return key_type.is_secret();
        }
        if self.algorithm == Algorithm::PublicFromPrivate {
            return !key_type.is_secret();
        }

        // `self.key_type` holds only one key type, but these ECDH mechanisms also accept Montgomery keys.
        let is_ecdh = self.algorithm == Algorithm::Ecdh || self.kind == MechanismType::ECDH_AES_KEY_WRAP;
        if is_ecdh && key_type == KeyType::EcMontgomery {
            return true;
        }

        // A key with a type such as `CKK_SHA256_HMAC` works only with that hash.
        if let KeyType::Hmac(hash) = key_type
            && self.hash != Some(hash)
        {
            return false;
        }

        self.key_type.is_some_and(|required| key_type.serves(required))
    }
}

impl Mechanism {
    /// Creates a mechanism without parameters.
    pub const fn plain(kind: MechanismType) -> Self {
        Self { kind, params: Params::None }
    }
}

impl Purposes {
    /// `CKF_ENCRYPT`.
    pub const ENCRYPT: u64 = ck::CKF_ENCRYPT;
    /// `CKF_DECRYPT`.
    pub const DECRYPT: u64 = ck::CKF_DECRYPT;
    /// `CKF_DIGEST`.
    pub const DIGEST: u64 = ck::CKF_DIGEST;
    /// `CKF_SIGN`.
    pub const SIGN: u64 = ck::CKF_SIGN;
    /// `CKF_VERIFY`.
    pub const VERIFY: u64 = ck::CKF_VERIFY;
    /// `CKF_SIGN_RECOVER`.
    pub const SIGN_RECOVER: u64 = ck::CKF_SIGN_RECOVER;
    /// `CKF_VERIFY_RECOVER`.
    pub const VERIFY_RECOVER: u64 = ck::CKF_VERIFY_RECOVER;
    /// `CKF_GENERATE`.
    pub const GENERATE: u64 = ck::CKF_GENERATE;
    /// `CKF_GENERATE_KEY_PAIR`.
    pub const GENERATE_PAIR: u64 = ck::CKF_GENERATE_KEY_PAIR;
    /// `CKF_WRAP`.
    pub const WRAP: u64 = ck::CKF_WRAP;
    /// `CKF_UNWRAP`.
    pub const UNWRAP: u64 = ck::CKF_UNWRAP;
    /// `CKF_DERIVE`.
    pub const DERIVE: u64 = ck::CKF_DERIVE;
    /// `CKF_ENCAPSULATE`.
    pub const ENCAPSULATE: u64 = ck::CKF_ENCAPSULATE;
    /// `CKF_DECAPSULATE`.
    pub const DECAPSULATE: u64 = ck::CKF_DECAPSULATE;

    /// Returns whether all of `flags` (`CKF_*`) are among the purposes.
    pub const fn contains(self, flags: u64) -> bool {
        self.0 & flags == flags
    }
}

impl fmt::Display for MechanismType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.spec() {
            Some(spec) => f.write_str(spec.name),
            None => write!(f, "CKM_{:#x}", self.0),
        }
    }
}

impl fmt::Debug for MechanismType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_finds_itself() {
        for row in mechanisms_and_aliases() {
            assert!(std::ptr::eq(row.kind.spec().unwrap(), row), "{}", row.name);
        }
        assert!(MechanismType(0xdead).spec().is_none());
    }

    /// PKCS#11 3.2 section 6.3: over which fields, how curves are named, how points are written.
    #[test]
    fn mechanisms_with_curves_say_what_they_take() {
        use crate::ck::{CKF_EC_COMPRESS, CKF_EC_F_P, CKF_EC_OID, CKF_EC_UNCOMPRESS};

        let of_curves = [KeyType::Ec, KeyType::EcEdwards, KeyType::EcMontgomery];
        for row in MECHANISMS {
            let has = |flags: u64| row.purposes.0 & flags != 0;
            let says = has(CKF_EC_F_P) && has(CKF_EC_OID) && has(CKF_EC_UNCOMPRESS | CKF_EC_COMPRESS);
            assert_eq!(says, row.key_type.is_some_and(|key| of_curves.contains(&key)), "{}", row.name);
        }
    }
}
