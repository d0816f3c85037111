//! The operations that create, describe, list, update, delete and restore certificate authorities (CAs).

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{DAY, Exception, request_id};
use strongroom_aws_pki::{AuthorityType, Configuration};

use crate::access::{ApiCall, ArnOnlyInput};
use crate::arn::AuthorityArn;
use crate::paging::{Page, Paging};
use crate::records::{AuthorityRecord, Deletion, UsageMode, is_token_valid};
use crate::revocation::RevocationConfiguration;
use crate::state::{Authority, Entry, State};
use crate::status::{Status, StatusRule};
use crate::tags::{Tag, add_tags};
use crate::view::AuthorityView;
use crate::{PrivateCa, errors};

/// The maximum number of CAs per account and region. A deleted CA counts as long as it can be restored.
const MAX_AUTHORITIES: usize = 200;
/// How long a deleted CA can be restored by default, in days.
const DEFAULT_RESTORATION_DAYS: i64 = 30;
const DEFAULT_SECURITY_STANDARD: &str = "FIPS_140_2_LEVEL_3_OR_HIGHER";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct CreateInput {
    certificate_authority_configuration: Configuration,
    #[serde(default)]
    revocation_configuration: RevocationConfiguration,
    certificate_authority_type: AuthorityType,
    idempotency_token: Option<String>,
    key_storage_security_standard: Option<String>,
    #[serde(default)]
    tags: Vec<Tag>,
    usage_mode: Option<UsageMode>,
    service_affiliation: Option<Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct UpdateInput {
    revocation_configuration: Option<RevocationConfiguration>,
    status: Option<Status>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DeleteInput {
    permanent_deletion_time_in_days: Option<i64>,
}

impl PrivateCa {
    pub(crate) fn create_authority(
        &self,
        call: &ApiCall<'_>,
        input: CreateInput,
    ) -> Result<Value, Exception> {
        let record = new_record(call, input)?;

        let duplicate = find_duplicate_or_check_quota(&self.records.read(), &record)?;
        let arn = match duplicate {
            Some(arn) => arn,
            None => self.generate_key_and_commit(record)?,
        };
        Ok(json!({"CertificateAuthorityArn": arn.to_string()}))
    }

    /// Generates the key of a new CA, and commits its record. Returns the CA's ARN, or the ARN of the CA that
    /// a concurrent request with the same idempotency token has created.
    fn generate_key_and_commit(&self, mut record: AuthorityRecord) -> Result<AuthorityArn, Exception> {
        let arn = record.arn();
        // Generating an RSA key can take seconds, so the records aren't locked meanwhile. The commit
        // therefore repeats the checks for a duplicate and for the quota.
        record.key = self.keys.generate(&arn, &record.configuration)?;

        // The inner error is a rejected request, whose key is deleted below. The outer error is a failure of
        // the store. The record may have been written despite that failure, so `?` returns without deleting
        // the key.
        let outcome = self.change(|state| {
            Ok(match find_duplicate_or_check_quota(state, &record) {
                Ok(None) => (vec![Entry::authority(record.clone())], Ok(arn.clone())),
                Ok(Some(duplicate)) => (Vec::new(), Ok(duplicate)),
                Err(rejection) => (Vec::new(), Err(rejection)),
            })
        })?;

        let is_key_orphaned = record.key.is_some() && outcome.as_ref() != Ok(&arn);
        if is_key_orphaned && self.keys.delete(&arn).is_err() {
            self.keys.delete_later(&arn);
        }
        outcome
    }

    pub(crate) fn describe_authority(
        &self,
        call: &ApiCall<'_>,
        _: ArnOnlyInput,
    ) -> Result<BTreeMap<&'static str, AuthorityView>, Exception> {
        let ca = self.find_authority(call, StatusRule::ALWAYS)?;
        Ok(BTreeMap::from([("CertificateAuthority", AuthorityView::from(&ca))]))
    }

    pub(crate) fn list_authorities(
        &self,
        call: &ApiCall<'_>,
        paging: Paging,
    ) -> Result<Page<AuthorityView>, Exception> {
        let lists_own_cas = call.input["ResourceOwner"] != "OTHER_ACCOUNTS";
        let state = self.records.read();

        let mut by_creation = BTreeMap::new();
        for record in state.authority_records() {
            let is_own = record.account == call.caller.account;
            if record.region == call.caller.region
                && is_own == lists_own_cas
                && let Some(ca) = self.lookup(&state, &record.id, call.now)
                && (is_own || ca.permits(call, "DescribeCertificateAuthority"))
            {
                // Zero padding makes the sort keys, which are strings, sort in order of creation.
                by_creation.insert(format!("{:020}{}", record.created.millis(), record.id), ca);
            }
        }

        let views = by_creation.into_iter().map(|(sort_key, ca)| (sort_key, AuthorityView::from(&ca)));
        paging.page(call, "CertificateAuthorities", views)
    }

    pub(crate) fn update_authority(
        &self,
        call: &ApiCall<'_>,
        input: UpdateInput,
    ) -> Result<Value, Exception> {
        // The API reference requires the status ACTIVE or DISABLED for every update, but AWS enforces that
        // only when the request has `Status`. This follows AWS's behavior, as shown by test_ca_crud in
        // https://github.com/aws-controllers-k8s/acmpca-controller.
        let rule = if input.status.is_some() { StatusRule::SET_STATUS } else { StatusRule::WITH_KEY };

        self.edit_authority(call, rule, |ca, record| {
            if let Some(revocation) = &input.revocation_configuration {
                record.revocation = revocation.clone().validated()?;
            }

            if let Some(status) = input.status
                && status != ca.status
            {
                if !StatusRule::SET_STATUS.allows(status) {
                    return Err(errors::invalid_args(format!(
                        "Status must be ACTIVE or DISABLED, and is {status}."
                    )));
                }
                record.is_disabled = status == Status::Disabled;
                record.changed = call.now;
            }
            Ok(())
        })
    }

    pub(crate) fn delete_authority(
        &self,
        call: &ApiCall<'_>,
        input: DeleteInput,
    ) -> Result<Value, Exception> {
        let days = input.permanent_deletion_time_in_days.unwrap_or(DEFAULT_RESTORATION_DAYS);

        self.edit_authority(call, StatusRule::DELETE, |ca, record| {
            record.changed = call.now;
            record.deletion = Some(match ca.status {
                // A CA that never had a usable key has no restoration period.
                Status::Creating | Status::Failed => Deletion::Final,
                _ => Deletion::RestorableUntil(call.now.plus_seconds(days * DAY)),
            });
            Ok(())
        })
    }

    pub(crate) fn restore_authority(&self, call: &ApiCall<'_>, _: ArnOnlyInput) -> Result<Value, Exception> {
        self.edit_authority(call, StatusRule::RESTORE, |_, record| {
            record.deletion = None;
            record.changed = call.now;
            Ok(())
        })
    }
}

/// Validates a `CreateCertificateAuthority` request, and returns the record of the new CA, still without a
/// key.
fn new_record(call: &ApiCall<'_>, input: CreateInput) -> Result<AuthorityRecord, Exception> {
    if input.usage_mode == Some(UsageMode::ServiceAffiliated) || input.service_affiliation.is_some() {
        return Err(errors::invalid_args(
            "No other AWS service issues certificates here: omit ServiceAffiliation, and use another \
             UsageMode.",
        ));
    }
    input.certificate_authority_configuration.check()?;

    let mut tags = BTreeMap::new();
    add_tags(&mut tags, &input.tags)?;
    let revocation = input.revocation_configuration.validated()?;

    Ok(AuthorityRecord {
        id: request_id(),
        account: call.caller.account.clone(),
        region: call.caller.region.clone(),
        kind: input.certificate_authority_type,
        configuration: input.certificate_authority_configuration,
        revocation,
        standard: input.key_storage_security_standard.unwrap_or_else(|| DEFAULT_SECURITY_STANDARD.to_owned()),
        usage_mode: input.usage_mode.unwrap_or(UsageMode::GeneralPurpose),
        created: call.now,
        changed: call.now,
        token: input.idempotency_token,
        key: None,
        import: None,
        is_disabled: false,
        deletion: None,
        tags,
        policy: None,
        permission: None,
        reports: Vec::new(),
        crl_number: None,
        revokes_any_serial: false,
    })
}

/// Returns the ARN of an existing CA that was created with the same idempotency token and configuration. If
/// there is no such CA, checks that the account's quota allows one more.
fn find_duplicate_or_check_quota(
    state: &State,
    new: &AuthorityRecord,
) -> Result<Option<AuthorityArn>, Exception> {
    let existing: Vec<_> = state
        .authorities
        .values()
        .filter(|authority| authority.record.account == new.account && authority.record.region == new.region)
        .filter(|authority| !authority.record.is_permanently_deleted(new.created))
        .collect();

    if let Some(duplicate) = existing.iter().find(|authority| is_retry_of(new, authority)) {
        return Ok(Some(duplicate.record.arn()));
    }
    if existing.len() >= MAX_AUTHORITIES {
        return Err(errors::limit_exceeded(format!(
            "An account has at most {MAX_AUTHORITIES} CAs in a region, and deleted ones count while they can \
             be restored. Use another account or region."
        )));
    }
    Ok(None)
}

/// Returns whether the request for `new` is a retry of the request that created `existing`.
fn is_retry_of(new: &AuthorityRecord, existing: &Authority) -> bool {
    let record = &existing.record;
    new.token.is_some()
        && new.token == record.token
        && is_token_valid(record.created, new.created)
        && new.kind == record.kind
        && new.usage_mode == record.usage_mode
        && new.configuration == record.configuration
        && new.standard == record.standard
        && new.revocation == existing.initial_revocation
}
