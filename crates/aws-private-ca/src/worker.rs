//! What Private CA does by itself: it removes unused keys, and the authorities that can't be restored any more.

use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use strongroom_aws::Exception;

use crate::PrivateCa;
use crate::records::{AuthorityRecord, Deletion};
use crate::state::{Entry, State};

/// How often [`PrivateCa::run`] looks for something to do.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How long it waits after a failure.
const AFTER_FAILURE: Duration = Duration::from_secs(5);
/// The greatest number of records that one commit deletes. Calls wait for each commit.
const AT_ONCE: usize = 1000;

/// The signal that ends [`PrivateCa::run`].
#[derive(Default)]
pub(crate) struct Closing {
    is_closed: Mutex<bool>,
    closed: Condvar,
}

impl Closing {
    /// Waits for the signal. Returns whether it has come.
    fn wait(&self, limit: Duration) -> bool {
        let mut is_closed = self.is_closed.lock();
        self.closed.wait_while_for(&mut is_closed, |is_closed| !*is_closed, limit);
        *is_closed
    }
}

impl PrivateCa {
    /// Does what is due, until [`Self::close`] is called.
    pub fn run(&self) {
        let mut pause = Duration::ZERO;
        while !self.closing.wait(pause) {
            pause = match self.step() {
                Ok(true) => Duration::ZERO,
                Ok(false) => LOOK_EVERY,
                Err(error) => {
                    tracing::error!(
                        "Private CA can't remove what no authority needs, and tries again: {error}"
                    );
                    AFTER_FAILURE
                }
            };
        }
    }

    /// Ends [`Self::run`]. The next start continues with what isn't finished.
    pub fn close(&self) {
        *self.closing.is_closed.lock() = true;
        self.closing.closed.notify_all();
    }

    /// Does one step of a removal. Returns whether there was one to do.
    fn step(&self) -> Result<bool, Exception> {
        if self.keys.delete_unused()? {
            return Ok(true);
        }
        if self.check_current().is_err() || !self.records.leads() {
            return Ok(false);
        }
        let now = self.clock.now();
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
        .take(AT_ONCE)
        .collect()
}
