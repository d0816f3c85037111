//! The owners and permissions of files, and the shell commands that error messages suggest as a fix.

use std::fs::File;
use std::path::Path;
use std::{fmt, io};

use super::system;

/// The mode of a file that only its owner can use.
pub const PRIVATE: u32 = 0o600;
/// The mode of a directory that only its owner can use.
pub const PRIVATE_DIRECTORY: u32 = 0o700;

/// A user account on this machine. It's displayed as a noun phrase, such as `the user with id 1000`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User(pub(super) system::UserId);

/// The owner and permissions of a file or directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Access {
    /// The user who owns the file.
    pub owner: User,
    /// The Unix permission bits. On Windows, the group bits equal the bits for others. Such a bit is set if
    /// any other user has the corresponding right.
    pub mode: u32,
}

impl User {
    /// Returns the effective user of this process.
    pub fn current() -> Self {
        Self(system::current_user())
    }

    /// Returns whether this is the effective user of this process. On Windows, the Administrators group also
    /// counts if the process is elevated, because that group owns the files that an elevated process creates.
    pub fn is_current(&self) -> bool {
        system::is_current_user(&self.0)
    }

    /// Returns the numeric user ID, or `None` on Windows.
    pub const fn id(&self) -> Option<u32> {
        #[cfg(unix)]
        return Some(self.0);
        #[cfg(windows)]
        None
    }

    /// Returns the user in the form that system commands accept: the user ID, or on Windows the account name.
    pub fn name(&self) -> String {
        system::user_name(&self.0)
    }
}

impl fmt::Display for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", system::USER_NAME_PREFIX, self.name())
    }
}

impl Access {
    /// Returns whether other users have no access.
    pub const fn is_private(&self) -> bool {
        self.mode & 0o077 == 0
    }
}

/// Returns the owner and permissions of the file or directory at `path`, following symbolic links.
pub fn access(path: &Path) -> io::Result<Access> {
    system::access(path)
}

/// Sets the permissions of a file or directory to exactly `mode`, regardless of the umask.
pub fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    system::set_mode(path, mode)
}

/// Copies the owner, the group, and the read and write permissions of `source` to a new file. The owner can
/// always read and write the new file.
///
/// Returns false if the current user isn't allowed to set that owner or group. On Windows, this does nothing
/// and returns true, so the file keeps the permissions that it has inherited.
#[cfg_attr(windows, allow(unused_variables))]
pub fn copy_access(source: &Path, file: &File) -> io::Result<bool> {
    #[cfg(unix)]
    return system::copy_access(source, file);
    #[cfg(windows)]
    Ok(true)
}

/// Returns whether the current user may create entries in a directory.
pub fn is_writable(directory: &Path) -> bool {
    system::is_writable(directory)
}

/// Returns a clause for an error message that explains why other users have access, such as
/// `its mode is 644`.
pub fn describe_mode(mode: u32) -> String {
    system::describe_mode(mode)
}

/// Returns a shell command that restricts files or directories to `mode`. The mode must not let other users
/// read or write, because the command for Windows revokes all their access.
pub fn command_to_restrict(paths: &[impl AsRef<Path>], mode: u32) -> String {
    system::command_to_restrict(&paths.iter().map(AsRef::as_ref).collect::<Vec<_>>(), mode)
}

/// Returns a shell command that makes the current user the owner of files, and makes the files private.
pub fn command_to_take_ownership(paths: &[impl AsRef<Path>]) -> String {
    system::command_to_take_ownership(&paths.iter().map(AsRef::as_ref).collect::<Vec<_>>())
}
