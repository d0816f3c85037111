//! The block sizes, key sizes and output lengths of the cryptographic algorithms.
//!
//! The PKCS#11 module and `crates/crypto` must agree on them, because the module validates parameters and
//! responds to length queries without contacting a node.

use std::ops::RangeInclusive;

/// The block size of AES in bytes.
pub const AES_BLOCK: usize = 16;
/// The block size of DES in bytes.
pub const DES_BLOCK: usize = 8;
/// The block size of ChaCha20 in bytes (RFC 8439, section 2.3).
pub const CHACHA20_BLOCK: usize = 64;
/// The length of Poly1305's tag in bytes.
pub const POLY1305_TAG: usize = 16;
/// The unit of AES key wrap in bytes (RFC 3394). Wrapping makes the data one semiblock longer.
pub const SEMIBLOCK: usize = AES_BLOCK / 2;
/// The maximum size of an AES-XTS data unit in bytes: 2^20 blocks (NIST SP 800-38E).
pub const MAX_DATA_UNIT: usize = AES_BLOCK << 20;
/// The length of an initialization vector that a node generates for AES-GCM, in bytes.
pub const GENERATED_IV: usize = 12;
/// The maximum length of an AES-GCM or AES-GMAC initialization vector, in bytes.
pub const MAX_IV: usize = 1024;

/// The minimum size of an RSA modulus in bits. Only a public key for verification may be smaller.
pub const MIN_RSA_BITS: u32 = 1024;
/// The minimum length of PKCS #1 v1.5 padding in bytes (RFC 8017, section 7.2).
pub const PKCS1_OVERHEAD: usize = 11;
/// The number of bits that the size of an ANSI X9.31 modulus must be a multiple of.
pub const X931_STEP: u32 = 256;

/// The allowed sizes of a Diffie-Hellman prime, in bits.
pub const DH_PRIME_BITS: RangeInclusive<u32> = 1024..=8192;
/// The allowed sizes of a DSA prime, in bits (FIPS 186-4 section 4.2).
pub const DSA_PRIME_BITS: RangeInclusive<u32> = 1024..=3072;
/// The maximum length of an integer in a Diffie-Hellman or DSA key, in bytes, including leading zeros.
pub const MAX_DH_NUMBER: usize = 2048;
/// The ciphertext lengths of ML-KEM-512, ML-KEM-768 and ML-KEM-1024 in bytes (FIPS 203, table 3).
pub const ML_KEM_CIPHERTEXTS: [usize; 3] = [768, 1088, 1568];
/// The minimum length of the verify data in a TLS `Finished` message, in bytes.
pub const MIN_TLS_FINISHED: u32 = 12;

/// The maximum length of a signature's context string in bytes, for EdDSA (RFC 8032, section 5), ML-DSA (FIPS
/// 204) and SLH-DSA (FIPS 205).
pub const MAX_CONTEXT: usize = 255;
/// The length of ML-DSA's message representative mu, in bytes (FIPS 204, algorithm 7).
pub const MU: usize = 64;
/// The signature lengths of ML-DSA-44, ML-DSA-65 and ML-DSA-87 in bytes (FIPS 204, table 2).
pub const ML_DSA_SIGNATURES: &[usize] = &[2420, 3309, 4627];
/// The signature lengths of SLH-DSA in bytes, in the order of `CKP_SLH_DSA_*` (FIPS 205, table 2).
pub const SLH_DSA_SIGNATURES: &[usize] =
    &[7856, 7856, 17088, 17088, 16224, 16224, 35664, 35664, 29792, 29792, 49856, 49856];
