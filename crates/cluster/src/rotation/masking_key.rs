//! Rotates a cluster's *masking key* while its nodes keep serving requests. That key encrypts the cluster's
//! records, key material and *tickets* (clients' proofs of login). It is stored in the *meta record*, which
//! is encrypted under the data directory's root key.
//!
//! 1. The first commit puts the new key into the meta record, next to the previous key. From then on, all
//!    commits use the new key.
//! 2. Further commits re-encrypt all records.
//! 3. The last commit drops the previous key.
//!
//! The cluster can be opened after any of these commits, and its meta record shows whether the rotation is
//! complete.
//!
//! An attacker who has the previous key can forge tickets. So a ticket under that key stays valid only if its
//! login was active on a node during the first or the last commit.

use std::collections::BTreeSet;
use std::mem::{replace, take};

use strongroom_crypto::seal::SealingKey;
use strongroom_formats::v2::PreviousKey;
use strongroom_model::Blob;
use strongroom_model::limits::TICKET_SECONDS;
use strongroom_node::state::{LoginId, MaskingKeySet, Revision};

use super::reseal::Resealed;
use crate::records::meta::{Meta, OpenMeta};
use crate::{Cluster, ClusterError};

/// The maximum number of logins that survive a rotation. Their IDs must fit into the meta record.
const MAX_LOGINS: usize = 16_384;

impl Cluster {
    /// Replaces the masking key, and re-encrypts all records and key material under the new key.
    ///
    /// The root key doesn't change. The meta record must be encrypted either under `root_key`, or under the
    /// key with which this daemon last opened or resealed the cluster. `on_key_in_use` is called after the
    /// first commit, from which point a crash no longer undoes the rotation.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Rejected`] while other machines serve the cluster, [`ClusterError::MaskingIncomplete`]
    /// if a commit after the first one fails, or the store's error if the first commit fails.
    pub fn replace_masking_key(
        &self,
        root_key: &SealingKey,
        on_key_in_use: impl FnOnce(),
    ) -> Result<(), ClusterError> {
        let _control = self.nodes.lock();
        if self.has_other_machines() {
            return Err(ClusterError::Rejected(format!(
                "other machines serve cluster {}, and their logins would become invalid: run `strongroom \
                 down` on those machines, rerun this command, and start their daemons again",
                self.name()
            )));
        }

        let now = self.nodes.clock.now();
        self.coordinator.reseal(|open_meta, version| {
            // Another machine may have re-encrypted the meta record under `root_key`, so try that key. If it
            // doesn't fit, the previous root key stays in use, and `seal_with_current_logins` checks that it
            // is still current.
            open_meta.try_adopt_root_key(root_key);
            let meta = with_new_masking_key(open_meta.meta.clone(), now);
            self.seal_with_current_logins(meta, open_meta, version)
        })?;

        on_key_in_use();
        self.complete_masking_key_rotation()
    }

    /// Completes a rotation that was interrupted. A failure is only logged, because the cluster works either
    /// way.
    pub(crate) fn resume_masking_key_rotation(&self) {
        // Leave the rotation alone if another machine is running, because it may still be working on it.
        if self.meta().previous.masking.is_empty() || self.has_other_machines() {
            return;
        }

        match self.complete_masking_key_rotation() {
            Ok(()) => tracing::info!("cluster {}: completed the replacement of its masking key", self.name()),
            Err(error) => tracing::warn!("{error}"),
        }
    }

    /// Re-encrypts all records under the current masking key, and then drops the previous keys.
    fn complete_masking_key_rotation(&self) -> Result<(), ClusterError> {
        let current_key = self.meta().masking;

        let result = self.coordinator.reseal_records().and_then(|()| self.drop_previous_keys(&current_key));
        result.map_err(|error| ClusterError::MaskingIncomplete {
            cluster: self.name().to_owned(),
            error: Box::new(error),
        })
    }

    /// Removes the previous masking keys from the meta record, and keeps only the ticket keys that are
    /// derived from them. Fails unless the masking key is still `current_key`, under which all records have
    /// been re-encrypted.
    fn drop_previous_keys(&self, current_key: &Blob) -> Result<(), ClusterError> {
        self.coordinator.reseal(|open_meta, version| {
            let mut meta = open_meta.meta.clone();
            if meta.masking != *current_key {
                return Err(ClusterError::Rejected(
                    "another machine has replaced it in the meantime".to_owned(),
                ));
            }

            for PreviousKey { key, replaced } in take(&mut meta.previous.masking) {
                let key = MaskingKeySet::ticket_key(&SealingKey::from_bytes(key)?).to_bytes();
                meta.previous.tickets.push(PreviousKey { key, replaced });
            }
            self.seal_with_current_logins(meta, open_meta, version)
        })
    }

    /// Adds the nodes' current logins to `meta`, and encrypts it under the same root key as the `old` meta
    /// record. Fails if another machine has switched to a root key that this daemon doesn't have.
    fn seal_with_current_logins(
        &self,
        mut meta: Meta,
        old: &OpenMeta,
        version: Revision,
    ) -> Result<Resealed, ClusterError> {
        if !old.is_current() {
            return Err(ClusterError::OtherRoot);
        }

        // The logins are stored as the concatenation of their fixed-size IDs.
        let mut logins: BTreeSet<LoginId> = meta.previous.logins.as_chunks().0.iter().copied().collect();
        logins.extend(self.nodes().iter().flat_map(|node| node.login_ids()));
        meta.previous.logins = logins.into_iter().take(MAX_LOGINS).flatten().collect();

        Ok(Resealed::Meta(Box::new(OpenMeta::seal(meta, &old.root_key, version))))
    }

    fn meta(&self) -> Meta {
        self.coordinator.leader_state.lock().open_meta.meta.clone()
    }
}

/// Generates a new masking key in `meta`, and keeps the old key as a previous one. `now` is in seconds since
/// 1970.
fn with_new_masking_key(mut meta: Meta, now: u64) -> Meta {
    // `previous.logins` lists the logins that stay valid across a rotation. Start a new list, unless an
    // earlier rotation is still incomplete.
    if meta.previous.masking.is_empty() {
        meta.previous.logins.clear();
    }

    let key = replace(&mut meta.masking, SealingKey::generate().to_bytes());
    meta.previous.masking.push(PreviousKey { key, replaced: now });

    // Drop each previous key for login tickets once all tickets that were issued under it have expired.
    meta.previous.tickets.retain(|previous| now.saturating_sub(previous.replaced) <= TICKET_SECONDS);
    meta
}
