//! Translates the padding that a caller requests for a signature to a PKCS#11 mechanism.

use strongroom_model::{Hash, Mechanism, MechanismType as M, Params};

use crate::algorithm::Algorithm;
use crate::error::{KspError, Result};

/// The supported hashes: Windows' (CNG) identifier, the hash, and the mechanism for PKCS#1 v1.5 with that
/// hash.
const HASHES: [(&str, Hash, M); 4] = [
    ("SHA1", Hash::Sha1, M::SHA1_RSA_PKCS),
    ("SHA256", Hash::Sha256, M::SHA256_RSA_PKCS),
    ("SHA384", Hash::Sha384, M::SHA384_RSA_PKCS),
    ("SHA512", Hash::Sha512, M::SHA512_RSA_PKCS),
];

/// The padding that the caller requests for a signature. ECDSA ignores the padding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Padding {
    /// The caller has passed no padding flag, or no padding information.
    None,
    /// PKCS#1 v1.5 padding, from a `BCRYPT_PKCS1_PADDING_INFO`.
    Pkcs1 {
        /// The CNG identifier of the hash. If there is none, the signature has no `DigestInfo`.
        hash: Option<String>,
    },
    /// PSS padding, from a `BCRYPT_PSS_PADDING_INFO`.
    Pss {
        /// The CNG identifier of the hash, which is also used for MGF1.
        hash: String,
        /// The length of the salt in bytes.
        salt: u32,
    },
}

/// The mechanism with which a node signs or verifies a digest.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Scheme {
    pub(crate) mechanism: Mechanism,
    /// Whether the mechanism includes a hashing step, which the node must skip because the data is already a
    /// digest.
    pub(crate) digested: bool,
}

impl Padding {
    /// Returns the scheme for this padding and a key's algorithm, and checks the length of the digest.
    pub(crate) fn scheme(&self, algorithm: Algorithm, digest: &[u8]) -> Result<Scheme> {
        if digest.is_empty() {
            return Err(KspError::InvalidParameter);
        }

        match algorithm {
            Algorithm::Ecdsa(_) => Ok(Scheme { mechanism: Mechanism::plain(M::ECDSA), digested: false }),
            Algorithm::Rsa => self.rsa_scheme(digest),
        }
    }

    fn rsa_scheme(&self, digest: &[u8]) -> Result<Scheme> {
        match self {
            Self::None => Err(KspError::InvalidParameter),
            Self::Pkcs1 { hash: None } => {
                Ok(Scheme { mechanism: Mechanism::plain(M::RSA_PKCS), digested: false })
            }
            Self::Pkcs1 { hash: Some(name) } => {
                let (_, kind) = find_hash(name, digest)?;
                Ok(Scheme { mechanism: Mechanism::plain(kind), digested: true })
            }
            Self::Pss { hash: name, salt } => {
                let (hash, _) = find_hash(name, digest)?;
                let params = Params::Pss { hash, mgf: hash, salt: *salt };
                Ok(Scheme { mechanism: Mechanism { kind: M::RSA_PKCS_PSS, params }, digested: false })
            }
        }
    }
}

/// Looks up a hash by its CNG identifier, and returns it together with its mechanism for PKCS#1 v1.5. Fails
/// unless `digest` has the length of that hash.
fn find_hash(name: &str, digest: &[u8]) -> Result<(Hash, M)> {
    let (_, hash, kind) =
        HASHES.into_iter().find(|(known, ..)| *known == name).ok_or(KspError::NotSupported)?;
    if hash.len() != digest.len() {
        return Err(KspError::InvalidParameter);
    }
    Ok((hash, kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rsa_needs_a_padding_whose_hash_fits_the_digest() {
        let scheme = |padding: Padding, len| padding.scheme(Algorithm::Rsa, &vec![0; len]);
        let pkcs1 = |hash: &str| Padding::Pkcs1 { hash: Some(hash.to_owned()) };
        let expected = Scheme { mechanism: Mechanism::plain(M::SHA384_RSA_PKCS), digested: true };
        assert_eq!(scheme(pkcs1("SHA384"), 48), Ok(expected));
        assert_eq!(scheme(pkcs1("SHA384"), 32), Err(KspError::InvalidParameter));
        assert_eq!(scheme(pkcs1("MD2"), 16), Err(KspError::NotSupported));
        assert_eq!(scheme(Padding::None, 32), Err(KspError::InvalidParameter));
        assert_eq!(scheme(Padding::Pkcs1 { hash: None }, 0), Err(KspError::InvalidParameter));
    }
}
