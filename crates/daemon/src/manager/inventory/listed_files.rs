//! Tracks the CAs, the configuration files and the saved passwords in the inventory, which lists everything
//! that the installation must have. A listed file is *lost* if it's missing, can't be parsed, or is
//! incomplete.
//!
//! This module also checks the files of *twins*. A twin is a cluster that imitates another device, and its
//! file describes that device's behavior.

use std::path::{Path, PathBuf};

use serde::de::IgnoredAny;
use strongroom_cluster::ApiChain;
use strongroom_daemon_home::{Home, Inventory, ListedFile, SavedPasswords};
use strongroom_model::Blob;
use strongroom_os::files::read_regular;
use strongroom_twin::Answers;

use crate::manager::ClusterManager;

/// The maximum size of a file that the inventory lists.
const MAX_FILE_MIB: u64 = 16;

/// The way in which a listed file is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    Missing,
    Corrupt,
    /// The file is usable, but it's an older copy, or a command has written it in place of the lost file.
    Incomplete,
}

impl ClusterManager {
    /// Adds each of `files` to the inventory if the file exists and isn't empty. For a CA, its certificate
    /// file is enough. For the saved passwords, also records which clusters have any.
    pub(crate) fn add_files_to_inventory(&self, files: &[ListedFile]) {
        // Hold the lock on the root keys, because replacing those keys moves the files away.
        let _key_files = self.key_files.lock();
        self.inventory().change(|inventory| {
            for file in files.iter().copied().filter(|file| self.is_in_use(*file)) {
                if paths_of(file, &self.home)
                    .any(|path| path.metadata().is_ok_and(|metadata| metadata.len() > 0))
                {
                    inventory.files.insert(file);
                }
            }

            if files.contains(&ListedFile::SavedPasswords) {
                let saved = SavedPasswords::read(&self.home);
                for (name, listed) in &mut inventory.clusters {
                    listed.has_saved_passwords |=
                        saved.get(name).is_some_and(|saved| saved.users().next().is_some());
                }
            }
        });
    }

    /// Removes a lost file from the inventory, after the user has accepted the loss.
    pub(crate) fn remove_file_from_inventory(&self, file: ListedFile) {
        self.inventory().change(|inventory| {
            inventory.files.remove(&file);
            inventory.recreated.remove(&file);
            if file == ListedFile::SavedPasswords {
                for listed in inventory.clusters.values_mut() {
                    listed.has_saved_passwords = false;
                }
            }
        });
    }

    /// Records that a command is about to write a file. If the file is lost, it's marked as recreated, so
    /// that the new file doesn't hide the loss.
    pub(crate) fn record_pending_write(&self, file: ListedFile) {
        if matches!(self.loss_of(file, &self.inventory().get()), Some(Loss::Missing | Loss::Corrupt)) {
            self.inventory().change(|inventory| inventory.recreated.insert(file));
        }
    }

    /// Returns the listed files that are lost.
    pub(crate) fn lost_files(&self) -> Vec<(ListedFile, Loss)> {
        let inventory = self.inventory().get();
        inventory.files.iter().filter_map(|file| Some((*file, self.loss_of(*file, &inventory)?))).collect()
    }

    /// Returns the cluster's name and the file's path for each twin whose file belongs in the data directory,
    /// but can't be read.
    pub(crate) fn lost_twins(&self) -> Vec<(String, PathBuf)> {
        let twins = self.configured_clusters().filter_map(|cluster| Some((cluster.name, cluster.twin?)));
        twins.filter(|(_, path)| twin_name(&self.home, path).is_some() && !is_intact_twin(path)).collect()
    }

    /// Reads the CA chain for HTTPS. Returns `None` if its file is missing or corrupt.
    pub(crate) fn read_api_chain(&self) -> Option<ApiChain> {
        ApiChain::from_pem(&read_regular(&self.home.api_chain(), MAX_FILE_MIB).ok()?)
    }

    /// Returns how a file is lost, or `None` if the file is intact or isn't listed.
    fn loss_of(&self, file: ListedFile, inventory: &Inventory) -> Option<Loss> {
        if !inventory.files.contains(&file) || !self.is_in_use(file) {
            return None;
        }

        let path = file.path(&self.home);
        let is_intact = match file.authority() {
            Some(_) => !self.authorities.is_lost(file),
            None => read_intact(file, &path).is_some(),
        };
        if !is_intact {
            return Some(if path.exists() { Loss::Corrupt } else { Loss::Missing });
        }

        let has_lost_entry = file == ListedFile::SavedPasswords && self.are_passwords_missing(inventory);
        if has_lost_entry || inventory.recreated.contains(&file) { Some(Loss::Incomplete) } else { None }
    }

    /// Returns whether a cluster that has had saved passwords no longer has any.
    fn are_passwords_missing(&self, inventory: &Inventory) -> bool {
        let saved = SavedPasswords::read(&self.home);
        inventory
            .clusters
            .iter()
            .any(|(name, listed)| listed.has_saved_passwords && saved.get(name).is_none())
    }

    /// Returns whether the daemon depends on a file. It depends on all listed files, except on the data
    /// directory's `config.toml` if it was started with another configuration file.
    fn is_in_use(&self, file: ListedFile) -> bool {
        file != ListedFile::DaemonConfig || self.config_file == self.home.config()
    }
}

/// Reads a listed file other than a CA's key. Returns `None` if the file is missing or corrupt.
pub(crate) fn read_intact(file: ListedFile, path: &Path) -> Option<Blob> {
    let content = Blob::from(read_regular(path, MAX_FILE_MIB).ok()?);
    if is_intact(file, &content) { Some(content) } else { None }
}

/// Returns whether the content of a file can be parsed.
pub(crate) fn is_intact(file: ListedFile, content: &[u8]) -> bool {
    describe_parse_failure(file, content).is_none()
}

/// Returns why a file can't be read or parsed, as a clause for a message. The keys of CAs aren't checked.
pub(crate) fn describe_corruption(file: ListedFile, home: &Home) -> Option<String> {
    match read_regular(&file.path(home), MAX_FILE_MIB) {
        Ok(content) => describe_parse_failure(file, &Blob::from(content)),
        Err(error) => Some(error.to_string()),
    }
}

/// Returns why the content of a file can't be parsed, or `None` if it can. An invalid setting doesn't count
/// as corruption, and is reported elsewhere.
fn describe_parse_failure(file: ListedFile, content: &[u8]) -> Option<String> {
    // A CA's key file is encrypted, so it can't be parsed here. `Authorities` checks it.
    if file.authority().is_some() {
        return None;
    }
    if content.is_empty() {
        return Some("it's empty".to_owned());
    }
    if file == ListedFile::ApiChain {
        return match ApiChain::from_pem(content) {
            Some(_) => None,
            None => Some("it has no valid chain".to_owned()),
        };
    }

    let text = match strongroom_text::decode(content) {
        Ok(text) => text,
        Err(reason) => return Some(format!("it {reason}")),
    };
    let error = match file {
        ListedFile::SavedPasswords => strongroom_text::from_json::<SavedPasswords>(&text).err(),
        _ => strongroom_text::from_toml::<IgnoredAny>(&text).err(),
    };
    error.map(|error| error.to_string())
}

/// Returns whether a twin's file can be read and parsed. An empty file counts as corrupt, because the twin
/// would silently imitate nothing.
pub(crate) fn is_intact_twin(path: &Path) -> bool {
    path.metadata().is_ok_and(|metadata| metadata.len() > 0) && Answers::read(path).is_ok()
}

/// Returns the name that a twin's file has in backup archives, or `None` if the file is outside the data
/// directory.
pub(crate) fn twin_name<'a>(home: &Home, path: &'a Path) -> Option<&'a str> {
    let name = path.strip_prefix(home.path()).ok()?.to_str()?;
    Home::parse_twin_path(name).map(|_| name)
}

/// Returns the path of a file. For a CA, also returns the path of the certificate that clients trust.
pub(crate) fn paths_of(file: ListedFile, home: &Home) -> impl Iterator<Item = PathBuf> {
    let path = file.path(home);
    let certificate = match file {
        ListedFile::ApiChain => Some(home.api_ca()),
        _ => file.authority().map(|_| path.with_extension("crt")),
    };
    [path].into_iter().chain(certificate)
}
