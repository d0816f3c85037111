//! The files that `strongroom softhsm on` puts beside SoftHSM's library.

use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use strongroom_model::hex;
use strongroom_os::application::path_from_bytes;
use strongroom_os::files;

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

    /// Returns the command that serves tokens, if the mode is on. In a shared directory anybody can create
    /// the file, so it must have the library's owner.
    pub fn command(&self) -> Option<PathBuf> {
        let file = self.command_file();
        if file.is_symlink() || files::access(&file).ok()?.owner != files::access(&self.library).ok()?.owner {
            return None;
        }
        let content = files::read_regular(&file, 1).ok()?;
        path_from_bytes(content.trim_ascii_end()).filter(|path| path.is_absolute()).map(Path::to_owned)
    }

    /// Scripts search for the library with patterns such as `*softhsm2.so*`, so these names have a hash in
    /// place of its name.
    fn beside(&self, extension: &str) -> PathBuf {
        let hash = Sha256::digest(self.library.file_name().unwrap_or_default().as_encoded_bytes());
        self.library.with_file_name(format!(".strongroom-{}.{extension}", hex(&hash[..4])))
    }
}
