//! The parameters of mechanisms that derive keys.

use serde::{Deserialize, Serialize};

use super::algorithm_sizes::AES_BLOCK;
use super::{Hash, Params};
use crate::{Attributes, Blob, Handle, at_most, ck, limits};

/// The pseudorandom function (PRF) of a key derivation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Prf {
    /// HMAC with this hash.
    Hmac(Hash),
    /// AES-CMAC. The key must have a valid AES key length.
    Cmac,
}

impl Prf {
    /// Returns the length of the PRF's output in bytes.
    #[expect(clippy::len_without_is_empty, reason = "its output is never empty")]
    pub const fn len(self) -> usize {
        match self {
            Self::Hmac(hash) => hash.len(),
            Self::Cmac => AES_BLOCK,
        }
    }
}

/// The encoding of a counter or a length in the input of a PRF.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NumberFormat {
    /// Whether the least significant byte comes first.
    pub little_endian: bool,
    /// The width in bits: a multiple of 8, up to 32 for a counter and up to 64 for a length.
    pub bits: u8,
}

/// One field of the PRF's input in a NIST SP 800-108 derivation (`CK_PRF_DATA_PARAM`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KbkdfField {
    /// The iteration variable of the feedback and double-pipeline modes: K(i-1) or A(i).
    Iteration,
    /// The counter. It's the iteration variable of the counter mode, and optional in the other modes.
    Counter(NumberFormat),
    /// The length of the derived keys in bits.
    Length {
        /// Whether the length counts all blocks that the PRF outputs, instead of only the derived keys.
        of_segments: bool,
        /// How the length is encoded.
        format: NumberFormat,
    },
    /// Fixed bytes, such as a label or a context.
    Bytes(Blob),
    /// The value of another key.
    Key(Handle),
}

/// Parameters of the key-based KDFs (KBKDF) of NIST SP 800-108 (`CK_SP800_108_KDF_PARAMS`,
/// `CK_SP800_108_FEEDBACK_KDF_PARAMS`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kbkdf {
    /// The function that computes each block of output.
    pub prf: Prf,
    /// The fields that are concatenated to form the PRF's input.
    #[serde(deserialize_with = "at_most::<{ limits::MAX_PRF_FIELDS }, _, _>")]
    pub fields: Vec<KbkdfField>,
    /// The initial value K(0) of the feedback mode.
    pub iv: Blob,
    /// The templates of the additional keys to derive.
    #[serde(deserialize_with = "at_most::<{ limits::MAX_FURTHER_KEYS }, _, _>")]
    pub further: Vec<Attributes>,
}

/// Parameters of HKDF (`CK_HKDF_PARAMS`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hkdf {
    /// Whether to perform the HKDF-Extract step.
    pub extract: bool,
    /// Whether to perform the HKDF-Expand step.
    pub expand: bool,
    /// The hash for HMAC in both steps.
    pub hash: Hash,
    /// The salt for HKDF-Extract.
    pub salt: Salt,
    /// The context information for HKDF-Expand.
    pub info: Blob,
}

/// The source of HKDF's salt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Salt {
    /// No salt, which HKDF treats as a string of zeros.
    None,
    /// Bytes that the caller supplies.
    Data(Blob),
    /// The value of another key.
    Key(Handle),
}

/// Parameters of password-based key generation (`CK_PKCS5_PBKD2_PARAMS2`, `CK_PBE_PARAMS`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PasswordBased {
    /// The hash for PBKDF2's HMAC, or for the derivation function of PKCS #12.
    pub hash: Hash,
    /// The password from which the key is derived.
    pub password: Blob,
    /// The salt that is mixed with the password.
    pub salt: Blob,
    /// The iteration count. The sum over all blocks of the key can't exceed [`limits::MAX_PBE_ITERATIONS`].
    pub iterations: u32,
}

/// The random data of a TLS handshake (`CK_SSL3_RANDOM_DATA`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Randoms {
    /// The random value in the `ClientHello`.
    pub client: Blob,
    /// The random value in the `ServerHello`.
    pub server: Blob,
}

/// The sizes of a TLS connection's keys and initialization vectors, in bytes (`CK_SSL3_KEY_MAT_PARAMS`,
/// `CK_TLS12_KEY_MAT_PARAMS`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectionSizes {
    /// The size of each MAC key, or 0 if the connection needs none.
    pub mac: u32,
    /// The size of each encryption key.
    pub key: u32,
    /// The size of each initialization vector, or 0 if the connection needs none.
    pub iv: u32,
}

/// Parameters of the TLS and SSL 3.0 mechanisms.
///
/// A `hash` of `None` selects the PRF of TLS 1.0 and 1.1, or its equivalent in SSL 3.0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Tls {
    /// `CK_VERSION`: the major and minor protocol version with which a premaster secret starts.
    Version([u8; 2]),
    /// `CK_SSL3_MASTER_KEY_DERIVE_PARAMS`, `CK_TLS12_MASTER_KEY_DERIVE_PARAMS`.
    Master {
        /// The hash of the TLS 1.2 PRF, or `None` for earlier versions.
        hash: Option<Hash>,
        /// The random values of the handshake.
        randoms: Randoms,
    },
    /// `CK_TLS12_EXTENDED_MASTER_KEY_DERIVE_PARAMS` (RFC 7627).
    ExtendedMaster {
        /// The hash of the TLS 1.2 PRF, or `None` for earlier versions.
        hash: Option<Hash>,
        /// The digest of the handshake messages.
        session_hash: Blob,
    },
    /// `CK_SSL3_KEY_MAT_PARAMS`, `CK_TLS12_KEY_MAT_PARAMS`.
    Connection {
        /// The hash of the TLS 1.2 PRF, or `None` for earlier versions.
        hash: Option<Hash>,
        /// The random values of the handshake.
        randoms: Randoms,
        /// The sizes of the keys and initialization vectors to derive.
        sizes: ConnectionSizes,
    },
    /// `CK_TLS_PRF_PARAMS`. The PRF's output is returned to the caller.
    Prf {
        /// The `label` argument of the PRF.
        label: Blob,
        /// The `seed` argument of the PRF.
        seed: Blob,
        /// The length of the output in bytes.
        len: u32,
    },
    /// `CK_TLS_KDF_PARAMS` (RFC 5705).
    Exporter {
        /// The hash of the TLS 1.2 PRF, or `None` for earlier versions.
        hash: Option<Hash>,
        /// The label that identifies the purpose of the exported key.
        label: Blob,
        /// The random values of the handshake.
        randoms: Randoms,
        /// The application's optional context value.
        context: Option<Blob>,
    },
    /// `CK_TLS_MAC_PARAMS`: the verify data of a `Finished` message.
    Finished {
        /// The hash of the TLS 1.2 PRF, or `None` for earlier versions.
        hash: Option<Hash>,
        /// The length of the verify data in bytes, at least 12.
        len: u32,
        /// True for the server's `Finished` message, and false for the client's.
        server: bool,
    },
}

/// Parameters of the IKE mechanisms.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ike {
    /// `CK_IKE2_PRF_PLUS_DERIVE_PARAMS`.
    PrfPlus {
        /// The function that prf+ iterates.
        prf: Prf,
        /// An optional key whose value is prepended to the seed.
        seed_key: Option<Handle>,
        /// The seed data of prf+.
        seed: Blob,
    },
    /// `CK_IKE_PRF_DERIVE_PARAMS`.
    Prf {
        /// The PRF that the peers have negotiated.
        prf: Prf,
        /// Whether the nonces serve as the PRF's key, and the base key as its data.
        data_as_key: bool,
        /// The new shared secret, if the derivation is for rekeying.
        new_key: Option<Handle>,
        /// The concatenated nonces of the initiator and the responder.
        nonces: Blob,
    },
    /// `CK_IKE1_PRF_DERIVE_PARAMS`.
    Ike1Prf {
        /// The PRF that the peers have negotiated.
        prf: Prf,
        /// The Diffie-Hellman shared secret g^xy.
        gxy: Handle,
        /// The key from the previous step of the derivation, if any.
        previous: Option<Handle>,
        /// The concatenated cookies of the initiator and the responder.
        cookies: Blob,
        /// The byte that ends the PRF's input, and selects which key is derived.
        number: u8,
    },
    /// `CK_IKE1_EXTENDED_DERIVE_PARAMS`.
    Ike1Extended {
        /// The PRF that the peers have negotiated.
        prf: Prf,
        /// The Diffie-Hellman shared secret g^xy, if the derivation uses it.
        gxy: Option<Handle>,
        /// Additional input for the PRF.
        extra: Blob,
    },
}

/// The key derivation functions that agreement mechanisms apply to the shared secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AgreementKdf {
    /// ANSI X9.63, or the concatenation form of X9.42 (`CKD_*_KDF`). It hashes the secret, a counter and the
    /// shared data, in that order.
    X963(Hash),
    /// NIST SP 800-56A section 5.8.2.1 (`CKD_*_KDF_SP800`). It hashes a counter, the secret and the shared
    /// data, in that order.
    Sp800(Hash),
    /// ANSI X9.42 with DER-encoded shared data, which holds the counter (RFC 2631; `CKD_SHA1_KDF_ASN1`).
    X942Asn1,
}

impl AgreementKdf {
    /// Converts a `CKD_*` constant for ECDH. Returns `None` for `CKD_NULL` and for unsupported functions.
    pub fn from_ck(kdf: u64) -> Option<Self> {
        let sp800_hash = match kdf {
            ck::CKD_SHA1_KDF_SP800 => Hash::Sha1,
            ck::CKD_SHA224_KDF_SP800 => Hash::Sha224,
            ck::CKD_SHA256_KDF_SP800 => Hash::Sha256,
            ck::CKD_SHA384_KDF_SP800 => Hash::Sha384,
            ck::CKD_SHA512_KDF_SP800 => Hash::Sha512,
            ck::CKD_SHA3_224_KDF_SP800 => Hash::Sha3_224,
            ck::CKD_SHA3_256_KDF_SP800 => Hash::Sha3_256,
            ck::CKD_SHA3_384_KDF_SP800 => Hash::Sha3_384,
            ck::CKD_SHA3_512_KDF_SP800 => Hash::Sha3_512,
            _ => return Hash::from_kdf(kdf).map(Self::X963),
        };
        Some(Self::Sp800(sp800_hash))
    }
}

impl From<Hash> for AgreementKdf {
    /// Returns the default function, ANSI X9.63, with this hash.
    fn from(hash: Hash) -> Self {
        Self::X963(hash)
    }
}

impl Params {
    /// Returns the handles of the keys that the parameters refer to, in the order of their use.
    pub fn keys(&self) -> Vec<Handle> {
        match self {
            Self::Key(handle) => vec![*handle],
            Self::Kbkdf(params) => params
                .fields
                .iter()
                .filter_map(|field| match field {
                    KbkdfField::Key(handle) => Some(*handle),
                    _ => None,
                })
                .collect(),
            Self::Hkdf(Hkdf { salt: Salt::Key(handle), .. }) => vec![*handle],
            Self::Ike(Ike::PrfPlus { seed_key: handle, .. } | Ike::Prf { new_key: handle, .. }) => {
                handle.iter().copied().collect()
            }
            Self::Ike(Ike::Ike1Prf { gxy, previous, .. }) => previous.iter().chain([gxy]).copied().collect(),
            Self::Ike(Ike::Ike1Extended { gxy, .. }) => gxy.iter().copied().collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the handles of [`Self::keys`] as mutable references, so that the caller can replace them.
    pub fn keys_mut(&mut self) -> Vec<&mut Handle> {
        match self {
            Self::Key(handle) | Self::Hkdf(Hkdf { salt: Salt::Key(handle), .. }) => vec![handle],
            Self::Kbkdf(params) => params
                .fields
                .iter_mut()
                .filter_map(|field| match field {
                    KbkdfField::Key(handle) => Some(handle),
                    _ => None,
                })
                .collect(),
            Self::Ike(Ike::PrfPlus { seed_key: handle, .. } | Ike::Prf { new_key: handle, .. }) => {
                handle.iter_mut().collect()
            }
            Self::Ike(Ike::Ike1Prf { gxy, previous, .. }) => previous.iter_mut().chain([gxy]).collect(),
            Self::Ike(Ike::Ike1Extended { gxy, .. }) => gxy.iter_mut().collect(),
            _ => Vec::new(),
        }
    }
}
