//! Copies the images that other machines have made, so that a backup outlives its machine.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use strongroom_daemon_control::{BackupInfo, BackupState};
use strongroom_store::etcd::DaemonId;

use super::{BackupError, Backups};

/// The size of the largest images that machines copy from each other through etcd, in bytes.
const MAX_COPIED: u64 = 64 * 1024 * 1024;
/// The delay before the same machines are asked for an image again.
const REQUEST_AGAIN: Duration = Duration::from_secs(60);
/// The delay before they are asked again whether they still have a large image.
const PROBE_AGAIN: Duration = Duration::from_secs(3600);

/// The last request for an image that is still not here.
pub(super) struct Request {
    at: Instant,
    delay: Duration,
    /// The other daemons that ran at that time.
    asked: BTreeSet<DaemonId>,
    /// Whether none of them had the image.
    is_unanswered: bool,
}

impl Request {
    fn is_due(&self, running: &BTreeSet<DaemonId>) -> bool {
        self.at.elapsed() >= self.delay || self.asked != *running
    }
}

impl Backups {
    /// Copies one image that only other machines have. For a large one, this only checks that they do.
    pub fn copy_from_others(&self) {
        let Some(others) = self.catalogue.images().others() else { return };
        let asked = others.running();
        let Some(BackupInfo { id, bytes, .. }) = self.next_to_request(&asked).map(Arc::unwrap_or_clone)
        else {
            return;
        };

        let outcome = if bytes > MAX_COPIED { others.probe(&id) } else { self.copy_image(&id) };
        if let Err(problem) = &outcome {
            tracing::info!("{id} isn't on this machine yet: {problem}");
        }

        let delay = if outcome.is_ok() { PROBE_AGAIN } else { REQUEST_AGAIN };
        let is_unanswered = matches!(outcome, Err(BackupError::MachineUnreachable { .. }));
        self.requests.lock().insert(id, Request { at: Instant::now(), delay, asked, is_unanswered });
    }

    /// Returns the IDs of the backups whose images no running machine has, the oldest first.
    pub fn unavailable(&self) -> Vec<String> {
        let Some(others) = self.catalogue.images().others() else { return Vec::new() };
        // Without etcd, this machine doesn't know which others run.
        if !self.catalogue.is_current() {
            return Vec::new();
        }

        let is_alone = others.running().is_empty();
        let mut missing = self.catalogue.without_image();

        let requests = self.requests.lock();
        missing
            .retain(|info| is_alone || requests.get(&info.id).is_some_and(|request| request.is_unanswered));
        missing.iter().filter(|info| info.state == BackupState::Ready).map(|info| info.id.clone()).collect()
    }

    /// Returns the due backup that has waited longest, so that lost images don't delay the others for ever.
    fn next_to_request(&self, running: &BTreeSet<DaemonId>) -> Option<Arc<BackupInfo>> {
        let mut missing = self.catalogue.without_image();
        let ids = BTreeSet::from_iter(missing.iter().map(|info| info.id.clone()));
        let mut requests = self.requests.lock();
        requests.retain(|id, _| ids.contains(id));

        missing.retain(|info| requests.get(&info.id).is_none_or(|request| request.is_due(running)));
        missing.into_iter().rev().min_by_key(|info| requests.get(&info.id).map(|request| request.at))
    }

    fn copy_image(&self, id: &str) -> Result<(), BackupError> {
        let mut image = self.catalogue.image(id)?;
        self.authenticate(&mut image)?;
        self.catalogue.add_copy(id, image)?;
        tracing::info!("copied {id} from another machine");
        Ok(())
    }
}
