//! The content of an audit report.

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

type Row = [Option<String>; COLUMNS.len()];

/// Writes a report with the certificates and the revocations that there were when it was created.
pub(super) fn write(
    arn: &AuthorityArn,
    report: &Report,
    mut certificates: Vec<Arc<CertificateRecord>>,
) -> Result<Vec<u8>, Exception> {
    certificates.retain(|certificate| certificate.number < report.certificates);
    certificates.sort_unstable_by_key(|certificate| certificate.number);
    let (start, line, between, end): (_, fn(&Row) -> String, _, _) = match report.format {
        ReportFormat::Json => ("[\n".to_owned(), json, ",\n", "\n]\n"),
        ReportFormat::Csv => (COLUMNS.join(",") + "\n", csv, "", ""),
    };
    let mut text = start;
    for (index, certificate) in certificates.iter().enumerate() {
        text.push_str(if index == 0 { "" } else { between });
        text.push_str(&line(&row(arn, report, certificate)?));
    }
    Ok((text + end).into_bytes())
}

fn row(arn: &AuthorityArn, report: &Report, certificate: &CertificateRecord) -> Result<Row, Exception> {
    let summary = (!certificate.is_placeholder()).then(|| Summary::of(&certificate.der.0)).transpose()?;
    let revocation = certificate.revocation.filter(|revocation| revocation.number < report.revocations);
    let time = |time: Timestamp| time.to_text().replace('Z', "+0000");
    Ok([
        Some(certificate.account.to_string()),
        None,
        Some(arn.of_certificate(certificate.serial)),
        Some(certificate.serial.with_colons()),
        summary.as_ref().map(|summary| summary.subject.clone()),
        summary.as_ref().map(|summary| time(Timestamp::from_seconds(summary.not_before))),
        summary.as_ref().map(|summary| time(Timestamp::from_seconds(summary.not_after))),
        summary.as_ref().map(|_| time(certificate.issued)),
        revocation.map(|revocation| time(revocation.time)),
        revocation.map(|revocation| revocation.reason.to_string()),
        summary.as_ref().map(|_| certificate.template.clone()),
    ])
}

fn json(row: &Row) -> String {
    let members = COLUMNS.iter().zip(row).filter_map(|(name, value)| Some((*name, value.as_deref()?)));
    Value::from_iter(members).to_string()
}

/// Returns a line by RFC 4180. A subject begins with the name of an attribute, so no spreadsheet takes it for
/// a formula.
fn csv(row: &Row) -> String {
    let field = |value: &Option<String>| match value.as_deref().unwrap_or_default() {
        text if text.contains([',', '"', '\r', '\n']) => format!("\"{}\"", text.replace('"', "\"\"")),
        text => text.to_owned(),
    };
    row.iter().map(field).collect::<Vec<_>>().join(",") + "\n"
}
