//! What the manager knows to be wrong with the installation, apart from its clusters.

use strongroom_daemon_audit::{ChainKey, Logs};
use strongroom_daemon_control::{About, BackupInfo, BackupReason, BackupState, Part, Severity, Trouble};
use strongroom_daemon_home::{AwsApi, KeyFile};
use strongroom_model::{SECONDS_PER_DAY, is_managed_cluster};

use super::unserved::restore_command;
use super::{ClusterManager, root_keys};

/// A shorter jump of the clock, in days, is usually a machine that was off. Deletions wait in any case.
const NOTABLE_JUMP: u64 = 7;

impl ClusterManager {
    /// Returns the troubles of backups, root keys, CAs, the clock, and APIs that aren't served.
    pub(crate) fn troubles(&self) -> Vec<Trouble> {
        let mut troubles = self.troubles_of_keys();
        if let (Err(error), false) = (self.check_restored(None), self.maintenance.is_locked()) {
            troubles.push(trouble(Severity::Bad, "A restore is unfinished", error));
        }
        for api in AwsApi::ALL {
            let text = format!("The daemon can't serve {}", api.title());
            troubles.extend(
                self.problem_of(&Part::Api(api)).map(|problem| trouble(Severity::Bad, text, problem)),
            );
        }
        troubles.extend(self.troubles_of_backups());
        let days = self.confirmed_time.lag() / SECONDS_PER_DAY;
        if days >= NOTABLE_JUMP {
            let text = format!("The clock is {days} days ahead of the last time that the daemon knows");
            let cause = "Keys and backups whose deletion is due stay until the daemon has run for 24 hours. Correct the \
                         clock, or run `strongroom clock confirm` if it's right";
            troubles.push(trouble(Severity::Warning, text, cause));
        }
        troubles
    }

    /// Returns the audit logs.
    pub(crate) fn logs(&self) -> &Logs {
        &self.logs
    }

    /// Returns the key that checks the audit logs.
    pub(crate) fn audit_key(&self) -> ChainKey {
        ChainKey::of(self.keys().first_root())
    }

    fn troubles_of_keys(&self) -> Vec<Trouble> {
        let (keys, mut troubles) = (self.keys(), Vec::new());
        match keys.changed().map(|file| (file, root_keys::changed(&self.home, &keys, file))) {
            Some((KeyFile::Root, error)) => return vec![trouble(Severity::Bad, "root.key is wrong", error)],
            Some((KeyFile::Maker, error)) => {
                let cause = format!(
                    "{error}. If no copy is left, `strongroom root-keys rotate` makes new keys, which can't decrypt the \
                     existing backups"
                );
                troubles.push(trouble(
                    Severity::Bad,
                    "maker.key is wrong, so the daemon makes no backups",
                    cause,
                ));
            }
            None => {}
        }
        if keys.source().is_external() && (self.home.root_key().exists() || self.home.maker_key().exists()) {
            let (source, home) = (keys.source(), self.home.path().display());
            let cause = format!(
                "The keys come from {source}. Delete root.key and maker.key in {home} and in its subdirectory `replaced`"
            );
            troubles.push(trouble(Severity::Warning, "Root keys are still stored with the data", cause));
        }
        if let Some(error) = self.authorities.damage() {
            let cause = format!("{error}. {} brings it back", restore_command(&Part::Files, &self.backups));
            troubles.push(trouble(Severity::Warning, "A CA of the home directory can't be used", cause));
        }
        troubles
    }

    fn troubles_of_backups(&self) -> Vec<Trouble> {
        let (damaged, mut troubles) = (self.backups.damaged(), Vec::new());
        if let Some((id, damage)) = damaged.last() {
            let text = match damaged.len() {
                1 => format!("The image of {id} is damaged"),
                count => format!("The images of {count} backups are damaged, the newest is {id}"),
            };
            let cause = format!(
                "{damage}. Check the disk, then run `strongroom backup create` and `strongroom backup delete --id {id}`"
            );
            troubles.push(trouble(Severity::Warning, text, cause));
        }
        let all = self.backups.list(None);
        let newest =
            all.iter().rposition(|info| info.parts.is_installation && info.state == BackupState::Ready);
        let Some((info, later)) = newest.and_then(|newest| all[newest..].split_first()) else {
            return troubles;
        };
        for name in info.clusters().filter(|name| self.has_vanished(name, later)) {
            let restore = restore_command(&Part::Cluster(name.to_owned()), &self.backups);
            let cause = format!(
                "{} is missing. {restore} brings it back. To give it up, run `strongroom backup create`",
                self.home.cluster(name).display()
            );
            troubles.push(trouble(Severity::Warning, format!("Cluster {name} has disappeared"), cause));
        }
        if !info.parts.missing.is_empty() {
            let text =
                format!("The newest backup of the installation lacks {}", info.parts.missing.join(" and "));
            troubles.push(trouble(
                Severity::Warning,
                text,
                "When that works again, run `strongroom backup create`",
            ));
        }
        troubles
    }

    /// Returns whether all files of a cluster are gone without a deletion, which ends with a backup.
    fn has_vanished(&self, name: &str, later: &[BackupInfo]) -> bool {
        let last = later.iter().rfind(|info| info.cluster == name);
        let was_deleted = last.is_some_and(|info| info.reason == BackupReason::NodeRemoved);
        let may_be_elsewhere =
            is_managed_cluster(name) || self.stores().is_some() || self.maintenance.is_locked();
        !was_deleted
            && !may_be_elsewhere
            && !self.home.cluster(name).exists()
            && !self.home.commit_marker(name).exists()
    }
}

fn trouble(severity: Severity, text: impl Into<String>, cause: impl ToString) -> Trouble {
    Trouble { cause: Some(cause.to_string()), ..Trouble::new(severity, text.into(), About::Daemon) }
}
