//! Errors of reading a token.

use std::io;
use std::path::{Path, PathBuf};

/// Why a token can't be read. Each message says what failed, why, and what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The system can't read a file or directory.
    #[error("{} can't be read: {error}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        error: io::Error,
    },
    /// This process can't read an object's file, which may be intact.
    #[error(
        "{0}; run the command as a user who can read it, or move that file away to do without its object"
    )]
    UnreadableObject(String),
    /// The directory has no token.
    #[error("{} has no tokens of SoftHSM: name the directory that softhsm2.conf has as directories.tokendir", .0.display())]
    NoToken(PathBuf),
    /// A program is changing the token.
    #[error("a program is changing {}: end the programs that use SoftHSM, then try again", .0.display())]
    InUse(PathBuf),
    /// SQLite has to finish or undo a change of the database first.
    #[error("{} has an unfinished change: end the programs that use SoftHSM, run `softhsm2-util --show-slots`, then try again", .0.display())]
    Unfinished(PathBuf),
    /// A file has other content than SoftHSM writes.
    #[error("{} is damaged: {problem}. Restore the token from a copy", path.display())]
    Damaged {
        /// The file or directory.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
    },
    /// The directory has a token in each of SoftHSM's two formats.
    #[error("{} has both a database and object files: move away those that objectstore.backend doesn't select", .0.display())]
    TwoFormats(PathBuf),
    /// Strongroom has created the token in SoftHSM's place.
    #[error("{} isn't a token of SoftHSM, but was created after `strongroom softhsm on`: name the others with --token", .0.display())]
    OfStrongroom(PathBuf),
    /// The token's user has no PIN.
    #[error("the SoftHSM token {0:?} has no user PIN: set one with `pkcs11-tool --init-pin`")]
    NoPin(String),
    /// The PIN is wrong.
    #[error("the PIN of the SoftHSM token {0:?} is wrong")]
    WrongPin(String),
}

impl TokenError {
    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::Io { path: path.to_owned(), error }
    }

    /// Returns a function that makes the error for a damaged file.
    pub fn damaged(path: &Path) -> impl FnOnce(String) -> Self {
        move |problem| Self::Damaged { path: path.to_owned(), problem }
    }
}
