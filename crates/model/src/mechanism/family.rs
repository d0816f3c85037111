//! The families of algorithms. `crates/crypto` uses them to dispatch an operation to its implementation.

/// A group of algorithms that one module of `crates/crypto` implements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// RSA key generation, signatures and encryption.
    Rsa,
    /// Key generation and ECDSA on short Weierstrass curves, and ECDH on all curves.
    Ec,
    /// Key generation and EdDSA on Edwards curves.
    Edwards,
    /// Key generation on Montgomery curves.
    Montgomery,
    /// AES key generation, cipher modes and key wrap.
    Aes,
    /// DES key generation and cipher modes.
    Des,
    /// ChaCha20, ChaCha20-Poly1305, and key generation for ChaCha20 and Poly1305.
    ChaCha,
    /// MACs, except those of SSL and TLS.
    Mac,
    /// ML-KEM (FIPS 203).
    MlKem,
    /// ML-DSA (FIPS 204).
    MlDsa,
    /// SLH-DSA (FIPS 205).
    SlhDsa,
    /// The stateful hash-based signatures: HSS, XMSS and XMSS^MT.
    HashBased,
    /// Finite-field Diffie-Hellman, and the generation of all domain parameters.
    Dh,
    /// DSA key generation and signatures.
    Dsa,
    /// Derivation from secret keys and passwords, and the MACs of SSL and TLS.
    Kdf,
    /// Generation of generic secrets.
    Secrets,
    /// No single family: digests, and the derivation of a public key, which applies to several families.
    None,
}
