//! Resource policies, which share backups with other accounts.

use strongroom_aws::{Caller, Exception};
use strongroom_model::BackupInfo;

use super::ResourceManager;
use super::policy::{Policy, SharedAction};
use super::records::Owner;
use super::stored::{Attempt, Entry, Resources, save};
use crate::errors;
use crate::shapes::*;

impl ResourceManager {
    /// Sets the policy that shares a backup.
    pub(crate) fn put_resource_policy(
        &self,
        caller: &Caller,
        input: PutResourcePolicyInput,
    ) -> Result<PolicyOutput, Exception> {
        self.with(caller, |resources, now| {
            let id = backup_of(caller, &input.resource_arn)?;
            let image = self.own_ready(resources, now, caller, &id, "be shared")?;
            Policy::read(input.policy.as_str(), &caller.region)?.check_principals(&caller.region)?;
            self.set_policy(resources, &image, Some(input.policy.clone()))?;
            Ok(PolicyOutput { resource_arn: input.resource_arn.clone(), policy: Some(input.policy.clone()) })
        })
    }

    /// Returns the policy of a backup, if it has one.
    pub(crate) fn get_resource_policy(
        &self,
        caller: &Caller,
        input: GetResourcePolicyInput,
    ) -> Result<Option<ResourcePolicy>, Exception> {
        self.with(caller, |resources, now| {
            let id = backup_of(caller, &input.resource_arn)?;
            let image = self.own_backup(resources, now, caller, &id)?;
            Ok(policy_of(resources, &image).cloned())
        })
    }

    /// Removes the policy of a backup, and returns it.
    pub(crate) fn delete_resource_policy(
        &self,
        caller: &Caller,
        input: DeleteResourcePolicyInput,
    ) -> Result<PolicyOutput, Exception> {
        self.with(caller, |resources, now| {
            let id = backup_of(caller, &input.resource_arn)?;
            let image = self.own_backup(resources, now, caller, &id)?;
            let policy = policy_of(resources, &image).cloned();
            if policy.is_some() {
                self.set_policy(resources, &image, None)?;
            }
            Ok(PolicyOutput { resource_arn: input.resource_arn.clone(), policy })
        })
    }

    /// Returns whether another account's backup is shared with the caller for an action.
    pub(super) fn is_shared(
        &self,
        resources: &Resources,
        caller: &Caller,
        owner: &Owner,
        image: &BackupInfo,
        now: Timestamp,
        action: &SharedAction,
    ) -> bool {
        let is_elsewhere = owner.account == caller.account || owner.region != caller.region;
        if is_elsewhere || self.backup_state(image, now) != BackupState::Ready {
            return false;
        }
        let policy =
            policy_of(resources, image).and_then(|text| Policy::read(text.as_str(), &caller.region).ok());
        policy.is_some_and(|policy| policy.allows(caller, action, &owner.arn_of_backup(&image.id)))
    }

    fn set_policy(
        &self,
        resources: &mut Attempt<'_>,
        image: &BackupInfo,
        policy: Option<ResourcePolicy>,
    ) -> Result<(), Exception> {
        let mut notes = resources.backups.get(&image.id).cloned().unwrap_or_default();
        notes.policy = policy;
        save(resources, vec![Entry::Backup(image.id.clone(), notes)])
    }
}

fn policy_of<'a>(resources: &'a Resources, image: &BackupInfo) -> Option<&'a ResourcePolicy> {
    resources.backups.get(&image.id)?.policy.as_ref()
}

/// Returns the id in the ARN of a backup that belongs to the caller.
fn backup_of(caller: &Caller, arn: &ResourceArn) -> Result<BackupId, Exception> {
    let (region, account, id) = arn.parts();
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
