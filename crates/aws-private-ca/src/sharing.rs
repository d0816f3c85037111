//! The two ways to share a CA: a resource policy for other accounts, and a permission for AWS Certificate
//! Manager (ACM). See the AWS Private CA User Guide, "Resource-based policies":
//! <https://docs.aws.amazon.com/privateca/latest/userguide/pca-rbp.html>.

use std::collections::BTreeSet;
use std::fmt::Display;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use strongroom_aws::policy::Policy;
use strongroom_aws::{AccountId, Exception, quoted};

use crate::access::{ApiCall, ArnOnlyInput};
use crate::paging::{Page, Paging};
use crate::records::{AuthorityRecord, Permission};
use crate::status::StatusRule;
use crate::view::WireTime;
use crate::{PrivateCa, errors};

/// The actions that a resource policy can allow.
const SHAREABLE_ACTIONS: [&str; 7] = [
    "acm-pca:DescribeCertificateAuthority",
    "acm-pca:GetCertificate",
    "acm-pca:GetCertificateAuthorityCertificate",
    "acm-pca:IssueCertificate",
    "acm-pca:ListPermissions",
    "acm-pca:ListTags",
    "acm-pca:RevokeCertificate",
];
/// The service principal of ACM, which is the only principal that a permission can name.
const ACM: &str = "acm.amazonaws.com";
/// The actions that ACM needs to renew certificates. A permission must include all of them.
const RENEWAL_ACTIONS: [&str; 3] = ["IssueCertificate", "GetCertificate", "ListPermissions"];

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct PolicyInput {
    policy: String,
}

/// The input of `CreatePermission` and `DeletePermission`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct PermissionInput {
    principal: String,
    source_account: Option<AccountId>,
    /// The actions for `CreatePermission`. The list is empty for `DeletePermission`.
    #[serde(default)]
    actions: Vec<String>,
}

/// The `Permission` structure in the response of `ListPermissions`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct PermissionView {
    certificate_authority_arn: String,
    created_at: WireTime,
    principal: &'static str,
    source_account: AccountId,
    actions: Vec<String>,
    policy: String,
}

impl PrivateCa {
    pub(crate) fn put_policy(&self, call: &ApiCall<'_>, input: PolicyInput) -> Result<Value, Exception> {
        // Parse the policy before the records are locked. Its error is reported only inside the edit, because
        // errors about the CA take precedence.
        let parsed = parse_policy(call, &input.policy);

        self.edit_authority(call, StatusRule::WITH_KEY, |_, record| {
            let policy = parsed.as_ref().map_err(Clone::clone)?;
            let arn = record.arn().to_string();
            if policy.resources().any(|resource| resource != arn) {
                return Err(errors::invalid_policy(format!(
                    "Policy names a resource other than its CA: give each statement only the Resource {arn}."
                )));
            }

            record.policy = Some(input.policy.clone());
            Ok(())
        })
    }

    pub(crate) fn get_policy(&self, call: &ApiCall<'_>, _: ArnOnlyInput) -> Result<Value, Exception> {
        let ca = self.find_authority(call, StatusRule::NOT_DELETED)?;
        match &ca.record().policy {
            Some(policy) => Ok(json!({"Policy": policy})),
            None => Err(errors::not_found("The CA has no policy. PutPolicy gives it one.")),
        }
    }

    pub(crate) fn delete_policy(&self, call: &ApiCall<'_>, _: ArnOnlyInput) -> Result<Value, Exception> {
        self.edit_authority(call, StatusRule::ALWAYS, |_, record| {
            record.policy = None;
            Ok(())
        })
    }

    pub(crate) fn create_permission(
        &self,
        call: &ApiCall<'_>,
        input: PermissionInput,
    ) -> Result<Value, Exception> {
        self.edit_authority(call, StatusRule::WITH_KEY, |_, record| {
            input.check_new_permission(record)?;

            let Some(existing) = &record.permission else {
                record.permission = Some(Permission { created: call.now, actions: input.actions.clone() });
                return Ok(());
            };
            // A permission exists already. Requesting the same actions again succeeds, but other actions are
            // an error.
            if BTreeSet::from_iter(&existing.actions) != BTreeSet::from_iter(&input.actions) {
                return Err(errors::permission_exists(format!(
                    "{ACM} has a permission with other Actions: call DeletePermission first."
                )));
            }
            Ok(())
        })
    }

    pub(crate) fn list_permissions(
        &self,
        call: &ApiCall<'_>,
        paging: Paging,
    ) -> Result<Page<PermissionView>, Exception> {
        let ca = self.find_authority(call, StatusRule::NOT_DELETED)?;
        let record = ca.record();

        let view = record.permission.as_ref().map(|permission| PermissionView::new(record, permission));
        paging.page(call, "Permissions", view.map(|view| (ACM.to_owned(), view)))
    }

    pub(crate) fn delete_permission(
        &self,
        call: &ApiCall<'_>,
        input: PermissionInput,
    ) -> Result<Value, Exception> {
        self.edit_authority(call, StatusRule::NOT_DELETED, |_, record| {
            if record.permission.is_none() || !input.is_acm_in_owner_account(record) {
                return Err(errors::not_found(
                    "The CA has no permission for this Principal and SourceAccount: ListPermissions shows \
                     all.",
                ));
            }

            record.permission = None;
            Ok(())
        })
    }
}

impl PermissionInput {
    fn check_new_permission(&self, authority: &AuthorityRecord) -> Result<(), Exception> {
        if self.principal != ACM {
            return Err(errors::validation(format!(
                "Principal must be {ACM}. Use PutPolicy for other accounts."
            )));
        }

        if !RENEWAL_ACTIONS.iter().all(|required| self.actions.iter().any(|action| action == required)) {
            return Err(errors::validation(format!(
                "Actions must contain all three actions that a renewal needs: {}.",
                RENEWAL_ACTIONS.join(", ")
            )));
        }

        if !self.is_acm_in_owner_account(authority) {
            return Err(errors::invalid_request(
                "SourceAccount must be the CA's account. Use PutPolicy for other accounts.",
            ));
        }
        Ok(())
    }

    /// Returns whether the request's principal is ACM in the CA's own account.
    fn is_acm_in_owner_account(&self, authority: &AuthorityRecord) -> bool {
        self.principal == ACM
            && self.source_account.as_ref().is_none_or(|account| *account == authority.account)
    }
}

impl PermissionView {
    fn new(authority: &AuthorityRecord, permission: &Permission) -> Self {
        let arn = authority.arn().to_string();
        let actions: Vec<_> = permission.actions.iter().map(|action| format!("acm-pca:{action}")).collect();
        let statement = json!({
            "Sid": "1",
            "Effect": "Allow",
            "Principal": {"Service": ACM},
            "Action": actions,
            "Resource": arn,
            "Condition": {"StringEquals": {"aws:SourceAccount": authority.account}},
        });

        Self {
            certificate_authority_arn: arn,
            created_at: WireTime(permission.created),
            principal: ACM,
            source_account: authority.account.clone(),
            actions: permission.actions.clone(),
            policy: json!({"Version": "2012-10-17", "Statement": [statement]}).to_string(),
        }
    }
}

/// Parses a new resource policy, which must consist of complete `Allow` statements for shareable actions.
fn parse_policy(call: &ApiCall<'_>, document: &str) -> Result<Policy, Exception> {
    let region = &call.caller.region;
    let policy = Policy::read(document, region).map_err(invalid_policy)?;

    if let Some(statement) = policy.denials().next() {
        return Err(invalid_policy(format!(
            "has the statement {} with the Effect Deny, and can only allow: remove it, and allow less",
            quoted(statement)
        )));
    }
    if let Some(violation) = policy.invalid_principal(region) {
        return Err(invalid_policy(format!("has a principal that can't call: {violation}")));
    }
    if let Some(statement) = policy.without_effect().next() {
        return Err(invalid_policy(format!(
            "has the statement {}, which needs a Principal, an Action and a Resource",
            quoted(statement)
        )));
    }

    if let Some(action) = policy.allowed_actions().find(|action| !is_shareable(action)) {
        let shareable = SHAREABLE_ACTIONS.join(", ");
        return Err(invalid_policy(format!("allows {}, and can only allow {}", quoted(action), shareable)));
    }
    Ok(policy)
}

fn is_shareable(action: &str) -> bool {
    SHAREABLE_ACTIONS.iter().any(|shareable| shareable.eq_ignore_ascii_case(action))
}

/// Returns an `InvalidPolicyException` whose message is "Policy", followed by `violation`.
fn invalid_policy(violation: impl Display) -> Exception {
    errors::invalid_policy(format!("Policy {violation}."))
}
