//! Key specs, key usages and origins, and their translation to the algorithms of the API and to PKCS#11.

use strongroom_aws::choices;
use strongroom_aws::key_generation::{P256, P384, P521, ec, ml_dsa, ml_kem, rsa};
use strongroom_model::{AttributeType as A, Attributes, Hash, KeyType, Mechanism, MechanismType, Params};

/// The name of both the key spec and the encryption algorithm of symmetric encryption keys.
pub(crate) const SYMMETRIC: &str = "SYMMETRIC_DEFAULT";

// The object identifiers of secp256k1 (1.3.132.0.10) and Ed25519 (1.3.101.112), in DER.
const SECP256K1: &[u8] = &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x0a];
const ED25519: &[u8] = &[0x06, 0x03, 0x2b, 0x65, 0x70];

const RSA_SIGNING_ALGORITHMS: &[&str] = &[
    "RSASSA_PKCS1_V1_5_SHA_256",
    "RSASSA_PKCS1_V1_5_SHA_384",
    "RSASSA_PKCS1_V1_5_SHA_512",
    "RSASSA_PSS_SHA_256",
    "RSASSA_PSS_SHA_384",
    "RSASSA_PSS_SHA_512",
];

choices! {
    /// The algorithm and size of a key. SM2, which AWS offers only in its China regions, isn't supported.
    KeySpec {
        /// A 256-bit AES key, used with GCM.
        SymmetricDefault = "SYMMETRIC_DEFAULT",
        /// RSA with 2,048 bits.
        Rsa2048 = "RSA_2048",
        /// RSA with 3,072 bits.
        Rsa3072 = "RSA_3072",
        /// RSA with 4,096 bits.
        Rsa4096 = "RSA_4096",
        /// An elliptic curve key on NIST P-256.
        P256 = "ECC_NIST_P256",
        /// An elliptic curve key on NIST P-384.
        P384 = "ECC_NIST_P384",
        /// An elliptic curve key on NIST P-521.
        P521 = "ECC_NIST_P521",
        /// An elliptic curve key on secp256k1.
        Secp256k1 = "ECC_SECG_P256K1",
        /// An Ed25519 signing key.
        Ed25519 = "ECC_NIST_EDWARDS25519",
        /// A secret for HMAC with SHA-224.
        Hmac224 = "HMAC_224",
        /// A secret for HMAC with SHA-256.
        Hmac256 = "HMAC_256",
        /// A secret for HMAC with SHA-384.
        Hmac384 = "HMAC_384",
        /// A secret for HMAC with SHA-512.
        Hmac512 = "HMAC_512",
        /// A post-quantum signing key with the parameter set ML-DSA-44.
        MlDsa44 = "ML_DSA_44",
        /// A post-quantum signing key with the parameter set ML-DSA-65.
        MlDsa65 = "ML_DSA_65",
        /// A post-quantum signing key with the parameter set ML-DSA-87.
        MlDsa87 = "ML_DSA_87",
        /// A post-quantum encapsulation key with the parameter set ML-KEM-512.
        MlKem512 = "ML_KEM_512",
        /// A post-quantum encapsulation key with the parameter set ML-KEM-768.
        MlKem768 = "ML_KEM_768",
        /// A post-quantum encapsulation key with the parameter set ML-KEM-1024.
        MlKem1024 = "ML_KEM_1024",
    }
    /// The group of cryptographic operations that a key can perform.
    KeyUsage {
        /// `Encrypt`, `Decrypt`, and data keys.
        EncryptDecrypt = "ENCRYPT_DECRYPT",
        /// `Sign` and `Verify`.
        SignVerify = "SIGN_VERIFY",
        /// `GenerateMac` and `VerifyMac`.
        GenerateVerifyMac = "GENERATE_VERIFY_MAC",
        /// `DeriveSharedSecret`.
        KeyAgreement = "KEY_AGREEMENT",
        /// `Encapsulate` and `Decapsulate`.
        EncapsulateDecapsulate = "ENCAPSULATE_DECAPSULATE",
    }
    /// The source of a key's material.
    KeyOrigin {
        /// KMS generates the material in its own cluster.
        AwsKms = "AWS_KMS",
        /// The customer imports the material.
        External = "EXTERNAL",
        /// KMS generates the material in the customer's CloudHSM cluster.
        AwsCloudHsm = "AWS_CLOUDHSM",
        /// The material is in the customer's external key manager, behind an XKS proxy.
        ExternalKeyStore = "EXTERNAL_KEY_STORE",
    }
}

/// The algorithm of a key spec, without its size or curve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Family {
    Aes,
    Rsa,
    Ec,
    Edwards,
    Hmac,
    MlDsa,
    MlKem,
}

/// The PKCS#11 attributes that must be true in a key's objects to allow its usage.
pub(crate) struct UsageAttributes {
    /// The attributes of the public key. The list is empty for a symmetric key.
    pub(crate) public: &'static [A],
    /// The attributes of the private key or the secret key.
    pub(crate) secret: &'static [A],
}

impl KeyUsage {
    /// Returns the name of the response member that lists the algorithms of a key with this usage.
    pub(crate) fn algorithms_member(self) -> &'static str {
        match self {
            Self::EncryptDecrypt => "EncryptionAlgorithms",
            Self::SignVerify => "SigningAlgorithms",
            Self::GenerateVerifyMac => "MacAlgorithms",
            Self::KeyAgreement => "KeyAgreementAlgorithms",
            Self::EncapsulateDecapsulate => "EncapsulationAlgorithms",
        }
    }
}

impl KeySpec {
    pub(crate) fn family(self) -> Family {
        match self {
            Self::SymmetricDefault => Family::Aes,
            Self::Rsa2048 | Self::Rsa3072 | Self::Rsa4096 => Family::Rsa,
            Self::P256 | Self::P384 | Self::P521 | Self::Secp256k1 => Family::Ec,
            Self::Ed25519 => Family::Edwards,
            Self::Hmac224 | Self::Hmac256 | Self::Hmac384 | Self::Hmac512 => Family::Hmac,
            Self::MlDsa44 | Self::MlDsa65 | Self::MlDsa87 => Family::MlDsa,
            Self::MlKem512 | Self::MlKem768 | Self::MlKem1024 => Family::MlKem,
        }
    }

    pub(crate) fn is_asymmetric(self) -> bool {
        !matches!(self.family(), Family::Aes | Family::Hmac)
    }

    /// Returns the usages from which the creator of a key must choose one.
    pub(crate) fn usages(self) -> &'static [KeyUsage] {
        match self {
            Self::SymmetricDefault => &[KeyUsage::EncryptDecrypt],
            Self::Rsa2048 | Self::Rsa3072 | Self::Rsa4096 => {
                &[KeyUsage::EncryptDecrypt, KeyUsage::SignVerify]
            }
            Self::P256 | Self::P384 | Self::P521 => &[KeyUsage::SignVerify, KeyUsage::KeyAgreement],
            Self::Secp256k1 | Self::Ed25519 | Self::MlDsa44 | Self::MlDsa65 | Self::MlDsa87 => {
                &[KeyUsage::SignVerify]
            }
            Self::Hmac224 | Self::Hmac256 | Self::Hmac384 | Self::Hmac512 => &[KeyUsage::GenerateVerifyMac],
            Self::MlKem512 | Self::MlKem768 | Self::MlKem1024 => &[KeyUsage::EncapsulateDecapsulate],
        }
    }

    /// Returns the algorithms that a key supports, in the order in which AWS lists them. `usage` must be one
    /// of [`Self::usages`].
    pub(crate) fn algorithms(self, usage: KeyUsage) -> &'static [&'static str] {
        match usage {
            KeyUsage::EncryptDecrypt => match self {
                Self::SymmetricDefault => &[SYMMETRIC],
                _ => &["RSAES_OAEP_SHA_1", "RSAES_OAEP_SHA_256"],
            },
            KeyUsage::SignVerify => match self {
                Self::P256 | Self::Secp256k1 => &["ECDSA_SHA_256"],
                Self::P384 => &["ECDSA_SHA_384"],
                Self::P521 => &["ECDSA_SHA_512"],
                Self::Ed25519 => &["ED25519_SHA_512", "ED25519_PH_SHA_512"],
                Self::MlDsa44 | Self::MlDsa65 | Self::MlDsa87 => &["ML_DSA_SHAKE_256"],
                _ => RSA_SIGNING_ALGORITHMS,
            },
            KeyUsage::GenerateVerifyMac => match self {
                Self::Hmac224 => &["HMAC_SHA_224"],
                Self::Hmac256 => &["HMAC_SHA_256"],
                Self::Hmac384 => &["HMAC_SHA_384"],
                _ => &["HMAC_SHA_512"],
            },
            KeyUsage::KeyAgreement => &["ECDH"],
            KeyUsage::EncapsulateDecapsulate => &["ML_KEM"],
        }
    }

    pub(crate) fn key_type(self) -> KeyType {
        match self.family() {
            Family::Aes => KeyType::Aes,
            Family::Rsa => KeyType::Rsa,
            Family::Ec => KeyType::Ec,
            Family::Edwards => KeyType::EcEdwards,
            Family::Hmac => KeyType::GenericSecret,
            Family::MlDsa => KeyType::MlDsa,
            Family::MlKem => KeyType::MlKem,
        }
    }

    /// Returns the length of an AES key or an HMAC key, in bytes. Meaningful only for those specs.
    pub(crate) fn secret_len(self) -> u64 {
        match self {
            Self::Hmac224 => 28,
            Self::Hmac384 => 48,
            Self::Hmac512 => 64,
            _ => 32,
        }
    }

    /// Returns the PKCS#11 mechanism that generates a key, and the attributes that select its size or curve.
    /// For a key pair, the attributes belong in the public key's template.
    pub(crate) fn generation_parameters(self) -> (Mechanism, Attributes) {
        let (mechanism, attributes) = match self {
            Self::SymmetricDefault => (MechanismType::AES_KEY_GEN, Attributes::new().with(A::VALUE_LEN, 32)),
            Self::Rsa2048 => rsa(2048),
            Self::Rsa3072 => rsa(3072),
            Self::Rsa4096 => rsa(4096),
            Self::P256 | Self::P384 | Self::P521 | Self::Secp256k1 => ec(self.curve()),
            Self::Ed25519 => {
                (MechanismType::EC_EDWARDS_KEY_PAIR_GEN, Attributes::new().with(A::EC_PARAMS, self.curve()))
            }
            Self::Hmac224 | Self::Hmac256 | Self::Hmac384 | Self::Hmac512 => (
                MechanismType::GENERIC_SECRET_KEY_GEN,
                Attributes::new().with(A::VALUE_LEN, self.secret_len()),
            ),
            // The numbers are PKCS#11's values of `CKA_PARAMETER_SET`.
            Self::MlDsa44 => ml_dsa(1),
            Self::MlDsa65 => ml_dsa(2),
            Self::MlDsa87 => ml_dsa(3),
            Self::MlKem512 => ml_kem(1),
            Self::MlKem768 => ml_kem(2),
            Self::MlKem1024 => ml_kem(3),
        };
        (Mechanism::plain(mechanism), attributes)
    }

    /// Returns whether a key object has the size or curve of this spec. The object must already have the
    /// right key type. `size` is in bytes for a secret key and in bits for RSA. For ML-DSA and ML-KEM, it's
    /// the value of `CKA_PARAMETER_SET`.
    pub(crate) fn matches_key(self, size: u32, curve: Option<&[u8]>) -> bool {
        let attribute = match self.family() {
            Family::Ec | Family::Edwards => return curve == Some(self.curve()),
            Family::Aes | Family::Hmac => A::VALUE_LEN,
            Family::Rsa => A::MODULUS_BITS,
            Family::MlDsa | Family::MlKem => A::PARAMETER_SET,
        };

        let (_, expected) = self.generation_parameters();
        expected.ulong(attribute) == Some(size.into())
    }

    /// Returns the object identifier of the curve, in DER. Meaningful only for elliptic curve specs.
    pub(crate) fn curve(self) -> &'static [u8] {
        match self {
            Self::P256 => P256,
            Self::P384 => P384,
            Self::P521 => P521,
            Self::Secp256k1 => SECP256K1,
            _ => ED25519,
        }
    }

    /// Returns the size of the curve's order, in bits. Meaningful only for ECDSA specs.
    pub(crate) fn curve_bits(self) -> u32 {
        match self {
            Self::P384 => 384,
            Self::P521 => 521,
            _ => 256,
        }
    }

    pub(crate) fn usage_attributes(self, usage: KeyUsage) -> UsageAttributes {
        let (public, secret): (&[A], &[A]) = match usage {
            KeyUsage::EncryptDecrypt if self.is_asymmetric() => (&[A::ENCRYPT], &[A::DECRYPT]),
            KeyUsage::EncryptDecrypt => (&[], &[A::ENCRYPT, A::DECRYPT]),
            KeyUsage::SignVerify => (&[A::VERIFY], &[A::SIGN]),
            KeyUsage::GenerateVerifyMac => (&[], &[A::SIGN, A::VERIFY]),
            KeyUsage::KeyAgreement => (&[], &[A::DERIVE]),
            KeyUsage::EncapsulateDecapsulate => (&[A::ENCAPSULATE], &[A::DECAPSULATE]),
        };
        UsageAttributes { public, secret }
    }
}

/// Returns the hash function that an RSA encryption algorithm or wrapping algorithm uses for OAEP.
pub(crate) fn oaep_hash(algorithm: &str) -> Hash {
    if algorithm.ends_with("_SHA_1") { Hash::Sha1 } else { Hash::Sha256 }
}

/// Returns the PKCS#11 mechanism for `RSAES_OAEP_SHA_1` or `RSAES_OAEP_SHA_256`.
pub(crate) fn oaep_mechanism(algorithm: &str) -> Mechanism {
    let hash = oaep_hash(algorithm);
    Mechanism {
        kind: MechanismType::RSA_PKCS_OAEP,
        params: Params::Oaep { hash, mgf: hash, label: Vec::new().into() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_of_another_size_or_parameter_set_does_not_fit() {
        for (spec, right, wrong) in [
            (KeySpec::Hmac384, 48, 32),
            (KeySpec::Rsa3072, 3072, 2048),
            (KeySpec::MlDsa65, 2, 1),
            (KeySpec::MlKem1024, 3, 2),
        ] {
            assert!(spec.matches_key(right, None), "{spec}");
            assert!(!spec.matches_key(wrong, None), "{spec}");
        }
    }
}
