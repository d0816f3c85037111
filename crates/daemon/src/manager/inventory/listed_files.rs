//! Lists the CAs, the configuration and the saved passwords in the inventory, and finds those that are lost.
//! The content decides: a file that can't be parsed is lost, too.

use std::path::{Path, PathBuf};

use serde::de::IgnoredAny;
use strongroom_cluster::ApiChain;
use strongroom_daemon_home::{Home, Inventory, ListedFile, SavedPasswords};
use strongroom_model::Blob;
use strongroom_os::files::read_regular;
use strongroom_twin::Answers;

use crate::manager::ClusterManager;

/// The size of the largest file.
const MAX_FILE_MIB: u64 = 16;

/// How a file is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    Missing,
    Damaged,
    /// It can be used, but it's an older copy, or a command has written it in place of the lost file.
    Incomplete,
}

impl ClusterManager {
    /// Lists those of these files that have any content, or whose certificate has.
    pub(crate) fn add_files_to_inventory(&self, files: &[ListedFile]) {
        // New root keys move the files away.
        let _key_files = self.key_files.lock();
        self.inventory().change(|inventory| {
            for file in files.iter().copied().filter(|file| self.is_in_use(*file)) {
                if paths_of(file, &self.home).any(|path| path.metadata().is_ok_and(|found| found.len() > 0)) {
                    inventory.files.insert(file);
                }
            }

            if files.contains(&ListedFile::SavedPasswords) {
                let saved = SavedPasswords::read(&self.home);
                for (name, listed) in &mut inventory.clusters {
                    listed.has_saved_passwords |=
                        saved.of(name).is_some_and(|saved| saved.users().next().is_some());
                }
            }
        });
    }

    /// Takes a file that somebody has given up out of the inventory.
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

    /// Notes that a command is about to write a file. If the file is lost, the new one must not hide that.
    pub(crate) fn record_pending_write(&self, file: ListedFile) {
        if matches!(self.loss_of(file, &self.inventory().get()), Some(Loss::Missing | Loss::Damaged)) {
            self.inventory().change(|inventory| inventory.recreated.insert(file));
        }
    }

    /// Returns the listed files that are lost.
    pub(crate) fn lost_files(&self) -> Vec<(ListedFile, Loss)> {
        let inventory = self.inventory().get();
        inventory.files.iter().filter_map(|file| Some((*file, self.loss_of(*file, &inventory)?))).collect()
    }

    /// Returns the cluster and the file of each twin whose file in the home directory can't be read.
    pub(crate) fn lost_twins(&self) -> Vec<(String, PathBuf)> {
        let twins = self.configured_clusters().filter_map(|cluster| Some((cluster.name, cluster.twin?)));
        twins.filter(|(_, path)| twin_name(&self.home, path).is_some() && !is_intact_twin(path)).collect()
    }

    /// Returns the chain for HTTPS, unless it's missing or damaged.
    pub(crate) fn api_chain(&self) -> Option<ApiChain> {
        ApiChain::from_pem(&read_regular(&self.home.api_chain(), MAX_FILE_MIB).ok()?)
    }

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
            return Some(if path.exists() { Loss::Damaged } else { Loss::Missing });
        }

        let lacks_cluster = file == ListedFile::SavedPasswords && {
            let saved = SavedPasswords::read(&self.home);
            inventory
                .clusters
                .iter()
                .any(|(name, listed)| listed.has_saved_passwords && saved.of(name).is_none())
        };
        if lacks_cluster || inventory.recreated.contains(&file) { Some(Loss::Incomplete) } else { None }
    }

    /// Returns false for the home directory's configuration if the daemon has read another.
    fn is_in_use(&self, file: ListedFile) -> bool {
        file != ListedFile::DaemonConfig || self.config_file == self.home.config()
    }
}

/// Reads a file that isn't a CA's key. Returns `None` if it's missing or damaged.
pub(crate) fn read_intact(file: ListedFile, path: &Path) -> Option<Blob> {
    let content = Blob::from(read_regular(path, MAX_FILE_MIB).ok()?);
    if is_intact(file, &content) { Some(content) } else { None }
}

/// Returns whether the content of a file can be parsed.
pub(crate) fn is_intact(file: ListedFile, content: &[u8]) -> bool {
    damage_in(file, content).is_none()
}

/// Returns why a file can't be read or parsed, as a clause. It doesn't check the keys of CAs.
pub(crate) fn damage_of(file: ListedFile, home: &Home) -> Option<String> {
    match read_regular(&file.path(home), MAX_FILE_MIB) {
        Ok(content) => damage_in(file, &Blob::from(content)),
        Err(error) => Some(error.to_string()),
    }
}

/// Returns why the content of a file can't be parsed. A wrong setting is no damage, and has its own message.
fn damage_in(file: ListedFile, content: &[u8]) -> Option<String> {
    if file.authority().is_some() {
        return None;
    }
    if content.is_empty() {
        return Some("it's empty".to_owned());
    }
    if file == ListedFile::ApiChain {
        return if ApiChain::from_pem(content).is_some() {
            None
        } else {
            Some("it has no valid chain".to_owned())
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

/// Returns whether the file of a twin can be read. An emptied one would silently have no rules.
pub(crate) fn is_intact_twin(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| found.len() > 0) && Answers::read(path).is_ok()
}

/// Returns the name that a twin's file has in images, or `None` if it isn't in the home directory.
pub(crate) fn twin_name<'a>(home: &Home, path: &'a Path) -> Option<&'a str> {
    let name = path.strip_prefix(home.path()).ok()?.to_str()?;
    Home::parse_twin_path(name).map(|_| name)
}

/// Returns the path of a file, and for a CA also that of the certificate that clients trust.
pub(crate) fn paths_of(file: ListedFile, home: &Home) -> impl Iterator<Item = PathBuf> {
    let path = file.path(home);
    let certificate = match file {
        ListedFile::ApiChain => Some(home.api_ca()),
        _ => file.authority().map(|_| path.with_extension("crt")),
    };
    [path].into_iter().chain(certificate)
}
