//! Opens the store in etcd by taking over from the previous process that had this daemon's ID.
//!
//! The takeover is one transaction, which writes this daemon's own records: its *presence*, which shows that
//! it is running, its *fence*, its list of remote logins, and a new *checkpoint*. [`Keys`](super::keys::Keys)
//! describes them.

use std::time::Duration;

use strongroom_formats::v2::Presence;

use super::client::*;
use super::heartbeat::{LEASE_EXPIRY, PRESENCE_INTERVAL};
use super::keys::{decode, encode};
use super::{Acknowledged, EtcdStore, contention_error};
use crate::{Revision, StoreError};

/// How many times the takeover is attempted while other daemons keep invalidating its conditions.
const MAX_ATTEMPTS: usize = 20;
/// How long to observe a daemon's presence to determine whether the daemon is alive. Within this time, the
/// daemon either rewrites its presence or has to stop serving requests.
pub(super) const LIVENESS_TIMEOUT: Duration = PRESENCE_INTERVAL.saturating_add(LEASE_EXPIRY);
/// The maximum delay between two reads of the presences during [`LIVENESS_TIMEOUT`].
pub(super) const LIVENESS_POLL_INTERVAL: Duration = Duration::from_millis(500);

impl EtcdStore {
    /// Verifies that etcd hasn't lost acknowledged changes, checks that no other process runs with this
    /// daemon's ID, and registers this process.
    pub(super) fn take_over(&self) -> Result<(), StoreError> {
        for _ in 0..MAX_ATTEMPTS {
            let (metadata, acknowledged) = self.verify_against_marker()?;
            self.check_no_duplicate_daemon(&metadata)?;

            let response = self.transact(self.takeover_transaction(&metadata, acknowledged))?;
            if !response.succeeded {
                continue;
            }

            if acknowledged.is_some_and(|state| state.checkpoint_id.is_none() && state.revision > 0) {
                tracing::warn!(
                    "an earlier version left no checkpoint in etcd, so only revisions were compared"
                );
            }
            let loss_revision = metadata.mod_revision(&self.keys.loss);
            self.record_takeover(&response, loss_revision, acknowledged.map_or(0, |state| state.revision));
            return Ok(());
        }
        Err(contention_error())
    }

    /// Returns the transaction that writes this process's fence, presence, list of remote logins and
    /// checkpoint. It fails if etcd has lost the previous checkpoint, or if the loss record has changed,
    /// since `metadata` was read.
    fn takeover_transaction(
        &self,
        metadata: &TxnResponse,
        acknowledged: Option<Acknowledged>,
    ) -> Transaction {
        let last_checkpoint = acknowledged.and_then(|state| self.find_checkpoint(metadata, state));

        // The presence is marked as starting and excluded, so the other daemons don't wait for this one yet.
        let applied = 0;
        let presence = Presence { is_starting: true, is_excluded: true, ..self.presence(applied) };
        let no_commit_id = [0; 16];

        let mut then = vec![
            self.put_fence(no_commit_id),
            Operation::Put(self.keys.own_presence.clone(), encode(&presence)),
            self.put_remote_logins([]),
            self.put_checkpoint(),
        ];
        then.extend(self.delete_old_checkpoints(metadata, last_checkpoint));

        Transaction {
            when: vec![(self.keys.loss.clone(), metadata.mod_revision(&self.keys.loss))],
            not_before: Vec::from_iter(
                last_checkpoint.map(|record| (record.key.clone(), record.mod_revision)),
            ),
            then,
            ..Transaction::default()
        }
    }

    /// Checks that no daemon with the same ID is running from a copy of this data directory.
    fn check_no_duplicate_daemon(&self, metadata: &TxnResponse) -> Result<(), StoreError> {
        let initial = metadata.record(&self.keys.own_presence);
        let presence = initial.and_then(|record| decode::<Presence>(&record.value).ok());

        // No wait is needed if the presence comes from this very data directory. Only one process at a time
        // can use the directory, so the process that wrote the presence has exited.
        if presence.is_none_or(|presence| presence.place == self.place) {
            return Ok(());
        }

        // A running daemon rewrites its presence regularly, so watch for a change.
        let deadline = self.client.now() + LIVENESS_TIMEOUT;
        while self.client.now() < deadline {
            self.sleep(LIVENESS_POLL_INTERVAL);

            let response = self.read_metadata()?;
            if response.record(&self.keys.own_presence).is_some_and(|current| Some(current) != initial) {
                return Err(StoreError::Stopped(format!(
                    "another daemon with the id {} is running, probably from a copy of this data directory: \
                     stop one of them; to add a machine, use `strongroom join` with a new data directory",
                    self.daemon
                )));
            }
        }
        Ok(())
    }

    /// Initializes the state from the response to the takeover. `acknowledged` is the store's revision that
    /// earlier starts of this daemon have acknowledged.
    fn record_takeover(&self, response: &TxnResponse, loss_revision: EtcdRevision, acknowledged: Revision) {
        self.remote_logins.set_created(response.revision);
        {
            let mut inner = self.state.lock();
            inner.loss_revision = loss_revision;
            inner.latest_etcd_revision = response.revision;
            inner.fence_revision = response.revision;
            inner.presence_revision = response.revision;
            inner.start_revision = response.revision;
            inner.cluster_id = response.cluster;
        }

        // A failure isn't fatal, because the local marker then still names the previous checkpoint, which
        // remains valid.
        if let Err(error) = self.record_checkpoint(response.revision, acknowledged) {
            tracing::warn!("{error}");
        }
    }
}
