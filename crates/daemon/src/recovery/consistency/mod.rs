//! Checks that the components of an installation agree with each other: clusters, the records of the AWS
//! APIs, key stores, saved passwords, backups, root keys and machines. They can disagree because each can be
//! restored from a different backup.
//!
//! Each restore ends with this check, and `strongroom status` shows its result. Every problem comes with a
//! hint on how to fix it.

mod clusters;
mod inventory;
mod key_material;
mod logins;
mod machines;
mod root_keys;

use strongroom_daemon_control::Problem;

use crate::manager::ClusterManager;

/// The consistency check. It caches the results of its slow steps, because the console runs the check every
/// second.
#[derive(Default)]
pub(crate) struct Consistency {
    key_material: key_material::Comparison,
    logins: logins::Verifier,
}

impl Consistency {
    /// Returns all inconsistencies.
    pub(crate) fn problems(&self, manager: &ClusterManager) -> Vec<Problem> {
        let mut problems = root_keys::problems(manager);
        problems.extend(inventory::problems(manager));
        problems.extend(clusters::problems(manager));
        problems.extend(machines::problems(manager));
        problems.extend(self.key_material.problems(manager));
        problems.extend(self.logins.problems(manager));
        problems
    }
}
