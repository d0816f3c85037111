//! Requests and responses of OCSP (RFC 6960), in the profile of RFC 5019: one certificate, and no nonce.

use std::hash::{Hash as StdHash, Hasher};

use der::asn1::{GeneralizedTime, Int, OctetString};
use der::{Any, Decode, Encode, Sequence, Tag};
use strongroom_crypto::digest::digest;
use strongroom_model::Hash;
use x509_cert::ext::pkix::CrlReason;

use crate::algorithms::hash_named;
use crate::asn1::{AlgorithmIdentifier, Extension, SubjectPublicKeyInfo, constructed, date, primitive};
use crate::oid::Oid;
use crate::{Chain, Issuer, Result, Revoked, Serial, Unsigned, oid};

/// The hashes by which a request can name an issuer.
const HASHES: [Hash; 4] = [Hash::Sha1, Hash::Sha256, Hash::Sha384, Hash::Sha512];

/// The certificate that a request asks about. Equal requests can have the same response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OcspRequest(CertId);

/// The status of an error response, which has no signature and says nothing about a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OcspResponseStatus {
    /// The request can't be read.
    MalformedRequest = 1,
    /// The responder can't sign now.
    TryLater = 3,
    /// The responder doesn't answer for this certificate.
    Unauthorized = 6,
}

#[derive(Debug, Clone, PartialEq, Eq, Sequence)]
struct CertId {
    algorithm: AlgorithmIdentifier,
    name_hash: OctetString,
    key_hash: OctetString,
    serial: Int,
}

/// The OCSPRequest of RFC 6960, of which [`OcspRequest`] keeps the only `CertID`.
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
    /// Reads a request about exactly one certificate. Ignores its extensions and its signature.
    pub fn read(der: &[u8]) -> Option<Self> {
        let content = OcspRequestMessage::from_der(der).ok()?.tbs_request;
        let [Request { cert_id, .. }] = content.request_list.try_into().ok()?;
        // The response repeats the parameters, so each new value would cost a signature.
        (content.version == 0 && cert_id.algorithm.is_plain()).then_some(Self(cert_id))
    }

    /// Returns the hash of the issuer's key: one of [`key_hashes`].
    pub fn issuer_key_hash(&self) -> &[u8] {
        self.0.key_hash.as_bytes()
    }

    /// Returns the serial number; `None` if no authority issues such a number.
    pub fn serial(&self) -> Option<Serial> {
        Serial::from_integer(&self.0.serial)
    }

    /// Returns whether it has the hashes of an authority's name and key.
    pub fn names_issuer(&self, chain: &Chain) -> bool {
        let own = chain.own();
        let (Some(hash), Ok(name)) = (hash_named(&self.0.algorithm.oid), own.subject.encoded.to_der()) else {
            return false;
        };
        self.issuer_key_hash() == own.content.key.hash(hash)
            && self.0.name_hash.as_bytes() == digest(hash, &[&name])
    }
}

impl StdHash for OcspRequest {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.0.name_hash.as_bytes(), self.issuer_key_hash(), self.0.serial.as_bytes()).hash(state);
    }
}

impl OcspResponseStatus {
    /// Returns the OCSPResponse.
    pub fn der(self) -> Vec<u8> {
        vec![0x30, 3, 0x0a, 1, self as u8]
    }
}

impl Issuer<'_> {
    /// Creates the response about a certificate that the authority has issued.
    ///
    /// The response has no certificates: the client has the issuer's, and Go's library would take one for
    /// that of a delegate.
    ///
    /// # Errors
    /// `InvalidRequest` if the authority has no certificate.
    pub fn ocsp(
        &self,
        request: &OcspRequest,
        revoked: Option<Revoked>,
        this_update: i64,
        next_update: i64,
        now: i64,
    ) -> Result<Unsigned> {
        let time = |seconds| GeneralizedTime::from_date_time(date(seconds));
        let status = match revoked {
            None => Any::new(primitive(0), [])?,
            Some(revoked) => {
                let info = RevokedInfo { time: time(revoked.time), reason: revoked.reason.code() };
                Any::new(constructed(1), Any::encode_from(&info)?.value())?
            }
        };
        let (this_update, next_update) = (time(this_update), time(next_update));
        let content = ResponseData {
            responder_key_hash: OctetString::new(self.imported()?.own().content.key.hash(Hash::Sha1))?,
            produced_at: time(now),
            responses: vec![SingleResponse { cert_id: request.0.clone(), status, this_update, next_update }],
        };
        let signing = self.configuration.signing_algorithm.signing()?;
        Ok(Unsigned::new(&content, signing, self.public_key_info)?.in_ocsp_response())
    }
}

/// Returns the hashes by which a request can name the key of a SubjectPublicKeyInfo: SHA-1, SHA-256, SHA-384
/// and SHA-512.
pub fn key_hashes(public_key_info: &[u8]) -> Vec<Vec<u8>> {
    SubjectPublicKeyInfo::from_der(public_key_info)
        .map(|key| HASHES.map(|hash| key.hash(hash)).to_vec())
        .unwrap_or_default()
}

/// Returns the successful OCSPResponse with a BasicOCSPResponse.
pub(crate) fn response(basic: Vec<u8>) -> der::Result<Vec<u8>> {
    let response_bytes = ResponseBytes {
        response_type: oid::known!("1.3.6.1.5.5.7.48.1.1"),
        response: OctetString::new(basic)?,
    };
    OcspResponse { status: Any::new(Tag::Enumerated, [0])?, response_bytes }.to_der()
}
