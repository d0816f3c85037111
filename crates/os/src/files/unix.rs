//! Files on Linux and macOS.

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

use super::lock::Locking;
use super::{Access, Identity, IfExists, PRIVATE, Space, Stamp, Status, User};
use crate::terminal::quoted_path;

pub(super) type UserId = u32;

pub(super) const BEFORE_USER_NAME: &str = "the user with id";
pub(super) const DEVICE_ERRORS: [i32; 1] = [Errno::IO.raw_os_error()];
pub(super) const ACCESS_DENIED: i32 = Errno::ACCESS.raw_os_error();

pub(super) fn create(path: &Path, mode: u32, if_exists: IfExists, is_readable: bool) -> io::Result<File> {
    File::options()
        .read(is_readable)
        .write(true)
        .create(true)
        .create_new(if_exists == IfExists::Fail)
        .truncate(if_exists == IfExists::Truncate)
        .append(if_exists == IfExists::Append)
        .mode(mode)
        .open(path)
}

pub(super) fn create_folder(path: &Path, mode: u32) -> io::Result<()> {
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
        Err(error)
            if error.kind() == io::ErrorKind::CrossesDevices && from.is_dir() && !from.is_symlink() =>
        {
            super::overlay::move_folder(from, to)
        }
        renamed => renamed,
    }
}

pub(super) fn remove_tree(path: &Path) -> io::Result<()> {
    fs::remove_dir_all(path)
}

pub(super) use remove_tree as remove_tree_in_use;

/// Opens a file of any kind without touching it, so that its space isn't freed yet when it's deleted.
#[cfg(target_os = "linux")]
pub(super) fn hold(path: &Path) -> Option<File> {
    use rustix::fs::{Mode, OFlags, open};
    open(path, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty()).ok().map(File::from)
}

#[cfg(not(target_os = "linux"))]
pub(super) const fn hold(_: &Path) -> Option<File> {
    None
}

pub(super) fn open_folder(path: &Path) -> io::Result<File> {
    File::open(path)
}

pub(super) fn open_real_folder(path: &Path) -> io::Result<File> {
    File::options().read(true).custom_flags(libc::O_DIRECTORY | libc::O_NOFOLLOW).open(path)
}

pub(super) fn flush_file(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

pub(super) use flush_file as flush_folder;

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

/// Returns `None` if the system has no such call.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub(super) fn allocate(file: &File, offset: u64, len: u64) -> Option<io::Result<bool>> {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        return Some(linux::allocate(file, offset, len));
    }
    None
}

pub(super) fn status(path: &Path) -> io::Result<Status> {
    fs::metadata(path).map(|found| to_status(&found))
}

pub(super) fn status_of(file: &File) -> io::Result<Status> {
    file.metadata().map(|found| to_status(&found))
}

fn to_status(found: &Metadata) -> Status {
    let identity = Identity { device: found.dev(), inode: found.ino() };
    Status { identity, len: found.len(), is_deleted: found.nlink() == 0 }
}

pub(super) fn stamp(path: &Path) -> io::Result<Stamp> {
    let found = fs::metadata(path)?;
    let changed = i128::from(found.ctime()) * 1_000_000_000 + i128::from(found.ctime_nsec());
    Ok(Stamp { len: found.len(), changed })
}

pub(super) fn space(path: &Path) -> io::Result<Space> {
    let disk = statvfs(path)?;
    Ok(Space {
        size: disk.f_blocks.saturating_mul(disk.f_frsize),
        free: disk.f_bavail.saturating_mul(disk.f_frsize),
        // File systems without a fixed number of files say 0 of 0.
        free_files: (disk.f_files != 0).then_some(disk.f_favail),
    })
}

#[allow(unsafe_code)]
pub(super) fn canonical(path: &Path) -> io::Result<PathBuf> {
    let path = CString::new(path.as_os_str().as_bytes())?;
    let mut buffer = vec![0u8; libc::PATH_MAX as usize];

    // SAFETY: `path` ends with a zero byte, and `realpath` writes at most `PATH_MAX` bytes to the buffer.
    if unsafe { libc::realpath(path.as_ptr(), buffer.as_mut_ptr().cast()) }.is_null() {
        return Err(io::Error::last_os_error());
    }

    let resolved = CStr::from_bytes_until_nul(&buffer).expect("`realpath` terminates its result");
    Ok(OsStr::from_bytes(resolved.to_bytes()).into())
}

pub(super) fn lock(file: &File, locking: Locking) -> io::Result<bool> {
    let operation = match locking {
        Locking::Exclusive => FlockOperation::LockExclusive,
        Locking::ExclusiveIfFree => FlockOperation::NonBlockingLockExclusive,
        Locking::SharedIfFree => FlockOperation::NonBlockingLockShared,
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
    fs::metadata(path).map(|found| Access { owner: User(found.uid()), mode: found.mode() & 0o7777 })
}

pub(super) fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode))
}

pub(super) fn set_mode_of(file: &File, _: &Path, mode: u32) -> io::Result<()> {
    file.set_permissions(Permissions::from_mode(mode))
}

pub(super) fn copy_access(model: &Path, file: &File) -> io::Result<bool> {
    let model = fs::metadata(model)?;
    let has_group = fchown(file, None, Some(model.gid())).is_ok();
    // Another group gets only what everybody has.
    let mode = if has_group { model.mode() } else { (model.mode() & 0o707) | ((model.mode() & 0o7) << 3) };
    file.set_permissions(Permissions::from_mode((mode & 0o066) | 0o600))?;
    Ok(has_group && fchown(file, Some(model.uid()), None).is_ok())
}

pub(super) fn is_writable(folder: &Path) -> bool {
    rustix::fs::access(folder, rustix::fs::Access::WRITE_OK).is_ok()
}

pub(super) fn describe_mode(mode: u32) -> String {
    format!("its mode is {mode:o}")
}

pub(super) fn command_to_restrict(paths: &[&Path], mode: u32) -> String {
    format!("chmod {mode:o}{}", arguments(paths))
}

pub(super) fn command_to_take(paths: &[&Path]) -> String {
    format!("chown {}{} && {}", current_user(), arguments(paths), command_to_restrict(paths, PRIVATE))
}

fn arguments(paths: &[&Path]) -> String {
    paths.iter().map(|path| format!(" {}", quoted_path(path))).collect()
}

/// What only Linux can do.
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

    /// The locks that processes hold (proc_locks(5)). It shows only processes that have a number here.
    const LOCKS: &str = "/proc/locks";

    /// Swaps the names of two files atomically. Returns false if `other` isn't a regular file, or if the swap
    /// fails, as it does in some file systems.
    pub(in crate::files) fn exchange_files(file: &Path, other: &Path) -> bool {
        fs::symlink_metadata(other).is_ok_and(|found| found.is_file())
            && renameat_with(CWD, file, CWD, other, RenameFlags::EXCHANGE).is_ok()
    }

    pub(super) fn create_in_memory(name: &str, link: &Path) -> Option<File> {
        let memory = memfd_create(name, MemfdFlags::CLOEXEC).ok()?;
        let path = format!("/proc/self/fd/{}", memory.as_raw_fd());
        // A sandbox may lack /proc.
        File::options().write(true).open(&path).ok()?;
        symlink(&path, link).ok().map(|()| memory.into())
    }

    pub(super) fn allocate(file: &File, offset: u64, len: u64) -> io::Result<bool> {
        match fallocate(file, FallocateFlags::KEEP_SIZE, offset, len) {
            Ok(()) => Ok(true),
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    pub(in crate::files) fn lock_holder(path: &Path) -> Option<u32> {
        let lock = fs::metadata(path).ok()?;
        let file = format!("{:02x}:{:02x}:{}", major(lock.dev()), minor(lock.dev()), lock.ino());
        let locks = fs::read_to_string(LOCKS).ok()?;
        locks.lines().find_map(|line| match line.split_ascii_whitespace().collect::<Vec<_>>()[..] {
            [_, "FLOCK", _, "WRITE", pid, locked, ..] if locked == file => pid.parse().ok(),
            _ => None,
        })
    }
}
