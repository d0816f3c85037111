//! Finds the certificate authority (CA) that a request refers to, and authorizes the caller.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::policy::{AccessRequest, Decision, GlobalContext, Policy};
use strongroom_aws::{Caller, Exception, Timestamp};
use strongroom_aws_pki::{Chain, Issuer, Template};

use crate::arn::AuthorityArn;
use crate::records::AuthorityRecord;
use crate::state::{Authority, Entry, State};
use crate::status::{Status, StatusRule};
use crate::{PrivateCa, errors};

/// An API call in progress.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ApiCall<'a> {
    pub(crate) caller: &'a Caller,
    /// The name of the operation, such as `IssueCertificate`.
    pub(crate) operation: &'a str,
    /// The request, already validated against the API's model.
    pub(crate) input: &'a Value,
    pub(crate) now: Timestamp,
}

/// The input of an operation that needs only the CA's ARN. The struct has no field for the ARN, because
/// [`PrivateCa::find_authority`] reads it from the call.
#[derive(Deserialize)]
pub(crate) struct ArnOnlyInput {}

/// A snapshot of a CA, with its status at the time of the lookup.
#[derive(Debug)]
pub(crate) struct ResolvedAuthority {
    authority: Arc<Authority>,
    /// The CA's current certificate and the chain above it, if a certificate has been imported.
    pub(crate) chain: Option<Arc<Chain>>,
    pub(crate) status: Status,
}

impl ResolvedAuthority {
    pub(crate) fn record(&self) -> &AuthorityRecord {
        &self.authority.record
    }

    /// Returns the CA as an issuer. `chain` has the CA certificate that identifies the issuer, which can be
    /// the current one or one from before a renewal.
    pub(crate) fn issuer<'a>(&'a self, chain: Option<&'a Chain>) -> Issuer<'a> {
        let record = self.record();
        // The empty fallback is never used: a CA without a key has a status that allows no signing.
        let public_key_info = record.key.as_ref().map_or(&[][..], |key| &key.info.0);
        Issuer { configuration: &record.configuration, kind: record.kind, public_key_info, chain }
    }

    /// Returns whether the caller may perform `action`. The CA's own account needs no policy.
    pub(crate) fn permits(&self, call: &ApiCall<'_>, action: &str) -> bool {
        let decision = match &self.authority.policy {
            Some(policy) => self.evaluate(policy, call, action),
            None => Decision::Undecided,
        };

        match decision {
            Decision::Allowed => true,
            // `PutPolicy` rejects `Deny` statements, but policies stored by earlier releases can contain
            // them, so they are still honored.
            Decision::Denied => false,
            Decision::Undecided => self.record().account == call.caller.account,
        }
    }

    /// Fails with `AccessDeniedException` unless the caller may perform `action`.
    pub(crate) fn authorize(&self, call: &ApiCall<'_>, action: &str) -> Result<(), Exception> {
        if self.permits(call, action) { Ok(()) } else { Err(denied(call, action, &self.record().arn())) }
    }

    fn evaluate(&self, policy: &Policy, call: &ApiCall<'_>, action: &str) -> Decision {
        policy.decide(&AccessRequest {
            caller: call.caller,
            action: &format!("acm-pca:{action}"),
            resource: &self.record().arn().to_string(),
            context: &|name| self.condition_values(call, action, name),
        })
    }

    /// Returns the values of a condition key for a request. `name` must be in lower case.
    fn condition_values(&self, call: &ApiCall<'_>, action: &str, name: &str) -> Option<Vec<String>> {
        let record = self.record();
        if name == "acm-pca:templatearn" && action == "IssueCertificate" {
            let template_arn = match call.input["TemplateArn"].as_str() {
                Some(arn) => arn.to_owned(),
                None => Template::default().arn(record.region.partition()),
            };
            return Some(vec![template_arn]);
        }

        GlobalContext { caller: call.caller, now: call.now, owner: &record.account, tags: &record.tags }
            .get(name)
    }
}

impl PrivateCa {
    /// Returns the CA that a request names, if the caller may perform the operation and the CA's status
    /// satisfies `rule`.
    pub(crate) fn find_authority(
        &self,
        call: &ApiCall<'_>,
        rule: StatusRule,
    ) -> Result<ResolvedAuthority, Exception> {
        self.find_authority_in(&self.records.read(), call, rule)
    }

    /// Like [`Self::find_authority`], for code that has already locked the records.
    pub(crate) fn find_authority_in(
        &self,
        state: &State,
        call: &ApiCall<'_>,
        rule: StatusRule,
    ) -> Result<ResolvedAuthority, Exception> {
        let arn = requested_arn(call)?;
        let ca = self.lookup(state, &arn.id, call.now).filter(|ca| ca.record().arn() == arn);
        let ca = ca.ok_or_else(|| missing_authority(call, &arn))?;

        ca.authorize(call, call.operation)?;
        rule.check(ca.status)?;
        Ok(ca)
    }

    /// Returns the CA with the given ID, without checking any permission. A CA whose deletion has become
    /// permanent isn't returned.
    pub(crate) fn lookup(&self, state: &State, id: &str, now: Timestamp) -> Option<ResolvedAuthority> {
        let authority = state.authorities.get(id)?;
        // The confirmed time ignores a sudden jump of the system clock, so a jump can't make a CA disappear.
        if authority.record.is_permanently_deleted(self.clock.confirmed()) {
            return None;
        }

        let chain = state.chain(id, authority.record.import);
        let status = self.status(&authority.record, chain.as_deref(), now);
        Some(ResolvedAuthority { authority: Arc::clone(authority), chain, status })
    }

    fn status(&self, record: &AuthorityRecord, chain: Option<&Chain>, now: Timestamp) -> Status {
        if record.deletion.is_some() {
            return Status::Deleted;
        }

        match chain {
            None if self.is_in_progress(record.created, now) => Status::Creating,
            None if record.key.is_none() => Status::Failed,
            None => Status::PendingCertificate,
            Some(chain) if chain.not_after() < now.whole_seconds() => Status::Expired,
            Some(_) if record.is_disabled => Status::Disabled,
            Some(_) => Status::Active,
        }
    }

    /// Finds the CA that a request names, applies `edit` to a copy of its record, and commits the copy.
    /// Returns the empty response.
    pub(crate) fn edit_authority(
        &self,
        call: &ApiCall<'_>,
        rule: StatusRule,
        edit: impl Fn(&ResolvedAuthority, &mut AuthorityRecord) -> Result<(), Exception>,
    ) -> Result<Value, Exception> {
        self.change(|state| {
            let ca = self.find_authority_in(state, call, rule)?;
            let mut record = ca.record().clone();
            edit(&ca, &mut record)?;
            Ok((vec![Entry::authority(record)], json!({})))
        })
    }
}

/// Parses the ARN of the CA in a request, which must be in the caller's region.
fn requested_arn(call: &ApiCall<'_>) -> Result<AuthorityArn, Exception> {
    // The operations on policies use `ResourceArn` instead of `CertificateAuthorityArn`.
    let member = if call.input["ResourceArn"].is_null() { "CertificateAuthorityArn" } else { "ResourceArn" };
    let arn = AuthorityArn::from_member(member, call.input[member].as_str().unwrap_or_default())?;

    if arn.region != call.caller.region {
        return Err(errors::not_found(format!(
            "{member} is in {}, and the call is for {}: give the client the CA's region.",
            arn.region, call.caller.region
        )));
    }
    Ok(arn)
}

/// Returns the exception for a CA that doesn't exist. A caller from another account gets the same exception
/// as for a missing permission, and so can't learn which CAs exist.
fn missing_authority(call: &ApiCall<'_>, arn: &AuthorityArn) -> Exception {
    if arn.account == call.caller.account {
        errors::not_found(format!("There is no CA {arn}: ListCertificateAuthorities shows all."))
    } else {
        denied(call, call.operation, arn)
    }
}

fn denied(call: &ApiCall<'_>, action: &str, arn: &AuthorityArn) -> Exception {
    errors::access_denied(format!(
        "User: {} is not authorized to perform: acm-pca:{action} on resource: {arn}. Its owner decides that \
         with PutPolicy.",
        call.caller.arn()
    ))
}
