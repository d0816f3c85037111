//! Chooses the saved passwords that come back with a restore.

use strongroom_crypto::password::{self, HashCost};
use strongroom_daemon_home::{ListedFile, SavedPasswords, UserSecret};
use strongroom_model::{Blob, Role};

use super::{Plan, Planner};

impl Planner<'_> {
    /// Returns the new content of `secrets.json`, unless it stays as it is.
    pub(super) fn saved_passwords(self, plan: &Plan) -> Option<Blob> {
        let backup = SavedPasswords::parse(self.archive.files.get(&ListedFile::SavedPasswords)?);
        let file = self.present_file(plan, ListedFile::SavedPasswords);
        let present = file.map(|file| SavedPasswords::parse(file)).unwrap_or_default();

        let mut selection = if plan.has_files { backup.clone() } else { SavedPasswords::default() };
        for step in &plan.clusters {
            let name = &step.options.name;
            // A clone gets none, unless those of an earlier cluster with its name would stay.
            if (step.options.is_in_place || present.of(name).is_some())
                && let Some(secrets) = backup.of(&self.archive.clusters[step.index].name)
            {
                selection.set(name, secrets.clone());
            }
        }

        let mut merged = merge(present.clone(), &selection, |cluster, role, user| {
            self.is_right(plan, cluster, role, user)
        });

        // A restored cluster has the approval keys of its backup, whichever were saved since.
        for (cluster, secrets) in selection.clusters().filter(|(cluster, _)| plan.step(cluster).is_some()) {
            for (officer, key) in &secrets.approval_keys {
                merged.set_approval_key(cluster, officer, Some(key.clone()));
            }
        }

        // A lost file comes back even if it has no entries.
        if merged != present || (plan.has_files && file.is_none()) { Some(merged.to_file()) } else { None }
    }

    /// Returns whether a cluster accepts a password after the restore.
    fn is_right(self, plan: &Plan, cluster: &str, role: Role, user: &UserSecret) -> bool {
        let hashes = match plan.step(cluster) {
            Some(step) => Some(&self.archive.clusters[step.index].password_hashes),
            None => self.home.password_hashes.get(cluster),
        };
        let Some(hash) = hashes.and_then(|hashes| hashes.get(&(role, user.username.clone()))) else {
            return false;
        };

        // The cost only pads the time of a failed check, which no client sees here.
        password::verify(user.password.as_bytes(), hash, HashCost::Fast)
    }
}

/// Adds a backup's passwords of the clusters that have none, and of other clusters those that are right.
fn merge(
    mut present: SavedPasswords,
    backup: &SavedPasswords,
    is_right: impl Fn(&str, Role, &UserSecret) -> bool,
) -> SavedPasswords {
    for (cluster, secrets) in backup.clusters() {
        let Some(known) = present.of(cluster).cloned() else {
            present.set(cluster, secrets.clone());
            continue;
        };
        for (role, user) in secrets.users() {
            let is_known = known.users().any(|other| other == (role, user));
            if !is_known && is_right(cluster, role, user) {
                present.note(cluster, role, user.clone());
            }
        }
    }
    present
}

#[cfg(test)]
mod tests {
    use super::*;

    fn saved(entries: &[(&str, &str, &str)]) -> SavedPasswords {
        let mut all = SavedPasswords::default();
        for (cluster, name, password) in entries {
            let user = UserSecret {
                username: name.parse().unwrap(),
                password: (*password).to_owned(),
                is_unseen: false,
            };
            all.note(cluster, Role::CryptoUser, user);
        }
        all
    }

    #[test]
    fn only_a_right_password_replaces_a_saved_one() {
        let present = saved(&[("a", "ann", "wrong"), ("a", "ben", "right")]);
        let backup = saved(&[
            ("a", "ann", "right"),
            ("a", "ben", "wrong"),
            ("a", "cem", "wrong"),
            ("deleted", "dan", "unknown"),
        ]);
        let merged = merge(present, &backup, |_, _, user| user.password == "right");
        assert_eq!(
            merged,
            saved(&[("a", "ann", "right"), ("a", "ben", "right"), ("deleted", "dan", "unknown")])
        );
    }
}
