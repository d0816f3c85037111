//! Serves CRLs and OCSP over HTTP.
//!
//! Anybody can send these requests. So a refusal never says why, and the cluster signs only for a request
//! that names an authority's random id or a certificate's random serial number, and only if no earlier answer
//! is still true.

mod cache;
mod crl;
mod ocsp;

use parking_lot::Mutex;
use strongroom_aws::{Exception, percent_decoded};
use strongroom_aws_pki::{OcspRequest, PkiError, Unsigned};
use strongroom_http::{HttpRequest, HttpResponse};

use crate::PrivateCa;
use crate::access::Found;
use crate::reports::FOLDER;
use cache::Cache;

/// The CRLs and OCSP answers that are signed already.
#[derive(Default)]
pub(crate) struct Published {
    /// By the id of the authority, and the URL of the partition.
    crls: Cache<(String, Option<String>)>,
    /// Held while a CRL is made, so that requests at the same time share it. It has the highest number that
    /// the records couldn't take.
    making: Mutex<u64>,
    ocsp: Cache<OcspRequest>,
}

/// Why a request has no signed answer.
#[derive(Debug, Clone, Copy)]
enum Unanswered {
    /// It names nothing that is published.
    Unknown,
    /// The cluster or etcd doesn't answer.
    Unavailable,
}

impl PrivateCa {
    /// Answers a request for a CRL or of OCSP; `None` if it's another request.
    ///
    /// The authority's configuration and proxies can put anything at the start of the path, so only its end
    /// counts.
    pub(crate) fn publish(&self, request: &HttpRequest<'_>) -> Option<HttpResponse> {
        let path = percent_decoded(request.path.as_bytes());
        let mut response = match request.method {
            "GET" | "HEAD" if path.ends_with(".crl") => self.answer_crl(request, &path),
            _ => self.answer_ocsp(request, &path)?,
        };
        // A revocation must show at once, also behind a proxy.
        if response.headers.iter().all(|(name, _)| *name != "cache-control") {
            response.headers.push(("cache-control", "no-cache".to_owned()));
        }
        Some(response)
    }

    fn sign_published(
        &self,
        found: &Found,
        unsigned: Result<Unsigned, PkiError>,
    ) -> Result<Vec<u8>, Unanswered> {
        let arn = found.record().arn();
        let signed = unsigned.map_err(Exception::from).and_then(|unsigned| self.keys.sign(&arn, unsigned));
        signed.map_err(|error| {
            tracing::warn!("{arn} can't sign a CRL or an OCSP response: {error}");
            Unanswered::Unavailable
        })
    }
}

/// Returns whether a request is for a CRL or an audit report, or one of OCSP.
pub(crate) fn is_for_file(request: &HttpRequest<'_>) -> bool {
    let path = percent_decoded(request.path.as_bytes());
    let is_named = || path.ends_with(".crl") || path.contains(FOLDER) || ocsp::in_path(&path).is_some();
    ocsp::is_meant(request, &path) || (matches!(request.method, "GET" | "HEAD") && is_named())
}
