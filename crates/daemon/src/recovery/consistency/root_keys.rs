//! Decides what is wrong with the root keys, and with the home directory's CAs, which they seal.

use std::fs;

use strongroom_daemon_backups::OutdatedKeysError;
use strongroom_daemon_control::{Severity, Trouble};
use strongroom_daemon_home::{Home, KeyFile};

use super::inventory::UNUSABLE_CA;
use crate::manager::ClusterManager;
use crate::manager::quarantine::are_keys_linked;

pub(super) fn problems(manager: &ClusterManager) -> Vec<Trouble> {
    let mut problems = Vec::new();
    match manager.changed_key() {
        Some((KeyFile::Root, error)) => {
            return vec![Trouble::of_daemon(Severity::Bad, "root.key is wrong", error)];
        }
        Some((KeyFile::Maker, error)) => {
            let cause = format!(
                "{error}. If no copy is left, `strongroom root-keys rotate` makes new keys, which can't decrypt the \
                 existing backups"
            );
            problems.push(Trouble::of_daemon(
                Severity::Bad,
                "maker.key is wrong, so the daemon makes no backups",
                cause,
            ));
        }
        None => {}
    }
    if manager.has_outdated_keys() {
        problems.push(Trouble::of_daemon(
            Severity::Bad,
            "This machine's root keys are outdated",
            OutdatedKeysError,
        ));
    } else {
        problems.extend(unreadable_backups(manager));
    }
    problems.extend(copies_of_linked_keys(manager));
    let source = manager.key_source();
    if source.is_external() && (manager.home().root_key().exists() || manager.home().maker_key().exists()) {
        let home = manager.home().path().display();
        let cause = format!(
            "The keys come from {source}. Delete root.key and maker.key in {home} and in its subdirectory `replaced`"
        );
        problems.push(Trouble::of_daemon(
            Severity::Warning,
            "Root keys are still stored with the data",
            cause,
        ));
    }
    if let Some(error) = manager.authority_error() {
        problems.push(Trouble::of_daemon(Severity::Warning, UNUSABLE_CA, error));
    }
    problems
}

fn unreadable_backups(manager: &ClusterManager) -> Option<Trouble> {
    let (count @ 1.., next) = manager.backups().under_other_keys() else { return None };
    let text = match count {
        1 => "A backup needs root keys that the daemon lacks".to_owned(),
        count => format!("{count} backups need root keys that the daemon lacks"),
    };
    let source = next.map_or_else(|| "--file FILE".to_owned(), |id| format!("--id {id}"));
    let hint = format!(
        "If keyring.json was lost, `strongroom backup restore {source} --only files` brings the former keys back from a \
         later backup. If the keys are lost, delete the backups that `strongroom backup verify` refuses"
    );
    Some(Trouble::of_daemon(Severity::Warning, text, hint))
}

/// Earlier versions copied linked keys when they set files aside.
fn copies_of_linked_keys(manager: &ClusterManager) -> Option<Trouble> {
    let home = manager.home();
    if !are_keys_linked(home, &manager.keys()) {
        return None;
    }
    let mut directories =
        fs::read_dir(home.replaced()).ok()?.flatten().map(|directory| Home::new(directory.path()));
    let copy = directories.find(|directory| directory.root_key().is_file())?;
    let hint = format!(
        "root.key is a link, but {} has copies of root.key and maker.key. Move them away",
        copy.path().display()
    );
    Some(Trouble::of_daemon(Severity::Warning, "Root keys are still stored with the data", hint))
}
