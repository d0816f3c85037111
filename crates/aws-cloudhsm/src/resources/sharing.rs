//! The operations on resource policies, with which an account shares a backup with other accounts.

use strongroom_aws::{Caller, Exception};
use strongroom_model::BackupInfo;

use super::ResourceManager;
use super::policy::{Policy, SharedAction};
use super::records::{BackupMetadata, Owner};
use super::stored::{Attempt, Entry, Resources, save};
use crate::errors;
use crate::shapes::*;

impl ResourceManager {
    /// Sets the policy that shares a backup, replacing any previous policy.
    pub(crate) fn put_resource_policy(
        &self,
        caller: &Caller,
        input: PutResourcePolicyInput,
    ) -> Result<PolicyOutput, Exception> {
        self.with_records(caller, |resources, now| {
            let id = own_backup_id(caller, &input.resource_arn)?;
            let archive = self.own_ready_backup(resources, now, caller, &id, "be shared")?;
            Policy::read(input.policy.as_str(), &caller.region)?.check_principals(&caller.region)?;

            save_policy(resources, &archive, Some(input.policy.clone()))?;
            Ok(PolicyOutput { resource_arn: input.resource_arn.clone(), policy: Some(input.policy.clone()) })
        })
    }

    /// Returns the policy of a backup, if it has one.
    pub(crate) fn get_resource_policy(
        &self,
        caller: &Caller,
        input: GetResourcePolicyInput,
    ) -> Result<Option<ResourcePolicy>, Exception> {
        self.with_records(caller, |resources, now| {
            let id = own_backup_id(caller, &input.resource_arn)?;
            let archive = self.own_backup(resources, now, caller, &id)?;
            Ok(backup_policy(resources, &archive).cloned())
        })
    }

    /// Removes the policy of a backup, and returns the removed policy.
    pub(crate) fn delete_resource_policy(
        &self,
        caller: &Caller,
        input: DeleteResourcePolicyInput,
    ) -> Result<PolicyOutput, Exception> {
        self.with_records(caller, |resources, now| {
            let id = own_backup_id(caller, &input.resource_arn)?;
            let archive = self.own_backup(resources, now, caller, &id)?;

            let policy = backup_policy(resources, &archive).cloned();
            if policy.is_some() {
                save_policy(resources, &archive, None)?;
            }
            Ok(PolicyOutput { resource_arn: input.resource_arn.clone(), policy })
        })
    }

    /// Returns whether another account's backup is shared with the caller for an action. A backup can be
    /// shared only within its region, and only while it's `READY`.
    pub(super) fn is_shared(
        &self,
        resources: &Resources,
        caller: &Caller,
        owner: &Owner,
        archive: &BackupInfo,
        now: Timestamp,
        action: &SharedAction,
    ) -> bool {
        let is_other_account_in_region = owner.account != caller.account && owner.region == caller.region;
        if !is_other_account_in_region || self.backup_state(archive, now) != BackupState::Ready {
            return false;
        }

        let Some(text) = backup_policy(resources, archive) else { return false };
        Policy::read(text.as_str(), &caller.region)
            .is_ok_and(|policy| policy.allows(caller, action, &owner.backup_arn(&archive.id)))
    }
}

/// Sets a backup's policy, or removes it if `policy` is `None`. The backup keeps its tags.
fn save_policy(
    resources: &mut Attempt<'_>,
    archive: &BackupInfo,
    policy: Option<ResourcePolicy>,
) -> Result<(), Exception> {
    let metadata = BackupMetadata { tags: resources.backup_tags(&archive.id), policy };
    save(resources, vec![Entry::Backup(archive.id.clone(), metadata)])
}

fn backup_policy<'a>(resources: &'a Resources, archive: &BackupInfo) -> Option<&'a ResourcePolicy> {
    resources.backups.get(&archive.id)?.policy.as_ref()
}

/// Returns the backup ID in an ARN, after checking that the ARN is in the caller's account and region.
fn own_backup_id(caller: &Caller, arn: &ResourceArn) -> Result<BackupId, Exception> {
    let ArnParts { region, account, id } = arn.parts();
    let id: BackupId = id.parse().map_err(|_| {
        errors::invalid(format!("{arn} isn't the ARN of a backup: only backups have policies"))
    })?;

    if account != caller.account.as_str() {
        return Err(errors::denied(format!("{arn} belongs to another account: only its owner can share it")));
    }
    if region != caller.region.as_str() {
        return Err(errors::invalid(format!(
            "{arn} isn't in the region of this call, {}: call the region of the backup",
            caller.region
        )));
    }
    Ok(id)
}
