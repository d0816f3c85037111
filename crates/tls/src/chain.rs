//! Verifies that the peer's certificate chains to a trust anchor, and that the peer has the certificate's
//! private key.
//!
//! webpki and rustls accept a peer's certificate only in X.509 version 3. This file also accepts version 1,
//! for the reason that `certificate.rs` explains.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer,
    TrustAnchor, UnixTime,
};
use rustls::{CertificateError, DigitallySignedStruct, Error, PeerMisbehaved};
use webpki::{EndEntityCert, KeyUsage};

use crate::TlsError;
use crate::certificate::{Certificate, PublicKey};
use crate::provider;

/// A set of trust anchors, and the signature algorithms for verifying certificates against them.
#[derive(Clone, Debug)]
pub(crate) struct Anchors {
    anchors: Vec<TrustAnchor<'static>>,
    /// The algorithms for handshake signatures.
    pub(crate) handshake_algorithms: WebPkiSupportedAlgorithms,
    /// The algorithms for certificate signatures. The first one that matches a signature is used.
    certificate_algorithms: Vec<&'static dyn SignatureVerificationAlgorithm>,
}

impl Anchors {
    /// Parses trusted certificates in DER.
    pub(crate) fn new(certificates: &[Vec<u8>]) -> Result<Self, TlsError> {
        let anchors = certificates.iter().map(|der| parse_anchor(der)).collect::<Result<_, _>>()?;
        let algorithms = provider().signature_verification_algorithms;
        Ok(Self {
            anchors,
            handshake_algorithms: algorithms,
            certificate_algorithms: algorithms.all.to_vec(),
        })
    }

    /// Adds algorithms for certificate signatures, which take precedence over the provider's algorithms.
    pub(crate) fn with_certificate_algorithms(
        mut self,
        algorithms: &[&'static dyn SignatureVerificationAlgorithm],
    ) -> Self {
        self.certificate_algorithms.splice(..0, algorithms.iter().copied());
        self
    }

    /// Verifies that a certificate chains to a trust anchor, and is valid at the time `now`.
    pub(crate) fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        usage: KeyUsage,
    ) -> Result<(), Error> {
        let end_entity = match EndEntityCert::try_from(certificate) {
            Ok(end_entity) => end_entity,
            Err(webpki::Error::UnsupportedCertVersion) => return self.verify_v1(certificate, now),
            Err(error) => return Err(to_rustls_error(&error)),
        };

        let revocation_lists = None;
        let extra_path_check = None;
        end_entity
            .verify_for_usage(
                &self.certificate_algorithms,
                &self.anchors,
                intermediates,
                now,
                usage,
                revocation_lists,
                extra_path_check,
            )
            .map(drop)
            .map_err(|error| to_rustls_error(&error))
    }

    /// Verifies a version 1 certificate, which a trust anchor must have signed directly. Such a certificate
    /// has no extensions, so there is no key usage to check.
    fn verify_v1(&self, der: &CertificateDer<'_>, now: UnixTime) -> Result<(), Error> {
        let certificate = Certificate::parse(der).ok_or(CertificateError::BadEncoding)?;

        let algorithm = &certificate.signature_algorithm;
        if !self.certificate_algorithms.iter().any(|known| matches_id(known.signature_alg_id(), algorithm)) {
            return Err(unsupported_algorithm(algorithm).into());
        }

        if !self.anchors.iter().any(|anchor| self.is_issued_by(&certificate, anchor)) {
            return Err(CertificateError::UnknownIssuer.into());
        }

        if now.as_secs() < certificate.not_before {
            return Err(CertificateError::NotValidYet.into());
        }
        if now.as_secs() > certificate.not_after {
            return Err(CertificateError::Expired.into());
        }
        Ok(())
    }

    /// Returns whether a certificate names `anchor` as its issuer, and has a valid signature by the anchor's
    /// key.
    fn is_issued_by(&self, certificate: &Certificate, anchor: &TrustAnchor<'_>) -> bool {
        if anchor.subject.as_ref() != certificate.issuer {
            return false;
        }
        let Some(key) = PublicKey::parse(anchor.subject_public_key_info.as_ref()) else { return false };

        self.certificate_algorithms.iter().any(|candidate| {
            matches_id(candidate.signature_alg_id(), &certificate.signature_algorithm)
                && matches_id(candidate.public_key_alg_id(), key.algorithm)
                && candidate.verify_signature(key.key, &certificate.tbs, &certificate.signature).is_ok()
        })
    }
}

/// Verifies the peer's signature in a TLS 1.2 handshake. The certificate may have any X.509 version.
pub(crate) fn verify_tls12(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let certificate = Certificate::parse(certificate).ok_or(CertificateError::BadEncoding)?;
    let key = certificate.public_key().ok_or(CertificateError::BadEncoding)?;

    // In TLS 1.2, one scheme can stand for several algorithms, such as ECDSA with SHA-256 on different
    // curves.
    let (_, candidates) = algorithms
        .mapping
        .iter()
        .find(|(scheme, _)| *scheme == signed.scheme)
        .ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;

    let is_valid = candidates.iter().any(|candidate| {
        matches_id(candidate.public_key_alg_id(), key.algorithm)
            && candidate.verify_signature(key.key, message, signed.signature()).is_ok()
    });
    if !is_valid {
        return Err(CertificateError::BadSignature.into());
    }
    Ok(HandshakeSignatureValid::assertion())
}

/// Verifies the peer's signature in a TLS 1.3 handshake. The certificate may have any X.509 version.
pub(crate) fn verify_tls13(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let certificate = Certificate::parse(certificate).ok_or(CertificateError::BadEncoding)?;
    let key = SubjectPublicKeyInfoDer::from(certificate.public_key_info);
    rustls::crypto::verify_tls13_signature_with_raw_key(message, &key, signed, algorithms)
}

fn parse_anchor(der: &[u8]) -> Result<TrustAnchor<'static>, TlsError> {
    match webpki::anchor_from_trusted_cert(&CertificateDer::from(der)) {
        Ok(anchor) => Ok(anchor.to_owned()),
        Err(error) => Err(TlsError::Unusable(format!(
            "a trusted certificate isn't a valid X.509 certificate ({error:?})"
        ))),
    }
}

/// Returns whether `encoded`, the content of an AlgorithmIdentifier in DER, identifies the `known` algorithm.
fn matches_id(known: AlgorithmIdentifier, encoded: &[u8]) -> bool {
    known.as_ref() == encoded
}

/// Builds the error for an unsupported signature algorithm, given the content of its AlgorithmIdentifier.
fn unsupported_algorithm(identifier: &[u8]) -> CertificateError {
    CertificateError::UnsupportedSignatureAlgorithmContext {
        signature_algorithm_id: identifier.to_vec(),
        supported_algorithms: Vec::new(),
    }
}

/// Converts a webpki error to the matching rustls error, so that rustls sends the right alert.
fn to_rustls_error(error: &webpki::Error) -> Error {
    use webpki::Error as PkiError;

    match error {
        PkiError::BadDer | PkiError::BadDerTime | PkiError::TrailingData(_) => CertificateError::BadEncoding,
        PkiError::CertNotValidYet { .. } => CertificateError::NotValidYet,
        PkiError::CertExpired { .. } => CertificateError::Expired,
        // An invalid signature means that the issuer has the name of a trust anchor but a different key.
        // Report that as an unknown issuer, as `verify_v1` does.
        PkiError::UnknownIssuer | PkiError::InvalidSignatureForPublicKey => CertificateError::UnknownIssuer,
        PkiError::RequiredEkuNotFoundContext(_) => CertificateError::InvalidPurpose,
        PkiError::UnsupportedSignatureAlgorithmContext(context) => {
            unsupported_algorithm(&context.signature_algorithm_id)
        }
        PkiError::UnsupportedSignatureAlgorithmForPublicKeyContext(context) => {
            unsupported_algorithm(&context.signature_algorithm_id)
        }
        PkiError::UnsupportedCriticalExtension => CertificateError::UnhandledCriticalExtension,
        other => CertificateError::Other(rustls::OtherError(std::sync::Arc::new(other.clone()))),
    }
    .into()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::certificate::tests::{CA, VERSION_1, der};

    #[test]
    fn a_certificate_of_version_1_is_checked() {
        let anchors = Anchors::new(&[der(CA).to_vec()]).unwrap();
        let verify = |certificate: &CertificateDer<'_>, now| {
            let now = UnixTime::since_unix_epoch(Duration::from_secs(now));
            anchors.verify(certificate, &[], now, KeyUsage::server_auth())
        };
        let certificate = der(VERSION_1);
        let valid = 1_800_000_000;
        verify(&certificate, valid).unwrap();
        assert_eq!(verify(&certificate, 1_700_000_000), Err(CertificateError::NotValidYet.into()));
        assert_eq!(verify(&certificate, valid * 4), Err(CertificateError::Expired.into()));
        let mut forged = certificate.to_vec();
        *forged.last_mut().unwrap() ^= 1;
        assert_eq!(verify(&forged.into(), valid), Err(CertificateError::UnknownIssuer.into()));
    }
}
