//! SLH-DSA (FIPS 205) for a parameter set that is chosen at run time, implemented with the `slh-dsa` crate.
//!
//! `slh-dsa` is generic over the parameter set, and its twelve instantiations compile slowly. This crate
//! hides them behind trait objects, so that they're compiled only once. Inside `strongroom-crypto`, they
//! would be compiled again for each test binary that contains that crate.

#![forbid(unsafe_code)]

use std::sync::Arc;

use slh_dsa::{Signature, SigningKey, VerifyingKey};
use strongroom_model::Blob;

/// Defines [`Set`] from a table. Each row has a parameter set's type name in `slh_dsa`, its security
/// parameter n, and the length of its signatures in bytes (FIPS 205 table 2).
macro_rules! parameter_sets {
    ($($set:ident = $n:literal, $signature:literal;)*) => {
        /// An SLH-DSA parameter set.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Set {
            $(
                #[doc = concat!("The parameter set `", stringify!($set), "`.")]
                $set,
            )*
        }

        impl Set {
            /// All twelve parameter sets of FIPS 205.
            pub const ALL: &[Self] = &[$(Self::$set,)*];

            /// Returns the security parameter n in bytes. A public key has 2n bytes, and a private key has
            /// 4n.
            pub const fn security_parameter(self) -> usize {
                match self {
                    $(Self::$set => $n,)*
                }
            }

            /// Returns the length of a signature in bytes.
            pub const fn signature_len(self) -> usize {
                match self {
                    $(Self::$set => $signature,)*
                }
            }

            /// Derives a private key from SK.seed, SK.prf and PK.seed, which must each have n bytes.
            /// Computing the public key from the seeds takes about a tenth as long as signing.
            pub fn derive_key(self, [sk_seed, sk_prf, pk_seed]: [&[u8]; 3]) -> Arc<dyn Signer> {
                match self {
                    $(Self::$set => {
                        Arc::new(SigningKey::<slh_dsa::$set>::slh_keygen_internal(sk_seed, sk_prf, pk_seed))
                    })*
                }
            }

            /// Parses a public key. Returns `None` unless the key has 2n bytes.
            pub fn parse_public_key(self, value: &[u8]) -> Option<Arc<dyn Verifier>> {
                match self {
                    $(Self::$set => Some(Arc::new(VerifyingKey::<slh_dsa::$set>::try_from(value).ok()?)),)*
                }
            }
        }
    };
}

parameter_sets! {
    Sha2_128s = 16, 7856;
    Shake128s = 16, 7856;
    Sha2_128f = 16, 17088;
    Shake128f = 16, 17088;
    Sha2_192s = 24, 16224;
    Shake192s = 24, 16224;
    Sha2_192f = 24, 35664;
    Shake192f = 24, 35664;
    Sha2_256s = 32, 29792;
    Shake256s = 32, 29792;
    Sha2_256f = 32, 49856;
    Shake256f = 32, 49856;
}

/// An SLH-DSA private key of any parameter set.
pub trait Signer: Send + Sync {
    /// Signs the concatenation of `parts`. The caller must include the prefix that FIPS 205 section 10 puts
    /// before the message: a domain separator, the context string and, for a digest, the hash's identifier.
    ///
    /// `randomness` must have n bytes (see [`Set::security_parameter`]). If it's `None`, the signature is
    /// deterministic.
    fn sign(&self, parts: &[&[u8]], randomness: Option<&[u8]>) -> Blob;

    /// Returns the encoded key: SK.seed, SK.prf, PK.seed and PK.root.
    fn value(&self) -> Blob;
}

impl<P: slh_dsa::ParameterSet + Send + Sync> Signer for SigningKey<P> {
    fn sign(&self, parts: &[&[u8]], randomness: Option<&[u8]>) -> Blob {
        Blob::from(self.slh_sign_internal(parts, randomness).to_vec())
    }

    fn value(&self) -> Blob {
        Blob::from(self.to_vec())
    }
}

/// An SLH-DSA public key of any parameter set.
pub trait Verifier: Send + Sync {
    /// Returns whether `signature` is valid for the concatenation of `parts`, which must include the same
    /// prefix as for [`Signer::sign`].
    fn verify(&self, parts: &[&[u8]], signature: &[u8]) -> bool;
}

impl<P: slh_dsa::ParameterSet + Send + Sync> Verifier for VerifyingKey<P> {
    fn verify(&self, parts: &[&[u8]], signature: &[u8]) -> bool {
        Signature::<P>::try_from(signature)
            .is_ok_and(|signature| self.slh_verify_internal(parts, &signature).is_ok())
    }
}
