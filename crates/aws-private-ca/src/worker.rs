//! What Private CA does by itself: it removes unused keys, and the authorities that can't be restored any
//! more.

use std::time::Duration;

use strongroom_aws::Exception;

use crate::PrivateCa;
use crate::records::{AuthorityRecord, Deletion};
use crate::state::{Entry, State};

/// How often the worker looks for something to do.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The greatest number of records that one commit deletes. Calls wait for each commit.
const BATCH_SIZE: usize = 1000;

impl PrivateCa {
    /// Does one step of a removal. Returns whether there was one to do.
    pub(crate) fn remove_next(&self) -> Result<bool, Exception> {
        if self.keys.delete_unused()? {
            return Ok(true);
        }
        if self.check_current().is_err() || !self.records.leads() {
            return Ok(false);
        }
        let now = self.clock.confirmed();
        let due = |state: &State| {
            state
                .authorities
                .values()
                .map(|authority| &authority.record)
                .find(|record| record.is_gone(now))
                .cloned()
        };
        let Some(record) = due(&self.records.read()) else { return Ok(false) };
        if record.deletion != Some(Deletion::Final) {
            // Somebody may have restored it since.
            let end =
                |record| Entry::authority(AuthorityRecord { deletion: Some(Deletion::Final), ..record });
            return self.change(|state| Ok((due(state).into_iter().map(end).collect(), true)));
        }
        let has_parts = self.change(|state| {
            let deletions = parts(state, &record.id);
            let has_parts = !deletions.is_empty();
            Ok((deletions, has_parts))
        })?;
        if has_parts {
            return Ok(true);
        }
        if record.key.is_some() {
            self.keys.delete(&record.arn())?;
        }
        self.change(|_| Ok((vec![Entry::Authority(record.id.clone(), None)], true)))
    }
}

/// Returns the deletions of some certificates and imports of an authority.
fn parts(state: &State, id: &str) -> Vec<Entry> {
    let certificates = state.issued(id).certificates.keys();
    let imports = state.imports.range((id.to_owned(), 0)..=(id.to_owned(), u32::MAX));
    certificates
        .map(|serial| Entry::Certificate(id.to_owned(), *serial, None))
        .chain(imports.map(|((_, number), _)| Entry::Import(id.to_owned(), *number, None)))
        .take(BATCH_SIZE)
        .collect()
}
