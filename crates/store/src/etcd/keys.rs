//! The keys of a cluster's records in etcd.
//!
//! After the cluster's prefix comes a letter for the kind. The rest of a record's key is encrypted, since it can contain the
//! name of a user.

use std::num::NonZeroU64;

use strongroom_formats::{NEWEST, Stored, read, write};

use super::DaemonId;
use crate::StoreError;

const RECORD: u8 = b'r';
const PART: u8 = b'p';
const DAEMON: u8 = b'd';
const GUESTS: u8 = b'g';

/// Hides the keys of records.
pub trait KeyCipher: Send + Sync {
    /// Encrypts a key, always in the same way.
    fn encrypt(&self, key: &[u8]) -> Vec<u8>;

    /// Decrypts a result of [`Self::encrypt`]. Returns `None` for anything else.
    fn decrypt(&self, encrypted: &[u8]) -> Option<Vec<u8>>;
}

/// The keys of one cluster.
pub(super) struct Keys {
    /// The common beginning of all.
    pub(super) prefix: Vec<u8>,
    /// The last commit. It's the last write of every transaction that changes the state.
    pub(super) head: Vec<u8>,
    /// A large commit whose writes aren't in their places yet.
    pub(super) large: Vec<u8>,
    /// What this daemon committed last.
    pub(super) fence: Vec<u8>,
    /// The state of this daemon.
    pub(super) own: Vec<u8>,
    /// The states of all daemons.
    pub(super) daemons: Vec<u8>,
    /// The lists of all daemons' guests.
    pub(super) all_guests: Vec<u8>,
    /// The parts of this daemon's large commits.
    pub(super) own_parts: Vec<u8>,
    /// Whether etcd lacks something that a daemon has acknowledged: see [`Loss`].
    pub(super) loss: Vec<u8>,
    /// The checkpoints of all daemons (`history.rs`). They aren't under `prefix`.
    pub(super) checkpoints: Vec<u8>,
    /// The checkpoints of this daemon.
    pub(super) own_checkpoints: Vec<u8>,
}

/// What the daemons tell each other about a restored etcd. It's the value of a record without any other content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// etcd lacks something that a daemon has acknowledged, so nobody may go on.
    Noticed,
    /// Somebody has accepted the present state.
    Accepted,
}

impl Loss {
    pub(super) fn value(self) -> Vec<u8> {
        vec![u8::from(self == Self::Noticed)]
    }

    pub(super) fn is_noticed(value: &[u8]) -> bool {
        value == Self::Noticed.value()
    }
}

/// A kind of key.
pub(super) enum Kind<'a> {
    /// A record, with its encrypted key.
    Record(&'a [u8]),
    Head,
    Large,
    Daemon(DaemonId),
    Other,
}

impl Keys {
    pub(super) fn new(prefix: &[u8], checkpoints: &[u8], own: DaemonId) -> Self {
        let key = |letter: u8, rest: &[u8]| [prefix, &[letter], rest].concat();
        Self {
            prefix: prefix.to_vec(),
            head: key(b'h', &[]),
            large: key(b'l', &[]),
            fence: key(b'f', &own.0),
            own: key(DAEMON, &own.0),
            daemons: key(DAEMON, &[]),
            all_guests: key(GUESTS, &[]),
            own_parts: key(PART, &own.0),
            loss: key(b'x', &[]),
            checkpoints: checkpoints.to_vec(),
            own_checkpoints: [checkpoints, &own.0].concat(),
        }
    }

    /// Returns the checkpoint of one start of this daemon.
    pub(super) fn checkpoint(&self, start: NonZeroU64) -> Vec<u8> {
        [&self.own_checkpoints[..], &start.get().to_be_bytes()].concat()
    }

    pub(super) fn record(&self, encrypted: &[u8]) -> Vec<u8> {
        [&self.prefix, &[RECORD][..], encrypted].concat()
    }

    pub(super) fn records(&self) -> Vec<u8> {
        self.record(&[])
    }

    pub(super) fn daemon(&self, id: DaemonId) -> Vec<u8> {
        [&self.daemons[..], &id.0].concat()
    }

    pub(super) fn guests(&self, id: DaemonId) -> Vec<u8> {
        [&self.all_guests[..], &id.0].concat()
    }

    pub(super) fn kind<'a>(&self, key: &'a [u8]) -> Kind<'a> {
        if key == self.head {
            return Kind::Head;
        }
        if key == self.large {
            return Kind::Large;
        }
        match key.strip_prefix(&self.prefix[..]).and_then(<[u8]>::split_first) {
            Some((&RECORD, encrypted)) => Kind::Record(encrypted),
            Some((&DAEMON, id)) => id.try_into().map_or(Kind::Other, |id| Kind::Daemon(DaemonId(id))),
            _ => Kind::Other,
        }
    }
}

/// Encodes a value, with its format in front.
pub(super) fn encode<T: Stored>(content: &T) -> Vec<u8> {
    [&[NEWEST][..], &write(content)].concat()
}

/// Decodes a result of [`encode`].
pub(super) fn decode<T: Stored>(value: &[u8]) -> Result<T, StoreError> {
    let (format, content) = value.split_first().unwrap_or((&0, &[]));
    read(*format, content).map_err(|_| {
        StoreError::Etcd(format!(
            "it has a record of format {format} that Strongroom {} can't read: use one version on all machines",
            env!("CARGO_PKG_VERSION")
        ))
    })
}
