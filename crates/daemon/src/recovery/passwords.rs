//! Chooses the saved passwords that come back with a restore.

use strongroom_cluster::Image;
use strongroom_crypto::password;
use strongroom_daemon_home::{SavedPasswords, UserSecret};
use strongroom_model::{Blob, Role};

use super::Recovery;
use super::plan::Plan;

impl Recovery<'_> {
    /// Returns the new content of `secrets.json`, unless it stays as it is. The plan's clusters must be
    /// served.
    pub(super) fn restored_passwords(&self, image: &Image, plan: &Plan) -> Option<Blob> {
        let backup = SavedPasswords::parse(image.installation.file(SavedPasswords::FILE)?);
        let present = SavedPasswords::read(self.manager.home());
        let mut wanted = if plan.has_files { backup.clone() } else { SavedPasswords::default() };
        for step in &plan.clusters {
            let name = &step.options.name;
            // A clone gets none, unless those of an earlier cluster with its name would stay.
            let is_needed = step.options.is_in_place || present.of(name).is_some();
            if let Some(secrets) = backup.of(&image.clusters[step.index].layout.name).filter(|_| is_needed) {
                wanted.set(name, secrets.clone());
            }
        }
        let is_right = |cluster: &str, role, user: &UserSecret| {
            let hash = self
                .manager
                .served(cluster)
                .and_then(|service| service.cluster().password_hash(role, &user.username));
            hash.is_some_and(|hash| password::verify(user.password.as_bytes(), &hash, self.manager.hash_cost))
        };
        let merged = merge(present.clone(), &wanted, is_right);
        (merged != present).then(|| merged.to_file())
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
