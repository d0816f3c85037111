//! Serves certificate revocation lists (CRLs) and OCSP responses over HTTP.
//!
//! These requests aren't authenticated, so a rejection never gives its reason. They also must not be able to
//! keep the HSM cluster busy. The cluster therefore signs only if the request has a CA's random ID or a
//! certificate's random serial number, and no cached response is still valid.

mod cache;
mod crl;
mod ocsp;

use parking_lot::Mutex;
use strongroom_aws::{Exception, percent_decoded};
use strongroom_aws_pki::{OcspRequest, PkiError, Unsigned};
use strongroom_http::{HttpRequest, HttpResponse};

use crate::PrivateCa;
use crate::access::ResolvedAuthority;
use crate::reports::REPORT_PREFIX;
use cache::Cache;
use crl::CrlId;

/// The state of the CRL and OCSP endpoints.
#[derive(Default)]
pub(crate) struct Publisher {
    crls: Cache<CrlId>,
    /// The highest CRL number that was used but couldn't be stored.
    ///
    /// This lock is also held while a CRL is built, so that concurrent requests wait and then share the CRL.
    unsaved_crl_number: Mutex<u64>,
    ocsp_responses: Cache<OcspRequest>,
}

/// The reason why a CRL or a signed OCSP response can't be served.
#[derive(Debug, Clone, Copy)]
enum PublishError {
    /// No CA publishes the requested CRL or certificate status.
    NotFound,
    /// The HSM cluster or the shared database is unavailable, so the client should retry.
    Unavailable,
}

impl PrivateCa {
    /// Responds to a request for a CRL, or to an OCSP request. Returns `None` for any other request.
    ///
    /// The start of the path is ignored, because a CA's configuration and HTTP proxies can add any prefix.
    pub(crate) fn serve_revocation_request(&self, request: &HttpRequest<'_>) -> Option<HttpResponse> {
        let path = percent_decoded(request.path.as_bytes());
        let mut response = match request.method {
            "GET" | "HEAD" if path.ends_with(".crl") => self.serve_crl(request, &path),
            _ => self.serve_ocsp(request, &path)?,
        };

        // Clients must see a revocation immediately, even behind a caching proxy, so caches must revalidate.
        if response.headers.iter().all(|(name, _)| *name != "cache-control") {
            response.headers.push(("cache-control", "no-cache".to_owned()));
        }
        Some(response)
    }

    /// Signs a CRL or an OCSP response. Logs the reason for a failure, because the client doesn't learn it.
    fn sign_revocation_data(
        &self,
        ca: &ResolvedAuthority,
        unsigned: Result<Unsigned, PkiError>,
    ) -> Result<Vec<u8>, PublishError> {
        let arn = ca.record().arn();
        let signed = unsigned.map_err(Exception::from).and_then(|unsigned| self.keys.sign(&arn, unsigned));

        signed.map_err(|error| {
            tracing::warn!("{arn} can't sign a CRL or an OCSP response: {error}");
            PublishError::Unavailable
        })
    }
}

/// Returns whether a request is for a CRL, an OCSP response or an audit report, and so isn't an API call.
pub(crate) fn is_file_request(request: &HttpRequest<'_>) -> bool {
    let path = percent_decoded(request.path.as_bytes());
    if ocsp::is_addressed_to_ocsp(request, &path) {
        return true;
    }

    matches!(request.method, "GET" | "HEAD")
        && (path.ends_with(".crl") || path.contains(REPORT_PREFIX) || ocsp::request_in_path(&path).is_some())
}
