//! Restores the CAs and the configuration. A file that works is never overwritten.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use strongroom_cluster::Image;
use strongroom_daemon_control::Restored;
use strongroom_daemon_home::{Home, HomeError, files};
use strongroom_model::Blob;

use super::settings::{self, Filtered};
use super::whole_backup::{API_CHAIN, CLIENT_CONFIG, CONFIG};
use super::{Recovery, RecoveryError};
use crate::manager::set_aside::SetAside;

impl Recovery<'_> {
    /// Without `all_settings`, activates only the settings that `settings.rs` knows to be harmless.
    pub(super) fn restore_files(
        &self,
        image: &Image,
        all_settings: bool,
        aside: &mut SetAside,
        done: &mut Restored,
    ) -> Result<(), RecoveryError> {
        let installation = &image.installation;
        let home = self.manager.home();
        // Without clusters, nothing relies on the CAs that this home directory has made.
        let is_unused = self.manager.services().is_empty();
        let chain = home.api_chain();
        if let Some(content) = installation.file(API_CHAIN).filter(|_| is_unused || !chain.exists()) {
            write(&chain, content, files::PUBLIC)?;
        }
        let authorities = &self.manager.authorities;
        done.files.extend(authorities.import(&installation.authorities, is_unused, |path| aside.take(path))?);
        done.aws = installation.aws_address.as_ref().and_then(|address| address.parse::<SocketAddr>().ok());
        if let Some(address) = done.aws.take_if(|at| !all_settings && !at.ip().is_loopback()) {
            done.warnings
                .push(format!("The AWS APIs aren't served at {address} as before, without --all-settings"));
        }
        for file in &installation.files {
            let path = home.path().join(&file.name);
            if let Some((cluster, name)) = Home::parse_twin_path(&file.name).filter(|_| !path.exists()) {
                home.write_twin(cluster, name, &file.content)?;
                done.files.push(path);
            }
        }
        if let Some(file) = installation.file(CLIENT_CONFIG) {
            let clusters: Vec<_> = image.clusters.iter().map(|cluster| cluster.layout.name.clone()).collect();
            let filtered = settings::of_clients(file, &clusters, &home.sockets());
            done.client_config = Some(choose(file, filtered, all_settings, &home.client_config(), done)?);
        }
        installation.file(CONFIG).map_or(Ok(()), |file| self.restore_config(file, all_settings, done))
    }

    fn restore_config(
        &self,
        file: &Blob,
        all_settings: bool,
        done: &mut Restored,
    ) -> Result<(), RecoveryError> {
        let home = self.manager.home();
        let path = home.config();
        let filtered = settings::of_daemon(file);
        let present = fs::read(&self.manager.config_file).ok().map(Blob::from);
        // An earlier restore has written that.
        let is_filtered = self.manager.config_file == path && present.as_ref() == Some(&filtered.content);
        if present.as_ref() == Some(file) {
            return Ok(());
        }
        if !is_filtered && (present.is_some() || path.exists()) {
            let copy = path.with_extension("restored.toml");
            done.warnings.push(format!(
                "The backup's configuration differs from {}, and is in {}",
                self.manager.config_file.display(),
                copy.display()
            ));
            // The backup's address may have relied on credentials that the present configuration lacks.
            done.aws = None;
            return Ok(write(&copy, file, files::PRIVATE)?);
        }
        let has_key_command = filtered.withheld.iter().any(|name| name == "root_keys");
        if all_settings && has_key_command && home.root_key().exists() {
            done.warnings.push(format!(
                "The configuration gets the root keys from a command, but the restore has put them into {}: delete \
                 root.key and maker.key there",
                home.path().display()
            ));
        }
        let content = choose(file, filtered, all_settings, &path, done)?;
        if present.as_ref() != Some(&content) {
            write(&path, &content, files::PRIVATE)?;
            done.needs_restart = true;
            done.files.push(path);
        }
        Ok(())
    }
}

/// Returns the content for a file of settings. If that lacks any, it names them, and saves the whole file
/// beside `path`.
fn choose(
    whole: &Blob,
    filtered: Filtered,
    all_settings: bool,
    path: &Path,
    done: &mut Restored,
) -> Result<Blob, HomeError> {
    if all_settings || fs::read(path).is_ok_and(|present| present == **whole) {
        return Ok(whole.clone());
    }
    if !filtered.withheld.is_empty() {
        let copy = path.with_extension("restored.toml");
        write(&copy, whole, files::PRIVATE)?;
        done.warnings.push(format!(
            "The backup has settings that can run a program, lower the protection or send data elsewhere, and these \
             weren't restored without --all-settings: {}. Check them in {}, and copy those that you want to {}",
            filtered.withheld.join(", "),
            copy.display(),
            path.display()
        ));
    }
    Ok(filtered.content)
}

fn write(path: &Path, content: &[u8], mode: u32) -> Result<(), HomeError> {
    files::replace(path, content, mode).map_err(|error| HomeError::io("write", path, error))
}
