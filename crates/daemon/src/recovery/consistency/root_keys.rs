//! Finds the problems of the root keys (`root.key` and `maker.key`), which encrypt all clusters and backups.
//! Also checks the data directory's CAs, whose key files the root keys encrypt too.

use std::fs;

use strongroom_daemon_backups::OutdatedKeysError;
use strongroom_daemon_control::{Problem, Severity};
use strongroom_daemon_home::{Home, KeyFile};

use super::inventory::UNUSABLE_CA;
use crate::manager::ClusterManager;
use crate::manager::quarantine::are_keys_linked;

const KEYS_WITH_DATA: &str = "Root keys are still stored with the data";

/// Returns the problems of the root keys. If `root.key` is wrong, returns only that problem.
pub(super) fn problems(manager: &ClusterManager) -> Vec<Problem> {
    let mut problems = Vec::new();
    match manager.changed_key() {
        Some((KeyFile::Root, error)) => {
            return vec![Problem::of_daemon(Severity::Bad, "root.key is wrong", error)];
        }
        Some((KeyFile::Maker, error)) => {
            let text = "maker.key is wrong, so the daemon makes no backups";
            let cause = format!(
                "{error}. If you have no copy, `strongroom root-keys rotate` creates new keys, but they \
                 can't decrypt the existing backups"
            );
            problems.push(Problem::of_daemon(Severity::Bad, text, cause));
        }
        None => {}
    }

    if manager.has_outdated_keys() {
        let text = "This machine's root keys are outdated";
        problems.push(Problem::of_daemon(Severity::Bad, text, OutdatedKeysError));
    } else {
        problems.extend(unreadable_backups(manager));
    }

    problems.extend(copies_of_linked_keys(manager));
    problems.extend(copies_of_external_keys(manager));
    if let Some(error) = manager.authority_error() {
        problems.push(Problem::of_daemon(Severity::Warning, UNUSABLE_CA, error));
    }
    problems
}

/// Warns of backups that are encrypted under root keys which the daemon doesn't have.
fn unreadable_backups(manager: &ClusterManager) -> Option<Problem> {
    let (count, later_backup) = manager.backups().count_under_other_keys();
    let text = match count {
        0 => return None,
        1 => "A backup needs root keys that the daemon doesn't have".to_owned(),
        count => format!("{count} backups need root keys that the daemon doesn't have"),
    };

    let source = later_backup.map_or_else(|| "--file FILE".to_owned(), |id| format!("--id {id}"));
    let hint = format!(
        "If keyring.json was lost, `strongroom backup restore {source} --only files` restores the previous \
         keys from a later backup. If the keys are lost, delete the backups that `strongroom backup verify` \
         rejects"
    );
    Some(Problem::of_daemon(Severity::Warning, text, hint))
}

/// Warns if key files remain in the data directory, although the root keys come from an external source.
fn copies_of_external_keys(manager: &ClusterManager) -> Option<Problem> {
    let source = manager.key_source();
    let home = manager.home();
    if !source.is_external() || !(home.root_key().exists() || home.maker_key().exists()) {
        return None;
    }

    let hint = format!(
        "The keys come from {source}. Delete root.key and maker.key in {} and in its subdirectory `replaced`",
        home.path().display()
    );
    Some(Problem::of_daemon(Severity::Warning, KEYS_WITH_DATA, hint))
}

/// Warns if the data directory's key files are symbolic links, but a directory in `replaced/` has real copies
/// of the keys. Earlier versions of the daemon made such copies.
fn copies_of_linked_keys(manager: &ClusterManager) -> Option<Problem> {
    let home = manager.home();
    if !are_keys_linked(home, &manager.keys()) {
        return None;
    }

    let mut directories =
        fs::read_dir(home.replaced()).ok()?.flatten().map(|directory| Home::new(directory.path()));
    let copy = directories.find(|directory| directory.root_key().is_file())?;
    let hint = format!(
        "root.key is a symbolic link, but {} contains copies of root.key and maker.key. Move the copies out \
         of the data directory",
        copy.path().display()
    );
    Some(Problem::of_daemon(Severity::Warning, KEYS_WITH_DATA, hint))
}
