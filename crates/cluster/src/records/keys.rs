//! The keys of records in the store: a letter for the kind, then the record's identity.

use strongroom_model::{Handle, NodeId, Role, UserName};
use strongroom_node::state::RecordKey;
use strongroom_store::etcd::DaemonId;
use strongroom_wire::InstanceId;

/// The properties that the cluster was created with.
pub(crate) const META: &[u8] = b"m/meta";
/// The number of starts.
pub(crate) const BOOTS: &[u8] = b"m/boots";
/// The next free handle for a token object.
pub(crate) const HANDLES: &[u8] = b"m/handles";
/// The list of nodes.
pub(crate) const MEMBERS: &[u8] = b"m/members";
/// The time of the last scheduled backup. Only a cluster in etcd has it.
pub(crate) const BACKUP: &[u8] = b"m/backup";
/// The beginning of the keys of machines, which only a cluster in etcd has.
const MACHINE: &[u8] = b"m/machine/";
/// Exists during a restore. The cluster exists when this record is deleted.
pub(crate) const RESTORING: &[u8] = b"m/restoring";
/// The fingerprint of all other records.
pub(crate) const STATE: &[u8] = b"m/state";

/// Returns whether a record also changes while a cluster is only read: at a start, or at a logout.
pub fn is_bookkeeping(key: &[u8]) -> bool {
    matches!(key, BOOTS | HANDLES | STATE) || matches!(decode(key), Some(RecordKey::Revocation(_)))
}

/// Encodes the key of a record that nodes have.
pub(crate) fn encode(key: &RecordKey) -> Vec<u8> {
    match key {
        RecordKey::Policy => b"p".to_vec(),
        RecordKey::User(role, name) => [&[b'u', letter(*role)], name.as_str().as_bytes()].concat(),
        RecordKey::Object(handle) => [b"o".as_slice(), &handle.0.to_be_bytes()].concat(),
        RecordKey::Revocation(instance) => [b"x".as_slice(), &instance.0].concat(),
        RecordKey::Token(id) => [b"q".as_slice(), id].concat(),
        RecordKey::Identity => b"i".to_vec(),
        RecordKey::ClientTrust => b"t".to_vec(),
        RecordKey::Failures(node, role, name) => {
            [b"f".as_slice(), &node.0.to_be_bytes(), &[letter(*role)], name.as_str().as_bytes()].concat()
        }
    }
}

const fn letter(role: Role) -> u8 {
    match role {
        Role::Admin => b'a',
        Role::CryptoUser => b'c',
        Role::UnactivatedAdmin => b'p',
        Role::Appliance => b's',
    }
}

fn user(letter: u8, name: &[u8]) -> Option<(Role, UserName)> {
    let role = match letter {
        b'a' => Role::Admin,
        b'c' => Role::CryptoUser,
        b'p' => Role::UnactivatedAdmin,
        b's' => Role::Appliance,
        _ => return None,
    };
    Some((role, str::from_utf8(name).ok()?.parse().ok()?))
}

/// Decodes a result of [`encode`]. Returns `None` for other keys.
pub(crate) fn decode(bytes: &[u8]) -> Option<RecordKey> {
    match bytes {
        b"p" => Some(RecordKey::Policy),
        b"i" => Some(RecordKey::Identity),
        b"t" => Some(RecordKey::ClientTrust),
        [b'u', role, name @ ..] => {
            let (role, name) = user(*role, name)?;
            Some(RecordKey::User(role, name))
        }
        [b'o', handle @ ..] => Some(RecordKey::Object(Handle(u64::from_be_bytes(handle.try_into().ok()?)))),
        [b'x', instance @ ..] => Some(RecordKey::Revocation(InstanceId(instance.try_into().ok()?))),
        [b'q', id @ ..] => Some(RecordKey::Token(id.try_into().ok()?)),
        [b'f', high, low, role, name @ ..] => {
            let (role, name) = user(*role, name)?;
            Some(RecordKey::Failures(NodeId(u16::from_be_bytes([*high, *low])), role, name))
        }
        _ => None,
    }
}

/// Encodes the key of the record of a machine.
pub(crate) fn encode_machine(daemon: DaemonId) -> Vec<u8> {
    [MACHINE, &daemon.0].concat()
}

/// Decodes a result of [`encode_machine`]. Returns `None` for other keys.
pub(crate) fn decode_machine(bytes: &[u8]) -> Option<DaemonId> {
    bytes.strip_prefix(MACHINE)?.try_into().ok().map(DaemonId)
}

/// Returns the kind of a record in words, for messages.
pub(crate) fn kind(bytes: &[u8]) -> &'static str {
    match bytes {
        META => "the cluster's own record",
        BOOTS => "the count of starts",
        HANDLES => "the count of handles",
        MEMBERS => "the list of nodes",
        BACKUP => "the time of the last backup",
        RESTORING => "the mark of a restore that hasn't ended",
        STATE => "the record of the cluster's state",
        _ if bytes.starts_with(MACHINE) => "the record of a machine",
        [b'p', ..] => "the policy",
        [b'u', b'a', ..] => "a crypto officer's record",
        [b'u', ..] => "a crypto user's record",
        [b'o', ..] => "a token object's record",
        [b'x', ..] => "a logout's record",
        [b'q', ..] => "a quorum token's record",
        [b'f', ..] => "a node's count of wrong passwords",
        b"i" => "the record of the cluster's key and certificates",
        b"t" => "the record of the clients that are accepted",
        [b'l', ..] => "the note of what a node missed",
        _ => "a record of an unknown kind",
    }
}

/// Encodes the key of a node's stale record.
pub(crate) fn encode_stale(node: NodeId, key: &RecordKey) -> Vec<u8> {
    [b"l".as_slice(), &node.0.to_be_bytes(), &encode(key)].concat()
}

/// Decodes a result of [`encode_stale`]. Returns `None` for other keys.
pub(crate) fn decode_stale(bytes: &[u8]) -> Option<(NodeId, RecordKey)> {
    let [b'l', high, low, key @ ..] = bytes else { return None };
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
            assert!(!kind(&bytes).contains("isn't known"));
            let stale_record = encode_stale(NodeId(513), &key);
            assert_eq!(
                (decode_stale(&stale_record), decode(&stale_record)),
                (Some((NodeId(513), key)), None)
            );
            assert!(!kind(&stale_record).contains("isn't known"));
        }
        let machine = encode_machine(DaemonId([7; 16]));
        assert_eq!((decode_machine(&machine), decode(&machine)), (Some(DaemonId([7; 16])), None));
        assert_eq!(decode_machine(MEMBERS), None);
        for bytes in
            [META, BOOTS, HANDLES, MEMBERS, STATE, b"", b"pp", b"ua", b"uzapp", b"uaA B", b"o1234567", b"x"]
        {
            assert_eq!(decode(bytes), None, "{bytes:?}");
        }
    }
}
