//! Lets fault plans, recordings, shell completion and the console inspect the daemon and its clusters.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use strongroom_daemon_control::{BackupInfo, ObjectSummary, RecordedCalls, UnavailableCluster};
use strongroom_daemon_home::Home;
use strongroom_daemon_listener::SharedState;
use strongroom_model::Handle;
use strongroom_node::StoredObject;

use crate::cluster::ClusterService;
use crate::manager::faults::plans::PlanError;
use crate::manager::{ClusterManager, ManagerError};

/// The maximum number of recorded calls in one response.
const MAX_CALLS: usize = 10_000;
/// The maximum length of a label in a list of objects, in characters.
const MAX_LABEL_CHARS: usize = 256;
/// How many bytes of a label are read. A character has at most 4 bytes in UTF-8, so this is enough for one
/// character more than [`MAX_LABEL_CHARS`], which shows whether the label is too long.
const LABEL_READ_LEN: usize = 4 * (MAX_LABEL_CHARS + 1);
/// The maximum number of keys that shell completion offers.
const MAX_COMPLETIONS: usize = 200;

impl ClusterManager {
    /// Sets whether the features for tests are allowed, such as fault plans and capacity limits. They are
    /// allowed by default.
    pub fn allow_plans(&self, allowed: bool) {
        self.allows_plans.store(allowed, Ordering::Relaxed);
    }

    /// Returns the recorded PKCS#11 calls starting at number `from`, or else starting at the next call. The
    /// first request starts the recording, which continues as long as this method is called every few
    /// seconds.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if there is no such cluster.
    pub fn recorded_calls(&self, cluster: &str, from: Option<u64>) -> Result<RecordedCalls, ManagerError> {
        // Fail if there is no such cluster.
        self.clusters.get(cluster)?;

        let was_on = self.shared_state.recorder.is_on();
        let recorded = self.shared_state.recorder.follow(cluster, from, MAX_CALLS);
        if !was_on {
            self.watch_requests();
        }
        Ok(RecordedCalls { lines: recorded.lines, next: recorded.next, lost: recorded.lost })
    }

    /// Starts appending all AWS calls to a file.
    pub(crate) fn record_aws_calls(&self, file: PathBuf) -> Result<(), ManagerError> {
        self.check_allows_plans()?;
        *self.aws_recording.write() = Some(file);
        Ok(())
    }

    /// Returns the kind and the name of each resource of the AWS APIs.
    pub(crate) fn aws_resources(&self) -> Result<Vec<(String, String)>, ManagerError> {
        self.check_allows_plans()?;
        let resources = self.hosted_services().into_iter().flat_map(|service| service.resources());
        Ok(resources
            .map(|(kind, name)| (kind.to_owned(), name.chars().take(MAX_LABEL_CHARS).collect()))
            .collect())
    }

    /// Returns the token objects of all users.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if fault plans aren't allowed, there is no such cluster, or none of its nodes runs.
    pub fn object_summaries(&self, cluster: &str) -> Result<Vec<ObjectSummary>, ManagerError> {
        self.check_allows_plans()?;
        let nodes = self.clusters.get(cluster)?.cluster().nodes();

        // Read from the most up-to-date node, because a disconnected node may have missed changes.
        let newest = nodes.iter().max_by_key(|node| node.revision());
        let newest = newest.ok_or_else(|| PlanError::NoNode { cluster: cluster.to_owned() })?;
        Ok(newest.read(|state| {
            state.objects_after(None).map(|(handle, object)| object_summary(handle, object)).collect()
        }))
    }

    /// Returns the token keys that match `prefix`, for shell completion. With `by_label`, the prefix is
    /// compared with each key's label, and otherwise with its key reference (the printed handle). If too many
    /// keys match, returns the first ones and the very last one.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if there is no such cluster.
    pub fn keys_with_prefix(
        &self,
        cluster: &str,
        by_label: bool,
        prefix: &str,
    ) -> Result<Vec<ObjectSummary>, ManagerError> {
        let mut keys: Vec<_> = self.clusters.get(cluster)?.cluster().read(|state| {
            state
                .objects_after(None)
                .filter(|(handle, object)| is_key_with_prefix(*handle, object, by_label, prefix))
                .map(|(handle, object)| object_summary(handle, object))
                .collect()
        });

        if by_label {
            keys.sort_unstable_by(|a, b| a.label.cmp(&b.label));
            keys.dedup_by(|a, b| a.label == b.label);
        }
        if keys.len() > MAX_COMPLETIONS {
            // Keep the last key, so that the prefix that all results share is still the prefix of all
            // matches. The shell completes the user's input up to that prefix.
            keys.drain(MAX_COMPLETIONS - 1..keys.len() - 1);
        }
        Ok(keys)
    }

    /// Ends the recording if no client has fetched calls recently.
    pub(crate) fn end_idle_recording(&self) {
        if self.shared_state.recorder.is_on() {
            self.shared_state.recorder.end_if_idle();
            self.watch_requests();
        }
    }

    /// Returns whether the features for tests are allowed (see [`Self::allow_plans`]).
    pub(crate) fn allows_plans(&self) -> bool {
        self.allows_plans.load(Ordering::Relaxed)
    }

    pub(crate) fn check_allows_plans(&self) -> Result<(), PlanError> {
        if self.allows_plans() { Ok(()) } else { Err(PlanError::NotAllowed) }
    }

    /// Returns a served cluster. Waits while the cluster is being created or removed.
    pub(crate) fn service(&self, name: &str) -> Result<Arc<ClusterService>, ManagerError> {
        self.clusters.get(name)
    }

    /// Returns all served clusters.
    pub(crate) fn services(&self) -> Vec<Arc<ClusterService>> {
        self.clusters.all()
    }

    pub(crate) fn unavailable_clusters(&self) -> Vec<UnavailableCluster> {
        self.clusters.unavailable_clusters()
    }

    /// Returns the state that the listeners of all clusters share.
    pub(crate) fn shared_state(&self) -> &SharedState {
        &self.shared_state
    }

    pub(crate) fn home(&self) -> &Home {
        &self.home
    }

    pub(crate) fn backups_of(&self, cluster: &str) -> Vec<Arc<BackupInfo>> {
        self.backups.list(Some(cluster))
    }

    /// Returns the interval of scheduled backups in seconds, or 0 if they are turned off.
    pub(crate) fn backup_interval(&self) -> u64 {
        self.backups.interval()
    }

    /// Returns the path of the archive of a cluster's newest backup.
    pub(crate) fn newest_archive(&self, cluster: &str) -> Option<PathBuf> {
        let newest = self.backups.list(Some(cluster)).pop()?;
        Some(self.home.backup_archive(&newest.id))
    }
}

/// Returns an object's handle, class and shortened label.
pub(crate) fn object_summary(handle: Handle, object: &StoredObject) -> ObjectSummary {
    let label = object.label(LABEL_READ_LEN).chars().take(MAX_LABEL_CHARS).collect();
    let (class, ..) = object.kind();
    ObjectSummary { handle: handle.0, class, label }
}

fn is_key_with_prefix(handle: Handle, object: &StoredObject, by_label: bool, prefix: &str) -> bool {
    let (_, key_type, _) = object.kind();
    if key_type.is_none() {
        return false;
    }
    if !by_label {
        return handle.reference().starts_with(prefix);
    }

    // Skip a key whose label would be truncated, because a truncated label is useless as a completion.
    let label = object.label(LABEL_READ_LEN);
    label.starts_with(prefix) && label.chars().nth(MAX_LABEL_CHARS).is_none()
}
