//! A cluster whose users and objects are stored in another format, as those of a token that SoftHSM wrote.
//! Its own store is only in memory.

use std::sync::Arc;

use strongroom_model::Error;
use strongroom_node::state::{Change, Expect, MaskingKeys, Record, RecordKey, Written};

use crate::Cluster;
use crate::commit::draft::Draft;
use crate::commit::handle_allocator::HandleAllocator;
use crate::records::keys::HANDLES;

/// Stores the writes of a commit before they take effect. Its error fails the commit.
pub(crate) type CommitHook = Box<dyn Fn(&[Written]) -> Result<(), Error> + Send + Sync>;

impl Cluster {
    /// Passes each later commit to a function, which must not call this cluster. Only the first one counts.
    pub fn before_commit(&self, hook: impl Fn(&[Written]) -> Result<(), Error> + Send + Sync + 'static) {
        self.coordinator.commit_hook.get_or_init(|| Box::new(hook));
    }

    /// Returns the keys that seal tickets and the objects' key material.
    pub fn masking_keys(&self) -> Arc<MaskingKeys> {
        Arc::clone(&self.coordinator.masking)
    }

    /// Commits a record, without the checks of a node.
    ///
    /// # Errors
    ///
    /// Those of the store.
    pub fn put(&self, key: RecordKey, record: Record) -> Result<(), Error> {
        self.coordinator.write(Draft::of(Change::of(key, Expect::Anything, Some(record)))?)
    }

    /// Gives new token objects the handles from `first` on.
    ///
    /// # Errors
    ///
    /// Those of the store.
    pub fn set_next_handle(&self, first: u64) -> Result<(), Error> {
        self.coordinator.change_registers(|_| Ok::<_, Error>((Draft::note(HANDLES, &first)?, ())))?;
        *self.coordinator.handle_allocator.lock() = HandleAllocator::default();
        Ok(())
    }
}
