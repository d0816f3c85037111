//! Chooses the saved passwords that a restore writes to `secrets.json`.

use strongroom_crypto::password::{self, HashCost};
use strongroom_daemon_home::{ListedFile, SavedPasswords, UserSecret};
use strongroom_model::{Blob, Role};

use super::{Plan, Planner};

impl Planner<'_> {
    /// Returns the new content of `secrets.json`, or `None` if the file stays as it is.
    pub(super) fn saved_passwords(self, plan: &Plan) -> Option<Blob> {
        let backup = SavedPasswords::parse(self.archive.files.get(&ListedFile::SavedPasswords)?);
        let file = self.existing_file(plan, ListedFile::SavedPasswords);
        let existing = file.map(|file| SavedPasswords::parse(file)).unwrap_or_default();

        let mut restored = if plan.has_files { backup.clone() } else { SavedPasswords::default() };
        for step in &plan.clusters {
            let name = &step.options.name;
            // A cluster that is restored in place gets its saved passwords from the backup. A clone gets them
            // only if the file has outdated passwords under the clone's name.
            if (step.options.is_in_place || existing.get(name).is_some())
                && let Some(secrets) = backup.get(&self.archive.clusters[step.index].name)
            {
                restored.set(name, secrets.clone());
            }
        }

        let mut merged = merge(existing.clone(), &restored, |cluster, role, user| {
            self.will_accept(plan, cluster, role, user)
        });

        // A restored cluster verifies quorum approvals with the keys from the time of its backup, so the
        // backup's saved approval keys replace any that were saved since.
        for (cluster, secrets) in restored.clusters().filter(|(cluster, _)| plan.step(cluster).is_some()) {
            for (officer, key) in &secrets.approval_keys {
                merged.set_approval_key(cluster, officer, Some(key.clone()));
            }
        }

        // Write the file if it has changed. Also write a file that was lost, even if it has no entries.
        if merged != existing || (plan.has_files && file.is_none()) { Some(merged.to_file()) } else { None }
    }

    /// Returns whether a cluster will accept a password after the restore.
    fn will_accept(self, plan: &Plan, cluster: &str, role: Role, user: &UserSecret) -> bool {
        let hashes = match plan.step(cluster) {
            Some(step) => Some(&self.archive.clusters[step.index].password_hashes),
            None => self.home.password_hashes.get(cluster),
        };
        let Some(hash) = hashes.and_then(|hashes| hashes.get(&(role, user.username.clone()))) else {
            return false;
        };

        // The cost argument only pads the duration of a failed check. No client can time this check, so use
        // the lowest cost.
        password::verify(user.password.as_bytes(), hash, HashCost::Fast)
    }
}

/// Adds a backup's passwords to the existing ones. A cluster without saved passwords gets all of the
/// backup's. Any other cluster gets only those for which `is_right` returns true.
fn merge(
    mut existing: SavedPasswords,
    backup: &SavedPasswords,
    is_right: impl Fn(&str, Role, &UserSecret) -> bool,
) -> SavedPasswords {
    for (cluster, secrets) in backup.clusters() {
        let Some(known) = existing.get(cluster).cloned() else {
            existing.set(cluster, secrets.clone());
            continue;
        };
        for (role, user) in secrets.users() {
            let is_known = known.users().any(|other| other == (role, user));
            if !is_known && is_right(cluster, role, user) {
                existing.save_password(cluster, role, user.clone());
            }
        }
    }
    existing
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
            all.save_password(cluster, Role::CryptoUser, user);
        }
        all
    }

    #[test]
    fn only_a_right_password_replaces_a_saved_one() {
        let existing = saved(&[("a", "ann", "wrong"), ("a", "ben", "right")]);
        let backup = saved(&[
            ("a", "ann", "right"),
            ("a", "ben", "wrong"),
            ("a", "cem", "wrong"),
            ("deleted", "dan", "unknown"),
        ]);
        let merged = merge(existing, &backup, |_, _, user| user.password == "right");
        assert_eq!(
            merged,
            saved(&[("a", "ann", "right"), ("a", "ben", "right"), ("deleted", "dan", "unknown")])
        );
    }
}
