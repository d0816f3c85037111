//! The audit events for changes that other nodes committed.
//!
//! AWS CloudHSM's clients send each change to every HSM, so every HSM logs the change. In Strongroom only one
//! node gets the request, and the other nodes log the change when it's replicated to them.

use std::cmp::Ordering;

use strongroom_model::{Handle, Role, UserName};

use super::event::Event;
use super::opcode;
use crate::state::{ClientTrust, Policy, Record, RecordKey, Replica};

/// The maximum number of deleted users and objects that are logged individually. A change that deletes more
/// is treated as the deletion of everything in the cluster, and is logged as one event.
const MAX_LOGGED_DELETIONS: usize = 256;

/// Returns the events for other nodes' writes. `replica` must be the state before the writes are applied.
pub(super) fn events<'a>(
    replica: &Replica,
    writes: impl Iterator<Item = (&'a RecordKey, Option<&'a Record>)> + Clone,
) -> Vec<Event> {
    let deletions = writes.clone().filter(|(key, record)| record.is_none() && key.is_user_or_object());
    if deletions.count() > MAX_LOGGED_DELETIONS {
        return vec![Event::by_node(opcode::ZEROIZE)];
    }

    writes.filter_map(|(key, record)| write_event(replica, key, record)).collect()
}

/// Returns the event for one write, or `None` if such a write isn't logged. `new` is `None` for a deletion.
fn write_event(replica: &Replica, key: &RecordKey, new: Option<&Record>) -> Option<Event> {
    match (key, new) {
        (RecordKey::Object(handle), _) => object_event(replica, *handle, new),
        (RecordKey::User(role, name), _) => user_event(replica, *role, name, new),
        (RecordKey::Policy, Some(Record::Policy(policy))) => policy_event(replica, policy),
        (RecordKey::ClientTrust, Some(Record::ClientTrust(trust))) => {
            Some(client_trust_event(replica, trust))
        }
        _ => None,
    }
}

fn object_event(replica: &Replica, handle: Handle, new: Option<&Record>) -> Option<Event> {
    let old = replica.object(handle).map(|record| &record.value);
    let opcode = match (old, new) {
        (None, Some(Record::Object(_))) => opcode::INSERT_MASKED_OBJECT_USER,
        (Some(_), None) => opcode::DESTROY_OBJECT,
        (Some(old), Some(Record::Object(new))) if old.acl != new.acl => opcode::SHARE_OBJECT,
        (Some(_), Some(Record::Object(_))) => opcode::MODIFY_OBJECT,
        _ => return None,
    };
    Some(Event::by_node(opcode).about_key(handle))
}

fn user_event(replica: &Replica, role: Role, name: &UserName, new: Option<&Record>) -> Option<Event> {
    let old = replica.user(role, name).map(|record| &record.value);

    // On CloudHSM, the first officer comes into being when the unactivated admin gets a password. Its
    // creation is therefore logged as a password change.
    if role == Role::Admin && old.is_none() && !replica.is_initialized() {
        return Some(Event::by_node(opcode::CHANGE_PSWD).about_user(Role::UnactivatedAdmin, name));
    }

    let opcode = match (old, new) {
        (None, Some(Record::User(_))) => opcode::user_creation(role),
        (Some(_), None) => opcode::DELETE_USER,
        // A stronger hash of the same password keeps the login epoch, and doesn't count as a password change.
        (Some(old), Some(Record::User(new))) if old.password != new.password && old.epoch != new.epoch => {
            opcode::CHANGE_PSWD
        }
        (Some(old), Some(Record::User(new))) if old.mfa != new.mfa => opcode::CHANGE_MFA,
        (Some(old), Some(Record::User(new))) if old.public_key != new.public_key => opcode::REGISTER_APPROVER,
        // Other changes aren't logged, such as a new count of failed logins or a stronger hash.
        _ => return None,
    };
    Some(Event::by_node(opcode).about_user(role, name))
}

/// Returns the event for a new policy. Only changes of the quorum settings are logged.
fn policy_event(replica: &Replica, policy: &Policy) -> Option<Event> {
    let old = replica.policy()?.quorum;
    let new = policy.quorum;
    if old == new {
        return None;
    }

    // The settings consist of three quorum values and the token lifetimes. If no value has changed, a
    // lifetime has.
    let has_new_values = old.user != new.user || old.quorum != new.quorum || old.cluster != new.cluster;
    Some(Event::by_node(if has_new_values { opcode::SET_M_VALUE } else { opcode::SET_TOKEN_TIMEOUT }))
}

/// Returns the event for new mutual TLS settings. Each request either adds a trust anchor, removes one, or
/// sets the enforcement, so the number of anchors identifies the request.
fn client_trust_event(replica: &Replica, new: &ClientTrust) -> Event {
    let old_anchor_count = replica.client_trust().map_or(0, |old| old.anchors.len());
    Event::by_node(match new.anchors.len().cmp(&old_anchor_count) {
        Ordering::Greater => opcode::REGISTER_TRUST_ANCHOR,
        Ordering::Less => opcode::DEREGISTER_TRUST_ANCHOR,
        Ordering::Equal => opcode::SET_MTLS_ENFORCEMENT,
    })
}
