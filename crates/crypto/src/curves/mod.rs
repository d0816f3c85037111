//! Elliptic-curve cryptography: ECDSA and ECDH on Weierstrass curves (`ec`), EdDSA on Edwards curves, and key
//! agreement on Montgomery curves.

pub(crate) mod byte_curve;
pub(crate) mod ec;
pub(crate) mod edwards;
pub(crate) mod montgomery;
