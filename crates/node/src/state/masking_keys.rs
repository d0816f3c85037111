//! A cluster's masking key, which can be replaced while its nodes run.
//!
//! Objects in memory keep their key material sealed under the key that was current at the time, so previous
//! masking keys stay here until the cluster is closed. Every record that leaves memory, for the store, a
//! backup or a clone, passes through [`MaskingKeySet::remask`] first.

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
    pub(crate) tickets: SealingKey,
    /// The ticket keys of masking keys whose replacement is still in progress. These ticket keys are valid
    /// for all logins.
    outgoing_tickets: Vec<SealingKey>,
    /// The ticket keys of replaced masking keys. These keys may have leaked, so they are valid only for
    /// `kept_logins`.
    previous_tickets: Vec<SealingKey>,
    /// The logins that stay valid although their tickets are sealed with one of `previous_tickets`.
    pub(crate) kept_logins: HashSet<LoginId>,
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

    /// Switches to the keys from the cluster's first record. Masking keys that are already known stay
    /// available for unsealing.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_ERROR` if a key has a wrong length.
    pub fn adopt(&self, current: &Blob, stored: &PreviousKeys) -> Result<()> {
        let outgoing = parse_keys(&stored.masking)?;
        let mut new = MaskingKeySet {
            outgoing_tickets: outgoing.iter().map(MaskingKeySet::ticket_key).collect(),
            previous_tickets: parse_keys(&stored.tickets)?,
            kept_logins: stored.logins.as_chunks().0.iter().copied().collect(),
            ..MaskingKeySet::new(SealingKey::from_bytes(current.clone())?)
        };

        let mut ring = self.0.write();
        for key in ring.all().cloned().chain(outgoing.into_iter().map(Arc::new)) {
            if new.all().all(|known| known.to_bytes() != key.to_bytes()) {
                new.previous.push(key);
            }
        }
        *ring = Arc::new(new);
        Ok(())
    }

    /// Reseals the key material of all `records` under the current masking key, and returns that key.
    pub fn export<'r>(&self, records: impl Iterator<Item = &'r mut Record>) -> Blob {
        let ring = self.ring();
        for record in records {
            ring.remask(record);
        }
        ring.current.to_bytes()
    }
}

impl MaskingKeySet {
    fn new(current: SealingKey) -> Self {
        Self {
            tickets: Self::ticket_key(&current),
            current: Arc::new(current),
            previous: Vec::new(),
            outgoing_tickets: Vec::new(),
            previous_tickets: Vec::new(),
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

    /// Reseals a record's key material under the current key. Returns whether the record has changed.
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

    /// Unseals a ticket. The flag is `true` if a previous key sealed the ticket, which is then valid only if
    /// its login is in `kept_logins`.
    pub(crate) fn open_ticket(&self, context: &[u8], sealed: &[u8]) -> Option<(Blob, bool)> {
        let unrestricted = once(&self.tickets).chain(&self.outgoing_tickets).map(|key| (key, false));
        let previous = self.previous_tickets.iter().map(|key| (key, true));

        let mut keys = unrestricted.chain(previous);
        keys.find_map(|(key, is_previous)| Some((key.open(context, sealed).ok()?, is_previous)))
    }

    /// Returns the current masking key, followed by the previous masking keys.
    fn all(&self) -> impl Iterator<Item = &Arc<SealingKey>> {
        once(&self.current).chain(&self.previous)
    }
}

fn parse_keys(stored: &[PreviousKey]) -> Result<Vec<SealingKey>> {
    stored.iter().map(|entry| SealingKey::from_bytes(entry.key.clone())).collect()
}
