//! Parses OCSP requests and builds their responses (RFC 6960). The responder follows the lightweight profile
//! of RFC 5019: one certificate in each request, and no nonce.

use std::hash::{Hash as StdHash, Hasher};

use der::asn1::{GeneralizedTime, Int, OctetString};
use der::{Any, Decode, Encode, Sequence, Tag};
use strongroom_crypto::digest::digest;
use strongroom_model::Hash;
use x509_cert::ext::pkix::CrlReason;

use crate::algorithms::hash_from_oid;
use crate::asn1::{AlgorithmIdentifier, Extension, SubjectPublicKeyInfo, constructed, date, primitive};
use crate::oid::Oid;
use crate::{Chain, Issuer, Result, Revoked, Serial, Unsigned, oid};

/// The hash algorithms with which a request can identify an issuer.
const HASHES: [Hash; 4] = [Hash::Sha1, Hash::Sha256, Hash::Sha384, Hash::Sha512];

/// The encoded value of the version `v1`, the only version of OCSP.
const OCSP_VERSION_1: u8 = 0;
/// The OCSPResponseStatus `successful`.
const STATUS_SUCCESSFUL: u8 = 0;

/// An OCSP request, reduced to the certificate that it identifies. Equal requests can share a cached
/// response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OcspRequest(CertId);

/// The status of an OCSP error response, which is unsigned and contains no certificate status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OcspResponseStatus {
    /// The request can't be parsed.
    MalformedRequest = 1,
    /// The responder is temporarily unable to sign.
    TryLater = 3,
    /// The responder isn't responsible for the certificate.
    Unauthorized = 6,
}

#[derive(Debug, Clone, PartialEq, Eq, Sequence)]
struct CertId {
    algorithm: AlgorithmIdentifier,
    name_hash: OctetString,
    key_hash: OctetString,
    serial: Int,
}

/// The complete OCSPRequest structure of RFC 6960. [`OcspRequest`] keeps only its single `CertID`.
#[derive(Sequence)]
struct OcspRequestMessage {
    tbs_request: TbsRequest,
    #[asn1(context_specific = "0", optional = "true")]
    signature: Option<Vec<Any>>,
}

#[derive(Sequence)]
struct TbsRequest {
    #[asn1(context_specific = "0", default = "Default::default")]
    version: u8,
    #[asn1(context_specific = "1", optional = "true")]
    requestor_name: Option<Any>,
    request_list: Vec<Request>,
    #[asn1(context_specific = "2", optional = "true")]
    extensions: Option<Vec<Extension>>,
}

#[derive(Sequence)]
struct Request {
    cert_id: CertId,
    #[asn1(context_specific = "0", optional = "true")]
    extensions: Option<Vec<Extension>>,
}

#[derive(Sequence)]
struct OcspResponse {
    status: Any,
    #[asn1(context_specific = "0")]
    response_bytes: ResponseBytes,
}

#[derive(Sequence)]
struct ResponseBytes {
    response_type: Oid,
    response: OctetString,
}

#[derive(Sequence)]
struct ResponseData {
    #[asn1(context_specific = "2")]
    responder_key_hash: OctetString,
    produced_at: GeneralizedTime,
    responses: Vec<SingleResponse>,
}

#[derive(Sequence)]
struct SingleResponse {
    cert_id: CertId,
    status: Any,
    this_update: GeneralizedTime,
    #[asn1(context_specific = "0")]
    next_update: GeneralizedTime,
}

#[derive(Sequence)]
struct RevokedInfo {
    time: GeneralizedTime,
    #[asn1(context_specific = "0", optional = "true")]
    reason: Option<CrlReason>,
}

impl OcspRequest {
    /// Parses a request for exactly one certificate. The request's extensions and signature are ignored.
    pub fn read(der: &[u8]) -> Option<Self> {
        let content = OcspRequestMessage::from_der(der).ok()?.tbs_request;
        let [Request { cert_id, .. }] = content.request_list.try_into().ok()?;

        // Reject parameters on the hash algorithm. A response must repeat them, so a client could bypass
        // the response cache and force a new signature with each new value.
        if content.version != OCSP_VERSION_1 || !cert_id.algorithm.has_no_parameters() {
            return None;
        }
        Some(Self(cert_id))
    }

    /// Returns the hash of the issuer's key, for comparison with each CA's [`key_hashes`].
    pub fn issuer_key_hash(&self) -> &[u8] {
        self.0.key_hash.as_bytes()
    }

    /// Returns the certificate's serial number, or `None` if the number is negative or needs more than 128
    /// bits. No CA here issues such numbers.
    pub fn serial(&self) -> Option<Serial> {
        Serial::from_integer(&self.0.serial)
    }

    /// Returns whether the request's hashes match both the name and the key of the CA with this chain.
    pub fn names_issuer(&self, chain: &Chain) -> bool {
        let ca_certificate = chain.own();
        let Some(hash) = hash_from_oid(&self.0.algorithm.oid) else { return false };
        let Ok(name) = ca_certificate.subject.encoded.to_der() else { return false };

        self.issuer_key_hash() == ca_certificate.content.key.hash(hash)
            && self.0.name_hash.as_bytes() == digest(hash, &[&name])
    }
}

impl StdHash for OcspRequest {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.0.name_hash.as_bytes(), self.issuer_key_hash(), self.0.serial.as_bytes()).hash(state);
    }
}

impl OcspResponseStatus {
    /// Returns the DER of an OCSPResponse with this status.
    pub fn der(self) -> Vec<u8> {
        // The DER of `SEQUENCE { ENUMERATED status }`: the tag and the length of each, and then the status.
        vec![0x30, 3, 0x0a, 1, self as u8]
    }
}

impl Issuer<'_> {
    /// Creates the response for a certificate that the CA has issued, ready to be signed. The status is
    /// `good` if `revoked` is `None`.
    ///
    /// The response includes no certificates. The client already has the issuer's certificate, and Go's OCSP
    /// library treats an included certificate as that of a delegated responder.
    ///
    /// # Errors
    /// Returns [`InvalidRequest`](crate::PkiError::InvalidRequest) if the CA has no certificate yet.
    pub fn ocsp(
        &self,
        request: &OcspRequest,
        revoked: Option<Revoked>,
        this_update: i64,
        next_update: i64,
        now: i64,
    ) -> Result<Unsigned> {
        let response = SingleResponse {
            cert_id: request.0.clone(),
            status: cert_status(revoked)?,
            this_update: generalized_time(this_update),
            next_update: generalized_time(next_update),
        };
        let content = ResponseData {
            responder_key_hash: OctetString::new(self.imported_chain()?.own().content.key.hash(Hash::Sha1))?,
            produced_at: generalized_time(now),
            responses: vec![response],
        };

        let signing = self.configuration.signing_algorithm.signing()?;
        Ok(Unsigned::new(&content, signing, self.public_key_info)?.in_ocsp_response())
    }
}

/// Encodes a CertStatus, which is either `good [0]` or `revoked [1]`.
fn cert_status(revoked: Option<Revoked>) -> der::Result<Any> {
    let Some(revoked) = revoked else { return Any::new(primitive(0), []) };

    let info = RevokedInfo { time: generalized_time(revoked.time), reason: revoked.reason.code() };
    Any::new(constructed(1), Any::encode_from(&info)?.value())
}

fn generalized_time(seconds: i64) -> GeneralizedTime {
    GeneralizedTime::from_date_time(date(seconds))
}

/// Returns the SHA-1, SHA-256, SHA-384 and SHA-512 hashes by which a request can identify a CA's key. The
/// list is empty if `public_key_info` isn't a valid SubjectPublicKeyInfo.
pub fn key_hashes(public_key_info: &[u8]) -> Vec<Vec<u8>> {
    SubjectPublicKeyInfo::from_der(public_key_info)
        .map(|key| HASHES.map(|hash| key.hash(hash)).to_vec())
        .unwrap_or_default()
}

/// Wraps the DER of a signed BasicOCSPResponse in an OCSPResponse with the status `successful`.
pub(crate) fn successful_response(basic: Vec<u8>) -> der::Result<Vec<u8>> {
    let response_bytes = ResponseBytes { response_type: oid::OCSP_BASIC, response: OctetString::new(basic)? };
    OcspResponse { status: Any::new(Tag::Enumerated, [STATUS_SUCCESSFUL])?, response_bytes }.to_der()
}
