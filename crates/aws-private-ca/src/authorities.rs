//! Creates, shows, updates, deletes and restores authorities.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::{DAY, Exception, request_id};
use strongroom_aws_pki::{AuthorityType, Configuration};

use crate::access::{ApiCall, OnlyArn};
use crate::arn::AuthorityArn;
use crate::paging::{Page, Paging};
use crate::records::{AuthorityRecord, Deletion, UsageMode, is_token_valid};
use crate::revocation::RevocationConfiguration;
use crate::state::{Authority, Entry, State};
use crate::status::{Rule, Status};
use crate::tags::{Tag, add_tags};
use crate::view::AuthorityView;
use crate::{PrivateCa, errors};

/// The greatest number of an account's authorities in a region. Deleted ones count while they can be
/// restored.
const MAX_AUTHORITIES: usize = 200;
/// How long a deleted authority can be restored by default, in days.
const RESTORATION_DAYS: i64 = 30;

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
        let mut record = new_record(call, input)?;
        let answer = |arn: AuthorityArn| json!({"CertificateAuthorityArn": arn.to_string()});
        if let Some(earlier) = earlier_or_room(&self.records.read(), &record)? {
            return Ok(answer(earlier));
        }
        // The records aren't locked meanwhile, because an RSA key can take seconds.
        record.key = self.keys.generate(&record.arn(), &record.configuration)?;
        let created = self.change(|state| {
            Ok(match earlier_or_room(state, &record) {
                Ok(None) => (vec![Entry::authority(record.clone())], Ok(record.arn())),
                Ok(Some(earlier)) => (Vec::new(), Ok(earlier)),
                Err(error) => (Vec::new(), Err(error)),
            })
        });
        // After a failure of the store the record may exist, so its key stays.
        let created = created?;
        if record.key.is_some() && created != Ok(record.arn()) && self.keys.delete(&record.arn()).is_err() {
            self.keys.discard(&record.arn());
        }
        created.map(answer)
    }

    pub(crate) fn describe_authority(
        &self,
        call: &ApiCall<'_>,
        _: OnlyArn,
    ) -> Result<BTreeMap<&'static str, AuthorityView>, Exception> {
        Ok(BTreeMap::from([("CertificateAuthority", AuthorityView::from(&self.find(call, Rule::ALWAYS)?))]))
    }

    pub(crate) fn list_authorities(
        &self,
        call: &ApiCall<'_>,
        paging: Paging,
    ) -> Result<Page<AuthorityView>, Exception> {
        let wants_own = call.input["ResourceOwner"] != "OTHER_ACCOUNTS";
        let state = self.records.read();
        let in_list = state.authorities.values().map(|authority| &authority.record).filter(|record| {
            record.region == call.caller.region && (record.account == call.caller.account) == wants_own
        });
        let found = in_list.filter_map(|record| self.lookup(&state, &record.id, call.now));
        let visible = found.filter(|found| wants_own || found.permits(call, "DescribeCertificateAuthority"));
        let by_age: BTreeMap<_, _> = visible
            .map(|found| (format!("{:020}{}", found.record().created.millis(), found.record().id), found))
            .collect();
        let views = by_age.into_iter().map(|(key, found)| (key, AuthorityView::from(&found)));
        paging.page(call, "CertificateAuthorities", views)
    }

    pub(crate) fn update_authority(
        &self,
        call: &ApiCall<'_>,
        input: UpdateInput,
    ) -> Result<Value, Exception> {
        // The API reference demands ACTIVE or DISABLED for all updates, but AWS does so only for Status: see
        // test_ca_crud in https://github.com/aws-controllers-k8s/acmpca-controller.
        let rule = if input.status.is_some() { Rule::SET_STATUS } else { Rule::WITH_KEY };
        self.edit(call, rule, |found, record| {
            if let Some(revocation) = &input.revocation_configuration {
                record.revocation = revocation.clone().completed()?;
            }
            let Some(status) = input.status.filter(|status| *status != found.status) else { return Ok(()) };
            if !Rule::SET_STATUS.allows(status) {
                return Err(errors::invalid_args(format!(
                    "Status must be ACTIVE or DISABLED, and is {status}."
                )));
            }
            (record.is_disabled, record.changed) = (status == Status::Disabled, call.now);
            Ok(())
        })
    }

    pub(crate) fn delete_authority(
        &self,
        call: &ApiCall<'_>,
        input: DeleteInput,
    ) -> Result<Value, Exception> {
        let days = input.permanent_deletion_time_in_days.unwrap_or(RESTORATION_DAYS);
        self.edit(call, Rule::DELETE, |found, record| {
            record.changed = call.now;
            record.deletion = Some(match found.status {
                Status::Creating | Status::Failed => Deletion::Final,
                _ => Deletion::RestorableUntil(call.now.plus_seconds(days * DAY)),
            });
            Ok(())
        })
    }

    pub(crate) fn restore_authority(&self, call: &ApiCall<'_>, _: OnlyArn) -> Result<Value, Exception> {
        self.edit(call, Rule::RESTORE, |_, record| {
            (record.deletion, record.changed) = (None, call.now);
            Ok(())
        })
    }
}

/// Checks a request, and returns the record of an authority without a key.
fn new_record(call: &ApiCall<'_>, input: CreateInput) -> Result<AuthorityRecord, Exception> {
    if input.usage_mode == Some(UsageMode::ServiceAffiliated) || input.service_affiliation.is_some() {
        return Err(errors::invalid_args(
            "No other AWS service issues certificates here: omit ServiceAffiliation, and use another UsageMode.",
        ));
    }
    input.certificate_authority_configuration.check()?;
    let mut tags = BTreeMap::new();
    add_tags(&mut tags, &input.tags)?;
    Ok(AuthorityRecord {
        id: request_id(),
        account: call.caller.account.clone(),
        region: call.caller.region.clone(),
        kind: input.certificate_authority_type,
        configuration: input.certificate_authority_configuration,
        revocation: input.revocation_configuration.completed()?,
        standard: input
            .key_storage_security_standard
            .unwrap_or_else(|| "FIPS_140_2_LEVEL_3_OR_HIGHER".to_owned()),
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

/// Returns the authority that an earlier call has created with the same idempotency token and configuration.
/// If there is none, checks that the account may have another.
fn earlier_or_room(state: &State, new: &AuthorityRecord) -> Result<Option<AuthorityArn>, Exception> {
    let is_own = |record: &AuthorityRecord| {
        record.account == new.account && record.region == new.region && !record.is_gone(new.created)
    };
    let own: Vec<_> = state.authorities.values().filter(|authority| is_own(&authority.record)).collect();
    if let Some(earlier) = own.iter().find(|earlier| repeats(new, earlier)) {
        return Ok(Some(earlier.record.arn()));
    }
    if own.len() < MAX_AUTHORITIES {
        return Ok(None);
    }
    Err(errors::limit_exceeded(format!(
        "An account has at most {MAX_AUTHORITIES} CAs in a region, and deleted ones count while they can be restored. Use another account or region."
    )))
}

/// Returns whether the request for a new authority repeats that for an earlier one.
fn repeats(new: &AuthorityRecord, earlier: &Authority) -> bool {
    let record = &earlier.record;
    new.token.is_some()
        && new.token == record.token
        && is_token_valid(record.created, new.created)
        && (new.kind, new.usage_mode) == (record.kind, record.usage_mode)
        && new.configuration == record.configuration
        && new.standard == record.standard
        && new.revocation == earlier.first_revocation
}
