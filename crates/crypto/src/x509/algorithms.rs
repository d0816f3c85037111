//! The table of RSA and ECDSA signature algorithms for certificates and certificate requests. Each caller
//! decides which of these algorithms it accepts.

use strongroom_model::{Hash, MechanismType};
use x509_cert::der::asn1::ObjectIdentifier;

/// A signature scheme. Combining a scheme with a hash function yields a [`SignatureAlgorithm`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignatureScheme {
    /// RSASSA-PKCS1-v1_5.
    Pkcs1,
    /// RSASSA-PSS. One object identifier covers all hashes, and the algorithm's parameters name the hash.
    Pss,
    /// ECDSA.
    Ecdsa,
}

/// A signature algorithm of RFC 3279, RFC 4055 or RFC 5758.
#[derive(Debug)]
pub struct SignatureAlgorithm {
    /// The object identifier in the algorithm's AlgorithmIdentifier.
    pub oid: ObjectIdentifier,
    /// The name that OpenSSL prints for the algorithm.
    pub name: &'static str,
    /// The scheme that signs the digest.
    pub scheme: SignatureScheme,
    /// The hash function that computes the digest.
    pub hash: Hash,
    /// The PKCS#11 mechanism that creates and verifies the algorithm's signatures.
    pub mechanism: MechanismType,
}

/// All supported algorithms. DSA is deliberately omitted, because validating the DSA key in a certificate or
/// a request would take a tenth of a second.
#[rustfmt::skip]
static ALGORITHMS: [SignatureAlgorithm; 15] = {
    use Hash::{Sha1, Sha224, Sha256, Sha384, Sha512};
    use MechanismType as M;
    use SignatureScheme::{Ecdsa, Pkcs1, Pss};
    const PSS: &str = "1.2.840.113549.1.1.10";
    [
        row("1.2.840.113549.1.1.5",  "sha1WithRSAEncryption",   Pkcs1, Sha1,   M::SHA1_RSA_PKCS),
        row("1.2.840.113549.1.1.14", "sha224WithRSAEncryption", Pkcs1, Sha224, M::SHA224_RSA_PKCS),
        row("1.2.840.113549.1.1.11", "sha256WithRSAEncryption", Pkcs1, Sha256, M::SHA256_RSA_PKCS),
        row("1.2.840.113549.1.1.12", "sha384WithRSAEncryption", Pkcs1, Sha384, M::SHA384_RSA_PKCS),
        row("1.2.840.113549.1.1.13", "sha512WithRSAEncryption", Pkcs1, Sha512, M::SHA512_RSA_PKCS),
        row(PSS,                     "rsassaPss",               Pss,   Sha1,   M::SHA1_RSA_PKCS_PSS),
        row(PSS,                     "rsassaPss",               Pss,   Sha224, M::SHA224_RSA_PKCS_PSS),
        row(PSS,                     "rsassaPss",               Pss,   Sha256, M::SHA256_RSA_PKCS_PSS),
        row(PSS,                     "rsassaPss",               Pss,   Sha384, M::SHA384_RSA_PKCS_PSS),
        row(PSS,                     "rsassaPss",               Pss,   Sha512, M::SHA512_RSA_PKCS_PSS),
        row("1.2.840.10045.4.1",     "ecdsa-with-SHA1",         Ecdsa, Sha1,   M::ECDSA_SHA1),
        row("1.2.840.10045.4.3.1",   "ecdsa-with-SHA224",       Ecdsa, Sha224, M::ECDSA_SHA224),
        row("1.2.840.10045.4.3.2",   "ecdsa-with-SHA256",       Ecdsa, Sha256, M::ECDSA_SHA256),
        row("1.2.840.10045.4.3.3",   "ecdsa-with-SHA384",       Ecdsa, Sha384, M::ECDSA_SHA384),
        row("1.2.840.10045.4.3.4",   "ecdsa-with-SHA512",       Ecdsa, Sha512, M::ECDSA_SHA512),
    ]
};

impl SignatureAlgorithm {
    /// Returns the algorithm that combines a scheme with a hash, or `None` if that combination isn't
    /// supported.
    pub fn find(scheme: SignatureScheme, hash: Hash) -> Option<&'static Self> {
        ALGORITHMS.iter().find(|algorithm| algorithm.scheme == scheme && algorithm.hash == hash)
    }

    /// Looks up an algorithm by the content bytes of its object identifier, without tag and length. For
    /// RSASSA-PSS, the result is the entry for SHA-1, and the caller must take the actual hash from the
    /// parameters.
    pub fn with_oid(oid: &[u8]) -> Option<&'static Self> {
        ALGORITHMS.iter().find(|algorithm| algorithm.oid.as_bytes() == oid)
    }
}

const fn row(
    oid: &str,
    name: &'static str,
    scheme: SignatureScheme,
    hash: Hash,
    mechanism: MechanismType,
) -> SignatureAlgorithm {
    SignatureAlgorithm { oid: ObjectIdentifier::new_unwrap(oid), name, scheme, hash, mechanism }
}
