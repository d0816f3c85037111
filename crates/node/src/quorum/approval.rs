//! Decides whether enough users have approved an operation.
//!
//! A user who wants to perform the operation first requests a *quorum token* for its *service*, which is the
//! kind of operation. Other users sign the token. The request for the operation then carries an *approval*:
//! the token's data together with these signatures.

use std::collections::BTreeSet;
use std::sync::Arc;

use strongroom_model::{Blob, Handle, ObjectLocation, Result, Service, UserName, limits};
use strongroom_wire::Approval;

use super::data::PART_LEN;
use super::verified::{Signer, VerifiedApproval};
use super::{messages, token};
use crate::access::Caller;
use crate::objects::stored_object::StoredObject;
use crate::state::{Change, Expect, QuorumToken, RecordKey, Replica, Revision, Versioned, Write};

/// The maximum number of approvals in one request. This leaves a margin, since wrapping needs only two: one
/// for each of its keys.
pub(super) const MAX_APPROVALS: usize = 8;

/// The proof that enough users have approved a change. [`Change::with_approval`] makes it part of that
/// change.
#[derive(Debug, Default)]
pub(crate) struct Approved {
    /// The write that deletes the approved token, or `None` if no approval was needed.
    used_token: Option<Write>,
    /// The records that the decision depends on, such as the approvers' records. The commit fails if one of
    /// these records changes first.
    checks: Vec<(RecordKey, Expect)>,
}

/// A user who can approve an operation.
pub(super) struct Approver<'r> {
    record_key: RecordKey,
    /// The version of the user's record.
    record_version: Revision,
    pub(super) public_key: &'r Blob,
}

impl Approved {
    /// Adds a record that the decision depends on.
    pub(crate) fn with_check(mut self, key: RecordKey, expect: Expect) -> Self {
        self.checks.push((key, expect));
        self
    }
}

impl Change {
    /// Adds the checks of an approval to the change, as well as the deletion of the approval's token.
    pub(crate) fn with_approval(mut self, Approved { used_token, checks }: Approved) -> Self {
        // The deletion is skipped if the change already deletes the token for another reason, because a
        // change can write each record only once.
        if let Some(deletion) = used_token
            && self.writes.iter().all(|write| write.key != deletion.key)
        {
            self.writes.push(deletion);
        }

        self.checks.extend(checks);
        self
    }
}

impl Caller<'_> {
    /// Checks that at least `required` users have approved an operation of a service. `key` is the affected
    /// key, if the service is for keys. A quorum value of 0 or 1 needs no approval.
    ///
    /// The token must be the caller's own, and usable in the caller's process. It must be for the same
    /// service and key, and neither used nor expired. Each signer must still be able to approve. Each public
    /// key counts once, and the caller's own approval counts (AWS CloudHSM User Guide, "Using CloudHSM CLI to
    /// manage quorum authentication (M of N access control)":
    /// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/quorum-auth-chsm-cli.html>).
    ///
    /// # Errors
    ///
    /// `CKR_FUNCTION_REJECTED`, with one of the [`messages`].
    pub(crate) fn check_approval(
        &self,
        replica: &Replica,
        service: Service,
        key: Option<Handle>,
        required: u8,
    ) -> Result<Approved> {
        if required <= 1 {
            return Ok(Approved::default());
        }
        if self.extras.approvals.len() > MAX_APPROVALS {
            return Err(messages::malformed());
        }

        // The first approval with a usable token decides. If there's none, the first error is reported.
        let mut first_error = None;
        for approval in self.approvals.iter() {
            match self.usable_token(replica, approval, service, key) {
                Ok(token) => return self.check_signers(replica, token, approval, required),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or_else(|| messages::missing(service)))
    }

    /// Returns an approval's token, if the caller can use the token for this service and key.
    pub(super) fn usable_token<'r>(
        &self,
        replica: &'r Replica,
        approval: &VerifiedApproval,
        service: Service,
        key: Option<Handle>,
    ) -> Result<&'r Versioned<Arc<QuorumToken>>> {
        let id = approval.token.ok_or_else(messages::malformed)?;
        let record = self.own_token(replica, &id, approval.has_mark)?;

        let token = &record.value;
        if token.service != service || token.key != key {
            return Err(messages::mismatch(token.service, service));
        }
        self.check_expiry(token)?;
        Ok(record)
    }

    /// Returns a token that the caller has requested, and can use in this process.
    ///
    /// `has_mark` is whether the token's data identifies this cluster as its origin. If the token doesn't
    /// exist, this flag selects the message: the token either was deleted, or belongs to another cluster.
    pub(super) fn own_token<'r>(
        &self,
        replica: &'r Replica,
        id: &[u8; 32],
        has_mark: bool,
    ) -> Result<&'r Versioned<Arc<QuorumToken>>> {
        let principal = self.require_login()?;

        let error = match replica.token(id) {
            None if has_mark => messages::deleted(),
            None => messages::other_cluster(),
            Some(record) if !record.value.is_requested_by(principal.role, &principal.user) => {
                messages::other_requester(record.value.role, &record.value.user)
            }
            Some(record) if !record.value.is_usable_in(self.hello.instance) => messages::other_process(),
            Some(record) => return Ok(record),
        };
        Err(self.with_vendor_message(Service::INVALID_PAIR, error))
    }

    pub(super) fn check_expiry(&self, token: &QuorumToken) -> Result<()> {
        if token.expires() <= self.node.clock.now() {
            return Err(messages::expired());
        }
        Ok(())
    }

    /// Checks that a token was signed with at least `required` different keys, and that each signer can still
    /// approve with the same key. Returns the proof of approval for the change.
    pub(super) fn check_signers(
        &self,
        replica: &Replica,
        record: &Versioned<Arc<QuorumToken>>,
        approval: &VerifiedApproval,
        required: u8,
    ) -> Result<Approved> {
        let id = approval.token.ok_or_else(messages::malformed)?;
        let signers = approval.signers.as_ref().map_err(Clone::clone)?;
        let token = &record.value;
        let object = self.token_key(replica, token);

        let mut distinct_keys: BTreeSet<&Blob> = BTreeSet::new();
        let mut checks = Vec::with_capacity(signers.len() + 1);
        for Signer { user, public_key } in signers {
            let approver = find_approver(replica, token.service, object.as_deref(), user)
                .filter(|approver| approver.public_key == public_key)
                .ok_or_else(messages::invalid_signer)?;
            distinct_keys.insert(public_key);
            checks.push((approver.record_key, Expect::Version(approver.record_version)));
        }
        if distinct_keys.len() < usize::from(required) {
            return Err(messages::too_few(distinct_keys.len(), required));
        }

        // The key's ACL determines who can approve, so the commit must also fail if the key changes first.
        if let Some(handle) = token.key
            && let Some(key_record) = replica.object(handle)
        {
            checks.push((RecordKey::Object(handle), Expect::Version(key_record.version)));
        }

        let used_token =
            Write { key: RecordKey::Token(id), expect: Expect::Version(record.version), record: None };
        Ok(Approved { used_token: Some(used_token), checks })
    }

    /// Returns the key that a token is for, if the token names a key that still exists.
    pub(super) fn token_key(&self, replica: &Replica, token: &QuorumToken) -> Option<Arc<StoredObject>> {
        let handle = token.key?;
        match handle.location() {
            ObjectLocation::Cluster => replica.token_object(handle).cloned(),
            ObjectLocation::Node(_) => self.process_group.get(handle),
        }
    }
}

/// Returns the ID of the token whose data an approval contains. Returns `None` if the data has an impossible
/// length: a token consists of one fixed-size part for each node.
pub(super) fn token_id(Approval { data, .. }: &Approval) -> Option<[u8; 32]> {
    if data.is_empty() || !data.len().is_multiple_of(PART_LEN) || data.len() > PART_LEN * limits::MAX_NODES {
        return None;
    }
    Some(token::id(data))
}

/// Looks up a user who has a registered key and may approve operations of a service.
///
/// An officer's operation is approved by officers. An operation on a key is approved by the key's owner, and
/// by the users with whom the key is shared. `object` is that key.
pub(super) fn find_approver<'r>(
    replica: &'r Replica,
    service: Service,
    object: Option<&StoredObject>,
    user: &UserName,
) -> Option<Approver<'r>> {
    if service.is_for_a_key() && !object.is_some_and(|object| object.has_user(user)) {
        return None;
    }

    let role = service.approvers();
    let record = replica.user(role, user)?;
    let public_key = record.value.public_key.as_ref()?;
    Some(Approver {
        record_key: RecordKey::User(role, user.clone()),
        record_version: record.version,
        public_key,
    })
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
