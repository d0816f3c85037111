//! A cluster's masking key, which seals (encrypts and authenticates) all of its key material. The key can be
//! replaced while the cluster's nodes run.
//!
//! Objects in memory keep their key material sealed under the masking key that was current when they were
//! created or loaded. Previous masking keys are therefore retained until the cluster is closed. Every record
//! that leaves memory, for the store, a backup or a clone, is first resealed by [`MaskingKeySet::remask`].
//!
//! The key for *tickets*, which prove logins, is derived from the masking key. A replacement must not log out
//! the connected clients, so previous ticket keys stay valid for their logins.

use std::collections::HashSet;
use std::iter::once;
use std::sync::Arc;

use parking_lot::RwLock;
use strongroom_crypto::seal::SealingKey;
use strongroom_formats::v2::{PreviousKey, PreviousKeys};
use strongroom_model::{Blob, Result};

use super::Record;

/// Identifies the login of one user in one process group.
pub type LoginId = [u8; 16];

/// The masking keys that all nodes of a cluster in this process share.
pub struct MaskingKeys(RwLock<Arc<MaskingKeySet>>);

/// A snapshot of the masking keys, and of the ticket keys that are derived from them.
pub struct MaskingKeySet {
    current: Arc<SealingKey>,
    previous: Vec<Arc<SealingKey>>,
    /// The key that seals new tickets.
    pub(crate) current_ticket_key: SealingKey,
    /// The ticket keys of masking keys whose replacement is still in progress. They are valid for all logins.
    outgoing_ticket_keys: Vec<SealingKey>,
    /// The ticket keys of replaced masking keys. They may have leaked, so they are valid only for
    /// `kept_logins`.
    previous_ticket_keys: Vec<SealingKey>,
    /// The logins that were connected during a replacement. They stay valid although their tickets are sealed
    /// with one of `previous_ticket_keys`.
    pub(crate) kept_logins: HashSet<LoginId>,
}

/// The result of [`MaskingKeySet::open_ticket`].
pub(crate) struct OpenedTicket {
    pub(crate) body: Blob,
    /// Whether the ticket was sealed with the ticket key of a replaced masking key. Such a ticket is valid
    /// only if its login is in [`MaskingKeySet::kept_logins`].
    pub(crate) is_from_previous_key: bool,
}

impl MaskingKeys {
    /// Creates a set with a current key and no previous keys.
    pub fn new(key: SealingKey) -> Self {
        Self(RwLock::new(Arc::new(MaskingKeySet::new(key))))
    }

    /// Returns a snapshot of the keys. The snapshot can unseal every record that was read before this call.
    pub fn ring(&self) -> Arc<MaskingKeySet> {
        Arc::clone(&self.0.read())
    }

    /// Switches to the keys that the cluster has stored: its `current` masking key and the previous keys.
    /// Masking keys that are already in memory stay available for unsealing.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_ERROR` if a key has a wrong length.
    pub fn adopt(&self, current: &Blob, stored: &PreviousKeys) -> Result<()> {
        let outgoing = parse_keys(&stored.masking)?;
        let mut new = MaskingKeySet {
            outgoing_ticket_keys: outgoing.iter().map(MaskingKeySet::ticket_key).collect(),
            previous_ticket_keys: parse_keys(&stored.tickets)?,
            kept_logins: stored.logins.as_chunks().0.iter().copied().collect(),
            ..MaskingKeySet::new(SealingKey::from_bytes(current.clone())?)
        };

        // Each known or outgoing masking key becomes a previous key, unless the new set already has it.
        let mut active = self.0.write();
        for key in active.all().cloned().chain(outgoing.into_iter().map(Arc::new)) {
            if new.all().all(|known| known.to_bytes() != key.to_bytes()) {
                new.previous.push(key);
            }
        }
        *active = Arc::new(new);
        Ok(())
    }

    /// Prepares `records` for a backup: reseals their key material under the current masking key, and returns
    /// the secret bytes of that key.
    pub fn export<'r>(&self, records: impl Iterator<Item = &'r mut Record>) -> Blob {
        let keys = self.ring();
        for record in records {
            keys.remask(record);
        }
        keys.current.to_bytes()
    }
}

impl MaskingKeySet {
    fn new(current: SealingKey) -> Self {
        Self {
            current_ticket_key: Self::ticket_key(&current),
            current: Arc::new(current),
            previous: Vec::new(),
            outgoing_ticket_keys: Vec::new(),
            previous_ticket_keys: Vec::new(),
            kept_logins: HashSet::new(),
        }
    }

    /// Derives the key for tickets from a masking key.
    pub fn ticket_key(masking: &SealingKey) -> SealingKey {
        masking.derive("tickets")
    }

    /// Returns the masking key that seals new key material.
    pub fn current(&self) -> &SealingKey {
        &self.current
    }

    /// Calls `open` with the current masking key, and then with each previous key, until a call succeeds.
    ///
    /// # Errors
    ///
    /// If no key works, returns the error of the call with the current key.
    pub fn open<T>(&self, open: impl Fn(&SealingKey) -> Result<T>) -> Result<T> {
        open(&self.current).or_else(|error| self.previous.iter().find_map(|key| open(key).ok()).ok_or(error))
    }

    /// Reseals a record's key material under the current key. Returns whether the record was replaced. A
    /// record that no known key can unseal is left unchanged.
    pub fn remask(&self, record: &mut Record) -> bool {
        let remasked = match record {
            Record::Object(object) => {
                let new = self.previous.iter().find_map(|previous| object.remasked(previous, &self.current));
                new.map(|new| Record::Object(Arc::new(new)))
            }
            Record::Identity(identity) if !self.previous.is_empty() => {
                identity.remasked(self).ok().map(|new| Record::Identity(Arc::new(new)))
            }
            _ => None,
        };

        let Some(remasked) = remasked else { return false };
        *record = remasked;
        true
    }

    /// Unseals a ticket, or returns `None` if none of the ticket keys can.
    pub(crate) fn open_ticket(&self, context: &[u8], sealed: &[u8]) -> Option<OpenedTicket> {
        let mut unrestricted_keys = once(&self.current_ticket_key).chain(&self.outgoing_ticket_keys);
        if let Some(body) = unrestricted_keys.find_map(|key| key.open(context, sealed).ok()) {
            return Some(OpenedTicket { body, is_from_previous_key: false });
        }

        let body = self.previous_ticket_keys.iter().find_map(|key| key.open(context, sealed).ok())?;
        Some(OpenedTicket { body, is_from_previous_key: true })
    }

    /// Returns the current masking key, followed by the previous masking keys.
    fn all(&self) -> impl Iterator<Item = &Arc<SealingKey>> {
        once(&self.current).chain(&self.previous)
    }
}

fn parse_keys(stored: &[PreviousKey]) -> Result<Vec<SealingKey>> {
    stored.iter().map(|entry| SealingKey::from_bytes(entry.key.clone())).collect()
}
