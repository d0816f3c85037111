//! Issues, returns and revokes certificates.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{Exception, shown};
use strongroom_aws_pki::{
    ApiPassthrough, Order, RevocationReason, Serial, SigningAlgorithm, Summary, Template, Validity,
    certificate_pem,
};

use crate::access::{ApiCall, Found};
use crate::records::{Bytes, CertificateRecord, Revocation, UsageMode, is_token_valid};
use crate::revocation::CrlIssuer;
use crate::state::{Entry, State};
use crate::status::Rule;
use crate::{PrivateCa, errors, serials};

/// The greatest number of an authority's certificates. AWS allows more without a complete CRL, but the daemon
/// has all in memory.
const MAX_CERTIFICATES: usize = 1_000_000;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct IssueInput {
    api_passthrough: Option<ApiPassthrough>,
    csr: Bytes,
    signing_algorithm: SigningAlgorithm,
    template_arn: Option<String>,
    validity: Validity,
    validity_not_before: Option<Validity>,
    idempotency_token: Option<String>,
    return_values: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct GetInput {
    certificate_arn: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct RevokeInput {
    certificate_serial: String,
    revocation_reason: RevocationReason,
}

impl PrivateCa {
    pub(crate) fn issue_certificate(
        &self,
        call: &ApiCall<'_>,
        input: IssueInput,
    ) -> Result<Value, Exception> {
        let found = self.find(call, Rule::ALWAYS)?;
        let template = template(call, &found, input.template_arn.as_deref())?;
        let rule = if template.is_root() { Rule::ISSUE_OWN } else { Rule::ISSUE };
        rule.check(found.status)?;
        let wants_certificate = input.return_values.as_deref() == Some("CERTIFICATE");
        if wants_certificate {
            found.authorize(call, "GetCertificate")?;
        }
        let id = &found.record().id;
        let earlier = |state: &State| {
            let key = (call.caller.account.clone(), input.idempotency_token.clone()?);
            state
                .issued(id)
                .tokens
                .get(&key)
                .filter(|earlier| is_token_valid(earlier.issued, call.now))
                .cloned()
        };
        let known = earlier(&self.records.read());
        let record = match known {
            Some(record) => record,
            None => {
                // The records aren't locked while the cluster signs, so the state and the token are checked
                // again.
                let signed = self.sign_certificate(call, &found, template, &input)?;
                self.change(|state| {
                    self.find_in(state, call, rule)?;
                    if let Some(record) = earlier(state) {
                        return Ok((Vec::new(), record));
                    }
                    let record =
                        Arc::new(CertificateRecord { number: next_number(state, id)?, ..signed.clone() });
                    Ok((
                        vec![Entry::Certificate(id.clone(), record.serial, Some(Arc::clone(&record)))],
                        record,
                    ))
                })?
            }
        };
        let mut answer = if wants_certificate { texts(&self.records.read(), id, &record) } else { json!({}) };
        answer["CertificateArn"] = found.record().arn().of_certificate(record.serial).into();
        Ok(answer)
    }

    fn sign_certificate(
        &self,
        call: &ApiCall<'_>,
        found: &Found,
        template: Template,
        input: &IssueInput,
    ) -> Result<CertificateRecord, Exception> {
        let authority = found.record();
        let (number, issuer) = {
            let state = self.records.read();
            (next_number(&state, &authority.id)?, crl_issuer(&state, found))
        };
        let urls = authority.revocation.urls(self.revocation_url.wait(), &authority.id, number, issuer);
        let serial = serials::generate(&authority.id);
        let order = Order {
            csr: &input.csr.0,
            signing_algorithm: input.signing_algorithm,
            template,
            passthrough: input.api_passthrough.as_ref(),
            validity: &input.validity,
            not_before: input.validity_not_before.as_ref(),
            serial,
            now: call.now.whole_seconds(),
            is_short_lived: authority.usage_mode == UsageMode::ShortLived,
            crl_url: urls.crl.as_deref(),
            ocsp_url: urls.ocsp.as_deref(),
        };
        let der =
            self.keys.sign(&authority.arn(), found.issuer(found.chain.as_deref()).certificate(&order)?)?;
        Ok(CertificateRecord {
            serial,
            number,
            not_after: Summary::of(&der)?.not_after,
            der: Bytes(der),
            issued: call.now,
            account: call.caller.account.clone(),
            template: template.arn(authority.region.partition()),
            import: authority.import.filter(|_| !template.is_root()),
            token: input.idempotency_token.clone(),
            partition: urls.partition,
            revocation: None,
        })
    }

    pub(crate) fn get_certificate(&self, call: &ApiCall<'_>, input: GetInput) -> Result<Value, Exception> {
        let state = self.records.read();
        let found = self.find_in(&state, call, Rule::WITH_ISSUED)?;
        let id = &found.record().id;
        let serial = found.record().arn().serial_in(&input.certificate_arn)?;
        let record = certificate(&state, id, serial, "CertificateArn")?;
        if record.is_placeholder() {
            return Err(errors::not_found("The certificate is revoked, and a restore has lost its content."));
        }
        if self.is_in_progress(record.issued, call.now) {
            return Err(errors::in_progress("The certificate isn't ready. Retry the request."));
        }
        Ok(texts(&state, id, record))
    }

    pub(crate) fn revoke_certificate(
        &self,
        call: &ApiCall<'_>,
        input: RevokeInput,
    ) -> Result<Value, Exception> {
        self.change(|state| {
            let found = self.find_in(state, call, Rule::ALWAYS)?;
            let id = &found.record().id;
            let record = Serial::read(&input.certificate_serial)
                .ok_or_else(|| {
                    errors::invalid_request(format!(
                        "CertificateSerial must be up to 16 bytes in hexadecimal, with or without colons, and is {}.",
                        shown(&input.certificate_serial)
                    ))
                })
                .and_then(|serial| {
                    let known = certificate(state, id, serial, "CertificateSerial").cloned();
                    known.or_else(|unknown| placeholder(state, call, &found, serial).ok_or(unknown))
                });
            // Terraform looks for these words, also when it destroys a root that never became active.
            if record.as_ref().is_ok_and(|record| record.import.is_none()) {
                return Err(errors::invalid_request(
                    "Self-signed certificate can not be revoked. Remove it where clients trust it.",
                ));
            }
            Rule::WITH_ISSUED.check(found.status)?;
            let record = record?;
            Rule::IN_USE.check(found.status)?;
            check_revocable(call, &found, &record)?;
            let number = state.issued(id).revoked.len();
            let revocation = Some(Revocation { number, time: call.now, reason: input.revocation_reason });
            let record = Arc::new(CertificateRecord { revocation, ..record });
            Ok((vec![Entry::Certificate(id.clone(), record.serial, Some(record))], json!({})))
        })
    }
}

/// Returns the template that a call names, if the caller may use it.
fn template(call: &ApiCall<'_>, found: &Found, arn: Option<&str>) -> Result<Template, Exception> {
    let partition = call.caller.region.partition();
    let template = arn.map(|arn| Template::read(arn, partition)).transpose()?.unwrap_or_default();
    if template.is_for_other_accounts() || found.record().account == call.caller.account {
        return Ok(template);
    }
    Err(errors::access_denied(format!(
        "TemplateArn is {}, which only the CA's owner can use, whatever the policy says.",
        template.arn(partition)
    )))
}

fn next_number(state: &State, id: &str) -> Result<usize, Exception> {
    let number = state.issued(id).certificates.len();
    if number < MAX_CERTIFICATES {
        return Ok(number);
    }
    Err(errors::limit_exceeded(format!(
        "A CA issues at most {MAX_CERTIFICATES} certificates: create another."
    )))
}

/// Compares an authority's present certificate with its earlier ones.
fn crl_issuer(state: &State, found: &Found) -> CrlIssuer {
    let (id, Some(present)) = (&found.record().id, &found.chain) else { return CrlIssuer::ORIGINAL };
    let is_same = |import| state.chain(id, Some(import)).is_some_and(|chain| chain.is_same_issuer(present));
    let latest = found.record().import.unwrap_or_default();
    CrlIssuer {
        first_import: (0..latest).find(|import| is_same(*import)).unwrap_or(latest),
        signs_complete_crl: state.issued(id).complete_crl_import.is_none_or(is_same),
    }
}

fn certificate<'a>(
    state: &'a State,
    id: &str,
    serial: Serial,
    member: &str,
) -> Result<&'a CertificateRecord, Exception> {
    state.issued(id).certificates.get(&serial).map(Arc::as_ref).ok_or_else(|| {
        errors::not_found(format!(
            "{member} has the serial number {}, and this CA has issued no such certificate.",
            serial.with_colons()
        ))
    })
}

/// Returns a record for a certificate that the authority may have issued between a backup and its restore.
fn placeholder(
    state: &State,
    call: &ApiCall<'_>,
    found: &Found,
    serial: Serial,
) -> Option<CertificateRecord> {
    let authority = found.record();
    if !authority.revokes_any_serial && !serials::is_own(&authority.id, serial) {
        return None;
    }
    Some(CertificateRecord {
        serial,
        number: state.issued(&authority.id).certificates.len(),
        der: Bytes(Vec::new()),
        not_after: found.chain.as_ref()?.not_after(),
        issued: call.now,
        account: authority.account.clone(),
        template: String::new(),
        import: authority.import,
        token: None,
        partition: None,
        revocation: None,
    })
}

/// Returns the answer with a certificate and its chain.
fn texts(state: &State, id: &str, record: &CertificateRecord) -> Value {
    let mut answer = json!({"Certificate": certificate_pem(&record.der.0)});
    if let Some(chain) = state.chain(id, record.import) {
        answer["CertificateChain"] = chain.for_issued().into();
    }
    answer
}

fn check_revocable(call: &ApiCall<'_>, found: &Found, record: &CertificateRecord) -> Result<(), Exception> {
    if ![&found.record().account, &record.account].contains(&&call.caller.account) {
        return Err(errors::access_denied(
            "CertificateSerial names a certificate of another account. Only that account and the CA's owner can revoke it.",
        ));
    }
    if let Some(Revocation { time, .. }) = record.revocation {
        return Err(errors::already_processed(format!(
            "The certificate was already revoked at {}.",
            time.to_text()
        )));
    }
    if record.not_after < call.now.whole_seconds() {
        return Err(errors::invalid_request(
            "CertificateSerial names a certificate that has expired. It can't be revoked, and no client accepts it.",
        ));
    }
    Ok(())
}
