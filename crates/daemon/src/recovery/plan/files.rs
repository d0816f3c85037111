//! Decides which CAs and files of settings a restore writes. A file that works is never overwritten.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use strongroom_daemon_home::ListedFile;
use strongroom_model::Blob;

use super::settings::{self, Filtered};
use super::{KeyStep, Plan, Planner, slots};

/// The extension of a backup's settings that aren't in use.
const INACTIVE: &str = "restored.toml";

/// The files that a restore writes, with their content.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::recovery) struct FilePlan {
    /// The CAs, `client.toml` and `secrets.json`.
    pub(in crate::recovery) listed: BTreeMap<ListedFile, Blob>,
    /// The twins' files, by their paths from the home directory.
    pub(in crate::recovery) twins: BTreeMap<String, Blob>,
    /// `config.toml`.
    pub(in crate::recovery) config: Option<Blob>,
    /// Settings for the user to check.
    pub(in crate::recovery) inactive: Vec<(PathBuf, Blob)>,
    /// The address at which to serve the AWS APIs.
    pub(super) aws: Option<SocketAddr>,
    pub(super) warnings: Vec<String>,
}

impl<'a> Planner<'a> {
    pub(super) fn files(self, plan: &Plan) -> FilePlan {
        let mut files = FilePlan::default();
        if let Some(content) = self.saved_passwords(plan) {
            files.listed.insert(ListedFile::SavedPasswords, content);
        }
        if !plan.has_files {
            return files;
        }

        files.twins = self.archive.twins.clone();
        files.twins.retain(|name, _| !self.home.existing.contains(&self.home.path.join(name)));

        self.add_authorities(plan, &mut files);
        self.add_aws_address(&mut files);
        self.add_client_config(plan, &mut files);
        self.add_config(plan, &mut files);
        files
    }

    /// Returns the content of a file here, unless the plan moves it away with the former root keys.
    pub(super) fn present_file(self, plan: &Plan, file: ListedFile) -> Option<&'a Blob> {
        if plan.keys == KeyStep::Adopt && !plan.is_single {
            return None;
        }
        self.home.files.get(&file)
    }

    fn add_authorities(self, plan: &Plan, files: &mut FilePlan) {
        // Without clusters, nothing relies on the CAs that this home directory has made.
        let are_in_use = !plan.untouched(self.home).is_empty();

        for file in ListedFile::OF_AUTHORITIES {
            let Some(content) = self.archive.files.get(&file) else { continue };
            match self.present_file(plan, file) {
                Some(present) if present == content => {}
                Some(_) if are_in_use => files.warnings.push(format!(
                    "The backup has another {}, and the present one stays. If clients trust the backup's, move the \
                     file away, and run this command again",
                    file.path(&self.home.paths()).display()
                )),
                _ => drop(files.listed.insert(file, content.clone())),
            }
        }
    }

    fn add_aws_address(self, files: &mut FilePlan) {
        let Some(address) = self.archive.aws else { return };

        if self.request.all_settings || address.ip().is_loopback() {
            files.aws = Some(address);
        } else {
            files
                .warnings
                .push(format!("The AWS APIs aren't served at {address} as before, without --all-settings"));
        }
    }

    fn add_client_config(self, plan: &Plan, files: &mut FilePlan) {
        let Some(whole) = self.archive.files.get(&ListedFile::ClientConfig) else { return };
        let present = self.present_file(plan, ListedFile::ClientConfig);
        if present == Some(whole) {
            return;
        }

        let home = self.home.paths();
        let clusters: Vec<_> = self.archive.clusters.iter().map(|cluster| cluster.name.clone()).collect();
        let filtered = settings::of_clients(whole, &clusters, &home.sockets());
        let allowed = self.allowed_settings(whole, filtered, &home.client_config(), files);

        let (restored, _) = plan.restored_and_kept(self.home);
        let is_recreated = self.home.inventory.recreated.contains(&ListedFile::ClientConfig);
        if let Some((content, warnings)) = slots::merge(present, is_recreated, &allowed, &restored) {
            files.listed.insert(ListedFile::ClientConfig, content);
            files.warnings.extend(warnings);
        }

        let merged = files.listed.get(&ListedFile::ClientConfig).or(present);
        if self.request.all_settings
            && let Some((content, added)) = merged.and_then(|merged| settings::add_withheld(merged, whole))
        {
            files.listed.insert(ListedFile::ClientConfig, content);
            let path = home.client_config();
            files.warnings.push(format!(
                "{} gets these settings of the backup: {}",
                path.display(),
                added.join(", ")
            ));
        }
    }

    fn add_config(self, plan: &Plan, files: &mut FilePlan) {
        let home = self.home;
        let Some(whole) = &self.archive.config else { return };
        if home.config.as_ref() == Some(whole) {
            return;
        }

        let path = home.paths().config();
        let filtered = settings::of_daemon(whole);
        let is_configured = home.config.is_some() || home.existing.contains(&path);
        let is_from_restore = home.config_file == path && home.config.as_ref() == Some(&filtered.content);
        if is_configured && !is_from_restore {
            let copy = path.with_extension(INACTIVE);
            files.warnings.push(format!(
                "The backup's configuration differs from {}, and is in {}",
                home.config_file.display(),
                copy.display()
            ));
            files.inactive.push((copy, whole.clone()));

            // The backup's address may have relied on credentials that the present configuration lacks.
            files.aws = None;
            return;
        }

        let has_key_command = filtered.withheld.iter().any(|name| name == "root_keys");
        let has_key_files = plan.keys == KeyStep::Adopt || home.existing.contains(&home.paths().root_key());
        if self.request.all_settings && has_key_command && has_key_files {
            files.warnings.push(format!(
                "The configuration gets the root keys from a command, but the restore puts them into {}: delete \
                 root.key and maker.key there",
                home.path.display()
            ));
        }

        let allowed = self.allowed_settings(whole, filtered, &path, files);
        if home.config.as_ref() != Some(&allowed) {
            files.config = Some(allowed);
        }
    }

    /// Returns the content for a file of settings. If that lacks any, the plan names them, and saves the
    /// whole file beside `path`.
    fn allowed_settings(self, whole: &Blob, filtered: Filtered, path: &Path, files: &mut FilePlan) -> Blob {
        if self.request.all_settings {
            return whole.clone();
        }

        if !filtered.withheld.is_empty() {
            let copy = path.with_extension(INACTIVE);
            files.warnings.push(format!(
                "The backup has settings that can run a program, lower the protection or send data elsewhere, and \
                 these aren't restored without --all-settings: {}. Check them in {}, and copy those that you want \
                 to {}",
                filtered.withheld.join(", "),
                copy.display(),
                path.display()
            ));
            files.inactive.push((copy, whole.clone()));
        }
        filtered.content
    }
}
