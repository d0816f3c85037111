//! Commits that seal records under another key. They change nothing that nodes have.

use strongroom_crypto::seal::SealingKey;
use strongroom_node::state::{Replica, Revision};
use strongroom_store::{StoreError, Write};

use crate::batch::{Note, Sealed};
use crate::commit_coordinator::{ATTEMPTS, CommitCoordinator, LeaderState, busy};
use crate::keys::{META, STATE};
use crate::meta::OpenMeta;
use crate::stored::Persistent;
use crate::{Cluster, ClusterError};

impl Cluster {
    /// Seals the cluster's first record under a root key with one commit, unless that key seals it already.
    /// Daemons on other machines go on without the key until they open the cluster again.
    ///
    /// # Errors
    ///
    /// Those of the store. Then the record is sealed under the former key or the new one.
    pub fn reseal(&self, root: &SealingKey) -> Result<(), ClusterError> {
        self.coordinator.reseal(|open_meta, version| {
            (!open_meta.recognize(root)).then(|| OpenMeta::seal(open_meta.meta.clone(), root, version))
        })
    }
}

impl CommitCoordinator {
    /// Commits what `prepare` returns for the next revision. It's called again if another daemon commits
    /// first.
    fn reseal(
        &self,
        mut prepare: impl FnMut(&mut OpenMeta, Revision) -> Option<OpenMeta>,
    ) -> Result<(), ClusterError> {
        let mut leader_state = self.leader_state.lock();
        let store = self.store();
        for _ in 0..ATTEMPTS {
            let base = self.read(Replica::revision);
            let Some(open_meta) = prepare(&mut leader_state.open_meta, base + 1) else { return Ok(()) };
            let sealed = self.seal_meta(&leader_state, base, &open_meta);
            match (store.commit(base, &sealed.changes), store.shared()) {
                (Ok(revision), _) => {
                    leader_state.open_meta = open_meta;
                    self.apply(&mut leader_state, sealed);
                    drop(leader_state);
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

    fn seal_meta(&self, leader_state: &LeaderState, base: Revision, open_meta: &OpenMeta) -> Sealed {
        let mut sealed = Sealed::empty(base, base + 1, leader_state.fingerprint.clone());
        sealed.fingerprint.remove(self.sealer.mark(META, self.registers.read().versions[META]));
        sealed.fingerprint.add(self.sealer.mark(META, sealed.to));
        sealed.notes.push(Note { key: META.to_owned(), version: Some(sealed.to), content: None });
        let state = self.sealer.seal(STATE, sealed.to, &sealed.fingerprint.encode());
        sealed.changes.push(vec![
            Write { key: META.to_owned(), value: Some(open_meta.stored.clone()) },
            Write { key: STATE.to_owned(), value: Some(state) },
        ]);
        sealed
    }
}
