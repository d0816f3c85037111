//! Files and folders: who may use them, how they become durable, and how they are told apart.
//!
//! Permissions are written as modes of Unix on all systems. Windows gets an access control list with the same
//! effect, in which the system and the administrators have the place of root.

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
    Access, PRIVATE, PRIVATE_FOLDER, User, access, command_to_restrict, command_to_take, copy_access,
    describe_mode, is_writable, set_mode,
};
pub use self::flushes::{
    flush, flush_data, flush_file, flush_folder, flush_parent, is_flushed, skip_flushes, skip_flushes_in,
};
pub use self::group::has_private_group;
pub use self::lock::{is_locked, lock, lock_holder, try_lock, try_lock_records_shared};
pub use self::removal::remove_in_parallel;
#[cfg(unix)]
use self::unix as system;
#[cfg(windows)]
use self::windows as system;

/// The number of files that a file system must still have room for, if it limits them, to have any free
/// space.
const SPARE_FILES: u64 = 16;

/// What [`create`] does with a file that exists. Such a file keeps its mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfExists {
    /// It fails with [`io::ErrorKind::AlreadyExists`], also for a symbolic link.
    Fail,
    /// It empties the file.
    Truncate,
    /// It keeps the content, and writes from the beginning.
    Keep,
    /// It keeps the content. Each write goes to the end, also in a new file; only [`truncate`] can shorten
    /// it.
    Append,
}

/// What distinguishes a file from all others that exist on this machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    /// The file system.
    pub device: u64,
    /// The number of the file in it.
    pub inode: u64,
}

/// The state of a file or folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    /// Which file it is.
    pub identity: Identity,
    /// Its length in bytes.
    pub len: u64,
    /// Whether it's only open, and has no name any more.
    pub is_deleted: bool,
}

/// A value that changes when the content or the attributes of a file do, even if its time of modification is
/// set back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    len: u64,
    /// The time of the last change, in nanoseconds since the system's epoch.
    pub changed: i128,
}

/// The space of a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Its whole size.
    pub size: u64,
    /// What this user can still write.
    pub free: u64,
    /// The number of files that this user can still create, if the file system limits it.
    free_files: Option<u64>,
}

impl Space {
    /// Returns the free space, or 0 if hardly any more files can be created.
    pub fn free_for_new_files(self) -> u64 {
        if self.free_files.is_none_or(|files| files >= SPARE_FILES) { self.free } else { 0 }
    }
}

/// Opens a file for writing. A new one has at most this mode from its first moment: the umask limits it, and
/// on Windows a file that isn't private inherits from its folder.
pub fn create(path: &Path, mode: u32, if_exists: IfExists) -> io::Result<File> {
    system::create(path, mode, if_exists, false)
}

/// Does what [`create`] does, and opens the file for reading, too.
pub fn create_readable(path: &Path, mode: u32, if_exists: IfExists) -> io::Result<File> {
    system::create(path, mode, if_exists, true)
}

/// Reads a whole file. A longer one than `limit`, which is in MiB, is refused before any of it is read. So is
/// a pipe or a device, as soon as it has yielded that much.
pub fn read_at_most(path: &Path, limit_mib: u64) -> io::Result<Vec<u8>> {
    let limit = limit_mib << 20;
    let too_long = || {
        let message = format!("it has more than {limit_mib} MiB, too much for such a file");
        io::Error::new(io::ErrorKind::InvalidData, message)
    };
    let file = File::open(path)?;
    let len = Some(file.metadata()?.len()).filter(|len| *len <= limit).ok_or_else(too_long)?;
    let mut content = Vec::new();
    // The buffer of a regular file never grows, so no copy of a secret stays in memory.
    content.try_reserve_exact(usize::try_from(len + 1).unwrap_or(usize::MAX))?;
    file.take(limit + 1).read_to_end(&mut content)?;
    if content.len() as u64 > limit { Err(too_long()) } else { Ok(content) }
}

/// Does what [`read_at_most`] does, but refuses a pipe, which could block the caller.
pub fn read_regular(path: &Path, limit_mib: u64) -> io::Result<Vec<u8>> {
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "it isn't a regular file"));
    }
    read_at_most(path, limit_mib)
}

/// Creates a folder with at most this mode. Fails if it exists.
pub fn create_folder(path: &Path, mode: u32) -> io::Result<()> {
    system::create_folder(path, mode)
}

/// Creates a folder and those above it that are missing, each with at most this mode.
pub fn create_folders(path: &Path, mode: u32) -> io::Result<()> {
    let created = create_folder(path, mode).or_else(|error| match path.parent() {
        Some(parent) if error.kind() == io::ErrorKind::NotFound && parent != Path::new("") => {
            create_folders(parent, mode).and_then(|()| create_folder(path, mode))
        }
        _ => Err(error),
    });
    created.or_else(|error| if path.is_dir() { Ok(()) } else { Err(error) })
}

/// Creates a symbolic link to a file. Windows allows that only to administrators and in its developer mode.
pub fn create_link(target: &Path, link: &Path) -> io::Result<()> {
    system::create_link(target, link)
}

/// Creates a file in memory, to which `link` leads as long as it's open. Returns `None` if the system can't.
pub fn create_in_memory(name: &str, link: &Path) -> Option<File> {
    system::create_in_memory(name, link)
}

/// Creates or replaces a file with exactly this mode, by renaming `draft`, which is a path in the same
/// folder. Readers see the old or the new content, even after a power failure.
pub fn replace(path: &Path, draft: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let write = || {
        let mut file = create(draft, PRIVATE, IfExists::Truncate)?;
        system::set_mode_of(&file, draft, mode)?;
        file.write_all(content)?;
        flush(&file, path)
    };
    write().and_then(|()| move_draft(draft, path)).inspect_err(|_| {
        // On a full disk the draft would take space that other files need.
        let _ = fs::remove_file(draft);
    })?;
    flush_parent(path)
}

fn move_draft(draft: &Path, path: &Path) -> io::Result<()> {
    // ext4 writes a file to the disk if a rename replaces another file with it. An exchange avoids that.
    #[cfg(target_os = "linux")]
    if !is_flushed(path) && system::linux::exchange_files(draft, path) {
        return fs::remove_file(draft);
    }
    rename(draft, path)
}

/// Renames a file or folder, and replaces a file that has the new name. Windows refuses that while a file in
/// the folder is open, so close them first. It waits a few seconds there for others, such as virus scanners.
///
/// A folder in a lower layer of overlayfs takes several steps. After a crash or an error, one of the two
/// names has all files, and the old one may have some.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    system::rename(from, to)
}

/// Deletes a folder with all that is in it. As for [`rename`], its files should be closed.
pub fn remove_tree(path: &Path) -> io::Result<()> {
    system::remove_tree(path)
}

/// Deletes a folder of which this process has files open until it ends. Without the POSIX semantics that NTFS
/// has since Windows 10, the files go with the process, and empty folders stay.
pub fn remove_tree_in_use(path: &Path) -> io::Result<()> {
    system::remove_tree_in_use(path)
}

/// Opens a folder, for [`status_of`] and [`is_at`].
pub fn open_folder(path: &Path) -> io::Result<File> {
    system::open_folder(path)
}

/// Opens a folder at a path where others could put a symbolic link or a pipe. Unix refuses both.
pub fn open_real_folder(path: &Path) -> io::Result<File> {
    #[cfg(unix)]
    return system::open_real_folder(path);
    #[cfg(windows)]
    open_folder(path)
}

/// Removes a flushed file from the page cache, so that the next read returns the content of the disk. Only
/// Linux needs that: it marks pages as written even if writing them has failed.
pub fn drop_cached_pages(file: &File) -> io::Result<()> {
    system::drop_cached_pages(file)
}

/// Fills a buffer from an offset. The position of the file is undefined afterwards.
pub fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    system::read_at(file, buffer, offset)
}

/// Writes all bytes at an offset. The position of the file is undefined afterwards.
pub fn write_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    system::write_at(file, bytes, offset)
}

/// Sets the length of a file, also of one that was opened with [`IfExists::Append`].
pub fn truncate(file: &File, len: u64) -> io::Result<()> {
    system::truncate(file, len)
}

/// Reserves `len` bytes from `offset` on in the open file at `path`, without changing its length. Returns
/// false if the file system can't promise space. Other systems than Linux only check that the space is free
/// now.
///
/// # Errors
///
/// [`io::ErrorKind::StorageFull`] if the disk lacks the space.
pub fn reserve(file: &File, path: &Path, offset: u64, len: u64) -> io::Result<bool> {
    system::allocate(file, offset, len).unwrap_or_else(|| {
        if space(path)?.free < len { Err(io::ErrorKind::StorageFull.into()) } else { Ok(true) }
    })
}

/// Returns the state of what a path leads to.
pub fn status(path: &Path) -> io::Result<Status> {
    system::status(path)
}

/// Returns the state of an open file or folder.
pub fn status_of(file: &File) -> io::Result<Status> {
    system::status_of(file)
}

/// Returns whether a path leads to an open file or folder.
pub fn is_at(file: &File, path: &Path) -> bool {
    status(path).is_ok_and(|found| status_of(file).is_ok_and(|own| own.identity == found.identity))
}

/// Returns the present stamp of a file.
pub fn stamp(path: &Path) -> io::Result<Stamp> {
    system::stamp(path)
}

/// Returns the space of the file system that has a file or folder.
pub fn space(path: &Path) -> io::Result<Space> {
    system::space(path)
}

/// Returns the absolute path of an existing file without symbolic links, in a form that other programs
/// accept: on Windows it begins with `\\?\` only if it needs to.
///
/// The libraries must call this instead of [`fs::canonicalize`], which frees memory that the C library has
/// allocated. If an application has its own `malloc` and loads a library with `RTLD_DEEPBIND`, the C library
/// allocates with the application's function, but the loaded library frees with the C library's.
pub fn canonical(path: &Path) -> io::Result<PathBuf> {
    system::canonical(path)
}

/// Returns whether the disk or a quota is full.
pub fn is_full(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge)
}

/// Returns whether the disk itself has failed, as with a bad sector.
pub fn is_device_error(error: &io::Error) -> bool {
    error.raw_os_error().is_some_and(|code| system::DEVICE_ERRORS.contains(&code))
}

/// Returns whether the permissions of a file or folder forbid an access.
pub fn is_access_denied(error: &io::Error) -> bool {
    error.raw_os_error() == Some(system::ACCESS_DENIED)
}
