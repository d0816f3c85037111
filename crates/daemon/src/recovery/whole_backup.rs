//! Creates a backup of the whole installation: all clusters, the API records, the CAs and the configuration
//! files. `docs/internals/storage.md` lists what such a backup leaves out.

use std::fs;
use std::io::ErrorKind;
use std::sync::Arc;

use strongroom_client::{Config, ConfigError};
use strongroom_daemon_control::{BackupInfo, BackupReason, ClusterStatus, Part};
use strongroom_daemon_home::{AwsApi, ListedFile};
use strongroom_formats::v2::{Installation, NamedBytes};
use strongroom_model::{NodeId, is_managed_cluster, is_service_cluster};

use super::{Recovery, RecoveryError};
use crate::cluster::{BACKUP_CLAIM_SECONDS, ClusterService};
use crate::manager::inventory::listed_files::{is_intact_twin, read_intact, twin_name};
use crate::manager::restore_marker::RestoreMarker;

const CLIENT_CONFIG: &str = ListedFile::ClientConfig.name();

impl Recovery<'_> {
    /// Creates a backup of the installation at a user's request.
    pub(super) fn back_up_installation(&self) -> Result<BackupInfo, RecoveryError> {
        let manager = self.manager;
        let primary = manager.served(&manager.default_cluster());
        let backup = self.create_backup(primary.as_ref(), BackupReason::Requested)?;

        // Only a requested backup clears the warning about lost backups. A scheduled one could clear the
        // warning before any user has seen it.
        manager.inventory().change(|inventory| inventory.has_lost_backups = false);
        Ok(backup)
    }

    /// Creates a backup of the installation if the schedule calls for one. The backup also counts as the
    /// scheduled backup of one cluster, preferably the default cluster.
    pub(super) fn back_up_installation_if_due(&self, now: u64) -> Result<(), RecoveryError> {
        let backups = self.manager.backups();
        let mut initialized = self.manager.services();
        initialized.retain(|service| service.cluster().info().initialized);

        // Skip an installation that isn't in use. It's also in use if it has a backup of a cluster of the
        // CloudHSM API, because such a cluster exists only in its backups while it has no HSMs.
        if initialized.is_empty() && !backups.list(None).iter().any(|info| is_managed_cluster(&info.cluster))
        {
            return Ok(());
        }

        // Choose the cluster under which the backup is listed. It must not belong to an AWS API, or the
        // CloudHSM API would show the backup as its own.
        let default_name = self.manager.default_cluster();
        let candidates =
            initialized.iter().filter(|service| AwsApi::of_cluster(service.cluster().name()).is_none());
        let primary = candidates.min_by_key(|service| service.cluster().name() != default_name);

        let reason = match primary.and_then(|service| backups.reason_to_back_up(service.cluster(), now)) {
            Some(reason) => reason,
            None if backups.is_installation_due(now) => BackupReason::Scheduled,
            None => return Ok(()),
        };

        // Of the machines that share the cluster, only the one that claims the backup creates it.
        if let Some(service) = primary
            && !service.cluster().claim_backup(now, BACKUP_CLAIM_SECONDS)?
        {
            return Ok(());
        }
        self.create_backup(primary, reason)?;
        Ok(())
    }

    /// Creates a backup of the installation, which is listed under the cluster `primary`.
    fn create_backup(
        &self,
        primary: Option<&Arc<ClusterService>>,
        reason: BackupReason,
    ) -> Result<BackupInfo, RecoveryError> {
        RestoreMarker::check_any(self.manager.home())?;
        // The backup records the paths of the files that the configuration names, such as certificates.
        let referenced = self.manager.configured.get().into_iter().flat_map(|configured| &configured.files);
        let referenced: Vec<_> = referenced.map(|path| path.display().to_string()).collect();

        loop {
            let services = self.manager.services();
            let primary = primary.filter(|primary| contains(&services, primary));
            let clusters: Vec<_> = services.iter().map(|service| service.cluster()).collect();
            let statuses: Vec<_> = services.iter().map(|service| service.status()).collect();

            let backup = self.manager.backups().create_for_installation(
                primary.map(|service| service.cluster()),
                &clusters,
                |name, node| node_address(&statuses, name, node),
                self.installation(),
                referenced.clone(),
                reason,
            )?;
            if let Some(service) = primary {
                service.mark_backup(&backup);
            }

            // If KMS or Private CA has created its cluster in the meantime, the backup may have the record of
            // a key without the key's cluster. Create another backup in that case.
            let has_new_service_cluster =
                self.manager.services().iter().any(|service| {
                    is_service_cluster(service.cluster().name()) && !contains(&services, service)
                });
            if !has_new_service_cluster {
                self.manager.inventory().confirm();
                return Ok(backup);
            }
        }
    }

    /// Collects the CAs and the files for a backup. The clusters, CAs and files that can't be read are
    /// recorded as missing.
    fn installation(&self) -> Installation {
        let unavailable = self.manager.clusters.problems().into_keys();
        let aws_address = self.manager.apis().and_then(|apis| apis.address());
        let mut installation = Installation {
            aws_address: aws_address.map(|address| address.to_string()),
            missing: unavailable.map(|name| Part::Cluster(name).to_string()).collect(),
            ..Installation::default()
        };

        for (name, authority) in self.manager.authorities.export() {
            match authority {
                Ok(content) => installation.authorities.push(NamedBytes { name: name.to_owned(), content }),
                Err(_) => installation.missing.push(format!("the CA {name}")),
            }
        }

        self.add_listed_files(&mut installation);
        self.add_twins(&mut installation);
        installation
    }

    /// Adds the configuration files, the saved passwords and the CA chain for HTTPS, if they are usable. An
    /// incomplete file is added, but is also recorded as missing, so that the last backup with the complete
    /// file doesn't expire.
    fn add_listed_files(&self, installation: &mut Installation) {
        let manager = self.manager;
        manager.add_files_to_inventory(&ListedFile::USER_MANAGED);
        let lost = manager.lost_files();

        for file in ListedFile::USER_MANAGED.into_iter().chain([ListedFile::ApiChain]) {
            let name = file.name().to_owned();
            let path = if file == ListedFile::DaemonConfig {
                manager.config_file.clone()
            } else {
                file.path(manager.home())
            };
            let content = read_intact(file, &path);

            let is_corrupt = content.is_none() && path.metadata().is_ok_and(|metadata| metadata.len() > 0);
            if is_corrupt || lost.iter().any(|(lost, _)| *lost == file) {
                installation.missing.push(name.clone());
            }
            installation.files.extend(content.map(|content| NamedBytes { name, content }));
        }
    }

    /// Adds the files of twins (clusters that imitate another device), if they are in the data directory.
    fn add_twins(&self, installation: &mut Installation) {
        let home = self.manager.home();
        // Only `client.toml` says which of the twins' files are in use.
        let config = match Config::from_file(&home.client_config()) {
            Ok(config) => config,
            Err(ConfigError::Read { source, .. }) if source.kind() == ErrorKind::NotFound => return,
            Err(_) => {
                if home.has_twin_files() {
                    installation.missing.push(format!("the twins' files ({CLIENT_CONFIG} can't be read)"));
                }
                return;
            }
        };

        for path in config.clusters.into_iter().filter_map(|cluster| cluster.twin) {
            let Some(name) = twin_name(home, &path).map(str::to_owned) else { continue };
            match fs::read(&path) {
                Ok(content) if is_intact_twin(&path) => {
                    installation.files.push(NamedBytes { name, content: content.into() });
                }
                _ => installation.missing.push(name),
            }
        }
    }
}

fn contains(services: &[Arc<ClusterService>], service: &Arc<ClusterService>) -> bool {
    services.iter().any(|other| Arc::ptr_eq(other, service))
}

fn node_address(statuses: &[ClusterStatus], cluster: &str, node: NodeId) -> Option<String> {
    let cluster = statuses.iter().find(|status| status.name == cluster)?;
    let node = cluster.nodes.iter().find(|status| status.node == node)?;
    Some(node.address?.to_string())
}
