//! Commits that seal records under another key. They change nothing that nodes have.

use parking_lot::MutexGuard;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::Blob;
use strongroom_node::state::{Replica, Revision};
use strongroom_store::{StoreError, Write};

use crate::commit::batch::{Note, Sealed};
use crate::commit::coordinator::{COMMIT_ATTEMPTS, CommitCoordinator, LeaderState, busy};
use crate::records::codec::Persistent;
use crate::records::keys::{self, META, STATE};
use crate::records::meta::OpenMeta;
use crate::records::sealer::{Fingerprint, RecordSealer};
use crate::{Cluster, ClusterError};

/// The size at which a commit takes no more records, in bytes. Other changes wait for one commit at a time.
const PORTION: usize = 512 * 1024;

/// What a commit writes.
pub(crate) enum Resealed {
    /// There is nothing to commit.
    Nothing,
    /// A new version of the first record.
    Meta(Box<OpenMeta>),
    /// Other records. They keep their versions, so that no change conflicts with them.
    Records(Vec<Write>),
}

impl Cluster {
    /// Seals the cluster's first record under a root key with one commit, unless that key seals it already.
    /// Daemons on other machines go on without the key until they open the cluster again.
    ///
    /// # Errors
    ///
    /// Those of the store. Then the record is sealed under the former key or the new one.
    pub fn reseal(&self, root: &SealingKey) -> Result<(), ClusterError> {
        self.coordinator.reseal(|open_meta, version| {
            if open_meta.recognize(root) {
                return Ok(Resealed::Nothing);
            }
            Ok(Resealed::Meta(Box::new(OpenMeta::seal(open_meta.meta.clone(), root, version))))
        })
    }
}

impl CommitCoordinator {
    /// Commits what `prepare` returns for the next revision. It's called again if another daemon commits
    /// first.
    pub(crate) fn reseal(
        &self,
        mut prepare: impl FnMut(&mut OpenMeta, Revision) -> Result<Resealed, ClusterError>,
    ) -> Result<(), ClusterError> {
        let mut leader_state = self.leader_state.lock();
        let store = self.store();
        for _ in 0..COMMIT_ATTEMPTS {
            let base = self.read(Replica::revision);
            let mut sealed = Sealed::empty(base, base + 1, leader_state.fingerprint.clone());
            let (mut writes, new) = match prepare(&mut leader_state.open_meta, sealed.to)? {
                Resealed::Nothing => return Ok(()),
                Resealed::Meta(new) => (vec![self.write_meta(&leader_state, &new, &mut sealed)?], Some(*new)),
                Resealed::Records(writes) => (writes, None),
            };
            let sealer = new.as_ref().unwrap_or(&leader_state.open_meta).meta.sealer()?;
            let state = sealer.seal(STATE, sealed.to, &sealed.fingerprint.encode());
            writes.push(Write { key: STATE.to_owned(), value: Some(state) });
            match (store.commit(base, &[writes]), store.shared()) {
                (Ok(revision), _) => {
                    if let Some(new) = new {
                        self.adopt(&new.meta)?;
                        leader_state.open_meta = new;
                    }
                    self.apply(&mut leader_state, sealed);
                    // Changes that wait come before the next portion.
                    MutexGuard::unlock_fair(leader_state);
                    self.settle(revision);
                    return Ok(());
                }
                (Err(StoreError::Conflict { revision, .. }), Some(shared)) => {
                    self.catch_up_with_others(&mut leader_state, shared, revision)?;
                }
                (Err(error), _) => return Err(error.into()),
            }
        }
        Err(busy().into())
    }

    /// Writes all records but the first again, under the current masking key.
    pub(crate) fn reseal_records(&self) -> Result<(), ClusterError> {
        let mut all: Vec<_> = self.versions().into_iter().map(|(key, _)| key).collect();
        // Neighbors share the store's pages.
        all.sort_unstable();
        let mut rest = all.as_slice();
        while !rest.is_empty() {
            let mut done = 0;
            self.reseal(|_, _| {
                let writes;
                (writes, done) = self.portion(rest);
                Ok(Resealed::Records(writes))
            })?;
            rest = &rest[done..];
        }
        Ok(())
    }

    /// Seals as many of these records as fit into a commit. Also returns how many keys it has dealt with.
    fn portion(&self, keys: &[Vec<u8>]) -> (Vec<Write>, usize) {
        let sealer = self.sealer();
        let limit = self.store().batch_limit();
        let mut writes = Vec::new();
        let mut size = 0;
        for (index, key) in keys.iter().enumerate() {
            let Some((version, plain)) = self.plain(key) else { continue };
            let value = sealer.seal(key, version, &plain);
            size += key.len() + value.len();
            if !writes.is_empty() && (size > limit.bytes.min(PORTION) || writes.len() + 1 >= limit.records) {
                return (writes, index);
            }
            writes.push(Write { key: key.clone(), value: Some(value) });
        }
        (writes, keys.len())
    }

    /// Returns a record's version and content; `None` for the first record and for deleted ones.
    fn plain(&self, key: &[u8]) -> Option<(Revision, Blob)> {
        if let Some(key) = keys::decode(key) {
            let (version, mut record) = self.read(|state| state.get(&key))?;
            self.masking.ring().remask(&mut record);
            return Some((version, record.encode()));
        }
        let plain = match keys::decode_stale(key) {
            Some((node, stale)) => self.stale_records.read().get(node, &stale)?.encode(),
            None => self.registers.read().encode(key)?,
        };
        Some((*self.registers.read().versions.get(key)?, plain))
    }

    /// Adds a new first record to a batch, and returns its write.
    fn write_meta(
        &self,
        leader_state: &LeaderState,
        new: &OpenMeta,
        sealed: &mut Sealed,
    ) -> Result<Write, ClusterError> {
        let sealer = new.meta.sealer()?;
        if new.meta.masking != leader_state.open_meta.meta.masking {
            sealed.fingerprint = self.fingerprint(&sealer);
        }
        sealed.fingerprint.remove(sealer.mark(META, self.registers.read().versions[META]));
        sealed.fingerprint.add(sealer.mark(META, sealed.to));
        sealed.notes.push(Note { key: META.to_owned(), version: Some(sealed.to), content: None });
        Ok(Write { key: META.to_owned(), value: Some(new.stored.clone()) })
    }

    fn fingerprint(&self, sealer: &RecordSealer) -> Fingerprint {
        let mut fingerprint = Fingerprint::default();
        for (key, version) in self.versions() {
            fingerprint.add(sealer.mark(&key, version));
        }
        fingerprint
    }

    /// Returns the key and the version of each record that the fingerprint covers.
    fn versions(&self) -> Vec<(Vec<u8>, Revision)> {
        let mut all: Vec<_> = self
            .read(|state| state.records().map(|(key, version, _)| (keys::encode(&key), version)).collect());
        all.extend(self.registers.read().versions.clone());
        all
    }
}
