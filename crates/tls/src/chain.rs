//! Checks that a certificate chains to a trusted one, and that the other end has its private key.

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

/// Trusted certificates, and the algorithms for checking others.
#[derive(Clone, Debug)]
pub(crate) struct Anchors {
    anchors: Vec<TrustAnchor<'static>>,
    /// The algorithms for the signatures of handshakes.
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
    /// The algorithms for the signatures of certificates. The first that matches a signature is used.
    certificate_algorithms: Vec<&'static dyn SignatureVerificationAlgorithm>,
}

impl Anchors {
    /// Reads trusted certificates in DER.
    pub(crate) fn new(certificates: &[Vec<u8>]) -> Result<Self, TlsError> {
        let anchor = |der: &Vec<u8>| {
            let der = CertificateDer::from(der.as_slice());
            webpki::anchor_from_trusted_cert(&der).map(|anchor| anchor.to_owned())
        };
        let anchors = certificates.iter().map(anchor).collect::<Result<_, _>>().map_err(|error| {
            TlsError::Unusable(format!("a trusted certificate isn't a valid X.509 certificate ({error:?})"))
        })?;

        let algorithms = provider().signature_verification_algorithms;
        Ok(Self { anchors, algorithms, certificate_algorithms: algorithms.all.to_vec() })
    }

    /// Adds algorithms for the signatures of certificates. They take precedence over the provider's.
    pub(crate) fn with_algorithms(
        mut self,
        algorithms: &[&'static dyn SignatureVerificationAlgorithm],
    ) -> Self {
        self.certificate_algorithms.splice(..0, algorithms.iter().copied());
        self
    }

    /// Checks that a certificate chains to a trusted one and is valid now.
    pub(crate) fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        usage: KeyUsage,
    ) -> Result<(), Error> {
        match EndEntityCert::try_from(certificate) {
            Ok(read) => read
                .verify_for_usage(
                    &self.certificate_algorithms,
                    &self.anchors,
                    intermediates,
                    now,
                    usage,
                    None,
                    None,
                )
                .map(drop)
                .map_err(|error| wrong(&error)),
            Err(webpki::Error::UnsupportedCertVersion) => self.verify_v1(certificate, now),
            Err(error) => Err(wrong(&error)),
        }
    }

    /// Checks a certificate of version 1. A trusted certificate must have signed it directly.
    fn verify_v1(&self, certificate: &CertificateDer<'_>, now: UnixTime) -> Result<(), Error> {
        let read = Certificate::read(certificate).ok_or(CertificateError::BadEncoding)?;
        let is_known = |known: &&dyn SignatureVerificationAlgorithm| {
            is(known.signature_alg_id(), &read.signature_algorithm)
        };
        if !self.certificate_algorithms.iter().any(is_known) {
            return Err(unsupported_algorithm(&read.signature_algorithm).into());
        }

        let signed_by = |anchor: &&TrustAnchor<'_>| {
            anchor.subject.as_ref() == read.issuer
                && PublicKey::read(anchor.subject_public_key_info.as_ref())
                    .is_some_and(|key| is_signed(&self.certificate_algorithms, &key, &read))
        };
        if !self.anchors.iter().any(|anchor| signed_by(&anchor)) {
            return Err(CertificateError::UnknownIssuer.into());
        }
        match now.as_secs() {
            now if now < read.not_before => Err(CertificateError::NotValidYet.into()),
            now if now > read.not_after => Err(CertificateError::Expired.into()),
            _ => Ok(()),
        }
    }
}

/// Checks a handshake's signature in TLS 1.2.
pub(crate) fn verify_tls12(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let read = Certificate::read(certificate).ok_or(CertificateError::BadEncoding)?;
    let key = read.public_key().ok_or(CertificateError::BadEncoding)?;
    let (_, candidates) = algorithms
        .mapping
        .iter()
        .find(|(scheme, _)| *scheme == signed.scheme)
        .ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
    let right = |candidate: &&&dyn SignatureVerificationAlgorithm| {
        is(candidate.public_key_alg_id(), key.algorithm)
            && candidate.verify_signature(key.key, message, signed.signature()).is_ok()
    };
    match candidates.iter().any(|candidate| right(&candidate)) {
        true => Ok(HandshakeSignatureValid::assertion()),
        false => Err(CertificateError::BadSignature.into()),
    }
}

/// Checks a handshake's signature in TLS 1.3.
pub(crate) fn verify_tls13(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let read = Certificate::read(certificate).ok_or(CertificateError::BadEncoding)?;
    let key = SubjectPublicKeyInfoDer::from(read.public_key_info);
    rustls::crypto::verify_tls13_signature_with_raw_key(message, &key, signed, algorithms)
}

/// Checks a certificate's signature with the signer's public key.
fn is_signed(
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    key: &PublicKey<'_>,
    certificate: &Certificate,
) -> bool {
    algorithms.iter().any(|candidate| {
        is(candidate.signature_alg_id(), &certificate.signature_algorithm)
            && is(candidate.public_key_alg_id(), key.algorithm)
            && candidate.verify_signature(key.key, &certificate.signed, &certificate.signature).is_ok()
    })
}

fn is(known: AlgorithmIdentifier, found: &[u8]) -> bool {
    known.as_ref() == found
}

/// Returns the error for the content of an AlgorithmIdentifier.
fn unsupported_algorithm(identifier: &[u8]) -> CertificateError {
    CertificateError::UnsupportedSignatureAlgorithmContext {
        signature_algorithm_id: identifier.to_vec(),
        supported_algorithms: Vec::new(),
    }
}

/// Converts an error of webpki, so that rustls sends the right alert.
fn wrong(error: &webpki::Error) -> Error {
    use webpki::Error as Wrong;
    match error {
        Wrong::BadDer | Wrong::BadDerTime | Wrong::TrailingData(_) => CertificateError::BadEncoding,
        Wrong::CertNotValidYet { .. } => CertificateError::NotValidYet,
        Wrong::CertExpired { .. } => CertificateError::Expired,
        // The second is a CA with the name of a trusted one, and another key. `verify_v1` says the same.
        Wrong::UnknownIssuer | Wrong::InvalidSignatureForPublicKey => CertificateError::UnknownIssuer,
        Wrong::RequiredEkuNotFoundContext(_) => CertificateError::InvalidPurpose,
        Wrong::UnsupportedSignatureAlgorithmContext(context) => {
            unsupported_algorithm(&context.signature_algorithm_id)
        }
        Wrong::UnsupportedSignatureAlgorithmForPublicKeyContext(context) => {
            unsupported_algorithm(&context.signature_algorithm_id)
        }
        Wrong::UnsupportedCriticalExtension => CertificateError::UnhandledCriticalExtension,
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
