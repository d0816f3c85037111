//! Decides what is wrong with the root keys, and with the home directory's CAs, which they seal.

use strongroom_daemon_control::{Part, Severity, Trouble};
use strongroom_daemon_home::KeyFile;

use super::daemon_trouble;
use crate::manager::ClusterManager;
use crate::manager::unserved::restore_command;

pub(super) fn troubles(manager: &ClusterManager) -> Vec<Trouble> {
    let mut troubles = Vec::new();
    match manager.changed_key() {
        Some((KeyFile::Root, error)) => {
            return vec![daemon_trouble(Severity::Bad, "root.key is wrong", error)];
        }
        Some((KeyFile::Maker, error)) => {
            let cause = format!(
                "{error}. If no copy is left, `strongroom root-keys rotate` makes new keys, which can't decrypt the \
                 existing backups"
            );
            troubles.push(daemon_trouble(
                Severity::Bad,
                "maker.key is wrong, so the daemon makes no backups",
                cause,
            ));
        }
        None => {}
    }
    let source = manager.key_source();
    if source.is_external() && (manager.home().root_key().exists() || manager.home().maker_key().exists()) {
        let home = manager.home().path().display();
        let cause = format!(
            "The keys come from {source}. Delete root.key and maker.key in {home} and in its subdirectory `replaced`"
        );
        troubles.push(daemon_trouble(Severity::Warning, "Root keys are still stored with the data", cause));
    }
    if let Some(error) = manager.authority_damage() {
        let cause = format!("{error}. {} brings it back", restore_command(&Part::Files, manager.backups()));
        troubles.push(daemon_trouble(Severity::Warning, "A CA of the home directory can't be used", cause));
    }
    troubles
}
