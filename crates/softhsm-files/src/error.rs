//! The errors from reading a SoftHSM token.

use std::io;
use std::path::{Path, PathBuf};

use strongroom_model::AttributeType;

use crate::header::TOKEN_FILE;
use crate::sqlite::SqliteError;

/// An error from reading or unlocking a token. Each message says what failed, why, and what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The operating system failed to read a file or directory.
    #[error("{} can't be read: {error}", path.display())]
    Io {
        /// The file or directory that couldn't be read.
        path: PathBuf,
        /// The error from the operating system.
        error: io::Error,
    },
    /// This process can't read an object's file, although the file may be intact. The string is the message
    /// of the underlying error.
    #[error("{0}; run the command as a user who can read it, or move that file elsewhere to skip its object")]
    UnreadableObject(String),
    /// The directory contains no token.
    #[error("{} contains no SoftHSM tokens: specify the directory that directories.tokendir in \
        softhsm2.conf points to", .0.display())]
    NoToken(PathBuf),
    /// Another program is modifying the token.
    #[error("a program is changing {}: stop the programs that use SoftHSM, then try again", .0.display())]
    InUse(PathBuf),
    /// The token's database has the journal at this path, so SQLite must first finish or roll back a
    /// transaction.
    #[error("{} has an unfinished change: stop the programs that use SoftHSM, run `softhsm2-util \
        --show-slots`, then try again", .0.display())]
    UnfinishedTransaction(PathBuf),
    /// A file's content isn't in SoftHSM's format.
    #[error("{} is damaged: {problem}. Restore the token from a copy", path.display())]
    Corrupt {
        /// The corrupt file, or the directory of the corrupt token.
        path: PathBuf,
        /// How the content violates the format.
        problem: FormatError,
    },
    /// The directory contains both a database and object files, so it's unclear which token is meant.
    #[error("{} has both a database and object files: move away the files that objectstore.backend doesn't \
        select", .0.display())]
    TwoFormats(PathBuf),
    /// Strongroom created the token while it was standing in for SoftHSM, so the objects aren't in SoftHSM's
    /// format.
    #[error("{} isn't a SoftHSM token, because it was created after `strongroom softhsm on`: select the \
        other tokens with --token", .0.display())]
    CreatedByStrongroom(PathBuf),
    /// The token with this label has no user PIN.
    #[error("the SoftHSM token {0:?} has no user PIN: set one with `pkcs11-tool --init-pin`")]
    NoPin(String),
    /// The PIN doesn't unlock the token with this label.
    #[error("the PIN of the SoftHSM token {0:?} is wrong")]
    WrongPin(String),
}

/// The way in which a token, a file or an object violates SoftHSM's format.
///
/// The message is a clause that follows the name of the corrupt item, as in "a.object is damaged: it's
/// truncated".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the message of each variant describes it")]
pub enum FormatError {
    #[error("it isn't a file")]
    NotAFile,
    #[error("it has {size} bytes, but such a file can have at most {limit}")]
    TooLarge { size: u64, limit: usize },
    #[error("it's truncated")]
    Truncated,
    #[error(transparent)]
    Sqlite(#[from] SqliteError),

    #[error("{attribute} has a value of the unknown kind {kind}")]
    UnknownValueKind { attribute: AttributeType, kind: u64 },
    #[error("{0} has a value of the wrong type")]
    WrongValueType(AttributeType),
    #[error("a value of the wrong type is in {table}")]
    WrongColumnType { table: &'static str },
    #[error("its {0} can't be decrypted")]
    Undecryptable(AttributeType),

    #[error("it has no file {TOKEN_FILE}")]
    MissingTokenFile,
    #[error("the object with the token's attributes is missing")]
    MissingTokenObject,
    #[error("{TOKEN_FILE} is missing the label, serial number or flags")]
    IncompleteHeader,
    /// The string names the attribute, such as "label".
    #[error("the token's {0} is missing or wrong")]
    InvalidTokenAttribute(&'static str),
}

impl TokenError {
    /// Returns a function for `map_err` that adds `path` to an I/O error.
    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::Io { path: path.to_owned(), error }
    }

    /// Creates the error for a corrupt file or token directory.
    pub fn corrupt(path: &Path, problem: FormatError) -> Self {
        Self::Corrupt { path: path.to_owned(), problem }
    }
}
