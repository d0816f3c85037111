//! An OCSP responder with the lightweight profile of RFC 5019: each request is about one certificate, and
//! responses have no nonce, so they can be cached.

use std::sync::Arc;

use base64ct::{Base64, Encoding};
use strongroom_aws::Timestamp;
use strongroom_aws::s3::http_date;
use strongroom_aws_pki::{Chain, OcspRequest, OcspResponseStatus};
use strongroom_http::{HttpRequest, HttpResponse};

use super::PublishError;
use super::cache::{ResponseInputs, SignedResponse};
use crate::PrivateCa;
use crate::access::ResolvedAuthority;
use crate::records::CertificateRecord;
use crate::status::StatusRule;

const CONTENT_TYPE: &str = "application/ocsp-response";
/// How long a response is valid.
const RESPONSE_LIFETIME_SECONDS: i64 = 3600;
/// The maximum number of positions in a path at which decoding an OCSP request is attempted.
const MAX_DECODE_ATTEMPTS: usize = 4;

/// The certificate that an OCSP request is about.
struct QueriedCertificate {
    certificate: Arc<CertificateRecord>,
    ca: ResolvedAuthority,
    /// The CA certificate that the request names as the issuer.
    issuer_chain: Arc<Chain>,
}

impl PrivateCa {
    /// Responds to an OCSP request. Returns `None` if the HTTP request isn't one.
    pub(super) fn serve_ocsp(&self, request: &HttpRequest<'_>, path: &str) -> Option<HttpResponse> {
        let is_for_ocsp = is_addressed_to_ocsp(request, path);
        let ocsp_request = match request.method {
            "POST" if is_for_ocsp => OcspRequest::read(request.body),
            "GET" | "HEAD" => request_in_path(path),
            _ => return None,
        };

        let error_status = match ocsp_request {
            Some(ocsp_request) => match self.cached_or_new_ocsp_response(ocsp_request) {
                Ok(signed) => return Some(successful_response(request, &signed)),
                Err(PublishError::NotFound) => OcspResponseStatus::Unauthorized,
                Err(PublishError::Unavailable) => OcspResponseStatus::TryLater,
            },
            None if is_for_ocsp => OcspResponseStatus::MalformedRequest,
            None => return None,
        };

        // OCSP reports errors in the body, with the HTTP status 200.
        let headers = vec![("content-type", CONTENT_TYPE.to_owned())];
        Some(HttpResponse { status: 200, headers, body: error_status.der() })
    }

    fn cached_or_new_ocsp_response(&self, request: OcspRequest) -> Result<Arc<SignedResponse>, PublishError> {
        self.check_records_are_current().map_err(|_| PublishError::Unavailable)?;
        let now = self.clock.now();
        let QueriedCertificate { certificate, ca, issuer_chain } =
            self.find_queried_certificate(&request, now).ok_or(PublishError::NotFound)?;

        let revoked = certificate.revocation_entry(now);
        let inputs = ResponseInputs {
            import_number: certificate.import,
            revocation_count: usize::from(revoked.is_some()),
            lifetime_seconds: RESPONSE_LIFETIME_SECONDS,
        };
        let cache = &self.publisher.ocsp_responses;
        if let Some(cached) = cache.get(&request, inputs, now) {
            return Ok(cached);
        }

        let this_update = now.whole_seconds();
        let next_update = this_update + RESPONSE_LIFETIME_SECONDS;
        let produced_at = this_update;
        let unsigned =
            ca.issuer(Some(&issuer_chain)).ocsp(&request, revoked, this_update, next_update, produced_at);
        let der = self.sign_revocation_data(&ca, unsigned)?;
        Ok(cache.insert(request, SignedResponse::new(der, now, inputs, revoked.as_slice())))
    }

    /// Finds the certificate that a request is about. Returns `None` if no CA has issued the certificate, or
    /// if its CA doesn't serve OCSP.
    fn find_queried_certificate(&self, request: &OcspRequest, now: Timestamp) -> Option<QueriedCertificate> {
        let state = self.records.read();
        let ca_id = state.key_hashes.get(request.issuer_key_hash())?;
        let ca = self.lookup(&state, ca_id, now)?;
        if !StatusRule::IN_USE.allows(ca.status) || !ca.record().revocation.has_ocsp() {
            return None;
        }
        let certificate = Arc::clone(state.issued(ca_id).certificates.get(&request.serial()?)?);

        // Find the CA certificate that issued this certificate. A CA can have had several, with different
        // subjects, and `import` is the number of the right one. A placeholder stands for a certificate that
        // was lost in a restore. Its issuer is unknown, so try every CA certificate up to `import`.
        let import = certificate.import?;
        let first_import = if certificate.is_placeholder() { 0 } else { import };
        let issuer_chain = (first_import..=import)
            .rev()
            .filter_map(|import| state.chain(ca_id, Some(import)))
            .find(|chain| request.names_issuer(chain))?;

        Some(QueriedCertificate { certificate, ca, issuer_chain })
    }
}

/// Returns the HTTP response for a signed OCSP response. Proxies must show a revocation immediately, but RFC
/// 5019 section 6.2 forbids `no-cache` here, so the response uses `max-age=0` instead.
fn successful_response(request: &HttpRequest<'_>, signed: &SignedResponse) -> HttpResponse {
    let mut response = signed.respond(request, CONTENT_TYPE);
    response.headers.extend([
        ("cache-control", "max-age=0, public, no-transform, must-revalidate".to_owned()),
        ("expires", http_date(signed.next_update())),
    ]);
    response
}

/// Returns whether the path or the media type marks an HTTP request as OCSP, even if its content is
/// malformed.
pub(super) fn is_addressed_to_ocsp(request: &HttpRequest<'_>, path: &str) -> bool {
    let media_type = request.headers.get("content-type").map(|value| value.as_bytes().to_ascii_lowercase());
    path.starts_with("/ocsp/")
        || media_type.is_some_and(|value| value.starts_with(b"application/ocsp-request"))
}

/// Decodes the OCSP request that a GET request has at the end of its path, in Base64 (RFC 6960 appendix A.1).
///
/// Some clients don't escape the slashes in the Base64, so the OCSP request can start after any slash. Its
/// first character is always `M`, which encodes the start of DER's `SEQUENCE` tag.
pub(super) fn request_in_path(path: &str) -> Option<OcspRequest> {
    let mut candidates = path.match_indices("/M").take(MAX_DECODE_ATTEMPTS);
    candidates.find_map(|(slash, _)| OcspRequest::read(&Base64::decode_vec(&path[slash + 1..]).ok()?))
}
