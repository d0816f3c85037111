//! The representation of a CA, and of timestamps, in responses.

use serde::{Serialize, Serializer};
use strongroom_aws::{AccountId, Timestamp, wire};
use strongroom_aws_pki::{AuthorityType, Configuration};

use crate::access::ResolvedAuthority;
use crate::records::{Deletion, UsageMode};
use crate::revocation::RevocationConfiguration;
use crate::status::Status;

/// A timestamp in a response.
///
/// In the CBOR protocol a timestamp has a tag, which [`serde_json::Value`] can't represent. A response with a
/// timestamp must therefore be a struct that uses this type.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WireTime(pub(crate) Timestamp);

impl Serialize for WireTime {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        wire::serialize(&Some(self.0), serializer)
    }
}

/// The `CertificateAuthority` structure, which describes a CA in a response.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct AuthorityView {
    arn: String,
    owner_account: AccountId,
    created_at: WireTime,
    last_state_change_at: WireTime,
    r#type: AuthorityType,
    #[serde(skip_serializing_if = "Option::is_none")]
    serial: Option<String>,
    status: Status,
    #[serde(skip_serializing_if = "Option::is_none")]
    not_before: Option<WireTime>,
    #[serde(skip_serializing_if = "Option::is_none")]
    not_after: Option<WireTime>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure_reason: Option<&'static str>,
    certificate_authority_configuration: Configuration,
    revocation_configuration: RevocationConfiguration,
    #[serde(skip_serializing_if = "Option::is_none")]
    restorable_until: Option<WireTime>,
    key_storage_security_standard: String,
    usage_mode: UsageMode,
}

impl From<&ResolvedAuthority> for AuthorityView {
    fn from(ca: &ResolvedAuthority) -> Self {
        let record = ca.record();
        let chain = ca.chain.as_deref();
        let not_before = chain.map(|chain| Timestamp::from_seconds(chain.not_before()));
        let not_after = chain.map(|chain| Timestamp::from_seconds(chain.not_after()));

        // The expiry of the certificate changes the CA's status without updating `record.changed`, so for an
        // expired CA the later of the two times counts.
        let last_state_change = match not_after {
            Some(expiry) if ca.status == Status::Expired => expiry.max(record.changed),
            _ => record.changed,
        };
        let failure_reason = if ca.status == Status::Failed { Some("UNSUPPORTED_ALGORITHM") } else { None };
        let restorable_until = match record.deletion {
            Some(Deletion::RestorableUntil(end)) => Some(WireTime(end)),
            Some(Deletion::Final) | None => None,
        };

        Self {
            arn: record.arn().to_string(),
            owner_account: record.account.clone(),
            created_at: WireTime(record.created),
            last_state_change_at: WireTime(last_state_change),
            r#type: record.kind,
            serial: chain.map(|chain| chain.serial()),
            status: ca.status,
            not_before: not_before.map(WireTime),
            not_after: not_after.map(WireTime),
            failure_reason,
            certificate_authority_configuration: record.configuration.clone(),
            revocation_configuration: record.revocation.clone(),
            restorable_until,
            key_storage_security_standard: record.standard.clone(),
            usage_mode: record.usage_mode,
        }
    }
}
