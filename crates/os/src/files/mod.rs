//! Files and directories: their permissions, durability and identity.
//!
//! Permissions are expressed as Unix modes on all systems. On Windows, a mode is translated to an access
//! control list with the same effect, in which `SYSTEM` and the administrators take the place of root.

mod access;
mod flushes;
mod group;
mod lock;
#[cfg(unix)]
mod overlay;
mod removal;
#[cfg(test)]
mod tests;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

pub use self::access::{
    Access, PRIVATE, PRIVATE_DIRECTORY, User, access, command_to_restrict, command_to_take_ownership,
    copy_access, describe_mode, is_writable, set_mode,
};
pub use self::flushes::{
    flush, flush_data, flush_directory, flush_file, flush_parent, is_flushed, skip_flushes, skip_flushes_in,
};
pub use self::group::has_private_group;
pub use self::lock::{is_locked, lock, lock_holder, try_lock, try_lock_records_shared};
pub use self::removal::remove_in_parallel;
#[cfg(unix)]
use self::unix as system;
#[cfg(windows)]
use self::windows as system;

/// The number of free inodes below which a file system counts as full.
const MIN_FREE_INODES: u64 = 16;

/// What [`create`] does if the file already exists. An existing file always keeps its mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfExists {
    /// Fails with [`io::ErrorKind::AlreadyExists`], even if the path is a symbolic link.
    Fail,
    /// Empties the file.
    Truncate,
    /// Keeps the content, and starts writing at offset 0.
    Keep,
    /// Keeps the content. Every write goes to the end of the file, whether the file is new or not, and only
    /// [`truncate`] can shorten the file.
    Append,
}

/// How [`create`] and [`create_readable`] open their file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OpenMode {
    WriteOnly,
    ReadWrite,
}

/// The pair of numbers that distinguishes a file from all other existing files on this machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    /// The ID of the file system.
    pub device: u64,
    /// The ID of the file within its file system.
    pub inode: u64,
}

/// The metadata of a file or directory that all systems report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    /// The file's device and inode.
    pub identity: Identity,
    /// The file's length in bytes.
    pub len: u64,
    /// Whether the file has been unlinked, and exists only because it's still open.
    pub is_deleted: bool,
}

/// A value that changes whenever the content or the attributes of a file change, even if the file's
/// modification time is set back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    len: u64,
    /// The time of the last change, in nanoseconds since the system's epoch.
    pub changed: i128,
}

/// The capacity and free space of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// The total size in bytes.
    pub size: u64,
    /// The number of bytes that the current user can still write.
    pub free: u64,
    /// The number of files that the current user can still create, if the file system has a limit.
    free_files: Option<u64>,
}

impl Space {
    /// Returns the free space in bytes, or 0 if the file system has almost run out of inodes.
    pub fn free_for_new_files(self) -> u64 {
        if self.free_files.is_none_or(|count| count >= MIN_FREE_INODES) { self.free } else { 0 }
    }
}

/// Opens a file for writing, and creates it if necessary.
///
/// A new file never has more permissions than `mode`, not even briefly. The umask can remove permissions. On
/// Windows, if `mode` lets other users read, the file inherits its directory's access control list instead.
pub fn create(path: &Path, mode: u32, if_exists: IfExists) -> io::Result<File> {
    system::create(path, mode, if_exists, OpenMode::WriteOnly)
}

/// Like [`create`], but opens the file for reading as well.
pub fn create_readable(path: &Path, mode: u32, if_exists: IfExists) -> io::Result<File> {
    system::create(path, mode, if_exists, OpenMode::ReadWrite)
}

/// Reads a whole file of at most `limit_mib` MiB.
///
/// A longer regular file is rejected before any of it is read. A pipe or a device is rejected as soon as it
/// has yielded more than the limit.
pub fn read_at_most(path: &Path, limit_mib: u64) -> io::Result<Vec<u8>> {
    let limit = limit_mib << 20;
    let file = File::open(path)?;
    let len = file.metadata()?.len();
    if len > limit {
        return Err(too_long_error(limit_mib));
    }

    // Reserving the whole capacity now keeps the buffer for a regular file from being reallocated. A
    // reallocation would leave a copy of the content, which may be secret, in freed memory.
    let mut content = Vec::new();
    content.try_reserve_exact(usize::try_from(len + 1).unwrap_or(usize::MAX))?;

    // One byte beyond the limit is read, to detect input that is too long.
    file.take(limit + 1).read_to_end(&mut content)?;
    if content.len() as u64 > limit {
        return Err(too_long_error(limit_mib));
    }
    Ok(content)
}

fn too_long_error(limit_mib: u64) -> io::Error {
    let message = format!("it has more than {limit_mib} MiB, the limit for such a file");
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Like [`read_at_most`], but accepts only a regular file. Reading a pipe could block the caller.
pub fn read_regular(path: &Path, limit_mib: u64) -> io::Result<Vec<u8>> {
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "it isn't a regular file"));
    }
    read_at_most(path, limit_mib)
}

/// Creates a directory with at most the permissions of `mode`. Fails if the path exists.
pub fn create_directory(path: &Path, mode: u32) -> io::Result<()> {
    system::create_directory(path, mode)
}

/// Creates a directory and its missing ancestors, each with at most the permissions of `mode`. Succeeds if
/// the directory already exists.
pub fn create_directories(path: &Path, mode: u32) -> io::Result<()> {
    let mut result = create_directory(path, mode);

    if result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
        && let Some(parent) = path.parent()
        && parent != Path::new("")
    {
        result = create_directories(parent, mode).and_then(|()| create_directory(path, mode));
    }

    // The creation also fails for a directory that already exists, which isn't an error here.
    match result {
        Err(_) if path.is_dir() => Ok(()),
        result => result,
    }
}

/// Creates a symbolic link to a file. Windows allows symbolic links only for administrators and in Developer
/// Mode.
pub fn create_link(target: &Path, link: &Path) -> io::Result<()> {
    system::create_link(target, link)
}

/// Creates an anonymous file in memory, and a symbolic link to it at `link`. The link works in this process
/// as long as the file is open. Returns `None` if the system doesn't support that.
pub fn create_in_memory(name: &str, link: &Path) -> Option<File> {
    system::create_in_memory(name, link)
}

/// Creates or replaces a file atomically, with exactly the permissions of `mode`.
///
/// The content is written to `draft`, which must be a path in the same directory, and then renamed. Readers
/// see either the old or the new content, even after a power failure.
pub fn replace(path: &Path, draft: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    if let Err(error) = write_draft(path, draft, content, mode).and_then(|()| move_draft(draft, path)) {
        // The draft is removed, because on a full disk it would take space that other files need.
        let _ = fs::remove_file(draft);
        return Err(error);
    }
    flush_parent(path)
}

/// Writes and flushes `draft`. The final `path` determines whether the flush is skipped.
fn write_draft(path: &Path, draft: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let mut file = create(draft, PRIVATE, IfExists::Truncate)?;
    system::set_mode_of(&file, draft, mode)?;
    file.write_all(content)?;
    flush(&file, path)
}

fn move_draft(draft: &Path, path: &Path) -> io::Result<()> {
    // ext4 writes a file to disk when the file is renamed over another one. If flushing is turned off, that
    // write is avoided by exchanging the two names, and then deleting the old content, now named `draft`.
    #[cfg(target_os = "linux")]
    if !is_flushed(path) && system::linux::exchange_files(draft, path) {
        return fs::remove_file(draft);
    }
    rename(draft, path)
}

/// Renames a file or directory, replacing a file at `to`.
///
/// Windows can't rename a directory while a file in it is open, so close such files first. On Windows, this
/// function retries for a few seconds in case another program, such as a virus scanner, has a file open.
///
/// Moving a directory out of a lower layer of overlayfs isn't atomic. After a crash or an error, either
/// `from` or `to` has all files, and `from` may be left with some of them.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    system::rename(from, to)
}

/// Deletes a directory recursively. Close its files first, because Windows may not delete open files.
pub fn remove_tree(path: &Path) -> io::Result<()> {
    system::remove_tree(path)
}

/// Deletes a directory recursively, even if this process keeps files in it open until it exits.
///
/// NTFS has had POSIX delete semantics since Windows 10. On Windows without them, the open files disappear
/// only when the process exits, and their empty directories remain.
pub fn remove_tree_in_use(path: &Path) -> io::Result<()> {
    system::remove_tree_in_use(path)
}

/// Opens a directory, so that it can be passed to [`status_of`] and [`is_at`].
pub fn open_directory(path: &Path) -> io::Result<File> {
    system::open_directory(path)
}

/// Opens a directory at a path where another user could have put a symbolic link or a pipe. On Unix, both are
/// rejected.
pub fn open_real_directory(path: &Path) -> io::Result<File> {
    #[cfg(unix)]
    return system::open_real_directory(path);
    #[cfg(windows)]
    open_directory(path)
}

/// Evicts a flushed file from the page cache, so that the next read returns what is on disk. Only Linux needs
/// this, because it marks pages as clean even if writing them has failed.
pub fn drop_cached_pages(file: &File) -> io::Result<()> {
    system::drop_cached_pages(file)
}

/// Fills `buffer` with the bytes at `offset`. The file's cursor is unspecified afterwards.
pub fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    system::read_at(file, buffer, offset)
}

/// Writes all of `bytes` at `offset`. The file's cursor is unspecified afterwards.
pub fn write_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    system::write_at(file, bytes, offset)
}

/// Sets the length of a file, even if the file was opened with [`IfExists::Append`].
pub fn truncate(file: &File, len: u64) -> io::Result<()> {
    system::truncate(file, len)
}

/// Reserves disk space for `len` bytes at `offset` of an open file, without changing the file's length.
///
/// Returns false if the file system doesn't support reservations. Systems other than Linux reserve nothing,
/// and only check that the file system of `path` currently has enough free space.
///
/// # Errors
///
/// Returns [`io::ErrorKind::StorageFull`] if there isn't enough free space.
pub fn reserve(file: &File, path: &Path, offset: u64, len: u64) -> io::Result<bool> {
    if let Some(result) = system::allocate(file, offset, len) {
        return result;
    }

    if space(path)?.free < len {
        return Err(io::ErrorKind::StorageFull.into());
    }
    Ok(true)
}

/// Returns the status of the file or directory at `path`, following symbolic links.
pub fn status(path: &Path) -> io::Result<Status> {
    system::status(path)
}

/// Returns the status of an open file or directory.
pub fn status_of(file: &File) -> io::Result<Status> {
    system::status_of(file)
}

/// Returns whether `path` leads to the open file or directory `file`.
pub fn is_at(file: &File, path: &Path) -> bool {
    let Ok(at_path) = status(path) else { return false };
    status_of(file).is_ok_and(|open| open.identity == at_path.identity)
}

/// Returns the current stamp of a file. Comparing two stamps shows whether the file has changed.
pub fn stamp(path: &Path) -> io::Result<Stamp> {
    system::stamp(path)
}

/// Returns the capacity and free space of the file system that contains `path`.
pub fn space(path: &Path) -> io::Result<Space> {
    system::space(path)
}

/// Returns the absolute path of an existing file, with symbolic links resolved. On Windows, the result has
/// the prefix `\\?\` only if necessary, because not all programs accept the prefix.
///
/// Code in a shared library must call this instead of [`fs::canonicalize`], which frees memory that the C
/// library has allocated. That breaks if an application has its own `malloc` and loads the shared library
/// with `RTLD_DEEPBIND`: the application's `malloc` allocates the memory, but the C library's `free` frees
/// it.
pub fn canonical(path: &Path) -> io::Result<PathBuf> {
    system::canonical(path)
}

/// Returns whether an error means that the disk is full, or that a quota or file size limit is reached.
pub fn is_full(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge)
}

/// Returns whether an error means that the disk itself has failed, for example with a bad sector.
pub fn is_device_error(error: &io::Error) -> bool {
    error.raw_os_error().is_some_and(|code| system::DEVICE_ERRORS.contains(&code))
}

/// Returns whether an error means that the permissions of a file or directory forbid the access.
pub fn is_access_denied(error: &io::Error) -> bool {
    error.raw_os_error() == Some(system::ACCESS_DENIED)
}
