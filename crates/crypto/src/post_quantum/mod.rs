//! Post-quantum algorithms: ML-KEM, ML-DSA, SLH-DSA, and the verification of HSS and XMSS signatures.

mod framing;
pub(crate) mod hashbased;
mod large_stack;
pub(crate) mod mldsa;
pub(crate) mod mlkem;
pub(crate) mod parameter_set;
pub(crate) mod slhdsa;
