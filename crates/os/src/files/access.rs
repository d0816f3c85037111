//! Owners and permissions, and the commands by which people correct them.

use std::fs::File;
use std::path::Path;
use std::{fmt, io};

use super::system;

/// The mode of a file that only its owner can use.
pub const PRIVATE: u32 = 0o600;
/// The mode of a folder that only its owner can use.
pub const PRIVATE_FOLDER: u32 = 0o700;

/// A user of this machine. It's displayed as the part of a sentence, such as `the user with id 1000`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User(pub(super) system::UserId);

/// Who may use a file or folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Access {
    /// Its owner.
    pub owner: User,
    /// Its mode. On Windows, the bits for the group and for others both tell what any other user may do.
    pub mode: u32,
}

impl User {
    /// Returns the user as whom this process acts.
    pub fn current() -> Self {
        Self(system::current_user())
    }

    /// Returns whether this process acts as this user. On Windows that includes the group of administrators,
    /// if the process has its rights: the group owns what such a process creates.
    pub fn is_current(&self) -> bool {
        system::is_current_user(&self.0)
    }

    /// Returns the user ID. Windows has none.
    pub const fn id(&self) -> Option<u32> {
        #[cfg(unix)]
        return Some(self.0);
        #[cfg(windows)]
        None
    }

    /// Returns the number or name by which the system's commands know the user.
    pub fn name(&self) -> String {
        system::user_name(&self.0)
    }
}

impl fmt::Display for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", system::BEFORE_USER_NAME, self.name())
    }
}

impl Access {
    /// Returns whether other users have no access.
    pub const fn is_private(&self) -> bool {
        self.mode & 0o077 == 0
    }
}

/// Returns who may use what a path leads to.
pub fn access(path: &Path) -> io::Result<Access> {
    system::access(path)
}

/// Gives a file or folder exactly this mode.
pub fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    system::set_mode(path, mode)
}

/// Gives a new file the read and write permissions, the group and the owner of another file or folder.
/// The owner can always write. Returns false if this user can't give it that group or owner.
/// On Windows it keeps what it has inherited.
#[cfg_attr(windows, allow(unused_variables))]
pub fn copy_access(model: &Path, file: &File) -> io::Result<bool> {
    #[cfg(unix)]
    return system::copy_access(model, file);
    #[cfg(windows)]
    Ok(true)
}

/// Returns whether this user may create entries in a folder.
pub fn is_writable(folder: &Path) -> bool {
    system::is_writable(folder)
}

/// Returns a clause that tells why other users have access, such as `its mode is 644`.
pub fn describe_mode(mode: u32) -> String {
    system::describe_mode(mode)
}

/// Returns the command line that limits files or folders to a mode by which others can neither read nor
/// write.
pub fn command_to_restrict(paths: &[impl AsRef<Path>], mode: u32) -> String {
    system::command_to_restrict(&paths.iter().map(AsRef::as_ref).collect::<Vec<_>>(), mode)
}

/// Returns the command line that makes files private ones of the current user.
pub fn command_to_take(paths: &[impl AsRef<Path>]) -> String {
    system::command_to_take(&paths.iter().map(AsRef::as_ref).collect::<Vec<_>>())
}
