//! The families of algorithms.

/// A group of algorithms that one module of `crates/crypto` implements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// RSA.
    Rsa,
    /// Short Weierstrass curves, and Diffie-Hellman on all curves.
    Ec,
    /// Edwards curves.
    Edwards,
    /// Generation of keys on Montgomery curves.
    Montgomery,
    /// The ciphers and keys of AES.
    Aes,
    /// The ciphers and keys of DES.
    Des,
    /// ChaCha20, and the keys of Poly1305.
    ChaCha,
    /// MACs, except those of SSL and TLS.
    Mac,
    /// ML-KEM.
    MlKem,
    /// ML-DSA.
    MlDsa,
    /// SLH-DSA.
    SlhDsa,
    /// HSS, XMSS and XMSS^MT.
    HashBased,
    /// Diffie-Hellman in finite fields, and all domain parameters.
    Dh,
    /// DSA.
    Dsa,
    /// Derivation from secret keys and passwords, and the MACs of SSL and TLS.
    Kdf,
    /// Generation of generic secrets.
    Secrets,
    /// No family: digests, which need no key, and derivations from keys of all families.
    None,
}
