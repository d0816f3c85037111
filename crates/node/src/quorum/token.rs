//! A quorum token: its id, its lifetime, and how many approvals it needs.

use strongroom_model::{Hash, Service};
use strongroom_wire::{InstanceId, QuorumSettings};

use crate::objects::stored_object::StoredObject;
use crate::state::{Change, Expect, QuorumToken, RecordKey, Replica};

/// Takes the place of the process in a token that any process of its user can use.
pub(crate) const DETACHED: InstanceId = InstanceId([0; 16]);

/// Returns the id of a token, which is also the hash that its approvers sign.
pub(super) fn id(data: &[u8]) -> [u8; 32] {
    let mut id = [0; 32];
    id.copy_from_slice(&strongroom_crypto::digest::digest(Hash::Sha256, &[data]));
    id
}

/// Returns the cluster's quorum settings.
pub(super) fn settings(replica: &Replica) -> QuorumSettings {
    replica.policy().map_or_else(Default::default, |policy| policy.quorum)
}

impl QuorumToken {
    /// Returns whether a process of the token's user can use it.
    pub(super) fn is_usable_in(&self, instance: InstanceId) -> bool {
        self.instance == DETACHED || self.instance == instance
    }

    /// Returns whether the token ends when a process logs out or disconnects. A client chooses its own ID,
    /// and must not end the detached tokens with it.
    pub(crate) fn ends_with(&self, instance: InstanceId) -> bool {
        self.instance != DETACHED && self.instance == instance
    }

    /// Returns whether CloudHSM's limit of one token for each user and service applies.
    pub(super) fn is_exclusive(&self) -> bool {
        self.instance != DETACHED && !self.service.is_for_a_key()
    }

    /// Returns when the token expires, in seconds since 1970. A token has one lifetime until it's approved, and another from
    /// then on. Approvals arrive with the request that uses the token, so the second one only starts if that request fails.
    pub(super) fn expires(&self) -> u64 {
        match self.approved {
            None => self.created.saturating_add(self.seconds_to_approve.into()),
            Some(approved) => approved.saturating_add(self.seconds_to_use.into()),
        }
    }
}

/// Returns how many approvals a service needs. For services of keys the key has the value.
pub(super) fn needed(settings: &QuorumSettings, service: Service, object: Option<&StoredObject>) -> u8 {
    let terms = object.map(|object| &object.terms);
    match service {
        Service::KeyManagement => terms.map_or(1, |terms| terms.manage_quorum),
        Service::KeyUsage => terms.map_or(1, |terms| terms.use_quorum),
        service => settings.of(service).unwrap_or(1),
    }
}

impl Change {
    /// Deletes all tokens that a condition selects.
    pub(crate) fn without_tokens(self, replica: &Replica, selected: impl Fn(&QuorumToken) -> bool) -> Self {
        replica.tokens().filter(|(_, record)| selected(&record.value)).fold(self, |change, (id, record)| {
            change.and(RecordKey::Token(*id), Expect::Version(record.version), None)
        })
    }
}
