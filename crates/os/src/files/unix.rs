//! The implementation of [`crate::files`] for Linux and macOS. The parent module documents each function.

use std::ffi::{CStr, CString, OsStr};
use std::fs::{self, DirBuilder, File, Metadata, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{
    DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown, symlink,
};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, fcntl_lock, flock, statvfs};
use rustix::io::Errno;
use rustix::process::geteuid;

use super::lock::LockMode;
use super::{Access, Identity, IfExists, OpenMode, PRIVATE, Space, Stamp, Status, User};
use crate::terminal::quoted_path;

pub(super) type UserId = u32;

pub(super) const USER_NAME_PREFIX: &str = "the user with id";
pub(super) const DEVICE_ERRORS: [i32; 1] = [Errno::IO.raw_os_error()];
pub(super) const ACCESS_DENIED: i32 = Errno::ACCESS.raw_os_error();

pub(super) fn create(path: &Path, mode: u32, if_exists: IfExists, open_mode: OpenMode) -> io::Result<File> {
    File::options()
        .read(open_mode == OpenMode::ReadWrite)
        .write(true)
        .create(true)
        .create_new(if_exists == IfExists::Fail)
        .truncate(if_exists == IfExists::Truncate)
        .append(if_exists == IfExists::Append)
        .mode(mode)
        .open(path)
}

pub(super) fn create_directory(path: &Path, mode: u32) -> io::Result<()> {
    DirBuilder::new().mode(mode).create(path)
}

pub(super) fn create_link(target: &Path, link: &Path) -> io::Result<()> {
    symlink(target, link)
}

#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub(super) fn create_in_memory(name: &str, link: &Path) -> Option<File> {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        return linux::create_in_memory(name, link);
    }
    None
}

pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        // overlayfs can't rename a directory in a lower layer, so the directory is rebuilt at `to` instead.
        Err(error)
            if error.kind() == io::ErrorKind::CrossesDevices && from.is_dir() && !from.is_symlink() =>
        {
            super::overlay::move_directory(from, to)
        }
        result => result,
    }
}

pub(super) fn remove_tree(path: &Path) -> io::Result<()> {
    fs::remove_dir_all(path)
}

pub(super) use remove_tree as remove_tree_in_use;

/// Opens a file of any type with `O_PATH`, which has no side effects. Deleting the file doesn't free its disk
/// space until the returned handle is closed.
#[cfg(target_os = "linux")]
pub(super) fn hold(path: &Path) -> Option<File> {
    use rustix::fs::{Mode, OFlags, open};
    open(path, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty()).ok().map(File::from)
}

#[cfg(not(target_os = "linux"))]
pub(super) const fn hold(_: &Path) -> Option<File> {
    None
}

pub(super) fn open_directory(path: &Path) -> io::Result<File> {
    File::open(path)
}

pub(super) fn open_real_directory(path: &Path) -> io::Result<File> {
    File::options().read(true).custom_flags(libc::O_DIRECTORY | libc::O_NOFOLLOW).open(path)
}

pub(super) fn flush_file(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

pub(super) use flush_file as flush_directory;

#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub(super) fn drop_cached_pages(file: &File) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed)?;
    }
    Ok(())
}

pub(super) fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    file.read_exact_at(buffer, offset)
}

pub(super) fn write_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    file.write_all_at(bytes, offset)
}

pub(super) fn truncate(file: &File, len: u64) -> io::Result<()> {
    file.set_len(len)
}

/// Reserves disk space with `fallocate`, and returns whether the file system supports that. Returns `None` in
/// portable mode, which has no such call.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub(super) fn allocate(file: &File, offset: u64, len: u64) -> Option<io::Result<bool>> {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        return Some(linux::allocate(file, offset, len));
    }
    None
}

pub(super) fn status(path: &Path) -> io::Result<Status> {
    fs::metadata(path).map(|metadata| to_status(&metadata))
}

pub(super) fn status_of(file: &File) -> io::Result<Status> {
    file.metadata().map(|metadata| to_status(&metadata))
}

fn to_status(metadata: &Metadata) -> Status {
    let identity = Identity { device: metadata.dev(), inode: metadata.ino() };
    Status { identity, len: metadata.len(), is_deleted: metadata.nlink() == 0 }
}

pub(super) fn stamp(path: &Path) -> io::Result<Stamp> {
    let metadata = fs::metadata(path)?;
    let changed = i128::from(metadata.ctime()) * 1_000_000_000 + i128::from(metadata.ctime_nsec());
    Ok(Stamp { len: metadata.len(), changed })
}

pub(super) fn space(path: &Path) -> io::Result<Space> {
    let disk = statvfs(path)?;
    // A file system without a fixed number of inodes reports 0 in total and 0 free.
    let free_files = if disk.f_files == 0 { None } else { Some(disk.f_favail) };

    Ok(Space {
        size: disk.f_blocks.saturating_mul(disk.f_frsize),
        free: disk.f_bavail.saturating_mul(disk.f_frsize),
        free_files,
    })
}

#[allow(unsafe_code)]
pub(super) fn canonical(path: &Path) -> io::Result<PathBuf> {
    let path = CString::new(path.as_os_str().as_bytes())?;
    let mut buffer = vec![0u8; libc::PATH_MAX as usize];

    // SAFETY: `path` is a C string, and `buffer` has `PATH_MAX` bytes, which is the most that `realpath`
    // writes.
    if unsafe { libc::realpath(path.as_ptr(), buffer.as_mut_ptr().cast()) }.is_null() {
        return Err(io::Error::last_os_error());
    }

    let resolved = CStr::from_bytes_until_nul(&buffer).expect("`realpath` terminates its result");
    Ok(OsStr::from_bytes(resolved.to_bytes()).into())
}

/// Returns whether the lock was acquired.
pub(super) fn lock(file: &File, mode: LockMode) -> io::Result<bool> {
    let operation = match mode {
        LockMode::Exclusive => FlockOperation::LockExclusive,
        LockMode::TryExclusive => FlockOperation::NonBlockingLockExclusive,
        LockMode::TryShared => FlockOperation::NonBlockingLockShared,
    };

    match flock(file, operation) {
        Ok(()) => Ok(true),
        Err(Errno::WOULDBLOCK) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn try_lock_records_shared(file: &File) -> io::Result<bool> {
    match fcntl_lock(file, FlockOperation::NonBlockingLockShared) {
        Ok(()) => Ok(true),
        Err(Errno::ACCESS | Errno::AGAIN) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn current_user() -> UserId {
    geteuid().as_raw()
}

pub(super) fn is_current_user(user: &UserId) -> bool {
    *user == current_user()
}

pub(super) fn user_name(user: &UserId) -> String {
    user.to_string()
}

pub(super) fn access(path: &Path) -> io::Result<Access> {
    fs::metadata(path).map(|metadata| Access { owner: User(metadata.uid()), mode: metadata.mode() & 0o7777 })
}

pub(super) fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode))
}

pub(super) fn set_mode_of(file: &File, _: &Path, mode: u32) -> io::Result<()> {
    file.set_permissions(Permissions::from_mode(mode))
}

pub(super) fn copy_access(source: &Path, file: &File) -> io::Result<bool> {
    let source = fs::metadata(source)?;
    let has_same_group = fchown(file, None, Some(source.gid())).is_ok();

    let mut mode = source.mode();
    if !has_same_group {
        // The file has a different group than `source`, so that group gets only the permissions of others.
        mode = (mode & 0o707) | ((mode & 0o7) << 3);
    }
    file.set_permissions(Permissions::from_mode((mode & 0o066) | PRIVATE))?;

    Ok(has_same_group && fchown(file, Some(source.uid()), None).is_ok())
}

pub(super) fn is_writable(directory: &Path) -> bool {
    rustix::fs::access(directory, rustix::fs::Access::WRITE_OK).is_ok()
}

pub(super) fn describe_mode(mode: u32) -> String {
    format!("its mode is {mode:o}")
}

pub(super) fn command_to_restrict(paths: &[&Path], mode: u32) -> String {
    format!("chmod {mode:o}{}", shell_arguments(paths))
}

pub(super) fn command_to_take_ownership(paths: &[&Path]) -> String {
    format!("chown {}{} && {}", current_user(), shell_arguments(paths), command_to_restrict(paths, PRIVATE))
}

/// Formats paths as shell arguments, each with a leading space.
fn shell_arguments(paths: &[&Path]) -> String {
    paths.iter().map(|path| format!(" {}", quoted_path(path))).collect()
}

/// File operations that only Linux supports.
#[cfg(target_os = "linux")]
pub(super) mod linux {
    use std::fs::{self, File};
    use std::io;
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::{MetadataExt, symlink};
    use std::path::Path;

    use rustix::fs::{
        CWD, FallocateFlags, MemfdFlags, RenameFlags, fallocate, major, memfd_create, minor, renameat_with,
    };
    use rustix::io::Errno;

    /// The list of all file locks (proc_locks(5)). It includes only processes that are visible in this PID
    /// namespace.
    const LOCKS: &str = "/proc/locks";

    /// Swaps the names of two files atomically. Returns false if `other` isn't a regular file, or if the swap
    /// fails, as it does in some file systems.
    pub(in crate::files) fn exchange_files(file: &Path, other: &Path) -> bool {
        fs::symlink_metadata(other).is_ok_and(|metadata| metadata.is_file())
            && renameat_with(CWD, file, CWD, other, RenameFlags::EXCHANGE).is_ok()
    }

    pub(super) fn create_in_memory(name: &str, link: &Path) -> Option<File> {
        let memory = memfd_create(name, MemfdFlags::CLOEXEC).ok()?;
        let path = format!("/proc/self/fd/{}", memory.as_raw_fd());

        // Check that the path can be opened, because the link would dangle in a sandbox without `/proc`.
        File::options().write(true).open(&path).ok()?;
        symlink(&path, link).ok()?;
        Some(memory.into())
    }

    pub(super) fn allocate(file: &File, offset: u64, len: u64) -> io::Result<bool> {
        match fallocate(file, FallocateFlags::KEEP_SIZE, offset, len) {
            Ok(()) => Ok(true),
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    pub(in crate::files) fn lock_holder(path: &Path) -> Option<u32> {
        let metadata = fs::metadata(path).ok()?;
        let file_id =
            format!("{:02x}:{:02x}:{}", major(metadata.dev()), minor(metadata.dev()), metadata.ino());

        // A line looks like `1: FLOCK ADVISORY WRITE 1234 08:01:5678 0 EOF`, with the holder's process ID
        // followed by the file's `major:minor:inode`.
        let locks = fs::read_to_string(LOCKS).ok()?;
        locks.lines().find_map(|line| match line.split_ascii_whitespace().collect::<Vec<_>>()[..] {
            [_, "FLOCK", _, "WRITE", pid, locked_id, ..] if locked_id == file_id => pid.parse().ok(),
            _ => None,
        })
    }
}
