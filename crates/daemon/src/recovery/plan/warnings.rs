//! Builds the warnings of a restore: how its result differs from the original, and what the user must do
//! afterward.

use std::collections::BTreeMap;

use strongroom_crypto::password::HashCost;
use strongroom_daemon_control::ambiguous_label;

use super::placement::previous_nodes;
use super::{ClusterStep, KeyStep, Occupant, Plan};
use crate::manager::confirmed_time::is_jump;
use crate::recovery::inputs::{ArchiveInfo, HomeState};

impl Plan {
    /// Returns the plan's warnings, each as a sentence without a final period.
    pub(super) fn warnings(&self, archive: &ArchiveInfo, home: &HomeState) -> Vec<String> {
        let mut warnings = self.files.warnings.clone();
        warnings.extend(self.clusters.iter().flat_map(|step| cluster_warnings(step, archive, home)));
        warnings.extend(self.label_warnings(archive, home));

        if self.keys == KeyStep::Adopt && home.keys.are_keys_linked {
            warnings.push(
                "root.key and maker.key are symbolic links, which the restore replaces with files that \
                 contain the backup's keys"
                    .into(),
            );
        }

        // Restoring an API's records sets the clock for deletions back to the backup's time.
        if !self.apis.is_empty() && is_jump(archive.created.min(home.confirmed_time), home.now) {
            let warning = "For 24 hours, scheduled deletions use the backup's time instead of the current \
                time. Cancel any deletions that you no longer want, then run `strongroom clock confirm`";
            warnings.push(warning.to_owned());
        }

        if home.entry_of(archive).is_some_and(|info| info.delete_at.is_some()) {
            warnings.push(format!(
                "The backup is pending deletion: to keep it, run `strongroom backup undelete --id {}`",
                archive.id
            ));
        }

        if !self.is_single {
            for part in &archive.missing {
                warnings.push(format!(
                    "The backup doesn't include {part}, which the daemon couldn't read when it made the \
                         backup"
                ));
            }
        } else if archive.is_whole && self.starts_installation(home) {
            let warning = "The backup also contains the rest of the installation and the previous slot \
                numbers: to restore them too, omit --name";
            warnings.push(warning.to_owned());
        }
        warnings
    }

    /// Returns whether the restore creates the first cluster of a new installation.
    fn starts_installation(&self, home: &HomeState) -> bool {
        let is_new = self.clusters.iter().all(|step| step.occupant == Occupant::Nothing);
        self.keys == KeyStep::Adopt || (is_new && home.served().next().is_none())
    }

    /// Warns of each token label that a restored cluster will share with another cluster.
    fn label_warnings(&self, archive: &ArchiveInfo, home: &HomeState) -> Vec<String> {
        let mut by_label = BTreeMap::<_, Vec<&str>>::new();
        for step in &self.clusters {
            by_label.entry(step.label(archive)).or_default().push(&step.options.name);
        }
        for (name, served) in self.untouched(home) {
            if let Some(clusters) = by_label.get_mut(served.label.as_str()) {
                clusters.push(name);
            }
        }

        let ambiguous = by_label.iter().filter_map(|(label, clusters)| ambiguous_label(label, clusters));
        ambiguous.map(|(problem, hint)| format!("{problem}. {hint}")).collect()
    }
}

/// Warns if a cluster's number of nodes changes, or if its users have insecure password hashes.
fn cluster_warnings(step: &ClusterStep, archive: &ArchiveInfo, home: &HomeState) -> Vec<String> {
    let name = &step.options.name;
    let cluster = &archive.clusters[step.index];
    let mut warnings = Vec::new();

    let previous_count = previous_nodes(home, name, cluster).len();
    let new_count = step.options.nodes.len();
    if step.options.is_in_place && previous_count > 0 && previous_count != new_count {
        warnings.push(format!(
            "The number of nodes of cluster {name} changes from {previous_count} to {new_count}: use \
             --nodes to choose the number"
        ));
    }

    let fast_hashes = cluster.password_hashes.values().filter(|hash| HashCost::Secure.exceeds(hash)).count();
    if fast_hashes > 0 && !home.has_fast_password_hashes {
        warnings.push(format!(
            "The backup of {name} comes from a temporary cluster, so {fast_hashes} of its users have \
             insecure fast password hashes until their next login"
        ));
    }
    warnings
}
