//! Finds the authority that a call names, and decides whether the caller may use it.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;
use strongroom_aws::policy::{AccessRequest, Decision, GlobalFacts, Policy};
use strongroom_aws::{Caller, Exception, Timestamp};
use strongroom_aws_pki::{Chain, Issuer, Template};

use crate::arn::AuthorityArn;
use crate::records::AuthorityRecord;
use crate::state::{Authority, Entry, State};
use crate::status::{Rule, Status};
use crate::{PrivateCa, errors};

/// A call of an operation.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ApiCall<'a> {
    pub(crate) caller: &'a Caller,
    pub(crate) operation: &'a str,
    pub(crate) input: &'a Value,
    pub(crate) now: Timestamp,
}

/// The input of operations that only name an authority, which [`PrivateCa::find`] reads.
#[derive(Deserialize)]
pub(crate) struct OnlyArn {}

/// An authority at a time.
#[derive(Debug)]
pub(crate) struct Found {
    authority: Arc<Authority>,
    /// Its present certificate.
    pub(crate) chain: Option<Arc<Chain>>,
    pub(crate) status: Status,
}

impl Found {
    pub(crate) fn record(&self) -> &AuthorityRecord {
        &self.authority.record
    }

    /// Returns it as an issuer with one of its certificates.
    pub(crate) fn issuer<'a>(&'a self, chain: Option<&'a Chain>) -> Issuer<'a> {
        let record = self.record();
        // The states without a key allow no operation that signs.
        let public_key_info = record.key.as_ref().map_or(&[][..], |key| &key.info.0);
        Issuer { configuration: &record.configuration, kind: record.kind, public_key_info, chain }
    }

    /// Returns whether a caller may perform an action. The owner needs no policy.
    pub(crate) fn permits(&self, call: &ApiCall<'_>, action: &str) -> bool {
        let decision = self.authority.policy.as_ref().map(|policy| self.decide(policy, call, action));
        match decision.unwrap_or(Decision::Undecided) {
            Decision::Allowed => true,
            // PutPolicy refuses a Deny, but a policy that an earlier version stored can have one.
            Decision::Denied => false,
            Decision::Undecided => self.record().account == call.caller.account,
        }
    }

    /// Checks that a caller may perform an action.
    pub(crate) fn authorize(&self, call: &ApiCall<'_>, action: &str) -> Result<(), Exception> {
        if self.permits(call, action) { Ok(()) } else { Err(denied(call, action, &self.record().arn())) }
    }

    /// Returns what a policy of this authority says about an action.
    fn decide(&self, policy: &Policy, call: &ApiCall<'_>, action: &str) -> Decision {
        let (record, caller) = (self.record(), call.caller);
        let global = GlobalFacts { caller, now: call.now, owner: &record.account, tags: &record.tags };
        let facts = |name: &str| match (name, action) {
            ("acm-pca:templatearn", "IssueCertificate") => {
                let named = call.input["TemplateArn"].as_str().map(str::to_owned);
                Some(vec![named.unwrap_or_else(|| Template::default().arn(record.region.partition()))])
            }
            _ => global.get(name),
        };
        let (action, resource) = (format!("acm-pca:{action}"), record.arn().to_string());
        policy.decide(&AccessRequest { caller, action: &action, resource: &resource, facts: &facts })
    }
}

impl PrivateCa {
    /// Returns the authority that a call names, if the caller may perform the operation on it, and its state
    /// allows that.
    pub(crate) fn find(&self, call: &ApiCall<'_>, rule: Rule) -> Result<Found, Exception> {
        self.find_in(&self.records.read(), call, rule)
    }

    /// Does the same as [`Self::find`] in records that the caller has locked.
    pub(crate) fn find_in(&self, state: &State, call: &ApiCall<'_>, rule: Rule) -> Result<Found, Exception> {
        let member =
            if call.input["ResourceArn"].is_null() { "CertificateAuthorityArn" } else { "ResourceArn" };
        let arn = AuthorityArn::read(member, call.input[member].as_str().unwrap_or_default())?;
        if arn.region != call.caller.region {
            return Err(errors::not_found(format!(
                "{member} is in {}, and the call is for {}: give the client the CA's region.",
                arn.region, call.caller.region
            )));
        }
        let Some(found) = self.lookup(state, &arn.id, call.now).filter(|found| found.record().arn() == arn)
        else {
            // Other accounts don't learn which authorities exist.
            return Err(match arn.account == call.caller.account {
                true => {
                    errors::not_found(format!("There is no CA {arn}: ListCertificateAuthorities shows all."))
                }
                false => denied(call, call.operation, &arn),
            });
        };
        found.authorize(call, call.operation)?;
        rule.check(found.status)?;
        Ok(found)
    }

    /// Returns the authority with an id, for anybody.
    pub(crate) fn lookup(&self, state: &State, id: &str, now: Timestamp) -> Option<Found> {
        let authority = state
            .authorities
            .get(id)
            .filter(|authority| !authority.record.is_gone(self.clock.confirmed()))?;
        let record = &authority.record;
        let chain = state.chain(id, record.import);
        let status = match &chain {
            _ if record.deletion.is_some() => Status::Deleted,
            None if self.is_in_progress(record.created, now) => Status::Creating,
            None if record.key.is_none() => Status::Failed,
            None => Status::PendingCertificate,
            Some(chain) if chain.not_after() < now.whole_seconds() => Status::Expired,
            Some(_) if record.is_disabled => Status::Disabled,
            Some(_) => Status::Active,
        };
        Some(Found { authority: Arc::clone(authority), chain, status })
    }

    /// Changes the record of the authority that a call names. Returns the empty answer.
    pub(crate) fn edit(
        &self,
        call: &ApiCall<'_>,
        rule: Rule,
        edit: impl Fn(&Found, &mut AuthorityRecord) -> Result<(), Exception>,
    ) -> Result<Value, Exception> {
        self.change(|state| {
            let found = self.find_in(state, call, rule)?;
            let mut record = found.record().clone();
            edit(&found, &mut record)?;
            Ok((vec![Entry::authority(record)], serde_json::json!({})))
        })
    }
}

fn denied(call: &ApiCall<'_>, action: &str, arn: &AuthorityArn) -> Exception {
    errors::access_denied(format!(
        "User: {} is not authorized to perform: acm-pca:{action} on resource: {arn}. Its owner decides that with PutPolicy.",
        call.caller.arn()
    ))
}
