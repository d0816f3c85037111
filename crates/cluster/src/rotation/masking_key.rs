//! Replaces a cluster's masking key while its nodes serve.
//!
//! One commit puts the new key into the first record, beside the former one. From then on all commits use the
//! new key. Further commits write all records again, and the last drops the former key. So the cluster opens
//! after each of them, and its first record says whether work is left.
//!
//! Whoever has the former key can forge tickets. So its tickets stay valid only for the logins that nodes
//! have at the first commit or the last.

use std::collections::BTreeSet;
use std::mem::{replace, take};

use strongroom_crypto::seal::SealingKey;
use strongroom_formats::v2::FormerKey;
use strongroom_model::limits::TICKET_SECONDS;
use strongroom_node::state::{LoginId, MaskingKeySet, Revision};

use crate::records::meta::{Meta, OpenMeta};
use crate::rotation::reseal::Resealed;
use crate::{Cluster, ClusterError};

/// The most logins that survive a replacement. Their ids must fit into the first record.
const MAX_LOGINS: usize = 16_384;

impl Cluster {
    /// Replaces the masking key, and seals all records and key material under the new one. The cluster stays
    /// under the root key that seals it: `root`, or the one that it was last opened or resealed with.
    /// `in_use` is called after the first commit, from which on a crash doesn't undo the replacement.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Refused`] while other machines serve the cluster; [`ClusterError::MaskingIncomplete`];
    /// errors of the store.
    pub fn replace_masking_key(&self, root: &SealingKey, in_use: impl FnOnce()) -> Result<(), ClusterError> {
        let _control = self.nodes.lock();
        if self.has_other_machines() {
            return Err(ClusterError::Refused(format!(
                "other machines serve cluster {}, and their logins would end: run `strongroom down` there, \
                 rerun this command, and start them again",
                self.name()
            )));
        }
        let now = self.nodes.clock.now();
        self.coordinator.reseal(|open_meta, version| {
            open_meta.recognize(root);
            let mut meta = open_meta.meta.clone();
            if meta.former.masking.is_empty() {
                meta.former.logins.clear();
            }
            let key = replace(&mut meta.masking, SealingKey::generate().to_bytes());
            meta.former.masking.push(FormerKey { key, replaced: now });
            meta.former.tickets.retain(|former| now.saturating_sub(former.replaced) <= TICKET_SECONDS);
            self.with_logins(meta, open_meta, version)
        })?;
        in_use();
        self.complete_masking_replacement()
    }

    /// Completes a replacement that was interrupted. The cluster also works if that fails.
    pub(crate) fn resume_masking_replacement(&self) {
        // Another machine may be at work.
        if self.meta().former.masking.is_empty() || self.has_other_machines() {
            return;
        }
        match self.complete_masking_replacement() {
            Ok(()) => tracing::info!("cluster {}: completed the replacement of its masking key", self.name()),
            Err(error) => tracing::warn!("{error}"),
        }
    }

    fn complete_masking_replacement(&self) -> Result<(), ClusterError> {
        let current = self.meta().masking;
        let drop_former = |open_meta: &mut OpenMeta, version| {
            let mut meta = open_meta.meta.clone();
            if meta.masking != current {
                return Err(ClusterError::Refused("another machine has replaced it meanwhile".to_owned()));
            }
            for FormerKey { key, replaced } in take(&mut meta.former.masking) {
                let key = MaskingKeySet::ticket_key(&SealingKey::from_bytes(key)?).to_bytes();
                meta.former.tickets.push(FormerKey { key, replaced });
            }
            self.with_logins(meta, open_meta, version)
        };
        let completed = self.coordinator.reseal_records().and_then(|()| self.coordinator.reseal(drop_former));
        completed.map_err(|error| ClusterError::MaskingIncomplete {
            cluster: self.name().to_owned(),
            error: Box::new(error),
        })
    }

    /// Adds the nodes' present logins to a new first record, and seals it as the `old` one is.
    fn with_logins(
        &self,
        mut meta: Meta,
        old: &OpenMeta,
        version: Revision,
    ) -> Result<Resealed, ClusterError> {
        if !old.is_current() {
            return Err(ClusterError::OtherRoot);
        }
        let mut logins: BTreeSet<LoginId> = meta.former.logins.as_chunks().0.iter().copied().collect();
        logins.extend(self.nodes().iter().flat_map(|node| node.login_ids()));
        meta.former.logins = logins.into_iter().take(MAX_LOGINS).flatten().collect();
        Ok(Resealed::Meta(Box::new(OpenMeta::seal(meta, &old.root, version))))
    }

    fn meta(&self) -> Meta {
        self.coordinator.leader_state.lock().open_meta.meta.clone()
    }
}
