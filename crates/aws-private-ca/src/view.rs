//! An authority as answers show it.

use serde::{Serialize, Serializer};
use strongroom_aws::{AccountId, Timestamp, wire};
use strongroom_aws_pki::{AuthorityType, Configuration};

use crate::access::Found;
use crate::records::{Deletion, UsageMode};
use crate::revocation::RevocationConfiguration;
use crate::status::Status;

/// A time in an answer. CBOR has a tag for it, so an answer with a time can't be a [`serde_json::Value`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct Time(pub(crate) Timestamp);

/// The shape `CertificateAuthority`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct AuthorityView {
    arn: String,
    owner_account: AccountId,
    created_at: Time,
    last_state_change_at: Time,
    r#type: AuthorityType,
    #[serde(skip_serializing_if = "Option::is_none")]
    serial: Option<String>,
    status: Status,
    #[serde(skip_serializing_if = "Option::is_none")]
    not_before: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    not_after: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure_reason: Option<&'static str>,
    certificate_authority_configuration: Configuration,
    revocation_configuration: RevocationConfiguration,
    #[serde(skip_serializing_if = "Option::is_none")]
    restorable_until: Option<Time>,
    key_storage_security_standard: String,
    usage_mode: UsageMode,
}

impl From<&Found> for AuthorityView {
    fn from(found: &Found) -> Self {
        let (record, chain) = (found.record(), found.chain.as_deref());
        let time = |seconds| Time(Timestamp::from_seconds(seconds));
        let not_after = chain.map(|chain| time(chain.not_after()));
        let expiry = not_after.filter(|_| found.status == Status::Expired);
        Self {
            arn: record.arn().to_string(),
            owner_account: record.account.clone(),
            created_at: Time(record.created),
            last_state_change_at: Time(expiry.map_or(record.changed, |expiry| expiry.0.max(record.changed))),
            r#type: record.kind,
            serial: chain.map(|chain| chain.serial()),
            status: found.status,
            not_before: chain.map(|chain| time(chain.not_before())),
            not_after,
            failure_reason: (found.status == Status::Failed).then_some("UNSUPPORTED_ALGORITHM"),
            certificate_authority_configuration: record.configuration.clone(),
            revocation_configuration: record.revocation.clone(),
            restorable_until: match record.deletion {
                Some(Deletion::RestorableUntil(end)) => Some(Time(end)),
                _ => None,
            },
            key_storage_security_standard: record.standard.clone(),
            usage_mode: record.usage_mode,
        }
    }
}

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        wire::serialize(&Some(self.0), to)
    }
}
