//! The keys of a cluster's records in the store. Each key starts with a letter for the kind of record,
//! followed by whatever identifies the record within its kind. Numbers are big-endian.
//!
//! | key | record |
//! |---|---|
//! | `p` | the policy |
//! | `i` | the TLS key and certificates |
//! | `t` | the rules for client certificates |
//! | `u`, role, name | a user |
//! | `o`, handle | a token object |
//! | `x`, client instance | a logout |
//! | `q`, ID | a quorum token |
//! | `f`, node, role, name | a node's count of a user's failed logins |
//! | `l`, node, one of the keys above | a *stale record*: the outdated version that the node still has |
//! | `m/`, name | metadata, including the *registers*, which hold counters and lists of nodes |
//!
//! The last two kinds are *internal*. All other records are *replicated* to the nodes.

use strongroom_model::{Handle, NodeId, Role, UserName};
use strongroom_node::state::RecordKey;
use strongroom_store::etcd::DaemonId;
use strongroom_wire::InstanceId;

/// The first byte of the metadata keys, such as [`META`].
pub(crate) const METADATA_LETTER: u8 = b'm';
/// The first byte of the keys of stale records.
pub(crate) const STALE_LETTER: u8 = b'l';

/// The meta record, which holds the masking key and the properties that the cluster was created with.
pub(crate) const META: &[u8] = b"m/meta";
/// The register with the number of starts of the cluster and of its nodes.
pub(crate) const START_COUNT: &[u8] = b"m/boots";
/// The register with the first token object handle that hasn't been reserved.
pub(crate) const HANDLES: &[u8] = b"m/handles";
/// The register with the list of nodes.
pub(crate) const MEMBERS: &[u8] = b"m/members";
/// The register with the time of the last scheduled backup. Only a cluster in etcd has it.
pub(crate) const BACKUP: &[u8] = b"m/backup";
/// The prefix of the registers that list each machine's nodes. Only a cluster in etcd has them.
const MACHINE_PREFIX: &[u8] = b"m/machine/";
/// A marker that exists while a restore or a migration fills the store. Deleting it makes the cluster valid.
pub(crate) const RESTORING: &[u8] = b"m/restoring";
/// The record with the fingerprint of all other records.
pub(crate) const FINGERPRINT: &[u8] = b"m/state";

/// Returns whether the record `key` is written even if applications only read from the cluster. Starting the
/// cluster and logging out write such records.
pub fn is_bookkeeping(key: &[u8]) -> bool {
    matches!(key, START_COUNT | HANDLES | FINGERPRINT)
        || matches!(decode(key), Some(RecordKey::Revocation(_)))
}

/// Returns whether `key` belongs to an internal record, which isn't replicated to the nodes.
pub(crate) fn is_internal(key: &[u8]) -> bool {
    decode(key).is_none()
}

/// Returns whether a write of `key` can change the list of nodes that clients receive. The prefix covers
/// [`MEMBERS`] and the machines' registers. It also matches [`META`], which only causes a needless refresh.
pub(crate) fn may_affect_members(key: &[u8]) -> bool {
    key.starts_with(b"m/m")
}

/// Encodes the key of a replicated record.
pub(crate) fn encode(key: &RecordKey) -> Vec<u8> {
    match key {
        RecordKey::Policy => b"p".to_vec(),
        RecordKey::User(role, name) => [&[b'u', role_letter(*role)], name.as_str().as_bytes()].concat(),
        RecordKey::Object(handle) => [b"o".as_slice(), &handle.0.to_be_bytes()].concat(),
        RecordKey::Revocation(instance) => [b"x".as_slice(), &instance.0].concat(),
        RecordKey::Token(id) => [b"q".as_slice(), id].concat(),
        RecordKey::Identity => b"i".to_vec(),
        RecordKey::ClientTrust => b"t".to_vec(),
        RecordKey::Failures(node, role, name) => {
            [b"f".as_slice(), &node.0.to_be_bytes(), &[role_letter(*role)], name.as_str().as_bytes()].concat()
        }
    }
}

const fn role_letter(role: Role) -> u8 {
    match role {
        Role::Admin => b'a',
        Role::CryptoUser => b'c',
        Role::UnactivatedAdmin => b'p',
        Role::Appliance => b's',
    }
}

/// Decodes the role letter and the name in a user's key.
fn decode_user(letter: u8, name: &[u8]) -> Option<(Role, UserName)> {
    let role = match letter {
        b'a' => Role::Admin,
        b'c' => Role::CryptoUser,
        b'p' => Role::UnactivatedAdmin,
        b's' => Role::Appliance,
        _ => return None,
    };
    Some((role, str::from_utf8(name).ok()?.parse().ok()?))
}

/// Decodes a result of [`encode`]. Returns `None` for any other key.
pub(crate) fn decode(bytes: &[u8]) -> Option<RecordKey> {
    match bytes {
        b"p" => Some(RecordKey::Policy),
        b"i" => Some(RecordKey::Identity),
        b"t" => Some(RecordKey::ClientTrust),
        [b'u', role, name @ ..] => {
            let (role, name) = decode_user(*role, name)?;
            Some(RecordKey::User(role, name))
        }
        [b'o', handle @ ..] => Some(RecordKey::Object(Handle(u64::from_be_bytes(handle.try_into().ok()?)))),
        [b'x', instance @ ..] => Some(RecordKey::Revocation(InstanceId(instance.try_into().ok()?))),
        [b'q', id @ ..] => Some(RecordKey::Token(id.try_into().ok()?)),
        [b'f', high, low, role, name @ ..] => {
            let (role, name) = decode_user(*role, name)?;
            Some(RecordKey::Failures(NodeId(u16::from_be_bytes([*high, *low])), role, name))
        }
        _ => None,
    }
}

/// Encodes the key of the register that lists the nodes of the machine on which `daemon` runs.
pub(crate) fn encode_machine(daemon: DaemonId) -> Vec<u8> {
    [MACHINE_PREFIX, &daemon.0].concat()
}

/// Decodes a result of [`encode_machine`]. Returns `None` for any other key.
pub(crate) fn decode_machine(bytes: &[u8]) -> Option<DaemonId> {
    bytes.strip_prefix(MACHINE_PREFIX)?.try_into().ok().map(DaemonId)
}

/// Describes the kind of record that a key belongs to, for error messages. The description never includes a
/// user's name.
pub(crate) fn describe(bytes: &[u8]) -> &'static str {
    match bytes {
        META => "the cluster's own record",
        START_COUNT => "the count of starts",
        HANDLES => "the count of handles",
        MEMBERS => "the list of nodes",
        BACKUP => "the time of the last backup",
        RESTORING => "the marker of an unfinished restore",
        FINGERPRINT => "the record of the cluster's state",
        _ if bytes.starts_with(MACHINE_PREFIX) => "the record of a machine",
        [b'p', ..] => "the policy",
        [b'u', b'a', ..] => "a crypto officer's record",
        [b'u', ..] => "a crypto user's record",
        [b'o', ..] => "a token object's record",
        [b'x', ..] => "a logout's record",
        [b'q', ..] => "a quorum token's record",
        [b'f', ..] => "a node's count of wrong passwords",
        b"i" => "the record of the cluster's key and certificates",
        b"t" => "the record of the clients that are accepted",
        [STALE_LETTER, ..] => "the record of the changes that a node missed",
        _ => "a record of an unknown kind",
    }
}

/// Encodes the key under which a node's stale version of the record `key` is stored.
pub(crate) fn encode_stale(node: NodeId, key: &RecordKey) -> Vec<u8> {
    [[STALE_LETTER].as_slice(), &node.0.to_be_bytes(), &encode(key)].concat()
}

/// Decodes a result of [`encode_stale`]. Returns `None` for any other key.
pub(crate) fn decode_stale(bytes: &[u8]) -> Option<(NodeId, RecordKey)> {
    let [STALE_LETTER, high, low, key @ ..] = bytes else { return None };
    Some((NodeId(u16::from_be_bytes([*high, *low])), decode(key)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_round_trip_and_garbage_is_refused() {
        let name = || "app".parse().unwrap();
        let keys = [
            RecordKey::Policy,
            RecordKey::Identity,
            RecordKey::ClientTrust,
            RecordKey::User(Role::Admin, name()),
            RecordKey::User(Role::CryptoUser, name()),
            RecordKey::Object(Handle(0x0102_0304_0506_0708)),
            RecordKey::Revocation(InstanceId([7; 16])),
            RecordKey::Token([8; 32]),
            RecordKey::Failures(NodeId(300), Role::Admin, name()),
        ];
        for key in keys {
            let bytes = encode(&key);
            assert_eq!((decode(&bytes), decode_stale(&bytes)), (Some(key.clone()), None));
            assert!(!describe(&bytes).contains("isn't known"));
            let stale_record = encode_stale(NodeId(513), &key);
            assert_eq!(
                (decode_stale(&stale_record), decode(&stale_record)),
                (Some((NodeId(513), key)), None)
            );
            assert!(!describe(&stale_record).contains("isn't known"));
        }
        let machine = encode_machine(DaemonId([7; 16]));
        assert_eq!((decode_machine(&machine), decode(&machine)), (Some(DaemonId([7; 16])), None));
        assert_eq!(decode_machine(MEMBERS), None);
        for bytes in [
            META,
            START_COUNT,
            HANDLES,
            MEMBERS,
            FINGERPRINT,
            b"",
            b"pp",
            b"ua",
            b"uzapp",
            b"uaA B",
            b"o1234567",
            b"x",
        ] {
            assert_eq!(decode(bytes), None, "{bytes:?}");
        }
    }
}
