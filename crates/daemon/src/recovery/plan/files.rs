//! Decides which CAs and configuration files a restore writes. A file that is in use is never simply
//! overwritten: it's kept, or merged with the backup's version.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use strongroom_daemon_home::ListedFile;
use strongroom_model::Blob;

use super::settings::{self, Filtered};
use super::{KeyStep, Plan, Planner, slots};

/// The extension of a file with a backup's settings that the restore saves for review, but doesn't activate.
const INACTIVE_EXTENSION: &str = "restored.toml";

/// The files that a restore writes, with their content.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::recovery) struct FilePlan {
    /// The CAs, `client.toml` and `secrets.json`.
    pub(in crate::recovery) listed: BTreeMap<ListedFile, Blob>,
    /// The files that describe the devices which clusters imitate (*twins*), keyed by their paths relative to
    /// the data directory.
    pub(in crate::recovery) twins: BTreeMap<String, Blob>,
    /// `config.toml`.
    pub(in crate::recovery) config: Option<Blob>,
    /// Copies of configuration files that aren't activated, for the user to review.
    pub(in crate::recovery) inactive: Vec<(PathBuf, Blob)>,
    /// The address at which to serve the AWS APIs.
    pub(super) aws_address: Option<SocketAddr>,
    pub(super) warnings: Vec<String>,
}

impl<'a> Planner<'a> {
    /// Decides on all files, for a plan whose clusters and root keys are already chosen.
    pub(super) fn files(self, plan: &Plan) -> FilePlan {
        let mut files = FilePlan::default();
        if let Some(content) = self.saved_passwords(plan) {
            files.listed.insert(ListedFile::SavedPasswords, content);
        }
        if !plan.has_files {
            return files;
        }

        files.twins = self.archive.twins.clone();
        files.twins.retain(|name, _| !self.home.existing_paths.contains(&self.home.path.join(name)));

        self.add_authorities(plan, &mut files);
        self.add_aws_address(&mut files);
        self.add_client_config(plan, &mut files);
        self.add_config(plan, &mut files);
        files
    }

    /// Returns the content of a file that exists in the data directory. Returns `None` if the restore will
    /// move the file away, which it does when it replaces the root keys of the whole installation.
    pub(super) fn existing_file(self, plan: &Plan, file: ListedFile) -> Option<&'a Blob> {
        if plan.keys == KeyStep::Adopt && !plan.is_single {
            return None;
        }
        self.home.files.get(&file)
    }

    fn add_authorities(self, plan: &Plan, files: &mut FilePlan) {
        // The existing CAs may be replaced only if the restore leaves none of the served clusters in place,
        // because those clusters may rely on them.
        let are_in_use = !plan.untouched(self.home).is_empty();

        for file in ListedFile::AUTHORITY_FILES {
            let Some(content) = self.archive.files.get(&file) else { continue };
            match self.existing_file(plan, file) {
                Some(existing) if existing == content => {}
                Some(_) if are_in_use => files.warnings.push(format!(
                    "The backup contains a different {}, but the current file is kept. If clients trust the \
                     backup's version, move the current file away and run this command again",
                    file.path(&self.home.paths()).display()
                )),
                _ => {
                    files.listed.insert(file, content.clone());
                }
            }
        }
    }

    /// Restores the address of the AWS APIs. An address that other machines can reach needs `--all-settings`.
    fn add_aws_address(self, files: &mut FilePlan) {
        let Some(address) = self.archive.aws_address else { return };

        if self.request.all_settings || address.ip().is_loopback() {
            files.aws_address = Some(address);
        } else {
            files.warnings.push(format!(
                "The AWS APIs aren't served at their previous address, {address}, because restoring \
                     that address requires --all-settings"
            ));
        }
    }

    /// Merges the backup's `client.toml` into the existing file.
    fn add_client_config(self, plan: &Plan, files: &mut FilePlan) {
        let Some(original) = self.archive.files.get(&ListedFile::ClientConfig) else { return };
        let existing = self.existing_file(plan, ListedFile::ClientConfig);

        // A recreated file is restored even if it equals the backup's. `status` advises that restore, which
        // would fail if it had nothing to do.
        let is_recreated = self.home.inventory.recreated.contains(&ListedFile::ClientConfig);
        if existing == Some(original) && !is_recreated {
            return;
        }

        let home = self.home.paths();
        let clusters: Vec<_> = self.archive.clusters.iter().map(|cluster| cluster.name.clone()).collect();
        let filtered = settings::filter_client_config(original, &clusters, &home.sockets());
        let allowed = self.allowed_settings(original, filtered, &home.client_config(), files);

        let (restored, _) = plan.restored_and_kept(self.home);
        if let Some((content, warnings)) = slots::merge(existing, is_recreated, &allowed, &restored) {
            files.listed.insert(ListedFile::ClientConfig, content);
            files.warnings.extend(warnings);
        }

        let merged = files.listed.get(&ListedFile::ClientConfig).or(existing);
        if self.request.all_settings
            && let Some((content, added)) = merged.and_then(|merged| settings::add_withheld(merged, original))
        {
            files.listed.insert(ListedFile::ClientConfig, content);
            let path = home.client_config();
            files.warnings.push(format!(
                "These settings from the backup are added to {}: {}",
                path.display(),
                added.join(", ")
            ));
        }
    }

    /// Restores `config.toml`. If the user has a different configuration, saves the backup's beside it
    /// instead.
    fn add_config(self, plan: &Plan, files: &mut FilePlan) {
        let home = self.home;
        let Some(original) = &self.archive.config else { return };
        if home.config.as_ref() == Some(original) {
            return;
        }

        let path = home.paths().config();
        let filtered = settings::filter_daemon_config(original);
        let is_configured = home.config.is_some() || home.existing_paths.contains(&path);
        // A file that equals the filtered content was written by an earlier restore, so it may be replaced.
        let is_from_restore = home.config_file == path && home.config.as_ref() == Some(&filtered.content);
        if is_configured && !is_from_restore {
            let copy = path.with_extension(INACTIVE_EXTENSION);
            files.warnings.push(format!(
                "The backup's configuration differs from {}, so it's saved separately as {}",
                home.config_file.display(),
                copy.display()
            ));
            files.inactive.push((copy, original.clone()));

            // Don't serve the AWS APIs at the backup's address. That may have been safe only with the
            // credentials in the backup's configuration, which isn't activated.
            files.aws_address = None;
            return;
        }

        let has_key_command = filtered.withheld.iter().any(|name| name == "root_keys");
        let has_key_files =
            plan.keys == KeyStep::Adopt || home.existing_paths.contains(&home.paths().root_key());
        if self.request.all_settings && has_key_command && has_key_files {
            files.warnings.push(format!(
                "The configuration gets the root keys from a command, but the restore also writes them to \
                 {}: delete root.key and maker.key there",
                home.path.display()
            ));
        }

        let allowed = self.allowed_settings(original, filtered, &path, files);
        if home.config.as_ref() != Some(&allowed) {
            files.config = Some(allowed);
        }
    }

    /// Returns the content to write to the configuration file at `path`. If settings are withheld, adds a
    /// warning that names them, and a complete copy beside `path`.
    fn allowed_settings(
        self,
        original: &Blob,
        filtered: Filtered,
        path: &Path,
        files: &mut FilePlan,
    ) -> Blob {
        if self.request.all_settings {
            return original.clone();
        }

        if !filtered.withheld.is_empty() {
            let copy = path.with_extension(INACTIVE_EXTENSION);
            files.warnings.push(format!(
                "The backup has settings that can run a program, weaken security or send data elsewhere. \
                 They aren't restored without --all-settings: {}. Review them in {}, and copy the settings \
                 that you want to {}",
                filtered.withheld.join(", "),
                copy.display(),
                path.display()
            ));
            files.inactive.push((copy, original.clone()));
        }
        filtered.content
    }
}
