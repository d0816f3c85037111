//! Restores the CAs and the configuration. A file that works is never overwritten.

use std::fs;

use strongroom_daemon_control::RestoredParts;
use strongroom_daemon_home::{Home, HomeError, files};
use strongroom_formats::v2::Installation;
use strongroom_model::Blob;

use super::set_aside::SetAside;
use super::whole_backup::{CLIENT_CONFIG, CONFIG, SECRETS};
use super::{ClusterManager, ManagerError};

impl ClusterManager {
    pub(super) fn restore_files(
        &self,
        installation: &Installation,
        aside: &mut SetAside,
        done: &mut RestoredParts,
    ) -> Result<(), ManagerError> {
        // Without clusters, nothing relies on the CAs that this home directory has made.
        let is_unused = self.clusters.all().is_empty();
        done.files =
            self.authorities.import(&installation.authorities, is_unused, |path| aside.take(path))?;
        done.client_config = installation.file(CLIENT_CONFIG).cloned();
        done.secrets = installation.file(SECRETS).cloned();
        done.aws = installation.aws_address.as_ref().and_then(|address| address.parse().ok());
        for file in &installation.files {
            let path = self.home.path().join(&file.name);
            if let Some((cluster, name)) = Home::parse_twin_path(&file.name).filter(|_| !path.exists()) {
                self.home.write_twin(cluster, name, &file.content)?;
                done.files.push(path);
            }
        }

        let Some(config) = installation.file(CONFIG) else { return Ok(()) };
        let path = match fs::read(&self.config_file).map(Blob::from) {
            Ok(present) if present == *config => return Ok(()),
            Err(_) if !self.home.config().exists() => {
                done.needs_restart = true;
                done.files.push(self.home.config());
                self.home.config()
            }
            _ => {
                let path = self.home.config().with_extension("restored.toml");
                let present = self.config_file.display();
                done.warnings.push(format!(
                    "The backup's configuration differs from {present}, and is in {}",
                    path.display()
                ));
                // The backup's address may have relied on credentials that the present configuration lacks.
                done.aws = None;
                path
            }
        };
        Ok(files::replace(&path, config, files::PRIVATE)
            .map_err(|error| HomeError::io("write", &path, error))?)
    }
}
