//! The table of algorithms, with the [`Family`] that implements each one and the length of its output.

use super::algorithm_sizes::{
    AES_BLOCK, DES_BLOCK, ML_DSA_SIGNATURES, PKCS1_OVERHEAD, POLY1305_TAG, SEMIBLOCK, SLH_DSA_SIGNATURES,
};
use super::{Family, ResultLength};

/// Defines [`Algorithm`] from rows of the form `Name: Family, ResultLength;`. Only algorithms that sign or
/// encrypt have a [`ResultLength`].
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

            /// Returns the rule for the length of the algorithm's signatures, MACs or ciphertexts, or `None`
            /// if it produces none.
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
    /// RSA-AES key wrap. A temporary AES key wraps the target key (RFC 5649), and the output starts with that
    /// AES key, encrypted with RSAES-OAEP.
    RsaAesKeyWrap: Rsa;
    /// Elliptic-curve key-pair generation.
    EcKeyPairGen: Ec;
    /// ECDSA. A signature is the concatenation of `r` and `s`, each as long as the curve's order.
    Ecdsa: Ec, TwiceOrder;
    /// Elliptic-curve Diffie-Hellman, including Montgomery curves (RFC 7748). It also implements
    /// `CKM_ECDH1_COFACTOR_DERIVE`, because all supported short Weierstrass curves have cofactor 1.
    Ecdh: Ec;
    /// ECDH-AES key wrap. ECDH with an ephemeral key pair yields an AES key that wraps the target key (RFC
    /// 5649), and the output starts with the ephemeral public key.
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
    /// AES key wrap (RFC 3394) of data with PKCS#7 padding to a multiple of 8 bytes.
    AesKwPkcs7: Aes, KeyWrapPkcs7;
    /// AES key wrap with padding, RFC 5649.
    AesKwp: Aes, KeyWrapPad;
    /// AES-CMAC.
    AesCmac: Mac, Mac(AES_BLOCK);
    /// AES-CMAC, truncated to a length that the caller chooses.
    AesCmacGeneral: Mac, MacUpTo(AES_BLOCK);
    /// AES-CBC-MAC (FIPS 113 with AES), truncated to half a block.
    AesMac: Mac, Mac(AES_BLOCK / 2);
    /// AES-CBC-MAC, truncated to a length that the caller chooses.
    AesMacGeneral: Mac, MacUpTo(AES_BLOCK);
    /// AES-XCBC-MAC (RFC 3566).
    AesXcbcMac: Mac, Mac(AES_BLOCK);
    /// AES-XCBC-MAC-96.
    AesXcbcMac96: Mac, Mac(12);
    /// AES-GMAC (NIST SP 800-38D).
    AesGmac: Mac, Gmac;
    /// Generation of a DES key of single, double or triple length, with odd parity.
    DesKeyGen: Des;
    /// DES-ECB. Like the other DES algorithms, it covers keys of single, double and triple length.
    DesEcb: Des, Blocks(DES_BLOCK);
    /// DES-CBC.
    DesCbc: Des, Blocks(DES_BLOCK);
    /// DES-CBC with PKCS#7 padding.
    DesCbcPad: Des, Padded(DES_BLOCK);
    /// CMAC with triple DES.
    DesCmac: Mac, Mac(DES_BLOCK);
    /// CMAC with triple DES, truncated to a length that the caller chooses.
    DesCmacGeneral: Mac, MacUpTo(DES_BLOCK);
    /// CBC-MAC with DES (FIPS 113), truncated to half a block.
    DesMac: Mac, Mac(DES_BLOCK / 2);
    /// CBC-MAC with DES, truncated to a length that the caller chooses.
    DesMacGeneral: Mac, MacUpTo(DES_BLOCK);
    /// Generation of a key for ChaCha20 or for Poly1305.
    ChaChaKeyGen: ChaCha;
    /// ChaCha20 with a nonce of 96 bits (RFC 8439), 64 bits (as first published) or 192 bits.
    ChaCha20: ChaCha, ChaCha20;
    /// ChaCha20-Poly1305 (RFC 8439); the tag follows the ciphertext.
    ChaCha20Poly1305: ChaCha, Sealed { tag: POLY1305_TAG };
    /// Poly1305 (RFC 8439). A key is meant for a single message.
    Poly1305: Mac, Mac(POLY1305_TAG);
    /// Generation of a generic secret.
    GenericKeyGen: Secrets;
    /// HMAC.
    Hmac: Mac, MacOfHash;
    /// HMAC, truncated to a length that the caller chooses.
    HmacGeneral: Mac, MacUpToHash;
    /// ML-KEM key-pair generation (FIPS 203).
    MlKemKeyPairGen: MlKem;
    /// ML-KEM encapsulation and decapsulation.
    MlKem: MlKem;
    /// ML-DSA key-pair generation (FIPS 204).
    MlDsaKeyPairGen: MlDsa;
    /// Pure ML-DSA, which signs the message itself.
    MlDsa: MlDsa, OfSet(ML_DSA_SIGNATURES);
    /// HashML-DSA, where the token hashes the message with the hash in the mechanism's name.
    HashMlDsa: MlDsa, OfSet(ML_DSA_SIGNATURES);
    /// HashML-DSA over a digest that the caller has computed.
    MlDsaOfDigest: MlDsa, OfSet(ML_DSA_SIGNATURES);
    /// ML-DSA over the message representative mu, which the caller has computed.
    MlDsaMu: MlDsa, OfSet(ML_DSA_SIGNATURES);
    /// SLH-DSA key-pair generation (FIPS 205).
    SlhDsaKeyPairGen: SlhDsa;
    /// Pure SLH-DSA, which signs the message itself.
    SlhDsa: SlhDsa, OfSet(SLH_DSA_SIGNATURES);
    /// HashSLH-DSA, where the token hashes the message with the hash in the mechanism's name.
    HashSlhDsa: SlhDsa, OfSet(SLH_DSA_SIGNATURES);
    /// HashSLH-DSA over a digest that the caller has computed.
    SlhDsaOfDigest: SlhDsa, OfSet(SLH_DSA_SIGNATURES);
    /// Verification of HSS signatures (RFC 8554).
    Hss: HashBased, Variable;
    /// Verification of XMSS signatures (RFC 8391).
    Xmss: HashBased, Variable;
    /// Verification of XMSS^MT signatures (RFC 8391).
    XmssMt: HashBased, Variable;
    /// Generation of domain parameters.
    ParameterGen: Dh;
    /// Diffie-Hellman key-pair generation.
    DhKeyPairGen: Dh;
    /// Diffie-Hellman key agreement as in PKCS #3.
    DhDerive: Dh;
    /// Diffie-Hellman key agreement as in ANSI X9.42.
    X942Derive: Dh;
    /// DES-OFB with segments of 64 bits.
    DesOfb64: Des, Bytes;
    /// DES-OFB with segments of 8 bits.
    DesOfb8: Des, Bytes;
    /// DES-CFB with segments of 64 bits.
    DesCfb64: Des, Bytes;
    /// DES-CFB with segments of 8 bits.
    DesCfb8: Des, Bytes;
    /// RSA with ANSI X9.31 padding.
    RsaX931: Rsa, Modulus;
    /// Verifiable generation of domain parameters from a seed (FIPS 186-4 appendix A.1.1.2).
    SeededParameterGen: Dh;
    /// DSA key-pair generation.
    DsaKeyPairGen: Dsa;
    /// DSA.
    Dsa: Dsa, TwiceSubprime;
    /// Derivation of the public key from a private key.
    PublicFromPrivate: None;
    /// NIST SP 800-108, counter mode.
    KbkdfCounter: Kdf;
    /// NIST SP 800-108, feedback mode.
    KbkdfFeedback: Kdf;
    /// NIST SP 800-108, double-pipeline mode.
    KbkdfDoublePipeline: Kdf;
    /// HKDF whose output becomes a key.
    HkdfDerive: Kdf;
    /// HKDF whose output becomes a data object.
    HkdfData: Kdf;
    /// Generation of a key for HKDF.
    HkdfKeyGen: Kdf;
    /// PBKDF2, which can create a secret key of any type.
    Pbkdf2: Kdf;
    /// Password-based generation of a key and, for ciphers, an initialization vector (PKCS #12).
    Pkcs12Pbe: Kdf;
    /// Derivation by appending another key to the base key.
    ConcatenateKey: Kdf;
    /// Derivation by appending data to the base key.
    ConcatenateData: Kdf;
    /// Derivation by appending the base key to data.
    ConcatenateToData: Kdf;
    /// Derivation by XORing the base key with data.
    XorData: Kdf;
    /// Derivation by extracting a range of bits from the base key.
    ExtractBits: Kdf;
    /// Derivation by encrypting data with the base key, in ECB or CBC mode.
    EncryptData: Kdf;
    /// Derivation by hashing the base key.
    HashDerive: Kdf;
    /// Derivation by applying SHAKE128 to the base key.
    Shake128Derive: Kdf;
    /// Derivation by applying SHAKE256 to the base key.
    Shake256Derive: Kdf;
    /// Generation of a premaster secret for an RSA key exchange.
    TlsPreMasterGen: Kdf;
    /// The SSL 3.0 master secret, from the premaster secret of an RSA key exchange.
    Ssl3Master: Kdf;
    /// The SSL 3.0 master secret, from the premaster secret of a Diffie-Hellman key exchange.
    Ssl3MasterDh: Kdf;
    /// The keys and initialization vectors of an SSL 3.0 connection.
    Ssl3KeyAndMac: Kdf;
    /// The MAC of SSL 3.0 records, truncated to a length that the caller chooses.
    Ssl3Mac: Kdf, MacUpToHash;
    /// The TLS 1.0 and 1.1 master secret, from the premaster secret of an RSA key exchange.
    TlsMaster: Kdf;
    /// The TLS 1.0 and 1.1 master secret, from the premaster secret of a Diffie-Hellman key exchange.
    TlsMasterDh: Kdf;
    /// The keys and initialization vectors of a TLS 1.0 or 1.1 connection.
    TlsKeyAndMac: Kdf;
    /// The PRF of TLS 1.0 and 1.1, whose output is returned to the caller.
    TlsPrf: Kdf;
    /// The TLS 1.2 master secret, from the premaster secret of an RSA key exchange.
    Tls12Master: Kdf;
    /// The TLS 1.2 master secret, from the premaster secret of a Diffie-Hellman key exchange.
    Tls12MasterDh: Kdf;
    /// The extended master secret (RFC 7627), from the premaster secret of an RSA key exchange.
    Tls12ExtendedMaster: Kdf;
    /// The extended master secret (RFC 7627), from the premaster secret of a Diffie-Hellman key exchange.
    Tls12ExtendedMasterDh: Kdf;
    /// The keys and initialization vectors of a TLS 1.2 connection.
    Tls12KeyAndMac: Kdf;
    /// The keys of a TLS 1.2 connection, without initialization vectors.
    Tls12KeySafe: Kdf;
    /// The verify data of a TLS `Finished` message.
    TlsMac: Kdf, TlsFinished;
    /// The TLS keying material exporter (RFC 5705).
    TlsKdf: Kdf;
    /// IKEv2's prf+.
    Ike2PrfPlus: Kdf;
    /// The PRF with which IKE derives SKEYID or SKEYSEED.
    IkePrf: Kdf;
    /// IKEv1's derivation of keys from SKEYID.
    Ike1Prf: Kdf;
    /// IKEv1's derivation of keys that are longer than the PRF's output.
    Ike1Extended: Kdf;
    /// A message digest.
    Digest: None;
}

impl Algorithm {
    /// Returns the length of the IV in bytes, for algorithms whose only parameter is an IV.
    pub const fn iv_len(self) -> Option<usize> {
        use Algorithm::*;
        match self {
            AesCbc | AesCbcPad | AesCts | AesXts | AesOfb | AesCfb1 | AesCfb8 | AesCfb64 | AesCfb128 => {
                Some(AES_BLOCK)
            }
            DesCbc | DesCbcPad | DesOfb64 | DesOfb8 | DesCfb64 | DesCfb8 => Some(DES_BLOCK),
            AesKw | AesKwPkcs7 => Some(SEMIBLOCK),
            // RFC 5649 uses the other half of the semiblock for the length of the data.
            AesKwp => Some(SEMIBLOCK / 2),
            _ => None,
        }
    }

    /// Returns whether the algorithm is a derivation that accepts a secret key of any type as its base key.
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
