//! The key and signature algorithms of a CA, and their PKCS#11 mechanisms and X.509 identifiers.

use der::Any;
use strongroom_aws::choices;
use strongroom_aws::key_generation::{P256, P384, P521, ec, ml_dsa, rsa};
use strongroom_crypto::x509::{SignatureAlgorithm, SignatureScheme as Scheme};
use strongroom_model::{Attributes, Hash, Mechanism, MechanismType, Params};

use crate::asn1::{AlgorithmIdentifier, RsassaPssParams};
use crate::oid::{self, Oid};
use crate::{PkiError, Result};

choices! {
    /// The type and size of a CA's key.
    KeyAlgorithm {
        /// RSA with 2048 bits.
        Rsa2048 = "RSA_2048",
        /// RSA with 3072 bits.
        Rsa3072 = "RSA_3072",
        /// RSA with 4096 bits.
        Rsa4096 = "RSA_4096",
        /// The curve P-256.
        P256 = "EC_prime256v1",
        /// The curve P-384.
        P384 = "EC_secp384r1",
        /// The curve P-521.
        P521 = "EC_secp521r1",
        /// ML-DSA-44.
        MlDsa44 = "ML_DSA_44",
        /// ML-DSA-65.
        MlDsa65 = "ML_DSA_65",
        /// ML-DSA-87.
        MlDsa87 = "ML_DSA_87",
        /// SM2, which AWS offers only in China. Strongroom's clusters don't support it.
        Sm2 = "SM2",
    }

    /// The algorithm of a signature.
    SigningAlgorithm {
        /// ECDSA with SHA-256.
        Sha256WithEcdsa = "SHA256WITHECDSA",
        /// ECDSA with SHA-384.
        Sha384WithEcdsa = "SHA384WITHECDSA",
        /// ECDSA with SHA-512.
        Sha512WithEcdsa = "SHA512WITHECDSA",
        /// PKCS #1 v1.5 with SHA-256.
        Sha256WithRsa = "SHA256WITHRSA",
        /// PKCS #1 v1.5 with SHA-384.
        Sha384WithRsa = "SHA384WITHRSA",
        /// PKCS #1 v1.5 with SHA-512.
        Sha512WithRsa = "SHA512WITHRSA",
        /// PSS with SHA-256.
        Sha256WithRsaPss = "SHA256WITHRSA_PSS",
        /// PSS with SHA-384.
        Sha384WithRsaPss = "SHA384WITHRSA_PSS",
        /// PSS with SHA-512.
        Sha512WithRsaPss = "SHA512WITHRSA_PSS",
        /// SM2 with SM3.
        Sm3WithSm2 = "SM3WITHSM2",
        /// ML-DSA-44.
        MlDsa44 = "ML_DSA_44",
        /// ML-DSA-65.
        MlDsa65 = "ML_DSA_65",
        /// ML-DSA-87.
        MlDsa87 = "ML_DSA_87",
    }
}

// PKCS#11's identifiers for the parameter sets of ML-DSA.
const CKP_ML_DSA_44: u64 = 1;
const CKP_ML_DSA_65: u64 = 2;
const CKP_ML_DSA_87: u64 = 3;

/// The hash algorithms that can appear in PSS parameters and OCSP requests (RFC 4055 section 2.1).
const HASHES: [(Oid, Hash); 5] = [
    (oid::known!("1.3.14.3.2.26"), Hash::Sha1),
    (oid::known!("2.16.840.1.101.3.4.2.4"), Hash::Sha224),
    (oid::known!("2.16.840.1.101.3.4.2.1"), Hash::Sha256),
    (oid::known!("2.16.840.1.101.3.4.2.2"), Hash::Sha384),
    (oid::known!("2.16.840.1.101.3.4.2.3"), Hash::Sha512),
];

/// Returns the hash algorithm with this object identifier, if it's one of [`HASHES`].
pub(crate) fn hash_from_oid(oid: &Oid) -> Option<Hash> {
    HASHES.iter().find(|(known, _)| known == oid).map(|(_, hash)| *hash)
}

impl KeyAlgorithm {
    /// Returns the mechanism and the public key attributes for generating a key pair of this type. Returns
    /// `None` for SM2.
    pub fn generation(self) -> Option<(Mechanism, Attributes)> {
        let (mechanism, attributes) = match self {
            Self::Rsa2048 => rsa(2048),
            Self::Rsa3072 => rsa(3072),
            Self::Rsa4096 => rsa(4096),
            Self::P256 => ec(P256),
            Self::P384 => ec(P384),
            Self::P521 => ec(P521),
            Self::MlDsa44 => ml_dsa(CKP_ML_DSA_44),
            Self::MlDsa65 => ml_dsa(CKP_ML_DSA_65),
            Self::MlDsa87 => ml_dsa(CKP_ML_DSA_87),
            Self::Sm2 => return None,
        };
        Some((Mechanism::plain(mechanism), attributes))
    }

    /// Checks that a key of this type can sign with `algorithm`. `member` is the request member that
    /// specifies the algorithm.
    pub(crate) fn check_can_sign(self, algorithm: SigningAlgorithm, member: &str) -> Result<()> {
        let supported = self.signing_algorithms();
        if supported.contains(&algorithm) {
            return Ok(());
        }

        let names: Vec<_> = supported.iter().map(|algorithm| algorithm.as_str()).collect();
        Err(PkiError::InvalidArgs(format!(
            "{member} {algorithm} doesn't match the CA's key, which is {self}: use {}.",
            names.join(" or ")
        )))
    }

    fn signing_algorithms(self) -> &'static [SigningAlgorithm] {
        use SigningAlgorithm as S;

        match self {
            Self::Rsa2048 | Self::Rsa3072 | Self::Rsa4096 => &[
                S::Sha256WithRsa,
                S::Sha384WithRsa,
                S::Sha512WithRsa,
                S::Sha256WithRsaPss,
                S::Sha384WithRsaPss,
                S::Sha512WithRsaPss,
            ],
            Self::P256 | Self::P384 | Self::P521 => {
                &[S::Sha256WithEcdsa, S::Sha384WithEcdsa, S::Sha512WithEcdsa]
            }
            Self::MlDsa44 => &[S::MlDsa44],
            Self::MlDsa65 => &[S::MlDsa65],
            Self::MlDsa87 => &[S::MlDsa87],
            Self::Sm2 => &[S::Sm3WithSm2],
        }
    }
}

/// Everything that is needed to sign with a [`SigningAlgorithm`].
#[derive(Debug)]
pub(crate) struct Signing {
    /// The identifier that names the algorithm in the signed object.
    pub(crate) identifier: AlgorithmIdentifier,
    /// The PKCS#11 mechanism with which the HSM cluster signs.
    pub(crate) mechanism: Mechanism,
    /// The scheme and the hash of an algorithm that signs a digest, or `None` for ML-DSA.
    pub(crate) digest: Option<(Scheme, Hash)>,
}

impl SigningAlgorithm {
    /// Returns how to sign with this algorithm. Fails for SM2, which clusters don't support.
    pub(crate) fn signing(self) -> Result<Signing> {
        match self {
            Self::Sha256WithEcdsa => Signing::with_digest(Scheme::Ecdsa, Hash::Sha256),
            Self::Sha384WithEcdsa => Signing::with_digest(Scheme::Ecdsa, Hash::Sha384),
            Self::Sha512WithEcdsa => Signing::with_digest(Scheme::Ecdsa, Hash::Sha512),
            Self::Sha256WithRsa => Signing::with_digest(Scheme::Pkcs1, Hash::Sha256),
            Self::Sha384WithRsa => Signing::with_digest(Scheme::Pkcs1, Hash::Sha384),
            Self::Sha512WithRsa => Signing::with_digest(Scheme::Pkcs1, Hash::Sha512),
            Self::Sha256WithRsaPss => Signing::with_digest(Scheme::Pss, Hash::Sha256),
            Self::Sha384WithRsaPss => Signing::with_digest(Scheme::Pss, Hash::Sha384),
            Self::Sha512WithRsaPss => Signing::with_digest(Scheme::Pss, Hash::Sha512),
            Self::MlDsa44 => Ok(Signing::ml_dsa(oid::known!("2.16.840.1.101.3.4.3.17"))),
            Self::MlDsa65 => Ok(Signing::ml_dsa(oid::known!("2.16.840.1.101.3.4.3.18"))),
            Self::MlDsa87 => Ok(Signing::ml_dsa(oid::known!("2.16.840.1.101.3.4.3.19"))),
            Self::Sm3WithSm2 => Err(PkiError::InvalidArgs(format!(
                "SigningAlgorithm {self} isn't supported: use a CA with an RSA, EC or ML-DSA key."
            ))),
        }
    }
}

impl Signing {
    fn with_digest(scheme: Scheme, hash: Hash) -> Result<Self> {
        let algorithm = SignatureAlgorithm::find(scheme, hash).expect("the table has each signing algorithm");
        let oid = Oid(algorithm.oid.as_bytes().into());
        let kind = algorithm.mechanism;

        let (parameters, mechanism) = match scheme {
            Scheme::Pkcs1 => (Some(Any::null()), Mechanism::plain(kind)),
            Scheme::Ecdsa => (None, Mechanism::plain(kind)),
            Scheme::Pss => {
                let salt = hash.len() as u32;
                let mechanism = Mechanism { kind, params: Params::Pss { hash, mgf: hash, salt } };
                (Some(pss_parameters(hash, salt)?), mechanism)
            }
        };

        Ok(Self {
            identifier: AlgorithmIdentifier { oid, parameters },
            mechanism,
            digest: Some((scheme, hash)),
        })
    }

    /// Describes signing with ML-DSA. `oid` is the identifier of the parameter set from RFC 9881.
    ///
    /// The mechanism signs mu, a 64-byte hash of the key and the message (FIPS 204), so that a long message
    /// needn't be sent to the cluster.
    fn ml_dsa(oid: Oid) -> Self {
        let mechanism = Mechanism::plain(MechanismType::STRONGROOM_ML_DSA_EXTERNAL_MU);
        Self { identifier: AlgorithmIdentifier { oid, parameters: None }, mechanism, digest: None }
    }
}

/// Encodes the RSASSA-PSS-params for a signature that uses `hash` for both the message and MGF1.
fn pss_parameters(hash: Hash, salt_len: u32) -> der::Result<Any> {
    let (oid, _) = HASHES.into_iter().find(|(_, known)| *known == hash).expect("the table has each hash");
    let hash = AlgorithmIdentifier { oid, parameters: Some(Any::null()) };
    let mask = AlgorithmIdentifier { oid: oid::MGF1, parameters: Some(Any::encode_from(&hash)?) };

    Any::encode_from(&RsassaPssParams {
        hash: Some(hash),
        mask: Some(mask),
        salt: Some(salt_len),
        trailer: None,
    })
}
