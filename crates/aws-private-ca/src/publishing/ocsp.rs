//! Answers requests of OCSP, in its profile for many clients (RFC 5019): one certificate for each request,
//! and no nonce.

use std::sync::Arc;

use base64ct::{Base64, Encoding};
use strongroom_aws::s3::http_date;
use strongroom_aws_pki::{OcspRequest, OcspResponseStatus};
use strongroom_http::{HttpRequest, HttpResponse};

use super::Unanswered;
use super::cache::{Basis, Signed};
use crate::PrivateCa;
use crate::status::Rule;

const CONTENT_TYPE: &str = "application/ocsp-response";
/// How long an answer is valid, in seconds.
const LIFE: i64 = 3600;
/// How many places in a path are tried as the start of a request.
const MAX_STARTS: usize = 4;

impl PrivateCa {
    /// Returns `None` if the request isn't one of OCSP.
    pub(super) fn answer_ocsp(&self, request: &HttpRequest<'_>, path: &str) -> Option<HttpResponse> {
        let is_meant = is_meant(request, path);
        let access_request = match request.method {
            "POST" if is_meant => OcspRequest::read(request.body),
            "GET" | "HEAD" => in_path(path),
            _ => return None,
        };
        let body = match access_request.map(|access_request| self.ocsp(access_request)) {
            Some(Ok(signed)) => return Some(authoritative(request, &signed)),
            Some(Err(Unanswered::Unknown)) => OcspResponseStatus::Unauthorized.der(),
            Some(Err(Unanswered::Unavailable)) => OcspResponseStatus::TryLater.der(),
            None if is_meant => OcspResponseStatus::MalformedRequest.der(),
            None => return None,
        };
        Some(HttpResponse { status: 200, headers: vec![("content-type", CONTENT_TYPE.to_owned())], body })
    }

    fn ocsp(&self, access_request: OcspRequest) -> Result<Arc<Signed>, Unanswered> {
        self.check_current().map_err(|_| Unanswered::Unavailable)?;
        let now = self.clock.now();
        let named = || {
            let state = self.records.read();
            let id = state.key_hashes.get(access_request.issuer_key_hash())?;
            let found = self.lookup(&state, id, now)?;
            let certificate = Arc::clone(state.issued(id).certificates.get(&access_request.serial()?)?);
            // The authority's present certificate can have another subject than the one that issued this.
            let last = certificate.import?;
            let imports = if certificate.is_placeholder() { 0..=last } else { last..=last };
            let mut chains = imports.rev().filter_map(|import| state.chain(id, Some(import)));
            let chain = chains.find(|chain| access_request.names_issuer(chain))?;
            (Rule::IN_USE.allows(found.status) && found.record().revocation.has_ocsp()).then_some((
                found,
                certificate,
                chain,
            ))
        };
        let (found, certificate, chain) = named().ok_or(Unanswered::Unknown)?;
        let revoked = certificate.revoked(now);
        let basis =
            Basis { import: certificate.import, revocations: usize::from(revoked.is_some()), life: LIFE };
        if let Some(signed) = self.published.ocsp.get(&access_request, basis, now) {
            return Ok(signed);
        }
        let seconds = now.whole_seconds();
        let unsigned =
            found.issuer(Some(&chain)).ocsp(&access_request, revoked, seconds, seconds + LIFE, seconds);
        let der = self.sign_published(&found, unsigned)?;
        Ok(self.published.ocsp.put(access_request, Signed::new(der, now, basis, revoked.as_slice())))
    }
}

/// Returns the response with a signed answer. RFC 5019 section 6.2 forbids `no-cache` for it, but with
/// `max-age=0` a proxy still shows a revocation at once.
fn authoritative(request: &HttpRequest<'_>, signed: &Signed) -> HttpResponse {
    let mut response = signed.respond(request, CONTENT_TYPE);
    response.headers.extend([
        ("cache-control", "max-age=0, public, no-transform, must-revalidate".to_owned()),
        ("expires", http_date(signed.next_update())),
    ]);
    response
}

/// Returns whether the path or the media type of a request is that of OCSP.
pub(super) fn is_meant(request: &HttpRequest<'_>, path: &str) -> bool {
    let kind = request.headers.get("content-type").map(|kind| kind.as_bytes().to_ascii_lowercase());
    path.starts_with("/ocsp/") || kind.is_some_and(|kind| kind.starts_with(b"application/ocsp-request"))
}

/// Returns the request at the end of a path, in Base64 (RFC 6960 appendix A.1). Some clients don't escape its
/// slashes, so it can begin after any slash. DER's first byte makes it begin with `M`.
pub(super) fn in_path(path: &str) -> Option<OcspRequest> {
    let mut starts = path.match_indices("/M").take(MAX_STARTS);
    starts.find_map(|(at, _)| OcspRequest::read(&Base64::decode_vec(&path[at + 1..]).ok()?))
}
