//! Compares the inventory with the disk. Clusters and records that were lost before the daemon's start are
//! unserved, and have troubles of their own.

use strongroom_daemon_control::{Part, Severity, Trouble};
use strongroom_daemon_home::{AwsApi, ListedFile};

use crate::manager::ClusterManager;
use crate::manager::unserved::restore_or_give_up;

pub(super) const UNUSABLE_CA: &str = "A CA of the home directory can't be used";

pub(super) fn troubles(manager: &ClusterManager) -> Vec<Trouble> {
    let mut troubles = Vec::new();

    for part in served_without_files(manager) {
        let remedy = "The daemon serves it from memory, and loses it when it stops. Run `strongroom backup create` \
                      now, then restart the daemon, and restore that backup";
        troubles.push(Trouble::of_daemon(
            Severity::Bad,
            format!("The store of {part} has disappeared"),
            remedy,
        ));
    }

    // Under a wrong root key, every CA seems lost.
    if manager.check_root_key().is_ok() {
        troubles.extend(manager.lost_files().into_iter().map(|file| of_file(manager, file)));
    }

    if manager.inventory().get().is_rebuilt {
        let remedy = format!(
            "The daemon has rebuilt {} from the disk and the newest backup, so it can't miss a part that neither \
             has. Check that all clusters are there, then run `strongroom backup create`",
            manager.inventory().path().display()
        );
        troubles.push(Trouble::of_daemon(Severity::Warning, "The inventory was missing or damaged", remedy));
    }
    troubles
}

fn served_without_files(manager: &ClusterManager) -> Vec<Part> {
    let mut parts = Vec::new();

    // A move or a deletion removes the files last, so the look at them comes first.
    for name in manager.inventory().get().clusters.into_keys() {
        if !manager.home().cluster(&name).exists()
            && manager.served(&name).is_some_and(|service| !service.cluster().is_shared())
        {
            parts.push(Part::Cluster(name));
        }
    }

    for api in AwsApi::ALL {
        if manager.has_lost_records(api) && manager.apis().is_some_and(|apis| apis.service(api).is_some()) {
            parts.push(Part::Api(api));
        }
    }
    parts
}

fn of_file(manager: &ClusterManager, file: ListedFile) -> Trouble {
    let (text, what_works) = match file {
        ListedFile::CustomerCa | ListedFile::AwsRoot | ListedFile::ManufacturerRoot => {
            (UNUSABLE_CA, "Existing clusters and their certificates still work")
        }
        ListedFile::ApiChain => {
            ("The CA for HTTPS can't be used", "Clients that trust customerCA.crt still connect")
        }
        ListedFile::ClientConfig => ("The clients' configuration is missing", "The clusters still run"),
        ListedFile::SavedPasswords => {
            ("The saved passwords are missing", "Users who know theirs can still log in")
        }
    };

    let path = file.path(manager.home());
    let state = if path.exists() { "damaged" } else { "missing" };
    let remedy = restore_or_give_up(&Part::Files, manager.backups());
    Trouble::of_daemon(
        Severity::Warning,
        text,
        format!("{} is {state}. {what_works}. {remedy}", path.display()),
    )
}
