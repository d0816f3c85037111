//! Decides whether enough users have approved an operation.

use std::collections::BTreeSet;
use std::sync::Arc;

use strongroom_model::{Blob, Handle, ObjectLocation, Result, ReturnCode, Service, UserName, limits};
use strongroom_wire::Approval;

use super::data::PART_LEN;
use super::verified::{Signer, VerifiedApproval};
use super::{messages, token};
use crate::access::Caller;
use crate::objects::stored_object::StoredObject;
use crate::state::{Change, Expect, QuorumToken, RecordKey, Replica, Revision, Versioned, Write};

/// The most approvals with one request. The operations that need most need one for each of two keys.
pub(super) const MAX_APPROVALS: usize = 8;

/// The proof that enough users have approved a change. It becomes part of that change.
#[derive(Debug, Default)]
pub(crate) struct Approved {
    /// Deletes the approved token; `None` if no approval was needed.
    used_token: Option<Write>,
    /// The records that the decision depends on, such as those of the approvers. They must not change before the commit.
    checks: Vec<(RecordKey, Expect)>,
}

impl Approved {
    /// Adds a record that the decision depends on.
    pub(crate) fn given(mut self, key: RecordKey, expect: Expect) -> Self {
        self.checks.push((key, expect));
        self
    }
}

impl Change {
    /// Adds the checks of an approval, and deletes its token.
    pub(crate) fn with_approval(mut self, Approved { used_token, checks }: Approved) -> Self {
        // The change may delete the token for another reason already.
        self.writes.extend(used_token.filter(|write| self.writes.iter().all(|other| other.key != write.key)));
        self.checks.extend(checks);
        self
    }
}

impl Caller<'_> {
    /// Decides whether at least `needed` users have approved the use of a service, for one key if the service is for keys.
    ///
    /// The token must be the caller's own, detached or requested by the same process, for the same service
    /// and key, unused and not expired. Each signer must still be able to approve. Each public key counts
    /// once, and the caller's own approval counts
    /// (AWS CloudHSM User Guide, "Using CloudHSM CLI to manage quorum authentication (M of N access control)":
    /// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/quorum-auth-chsm-cli.html>).
    ///
    /// # Errors
    ///
    /// `CKR_FUNCTION_REJECTED` with one of [`messages`].
    pub(crate) fn check_approval(
        &self,
        replica: &Replica,
        service: Service,
        key: Option<Handle>,
        needed: u8,
    ) -> Result<Approved> {
        if needed <= 1 {
            return Ok(Approved::default());
        }
        if self.extras.approvals.len() > MAX_APPROVALS {
            return Err(messages::malformed());
        }
        let mut refusal = None;
        for approval in self.approvals.iter() {
            match self.usable_token(replica, approval, service, key) {
                Ok(token) => return self.count_approvals(replica, token, approval, needed),
                Err(error) => {
                    refusal.get_or_insert(error);
                }
            }
        }
        Err(refusal.unwrap_or_else(|| messages::missing(service)))
    }

    /// Returns the token that was approved, if the caller can use it for this service and key.
    pub(super) fn usable_token<'r>(
        &self,
        replica: &'r Replica,
        approval: &VerifiedApproval,
        service: Service,
        key: Option<Handle>,
    ) -> Result<&'r Versioned<Arc<QuorumToken>>> {
        let record =
            self.own_token(replica, &approval.token.ok_or_else(messages::malformed)?, approval.has_mark)?;
        let token = &record.value;
        if (token.service, token.key) != (service, key) {
            return Err(messages::mismatch(token.service, service));
        }
        self.check_expiry(token)?;
        Ok(record)
    }

    /// Returns a token that the caller has requested, and can use in this process. `has_mark` says whether
    /// the token's data has this cluster's mark.
    pub(super) fn own_token<'r>(
        &self,
        replica: &'r Replica,
        id: &[u8; 32],
        has_mark: bool,
    ) -> Result<&'r Versioned<Arc<QuorumToken>>> {
        let principal = self.principal.ok_or(ReturnCode::USER_NOT_LOGGED_IN)?;
        let refuse = |error| Err(self.with_vendor_message(Service::INVALID_PAIR, error));

        let Some(record) = replica.token(id) else {
            return refuse(if has_mark { messages::ended() } else { messages::other_cluster() });
        };
        let token = &record.value;
        if (token.role, &token.user) != (principal.role, &principal.user) {
            return refuse(messages::other_requester(token.role, &token.user));
        }
        if !token.is_usable_in(self.hello.instance) {
            return refuse(messages::other_program());
        }
        Ok(record)
    }

    pub(super) fn check_expiry(&self, token: &QuorumToken) -> Result<()> {
        if token.expires() <= self.node.clock.now() {
            return Err(messages::expired());
        }
        Ok(())
    }

    /// Checks that at least `needed` users who can approve now, each with a key of its own, signed the token.
    pub(super) fn count_approvals(
        &self,
        replica: &Replica,
        record: &Versioned<Arc<QuorumToken>>,
        approval: &VerifiedApproval,
        needed: u8,
    ) -> Result<Approved> {
        let id = approval.token.ok_or_else(messages::malformed)?;
        let signers = approval.signers.as_ref().map_err(Clone::clone)?;
        let token = &record.value;
        let object = token.key.and_then(|key| self.find_object(replica, key));
        let mut keys: BTreeSet<&Blob> = BTreeSet::new();
        let mut checks = Vec::with_capacity(signers.len() + 1);
        for Signer { user, public_key } in signers {
            let (role_and_name, version, current_key) =
                approver(replica, token.service, object.as_deref(), user)
                    .ok_or_else(messages::invalid_pair)?;
            if current_key != public_key {
                return Err(messages::invalid_pair());
            }
            keys.insert(public_key);
            checks.push((role_and_name, Expect::Version(version)));
        }
        if keys.len() < usize::from(needed) {
            return Err(messages::too_few(keys.len(), needed));
        }
        if let Some(handle) = token.key
            && let Some(record) = replica.object(handle)
        {
            checks.push((RecordKey::Object(handle), Expect::Version(record.version)));
        }
        let used_token =
            Write { key: RecordKey::Token(id), expect: Expect::Version(record.version), record: None };
        Ok(Approved { used_token: Some(used_token), checks })
    }

    pub(super) fn find_object(&self, replica: &Replica, handle: Handle) -> Option<Arc<StoredObject>> {
        match handle.location() {
            ObjectLocation::Cluster => replica.object(handle).map(|record| Arc::clone(&record.value)),
            ObjectLocation::Node(_) => self.process_group.get(handle),
        }
    }
}

/// Returns the id of the token whose data an approval contains, if the data have the length of a token.
pub(super) fn token_id(Approval { data, .. }: &Approval) -> Option<[u8; 32]> {
    let fits =
        !data.is_empty() && data.len().is_multiple_of(PART_LEN) && data.len() <= PART_LEN * limits::MAX_NODES;
    fits.then(|| token::id(data))
}

/// Returns the record and the public key of a user who can approve: an officer for operations of officers; for a key its
/// owner and the users whom it's shared with.
pub(super) fn approver<'r>(
    replica: &'r Replica,
    service: Service,
    object: Option<&StoredObject>,
    user: &UserName,
) -> Option<(RecordKey, Revision, &'r Blob)> {
    if service.is_for_a_key() && !object.is_some_and(|object| object.has_user(user)) {
        return None;
    }
    let role = service.approvers();
    let record = replica.user(role, user)?;
    Some((RecordKey::User(role, user.clone()), record.version, record.value.public_key.as_ref()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_has_whole_parts_for_at_most_all_nodes() {
        let most = PART_LEN * limits::MAX_NODES;
        for (len, fits) in [
            (0, false),
            (PART_LEN - 1, false),
            (PART_LEN, true),
            (PART_LEN + 1, false),
            (most, true),
            (most + 1, false),
            (most + PART_LEN, false),
        ] {
            let approval = Approval { data: Blob::zeroed(len), signatures: Vec::new() };
            let expected = fits.then(|| token::id(&approval.data));
            assert_eq!(token_id(&approval), expected, "{len} bytes");
        }
    }
}
