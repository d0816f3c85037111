//! Object classes, key types, and the properties of keys that clients cache.

use serde::{Deserialize, Serialize};

use crate::{AttributeType, Handle, Hash, ck};

/// The class of an object (`CK_OBJECT_CLASS`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ObjectClass {
    /// `CKO_DATA`.
    Data,
    /// `CKO_CERTIFICATE`.
    Certificate,
    /// `CKO_PUBLIC_KEY`.
    PublicKey,
    /// `CKO_PRIVATE_KEY`.
    PrivateKey,
    /// `CKO_SECRET_KEY`.
    SecretKey,
    /// `CKO_DOMAIN_PARAMETERS`.
    DomainParameters,
    /// `CKO_TRUST`.
    Trust,
    /// `CKO_HW_FEATURE`, which is [built in](Self::is_built_in).
    HwFeature,
    /// `CKO_MECHANISM`, which is built in.
    Mechanism,
    /// `CKO_PROFILE`, which is built in.
    Profile,
    /// `CKO_VALIDATION`, which is built in.
    Validation,
}

impl ObjectClass {
    /// All classes.
    pub const ALL: [Self; 11] = [
        Self::Data,
        Self::Certificate,
        Self::PublicKey,
        Self::PrivateKey,
        Self::SecretKey,
        Self::DomainParameters,
        Self::Trust,
        Self::HwFeature,
        Self::Mechanism,
        Self::Profile,
        Self::Validation,
    ];

    /// Converts a `CKO_*` constant. Returns `None` for unknown classes.
    pub const fn from_ck(class: u64) -> Option<Self> {
        match class {
            ck::CKO_DATA => Some(Self::Data),
            ck::CKO_CERTIFICATE => Some(Self::Certificate),
            ck::CKO_PUBLIC_KEY => Some(Self::PublicKey),
            ck::CKO_PRIVATE_KEY => Some(Self::PrivateKey),
            ck::CKO_SECRET_KEY => Some(Self::SecretKey),
            ck::CKO_DOMAIN_PARAMETERS => Some(Self::DomainParameters),
            ck::CKO_TRUST => Some(Self::Trust),
            ck::CKO_HW_FEATURE => Some(Self::HwFeature),
            ck::CKO_MECHANISM => Some(Self::Mechanism),
            ck::CKO_PROFILE => Some(Self::Profile),
            ck::CKO_VALIDATION => Some(Self::Validation),
            _ => None,
        }
    }

    /// Returns the class as `CKO_*`.
    pub const fn to_ck(self) -> u64 {
        match self {
            Self::Data => ck::CKO_DATA,
            Self::Certificate => ck::CKO_CERTIFICATE,
            Self::PublicKey => ck::CKO_PUBLIC_KEY,
            Self::PrivateKey => ck::CKO_PRIVATE_KEY,
            Self::SecretKey => ck::CKO_SECRET_KEY,
            Self::DomainParameters => ck::CKO_DOMAIN_PARAMETERS,
            Self::Trust => ck::CKO_TRUST,
            Self::HwFeature => ck::CKO_HW_FEATURE,
            Self::Mechanism => ck::CKO_MECHANISM,
            Self::Profile => ck::CKO_PROFILE,
            Self::Validation => ck::CKO_VALIDATION,
        }
    }

    /// Returns whether such objects are built into the token, so that users can't create them.
    pub const fn is_built_in(self) -> bool {
        matches!(self, Self::HwFeature | Self::Mechanism | Self::Profile | Self::Validation)
    }

    /// Returns whether objects of this class are keys.
    pub const fn is_key(self) -> bool {
        matches!(self, Self::PublicKey | Self::PrivateKey | Self::SecretKey)
    }
}

/// The type of a key (`CK_KEY_TYPE`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum KeyType {
    /// `CKK_RSA`.
    Rsa,
    /// `CKK_EC`.
    Ec,
    /// `CKK_GENERIC_SECRET`.
    GenericSecret,
    /// `CKK_AES`.
    Aes,
    /// `CKK_EC_EDWARDS`.
    EcEdwards,
    /// `CKK_EC_MONTGOMERY`.
    EcMontgomery,
    /// `CKK_ML_KEM`.
    MlKem,
    /// `CKK_ML_DSA`.
    MlDsa,
    /// `CKK_SLH_DSA`.
    SlhDsa,
    /// `CKK_HSS`.
    Hss,
    /// `CKK_XMSS`.
    Xmss,
    /// `CKK_XMSSMT`.
    XmssMt,
    /// `CKK_DSA`.
    Dsa,
    /// `CKK_DH`.
    Dh,
    /// `CKK_X9_42_DH`.
    X942Dh,
    /// `CKK_AES_XTS`.
    AesXts,
    /// `CKK_DES`.
    Des,
    /// `CKK_DES2`.
    Des2,
    /// `CKK_DES3`.
    Des3,
    /// `CKK_CHACHA20`.
    ChaCha20,
    /// `CKK_POLY1305`.
    Poly1305,
    /// `CKK_HKDF`.
    Hkdf,
    /// `CKK_SHA_1_HMAC` and the like: a generic secret that works only for HMAC with this hash.
    Hmac(Hash),
}

impl KeyType {
    /// Converts a `CKK_*` constant. Returns `None` for unknown types.
    pub const fn from_ck(key_type: u64) -> Option<Self> {
        match key_type {
            ck::CKK_RSA => Some(Self::Rsa),
            ck::CKK_EC => Some(Self::Ec),
            ck::CKK_GENERIC_SECRET => Some(Self::GenericSecret),
            ck::CKK_AES => Some(Self::Aes),
            ck::CKK_EC_EDWARDS => Some(Self::EcEdwards),
            ck::CKK_EC_MONTGOMERY => Some(Self::EcMontgomery),
            ck::CKK_ML_KEM => Some(Self::MlKem),
            ck::CKK_ML_DSA => Some(Self::MlDsa),
            ck::CKK_SLH_DSA => Some(Self::SlhDsa),
            ck::CKK_HSS => Some(Self::Hss),
            ck::CKK_XMSS => Some(Self::Xmss),
            ck::CKK_XMSSMT => Some(Self::XmssMt),
            ck::CKK_DSA => Some(Self::Dsa),
            ck::CKK_DH => Some(Self::Dh),
            ck::CKK_X9_42_DH => Some(Self::X942Dh),
            ck::CKK_AES_XTS => Some(Self::AesXts),
            ck::CKK_DES => Some(Self::Des),
            ck::CKK_DES2 => Some(Self::Des2),
            ck::CKK_DES3 => Some(Self::Des3),
            ck::CKK_CHACHA20 => Some(Self::ChaCha20),
            ck::CKK_POLY1305 => Some(Self::Poly1305),
            ck::CKK_HKDF => Some(Self::Hkdf),
            _ => match Hash::from_hmac_key_type(key_type) {
                Some(hash) => Some(Self::Hmac(hash)),
                None => None,
            },
        }
    }

    /// Returns the type as `CKK_*`.
    pub const fn to_ck(self) -> u64 {
        match self {
            Self::Rsa => ck::CKK_RSA,
            Self::Ec => ck::CKK_EC,
            Self::GenericSecret => ck::CKK_GENERIC_SECRET,
            Self::Aes => ck::CKK_AES,
            Self::EcEdwards => ck::CKK_EC_EDWARDS,
            Self::EcMontgomery => ck::CKK_EC_MONTGOMERY,
            Self::MlKem => ck::CKK_ML_KEM,
            Self::MlDsa => ck::CKK_ML_DSA,
            Self::SlhDsa => ck::CKK_SLH_DSA,
            Self::Hss => ck::CKK_HSS,
            Self::Xmss => ck::CKK_XMSS,
            Self::XmssMt => ck::CKK_XMSSMT,
            Self::Dsa => ck::CKK_DSA,
            Self::Dh => ck::CKK_DH,
            Self::X942Dh => ck::CKK_X9_42_DH,
            Self::AesXts => ck::CKK_AES_XTS,
            Self::Des => ck::CKK_DES,
            Self::Des2 => ck::CKK_DES2,
            Self::Des3 => ck::CKK_DES3,
            Self::ChaCha20 => ck::CKK_CHACHA20,
            Self::Poly1305 => ck::CKK_POLY1305,
            Self::Hkdf => ck::CKK_HKDF,
            Self::Hmac(hash) => hash.hmac_key_type(),
        }
    }

    /// Returns whether keys of this type are secret (symmetric) keys.
    pub const fn is_secret(self) -> bool {
        matches!(
            self,
            Self::GenericSecret
                | Self::Aes
                | Self::AesXts
                | Self::Des
                | Self::Des2
                | Self::Des3
                | Self::ChaCha20
                | Self::Poly1305
                | Self::Hkdf
                | Self::Hmac(_)
        )
    }

    /// Returns the key length in bytes if the type has a fixed length.
    pub const fn only_len(self) -> Option<usize> {
        match self {
            Self::Des => Some(8),
            Self::Des2 => Some(16),
            Self::Des3 => Some(24),
            Self::ChaCha20 | Self::Poly1305 => Some(32),
            _ => None,
        }
    }

    /// Returns whether a key of this type can be used with a mechanism that requires the type `required`.
    ///
    /// An HMAC key is also a generic secret, and a double-length DES key can serve as a triple-length key.
    pub fn serves(self, required: Self) -> bool {
        self == required
            || matches!((self, required), (Self::Hmac(_), Self::GenericSecret) | (Self::Des2, Self::Des3))
    }
}

/// The operations that a key permits, as a bit set of its usage attributes, such as `CKA_SIGN`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage(u16);

impl Usage {
    /// The usage attributes, in the order of their bits.
    pub const ATTRIBUTES: [AttributeType; 11] = [
        AttributeType::ENCRYPT,
        AttributeType::DECRYPT,
        AttributeType::SIGN,
        AttributeType::VERIFY,
        AttributeType::WRAP,
        AttributeType::UNWRAP,
        AttributeType::DERIVE,
        AttributeType::SIGN_RECOVER,
        AttributeType::VERIFY_RECOVER,
        AttributeType::ENCAPSULATE,
        AttributeType::DECAPSULATE,
    ];

    /// Returns whether a usage attribute such as `CKA_SIGN` is true.
    pub fn allows(self, attribute: AttributeType) -> bool {
        Self::bit(attribute).is_some_and(|bit| self.0 & bit != 0)
    }

    /// Sets a usage attribute to true.
    ///
    /// # Panics
    ///
    /// If the attribute isn't one of [`Self::ATTRIBUTES`].
    pub fn allow(&mut self, attribute: AttributeType) {
        self.0 |= Self::bit(attribute).expect("the attribute is a usage");
    }

    fn bit(attribute: AttributeType) -> Option<u16> {
        let index = Self::ATTRIBUTES.iter().position(|usage| *usage == attribute)?;
        Some(1 << index)
    }
}

/// The properties of an object that clients cache, so that `C_SignInit` and length queries don't have to
/// contact a node.
///
/// A node doesn't trust the checks that a client makes with these properties, and repeats all of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectInfo {
    /// The object's handle.
    pub handle: Handle,
    /// `CKA_CLASS`.
    pub class: ObjectClass,
    /// `CKA_KEY_TYPE`, or `None` for an object that has none.
    pub key_type: Option<KeyType>,
    /// The size of the key, in a unit that depends on its type:
    ///
    /// - RSA: the bits of the modulus.
    /// - DSA and Diffie-Hellman: the bits of the prime.
    /// - Elliptic curves: the bits of the field's order.
    /// - Secret keys: the length in bytes.
    /// - Keys with a `CKA_PARAMETER_SET`: the number of the set.
    /// - Other objects: 0.
    pub size: u32,
    /// The operations that the key permits.
    pub usage: Usage,
    /// `CKA_TOKEN`.
    pub token: bool,
    /// `CKA_PRIVATE`.
    pub private: bool,
    /// `CKA_ALWAYS_AUTHENTICATE`.
    pub always_authenticate: bool,
    /// `CKA_ALLOWED_MECHANISMS`; empty if all are allowed.
    pub allowed_mechanisms: Vec<u64>,
    /// The size of a DSA key's subprime in bits, or 0 for other objects.
    pub subprime_bits: u16,
}
