//! The public key in a reference PEM, a key file that refers to a private key in a cluster.
//!
//! A node finds the private key by this public key, encoded as a `SubjectPublicKeyInfo` (RFC 5280, section
//! 4.1.2.7).

use x509_cert::der::Decode;
use x509_cert::der::asn1::{ObjectIdentifier, UintRef};
use x509_cert::spki::{AlgorithmIdentifierRef, SubjectPublicKeyInfoRef};

use crate::der::{NULL, bit_string, oid, sequence, unsigned};

/// The algorithms for whose keys a reference PEM can be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Algorithm {
    /// RSA (RFC 8017).
    Rsa,
    /// ECDSA, on any named curve.
    Ec,
    /// Ed25519 (RFC 8032).
    Ed25519,
    /// ML-DSA-44 (FIPS 204).
    MlDsa44,
    /// ML-DSA-65 (FIPS 204).
    MlDsa65,
    /// ML-DSA-87 (FIPS 204).
    MlDsa87,
}

impl Algorithm {
    /// All algorithms in the order of their discriminants, so that `ALL[algorithm as usize] == algorithm`.
    pub const ALL: [Self; 6] =
        [Self::Rsa, Self::Ec, Self::Ed25519, Self::MlDsa44, Self::MlDsa65, Self::MlDsa87];

    fn oid(self) -> ObjectIdentifier {
        match self {
            Self::Rsa => const { ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1") },
            Self::Ec => const { ObjectIdentifier::new_unwrap("1.2.840.10045.2.1") },
            Self::Ed25519 => const { ObjectIdentifier::new_unwrap("1.3.101.112") },
            Self::MlDsa44 => const { ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.3.17") },
            Self::MlDsa65 => const { ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.3.18") },
            Self::MlDsa87 => const { ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.3.19") },
        }
    }

    /// Encodes the `AlgorithmIdentifier` of this algorithm. `parameters` is a DER element, or empty.
    fn identifier(self, parameters: &[u8]) -> Vec<u8> {
        sequence(&[&oid(self.oid().as_bytes()), parameters])
    }

    fn from_oid(oid: ObjectIdentifier) -> Option<Self> {
        Self::ALL.into_iter().find(|algorithm| algorithm.oid() == oid)
    }
}

/// The two fields of a `SubjectPublicKeyInfo`.
pub(crate) struct InfoFields {
    /// The encoded `AlgorithmIdentifier`.
    pub(crate) algorithm: Vec<u8>,
    /// The content of the bit string.
    pub(crate) key: Vec<u8>,
}

/// A public key that borrows its components. All numbers are big-endian.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublicKey<'a> {
    /// An RSA key.
    Rsa {
        /// The public modulus.
        modulus: &'a [u8],
        /// The public exponent.
        exponent: &'a [u8],
    },
    /// A key on a named curve.
    Ec {
        /// The curve's object identifier, without tag and length.
        curve: &'a [u8],
        /// The public point, in the uncompressed form of SEC 1.
        point: &'a [u8],
    },
    /// An Ed25519 or ML-DSA key, which is a plain string of bytes.
    Bytes {
        /// The algorithm that the key belongs to.
        algorithm: Algorithm,
        /// The raw public key, as it appears in a `SubjectPublicKeyInfo`.
        key: &'a [u8],
    },
}

impl<'a> PublicKey<'a> {
    /// Parses a `SubjectPublicKeyInfo`. Returns `None` if `info` is malformed, or if its algorithm isn't an
    /// [`Algorithm`].
    pub fn from_info(info: &'a [u8]) -> Option<Self> {
        let SubjectPublicKeyInfoRef { algorithm, subject_public_key } = Decode::from_der(info).ok()?;
        Self::from_fields(algorithm, subject_public_key.as_bytes()?)
    }

    /// Parses a key from the two fields of its `SubjectPublicKeyInfo`.
    pub(crate) fn from_fields(algorithm: AlgorithmIdentifierRef<'a>, key: &'a [u8]) -> Option<Self> {
        match Algorithm::from_oid(algorithm.oid)? {
            Algorithm::Rsa => {
                let [modulus, exponent] = Vec::<UintRef<'_>>::from_der(key).ok()?.try_into().ok()?;
                Some(Self::Rsa { modulus: modulus.as_bytes(), exponent: exponent.as_bytes() })
            }
            Algorithm::Ec => Some(Self::Ec { curve: algorithm.parameters?.value(), point: key }),
            algorithm => Some(Self::Bytes { algorithm, key }),
        }
    }

    /// Returns the key's algorithm.
    pub const fn algorithm(&self) -> Algorithm {
        match self {
            Self::Rsa { .. } => Algorithm::Rsa,
            Self::Ec { .. } => Algorithm::Ec,
            Self::Bytes { algorithm, .. } => *algorithm,
        }
    }

    /// Encodes the key as a `SubjectPublicKeyInfo`.
    pub fn to_info(&self) -> Vec<u8> {
        let InfoFields { algorithm, key } = self.to_fields();
        sequence(&[&algorithm, &bit_string(&key)])
    }

    pub(crate) fn to_fields(self) -> InfoFields {
        let (parameters, key) = match self {
            Self::Rsa { modulus, exponent } => {
                (NULL.to_vec(), sequence(&[&unsigned(modulus), &unsigned(exponent)]))
            }
            Self::Ec { curve, point } => (oid(curve), point.to_vec()),
            Self::Bytes { key, .. } => (Vec::new(), key.to_vec()),
        };
        InfoFields { algorithm: self.algorithm().identifier(&parameters), key }
    }
}
