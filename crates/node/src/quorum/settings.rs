//! The cluster's quorum settings: the lifetimes of quorum tokens, and the quorum values for officers'
//! operations. A *quorum value* is the number of approvals that a *service* needs. The officers' services are
//! `user`, `quorum` and `cluster`.
//!
//! This module also rejects the removal of an officer, or of an officer's key, if too few officers would
//! remain to reach the quorum values.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use strongroom_model::{Blob, Error, Result, ReturnCode, Role, Service, UserName};
use strongroom_wire::{QuorumSettings, Response};

use super::{Approved, messages, token};
use crate::access::Caller;
use crate::state::{Change, Expect, Policy, RecordKey, Replica, Revision};

/// The range in which officers can set the lifetimes of tokens, in seconds.
const TOKEN_LIFETIME_SECONDS: RangeInclusive<u32> = 1..=86_400;

impl Caller<'_> {
    pub(crate) fn quorum_settings(&self) -> Response {
        Response::QuorumSettings(token::settings(&self.node.replica.read()))
    }

    /// Sets the number of officers who must approve the operations of a service.
    ///
    /// At least that many officers must have registered a key. Otherwise the cluster could no longer be
    /// administered.
    pub(crate) fn set_quorum_value(&self, service: Service, value: u8) -> Result<Response> {
        if service.is_for_a_key() {
            let message = format!(
                "{service} has no quorum value, because each key has its own: specify user, quorum or \
                 cluster"
            );
            return Err(Error::new(ReturnCode::ARGUMENTS_BAD, message));
        }
        if !(1..=QuorumSettings::MAX).contains(&value) {
            return Err(messages::invalid_quorum_value());
        }

        self.update_settings(|replica, settings| {
            let approvers = ApprovingOfficers::new(replica, None);
            let registered = approvers.count();
            if value > 1 && registered < usize::from(value) {
                let message = format!(
                    "a quorum value of {value} needs {value} officers with registered keys, and there are \
                     {registered}: register more with `strongroom user change-quorum token-sign register`"
                );
                return Err(Error::new(ReturnCode::ARGUMENTS_BAD, message));
            }

            // The new value needs that many officers with registered keys. The added checks fail the commit
            // if one of those officers is changed or deleted first.
            let mut approval = self.check_officer_approval(replica, Service::Quorum)?;
            for (key, expect) in approvers.commit_checks(value) {
                approval = approval.with_check(key, expect);
            }

            match service {
                Service::User => settings.user = value,
                Service::Quorum => settings.quorum = value,
                // The services for keys were rejected above.
                _ => settings.cluster = value,
            }
            Ok(approval)
        })
    }

    /// Sets the lifetimes of new tokens, in seconds. `generated` is the time for approving a token after it
    /// was generated, and `approved` is the time for using it after that. `None` keeps the current value.
    pub(crate) fn set_quorum_timeouts(
        &self,
        generated: Option<u32>,
        approved: Option<u32>,
    ) -> Result<Response> {
        if [generated, approved]
            .into_iter()
            .flatten()
            .any(|seconds| !TOKEN_LIFETIME_SECONDS.contains(&seconds))
        {
            let (min, max) = TOKEN_LIFETIME_SECONDS.into_inner();
            return Err(Error::new(
                ReturnCode::ARGUMENTS_BAD,
                format!("the lifetime of quorum tokens must be {min} to {max} seconds"),
            ));
        }

        self.update_settings(|replica, settings| {
            settings.generated = generated.unwrap_or(settings.generated);
            settings.approved = approved.unwrap_or(settings.approved);

            // Setting the lifetimes needs no approvals.
            self.add_officer_checks(replica, Approved::default())
        })
    }

    /// Applies `update` to a copy of the quorum settings, and commits the result with the approval that
    /// `update` returns.
    fn update_settings(
        &self,
        update: impl Fn(&Replica, &mut QuorumSettings) -> Result<Approved>,
    ) -> Result<Response> {
        self.check_policy_not_stale()?;

        self.commit(|replica| {
            let policy = replica.policy().ok_or(ReturnCode::FUNCTION_FAILED)?;
            let mut quorum = policy.quorum;
            let approval = update(replica, &mut quorum)?;

            let policy = Policy { quorum, ..(**policy).clone() };
            Ok((Change::default().and_policy(replica, policy).with_approval(approval), ()))
        })?;
        Ok(Response::Done)
    }

    /// Like [`Self::check_approval`], but for an officer's operation, whose quorum value is in the cluster's
    /// policy record. The commit fails if the policy or the officer's record changes first.
    ///
    /// # Errors
    ///
    /// `CKR_FUNCTION_REJECTED` without enough approvals, `CKR_USER_NOT_LOGGED_IN` if the officer's login has
    /// ended.
    pub(crate) fn check_officer_approval(&self, replica: &Replica, service: Service) -> Result<Approved> {
        let required = token::settings(replica).of(service).unwrap_or(1);
        let approval = self.check_approval(replica, service, None, required)?;
        self.add_officer_checks(replica, approval)
    }

    /// Adds the policy and the calling officer to the records that must not change before the commit.
    ///
    /// Without these checks, two officers could delete each other. An officer could also act after being
    /// deleted, or after a higher quorum value was set.
    fn add_officer_checks(&self, replica: &Replica, approval: Approved) -> Result<Approved> {
        let policy_version = replica.policy_version().map_or(Expect::Absent, Expect::Version);
        let approval = approval.with_check(RecordKey::Policy, policy_version);

        // `C_InitToken` gets here without an officer's login.
        let Some(officer) = self.principal.filter(|principal| principal.role == Role::Admin) else {
            return Ok(approval);
        };
        let version = self.own_user(replica)?.version;
        Ok(approval.with_check(RecordKey::User(Role::Admin, officer.user.clone()), Expect::Version(version)))
    }
}

/// Checks that enough approvers remain if a user is deleted. Returns commit checks that fail if one of these
/// approvers changes in the meantime.
///
/// If the user is an officer, the commit checks also require that another officer still exists. A cluster
/// without officers would be open to any client, which could activate it again.
pub(crate) fn check_user_deletable(
    replica: &Replica,
    role: Role,
    name: &UserName,
) -> Result<Vec<(RecordKey, Expect)>> {
    let mut checks = check_key_removable(replica, role, name)?;

    if role == Role::Admin
        && let Some((_, other, _)) =
            replica.users().find(|(role, other, _)| *role == Role::Admin && *other != name)
    {
        checks.push((RecordKey::User(Role::Admin, other.clone()), Expect::Present));
    }
    Ok(checks)
}

/// Checks that the remaining officers can still reach every quorum value if a user's key is removed.
/// Otherwise the cluster could no longer be administered. Returns commit checks that fail if one of these
/// officers changes in the meantime.
pub(crate) fn check_key_removable(
    replica: &Replica,
    role: Role,
    name: &UserName,
) -> Result<Vec<(RecordKey, Expect)>> {
    let has_key = replica.user(role, name).is_some_and(|user| user.value.public_key.is_some());
    let settings = token::settings(replica);
    let required = settings.user.max(settings.quorum).max(settings.cluster);
    if role != Role::Admin || !has_key || required <= 1 {
        return Ok(Vec::new());
    }

    let approvers = ApprovingOfficers::new(replica, Some(name));
    let remaining = approvers.count();
    if remaining < usize::from(required) {
        let message = format!(
            "without {name} only {remaining} officers could approve, and the quorum values need {required}: \
             register another officer or lower the quorum values first"
        );
        return Err(Error::new(ReturnCode::ACTION_PROHIBITED, message));
    }
    Ok(approvers.commit_checks(required).collect())
}

/// The officers who have a registered key: the name and the record version of each. The map is keyed by the
/// public key, because officers who have the same key count as one approver.
struct ApprovingOfficers<'r>(BTreeMap<&'r Blob, (&'r UserName, Revision)>);

impl<'r> ApprovingOfficers<'r> {
    fn new(replica: &'r Replica, excluded: Option<&UserName>) -> Self {
        let officers =
            replica.users().filter(|(role, name, _)| *role == Role::Admin && Some(*name) != excluded);
        let by_key = officers
            .filter_map(|(_, name, user)| Some((user.value.public_key.as_ref()?, (name, user.version))));
        Self(by_key.collect())
    }

    fn count(&self) -> usize {
        self.0.len()
    }

    /// Picks `count` of the officers, and returns commit checks that fail if one of their records changes.
    fn commit_checks(self, count: u8) -> impl Iterator<Item = (RecordKey, Expect)> {
        let officers = self.0.into_values().take(usize::from(count));
        officers.map(|(name, version)| (RecordKey::User(Role::Admin, name.clone()), Expect::Version(version)))
    }
}
