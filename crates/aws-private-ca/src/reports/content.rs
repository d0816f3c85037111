//! Renders an audit report as JSON or CSV, with one row for each certificate.

use std::sync::Arc;

use serde_json::Value;
use strongroom_aws::{Exception, Timestamp};
use strongroom_aws_pki::Summary;

use crate::arn::AuthorityArn;
use crate::records::{CertificateRecord, Report, ReportFormat};

const COLUMNS: [&str; 11] = [
    "awsAccountId",
    "requestedByServicePrincipal",
    "certificateArn",
    "serial",
    "subject",
    "notBefore",
    "notAfter",
    "issuedAt",
    "revokedAt",
    "revocationReason",
    "templateArn",
];

/// The values for [`COLUMNS`]. JSON omits an absent value, and CSV leaves its field empty.
type Row = [Option<String>; COLUMNS.len()];

/// Renders a report from a CA's `certificates`. Certificates and revocations that are newer than the report
/// are left out.
pub(super) fn render(
    arn: &AuthorityArn,
    report: &Report,
    mut certificates: Vec<Arc<CertificateRecord>>,
) -> Result<Vec<u8>, Exception> {
    certificates.retain(|certificate| certificate.number < report.certificates);
    certificates.sort_unstable_by_key(|certificate| certificate.number);

    let rows = certificates.iter().map(|certificate| row(arn, report, certificate));
    let text = match report.format {
        ReportFormat::Json => render_json(rows)?,
        ReportFormat::Csv => render_csv(rows)?,
    };
    Ok(text.into_bytes())
}

fn row(arn: &AuthorityArn, report: &Report, certificate: &CertificateRecord) -> Result<Row, Exception> {
    // A placeholder holds only the revocation of a certificate that was lost in a restore, so the columns
    // that describe the issuance stay empty.
    let has_certificate = !certificate.is_placeholder();
    let summary = if has_certificate { Some(Summary::of(&certificate.der.0)?) } else { None };
    let revocation = certificate.revocation.filter(|revocation| revocation.number < report.revocations);

    Ok([
        Some(certificate.account.to_string()),
        // `requestedByServicePrincipal` is always empty, because no AWS service calls Strongroom.
        None,
        Some(arn.certificate_arn(certificate.serial)),
        Some(certificate.serial.with_colons()),
        summary.as_ref().map(|summary| summary.subject.clone()),
        summary.as_ref().map(|summary| format_time(Timestamp::from_seconds(summary.not_before))),
        summary.as_ref().map(|summary| format_time(Timestamp::from_seconds(summary.not_after))),
        if has_certificate { Some(format_time(certificate.issued)) } else { None },
        revocation.map(|revocation| format_time(revocation.time)),
        revocation.map(|revocation| revocation.reason.to_string()),
        if has_certificate { Some(certificate.template.clone()) } else { None },
    ])
}

/// Formats a time in ISO 8601 with the offset `+0000` instead of `Z`.
fn format_time(time: Timestamp) -> String {
    time.to_text().replace('Z', "+0000")
}

/// Renders a JSON array with one object on each line.
fn render_json(rows: impl Iterator<Item = Result<Row, Exception>>) -> Result<String, Exception> {
    let mut text = "[\n".to_owned();
    for (index, row) in rows.enumerate() {
        let members = COLUMNS.into_iter().zip(row?).filter_map(|(name, value)| Some((name, value?)));
        if index > 0 {
            text.push_str(",\n");
        }
        text.push_str(&Value::from_iter(members).to_string());
    }

    Ok(text + "\n]\n")
}

/// Renders CSV with a header line.
fn render_csv(rows: impl Iterator<Item = Result<Row, Exception>>) -> Result<String, Exception> {
    let mut text = COLUMNS.join(",") + "\n";
    for row in rows {
        let fields = row?.map(|value| csv_field(value.unwrap_or_default()));
        text.push_str(&fields.join(","));
        text.push('\n');
    }

    Ok(text)
}

/// Quotes a field if RFC 4180 requires it.
///
/// Spreadsheet formulas need no escaping, because the only free text is a certificate's subject, which always
/// starts with the name of an attribute.
fn csv_field(value: String) -> String {
    if value.contains([',', '"', '\r', '\n']) { format!("\"{}\"", value.replace('"', "\"\"")) } else { value }
}
