//! Policies for other accounts, and the permission of AWS Certificate Manager (AWS Private CA User Guide,
//! "Resource-based policies": <https://docs.aws.amazon.com/privateca/latest/userguide/pca-rbp.html>).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use strongroom_aws::policy::Policy;
use strongroom_aws::{AccountId, Exception, Region, shown};

use crate::access::{ApiCall, OnlyArn};
use crate::paging::{Page, Paging};
use crate::records::{AuthorityRecord, Permission};
use crate::status::Rule;
use crate::view::Time;
use crate::{PrivateCa, errors};

/// The operations that a policy can allow.
const SHARED: [&str; 7] = [
    "acm-pca:DescribeCertificateAuthority",
    "acm-pca:GetCertificate",
    "acm-pca:GetCertificateAuthorityCertificate",
    "acm-pca:IssueCertificate",
    "acm-pca:ListPermissions",
    "acm-pca:ListTags",
    "acm-pca:RevokeCertificate",
];
/// The only principal of permissions.
const ACM: &str = "acm.amazonaws.com";
/// The actions that each permission must have.
const RENEWAL: [&str; 3] = ["IssueCertificate", "GetCertificate", "ListPermissions"];

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct PolicyInput {
    policy: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct PermissionInput {
    principal: String,
    source_account: Option<AccountId>,
    /// Only in requests to create.
    #[serde(default)]
    actions: Vec<String>,
}

/// The shape `Permission`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct PermissionView {
    certificate_authority_arn: String,
    created_at: Time,
    principal: &'static str,
    source_account: AccountId,
    actions: Vec<String>,
    policy: String,
}

impl PrivateCa {
    pub(crate) fn put_policy(&self, call: &ApiCall<'_>, input: PolicyInput) -> Result<Value, Exception> {
        let policy = read_policy(&input.policy, &call.caller.region)
            .map_err(|violation| errors::invalid_policy(format!("Policy {violation}.")));
        self.edit(call, Rule::WITH_KEY, |_, record| {
            let (policy, arn) = (policy.as_ref().map_err(Clone::clone)?, record.arn().to_string());
            if policy.resources().any(|resource| resource != arn) {
                return Err(errors::invalid_policy(format!(
                    "Policy names a resource other than its CA: give each statement only the Resource {arn}."
                )));
            }
            record.policy = Some(input.policy.clone());
            Ok(())
        })
    }

    pub(crate) fn get_policy(&self, call: &ApiCall<'_>, _: OnlyArn) -> Result<Value, Exception> {
        match &self.find(call, Rule::NOT_DELETED)?.record().policy {
            Some(policy) => Ok(json!({"Policy": policy})),
            None => Err(errors::not_found("The CA has no policy. PutPolicy gives it one.")),
        }
    }

    pub(crate) fn delete_policy(&self, call: &ApiCall<'_>, _: OnlyArn) -> Result<Value, Exception> {
        self.edit(call, Rule::ALWAYS, |_, record| {
            record.policy = None;
            Ok(())
        })
    }

    pub(crate) fn create_permission(
        &self,
        call: &ApiCall<'_>,
        input: PermissionInput,
    ) -> Result<Value, Exception> {
        self.edit(call, Rule::WITH_KEY, |_, record| {
            input.check_new(record)?;
            let new = || Permission { created: call.now, actions: input.actions.clone() };
            let permission = record.permission.get_or_insert_with(new);
            if BTreeSet::from_iter(&permission.actions) != BTreeSet::from_iter(&input.actions) {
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
        let found = self.find(call, Rule::NOT_DELETED)?;
        let record = found.record();
        let views = record.permission.iter().map(|permission| (ACM.to_owned(), view(record, permission)));
        paging.page(call, "Permissions", views)
    }

    pub(crate) fn delete_permission(
        &self,
        call: &ApiCall<'_>,
        input: PermissionInput,
    ) -> Result<Value, Exception> {
        self.edit(call, Rule::NOT_DELETED, |_, record| match record.permission.take() {
            Some(_) if input.is_for_acm(record) => Ok(()),
            _ => Err(errors::not_found(
                "The CA has no permission for this Principal and SourceAccount: ListPermissions shows all.",
            )),
        })
    }
}

impl PermissionInput {
    fn check_new(&self, record: &AuthorityRecord) -> Result<(), Exception> {
        if self.principal != ACM {
            return Err(errors::validation(format!(
                "Principal must be {ACM}. Use PutPolicy for other accounts."
            )));
        }
        if !RENEWAL.iter().all(|needed| self.actions.iter().any(|action| action == needed)) {
            return Err(errors::validation(format!(
                "Actions must contain all three actions that a renewal needs: {}.",
                RENEWAL.join(", ")
            )));
        }
        if !self.is_for_acm(record) {
            return Err(errors::invalid_request(
                "SourceAccount must be the CA's account. Use PutPolicy for other accounts.",
            ));
        }
        Ok(())
    }

    fn is_for_acm(&self, record: &AuthorityRecord) -> bool {
        self.principal == ACM && self.source_account.as_ref().is_none_or(|account| *account == record.account)
    }
}

/// Parses and checks a new policy. The error continues a sentence that begins with "Policy".
fn read_policy(text: &str, region: &Region) -> Result<Policy, String> {
    let policy = Policy::read(text, region)?;
    if let Some(statement) = policy.denials().next() {
        return Err(format!(
            "has the statement {} with the Effect Deny, and can only allow: remove it, and allow less",
            shown(statement)
        ));
    }

    if let Some(violation) = policy.invalid_principal(region) {
        return Err(format!("has a principal that can't call: {violation}"));
    }
    if let Some(statement) = policy.without_effect().next() {
        return Err(format!(
            "has the statement {}, which needs a Principal, an Action and a Resource",
            shown(statement)
        ));
    }
    let is_shared = |action: &&str| SHARED.iter().any(|shared| shared.eq_ignore_ascii_case(action));
    if let Some(action) = policy.allowed_actions().find(|action| !is_shared(action)) {
        return Err(format!("allows {}, and can only allow {}", shown(action), SHARED.join(", ")));
    }
    Ok(policy)
}

fn view(record: &AuthorityRecord, permission: &Permission) -> PermissionView {
    let arn = record.arn().to_string();
    let statement = json!({
        "Sid": "1",
        "Effect": "Allow",
        "Principal": {"Service": ACM},
        "Action": permission.actions.iter().map(|action| format!("acm-pca:{action}")).collect::<Vec<_>>(),
        "Resource": arn,
        "Condition": {"StringEquals": {"aws:SourceAccount": record.account}},
    });
    PermissionView {
        certificate_authority_arn: arn,
        created_at: Time(permission.created),
        principal: ACM,
        source_account: record.account.clone(),
        actions: permission.actions.clone(),
        policy: json!({"Version": "2012-10-17", "Statement": [statement]}).to_string(),
    }
}
