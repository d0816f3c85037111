//! The parameters of ML-DSA and SLH-DSA signatures (FIPS 204, FIPS 205; PKCS#11 3.2 section 6.67.1).

use serde::{Deserialize, Serialize};

use super::Hash;
use crate::Blob;

/// Whether a signature is hedged. Hedging mixes fresh random data into the signature, so that fault attacks
/// and side channels reveal less.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hedge {
    /// `CKH_HEDGE_PREFERRED`: the token decides. Strongroom hedges the signature.
    #[default]
    Preferred,
    /// `CKH_HEDGE_REQUIRED`: the signature must be hedged.
    Required,
    /// `CKH_DETERMINISTIC_REQUIRED`: the signature must not be hedged.
    Deterministic,
}

/// The parameters of ML-DSA and SLH-DSA (`CK_SIGN_ADDITIONAL_CONTEXT`, `CK_HASH_SIGN_ADDITIONAL_CONTEXT`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignContext {
    /// Whether to hedge the signature. Verification ignores this field.
    pub hedge: Hedge,
    /// The context string, of at most 255 bytes.
    pub context: Blob,
    /// The hash that produced the input, for mechanisms such as `CKM_HASH_ML_DSA` that sign the caller's
    /// digest. It's `None` for the other mechanisms.
    pub hash: Option<Hash>,
}
