//! The parameters of PKCS#11 mechanisms, after they have been parsed from their C structures.

use serde::{Deserialize, Serialize};

use super::{AgreementKdf, Hash, Hkdf, Ike, Kbkdf, PasswordBased, SignContext, Tls};
use crate::{Blob, Handle};

/// The parameters of a mechanism. The mechanism's [`Algorithm`](super::Algorithm) determines the variant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Params {
    /// No parameters.
    None,
    /// An initialization vector.
    ///
    /// CBC, CTS, OFB and CFB take one block. XTS also takes one block, which holds the data unit's number.
    /// AES-KW takes 8 bytes and AES-KWP takes 4, and both also accept [`Self::None`].
    Iv(Blob),
    /// `CK_MAC_GENERAL_PARAMS`: the length of the MAC in bytes.
    MacLen(u32),
    /// `CK_AES_CTR_PARAMS`.
    Ctr {
        /// The number of low bits of the block that form the counter, from 1 to 128.
        bits: u8,
        /// The first counter block.
        block: [u8; 16],
    },
    /// `CK_GCM_PARAMS`. GMAC uses these parameters too, without additional data.
    Gcm {
        /// The IV, of 1 to 1,024 bytes, or empty to let the node generate one. A generated IV has 12 bytes
        /// and is prepended to the ciphertext, from where decryption reads it.
        iv: Blob,
        /// Additional authenticated data.
        aad: Blob,
        /// The length of the tag in bits: a multiple of 8, from 8 to 128.
        tag_bits: u8,
    },
    /// `CK_CCM_PARAMS`.
    Ccm {
        /// The length of the data without the MAC, in bytes. Wrapping and unwrapping ignore it.
        data_len: u64,
        /// The nonce, of 7 to 13 bytes.
        nonce: Blob,
        /// Additional authenticated data.
        aad: Blob,
        /// The length of the MAC in bytes: an even number from 4 to 16.
        mac_len: u8,
    },
    /// `CK_CHACHA20_PARAMS`.
    ChaCha20 {
        /// The initial value of the block counter.
        counter: u64,
        /// The nonce: 12 bytes with a 32-bit counter, or 8 or 24 bytes with a 64-bit counter.
        nonce: Blob,
    },
    /// `CK_SALSA20_CHACHA20_POLY1305_PARAMS`.
    ChaCha20Poly1305 {
        /// The nonce, of 12 or 24 bytes.
        nonce: Blob,
        /// Additional authenticated data.
        aad: Blob,
    },
    /// `CK_RSA_PKCS_PSS_PARAMS`.
    Pss {
        /// The hash that is applied to the message.
        hash: Hash,
        /// The hash of the mask generation function MGF1.
        mgf: Hash,
        /// The length of the salt in bytes.
        salt: u32,
    },
    /// `CK_RSA_PKCS_OAEP_PARAMS`.
    Oaep {
        /// The hash that is applied to the label.
        hash: Hash,
        /// The hash of the mask generation function MGF1.
        mgf: Hash,
        /// The OAEP label, which may be empty.
        label: Blob,
    },
    /// `CK_RSA_AES_KEY_WRAP_PARAMS`.
    RsaAesWrap {
        /// The length of the temporary AES key in bytes: 16, 24 or 32.
        key_len: u8,
        /// The hash that OAEP applies to the label.
        hash: Hash,
        /// The hash of OAEP's mask generation function MGF1.
        mgf: Hash,
        /// The OAEP label, which may be empty.
        label: Blob,
    },
    /// `CK_ECDH_AES_KEY_WRAP_PARAMS`.
    EcdhAesWrap {
        /// The length of the temporary AES key in bytes: 16, 24 or 32.
        key_len: u8,
        /// The KDF that is applied to the shared secret, or `None` for `CKD_NULL`.
        kdf: Option<AgreementKdf>,
        /// Shared data for the KDF.
        shared: Blob,
    },
    /// `CK_EDDSA_PARAMS`. Without parameters EdDSA is pure, with no context.
    Eddsa {
        /// Whether the message is hashed first (Ed25519ph, Ed448ph).
        prehash: bool,
        /// The context string, of up to 255 bytes.
        context: Blob,
    },
    /// `CK_ECDH1_DERIVE_PARAMS`.
    Ecdh {
        /// The KDF that is applied to the shared secret, or `None` for `CKD_NULL`.
        kdf: Option<AgreementKdf>,
        /// Shared data for the KDF.
        shared: Blob,
        /// The peer's public point. It's an uncompressed or compressed SEC 1 point, either raw or in a DER
        /// OCTET STRING. Montgomery curves use the encoding of RFC 7748.
        public: Blob,
    },
    /// The data that a derivation concatenates or XORs with the base key, or encrypts with it
    /// (`CK_KEY_DERIVATION_STRING_DATA`). For Diffie-Hellman, this is the peer's public value.
    Data(Blob),
    /// The data that a derivation encrypts in CBC mode (`CK_AES_CBC_ENCRYPT_DATA_PARAMS`).
    IvAndData {
        /// The initialization vector, one block long.
        iv: Blob,
        /// The data to encrypt, in whole blocks.
        data: Blob,
    },
    /// `CK_EXTRACT_PARAMS`: the position of the first bit to extract, counted from the most significant bit
    /// of the first byte.
    Position(u64),
    /// The key that a derivation concatenates with the base key.
    Key(Handle),
    /// The parameters of a NIST SP 800-108 derivation.
    Kbkdf(Kbkdf),
    /// `CK_HKDF_PARAMS`.
    Hkdf(Hkdf),
    /// A password, a salt and a number of iterations.
    PasswordBased(PasswordBased),
    /// `CK_X9_42_DH1_DERIVE_PARAMS`.
    X942 {
        /// The KDF that is applied to the shared secret, or `None` for `CKD_NULL`.
        kdf: Option<AgreementKdf>,
        /// The `OtherInfo` input of the KDF.
        shared: Blob,
        /// The peer's public value.
        public: Blob,
    },
    /// The parameters of a TLS or SSL 3.0 mechanism.
    Tls(Tls),
    /// The parameters of an IKE mechanism.
    Ike(Ike),
    /// The context string and hedging of an ML-DSA or SLH-DSA signature (`CK_SIGN_ADDITIONAL_CONTEXT`).
    Context(SignContext),
    /// `CK_DSA_PARAMETER_GEN_PARAM`.
    ParameterSeed {
        /// The hash with which the domain parameters are generated from the seed.
        hash: Hash,
        /// The length of the seed in bytes.
        len: u8,
    },
}
