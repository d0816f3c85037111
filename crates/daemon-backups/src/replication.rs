//! Copies the archives that other machines have created, so that a backup survives the loss of its machine.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use strongroom_daemon_control::{BackupInfo, BackupState};
use strongroom_store::etcd::DaemonId;

use super::{BackupError, Backups};

/// The maximum size of an archive that machines copy from each other through etcd, in bytes.
const MAX_COPIED_SIZE: u64 = 64 * 1024 * 1024;
/// The delay before a failed request for an archive is retried with the same set of machines.
const RETRY_DELAY: Duration = Duration::from_secs(60);
/// The interval between checks that another machine still has an archive that is too large to copy.
const PROBE_INTERVAL: Duration = Duration::from_secs(3600);

/// The most recent request for an archive that this machine doesn't have.
pub(super) struct LastRequest {
    finished_at: Instant,
    /// The delay until the next request.
    delay: Duration,
    /// The other daemons that were running at the time of the request.
    daemons: BTreeSet<DaemonId>,
    /// True if none of those daemons provided the archive.
    is_unavailable: bool,
}

impl LastRequest {
    /// Returns whether the delay has passed, or the set of running daemons has changed.
    fn should_retry(&self, running: &BTreeSet<DaemonId>) -> bool {
        self.finished_at.elapsed() >= self.delay || self.daemons != *running
    }
}

impl Backups {
    /// Copies at most one missing archive from another machine. If that archive is too large to copy, only
    /// checks that another machine has it.
    pub fn copy_from_others(&self) {
        let Some(others) = self.catalog.archives().other_machines() else { return };
        let daemons = others.running();
        let Some(info) = self.next_to_request(&daemons) else { return };
        let id = &info.id;

        let result = if info.bytes > MAX_COPIED_SIZE { others.probe(id) } else { self.replicate(id) };
        if let Err(error) = &result {
            tracing::info!("{id} isn't on this machine yet: {error}");
        }

        let request = LastRequest {
            finished_at: Instant::now(),
            delay: if result.is_ok() { PROBE_INTERVAL } else { RETRY_DELAY },
            daemons,
            is_unavailable: matches!(result, Err(BackupError::MachineUnreachable { .. })),
        };
        self.last_requests.lock().insert(id.clone(), request);
    }

    /// Returns the IDs of the backups whose archives aren't on any running machine, oldest first.
    pub fn unavailable(&self) -> Vec<String> {
        let Some(others) = self.catalog.archives().other_machines() else { return Vec::new() };
        // Report nothing while etcd is unreachable, because this machine can't know which others are running.
        if !self.catalog.is_current() {
            return Vec::new();
        }

        let is_alone = others.running().is_empty();
        let candidates = self.catalog.only_on_other_machines();
        let requests = self.last_requests.lock();

        candidates
            .iter()
            .filter(|info| info.state == BackupState::Ready)
            .filter(|info| is_alone || requests.get(&info.id).is_some_and(|request| request.is_unavailable))
            .map(|info| info.id.clone())
            .collect()
    }

    /// Chooses the backup whose archive to request next: the newest that was never requested, or else the one
    /// that has waited longest for a retry. With this order, retries for lost archives can't starve the
    /// others.
    fn next_to_request(&self, running: &BTreeSet<DaemonId>) -> Option<Arc<BackupInfo>> {
        let mut candidates = self.catalog.only_on_other_machines();
        let candidate_ids = BTreeSet::from_iter(candidates.iter().map(|info| info.id.clone()));

        // Evict the requests for archives that have arrived, or whose backups were deleted.
        let mut requests = self.last_requests.lock();
        requests.retain(|id, _| candidate_ids.contains(id));

        candidates.retain(|info| requests.get(&info.id).is_none_or(|request| request.should_retry(running)));
        // `None` sorts first, so archives that were never requested win. `rev` breaks ties in favor of the
        // newest.
        candidates
            .into_iter()
            .rev()
            .min_by_key(|info| requests.get(&info.id).map(|request| request.finished_at))
    }

    /// Fetches an archive from another machine, verifies it, and stores it.
    fn replicate(&self, id: &str) -> Result<(), BackupError> {
        let mut archive = self.catalog.open_archive(id)?;
        self.authenticate(&mut archive)?;
        self.catalog.add_replica(id, archive)?;

        tracing::info!("copied {id} from another machine");
        Ok(())
    }
}
