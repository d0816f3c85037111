//! Collects everything for a backup of the whole installation. `docs/internals/storage.md` lists what it
//! leaves out.

use std::fs;
use std::io::ErrorKind;
use std::sync::Arc;

use strongroom_client::{Config, ConfigError};
use strongroom_daemon_control::{BackupInfo, BackupReason, Part};
use strongroom_daemon_home::{AwsApi, ListedFile};
use strongroom_formats::v2::{Installation, NamedBytes};
use strongroom_model::{is_managed_cluster, is_service_cluster};

use super::{Recovery, RecoveryError};
use crate::cluster::{BACKUP_CLAIM_SECONDS, ClusterService};
use crate::manager::inventory::listed_files::{is_intact_twin, read_intact, twin_name};
use crate::manager::restore_marker::RestoreMarker;

const CLIENT_CONFIG: &str = ListedFile::ClientConfig.name();

impl Recovery<'_> {
    /// Makes a backup of the installation on request.
    pub(super) fn back_up_installation(&self) -> Result<BackupInfo, RecoveryError> {
        let manager = self.manager;
        let backup =
            self.make_whole(manager.served(&manager.default_cluster()).as_ref(), BackupReason::Requested)?;

        // A scheduled backup must not end this warning before somebody has seen it.
        manager.inventory().change(|inventory| inventory.has_lost_backups = false);
        Ok(backup)
    }

    /// Makes a backup of the installation if one is due. It also counts as that of the first cluster.
    pub(super) fn back_up_installation_if_due(&self, now: u64) -> Result<(), RecoveryError> {
        let mut used = self.manager.services();
        used.retain(|service| service.cluster().info().initialized);
        // A cluster of the CloudHSM API that has no HSMs exists only in its backups.
        if used.is_empty()
            && !self.manager.backups().list(None).iter().any(|info| is_managed_cluster(&info.cluster))
        {
            return Ok(());
        }
        let name = self.manager.default_cluster();
        // The CloudHSM API would show the backup as its own.
        let own = used.iter().filter(|service| AwsApi::of_cluster(service.cluster().name()).is_none());
        let first = own.min_by_key(|service| service.cluster().name() != name);
        let of_first = first.and_then(|service| self.manager.backups().due(service.cluster(), now));
        let scheduled = || self.manager.backups().is_installation_due(now).then_some(BackupReason::Scheduled);
        let Some(reason) = of_first.or_else(scheduled) else { return Ok(()) };
        if first.map_or(Ok(true), |service| service.cluster().claim_backup(now, BACKUP_CLAIM_SECONDS))? {
            self.make_whole(first, reason)?;
        }
        Ok(())
    }

    fn make_whole(
        &self,
        first: Option<&Arc<ClusterService>>,
        reason: BackupReason,
    ) -> Result<BackupInfo, RecoveryError> {
        RestoreMarker::check(self.manager.home(), None)?;
        let referenced = self.manager.configured.get().into_iter().flat_map(|configured| &configured.files);
        let referenced: Vec<_> = referenced.map(|path| path.display().to_string()).collect();
        loop {
            let services = self.manager.services();
            let is_included = |other: &Arc<_>| services.iter().any(|service| Arc::ptr_eq(service, other));
            let first = first.filter(|first| is_included(first));
            let clusters: Vec<_> = services.iter().map(|service| service.cluster()).collect();
            let statuses: Vec<_> = services.iter().map(|service| service.status()).collect();
            let address_of = |name: &str, node| {
                let nodes = &statuses.iter().find(|status| status.name == name)?.nodes;
                Some(nodes.iter().find(|other| other.node == node)?.address?.to_string())
            };
            let cluster = first.map(|service| service.cluster());
            let backup = self.manager.backups().make_whole(
                cluster,
                &clusters,
                address_of,
                self.installation(),
                referenced.clone(),
                reason,
            )?;
            if let Some(service) = first {
                service.mark_backup(&backup);
            }
            // KMS or Private CA may have created its cluster, and a record for a key in it, in the meantime.
            let is_late = |service: &Arc<ClusterService>| {
                is_service_cluster(service.cluster().name()) && !is_included(service)
            };
            if !self.manager.services().iter().any(is_late) {
                self.manager.inventory().confirm();
                return Ok(backup);
            }
        }
    }

    fn installation(&self) -> Installation {
        let unserved = self.manager.clusters.problems().into_keys();
        let mut installation = Installation {
            aws_address: self
                .manager
                .apis()
                .and_then(|apis| apis.address())
                .map(|address| address.to_string()),
            missing: unserved.map(|name| Part::Cluster(name).to_string()).collect(),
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

    /// Adds the files that can be used. One that is incomplete also counts as missing, so that the last
    /// backup with all of it doesn't expire.
    fn add_listed_files(&self, installation: &mut Installation) {
        let manager = self.manager;
        manager.add_files_to_inventory(&ListedFile::OF_USERS);
        let lost = manager.lost_files();

        for file in ListedFile::OF_USERS.into_iter().chain([ListedFile::ApiChain]) {
            let name = file.name().to_owned();
            let path = if file == ListedFile::DaemonConfig {
                manager.config_file.clone()
            } else {
                file.path(manager.home())
            };
            let content = read_intact(file, &path);

            let is_damaged = content.is_none() && path.metadata().is_ok_and(|found| found.len() > 0);
            if is_damaged || lost.iter().any(|(lost, _)| *lost == file) {
                installation.missing.push(name.clone());
            }
            installation.files.extend(content.map(|content| NamedBytes { name, content }));
        }
    }

    fn add_twins(&self, installation: &mut Installation) {
        let home = self.manager.home();
        // Only `client.toml` says which of the files are in use.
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
