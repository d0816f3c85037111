//! Support for a cluster whose users and objects are persisted in a foreign format, such as a token that
//! SoftHSM wrote. The cluster's own store is in memory: the daemon fills it from the token's files, and
//! writes each commit back to them through a hook.

use std::sync::Arc;

use strongroom_model::Error;
use strongroom_node::state::{Change, Expect, MaskingKeys, Record, RecordKey, Written};

use crate::Cluster;
use crate::commit::draft::Draft;
use crate::records::keys::HANDLES;

impl Cluster {
    /// Registers a hook that receives the writes of each later commit before they take effect. If the hook
    /// fails, so does the commit.
    ///
    /// The hook must not call this cluster. Only the first registered hook is used.
    pub fn before_commit(&self, hook: impl Fn(&[Written]) -> Result<(), Error> + Send + Sync + 'static) {
        self.coordinator.commit_hook.get_or_init(|| Box::new(hook));
    }

    /// Returns the keys that encrypt the objects' key material and the clients' login tickets.
    pub fn masking_keys(&self) -> Arc<MaskingKeys> {
        Arc::clone(&self.coordinator.masking)
    }

    /// Commits a record directly, bypassing the checks that a node would make.
    ///
    /// # Errors
    ///
    /// Fails if the record is too large, or the commit fails.
    pub fn put(&self, key: RecordKey, record: Record) -> Result<(), Error> {
        self.coordinator.commit_draft(Draft::from_change(Change::of(key, Expect::Anything, Some(record)))?)
    }

    /// Makes new token objects get consecutive handles starting at `first`.
    ///
    /// # Errors
    ///
    /// Fails if the commit fails.
    pub fn set_next_handle(&self, first: u64) -> Result<(), Error> {
        self.coordinator.change_registers(|_| Draft::set_register(HANDLES, &first))?;
        self.coordinator.discard_reserved_handles();
        Ok(())
    }
}
