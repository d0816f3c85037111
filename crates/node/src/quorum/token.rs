//! The rules for one quorum token: its ID, who can use it, when it expires, and how many approvals it needs.
//!
//! A token is normally bound to the process that requested it. A *detached* token isn't: any process of the
//! token's user can use it.

use strongroom_model::{Hash, Service};
use strongroom_wire::{InstanceId, QuorumSettings};

use crate::objects::stored_object::StoredObject;
use crate::state::{Change, Expect, QuorumToken, RecordKey, Replica};

/// The [`QuorumToken::instance`] of a detached token.
pub(crate) const DETACHED: InstanceId = InstanceId([0; 16]);

impl QuorumToken {
    /// Returns whether a process of the token's user can use the token.
    pub(super) fn is_usable_in(&self, instance: InstanceId) -> bool {
        self.instance == DETACHED || self.instance == instance
    }

    /// Returns whether the token is bound to a process, and is therefore deleted when that process logs out
    /// or disconnects.
    ///
    /// Detached tokens are excluded explicitly. A client chooses its own instance ID, and could otherwise
    /// delete all detached tokens by choosing [`DETACHED`].
    pub(crate) fn is_bound_to(&self, instance: InstanceId) -> bool {
        self.instance != DETACHED && self.instance == instance
    }

    /// Returns whether the token falls under CloudHSM's limit of one token for each user and service.
    pub(super) fn is_exclusive(&self) -> bool {
        self.instance != DETACHED && !self.service.is_for_a_key()
    }

    /// Returns when the token expires, in seconds since 1970.
    ///
    /// A token has one lifetime until it's approved, and a second lifetime after that. The node learns of
    /// approvals only from the request that uses the token, and a successful request deletes the token. The
    /// second lifetime therefore starts only if that request fails.
    pub(super) fn expires(&self) -> u64 {
        match self.approved {
            None => self.created.saturating_add(self.seconds_to_approve.into()),
            Some(approved) => approved.saturating_add(self.seconds_to_use.into()),
        }
    }
}

impl Change {
    /// Adds the deletion of every quorum token for which `is_selected` returns `true`.
    pub(crate) fn and_delete_tokens(
        mut self,
        replica: &Replica,
        is_selected: impl Fn(&QuorumToken) -> bool,
    ) -> Self {
        for (id, record) in replica.tokens().filter(|(_, record)| is_selected(&record.value)) {
            self = self.and(RecordKey::Token(*id), Expect::Version(record.version), None);
        }
        self
    }
}

/// Returns a token's ID, which is the SHA-256 hash of its data. Approvers sign this hash.
pub(super) fn id(data: &[u8]) -> [u8; 32] {
    let mut id = [0; 32];
    id.copy_from_slice(&strongroom_crypto::digest::digest(Hash::Sha256, &[data]));
    id
}

/// Returns the cluster's quorum settings, or the defaults if the cluster has no policy.
pub(super) fn settings(replica: &Replica) -> QuorumSettings {
    replica.policy().map_or_else(QuorumSettings::default, |policy| policy.quorum)
}

/// Returns the number of approvals that a service needs. For an operation on a key, the number is in the ACL
/// of `key`. For an officer's operation, it's in the cluster's `settings`. The result 1 means that no
/// approvals are needed.
pub(super) fn required_approvals(
    settings: &QuorumSettings,
    service: Service,
    key: Option<&StoredObject>,
) -> u8 {
    match service {
        Service::KeyManagement => key.map_or(1, |key| key.acl.manage_quorum),
        Service::KeyUsage => key.map_or(1, |key| key.acl.use_quorum),
        service => settings.of(service).unwrap_or(1),
    }
}
