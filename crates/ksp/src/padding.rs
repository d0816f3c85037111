//! Chooses the mechanism of a signature.

use strongroom_model::{Hash, Mechanism, MechanismType as M, Params};

use crate::algorithm::Algorithm;
use crate::error::{KspError, Result};

/// The hashes by their identifiers in CNG, each with its mechanism for PKCS#1 v1.5.
const HASHES: [(&str, Hash, M); 4] = [
    ("SHA1", Hash::Sha1, M::SHA1_RSA_PKCS),
    ("SHA256", Hash::Sha256, M::SHA256_RSA_PKCS),
    ("SHA384", Hash::Sha384, M::SHA384_RSA_PKCS),
    ("SHA512", Hash::Sha512, M::SHA512_RSA_PKCS),
];

/// The padding that the caller asks for. ECDSA ignores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Padding {
    /// No flag names a padding.
    None,
    /// `BCRYPT_PKCS1_PADDING_INFO`.
    Pkcs1 {
        /// The identifier of the hash. Without it, the signature has no `DigestInfo`.
        hash: Option<String>,
    },
    /// `BCRYPT_PSS_PADDING_INFO`.
    Pss {
        /// The identifier of the hash, which MGF1 uses, too.
        hash: String,
        /// The length of the salt in bytes.
        salt: u32,
    },
}

/// How a node signs or verifies a digest.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Scheme {
    pub(crate) mechanism: Mechanism,
    /// Whether the mechanism has a hash, which the node must skip.
    pub(crate) digested: bool,
}

impl Padding {
    /// Returns the scheme for a key of this algorithm, and checks the length of the digest.
    pub(crate) fn scheme(&self, algorithm: Algorithm, digest: &[u8]) -> Result<Scheme> {
        let find = |name: &str| match HASHES.into_iter().find(|(known, ..)| *known == name) {
            Some((_, hash, kind)) if hash.len() == digest.len() => Ok((hash, kind)),
            Some(_) => Err(KspError::InvalidParameter),
            None => Err(KspError::NotSupported),
        };
        let (mechanism, digested) = match (algorithm, self) {
            _ if digest.is_empty() => return Err(KspError::InvalidParameter),
            (Algorithm::Ecdsa(_), _) => (Mechanism::plain(M::ECDSA), false),
            (Algorithm::Rsa, Self::None) => return Err(KspError::InvalidParameter),
            (Algorithm::Rsa, Self::Pkcs1 { hash: None }) => (Mechanism::plain(M::RSA_PKCS), false),
            (Algorithm::Rsa, Self::Pkcs1 { hash: Some(name) }) => (Mechanism::plain(find(name)?.1), true),
            (Algorithm::Rsa, Self::Pss { hash: name, salt }) => {
                let (hash, _) = find(name)?;
                (
                    Mechanism { kind: M::RSA_PKCS_PSS, params: Params::Pss { hash, mgf: hash, salt: *salt } },
                    false,
                )
            }
        };
        Ok(Scheme { mechanism, digested })
    }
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
