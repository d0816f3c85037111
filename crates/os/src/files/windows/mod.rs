//! The implementation of [`crate::files`] for Windows. The parent module documents each function.

#![allow(unsafe_code)]

mod security;

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::windows::ffi::OsStrExt;
use std::os::windows::fs::{FileExt, OpenOptionsExt, symlink_file};
use std::os::windows::io::{AsRawHandle, FromRawHandle};
use std::path::{Component, Path, PathBuf, Prefix};
use std::ptr::null_mut;
use std::time::{Duration, Instant};
use std::{io, thread};

use windows_sys::Win32::Foundation::{
    ERROR_ACCESS_DENIED, ERROR_CRC, ERROR_DIR_NOT_EMPTY, ERROR_DISK_CORRUPT, ERROR_FILE_CORRUPT,
    ERROR_INVALID_FUNCTION, ERROR_IO_DEVICE, ERROR_LOCK_VIOLATION, ERROR_NOT_SUPPORTED, ERROR_READ_FAULT,
    ERROR_SECTOR_NOT_FOUND, ERROR_SHARING_VIOLATION, HANDLE, INVALID_HANDLE_VALUE,
};
use windows_sys::Win32::Storage::FileSystem::{
    BY_HANDLE_FILE_INFORMATION, CREATE_NEW, CreateDirectoryW, CreateFileW, FILE_ADD_FILE,
    FILE_ADD_SUBDIRECTORY, FILE_BASIC_INFO, FILE_FLAG_BACKUP_SEMANTICS, FILE_FLAG_OPEN_REPARSE_POINT,
    FILE_GENERIC_READ, FILE_GENERIC_WRITE, FILE_READ_ATTRIBUTES, FILE_SHARE_DELETE, FILE_SHARE_READ,
    FILE_SHARE_WRITE, FILE_WRITE_DATA, FileBasicInfo, GetDiskFreeSpaceExW, GetFileInformationByHandle,
    GetFileInformationByHandleEx, LOCKFILE_EXCLUSIVE_LOCK, LOCKFILE_FAIL_IMMEDIATELY, LockFileEx,
    OPEN_ALWAYS, ReOpenFile,
};
use windows_sys::Win32::System::IO::OVERLAPPED;

use self::security::FileKind;
pub(super) use self::security::{
    USER_NAME_PREFIX, UserId, access, command_to_restrict, command_to_take_ownership, current_user,
    describe_mode, is_current_user, set_mode, set_mode_of, user_name,
};
use super::lock::LockMode;
use super::{Identity, IfExists, OpenMode, Space, Stamp, Status};
use crate::windows::check;

pub(super) const DEVICE_ERRORS: [i32; 6] = [
    ERROR_CRC.cast_signed(),
    ERROR_DISK_CORRUPT.cast_signed(),
    ERROR_FILE_CORRUPT.cast_signed(),
    ERROR_IO_DEVICE.cast_signed(),
    ERROR_READ_FAULT.cast_signed(),
    ERROR_SECTOR_NOT_FOUND.cast_signed(),
];
pub(super) const ACCESS_DENIED: i32 = ERROR_ACCESS_DENIED.cast_signed();

/// The share mode that lets other processes read, write, rename and delete an open file, as on Unix.
const SHARE_ALL: u32 = FILE_SHARE_READ | FILE_SHARE_WRITE | FILE_SHARE_DELETE;
/// The minimum length at which a directory's path needs the prefix `\\?\`. This is `MAX_PATH` minus the
/// length of an 8.3 file name.
const MIN_LONG_PATH_LEN: usize = 248;
/// [`lock`] locks a single byte, and these are the high 32 bits of its offset. The byte is far beyond the end
/// of any real file, because Windows prevents other processes from reading locked bytes.
const LOCK_OFFSET_HIGH: u32 = 1 << 30;
/// How long to retry while another program, or a database that is shutting down, has a file open.
const IN_USE_TIMEOUT: Duration = Duration::from_secs(3);
const IN_USE_RETRY_DELAY: Duration = Duration::from_millis(10);
/// The errors with which renaming and deleting fail while a file is open.
const IN_USE_ERRORS: [u32; 3] = [ERROR_ACCESS_DENIED, ERROR_SHARING_VIOLATION, ERROR_DIR_NOT_EMPTY];

pub(super) fn create(path: &Path, mode: u32, if_exists: IfExists, open_mode: OpenMode) -> io::Result<File> {
    let mut rights = FILE_GENERIC_WRITE;
    if if_exists == IfExists::Append {
        // A handle without `FILE_WRITE_DATA` can only append.
        rights &= !FILE_WRITE_DATA;
    }
    rights |= if open_mode == OpenMode::ReadWrite { FILE_GENERIC_READ } else { FILE_READ_ATTRIBUTES };

    let (disposition, flags) = match if_exists {
        // `FILE_FLAG_OPEN_REPARSE_POINT` keeps Windows from following a symbolic link, so a link counts as an
        // existing file.
        IfExists::Fail => (CREATE_NEW, FILE_FLAG_OPEN_REPARSE_POINT),
        _ => (OPEN_ALWAYS, 0),
    };

    let path = wide_path(path)?;
    let file = security::with_attributes(mode, FileKind::Regular, |attributes| {
        // SAFETY: `wide_path` terminates `path`, and `with_attributes` passes null or valid attributes.
        // `CreateFileW` returns `INVALID_HANDLE_VALUE` or a new handle that nothing else owns.
        unsafe {
            file_from_handle(CreateFileW(
                path.as_ptr(),
                rights,
                SHARE_ALL,
                attributes,
                disposition,
                flags,
                null_mut(),
            ))
        }
    })?;

    if if_exists == IfExists::Truncate {
        file.set_len(0)?;
    }
    Ok(file)
}

pub(super) fn create_directory(path: &Path, mode: u32) -> io::Result<()> {
    let path = wide_path(path)?;
    security::with_attributes(mode, FileKind::Directory, |attributes| {
        // SAFETY: `wide_path` terminates `path`, and `with_attributes` passes null or valid attributes.
        check(unsafe { CreateDirectoryW(path.as_ptr(), attributes) })
    })
}

pub(super) fn create_link(target: &Path, link: &Path) -> io::Result<()> {
    symlink_file(target, link)
}

pub(super) fn create_in_memory(_: &str, _: &Path) -> Option<File> {
    None
}

pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    retry_while_in_use(|| fs::rename(from, to))
}

pub(super) fn remove_tree(path: &Path) -> io::Result<()> {
    retry_while_in_use(|| remove_tree_in_use(path))
}

pub(super) fn remove_tree_in_use(path: &Path) -> io::Result<()> {
    let result = fs::remove_dir_all(path);
    if result.is_err() {
        remove_entries(path);
    }
    result
}

/// Deletes as many entries of a directory as possible. `remove_dir_all` stops at its first error, so one open
/// file would leave the remaining files, which may contain keys, on the disk.
fn remove_entries(directory: &Path) {
    if !fs::symlink_metadata(directory).is_ok_and(|metadata| metadata.is_dir()) {
        return;
    }

    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        remove_entries(&entry.path());
        // Errors are ignored, because the caller already has one to report for the entries that remain.
        let _ = fs::remove_file(entry.path()).or_else(|_| fs::remove_dir(entry.path()));
    }
}

/// Retries `action` for up to [`IN_USE_TIMEOUT`] while its error suggests that a file is still open.
fn retry_while_in_use(action: impl Fn() -> io::Result<()>) -> io::Result<()> {
    let start = Instant::now();
    loop {
        match action() {
            Err(error) if is_one_of(&error, &IN_USE_ERRORS) && start.elapsed() < IN_USE_TIMEOUT => {
                thread::sleep(IN_USE_RETRY_DELAY)
            }
            result => return result,
        }
    }
}

pub(super) fn open_directory(path: &Path) -> io::Result<File> {
    open(path, FILE_READ_ATTRIBUTES)
}

/// Returns `None`, because on Windows an open file can prevent the deletion of its directory.
pub(super) const fn hold(_: &Path) -> Option<File> {
    None
}

pub(super) fn flush_file(path: &Path) -> io::Result<()> {
    open(path, FILE_GENERIC_WRITE)?.sync_all()
}

pub(super) fn flush_directory(path: &Path) -> io::Result<()> {
    // Flushing requires one of the two rights to add an entry. A user who has neither right can't have added
    // an entry that needs flushing.
    let directory = open(path, FILE_ADD_FILE).or_else(|_| open(path, FILE_ADD_SUBDIRECTORY));

    match directory.and_then(|directory| directory.sync_all()) {
        // These errors are ignored. Network drives and some other file systems can't flush directories.
        Err(error)
            if is_one_of(&error, &[ERROR_ACCESS_DENIED, ERROR_INVALID_FUNCTION, ERROR_NOT_SUPPORTED]) =>
        {
            Ok(())
        }
        result => result,
    }
}

pub(super) fn drop_cached_pages(_: &File) -> io::Result<()> {
    Ok(())
}

pub(super) fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    let mut transferred = 0;
    while transferred < buffer.len() {
        match file.seek_read(&mut buffer[transferred..], offset + transferred as u64)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            len => transferred += len,
        }
    }
    Ok(())
}

pub(super) fn write_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    let mut transferred = 0;
    while transferred < bytes.len() {
        match file.seek_write(&bytes[transferred..], offset + transferred as u64)? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            len => transferred += len,
        }
    }
    Ok(())
}

pub(super) fn truncate(file: &File, len: u64) -> io::Result<()> {
    if status_of(file)?.len == len {
        return Ok(());
    }

    // `file` may only have the right to append, so the length is set through a second handle.
    // SAFETY: `file` keeps its handle open. `ReOpenFile` returns `INVALID_HANDLE_VALUE` or a new handle that
    // nothing else owns.
    let writable =
        unsafe { file_from_handle(ReOpenFile(file.as_raw_handle(), FILE_GENERIC_WRITE, SHARE_ALL, 0)) }?;
    writable.set_len(len)
}

pub(super) fn allocate(_: &File, _: u64, _: u64) -> Option<io::Result<bool>> {
    None
}

pub(super) fn status(path: &Path) -> io::Result<Status> {
    status_of(&open(path, FILE_READ_ATTRIBUTES)?)
}

pub(super) fn status_of(file: &File) -> io::Result<Status> {
    let mut info = BY_HANDLE_FILE_INFORMATION::default();
    // SAFETY: `file` keeps its handle open, and `info` is valid for the write of the result.
    check(unsafe { GetFileInformationByHandle(file.as_raw_handle(), &raw mut info) })?;

    let inode = join_halves(info.nFileIndexHigh, info.nFileIndexLow);
    Ok(Status {
        identity: Identity { device: info.dwVolumeSerialNumber.into(), inode },
        len: join_halves(info.nFileSizeHigh, info.nFileSizeLow),
        is_deleted: info.nNumberOfLinks == 0,
    })
}

fn join_halves(high: u32, low: u32) -> u64 {
    u64::from(high) << 32 | u64::from(low)
}

pub(super) fn stamp(path: &Path) -> io::Result<Stamp> {
    let file = open(path, FILE_READ_ATTRIBUTES)?;

    let mut info = FILE_BASIC_INFO::default();
    let size = size_of_val(&info) as u32;
    // SAFETY: `file` keeps its handle open. `info` has `size` bytes, and is the structure that Windows writes
    // for the class `FileBasicInfo`.
    check(unsafe {
        GetFileInformationByHandleEx(file.as_raw_handle(), FileBasicInfo, (&raw mut info).cast(), size)
    })?;

    // Windows counts file times in units of 100 nanoseconds.
    Ok(Stamp { len: status_of(&file)?.len, changed: i128::from(info.ChangeTime) * 100 })
}

pub(super) fn space(path: &Path) -> io::Result<Space> {
    let directory = match path.parent() {
        Some(parent) if path.is_file() => parent,
        _ => path,
    };
    // Joining an empty component appends a backslash, which the root of a network share requires.
    let directory = wide_path(&Path::new(".").join(directory).join(""))?;

    let mut free = 0;
    let mut size = 0;
    // SAFETY: `wide_path` terminates `directory`. `free` and `size` are valid for writes, and the last
    // pointer may be null.
    check(unsafe { GetDiskFreeSpaceExW(directory.as_ptr(), &raw mut free, &raw mut size, null_mut()) })?;
    Ok(Space { size, free, free_files: None })
}

pub(super) fn canonical(path: &Path) -> io::Result<PathBuf> {
    match fs::canonicalize(path) {
        Ok(verbatim) => Ok(strip_verbatim_prefix(&verbatim).unwrap_or(verbatim)),
        // Some RAM disks and virtual drives can't report the final path of a file, and neither can Wine if
        // the path is long. The absolute path, with links unresolved, is the fallback.
        Err(_) if path.exists() => std::path::absolute(path),
        Err(error) => Err(error),
    }
}

/// Returns the equivalent of a path without its prefix `\\?\`, or `None` if the path needs the prefix.
fn strip_verbatim_prefix(verbatim: &Path) -> Option<PathBuf> {
    let text = verbatim.to_str()?;
    if text.len() >= MIN_LONG_PATH_LEN {
        return None;
    }

    let plain = match text.strip_prefix(r"\\?\UNC\") {
        Some(share) => PathBuf::from(format!(r"\\{share}")),
        None => PathBuf::from(text.strip_prefix(r"\\?\")?),
    };

    // The prefix must be kept if Windows would interpret the plain path differently, as it does for the name
    // `nul` and for a name that ends with a dot.
    if std::path::absolute(&plain).ok()? != plain {
        return None;
    }
    Some(plain)
}

/// Returns whether the lock was acquired.
pub(super) fn lock(file: &File, mode: LockMode) -> io::Result<bool> {
    let flags = match mode {
        LockMode::Exclusive => LOCKFILE_EXCLUSIVE_LOCK,
        LockMode::TryExclusive => LOCKFILE_EXCLUSIVE_LOCK | LOCKFILE_FAIL_IMMEDIATELY,
        LockMode::TryShared => LOCKFILE_FAIL_IMMEDIATELY,
    };
    let mut overlapped = OVERLAPPED::default();
    overlapped.Anonymous.Anonymous.OffsetHigh = LOCK_OFFSET_HIGH;

    // SAFETY: `file` keeps its handle open. The handle is synchronous, so Windows doesn't use `overlapped`
    // after `LockFileEx` has returned.
    match check(unsafe { LockFileEx(file.as_raw_handle(), flags, 0, 1, 0, &raw mut overlapped) }) {
        Ok(()) => Ok(true),
        Err(error) if is_one_of(&error, &[ERROR_LOCK_VIOLATION]) => Ok(false),
        Err(error) => Err(error),
    }
}

pub(super) fn try_lock_records_shared(file: &File) -> io::Result<bool> {
    match file.try_lock_shared() {
        Ok(()) => Ok(true),
        Err(fs::TryLockError::WouldBlock) => Ok(false),
        Err(fs::TryLockError::Error(error)) => Err(error),
    }
}

pub(super) fn is_writable(directory: &Path) -> bool {
    open(directory, FILE_ADD_SUBDIRECTORY).is_ok()
}

/// Opens a file or a directory with exactly the given access rights.
fn open(path: &Path, rights: u32) -> io::Result<File> {
    // Windows opens a directory only with this flag.
    File::options().access_mode(rights).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)
}

/// Takes ownership of the handle that a call such as `CreateFileW` has just returned, or returns the call's
/// error.
///
/// # Safety
///
/// `handle` must be `INVALID_HANDLE_VALUE`, or an open handle that nothing else owns.
unsafe fn file_from_handle(handle: HANDLE) -> io::Result<File> {
    if handle == INVALID_HANDLE_VALUE {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the caller guarantees that `handle` is open and has no other owner.
    Ok(unsafe { File::from_raw_handle(handle) })
}

/// Converts a path to the absolute, null-terminated UTF-16 form that Win32 functions take. A long path gets
/// the prefix `\\?\`.
fn wide_path(path: &Path) -> io::Result<Vec<u16>> {
    // `absolute` also replaces slashes with backslashes. That is needed because, after the prefix `\\?\`,
    // Windows would treat a slash as part of a name.
    let path = std::path::absolute(path)?;
    let plain = wide(path.as_os_str());
    // A null character before the terminator would cut the path short.
    if plain[..plain.len() - 1].contains(&0) {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    if plain.len() < MIN_LONG_PATH_LEN {
        return Ok(plain);
    }

    let Some(Component::Prefix(prefix)) = path.components().next() else { return Ok(plain) };
    let (verbatim_prefix, rest) = match prefix.kind() {
        Prefix::Disk(_) => (r"\\?\", &plain[..]),
        // `\\server\share` becomes `\\?\UNC\server\share`.
        Prefix::UNC(..) => (r"\\?\UNC", &plain[1..]),
        _ => return Ok(plain),
    };
    Ok(verbatim_prefix.encode_utf16().chain(rest.iter().copied()).collect())
}

/// Encodes a string as null-terminated UTF-16.
fn wide(text: impl AsRef<OsStr>) -> Vec<u16> {
    text.as_ref().encode_wide().chain([0]).collect()
}

fn is_one_of(error: &io::Error, codes: &[u32]) -> bool {
    error.raw_os_error().is_some_and(|code| codes.contains(&code.cast_unsigned()))
}
