//! Audit reports: the lists of an authority's certificates, which AWS writes into a bucket (AWS Private CA
//! User Guide, "Use audit reports with your private CA":
//! <https://docs.aws.amazon.com/privateca/latest/userguide/PcaAuditReport.html>).

mod content;

use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use strongroom_aws::{Access, Caller, Exception, percent_decoded, request_id, s3};
use strongroom_http::HttpResponse;

use crate::access::{ApiCall, Found};
use crate::records::{Report, ReportFormat};
use crate::state::Entry;
use crate::status::Rule;
use crate::view::Time;
use crate::{PrivateCa, errors};

/// How many of an authority's reports stay.
const MAX_REPORTS: usize = 100;
/// How the keys of reports in a bucket begin.
pub(crate) const FOLDER: &str = "audit-report/";

/// The id and the content of the report that was read last. Clients read a long report in many parts.
#[derive(Default)]
pub(crate) struct LastReport(Mutex<Option<(String, Arc<Vec<u8>>)>>);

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

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ReportView {
    audit_report_status: &'static str,
    s3_bucket_name: String,
    s3_key: String,
    created_at: Time,
}

impl PrivateCa {
    pub(crate) fn create_report(&self, call: &ApiCall<'_>, input: CreateInput) -> Result<Value, Exception> {
        self.change(|state| {
            let mut record = self.find_in(state, call, Rule::IN_USE)?.record().clone();
            let issued = state.issued(&record.id);
            let report = Report {
                id: request_id(),
                bucket: input.s3_bucket_name.clone(),
                format: input.audit_report_response_format,
                created: call.now,
                certificates: issued.certificates.len(),
                revocations: issued.revoked.len(),
            };
            let answer = json!({"AuditReportId": report.id, "S3Key": key(&record.id, &report)});
            record.reports.push(report);
            record.reports.drain(..record.reports.len().saturating_sub(MAX_REPORTS));
            Ok((vec![Entry::authority(record)], answer))
        })
    }

    pub(crate) fn describe_report(
        &self,
        call: &ApiCall<'_>,
        input: DescribeInput,
    ) -> Result<ReportView, Exception> {
        let found = self.find(call, Rule::ALWAYS)?;
        let record = found.record();
        let report =
            record.reports.iter().find(|report| report.id == input.audit_report_id).ok_or_else(|| {
                errors::not_found(format!(
                    "AuditReportId isn't one of the CA's latest {MAX_REPORTS} reports."
                ))
            })?;
        Ok(ReportView {
            audit_report_status: if self.is_in_progress(report.created, call.now) {
                "CREATING"
            } else {
                "SUCCESS"
            },
            s3_bucket_name: report.bucket.clone(),
            s3_key: key(&record.id, report),
            created_at: Time(report.created),
        })
    }

    /// Answers a request for a report as S3 does; `None` if it's another request.
    pub(crate) fn fetch_report(
        &self,
        request: &strongroom_http::HttpRequest<'_>,
        access: &Access,
    ) -> Option<HttpResponse> {
        let path = percent_decoded(request.path.as_bytes());
        // The path of a CRL can have any folder.
        let is_meant = matches!(request.method, "GET" | "HEAD") && !path.ends_with(".crl");
        let (in_path, key) = path.split_at(path.rfind(FOLDER).filter(|_| is_meant)?);
        let host = request.headers.get("host").and_then(|host| host.to_str().ok()).unwrap_or_default();
        let is_bucket = |bucket: &str| match in_path.trim_matches('/') {
            "" => host.strip_prefix(bucket).is_some_and(|rest| rest.starts_with('.')),
            named => named == bucket,
        };
        let answer = access.admit(request, &s3::API, &request_id()).and_then(|caller| {
            let (found, report) = self.find_report(&caller, key, is_bucket)?;
            let content = self.content(&found, &report)?;
            let content_type =
                if report.format == ReportFormat::Json { "application/json" } else { "text/csv" };
            let (version, modified) = (&report.id, report.created);
            Ok(s3::Object { content: &content, content_type, version, modified, has_unique_date: true }
                .respond(request))
        });
        Some(answer.unwrap_or_else(|exception| s3::refusal(&exception)))
    }

    fn find_report(
        &self,
        caller: &Caller,
        wanted: &str,
        is_bucket: impl Fn(&str) -> bool,
    ) -> Result<(Found, Report), Exception> {
        self.check_current()?;
        let missing = || {
            let message = "The bucket has no such report: use S3BucketName and S3Key of DescribeCertificateAuthorityAuditReport.";
            Exception::new(404, "NoSuchKey", message)
        };
        let (id, now) = (wanted.split('/').nth(1).unwrap_or_default(), self.clock.now());
        let found = self.lookup(&self.records.read(), id, now).ok_or_else(missing)?;
        let named = found
            .record()
            .reports
            .iter()
            .find(|report| key(id, report) == wanted && is_bucket(&report.bucket));
        let report =
            named.filter(|report| !self.is_in_progress(report.created, now)).ok_or_else(missing)?.clone();
        if found.record().account != caller.account {
            return Err(s3::API.denied("Only the CA's account can read its audit reports."));
        }
        Ok((found, report))
    }

    fn content(&self, found: &Found, report: &Report) -> Result<Arc<Vec<u8>>, Exception> {
        let mut last = self.last_report.0.lock();
        if let Some((_, content)) = last.as_ref().filter(|(id, _)| *id == report.id) {
            return Ok(Arc::clone(content));
        }
        let certificates =
            self.records.read().issued(&found.record().id).certificates.values().cloned().collect();
        let content = Arc::new(content::write(&found.record().arn(), report, certificates)?);
        *last = Some((report.id.clone(), Arc::clone(&content)));
        Ok(content)
    }
}

/// Returns the key of a report in its bucket.
fn key(authority: &str, report: &Report) -> String {
    format!("{FOLDER}{authority}/{}.{}", report.id, report.format.as_str().to_ascii_lowercase())
}
