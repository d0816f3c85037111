//! The background work of Private CA. It removes the keys of certificate authorities (CAs) whose creation
//! failed, and deleted CAs that can no longer be restored.

use std::time::Duration;

use strongroom_aws::{Exception, Timestamp};

use crate::PrivateCa;
use crate::records::{AuthorityRecord, Deletion};
use crate::state::{Entry, State};

/// How often the worker looks for something to do.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of records that one commit deletes. API calls that change records wait for each commit,
/// so a CA with many certificates is removed in batches.
const MAX_BATCH_SIZE: usize = 1000;

impl PrivateCa {
    /// Performs one step of the pending cleanup. Returns `false` if there was nothing to do.
    pub(crate) fn clean_up_step(&self) -> Result<bool, Exception> {
        if self.keys.delete_next_orphan()? {
            return Ok(true);
        }
        // If several machines share the records, only the leader removes CAs, and only with up-to-date
        // records.
        if self.check_records_are_current().is_err() || !self.records.leads() {
            return Ok(false);
        }

        // A removal can't be undone, so it uses the confirmed time, which ignores a sudden jump of the clock.
        let now = self.clock.confirmed();
        let Some(authority) = next_to_remove(&self.records.read(), now) else { return Ok(false) };

        if authority.deletion == Some(Deletion::Final) {
            self.continue_removal(&authority)?;
        } else {
            self.start_removal(now)?;
        }
        Ok(true)
    }

    /// Marks the deletion of one CA as final, so that it can't be restored while its records are removed.
    fn start_removal(&self, now: Timestamp) -> Result<(), Exception> {
        self.change(|state| {
            // The search is repeated in the commit, because a caller may have restored the CA in the
            // meantime.
            let Some(mut authority) = next_to_remove(state, now) else { return Ok((Vec::new(), ())) };
            authority.deletion = Some(Deletion::Final);
            Ok((vec![Entry::authority(authority)], ()))
        })
    }

    /// Deletes one batch of the certificates that a CA has issued or imported. When none are left, deletes
    /// the CA's key and then its record.
    fn continue_removal(&self, authority: &AuthorityRecord) -> Result<(), Exception> {
        let has_deleted_batch = self.change(|state| {
            let batch = deletion_batch(state, &authority.id);
            let has_entries = !batch.is_empty();
            Ok((batch, has_entries))
        })?;
        if has_deleted_batch {
            return Ok(());
        }

        if authority.key.is_some() {
            self.keys.delete(&authority.arn())?;
        }
        // An entry without a value deletes the record.
        self.change(|_| Ok((vec![Entry::Authority(authority.id.clone(), None)], ())))
    }
}

/// Returns a copy of the record of the first CA that is deleted and can't be restored.
fn next_to_remove(state: &State, now: Timestamp) -> Option<AuthorityRecord> {
    state.authority_records().find(|record| record.is_permanently_deleted(now)).cloned()
}

/// Returns the entries that delete up to [`MAX_BATCH_SIZE`] of the certificates that a CA has issued or
/// imported.
fn deletion_batch(state: &State, ca_id: &str) -> Vec<Entry> {
    let serials = state.issued(ca_id).certificates.keys();
    let imports = state.imports.range((ca_id.to_owned(), 0)..=(ca_id.to_owned(), u32::MAX));

    serials
        .map(|serial| Entry::Certificate(ca_id.to_owned(), *serial, None))
        .chain(imports.map(|((_, number), _)| Entry::Import(ca_id.to_owned(), *number, None)))
        .take(MAX_BATCH_SIZE)
        .collect()
}
