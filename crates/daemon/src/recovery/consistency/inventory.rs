//! Compares the files on disk with the inventory, the list of what the installation must have.
//!
//! Clusters and API records that were lost before the daemon's start aren't reported here, because they are
//! already reported as unavailable.

use std::path::Path;

use strongroom_daemon_control::{Part, Problem, Severity};
use strongroom_daemon_home::ListedFile;

use crate::manager::ClusterManager;
use crate::manager::inventory::listed_files::{Loss, describe_corruption, twin_name};
use crate::manager::unavailable::{restore_command, restore_file_command, restore_or_give_up};

pub(super) const UNUSABLE_CA: &str = "A CA of the data directory can't be used";

/// Reports stores, files and backups that have disappeared or are corrupt. Also warns if the inventory itself
/// was lost and had to be rebuilt.
pub(super) fn problems(manager: &ClusterManager) -> Vec<Problem> {
    let mut problems = Vec::new();

    // Find the stores whose files are gone first, and only then check that they are still served. Moving or
    // deleting a cluster removes its files last, so in this order neither is mistaken for a loss.
    for (part, file) in manager.local_stores.detached() {
        if is_served_locally(manager, &part) {
            problems.push(describe_detached_store(&part, &file));
        }
    }

    // Skip the files if the root key is wrong, because every CA would then seem lost.
    if manager.check_root_key().is_ok() {
        for (file, loss) in manager.lost_files() {
            problems.push(describe_lost_file(manager, file, loss));
        }
    }
    for (cluster, file) in manager.lost_twins() {
        problems.push(describe_lost_twin(manager, &cluster, &file));
    }

    let inventory = manager.inventory().get();
    if inventory.has_lost_backups {
        let hint = format!(
            "The newest backup is missing from {}, and other backups may be missing too. Put back any \
             copies that you have, and run `strongroom backup create`",
            manager.home().backups().display()
        );
        problems.push(Problem::of_daemon(Severity::Warning, "Backups have disappeared", hint));
    }

    if inventory.is_rebuilt {
        let hint = format!(
            "The daemon has rebuilt {} from the disk and the newest backup, so it can't detect the loss of \
             anything that is missing from both. Check that all clusters are there, then run `strongroom \
             backup create`",
            manager.inventory().path().display()
        );
        problems.push(Problem::of_daemon(Severity::Warning, "The inventory was missing or damaged", hint));
    }
    problems
}

fn is_served_locally(manager: &ClusterManager, part: &Part) -> bool {
    match part {
        Part::Cluster(name) => manager.served(name).is_some_and(|service| !service.cluster().is_shared()),
        Part::Api(api) => manager.apis().is_some_and(|apis| apis.service(*api).is_some()),
        Part::Files => false,
    }
}

/// Describes a store whose `file` was removed or replaced while the store was open.
fn describe_detached_store(part: &Part, file: &Path) -> Problem {
    let state = if file.exists() { "was replaced" } else { "has disappeared" };
    let hint = format!(
        "{} is no longer the file that the daemon opened, so the daemon serves the data from memory and \
         rejects changes. Run `strongroom backup create` now, then restart the daemon and follow its advice",
        file.display()
    );
    Problem::of_daemon(Severity::Bad, format!("The store of {part} {state}"), hint)
}

fn describe_lost_file(manager: &ClusterManager, file: ListedFile, loss: Loss) -> Problem {
    let (state, detail) = match loss {
        Loss::Missing => ("missing", None),
        Loss::Corrupt => ("damaged", describe_corruption(file, manager.home())),
        Loss::Incomplete => {
            ("incomplete", Some("it was lost and recreated, or a cluster is missing from it".to_owned()))
        }
    };
    // Replace backticks, so that no part of a parser's message looks like a command to run.
    let detail = detail.map(|detail| format!(" ({})", detail.replace('`', "\""))).unwrap_or_default();

    let (text, what_works) = match file {
        ListedFile::CustomerCa | ListedFile::AwsRoot | ListedFile::ManufacturerRoot => {
            (UNUSABLE_CA.to_owned(), "Existing clusters and their certificates still work")
        }
        ListedFile::ApiChain => {
            ("The CA for HTTPS can't be used".to_owned(), "Clients that trust customerCA.crt still connect")
        }
        ListedFile::ClientConfig => (
            format!("The client configuration is {state}"),
            "The clusters still run and keep their slots, but a recreated file doesn't contain your settings",
        ),
        ListedFile::SavedPasswords => {
            (format!("The saved passwords are {state}"), "Users who know their passwords can still log in")
        }
        ListedFile::DaemonConfig => (
            format!("The daemon's configuration is {state}"),
            "The daemon reads this file only when it starts",
        ),
    };

    let restore = match file.authority() {
        Some(_) => restore_command(&Part::Files, manager.backups()),
        None => restore_file_command(file.name(), manager.backups()),
    };
    let hint = restore_or_give_up(&Part::Files, &restore);
    let cause = format!("{} is {state}{detail}. {what_works}. {hint}", file.path(manager.home()).display());
    Problem::of_daemon(Severity::Warning, text, cause)
}

/// Describes the loss of the file from which a twin (a cluster that imitates another device) reads that
/// device's behavior.
fn describe_lost_twin(manager: &ClusterManager, cluster: &str, file: &Path) -> Problem {
    let hint = format!(
        "{} is missing or damaged. To restore it, run {}, or repeat the `up` command that created the \
         cluster",
        file.display(),
        restore_file_command(twin_name(manager.home(), file).unwrap_or_default(), manager.backups())
    );
    Problem::of_daemon(Severity::Warning, format!("The twin file of cluster {cluster} can't be used"), hint)
}
