//! The table of algorithms: the family that implements each one, and the length of its results.

use super::algorithm_sizes::{
    AES_BLOCK, DES_BLOCK, ML_DSA_SIGNATURES, PKCS1_OVERHEAD, POLY1305_TAG, SLH_DSA_SIGNATURES,
};
use super::{Family, ResultLength};

/// Defines [`Algorithm`]. A row has the name, the [`Family`] and, if the algorithm signs or encrypts, the [`ResultLength`].
macro_rules! algorithms {
    (@length) => { None };
    (@length $length:expr) => {{
        use ResultLength::*;
        Some($length)
    }};
    ($($(#[$doc:meta])* $name:ident: $family:ident $(, $length:expr)?;)*) => {
        /// The algorithm of a mechanism, without its hash.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Algorithm {
            $($(#[$doc])* $name,)*
        }

        impl Algorithm {
            /// Returns the family that implements the algorithm.
            pub const fn family(self) -> Family {
                match self {
                    $(Self::$name => Family::$family,)*
                }
            }

            /// Returns the rule for the length of its signatures, MACs or ciphertexts; `None` if it has none of these.
            pub const fn result_length(self) -> Option<ResultLength> {
                match self {
                    $(Self::$name => algorithms!(@length $($length)?),)*
                }
            }
        }
    };
}

algorithms! {
    /// RSA key-pair generation.
    RsaKeyPairGen: Rsa;
    /// RSASSA-PKCS1-v1_5 and RSAES-PKCS1-v1_5.
    RsaPkcs: Rsa, RsaBlock { overhead: PKCS1_OVERHEAD };
    /// RSASSA-PSS.
    RsaPss: Rsa, Modulus;
    /// RSAES-OAEP.
    RsaOaep: Rsa, RsaOaep;
    /// Raw RSA.
    RsaX509: Rsa, RsaBlock { overhead: 0 };
    /// AES key wrap with padding under a new AES key, which goes before it in RSAES-OAEP.
    RsaAesKeyWrap: Rsa;
    /// Elliptic-curve key-pair generation.
    EcKeyPairGen: Ec;
    /// ECDSA; signatures are r and s, each of the order's length, one after the other.
    Ecdsa: Ec, TwiceOrder;
    /// Elliptic-curve Diffie-Hellman, on Montgomery curves too (RFC 7748); with cofactor for `CKM_ECDH1_COFACTOR_DERIVE`
    /// (short Weierstrass curves here have cofactor 1).
    Ecdh: Ec;
    /// AES key wrap with padding under an AES key agreed on with a new key pair, whose public key goes before it.
    EcdhAesKeyWrap: Ec;
    /// Key-pair generation on an Edwards curve.
    EdwardsKeyPairGen: Edwards;
    /// EdDSA (RFC 8032).
    Eddsa: Edwards, PointAndScalar;
    /// Key-pair generation on a Montgomery curve.
    MontgomeryKeyPairGen: Montgomery;
    /// AES key generation.
    AesKeyGen: Aes;
    /// AES-ECB.
    AesEcb: Aes, Blocks(AES_BLOCK);
    /// AES-CBC.
    AesCbc: Aes, Blocks(AES_BLOCK);
    /// AES-CBC with PKCS#7 padding.
    AesCbcPad: Aes, Padded(AES_BLOCK);
    /// AES-CTR.
    AesCtr: Aes, Ctr;
    /// AES-GCM; the tag follows the ciphertext.
    AesGcm: Aes, Gcm;
    /// AES-CCM (RFC 3610); the MAC follows the ciphertext.
    AesCcm: Aes, Ccm;
    /// AES-XTS (NIST SP 800-38E).
    AesXts: Aes, Stealing { held: AES_BLOCK };
    /// AES-XTS key generation.
    AesXtsKeyGen: Aes;
    /// AES-OFB (NIST SP 800-38A).
    AesOfb: Aes, Bytes;
    /// AES-CFB with segments of 1 bit.
    AesCfb1: Aes, Bytes;
    /// AES-CFB with segments of 8 bits.
    AesCfb8: Aes, Bytes;
    /// AES-CFB with segments of 64 bits.
    AesCfb64: Aes, Bytes;
    /// AES-CFB with segments of 128 bits.
    AesCfb128: Aes, Bytes;
    /// AES-CBC with ciphertext stealing (CBC-CS1 of the addendum to NIST SP 800-38A).
    AesCts: Aes, Stealing { held: AES_BLOCK + 1 };
    /// AES key wrap, RFC 3394.
    AesKw: Aes, KeyWrap;
    /// AES key wrap with PKCS#7 padding to half blocks.
    AesKwPkcs7: Aes, KeyWrapPkcs7;
    /// AES key wrap with padding, RFC 5649.
    AesKwp: Aes, KeyWrapPad;
    /// AES-CMAC.
    AesCmac: Mac, Mac(AES_BLOCK);
    /// AES-CMAC of a given length.
    AesCmacGeneral: Mac, MacUpTo(AES_BLOCK);
    /// AES-CBC-MAC (FIPS 113 with AES), half a block of it.
    AesMac: Mac, Mac(AES_BLOCK / 2);
    /// AES-CBC-MAC of a given length.
    AesMacGeneral: Mac, MacUpTo(AES_BLOCK);
    /// AES-XCBC-MAC (RFC 3566).
    AesXcbcMac: Mac, Mac(AES_BLOCK);
    /// AES-XCBC-MAC-96.
    AesXcbcMac96: Mac, Mac(12);
    /// AES-GMAC (NIST SP 800-38D).
    AesGmac: Mac, Gmac;
    /// Generation of a DES key of single, double or triple length, with odd parity.
    DesKeyGen: Des;
    /// DES-ECB, with keys of any of the three lengths; so with those that follow.
    DesEcb: Des, Blocks(DES_BLOCK);
    /// DES-CBC.
    DesCbc: Des, Blocks(DES_BLOCK);
    /// DES-CBC with PKCS#7 padding.
    DesCbcPad: Des, Padded(DES_BLOCK);
    /// CMAC with triple DES.
    DesCmac: Mac, Mac(DES_BLOCK);
    /// CMAC with triple DES, of a given length.
    DesCmacGeneral: Mac, MacUpTo(DES_BLOCK);
    /// CBC-MAC with DES (FIPS 113), half a block of it.
    DesMac: Mac, Mac(DES_BLOCK / 2);
    /// CBC-MAC with DES of a given length.
    DesMacGeneral: Mac, MacUpTo(DES_BLOCK);
    /// Generation of a key for ChaCha20 or for Poly1305.
    ChaChaKeyGen: ChaCha;
    /// ChaCha20 (RFC 8439; as first published; with a nonce of 192 bits).
    ChaCha20: ChaCha, ChaCha20;
    /// ChaCha20-Poly1305 (RFC 8439); the tag follows the ciphertext.
    ChaCha20Poly1305: ChaCha, Sealed { tag: POLY1305_TAG };
    /// Poly1305 (RFC 8439). A key makes one MAC.
    Poly1305: Mac, Mac(POLY1305_TAG);
    /// Generation of a generic secret.
    GenericKeyGen: Secrets;
    /// HMAC.
    Hmac: Mac, MacOfHash;
    /// HMAC of a given length.
    HmacGeneral: Mac, MacUpToHash;
    /// ML-KEM key-pair generation (FIPS 203).
    MlKemKeyPairGen: MlKem;
    /// ML-KEM encapsulation and decapsulation.
    MlKem: MlKem;
    /// ML-DSA key-pair generation (FIPS 204).
    MlDsaKeyPairGen: MlDsa;
    /// ML-DSA of a message.
    MlDsa: MlDsa, OfSet(ML_DSA_SIGNATURES);
    /// HashML-DSA, of a message; the mechanism's name has the hash.
    HashMlDsa: MlDsa, OfSet(ML_DSA_SIGNATURES);
    /// HashML-DSA, of a digest.
    MlDsaOfDigest: MlDsa, OfSet(ML_DSA_SIGNATURES);
    /// ML-DSA of mu.
    MlDsaMu: MlDsa, OfSet(ML_DSA_SIGNATURES);
    /// SLH-DSA key-pair generation (FIPS 205).
    SlhDsaKeyPairGen: SlhDsa;
    /// SLH-DSA of a message.
    SlhDsa: SlhDsa, OfSet(SLH_DSA_SIGNATURES);
    /// HashSLH-DSA, of a message; the mechanism's name has the hash.
    HashSlhDsa: SlhDsa, OfSet(SLH_DSA_SIGNATURES);
    /// HashSLH-DSA, of a digest.
    SlhDsaOfDigest: SlhDsa, OfSet(SLH_DSA_SIGNATURES);
    /// HSS (RFC 8554); verification.
    Hss: HashBased, Variable;
    /// XMSS (RFC 8391); verification.
    Xmss: HashBased, Variable;
    /// XMSS^MT; verification.
    XmssMt: HashBased, Variable;
    /// Generation of domain parameters.
    ParameterGen: Dh;
    /// Diffie-Hellman key-pair generation.
    DhKeyPairGen: Dh;
    /// Diffie-Hellman by PKCS #3.
    DhDerive: Dh;
    /// Diffie-Hellman by X9.42.
    X942Derive: Dh;
    /// DES in OFB with segments of 64 bits.
    DesOfb64: Des, Bytes;
    /// DES in OFB with segments of 8 bits.
    DesOfb8: Des, Bytes;
    /// DES in CFB with segments of 64 bits.
    DesCfb64: Des, Bytes;
    /// DES in CFB with segments of 8 bits.
    DesCfb8: Des, Bytes;
    /// RSA with the padding of ANSI X9.31.
    RsaX931: Rsa, Modulus;
    /// Generation of domain parameters from a seed that proves how they were made (FIPS 186-4 appendix A.1.1.2).
    SeededParameterGen: Dh;
    /// DSA key-pair generation.
    DsaKeyPairGen: Dsa;
    /// DSA.
    Dsa: Dsa, TwiceSubprime;
    /// The public key of a private one.
    PublicFromPrivate: None;
    /// NIST SP 800-108, counter mode.
    KbkdfCounter: Kdf;
    /// NIST SP 800-108, feedback mode.
    KbkdfFeedback: Kdf;
    /// NIST SP 800-108, double-pipeline mode.
    KbkdfDoublePipeline: Kdf;
    /// HKDF; makes a key.
    HkdfDerive: Kdf;
    /// HKDF; makes a data object.
    HkdfData: Kdf;
    /// Generation of a key for HKDF.
    HkdfKeyGen: Kdf;
    /// PBKDF2; makes a key of any type.
    Pbkdf2: Kdf;
    /// PKCS #12's generation of a key, and for ciphers of an initialisation vector.
    Pkcs12Pbe: Kdf;
    /// A key and another one after it.
    ConcatenateKey: Kdf;
    /// A key and data after it.
    ConcatenateData: Kdf;
    /// Data and a key after it.
    ConcatenateToData: Kdf;
    /// A key XORed with data.
    XorData: Kdf;
    /// Bits of a key.
    ExtractBits: Kdf;
    /// The ciphertext of data, in ECB or CBC mode.
    EncryptData: Kdf;
    /// The hash of a key.
    HashDerive: Kdf;
    /// SHAKE128 of a key.
    Shake128Derive: Kdf;
    /// SHAKE256 of a key.
    Shake256Derive: Kdf;
    /// Generation of a premaster secret for RSA.
    TlsPreMasterGen: Kdf;
    /// Master secret of SSL 3.0, from a premaster secret for RSA.
    Ssl3Master: Kdf;
    /// The same, from one of Diffie-Hellman.
    Ssl3MasterDh: Kdf;
    /// Keys of a connection of SSL 3.0.
    Ssl3KeyAndMac: Kdf;
    /// The MAC of SSL 3.0's records, of a length that is asked for.
    Ssl3Mac: Kdf, MacUpToHash;
    /// Master secret of TLS 1.0 and 1.1, from a premaster secret for RSA.
    TlsMaster: Kdf;
    /// The same, from one of Diffie-Hellman.
    TlsMasterDh: Kdf;
    /// Keys of a connection of TLS 1.0 and 1.1.
    TlsKeyAndMac: Kdf;
    /// The PRF of TLS 1.0 and 1.1, whose output the caller gets.
    TlsPrf: Kdf;
    /// Master secret of TLS 1.2, from a premaster secret for RSA.
    Tls12Master: Kdf;
    /// The same, from one of Diffie-Hellman.
    Tls12MasterDh: Kdf;
    /// Extended master secret (RFC 7627), from a premaster secret for RSA.
    Tls12ExtendedMaster: Kdf;
    /// The same, from one of Diffie-Hellman.
    Tls12ExtendedMasterDh: Kdf;
    /// Keys of a connection of TLS 1.2.
    Tls12KeyAndMac: Kdf;
    /// The same, without initialisation vectors.
    Tls12KeySafe: Kdf;
    /// The verify data of a `Finished` message of TLS.
    TlsMac: Kdf, TlsFinished;
    /// Key material exporter of TLS (RFC 5705).
    TlsKdf: Kdf;
    /// IKEv2's prf+.
    Ike2PrfPlus: Kdf;
    /// IKE's first PRF.
    IkePrf: Kdf;
    /// IKEv1's keys from SKEYID.
    Ike1Prf: Kdf;
    /// IKEv1's longer keys.
    Ike1Extended: Kdf;
    /// A hash.
    Digest: None;
}

impl Algorithm {
    /// Returns the length of the IV, if that is the whole parameter.
    pub const fn iv_len(self) -> Option<usize> {
        use Algorithm::*;
        match self {
            AesCbc | AesCbcPad | AesCts | AesXts | AesOfb | AesCfb1 | AesCfb8 | AesCfb64 | AesCfb128 => {
                Some(AES_BLOCK)
            }
            DesCbc | DesCbcPad | DesOfb64 | DesOfb8 | DesCfb64 | DesCfb8 => Some(DES_BLOCK),
            AesKw | AesKwPkcs7 => Some(8),
            AesKwp => Some(4),
            _ => None,
        }
    }

    /// Returns whether it derives from secret keys of any type.
    pub const fn takes_any_secret(self) -> bool {
        matches!(
            self,
            Self::KbkdfCounter
                | Self::KbkdfFeedback
                | Self::KbkdfDoublePipeline
                | Self::HkdfDerive
                | Self::HkdfData
                | Self::ConcatenateKey
                | Self::ConcatenateData
                | Self::ConcatenateToData
                | Self::XorData
                | Self::ExtractBits
                | Self::HashDerive
                | Self::Shake128Derive
                | Self::Shake256Derive
                | Self::Ike2PrfPlus
                | Self::IkePrf
                | Self::Ike1Prf
                | Self::Ike1Extended
        )
    }
}
