//! Audit reports, which list the certificates that a CA has issued and revoked (AWS Private CA User Guide,
//! "Use audit reports with your private CA":
//! <https://docs.aws.amazon.com/privateca/latest/userguide/PcaAuditReport.html>).
//!
//! AWS writes a report to an S3 bucket. Strongroom stores only the report's metadata, and builds the content
//! when an S3 client requests it from the API server.

mod content;

use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use strongroom_aws::{Access, Caller, Exception, percent_decoded, request_id, s3};
use strongroom_http::{HttpRequest, HttpResponse};

use crate::access::{ApiCall, ResolvedAuthority};
use crate::records::{Report, ReportFormat};
use crate::state::Entry;
use crate::status::StatusRule;
use crate::view::WireTime;
use crate::{PrivateCa, errors};

/// The maximum number of reports that are kept for one CA. Creating one more removes the oldest.
const MAX_REPORTS: usize = 100;
/// The prefix of a report's object key in its bucket.
pub(crate) const REPORT_PREFIX: &str = "audit-report/";

/// The ID and the content of the report that was requested last. S3 clients download a long report in many
/// ranges, and each range would otherwise rebuild the whole report.
#[derive(Default)]
pub(crate) struct ReportCache(Mutex<Option<(String, Arc<Vec<u8>>)>>);

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct CreateInput {
    s3_bucket_name: String,
    audit_report_response_format: ReportFormat,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DescribeInput {
    audit_report_id: String,
}

/// The response of `DescribeCertificateAuthorityAuditReport`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ReportView {
    audit_report_status: &'static str,
    s3_bucket_name: String,
    s3_key: String,
    created_at: WireTime,
}

/// The location of the S3 object that an HTTP request names.
struct ObjectLocation<'a> {
    host: &'a str,
    /// The part of the path before the object key, without its outer slashes.
    path_prefix: &'a str,
    key: &'a str,
}

impl ObjectLocation<'_> {
    /// Returns whether the request is for `bucket`. S3 clients put the bucket either at the start of the
    /// path, or at the start of the host name.
    fn is_in_bucket(&self, bucket: &str) -> bool {
        if self.path_prefix.is_empty() {
            self.host.strip_prefix(bucket).is_some_and(|domain| domain.starts_with('.'))
        } else {
            self.path_prefix == bucket
        }
    }
}

impl PrivateCa {
    pub(crate) fn create_report(&self, call: &ApiCall<'_>, input: CreateInput) -> Result<Value, Exception> {
        self.change(|state| {
            let mut record = self.find_authority_in(state, call, StatusRule::IN_USE)?.record().clone();
            let issued = state.issued(&record.id);
            let report = Report {
                id: request_id(),
                bucket: input.s3_bucket_name.clone(),
                format: input.audit_report_response_format,
                created: call.now,
                certificates: issued.certificates.len(),
                revocations: issued.revoked.len(),
            };
            let response = json!({"AuditReportId": report.id, "S3Key": object_key(&record.id, &report)});

            record.reports.push(report);
            let excess = record.reports.len().saturating_sub(MAX_REPORTS);
            record.reports.drain(..excess);
            Ok((vec![Entry::authority(record)], response))
        })
    }

    pub(crate) fn describe_report(
        &self,
        call: &ApiCall<'_>,
        input: DescribeInput,
    ) -> Result<ReportView, Exception> {
        let ca = self.find_authority(call, StatusRule::ALWAYS)?;
        let record = ca.record();
        let Some(report) = record.reports.iter().find(|report| report.id == input.audit_report_id) else {
            return Err(errors::not_found(format!(
                "AuditReportId isn't one of the CA's latest {MAX_REPORTS} reports."
            )));
        };

        let status = if self.is_in_progress(report.created, call.now) { "CREATING" } else { "SUCCESS" };
        Ok(ReportView {
            audit_report_status: status,
            s3_bucket_name: report.bucket.clone(),
            s3_key: object_key(&record.id, report),
            created_at: WireTime(report.created),
        })
    }

    /// Responds to a request for a report in the same way as S3. Returns `None` for any other request.
    pub(crate) fn serve_report(&self, request: &HttpRequest<'_>, access: &Access) -> Option<HttpResponse> {
        let path = percent_decoded(request.path.as_bytes());
        // Leave requests for CRLs to their own handler, even if a CRL's custom path contains `REPORT_PREFIX`.
        if !matches!(request.method, "GET" | "HEAD") || path.ends_with(".crl") {
            return None;
        }

        let (path_prefix, key) = path.split_at(path.rfind(REPORT_PREFIX)?);
        let host = request.headers.get("host").and_then(|host| host.to_str().ok()).unwrap_or_default();
        let location = ObjectLocation { host, path_prefix: path_prefix.trim_matches('/'), key };

        let response = self.report_response(request, access, &location);
        Some(response.unwrap_or_else(|exception| s3::error_response(&exception)))
    }

    fn report_response(
        &self,
        request: &HttpRequest<'_>,
        access: &Access,
        location: &ObjectLocation<'_>,
    ) -> Result<HttpResponse, Exception> {
        let caller = access.authorize(request, &s3::API, &request_id())?;
        let (ca, report) = self.find_report(&caller, location)?;
        let content = self.report_content(&ca, &report)?;

        let object = s3::Object {
            content: &content,
            content_type: match report.format {
                ReportFormat::Json => "application/json",
                ReportFormat::Csv => "text/csv",
            },
            version: &report.id,
            modified: report.created,
            has_unique_date: true,
        };
        Ok(object.respond(request))
    }

    /// Returns the finished report at `location`, and its CA, if the caller may read the report.
    fn find_report(
        &self,
        caller: &Caller,
        location: &ObjectLocation<'_>,
    ) -> Result<(ResolvedAuthority, Report), Exception> {
        self.check_records_are_current()?;
        let now = self.clock.now();

        // The object key is `audit-report/CA_ID/REPORT_ID.FORMAT`.
        let ca_id = location.key.split('/').nth(1).unwrap_or_default();
        let ca = self.lookup(&self.records.read(), ca_id, now).ok_or_else(no_such_report)?;
        let report = ca
            .record()
            .reports
            .iter()
            .find(|report| object_key(ca_id, report) == location.key && location.is_in_bucket(&report.bucket))
            .filter(|report| !self.is_in_progress(report.created, now))
            .cloned()
            .ok_or_else(no_such_report)?;

        if ca.record().account != caller.account {
            return Err(s3::API.denied("Only the CA's account can read its audit reports."));
        }
        Ok((ca, report))
    }

    /// Returns the content of a report, from the cache if it's the report that was requested last.
    fn report_content(&self, ca: &ResolvedAuthority, report: &Report) -> Result<Arc<Vec<u8>>, Exception> {
        let mut cache = self.report_cache.0.lock();
        if let Some((cached_id, content)) = &*cache
            && *cached_id == report.id
        {
            return Ok(Arc::clone(content));
        }

        let certificates =
            self.records.read().issued(&ca.record().id).certificates.values().cloned().collect();
        let content = Arc::new(content::render(&ca.record().arn(), report, certificates)?);
        *cache = Some((report.id.clone(), Arc::clone(&content)));
        Ok(content)
    }
}

/// Returns the S3 object key of a report.
fn object_key(ca_id: &str, report: &Report) -> String {
    format!("{REPORT_PREFIX}{ca_id}/{}.{}", report.id, report.format.as_str().to_ascii_lowercase())
}

fn no_such_report() -> Exception {
    let message = "The bucket has no such report: use S3BucketName and S3Key of \
                   DescribeCertificateAuthorityAuditReport.";
    Exception::new(404, "NoSuchKey", message)
}
