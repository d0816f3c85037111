//! A parser for certificates of any X.509 version.
//!
//! webpki validates only version 3 certificates, but clusters also have version 1 certificates. AWS
//! CloudHSM's guide signs the cluster's certificate with `openssl x509 -req` and no extensions, which
//! produces version 1 before OpenSSL 3.2.

use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::asn1::{AnyRef, BitStringRef, ObjectIdentifier};
use x509_cert::der::oid::db::DB;
use x509_cert::der::{Decode, Encode, Reader, SliceReader};

/// The fields of a certificate that are needed to verify it.
///
/// Byte fields contain DER. Following the convention of rustls, they omit the outer tag and length unless
/// their comment says otherwise.
#[derive(Debug)]
pub(crate) struct Certificate {
    /// The signed part of the certificate (`TBSCertificate`), with tag and length.
    pub(crate) tbs: Vec<u8>,
    pub(crate) signature_algorithm: Vec<u8>,
    /// The bytes of the signature, without the encoding of their BIT STRING.
    pub(crate) signature: Vec<u8>,
    pub(crate) issuer: Vec<u8>,
    /// The start of the validity period, in seconds since the Unix epoch.
    pub(crate) not_before: u64,
    /// The end of the validity period, in seconds since the Unix epoch.
    pub(crate) not_after: u64,
    /// The SubjectPublicKeyInfo, with tag and length.
    pub(crate) public_key_info: Vec<u8>,
}

/// The two fields of a SubjectPublicKeyInfo.
#[derive(Debug)]
pub(crate) struct PublicKey<'a> {
    /// The AlgorithmIdentifier in DER, without its tag and length.
    pub(crate) algorithm: &'a [u8],
    /// The bytes of the key, without the encoding of their BIT STRING.
    pub(crate) key: &'a [u8],
}

impl Certificate {
    /// Parses a certificate in DER. Returns `None` if it's malformed.
    pub(crate) fn parse(der: &[u8]) -> Option<Self> {
        let certificate = CertificateInner::<Raw>::from_der(der).ok()?;
        let tbs = certificate.tbs_certificate();

        // The algorithm appears both inside and outside the signed part, so that the signature protects it.
        // The two must match (RFC 5280, section 4.1.1.2).
        if tbs.signature() != certificate.signature_algorithm() {
            return None;
        }

        Some(Self {
            signature_algorithm: der_content(certificate.signature_algorithm())?,
            signature: certificate.signature().as_bytes()?.to_vec(),
            issuer: der_content(tbs.issuer())?,
            not_before: tbs.validity().not_before.to_unix_duration().as_secs(),
            not_after: tbs.validity().not_after.to_unix_duration().as_secs(),
            public_key_info: tbs.subject_public_key_info().to_der().ok()?,
            tbs: tbs.to_der().ok()?,
        })
    }

    /// Returns the certificate's public key, or `None` if the key is malformed.
    pub(crate) fn public_key(&self) -> Option<PublicKey<'_>> {
        PublicKey::parse(AnyRef::from_der(&self.public_key_info).ok()?.value())
    }
}

impl<'a> PublicKey<'a> {
    /// Parses a SubjectPublicKeyInfo whose outer tag and length have been removed.
    pub(crate) fn parse(content: &'a [u8]) -> Option<Self> {
        let mut reader = SliceReader::new(content).ok()?;
        let algorithm: AnyRef<'a> = reader.decode().ok()?;
        let key: BitStringRef<'a> = reader.decode().ok()?;
        Some(Self { algorithm: algorithm.value(), key: key.as_bytes()? })
    }
}

/// Returns the name of an algorithm for error messages, or its OID if the name is unknown. `identifier` is an
/// AlgorithmIdentifier in DER, without its tag and length.
pub(crate) fn algorithm_name(identifier: &[u8]) -> String {
    let Ok(oid) = SliceReader::new(identifier).and_then(|mut reader| reader.decode::<ObjectIdentifier>())
    else {
        return "a malformed one".to_owned();
    };
    DB.by_oid(&oid).map_or_else(|| oid.to_string(), str::to_owned)
}

/// Encodes a value in DER, without its outer tag and length.
fn der_content(value: &impl Encode) -> Option<Vec<u8>> {
    let der = value.to_der().ok()?;
    Some(AnyRef::from_der(&der).ok()?.value().to_vec())
}

#[cfg(test)]
pub(crate) mod tests {
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject;

    use super::*;

    /// A CA that `openssl req -x509` made.
    pub(crate) const CA: &str = "\
-----BEGIN CERTIFICATE-----
MIIBfDCCASGgAwIBAgIUUw1LYY4qnvBuF2/j9NzllwYqqmEwCgYIKoZIzj0EAwIw
EjEQMA4GA1UEAwwHdGVzdCBDQTAgFw0yNjEyMjExMjE1MjhaGA8yMTI2MTEyNzEy
MTUyOFowEjEQMA4GA1UEAwwHdGVzdCBDQTBZMBMGByqGSM49AgEGCCqGSM49AwEH
A0IABLKExH6xt4HYvydB+ouHG9KT7bKPsT9m7ldBBso5h/x3D/Q2qsoK6mx5qqCn
ImAlf9ay2K9lYdLmNi/g4bjl9D2jUzBRMB0GA1UdDgQWBBTqFzVXorBtOYc48kEa
nBwAJzOHWzAfBgNVHSMEGDAWgBTqFzVXorBtOYc48kEanBwAJzOHWzAPBgNVHRMB
Af8EBTADAQH/MAoGCCqGSM49BAMCA0kAMEYCIQD/oxqA4ovH79prWkoj53ICfAx0
diUQDmy1RcgyhuxfygIhAPwm+FiQBIIkx90eZjHsFeXi0yNdki6EtzmUxYO5Vimv
-----END CERTIFICATE-----
";
    /// A certificate of version 1 that `openssl x509 -req` signed with that CA.
    pub(crate) const VERSION_1: &str = "\
-----BEGIN CERTIFICATE-----
MIIBDjCBtAIBATAKBggqhkjOPQQDAjASMRAwDgYDVQQDDAd0ZXN0IENBMCAXDTI2
MTIyMTEyMTUyOFoYDzIxMjYxMTI3MTIxNTI4WjASMRAwDgYDVQQDDAdjbHVzdGVy
MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEbfM0dXlf9Di68dz9EZGcWZ6vIfXx
7MXTWcVXTZLQvzDVQO1GBHy+jujiG9ddDDd9EZvz/b/dLZgnCy1fgFRiJTAKBggq
hkjOPQQDAgNJADBGAiEAjJ7s87qv1BJQ8OBNEDw0Oiu8f1U+VaJ7dxAGelIh8jIC
IQCsvrTa/ja0da5IgjayKIrBeG0f5eal35Tb/43t6bsuXQ==
-----END CERTIFICATE-----
";

    pub(crate) fn der(pem: &str) -> CertificateDer<'static> {
        CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()
    }

    #[test]
    fn certificates_of_all_versions_are_read() {
        let ca = Certificate::parse(&der(CA)).unwrap();
        let certificate = Certificate::parse(&der(VERSION_1)).unwrap();
        assert_eq!(certificate.issuer, ca.issuer);
        // 21 December 2026, 12:15:28 UTC.
        assert_eq!(certificate.not_before, 1_797_855_328);
        assert!(certificate.not_after > certificate.not_before);
        assert_eq!(certificate.public_key().unwrap().key.len(), 65);
        // `tbs`, the signed part, has exactly the bytes that it has in the original certificate.
        let original = der(VERSION_1);
        assert!(original.windows(certificate.tbs.len()).any(|part| part == certificate.tbs));
    }

    #[test]
    fn malformed_certificates_are_refused() {
        let good = der(VERSION_1);
        let longer = [good.as_ref(), &[0]].concat();
        for bad in [&[][..], &[0x30], &[0x30, 2, 0], &good[..good.len() - 1], &longer[..]] {
            assert!(Certificate::parse(bad).is_none(), "{bad:?}");
        }
        assert!(PublicKey::parse(&[0x30, 0x84, 0, 0, 0, 1, 0]).is_none());
    }
}
