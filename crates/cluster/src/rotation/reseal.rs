//! Commits that *reseal* records, which means re-encrypting them under another key. They don't change the
//! content that nodes have, so they bypass the commit queue.
//!
//! The root key encrypts only the *meta record*. That record holds the *masking key*, which encrypts all
//! other records, and also keys the [`Fingerprint`] that every commit writes.

use parking_lot::MutexGuard;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::Blob;
use strongroom_node::state::{Replica, Revision};
use strongroom_store::{StoreError, Write};

use crate::commit::batch::SealedBatch;
use crate::commit::coordinator::{CommitCoordinator, LeaderState, MAX_COMMIT_ATTEMPTS, contention_error};
use crate::records::codec::Persistent;
use crate::records::keys::{self, FINGERPRINT, META};
use crate::records::meta::OpenMeta;
use crate::records::registers::InternalWrite;
use crate::records::sealer::{Fingerprint, RecordSealer};
use crate::{Cluster, ClusterError};

/// The maximum size of one commit of resealed records, in bytes. It bounds how long other changes have to
/// wait.
const MAX_BATCH_SIZE: usize = 512 * 1024;

/// What one resealing commit writes.
pub(crate) enum Resealed {
    /// There is nothing to commit.
    Nothing,
    /// A new version of the meta record.
    Meta(Box<OpenMeta>),
    /// Records other than the meta record. They keep their versions, so that the resealing doesn't make a
    /// concurrent change conflict.
    Records(Vec<Write>),
}

impl Cluster {
    /// Re-encrypts the cluster's meta record under `root_key` with one commit, unless it is already encrypted
    /// under that key. Daemons on other machines keep running, and need the new key only when they next open
    /// the cluster.
    ///
    /// # Errors
    ///
    /// Fails if the commit fails. The record is then sealed under either the previous key or the new one.
    pub fn reseal(&self, root_key: &SealingKey) -> Result<(), ClusterError> {
        self.coordinator.reseal(|open_meta, version| {
            if open_meta.try_adopt_root_key(root_key) {
                return Ok(Resealed::Nothing);
            }
            Ok(Resealed::Meta(Box::new(OpenMeta::seal(open_meta.meta.clone(), root_key, version))))
        })
    }
}

impl CommitCoordinator {
    /// Commits what `prepare` returns. `prepare` receives the meta record and the revision of the new commit,
    /// and is called again if another daemon commits first.
    pub(crate) fn reseal(
        &self,
        mut prepare: impl FnMut(&mut OpenMeta, Revision) -> Result<Resealed, ClusterError>,
    ) -> Result<(), ClusterError> {
        let mut leader_state = self.leader_state.lock();
        let store = self.store();

        for _ in 0..MAX_COMMIT_ATTEMPTS {
            let base = self.read(Replica::revision);
            let mut batch = SealedBatch::empty(base, base + 1, leader_state.fingerprint.clone());
            let (mut writes, new_meta) = match prepare(&mut leader_state.open_meta, batch.revision)? {
                Resealed::Nothing => return Ok(()),
                Resealed::Meta(meta) => {
                    (vec![self.add_meta_write(&leader_state, &meta, &mut batch)?], Some(*meta))
                }
                Resealed::Records(writes) => (writes, None),
            };

            // If the commit changes the masking key, the fingerprint must be encrypted under the new key.
            let sealer = new_meta.as_ref().unwrap_or(&leader_state.open_meta).meta.sealer()?;
            writes.push(sealer.seal_write(FINGERPRINT, batch.revision, &batch.fingerprint.encode()));

            let revision = match store.commit(base, &[writes]) {
                Ok(revision) => revision,
                Err(StoreError::Conflict { revision, .. }) if let Some(shared) = store.shared() => {
                    self.catch_up_with_others(&mut leader_state, shared, revision)?;
                    continue;
                }
                Err(error) => return Err(error.into()),
            };

            if let Some(new_meta) = new_meta {
                self.adopt_masking_keys(&new_meta.meta)?;
                leader_state.open_meta = new_meta;
            }
            self.apply(&mut leader_state, batch);

            // A fair unlock lets waiting changes commit before the caller reseals the next batch.
            MutexGuard::unlock_fair(leader_state);
            self.sync(revision);
            return Ok(());
        }
        Err(contention_error().into())
    }

    /// Rewrites all records except the meta record under the current masking key, in several commits.
    pub(crate) fn reseal_records(&self) -> Result<(), ClusterError> {
        // Sorting makes each commit touch few of the store's pages, because adjacent keys share a page.
        let mut keys: Vec<_> = self.all_versions().into_iter().map(|(key, _)| key).collect();
        keys.sort_unstable();

        let mut remaining = keys.as_slice();
        while !remaining.is_empty() {
            let mut consumed = 0;
            self.reseal(|_, _| {
                let (writes, count) = self.reseal_batch(remaining);
                consumed = count;
                Ok(Resealed::Records(writes))
            })?;
            remaining = &remaining[consumed..];
        }
        Ok(())
    }

    /// Re-encrypts as many records from the start of `keys` as fit into one commit. Returns their writes, and
    /// the number of keys that were consumed.
    fn reseal_batch(&self, keys: &[Vec<u8>]) -> (Vec<Write>, usize) {
        let sealer = self.sealer();
        let limit = self.store().batch_limit();
        let mut writes = Vec::new();
        let mut size = 0;

        for (index, key) in keys.iter().enumerate() {
            let Some((version, plain)) = self.encode_record(key) else { continue };
            let value = sealer.seal(key, version, &plain);
            size += key.len() + value.len();

            // The `+ 1` leaves space in the commit for the fingerprint.
            let is_full = size > limit.bytes.min(MAX_BATCH_SIZE) || writes.len() + 1 >= limit.records;
            if is_full && !writes.is_empty() {
                return (writes, index);
            }
            writes.push(Write { key: key.clone(), value: Some(value) });
        }
        (writes, keys.len())
    }

    /// Returns a record's version and its encoded content, with any key material under the current masking
    /// key. Returns `None` for the meta record, and for a record that has been deleted.
    fn encode_record(&self, store_key: &[u8]) -> Option<(Revision, Blob)> {
        if let Some(key) = keys::decode(store_key) {
            let (version, mut record) = self.read(|state| state.get(&key))?;
            self.masking.ring().remask(&mut record);
            return Some((version, record.encode()));
        }

        let plain = match keys::decode_stale(store_key) {
            Some((node, key)) => self.stale_records.read().get(node, &key)?.encode(),
            None => self.registers.read().encode(store_key)?,
        };
        Some((*self.registers.read().versions.get(store_key)?, plain))
    }

    /// Adds a new meta record to `batch`, and returns the write that stores it.
    fn add_meta_write(
        &self,
        leader_state: &LeaderState,
        new_meta: &OpenMeta,
        batch: &mut SealedBatch,
    ) -> Result<Write, ClusterError> {
        // The fingerprint is keyed by the masking key, so a new key requires computing it from scratch.
        let sealer = new_meta.meta.sealer()?;
        if new_meta.meta.masking != leader_state.open_meta.meta.masking {
            batch.fingerprint = self.compute_fingerprint(&sealer);
        }

        let old_version = self.registers.read().versions[META];
        let version = Some(batch.revision);
        batch.fingerprint.update(&sealer, META, Some(old_version), version);
        batch.internal_writes.push(InternalWrite { key: META.to_owned(), version, content: None });
        Ok(Write { key: META.to_owned(), value: Some(new_meta.stored.clone()) })
    }

    fn compute_fingerprint(&self, sealer: &RecordSealer) -> Fingerprint {
        let mut fingerprint = Fingerprint::default();
        for (key, version) in self.all_versions() {
            fingerprint.add(sealer.mac(&key, version));
        }
        fingerprint
    }

    /// Returns the key and the version of each record that the fingerprint covers.
    fn all_versions(&self) -> Vec<(Vec<u8>, Revision)> {
        let mut versions: Vec<_> = self
            .read(|state| state.records().map(|(key, version, _)| (keys::encode(&key), version)).collect());
        versions.extend(self.registers.read().versions.clone());
        versions
    }
}
