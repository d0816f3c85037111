//! Key specs, and what keys of each spec can do.

use strongroom_aws::choices;
use strongroom_aws::key_generation::{P256, P384, P521, ec, ml_dsa, ml_kem, rsa};
use strongroom_model::{AttributeType as A, Attributes, Hash, KeyType, Mechanism, MechanismType, Params};

choices! {
    /// The type of a key. SM2, which AWS has in its Chinese regions only, isn't supported.
    KeySpec {
        /// AES-256.
        SymmetricDefault = "SYMMETRIC_DEFAULT",
        /// RSA with 2,048 bits.
        Rsa2048 = "RSA_2048",
        /// RSA with 3,072 bits.
        Rsa3072 = "RSA_3072",
        /// RSA with 4,096 bits.
        Rsa4096 = "RSA_4096",
        /// P-256.
        P256 = "ECC_NIST_P256",
        /// P-384.
        P384 = "ECC_NIST_P384",
        /// P-521.
        P521 = "ECC_NIST_P521",
        /// secp256k1.
        Secp256k1 = "ECC_SECG_P256K1",
        /// Ed25519.
        Ed25519 = "ECC_NIST_EDWARDS25519",
        /// A secret for HMAC with SHA-224.
        Hmac224 = "HMAC_224",
        /// A secret for HMAC with SHA-256.
        Hmac256 = "HMAC_256",
        /// A secret for HMAC with SHA-384.
        Hmac384 = "HMAC_384",
        /// A secret for HMAC with SHA-512.
        Hmac512 = "HMAC_512",
        /// ML-DSA-44.
        MlDsa44 = "ML_DSA_44",
        /// ML-DSA-65.
        MlDsa65 = "ML_DSA_65",
        /// ML-DSA-87.
        MlDsa87 = "ML_DSA_87",
        /// ML-KEM-512.
        MlKem512 = "ML_KEM_512",
        /// ML-KEM-768.
        MlKem768 = "ML_KEM_768",
        /// ML-KEM-1024.
        MlKem1024 = "ML_KEM_1024",
    }
    /// What a key is for.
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
    /// Where the key material comes from.
    KeyOrigin {
        /// KMS generates it in its own cluster.
        AwsKms = "AWS_KMS",
        /// The customer imports it.
        External = "EXTERNAL",
        /// KMS generates it in the customer's cluster.
        AwsCloudHsm = "AWS_CLOUDHSM",
        /// It's in a key manager behind a proxy.
        ExternalKeyStore = "EXTERNAL_KEY_STORE",
    }
}

/// The family of a key spec.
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

    /// Returns whether it has a public key.
    pub(crate) fn is_asymmetric(self) -> bool {
        !matches!(self.family(), Family::Aes | Family::Hmac)
    }

    /// Returns the usages that a key can have; it has one of them.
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

    /// Returns the name of the list of algorithms in the API's answers, and the algorithms, in AWS's order.
    pub(crate) fn algorithms(self, usage: KeyUsage) -> (&'static str, &'static [&'static str]) {
        const RSA: &[&str] = &[
            "RSASSA_PKCS1_V1_5_SHA_256",
            "RSASSA_PKCS1_V1_5_SHA_384",
            "RSASSA_PKCS1_V1_5_SHA_512",
            "RSASSA_PSS_SHA_256",
            "RSASSA_PSS_SHA_384",
            "RSASSA_PSS_SHA_512",
        ];
        match usage {
            KeyUsage::EncryptDecrypt => match self {
                Self::SymmetricDefault => ("EncryptionAlgorithms", &["SYMMETRIC_DEFAULT"]),
                _ => ("EncryptionAlgorithms", &["RSAES_OAEP_SHA_1", "RSAES_OAEP_SHA_256"]),
            },
            KeyUsage::SignVerify => {
                let algorithms: &[&str] = match self {
                    Self::P256 | Self::Secp256k1 => &["ECDSA_SHA_256"],
                    Self::P384 => &["ECDSA_SHA_384"],
                    Self::P521 => &["ECDSA_SHA_512"],
                    Self::Ed25519 => &["ED25519_SHA_512", "ED25519_PH_SHA_512"],
                    Self::MlDsa44 | Self::MlDsa65 | Self::MlDsa87 => &["ML_DSA_SHAKE_256"],
                    _ => RSA,
                };
                ("SigningAlgorithms", algorithms)
            }
            KeyUsage::GenerateVerifyMac => {
                let algorithms: &[&str] = match self {
                    Self::Hmac224 => &["HMAC_SHA_224"],
                    Self::Hmac256 => &["HMAC_SHA_256"],
                    Self::Hmac384 => &["HMAC_SHA_384"],
                    _ => &["HMAC_SHA_512"],
                };
                ("MacAlgorithms", algorithms)
            }
            KeyUsage::KeyAgreement => ("KeyAgreementAlgorithms", &["ECDH"]),
            KeyUsage::EncapsulateDecapsulate => ("EncapsulationAlgorithms", &["ML_KEM"]),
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

    /// Returns the length of a secret key in bytes.
    pub(crate) fn secret_len(self) -> u64 {
        match self {
            Self::Hmac224 => 28,
            Self::Hmac384 => 48,
            Self::Hmac512 => 64,
            _ => 32,
        }
    }

    /// Returns the mechanism that generates keys, and the attributes that it needs: in the public key if
    /// there is one.
    pub(crate) fn generation(self) -> (Mechanism, Attributes) {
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
            Self::MlDsa44 => ml_dsa(1),
            Self::MlDsa65 => ml_dsa(2),
            Self::MlDsa87 => ml_dsa(3),
            Self::MlKem512 => ml_kem(1),
            Self::MlKem768 => ml_kem(2),
            Self::MlKem1024 => ml_kem(3),
        };
        (Mechanism::plain(mechanism), attributes)
    }

    /// Returns whether a key of this spec's type fits it. `size` is in the HSM's unit for that type.
    pub(crate) fn fits(self, size: u32, curve: Option<&[u8]>) -> bool {
        let attribute = match self.family() {
            Family::Ec | Family::Edwards => return curve == Some(self.curve()),
            Family::Aes | Family::Hmac => A::VALUE_LEN,
            Family::Rsa => A::MODULUS_BITS,
            Family::MlDsa | Family::MlKem => A::PARAMETER_SET,
        };
        let (_, needed) = self.generation();
        needed.ulong(attribute) == Some(size.into())
    }

    /// Returns the object identifier of the curve, in DER.
    pub(crate) fn curve(self) -> &'static [u8] {
        match self {
            Self::P256 => P256,
            Self::P384 => P384,
            Self::P521 => P521,
            Self::Secp256k1 => &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x0a],
            _ => &[0x06, 0x03, 0x2b, 0x65, 0x70],
        }
    }

    /// Returns the size of the curve's order in bits.
    pub(crate) fn curve_bits(self) -> u32 {
        match self {
            Self::P384 => 384,
            Self::P521 => 521,
            _ => 256,
        }
    }

    /// Returns the attributes for the usages of a key's halves: of the public or only key, and of the private
    /// key.
    pub(crate) fn usage_attributes(self, usage: KeyUsage) -> (&'static [A], &'static [A]) {
        match (usage, self.is_asymmetric()) {
            (KeyUsage::EncryptDecrypt, true) => (&[A::ENCRYPT], &[A::DECRYPT]),
            (KeyUsage::EncryptDecrypt, false) => (&[A::ENCRYPT, A::DECRYPT], &[]),
            (KeyUsage::SignVerify, _) => (&[A::VERIFY], &[A::SIGN]),
            (KeyUsage::GenerateVerifyMac, _) => (&[A::SIGN, A::VERIFY], &[]),
            (KeyUsage::KeyAgreement, _) => (&[], &[A::DERIVE]),
            (KeyUsage::EncapsulateDecapsulate, _) => (&[A::ENCAPSULATE], &[A::DECAPSULATE]),
        }
    }
}

/// A signature algorithm.
#[derive(Debug, Clone)]
pub(crate) struct Signing {
    pub(crate) mechanism: Mechanism,
    /// The hash of the message, if the caller may give the digest instead.
    pub(crate) hash: Option<Hash>,
}

/// Returns the mechanism of a signature or MAC algorithm.
pub(crate) fn signing(algorithm: &str, message_type: &str) -> Option<Signing> {
    let hash = match algorithm.rsplit_once('_')?.1 {
        "224" => Hash::Sha224,
        "384" => Hash::Sha384,
        "512" => Hash::Sha512,
        _ => Hash::Sha256,
    };
    let pss = |kind| {
        let salt = u32::try_from(hash.len()).unwrap_or_default();
        Mechanism { kind, params: Params::Pss { hash, mgf: hash, salt } }
    };
    let by_hash = |mechanisms: [MechanismType; 3]| match hash {
        Hash::Sha384 => mechanisms[1],
        Hash::Sha512 => mechanisms[2],
        _ => mechanisms[0],
    };
    use MechanismType as M;
    let (mechanism, hash) = match (algorithm, message_type) {
        (pkcs1, _) if pkcs1.starts_with("RSASSA_PKCS1_") => (
            Mechanism::plain(by_hash([M::SHA256_RSA_PKCS, M::SHA384_RSA_PKCS, M::SHA512_RSA_PKCS])),
            Some(hash),
        ),
        (name, _) if name.starts_with("RSASSA_PSS_") => (
            pss(by_hash([M::SHA256_RSA_PKCS_PSS, M::SHA384_RSA_PKCS_PSS, M::SHA512_RSA_PKCS_PSS])),
            Some(hash),
        ),
        (name, _) if name.starts_with("ECDSA_") => {
            (Mechanism::plain(by_hash([M::ECDSA_SHA256, M::ECDSA_SHA384, M::ECDSA_SHA512])), Some(hash))
        }
        ("HMAC_SHA_224", _) => (Mechanism::plain(M::SHA224_HMAC), None),
        (name, _) if name.starts_with("HMAC_") => {
            (Mechanism::plain(by_hash([M::SHA256_HMAC, M::SHA384_HMAC, M::SHA512_HMAC])), None)
        }
        ("ED25519_SHA_512", _) => (Mechanism::plain(M::EDDSA), None),
        ("ED25519_PH_SHA_512", _) => {
            let params = Params::Eddsa { prehash: true, context: Vec::new().into() };
            (Mechanism { kind: M::EDDSA, params }, Some(hash))
        }
        ("ML_DSA_SHAKE_256", "EXTERNAL_MU") => (Mechanism::plain(M::STRONGROOM_ML_DSA_EXTERNAL_MU), None),
        ("ML_DSA_SHAKE_256", _) => (Mechanism::plain(M::ML_DSA), None),
        _ => return None,
    };
    Some(Signing { mechanism, hash })
}

/// Returns the mechanism of an RSA encryption algorithm.
pub(crate) fn oaep(algorithm: &str) -> Mechanism {
    let hash = if algorithm.ends_with("_SHA_1") { Hash::Sha1 } else { Hash::Sha256 };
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
            assert!(spec.fits(right, None), "{spec}");
            assert!(!spec.fits(wrong, None), "{spec}");
        }
    }
}
