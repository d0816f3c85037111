//! The operations `IssueCertificate`, `GetCertificate` and `RevokeCertificate`.
//!
//! Each certificate that is imported for a certificate authority (CA) has an *import number*, starting at 0.
//! The `import` field of an issued certificate is the number of the CA certificate that issued it, or `None`
//! if the certificate is self-signed.
//!
//! Restoring a backup loses the certificates that were issued after the backup. They can still be revoked,
//! and the revocation is then stored in a *placeholder*: a record without the certificate itself.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{Exception, quoted};
use strongroom_aws_pki::{
    ApiPassthrough, Chain, Order, RevocationReason, Serial, SigningAlgorithm, Summary, Template, Validity,
    certificate_pem,
};

use crate::access::{ApiCall, ResolvedAuthority};
use crate::records::{Bytes, CertificateRecord, Revocation, UsageMode, is_token_valid};
use crate::revocation::CrlIssuer;
use crate::state::{Entry, State};
use crate::status::StatusRule;
use crate::{PrivateCa, errors, serials};

/// The maximum number of certificates that one CA can issue. AWS allows more if the CA has no complete CRL.
/// Here the limit always applies, because the daemon keeps all certificates in memory.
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
        // The status that the CA needs depends on the template, so the status is checked after the template.
        let ca = self.find_authority(call, StatusRule::ALWAYS)?;
        let template = resolve_template(call, &ca, input.template_arn.as_deref())?;
        let rule = if template.is_root() { StatusRule::ISSUE_SELF_SIGNED } else { StatusRule::ISSUE };
        rule.check(ca.status)?;

        let returns_certificate = input.return_values.as_deref() == Some("CERTIFICATE");
        if returns_certificate {
            ca.authorize(call, "GetCertificate")?;
        }

        let ca_id = &ca.record().id;
        let duplicate = find_by_token(&self.records.read(), call, ca_id, input.idempotency_token.as_deref());
        let certificate = match duplicate {
            Some(certificate) => certificate,
            None => {
                let signed = self.sign_certificate(call, &ca, template, &input)?;
                self.commit_certificate(call, rule, ca_id, &signed)?
            }
        };

        let mut response = if returns_certificate {
            pem_response(&self.records.read(), ca_id, &certificate)
        } else {
            json!({})
        };
        response["CertificateArn"] = ca.record().arn().certificate_arn(certificate.serial).into();
        Ok(response)
    }

    /// Builds a certificate, and signs it in the HSM cluster. The returned record isn't committed yet.
    fn sign_certificate(
        &self,
        call: &ApiCall<'_>,
        ca: &ResolvedAuthority,
        template: Template,
        input: &IssueInput,
    ) -> Result<CertificateRecord, Exception> {
        let authority = ca.record();
        let state = self.records.read();
        let number = next_certificate_number(&state, &authority.id)?;
        let crl_issuer = current_crl_issuer(&state, ca);
        drop(state);

        let urls = authority.revocation.urls(self.revocation_url.wait(), &authority.id, number, crl_issuer);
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

        let unsigned = ca.issuer(ca.chain.as_deref()).certificate(&order)?;
        let der = self.keys.sign(&authority.arn(), unsigned)?;

        Ok(CertificateRecord {
            serial,
            number,
            not_after: Summary::of(&der)?.not_after,
            der: Bytes(der),
            issued: call.now,
            account: call.caller.account.clone(),
            template: template.arn(authority.region.partition()),
            import: if template.is_root() { None } else { authority.import },
            token: input.idempotency_token.clone(),
            partition: urls.partition,
            revocation: None,
        })
    }

    /// Commits a signed certificate, and returns its record. If a concurrent request with the same
    /// idempotency token was faster, returns that request's certificate instead.
    fn commit_certificate(
        &self,
        call: &ApiCall<'_>,
        rule: StatusRule,
        ca_id: &str,
        signed: &CertificateRecord,
    ) -> Result<Arc<CertificateRecord>, Exception> {
        self.change(|state| {
            // The records weren't locked while the cluster signed, so the status and the token are checked
            // again.
            self.find_authority_in(state, call, rule)?;
            if let Some(duplicate) = find_by_token(state, call, ca_id, signed.token.as_deref()) {
                return Ok((Vec::new(), duplicate));
            }

            let number = next_certificate_number(state, ca_id)?;
            let record = Arc::new(CertificateRecord { number, ..signed.clone() });
            Ok((vec![Entry::certificate(ca_id, Arc::clone(&record))], record))
        })
    }

    pub(crate) fn get_certificate(&self, call: &ApiCall<'_>, input: GetInput) -> Result<Value, Exception> {
        let state = self.records.read();
        let ca = self.find_authority_in(&state, call, StatusRule::WITH_ISSUED)?;
        let ca_id = &ca.record().id;

        let serial = ca.record().arn().parse_certificate_arn(&input.certificate_arn)?;
        let Some(certificate) = state.issued(ca_id).certificates.get(&serial) else {
            return Err(certificate_not_found("CertificateArn", serial));
        };

        if certificate.is_placeholder() {
            return Err(errors::not_found("The certificate is revoked, and a restore has lost its content."));
        }
        if self.is_in_progress(certificate.issued, call.now) {
            return Err(errors::in_progress("The certificate isn't ready. Retry the request."));
        }
        Ok(pem_response(&state, ca_id, certificate))
    }

    pub(crate) fn revoke_certificate(
        &self,
        call: &ApiCall<'_>,
        input: RevokeInput,
    ) -> Result<Value, Exception> {
        self.change(|state| {
            let ca = self.find_authority_in(state, call, StatusRule::ALWAYS)?;
            let lookup = find_by_serial(state, call, &ca, &input.certificate_serial);

            // Reject a self-signed certificate before checking the CA's status. Terraform looks for this
            // message even when it destroys a root CA that never became active.
            let is_self_signed = lookup.as_ref().is_ok_and(|certificate| certificate.import.is_none());
            if is_self_signed {
                return Err(errors::invalid_request(
                    "Self-signed certificate can not be revoked. Remove it where clients trust it.",
                ));
            }

            // The status is checked twice, to get this order of errors: a CA that can't have issued anything,
            // then an unknown certificate, then a CA that has expired or awaits its own certificate.
            StatusRule::WITH_ISSUED.check(ca.status)?;
            let mut certificate = lookup?;
            StatusRule::IN_USE.check(ca.status)?;
            check_revocable(call, &ca, &certificate)?;

            let ca_id = &ca.record().id;
            let number = state.issued(ca_id).revoked.len();
            certificate.revocation =
                Some(Revocation { number, time: call.now, reason: input.revocation_reason });
            Ok((vec![Entry::certificate(ca_id, Arc::new(certificate))], json!({})))
        })
    }
}

/// Returns the template that a request names, or the default template, if the caller may use it.
fn resolve_template(
    call: &ApiCall<'_>,
    ca: &ResolvedAuthority,
    arn: Option<&str>,
) -> Result<Template, Exception> {
    let partition = call.caller.region.partition();
    let template = match arn {
        Some(arn) => Template::read(arn, partition)?,
        None => Template::default(),
    };

    if template.is_for_other_accounts() || ca.record().account == call.caller.account {
        return Ok(template);
    }
    Err(errors::access_denied(format!(
        "TemplateArn is {}, which only the CA's owner can use, whatever the policy says.",
        template.arn(partition)
    )))
}

/// Returns the certificate that the caller's account has requested with an idempotency token, if the token is
/// still valid.
fn find_by_token(
    state: &State,
    call: &ApiCall<'_>,
    ca_id: &str,
    token: Option<&str>,
) -> Option<Arc<CertificateRecord>> {
    let key = (call.caller.account.clone(), token?.to_owned());
    let certificate = state.issued(ca_id).tokens.get(&key);
    certificate.filter(|certificate| is_token_valid(certificate.issued, call.now)).cloned()
}

/// Returns the sequence number for a CA's next certificate. Fails if the CA has reached its quota.
fn next_certificate_number(state: &State, ca_id: &str) -> Result<usize, Exception> {
    let number = state.issued(ca_id).certificates.len();
    if number < MAX_CERTIFICATES {
        return Ok(number);
    }
    Err(errors::limit_exceeded(format!(
        "A CA issues at most {MAX_CERTIFICATES} certificates: create another."
    )))
}

/// Determines the issuer identity (subject and key identifier) of a CA's new certificates, by comparing the
/// current CA certificate with the earlier ones.
fn current_crl_issuer(state: &State, ca: &ResolvedAuthority) -> CrlIssuer {
    let Some(current) = &ca.chain else { return CrlIssuer::ORIGINAL };
    let ca_id = &ca.record().id;
    let latest_import = ca.record().import.unwrap_or_default();

    let first_import = (0..latest_import).find(|import| has_same_issuer(state, ca_id, *import, current));
    let complete_crl_import = state.issued(ca_id).complete_crl_import;
    CrlIssuer {
        first_import: first_import.unwrap_or(latest_import),
        signs_complete_crl: complete_crl_import
            .is_none_or(|import| has_same_issuer(state, ca_id, import, current)),
    }
}

/// Returns whether the CA certificate with the number `import` has the same issuer identity as `current`.
fn has_same_issuer(state: &State, ca_id: &str, import: u32, current: &Chain) -> bool {
    state.chain(ca_id, Some(import)).is_some_and(|chain| chain.is_same_issuer(current))
}

/// Returns a copy of the record of the certificate to revoke, or a new placeholder if a restore may have lost
/// that record.
fn find_by_serial(
    state: &State,
    call: &ApiCall<'_>,
    ca: &ResolvedAuthority,
    serial: &str,
) -> Result<CertificateRecord, Exception> {
    let Some(serial) = Serial::read(serial) else {
        return Err(errors::invalid_request(format!(
            "CertificateSerial must be up to 16 bytes in hexadecimal, with or without colons, and is {}.",
            quoted(serial)
        )));
    };

    if let Some(certificate) = state.issued(&ca.record().id).certificates.get(&serial) {
        return Ok(CertificateRecord::clone(certificate));
    }
    placeholder(state, call, ca, serial).ok_or_else(|| certificate_not_found("CertificateSerial", serial))
}

/// Returns a placeholder record for a certificate that the CA may have issued between a backup and its
/// restore. Returns `None` if the CA can't have issued this serial number.
fn placeholder(
    state: &State,
    call: &ApiCall<'_>,
    ca: &ResolvedAuthority,
    serial: Serial,
) -> Option<CertificateRecord> {
    let authority = ca.record();
    if !authority.revokes_any_serial && !serials::is_own(&authority.id, serial) {
        return None;
    }

    Some(CertificateRecord {
        serial,
        number: state.issued(&authority.id).certificates.len(),
        der: Bytes(Vec::new()),
        // The certificate's real expiry is unknown, so the expiry of the CA's certificate stands in for it.
        not_after: ca.chain.as_ref()?.not_after(),
        issued: call.now,
        account: authority.account.clone(),
        template: String::new(),
        import: authority.import,
        token: None,
        partition: None,
        revocation: None,
    })
}

fn check_revocable(
    call: &ApiCall<'_>,
    ca: &ResolvedAuthority,
    certificate: &CertificateRecord,
) -> Result<(), Exception> {
    let account = &call.caller.account;
    if *account != ca.record().account && *account != certificate.account {
        return Err(errors::access_denied(
            "CertificateSerial names a certificate of another account. Only that account and the CA's owner \
             can revoke it.",
        ));
    }

    if let Some(revocation) = certificate.revocation {
        return Err(errors::already_processed(format!(
            "The certificate was already revoked at {}.",
            revocation.time.to_text()
        )));
    }
    if certificate.not_after < call.now.whole_seconds() {
        return Err(errors::invalid_request(
            "CertificateSerial names a certificate that has expired. It can't be revoked, and no client \
             accepts it.",
        ));
    }
    Ok(())
}

/// Returns a response with a certificate and the chain of its issuer, both in PEM.
fn pem_response(state: &State, ca_id: &str, certificate: &CertificateRecord) -> Value {
    let mut response = json!({"Certificate": certificate_pem(&certificate.der.0)});
    if let Some(chain) = state.chain(ca_id, certificate.import) {
        response["CertificateChain"] = chain.for_issued().into();
    }
    response
}

fn certificate_not_found(member: &str, serial: Serial) -> Exception {
    errors::not_found(format!(
        "{member} has the serial number {}, and this CA has issued no such certificate.",
        serial.with_colons()
    ))
}
