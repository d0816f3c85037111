//! Files on Windows.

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

pub(super) use self::security::{
    BEFORE_USER_NAME, UserId, access, command_to_restrict, command_to_take, current_user, describe_mode,
    is_current_user, set_mode, set_mode_of, user_name,
};
use super::lock::Locking;
use super::{Identity, IfExists, Space, Stamp, Status};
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

/// Others may read, write, rename and delete an open file, as on Unix.
const SHARE_ALL: u32 = FILE_SHARE_READ | FILE_SHARE_WRITE | FILE_SHARE_DELETE;
/// The length from which a folder's path needs the prefix `\\?\`: `MAX_PATH` without the room for an 8.3
/// name.
const LONG_PATH: usize = 248;
/// The upper half of the offset of the byte that locks cover. Windows keeps others from reading locked bytes,
/// and no file has this one.
const LOCKED_BYTE_HIGH: u32 = 1 << 30;
/// How long another program or a closing database may keep a file open.
const IN_USE_TIMEOUT: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(10);

pub(super) fn create(path: &Path, mode: u32, if_exists: IfExists, is_readable: bool) -> io::Result<File> {
    // Without the right to write anywhere, each write appends.
    let write = FILE_GENERIC_WRITE & !if if_exists == IfExists::Append { FILE_WRITE_DATA } else { 0 };
    let rights = write | if is_readable { FILE_GENERIC_READ } else { FILE_READ_ATTRIBUTES };
    let (disposition, flags) = match if_exists {
        IfExists::Fail => (CREATE_NEW, FILE_FLAG_OPEN_REPARSE_POINT),
        _ => (OPEN_ALWAYS, 0),
    };
    let path = wide_path(path)?;
    let file = security::with_attributes(mode, false, |attributes| {
        // SAFETY: the path ends with a zero, the attributes are null or valid, and the call returns a new
        // handle.
        unsafe {
            owned(CreateFileW(path.as_ptr(), rights, SHARE_ALL, attributes, disposition, flags, null_mut()))
        }
    })?;
    if if_exists == IfExists::Truncate {
        file.set_len(0)?;
    }
    Ok(file)
}

pub(super) fn create_folder(path: &Path, mode: u32) -> io::Result<()> {
    let path = wide_path(path)?;
    security::with_attributes(mode, true, |attributes| {
        // SAFETY: the path ends with a zero, and the attributes are null or valid.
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
    patiently(|| fs::rename(from, to))
}

pub(super) fn remove_tree(path: &Path) -> io::Result<()> {
    patiently(|| remove_tree_in_use(path))
}

pub(super) fn remove_tree_in_use(path: &Path) -> io::Result<()> {
    fs::remove_dir_all(path).inspect_err(|_| remove_entries(path))
}

/// Deletes as much as possible, so that one open file doesn't keep all others, which may be keys.
fn remove_entries(folder: &Path) {
    if !fs::symlink_metadata(folder).is_ok_and(|found| found.is_dir()) {
        return;
    }
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        remove_entries(&entry.path());
        // The caller reports what stays.
        let _ = fs::remove_file(entry.path()).or_else(|_| fs::remove_dir(entry.path()));
    }
}

/// Repeats an action while it fails as it does if a file is open.
fn patiently(action: impl Fn() -> io::Result<()>) -> io::Result<()> {
    let began = Instant::now();
    let in_use = [ERROR_ACCESS_DENIED, ERROR_SHARING_VIOLATION, ERROR_DIR_NOT_EMPTY];
    loop {
        match action() {
            Err(error) if is_one_of(&error, &in_use) && began.elapsed() < IN_USE_TIMEOUT => {
                thread::sleep(PAUSE)
            }
            done => return done,
        }
    }
}

pub(super) fn open_folder(path: &Path) -> io::Result<File> {
    open(path, FILE_READ_ATTRIBUTES)
}

/// Opens nothing, because an open file can keep its folder from being deleted.
pub(super) const fn hold(_: &Path) -> Option<File> {
    None
}

pub(super) fn flush_file(path: &Path) -> io::Result<()> {
    open(path, FILE_GENERIC_WRITE)?.sync_all()
}

pub(super) fn flush_folder(path: &Path) -> io::Result<()> {
    // Flushing needs one of the rights to add an entry. A user without both has added none.
    let opened = open(path, FILE_ADD_FILE).or_else(|_| open(path, FILE_ADD_SUBDIRECTORY));
    match opened.and_then(|folder| folder.sync_all()) {
        // Network drives and some other file systems can't flush folders.
        Err(error)
            if is_one_of(&error, &[ERROR_ACCESS_DENIED, ERROR_INVALID_FUNCTION, ERROR_NOT_SUPPORTED]) =>
        {
            Ok(())
        }
        flushed => flushed,
    }
}

pub(super) fn drop_cached_pages(_: &File) -> io::Result<()> {
    Ok(())
}

pub(super) fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    let mut done = 0;
    while done < buffer.len() {
        match file.seek_read(&mut buffer[done..], offset + done as u64)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            len => done += len,
        }
    }
    Ok(())
}

pub(super) fn write_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    let mut done = 0;
    while done < bytes.len() {
        match file.seek_write(&bytes[done..], offset + done as u64)? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            len => done += len,
        }
    }
    Ok(())
}

pub(super) fn truncate(file: &File, len: u64) -> io::Result<()> {
    if status_of(file)?.len == len {
        return Ok(());
    }
    // SAFETY: the handle is open, and the call returns a new one, which may do more than append.
    unsafe { owned(ReOpenFile(file.as_raw_handle(), FILE_GENERIC_WRITE, SHARE_ALL, 0)) }?.set_len(len)
}

pub(super) fn allocate(_: &File, _: u64, _: u64) -> Option<io::Result<bool>> {
    None
}

pub(super) fn status(path: &Path) -> io::Result<Status> {
    status_of(&open(path, FILE_READ_ATTRIBUTES)?)
}

pub(super) fn status_of(file: &File) -> io::Result<Status> {
    let mut found = BY_HANDLE_FILE_INFORMATION::default();
    // SAFETY: the handle is open, and the structure is the one that the call fills.
    check(unsafe { GetFileInformationByHandle(file.as_raw_handle(), &raw mut found) })?;
    let join = |high, low| u64::from(high) << 32 | u64::from(low);
    let inode = join(found.nFileIndexHigh, found.nFileIndexLow);
    Ok(Status {
        identity: Identity { device: found.dwVolumeSerialNumber.into(), inode },
        len: join(found.nFileSizeHigh, found.nFileSizeLow),
        is_deleted: found.nNumberOfLinks == 0,
    })
}

pub(super) fn stamp(path: &Path) -> io::Result<Stamp> {
    let file = open(path, FILE_READ_ATTRIBUTES)?;
    let mut found = FILE_BASIC_INFO::default();
    let size = size_of_val(&found) as u32;
    // SAFETY: the handle is open, and the structure is that of the class.
    check(unsafe {
        GetFileInformationByHandleEx(file.as_raw_handle(), FileBasicInfo, (&raw mut found).cast(), size)
    })?;
    Ok(Stamp { len: status_of(&file)?.len, changed: i128::from(found.ChangeTime) * 100 })
}

pub(super) fn space(path: &Path) -> io::Result<Space> {
    let folder = path.parent().filter(|_| path.is_file()).unwrap_or(path);
    // The root of a network share must end with a backslash.
    let folder = wide_path(&Path::new(".").join(folder).join(""))?;
    let mut free = 0;
    let mut size = 0;
    // SAFETY: the path ends with a zero, and the last result is optional.
    check(unsafe { GetDiskFreeSpaceExW(folder.as_ptr(), &raw mut free, &raw mut size, null_mut()) })?;
    Ok(Space { size, free, free_files: None })
}

pub(super) fn canonical(path: &Path) -> io::Result<PathBuf> {
    let verbatim = match fs::canonicalize(path) {
        // Some RAM disks and virtual drives don't know the final paths of their files, nor does Wine if they
        // are long.
        Err(_) if path.exists() => return std::path::absolute(path),
        found => found?,
    };
    let plain = verbatim.to_str().filter(|text| text.len() < LONG_PATH).and_then(|text| {
        let share = text.strip_prefix(r"\\?\UNC\").map(|rest| format!(r"\\{rest}"));
        share.or_else(|| text.strip_prefix(r"\\?\").map(str::to_owned))
    });
    // Without the prefix, a name such as `nul`, or one that ends with a dot, would mean something else.
    let is_same = |plain: &PathBuf| std::path::absolute(plain).is_ok_and(|read| read == *plain);
    Ok(plain.map(PathBuf::from).filter(is_same).unwrap_or(verbatim))
}

pub(super) fn lock(file: &File, locking: Locking) -> io::Result<bool> {
    let flags = match locking {
        Locking::Exclusive => LOCKFILE_EXCLUSIVE_LOCK,
        Locking::ExclusiveIfFree => LOCKFILE_EXCLUSIVE_LOCK | LOCKFILE_FAIL_IMMEDIATELY,
        Locking::SharedIfFree => LOCKFILE_FAIL_IMMEDIATELY,
    };
    let mut place = OVERLAPPED::default();
    place.Anonymous.Anonymous.OffsetHigh = LOCKED_BYTE_HIGH;
    // SAFETY: the handle is open and synchronous, so the call is done with the structure when it returns.
    match check(unsafe { LockFileEx(file.as_raw_handle(), flags, 0, 1, 0, &raw mut place) }) {
        Err(error) if is_one_of(&error, &[ERROR_LOCK_VIOLATION]) => Ok(false),
        locked => locked.map(|()| true),
    }
}

pub(super) fn try_lock_records_shared(file: &File) -> io::Result<bool> {
    match file.try_lock_shared() {
        Ok(()) => Ok(true),
        Err(fs::TryLockError::WouldBlock) => Ok(false),
        Err(fs::TryLockError::Error(error)) => Err(error),
    }
}

pub(super) fn is_writable(folder: &Path) -> bool {
    open(folder, FILE_ADD_SUBDIRECTORY).is_ok()
}

/// Opens a file or a folder with exactly these rights.
fn open(path: &Path, rights: u32) -> io::Result<File> {
    File::options().access_mode(rights).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)
}

/// Takes the result of a call that opens a file.
///
/// # Safety
///
/// The handle must be `INVALID_HANDLE_VALUE`, or open and without another owner.
unsafe fn owned(handle: HANDLE) -> io::Result<File> {
    if handle == INVALID_HANDLE_VALUE {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the caller gives the handle away.
    Ok(unsafe { File::from_raw_handle(handle) })
}

/// Returns a path as the system's calls need it, whatever its length.
fn wide_path(path: &Path) -> io::Result<Vec<u16>> {
    // This also replaces slashes, which the prefix would make parts of names.
    let path = std::path::absolute(path)?;
    let plain = wide(path.as_os_str());
    if plain[..plain.len() - 1].contains(&0) {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    let (prefix, skipped) = match path.components().next() {
        Some(Component::Prefix(prefix)) if plain.len() >= LONG_PATH => match prefix.kind() {
            Prefix::Disk(_) => (r"\\?\", 0),
            Prefix::UNC(..) => (r"\\?\UNC", 1),
            _ => return Ok(plain),
        },
        _ => return Ok(plain),
    };
    Ok(prefix.encode_utf16().chain(plain.into_iter().skip(skipped)).collect())
}

fn wide(text: impl AsRef<OsStr>) -> Vec<u16> {
    text.as_ref().encode_wide().chain([0]).collect()
}

fn is_one_of(error: &io::Error, codes: &[u32]) -> bool {
    error.raw_os_error().is_some_and(|code| codes.contains(&code.cast_unsigned()))
}
