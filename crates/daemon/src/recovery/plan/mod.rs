//! Decides what a restore does, as a pure function of the archive, the installation and the request.
//!
//! A restore fills in what is missing or corrupt, and keeps what works. The same command can therefore set up
//! a new machine, repair one part, or continue after a crash.
//!
//! `selection.rs` chooses the *parts* to restore (clusters, the records of an AWS API, or the configuration
//! files), and `placement.rs` decides what each cluster replaces. `root_keys.rs` and `files.rs` add the root
//! keys and the files. `summary.rs` and `warnings.rs` describe the result.

mod error;
mod files;
mod passwords;
mod placement;
mod root_keys;
mod selection;
mod settings;
mod slots;
mod summary;
#[cfg(test)]
mod tests;
mod warnings;

use strongroom_cluster::RestoreOptions;
use strongroom_daemon_control::{Part, RestoreRequest};
use strongroom_daemon_home::{AwsApi, Inventory};

pub(crate) use self::error::RestorePlanError;
pub(super) use self::files::FilePlan;
use super::inputs::{ArchiveInfo, HomeState, ServedCluster};

const MIB: u64 = 1024 * 1024;

/// What a restore does.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Plan {
    /// Whether the restore creates only the one cluster that the user has named. Such a restore is undone
    /// after a failure, whereas any other restore is continued.
    pub(super) is_single: bool,
    pub(super) keys: KeyStep,
    pub(super) clusters: Vec<ClusterStep>,
    /// Empty clusters that aren't in the backup, and are moved away along with the previous root keys.
    pub(super) displaced: Vec<String>,
    /// The APIs whose records are restored.
    pub(super) apis: Vec<AwsApi>,
    /// Whether the CAs, the configuration and the saved passwords are restored where they are missing.
    pub(super) has_files: bool,
    pub(super) files: FilePlan,
    /// The parts of the archive that already work in the installation, and stay as they are.
    pub(super) kept: Vec<Part>,
    /// The entries to add to the inventory (the list of what the installation must have), such as parts that
    /// the archive is missing. Those parts are then reported as lost in this installation too.
    pub(super) expected: Inventory,
    /// Clusters of the CloudHSM API that aren't restored, because their state in the archive is outdated.
    pub(super) skipped: Vec<(String, Skip)>,
}

/// What happens to the root keys of the data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum KeyStep {
    #[default]
    Keep,
    /// The installation adds the backup's previous keys to its key ring. `changes_first` is true if one of
    /// them becomes the ring's first (oldest) key.
    Merge { changes_first: bool },
    /// The installation replaces its root keys with those of the backup.
    Adopt,
}

/// The restore of one cluster.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ClusterStep {
    /// The cluster's index in the archive.
    pub(super) index: usize,
    pub(super) options: RestoreOptions,
    pub(super) occupant: Occupant,
}

/// What occupies the name of a cluster before that cluster is restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occupant {
    Nothing,
    /// A working cluster without objects.
    Empty,
    /// The same cluster, which is unavailable.
    Damaged,
    /// A different cluster with the same name, which is unavailable.
    Namesake,
}

/// Why a cluster of the CloudHSM API isn't restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Skip {
    /// The API has deleted the cluster, or its last HSM.
    Deleted,
    /// The backup with this ID has a later state.
    NewerBackup(String),
}

/// The inputs of planning. The submodules implement its steps.
#[derive(Clone, Copy)]
struct Planner<'a> {
    archive: &'a ArchiveInfo,
    home: &'a HomeState,
    request: &'a RestoreRequest,
}

/// Returns the plan for a request, or the reason why the restore is rejected.
pub(super) fn plan(
    archive: &ArchiveInfo,
    home: &HomeState,
    request: &RestoreRequest,
) -> Result<Plan, RestorePlanError> {
    let planner = Planner { archive, home, request };

    let mut plan = planner.select()?;
    for step in &plan.clusters {
        step.options.check().map_err(|error| RestorePlanError::InvalidOptions(error.to_string()))?;
    }

    planner.choose_root_keys(&mut plan)?;
    plan.files = planner.files(&plan);

    planner.check_space(&plan)?;
    Ok(plan)
}

impl Plan {
    /// Returns the clusters and API records that are restored.
    pub(super) fn restored(&self) -> Vec<Part> {
        let clusters = self.clusters.iter().map(|step| Part::Cluster(step.options.name.clone()));
        clusters.chain(self.apis.iter().copied().map(Part::Api)).collect()
    }

    /// Returns whether the restore changes anything that an AWS API uses, so that the APIs must be stopped.
    pub(super) fn pauses_apis(&self) -> bool {
        self.keys == KeyStep::Adopt
            || !self.apis.is_empty()
            || !self.expected.apis.is_empty()
            || self.clusters.iter().any(|step| AwsApi::of_cluster(&step.options.name).is_some())
    }

    /// Returns the step that creates the cluster `name`.
    fn step(&self, name: &str) -> Option<&ClusterStep> {
        self.clusters.iter().find(|step| step.options.name == name)
    }

    /// Returns the working clusters that the restore leaves alone.
    fn untouched<'a>(&self, home: &'a HomeState) -> Vec<(&'a str, &'a ServedCluster)> {
        let mut served: Vec<_> = home.served().collect();
        served.retain(|(name, _)| {
            self.step(name).is_none() && !self.displaced.iter().any(|other| other == name)
        });
        served
    }
}

impl ClusterStep {
    /// Returns the label that the token will have.
    fn label<'a>(&'a self, archive: &'a ArchiveInfo) -> &'a str {
        self.options.label.as_ref().unwrap_or(&archive.clusters[self.index].label)
    }
}

impl Planner<'_> {
    /// Rejects a restore that would fill the disk before it's complete.
    fn check_space(self, plan: &Plan) -> Result<(), RestorePlanError> {
        let part_count = plan.restored().len() as u64;
        let data_bytes = if plan.apis.is_empty() {
            plan.clusters.iter().map(|step| self.archive.clusters[step.index].size_bytes).sum()
        } else {
            self.archive.size_bytes
        };

        // A store takes up to three times the size of its records, and needs a reserve for each commit.
        let reserve_bytes = (4 * data_bytes).min(32 * MIB) + (16 + part_count) * MIB;
        let needed = 3 * data_bytes + reserve_bytes;

        match self.home.free_bytes {
            Some(free) if part_count > 0 && free < needed => {
                Err(RestorePlanError::NoSpace { home: self.home.path.clone(), needed, free })
            }
            _ => Ok(()),
        }
    }
}
