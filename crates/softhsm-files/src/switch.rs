//! Locates and reads the files that `strongroom softhsm on` creates next to SoftHSM's library.
//!
//! That command turns on *SoftHSM mode*: it replaces the library with Strongroom's PKCS#11 module. The files
//! are *trusted* only if they have the same owner as the library.

use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use strongroom_model::hex;
use strongroom_os::application::path_from_bytes;
use strongroom_os::files;

use crate::config::BuildDefaults;

/// The maximum size of the files that a [`Switch`] reads, in MiB.
const MAX_FILE_MIB: u64 = 1;

/// An installed SoftHSM library for which SoftHSM mode can be turned on and off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Switch {
    /// The absolute path from which applications load the library.
    pub library: PathBuf,
}

impl Switch {
    /// Returns the file that holds the path of the `strongroom` command. SoftHSM mode is on while this file
    /// exists and is trusted.
    pub fn command_file(&self) -> PathBuf {
        self.sibling_file("command")
    }

    /// Returns the path at which SoftHSM's original library is kept while SoftHSM mode is on.
    pub fn original(&self) -> PathBuf {
        self.sibling_file("original")
    }

    /// Returns the file that records the changes that `strongroom softhsm off` must undo.
    pub fn journal(&self) -> PathBuf {
        self.sibling_file("json")
    }

    /// Returns the path to which the `strongroom` command is copied when root turns SoftHSM mode on, if other
    /// users could replace the command at its own path, or can't access it there.
    pub fn command_copy(&self) -> PathBuf {
        self.sibling_file("daemon")
    }

    /// Returns the file that holds the [`BuildDefaults`] of SoftHSM's library.
    pub fn defaults_file(&self) -> PathBuf {
        self.sibling_file("defaults")
    }

    /// Returns the twin file, which describes the behavior of SoftHSM's library so that the module can
    /// imitate it. `strongroom softhsm on --strict` creates the file by probing that library.
    pub fn twin_file(&self) -> PathBuf {
        self.sibling_file("toml")
    }

    /// Returns the path of the `strongroom` command that serves tokens, or `None` if SoftHSM mode is off.
    pub fn command(&self) -> Option<PathBuf> {
        let content = self.read_trusted(&self.command_file())?;
        path_from_bytes(content.trim_ascii_end()).filter(|path| path.is_absolute()).map(Path::to_owned)
    }

    /// Returns the default paths that `strongroom softhsm on` has found in SoftHSM's library.
    pub fn defaults(&self) -> BuildDefaults {
        let content = self.read_trusted(&self.defaults_file()).unwrap_or_default();
        BuildDefaults::parse(&content)
    }

    /// Returns [`Self::twin_file`] if SoftHSM mode was turned on with `--strict`.
    pub fn twin(&self) -> Option<PathBuf> {
        let file = self.twin_file();
        if self.is_trusted(&file) { Some(file) } else { None }
    }

    fn read_trusted(&self, file: &Path) -> Option<Vec<u8>> {
        if !self.is_trusted(file) {
            return None;
        }
        files::read_regular(file, MAX_FILE_MIB).ok()
    }

    /// Returns whether a file exists, has the same owner as the library, and isn't a symbolic link.
    ///
    /// The check is needed because the library may be in a directory in which any user can create a file with
    /// one of the expected names.
    fn is_trusted(&self, file: &Path) -> bool {
        let Ok(file_access) = files::access(file) else { return false };
        let Ok(library_access) = files::access(&self.library) else { return false };
        file_access.owner == library_access.owner && !file.is_symlink()
    }

    /// Returns the path `.strongroom-HASH.EXTENSION` in the library's directory.
    ///
    /// The name contains a hash instead of the library's name, so that scripts that search for the library
    /// with a pattern such as `*softhsm2.so*` don't find this file.
    fn sibling_file(&self, extension: &str) -> PathBuf {
        let hash = Sha256::digest(self.library.file_name().unwrap_or_default().as_encoded_bytes());
        self.library.with_file_name(format!(".strongroom-{}.{extension}", hex(&hash[..4])))
    }
}
