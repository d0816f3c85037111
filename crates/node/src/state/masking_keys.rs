//! A cluster's masking key, which can be replaced while its nodes run.
//!
//! Objects in memory keep their key material as it was sealed, so former keys stay here until the cluster is
//! closed. Whatever leaves memory, for the store, a backup or a clone, passes [`MaskingKeySet::remask`]
//! first.

use std::collections::HashSet;
use std::iter::once;
use std::sync::Arc;

use parking_lot::RwLock;
use strongroom_crypto::seal::SealingKey;
use strongroom_formats::v2::{FormerKey, FormerKeys};
use strongroom_model::{Blob, Result};

use super::Record;

/// Identifies the login of one user in one process group.
pub type LoginId = [u8; 16];

/// The masking keys that all nodes of a cluster in this process share.
pub struct MaskingKeys(RwLock<Arc<MaskingKeySet>>);

/// The masking keys at one moment.
pub struct MaskingKeySet {
    current: Arc<SealingKey>,
    previous: Vec<Arc<SealingKey>>,
    pub(crate) tickets: SealingKey,
    /// The ticket keys of a replacement that isn't complete. They are still valid for all logins.
    outgoing_tickets: Vec<SealingKey>,
    /// Earlier ticket keys. They may have leaked, so they are valid only for `kept_logins`.
    previous_tickets: Vec<SealingKey>,
    pub(crate) kept_logins: HashSet<LoginId>,
}

impl MaskingKeys {
    /// Begins with one key.
    pub fn new(key: SealingKey) -> Self {
        Self(RwLock::new(Arc::new(MaskingKeySet::new(key))))
    }

    /// Returns the keys as they are now. They open everything that was read before this call.
    pub fn ring(&self) -> Arc<MaskingKeySet> {
        Arc::clone(&self.0.read())
    }

    /// Uses the keys of the cluster's first record from now on.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_ERROR` if one has a wrong length.
    pub fn adopt(&self, current: &Blob, stored: &FormerKeys) -> Result<()> {
        let read = |keys: &[FormerKey]| -> Result<Vec<_>> {
            keys.iter().map(|previous| SealingKey::from_bytes(previous.key.clone())).collect()
        };
        let outgoing = read(&stored.masking)?;
        let mut new = MaskingKeySet {
            outgoing_tickets: outgoing.iter().map(MaskingKeySet::ticket_key).collect(),
            previous_tickets: read(&stored.tickets)?,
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

    /// Seals the key material of records under one masking key, and returns that.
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

    /// Returns the key that seals.
    pub fn current(&self) -> &SealingKey {
        &self.current
    }

    /// Calls `open` with each masking key until one fits.
    ///
    /// # Errors
    ///
    /// Its error for the current key.
    pub fn open<T>(&self, open: impl Fn(&SealingKey) -> Result<T>) -> Result<T> {
        open(&self.current).or_else(|error| self.previous.iter().find_map(|key| open(key).ok()).ok_or(error))
    }

    /// Seals a record's key material under the current key. Returns whether the record has changed.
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
        remasked.map(|new| *record = new).is_some()
    }

    /// Opens a ticket. Also returns whether it's valid only for one of `kept_logins`.
    pub(crate) fn open_ticket(&self, context: &[u8], sealed: &[u8]) -> Option<(Blob, bool)> {
        let for_all = once(&self.tickets).chain(&self.outgoing_tickets).map(|key| (key, false));
        let mut keys = for_all.chain(self.previous_tickets.iter().map(|key| (key, true)));
        keys.find_map(|(key, is_former)| Some((key.open(context, sealed).ok()?, is_former)))
    }

    fn all(&self) -> impl Iterator<Item = &Arc<SealingKey>> {
        once(&self.current).chain(&self.previous)
    }
}
