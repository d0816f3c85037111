//! The files that `strongroom softhsm on` puts beside SoftHSM's library.

use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use strongroom_model::hex;
use strongroom_os::application::path_from_bytes;
use strongroom_os::files;

use crate::BuildDefaults;

/// The place of a library of SoftHSM, which the module can take.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Switch {
    /// The library's absolute path.
    pub library: PathBuf,
}

impl Switch {
    /// Returns the file with the path of the `strongroom` command. It turns the mode on.
    pub fn command_file(&self) -> PathBuf {
        self.beside("command")
    }

    /// Returns where SoftHSM's library is meanwhile.
    pub fn original(&self) -> PathBuf {
        self.beside("original")
    }

    /// Returns the file with what `off` must undo.
    pub fn journal(&self) -> PathBuf {
        self.beside("json")
    }

    /// Returns where `on` puts a copy of the command, if root can't trust the original.
    pub fn command_copy(&self) -> PathBuf {
        self.beside("daemon")
    }

    /// Returns the file with the [`BuildDefaults`] of SoftHSM's library.
    pub fn defaults_file(&self) -> PathBuf {
        self.beside("defaults")
    }

    /// Returns the file with the twin of SoftHSM's library that `on --strict` has probed.
    pub fn twin_file(&self) -> PathBuf {
        self.beside("toml")
    }

    /// Returns the command that serves tokens, if the mode is on.
    pub fn command(&self) -> Option<PathBuf> {
        let content = files::read_regular(&self.trusted(self.command_file())?, 1).ok()?;
        path_from_bytes(content.trim_ascii_end()).filter(|path| path.is_absolute()).map(Path::to_owned)
    }

    /// Returns the paths that `on` has found in SoftHSM's library.
    pub fn defaults(&self) -> BuildDefaults {
        let content = self.trusted(self.defaults_file()).and_then(|file| files::read_regular(&file, 1).ok());
        BuildDefaults::parse(&content.unwrap_or_default())
    }

    /// Returns [`Self::twin_file`] if the mode is strict.
    pub fn twin(&self) -> Option<PathBuf> {
        self.trusted(self.twin_file())
    }

    /// In a shared directory anybody can create these files, so they must have the library's owner.
    fn trusted(&self, file: PathBuf) -> Option<PathBuf> {
        (files::access(&file).ok()?.owner == files::access(&self.library).ok()?.owner && !file.is_symlink())
            .then_some(file)
    }

    /// Scripts search for the library with patterns such as `*softhsm2.so*`, so these names have a hash in
    /// place of its name.
    fn beside(&self, extension: &str) -> PathBuf {
        let hash = Sha256::digest(self.library.file_name().unwrap_or_default().as_encoded_bytes());
        self.library.with_file_name(format!(".strongroom-{}.{extension}", hex(&hash[..4])))
    }
}
