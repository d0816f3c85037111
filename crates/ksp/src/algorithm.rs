//! The key algorithms that the provider supports, and their names and constants in Windows' Cryptography API:
//! Next Generation (CNG).

use strongroom_model::{AttributeType as A, Attributes, Mechanism, MechanismType};
use strongroom_reference_pem::{PublicKey, der};

use crate::error::{KspError, Result};

/// `NCRYPT_ASYMMETRIC_ENCRYPTION_OPERATION`.
const ENCRYPTION_OPERATION: u32 = 0x04;
/// `NCRYPT_SIGNATURE_OPERATION`.
const SIGNATURE_OPERATION: u32 = 0x10;
/// The mask of all operations, from `NCRYPT_CIPHER_OPERATION` to `NCRYPT_KEY_DERIVATION_OPERATION`.
const ALL_OPERATIONS: u32 = 0x7f;
/// `NCRYPT_ASYMMETRIC_ENCRYPTION_INTERFACE`.
const ENCRYPTION_INTERFACE: u32 = 3;
/// `NCRYPT_SIGNATURE_INTERFACE`.
const SIGNATURE_INTERFACE: u32 = 5;
/// The DER tag of an OBJECT IDENTIFIER.
const OBJECT_IDENTIFIER: u8 = 0x06;
/// The public exponent of generated RSA keys, 65537.
const PUBLIC_EXPONENT: &[u8] = &[1, 0, 1];

/// The algorithm of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Algorithm {
    /// RSA, with any key length.
    Rsa,
    /// ECDSA on one curve. CNG treats each curve as a separate algorithm.
    Ecdsa(&'static Curve),
}

/// One of the NIST curves P-256, P-384 and P-521.
#[derive(Debug, PartialEq, Eq)]
pub struct Curve {
    /// The CNG identifier of ECDSA on this curve.
    name: &'static str,
    bits: u32,
    /// The object identifier, without tag and length.
    oid: &'static [u8],
    /// The magic number that starts an `ECCPUBLICBLOB` for this curve.
    pub(crate) magic: &'static [u8; 4],
}

const P256: Curve =
    Curve { name: "ECDSA_P256", bits: 256, oid: &[0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7], magic: b"ECS1" };
const P384: Curve = Curve { name: "ECDSA_P384", bits: 384, oid: &[0x2b, 0x81, 4, 0, 0x22], magic: b"ECS3" };
const P521: Curve = Curve { name: "ECDSA_P521", bits: 521, oid: &[0x2b, 0x81, 4, 0, 0x23], magic: b"ECS5" };

/// The lengths in bits that a generated key can have.
#[derive(Clone, Copy)]
pub(crate) struct Lengths {
    /// The minimum length, which is also the default.
    pub(crate) min: u32,
    pub(crate) max: u32,
    /// The step between two lengths, or 0 if there is only one length.
    pub(crate) increment: u32,
}

impl Algorithm {
    const ALL: [Self; 4] = [Self::Rsa, Self::Ecdsa(&P256), Self::Ecdsa(&P384), Self::Ecdsa(&P521)];

    /// Returns the algorithm with this CNG identifier, or [`KspError::NotSupported`].
    pub fn from_name(name: &str) -> Result<Self> {
        Self::ALL.into_iter().find(|algorithm| algorithm.name() == name).ok_or(KspError::NotSupported)
    }

    /// Returns the algorithms that support any of the operations in a mask. A mask of 0 selects all
    /// algorithms.
    pub fn with_operations(operations: u32) -> Result<Vec<Self>> {
        if operations & !ALL_OPERATIONS != 0 {
            return Err(KspError::InvalidParameter);
        }

        let selected: Vec<_> = Self::ALL
            .into_iter()
            .filter(|algorithm| operations == 0 || operations & algorithm.operations() != 0)
            .collect();
        if selected.is_empty() { Err(KspError::NotSupported) } else { Ok(selected) }
    }

    /// Returns the mask of operations under which the algorithm is listed.
    ///
    /// The provider doesn't decrypt, but RSA is listed under encryption anyway. A caller that requests a
    /// certificate for key encipherment may look only at the encryption algorithms.
    pub const fn operations(self) -> u32 {
        match self {
            Self::Rsa => ENCRYPTION_OPERATION | SIGNATURE_OPERATION,
            Self::Ecdsa(_) => SIGNATURE_OPERATION,
        }
    }

    /// Returns the algorithm of a key and the key's length in bits, or `None` if the provider doesn't support
    /// the algorithm.
    pub(crate) fn identify(key: PublicKey<'_>) -> Option<(Self, u32)> {
        match key {
            PublicKey::Rsa { modulus, .. } => {
                let bits = u32::try_from(modulus.len() * 8).ok()? - modulus.first()?.leading_zeros();
                Some((Self::Rsa, bits))
            }
            PublicKey::Ec { curve, .. } => Self::ALL.into_iter().find_map(|algorithm| match algorithm {
                Self::Ecdsa(known) if known.oid == curve => Some((algorithm, known.bits)),
                _ => None,
            }),
            PublicKey::Bytes { .. } => None,
        }
    }

    /// Returns the algorithm's CNG identifier, such as `ECDSA_P256`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Rsa => "RSA",
            Self::Ecdsa(curve) => curve.name,
        }
    }

    /// Returns the algorithm's CNG class.
    pub const fn class(self) -> u32 {
        match self {
            Self::Rsa => ENCRYPTION_INTERFACE,
            Self::Ecdsa(_) => SIGNATURE_INTERFACE,
        }
    }

    /// Returns the value of the key property `Algorithm Group`.
    pub(crate) const fn group(self) -> &'static str {
        match self {
            Self::Rsa => "RSA",
            Self::Ecdsa(_) => "ECDSA",
        }
    }

    pub(crate) const fn lengths(self) -> Lengths {
        match self {
            Self::Rsa => Lengths { min: 2048, max: 4096, increment: 1024 },
            Self::Ecdsa(curve) => Lengths { min: curve.bits, max: curve.bits, increment: 0 },
        }
    }

    /// Returns the length in bytes of a signature by a key of `bits` bits.
    pub(crate) const fn signature_len(self, bits: u32) -> u32 {
        match self {
            Self::Rsa => bits.div_ceil(8),
            Self::Ecdsa(_) => 2 * bits.div_ceil(8),
        }
    }

    /// Returns the mechanism that generates a key pair, and the algorithm-specific attributes of the public
    /// key's template.
    pub(crate) fn key_pair_parameters(self, bits: u32) -> (Mechanism, Attributes) {
        match self {
            Self::Rsa => (
                Mechanism::plain(MechanismType::RSA_PKCS_KEY_PAIR_GEN),
                Attributes::new()
                    .with(A::MODULUS_BITS, u64::from(bits))
                    .with(A::PUBLIC_EXPONENT, PUBLIC_EXPONENT),
            ),
            Self::Ecdsa(curve) => {
                (Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN), with_curve(Attributes::new(), curve.oid))
            }
        }
    }
}

impl Lengths {
    pub(crate) fn contains(self, bits: u32) -> bool {
        (self.min..=self.max).contains(&bits) && (bits - self.min).is_multiple_of(self.increment)
    }
}

/// Adds `CKA_EC_PARAMS` for the curve with this object identifier to a template.
pub(crate) fn with_curve(template: Attributes, oid: &[u8]) -> Attributes {
    template.with(A::EC_PARAMS, der::element(OBJECT_IDENTIFIER, oid))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_keys_have_only_the_lengths_of_cloudhsm() {
        let lengths = |name| {
            let lengths = Algorithm::from_name(name).unwrap().lengths();
            (0..10_000).filter(|bits| lengths.contains(*bits)).collect::<Vec<_>>()
        };
        assert_eq!(lengths("RSA"), [2048, 3072, 4096]);
        assert_eq!(lengths("ECDSA_P521"), [521]);
        assert_eq!(Algorithm::from_name("ECDH_P256"), Err(KspError::NotSupported));
    }

    #[test]
    fn only_rsa_is_listed_for_encryption() {
        assert_eq!(Algorithm::with_operations(ENCRYPTION_OPERATION).unwrap(), [Algorithm::Rsa]);
        for operations in [0, SIGNATURE_OPERATION, ALL_OPERATIONS] {
            assert_eq!(Algorithm::with_operations(operations).unwrap(), Algorithm::ALL);
        }
        assert_eq!(Algorithm::with_operations(1), Err(KspError::NotSupported));
        assert_eq!(Algorithm::with_operations(0x80), Err(KspError::InvalidParameter));
    }

    #[test]
    fn public_key_gives_algorithm_and_length() {
        let rsa = PublicKey::Rsa { modulus: &[0x7f; 256], exponent: PUBLIC_EXPONENT };
        assert_eq!(Algorithm::identify(rsa), Some((Algorithm::Rsa, 2047)));
        let ec = |curve| Algorithm::identify(PublicKey::Ec { curve, point: &[] });
        assert_eq!(ec(P384.oid), Some((Algorithm::Ecdsa(&P384), 384)));
        let secp256k1 = &[0x2b, 0x81, 4, 0, 0x0a];
        assert_eq!(ec(secp256k1), None);
    }
}
