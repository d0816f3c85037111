//! The layout of one store's keys in etcd, and the encoding of its metadata records.
//!
//! Each key consists of the store's prefix, a letter for the kind of key, and a suffix. A *data record* is a
//! record that the store's caller has written. Its suffix is the caller's key in encrypted form, because that
//! key can contain a user name. All other keys hold the metadata through which daemons coordinate.

use std::num::NonZeroU64;

use strongroom_formats::{NEWEST, Stored, read, write};

use super::DaemonId;
use crate::StoreError;

// The letters that follow the store's prefix.
const RECORD: u8 = b'r';
const HEAD: u8 = b'h';
const LARGE_COMMIT: u8 = b'l';
const PART: u8 = b'p';
const FENCE: u8 = b'f';
const PRESENCE: u8 = b'd';
const REMOTE_LOGINS: u8 = b'g';
const LOSS: u8 = b'x';

/// Encrypts the caller's record keys before they become part of etcd keys, which etcd's users can list.
pub trait KeyCipher: Send + Sync {
    /// Encrypts a key deterministically: the same key always yields the same result.
    fn encrypt(&self, key: &[u8]) -> Vec<u8>;

    /// Decrypts a result of [`Self::encrypt`]. Returns `None` for any other input.
    fn decrypt(&self, encrypted: &[u8]) -> Option<Vec<u8>>;
}

/// The keys and key prefixes of one store, as seen by one daemon.
pub(super) struct Keys {
    /// The prefix of all keys except the checkpoints.
    pub(super) prefix: Vec<u8>,
    /// The record that describes the latest commit. Every commit writes it last.
    pub(super) head: Vec<u8>,
    /// The record of a large commit whose writes haven't been moved to their final keys yet.
    pub(super) large_commit: Vec<u8>,
    /// This daemon's *fence*, which identifies the daemon's last commit (see `commits.rs`).
    pub(super) fence: Vec<u8>,
    /// This daemon's *presence*, in which it reports the revision that it has applied (see `heartbeat.rs`).
    pub(super) own_presence: Vec<u8>,
    /// The prefix of the presences of all daemons.
    pub(super) presence_prefix: Vec<u8>,
    /// The prefix of all daemons' lists of *remote logins*: the clients that a daemon serves although they
    /// logged in elsewhere (see `remote_logins.rs`).
    pub(super) remote_logins_prefix: Vec<u8>,
    /// The prefix under which this daemon stages the writes of a large commit (see `large_commits.rs`).
    pub(super) own_part_prefix: Vec<u8>,
    /// The loss record, whose value is a [`Loss`].
    pub(super) loss: Vec<u8>,
    /// The prefix of all daemons' *checkpoints*, which reveal a restored snapshot (see `history.rs`). It
    /// isn't under `prefix`, so that the checkpoints survive a deletion of the store.
    pub(super) checkpoint_prefix: Vec<u8>,
    /// The prefix of this daemon's checkpoints.
    pub(super) own_checkpoint_prefix: Vec<u8>,
}

/// The value of the loss record, through which daemons inform each other that etcd was restored from a
/// snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// etcd is missing changes that a daemon has acknowledged, so all daemons must stop.
    Detected,
    /// An operator has accepted etcd's current state.
    Accepted,
}

impl Loss {
    /// Returns the bytes that are stored in etcd.
    pub(super) fn value(self) -> Vec<u8> {
        vec![u8::from(self == Self::Detected)]
    }
}

/// The kinds of key that the store distinguishes when it reads from etcd.
pub(super) enum KeyKind<'a> {
    /// A data record, with its encrypted key.
    Record(&'a [u8]),
    Head,
    LargeCommit,
    Presence(DaemonId),
    Other,
}

impl Keys {
    pub(super) fn new(prefix: &[u8], checkpoint_prefix: &[u8], own_id: DaemonId) -> Self {
        let key = |letter: u8, suffix: &[u8]| [prefix, &[letter], suffix].concat();
        Self {
            prefix: prefix.to_vec(),
            head: key(HEAD, &[]),
            large_commit: key(LARGE_COMMIT, &[]),
            fence: key(FENCE, &own_id.0),
            own_presence: key(PRESENCE, &own_id.0),
            presence_prefix: key(PRESENCE, &[]),
            remote_logins_prefix: key(REMOTE_LOGINS, &[]),
            own_part_prefix: key(PART, &own_id.0),
            loss: key(LOSS, &[]),
            checkpoint_prefix: checkpoint_prefix.to_vec(),
            own_checkpoint_prefix: [checkpoint_prefix, &own_id.0].concat(),
        }
    }

    /// Returns the key of this daemon's checkpoint with the name `id`.
    pub(super) fn checkpoint(&self, id: NonZeroU64) -> Vec<u8> {
        [&self.own_checkpoint_prefix[..], &id.get().to_be_bytes()].concat()
    }

    /// Returns the etcd key of the data record with the given encrypted key.
    pub(super) fn record(&self, encrypted: &[u8]) -> Vec<u8> {
        [&self.prefix, &[RECORD][..], encrypted].concat()
    }

    /// Returns the prefix of all data records.
    pub(super) fn record_prefix(&self) -> Vec<u8> {
        self.record(&[])
    }

    /// Returns the key of a daemon's presence.
    pub(super) fn presence(&self, id: DaemonId) -> Vec<u8> {
        [&self.presence_prefix[..], &id.0].concat()
    }

    /// Returns the key of a daemon's list of remote logins.
    pub(super) fn remote_logins(&self, id: DaemonId) -> Vec<u8> {
        [&self.remote_logins_prefix[..], &id.0].concat()
    }

    /// Classifies a key that was read from etcd.
    pub(super) fn kind<'a>(&self, key: &'a [u8]) -> KeyKind<'a> {
        match key.strip_prefix(&self.prefix[..]) {
            Some([HEAD]) => KeyKind::Head,
            Some([LARGE_COMMIT]) => KeyKind::LargeCommit,
            Some([RECORD, encrypted @ ..]) => KeyKind::Record(encrypted),
            Some([PRESENCE, id @ ..]) => {
                id.try_into().map_or(KeyKind::Other, |id| KeyKind::Presence(DaemonId(id)))
            }
            _ => KeyKind::Other,
        }
    }
}

/// Encodes the value of a metadata record, prefixed with its format number.
pub(super) fn encode<T: Stored>(content: &T) -> Vec<u8> {
    [&[NEWEST][..], &write(content)].concat()
}

/// Decodes a result of [`encode`].
pub(super) fn decode<T: Stored>(value: &[u8]) -> Result<T, StoreError> {
    // An empty value is reported as format 0, which doesn't exist.
    let (format, content) = value.split_first().unwrap_or((&0, &[]));
    read(*format, content).map_err(|_| {
        StoreError::Etcd(format!(
            "it has a record of format {format} that Strongroom {} can't read: use the same version on all \
             machines",
            env!("CARGO_PKG_VERSION")
        ))
    })
}
