//! Quorum values for operations of officers, and lifetimes of tokens.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use strongroom_model::{Blob, Error, Result, ReturnCode, Role, Service, UserName};
use strongroom_wire::{QuorumSettings, Response};

use super::{Approved, messages, token};
use crate::access::Caller;
use crate::state::{Change, Expect, Policy, RecordKey, Replica, User, Versioned};

/// The lifetimes that can be set, in seconds.
const TIMEOUTS: RangeInclusive<u32> = 1..=86_400;

impl Caller<'_> {
    pub(crate) fn quorum_settings(&self) -> Response {
        Response::QuorumSettings(token::settings(&self.node.replica.read()))
    }

    /// Sets how many officers must approve the operations of a service. At least as many must have registered a key, or else
    /// nobody could administer the cluster any more.
    pub(crate) fn set_quorum_value(&self, service: Service, value: u8) -> Result<Response> {
        if service.is_for_a_key() {
            return Err(Error::new(
                ReturnCode::ARGUMENTS_BAD,
                format!(
                    "{service} has no quorum value, because each key has its own: name user, quorum or cluster"
                ),
            ));
        }
        if !(1..=QuorumSettings::MAX).contains(&value) {
            return Err(messages::invalid_value());
        }
        self.change_settings(|replica, settings| {
            let registered = approvers(replica, None).len();
            if value > 1 && registered < usize::from(value) {
                return Err(Error::new(
                    ReturnCode::ARGUMENTS_BAD,
                    format!(
                        "a quorum value of {value} needs {value} officers with registered keys, and there are {registered}: \
                         register more with `strongroom user change-quorum token-sign register`"
                    ),
                ));
            }
            let mut approved = self.check_officer_approval(replica, Service::Quorum)?;
            // The approvers must not change before the commit.
            for (name, record) in approvers(replica, None).into_values().take(usize::from(value)) {
                let key = RecordKey::User(Role::Admin, name.clone());
                approved = approved.given(key, Expect::Version(record.version));
            }
            match service {
                Service::User => settings.user = value,
                Service::Quorum => settings.quorum = value,
                _ => settings.cluster = value,
            }
            Ok(approved)
        })
    }

    /// Sets the lifetimes of tokens, existing ones included.
    pub(crate) fn set_quorum_timeouts(
        &self,
        generated: Option<u32>,
        approved: Option<u32>,
    ) -> Result<Response> {
        if [generated, approved].into_iter().flatten().any(|seconds| !TIMEOUTS.contains(&seconds)) {
            let (least, most) = (TIMEOUTS.start(), TIMEOUTS.end());
            return Err(Error::new(
                ReturnCode::ARGUMENTS_BAD,
                format!("the lifetime of quorum tokens must be {least} to {most} seconds"),
            ));
        }
        self.change_settings(|replica, settings| {
            settings.generated = generated.unwrap_or(settings.generated);
            settings.approved = approved.unwrap_or(settings.approved);
            self.with_officer(replica, Approved::default())
        })
    }

    fn change_settings(
        &self,
        change: impl Fn(&Replica, &mut QuorumSettings) -> Result<Approved>,
    ) -> Result<Response> {
        self.check_policy_not_stale()?;
        self.commit(|replica| {
            let policy = replica.policy().ok_or(ReturnCode::FUNCTION_FAILED)?;
            let mut quorum = policy.quorum;
            let approval = change(replica, &mut quorum)?;
            let policy = Policy { quorum, ..(**policy).clone() };
            Ok((Change::default().and_policy(replica, policy).with_approval(approval), ()))
        })?;
        Ok(Response::Done)
    }

    /// As [`Self::check_approval`], for operations of officers. The commit fails if the policy or the officer changes before it.
    ///
    /// # Errors
    ///
    /// Also `CKR_USER_NOT_LOGGED_IN` for an officer whose login has ended.
    pub(crate) fn check_officer_approval(&self, replica: &Replica, service: Service) -> Result<Approved> {
        let needed = token::settings(replica).of(service).unwrap_or(1);
        self.with_officer(replica, self.check_approval(replica, service, None, needed)?)
    }

    /// Adds the policy and the officer to the records that must not change before the commit. Otherwise two officers could
    /// delete each other, and an officer could act after its deletion or after a higher quorum value was set.
    fn with_officer(&self, replica: &Replica, approved: Approved) -> Result<Approved> {
        let policy = replica.policy_version().map_or(Expect::Absent, Expect::Version);
        let approved = approved.given(RecordKey::Policy, policy);
        let Some(principal) = self.principal.filter(|principal| principal.role == Role::Admin) else {
            return Ok(approved);
        };
        let record = replica
            .user(principal.role, &principal.user)
            .filter(|record| record.value.epoch == principal.epoch())
            .ok_or(ReturnCode::USER_NOT_LOGGED_IN)?;
        let key = RecordKey::User(principal.role, principal.user.clone());
        Ok(approved.given(key, Expect::Version(record.version)))
    }

    /// Checks that a user can be deleted: enough approvers must remain, and at least one officer, because anybody can activate
    /// a cluster without officers. Returns the records that must not change before the commit.
    pub(crate) fn check_officers_without(
        &self,
        replica: &Replica,
        role: Role,
        name: &UserName,
    ) -> Result<Vec<(RecordKey, Expect)>> {
        let mut checks = self.check_approvers_without(replica, role, name)?;
        let other = replica.users().find(|(other_role, other, _)| {
            role == Role::Admin && *other_role == Role::Admin && *other != name
        });
        checks.extend(
            other.map(|(_, other, _)| (RecordKey::User(Role::Admin, other.clone()), Expect::Present)),
        );
        Ok(checks)
    }

    /// Checks that an approver's key can be removed: as many approvers as the services need must remain, or else nobody could
    /// administer the cluster any more. Returns the records that must not change before the commit.
    pub(crate) fn check_approvers_without(
        &self,
        replica: &Replica,
        role: Role,
        name: &UserName,
    ) -> Result<Vec<(RecordKey, Expect)>> {
        let registered = replica.user(role, name).is_some_and(|user| user.value.public_key.is_some());
        let settings = token::settings(replica);
        let needed = settings.user.max(settings.quorum).max(settings.cluster);
        if role != Role::Admin || !registered || needed <= 1 {
            return Ok(Vec::new());
        }
        let others = approvers(replica, Some(name));
        let left = others.len();
        let counted_on = others.into_values().take(usize::from(needed));
        let checks = counted_on
            .map(|(name, record)| {
                (RecordKey::User(Role::Admin, name.clone()), Expect::Version(record.version))
            })
            .collect();
        if left < usize::from(needed) {
            return Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                format!(
                    "without {name} only {left} officers could approve, and the quorum values need {needed}: register another \
                     officer or lower the quorum values first"
                ),
            ));
        }
        Ok(checks)
    }
}

/// Returns the officers who can approve, by their keys, except for the one named `but`.
fn approvers<'r>(
    replica: &'r Replica,
    but: Option<&UserName>,
) -> BTreeMap<&'r Blob, (&'r UserName, &'r Versioned<Arc<User>>)> {
    let officers = replica.users().filter(|(role, name, _)| *role == Role::Admin && Some(*name) != but);
    officers.filter_map(|(_, name, user)| Some((user.value.public_key.as_ref()?, (name, user)))).collect()
}
