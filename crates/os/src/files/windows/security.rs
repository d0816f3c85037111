//! Translates between Unix modes and Windows access control lists (ACLs).
//!
//! New ACLs are written in the Security Descriptor Definition Language (SDDL):
//! <https://learn.microsoft.com/windows/win32/secauthz/security-descriptor-string-format>.

use std::collections::BTreeMap;
use std::ffi::c_void;
use std::fs::File;
use std::os::windows::io::{AsRawHandle, FromRawHandle, OwnedHandle};
use std::path::Path;
use std::ptr::{null, null_mut};
use std::{io, slice};

use windows_sys::Win32::Foundation::{GENERIC_ALL, GENERIC_EXECUTE, GENERIC_READ, GENERIC_WRITE, LocalFree};
use windows_sys::Win32::Security::Authorization::{
    ConvertSidToStringSidW, ConvertStringSecurityDescriptorToSecurityDescriptorW, ConvertStringSidToSidW,
    GetSecurityInfo, SDDL_REVISION_1, SE_FILE_OBJECT,
};
use windows_sys::Win32::Security::{
    ACCESS_ALLOWED_ACE, ACE_HEADER, ACL, CheckTokenMembership, DACL_SECURITY_INFORMATION, GetAce,
    GetTokenInformation, LookupAccountSidW, OWNER_SECURITY_INFORMATION, PROTECTED_DACL_SECURITY_INFORMATION,
    PSID, SECURITY_ATTRIBUTES, SetKernelObjectSecurity, TOKEN_QUERY, TOKEN_USER, TokenUser,
};
use windows_sys::Win32::Storage::FileSystem::{
    DELETE, FILE_APPEND_DATA, FILE_DELETE_CHILD, FILE_READ_DATA, FILE_TRAVERSE, FILE_WRITE_DATA,
    READ_CONTROL, WRITE_DAC, WRITE_OWNER,
};
use windows_sys::Win32::System::Threading::{GetCurrentProcess, OpenProcessToken};

use super::{open, wide};
use crate::files::{Access, PRIVATE, PRIVATE_DIRECTORY, User};
use crate::terminal::quoted_path;
use crate::windows::check;

/// A security identifier (SID) in its string form, such as `S-1-5-18`.
pub(in crate::files) type UserId = String;

pub(in crate::files) const USER_NAME_PREFIX: &str = "the user";

const EVERYONE: &str = "S-1-1-0";
const ADMINISTRATORS: &str = "S-1-5-32-544";
/// The SIDs that don't count as other users: `SYSTEM`, the administrators, and the placeholders
/// `CREATOR OWNER` and `OWNER RIGHTS`.
const TRUSTED_SIDS: [&str; 4] = ["S-1-5-18", ADMINISTRATORS, "S-1-3-0", "S-1-3-4"];
/// `ACCESS_ALLOWED_ACE_TYPE` and `ACCESS_ALLOWED_CALLBACK_ACE_TYPE`. Entries of both types start with the
/// fields of `ACCESS_ALLOWED_ACE`.
const ALLOW_ACE_TYPES: [u8; 2] = [0, 9];

// The access rights that correspond to the read, write and execute bits of a mode.
const READ_RIGHTS: u32 = FILE_READ_DATA | GENERIC_READ | GENERIC_ALL;
const WRITE_RIGHTS: u32 = FILE_WRITE_DATA
    | FILE_APPEND_DATA
    | FILE_DELETE_CHILD
    | DELETE
    | WRITE_DAC
    | WRITE_OWNER
    | GENERIC_WRITE
    | GENERIC_ALL;
const TRAVERSE_RIGHTS: u32 = FILE_TRAVERSE | GENERIC_EXECUTE | GENERIC_ALL;

/// The permission bit that lets other users read.
const OTHERS_READ: u32 = 0o004;

/// The kind of file that an ACL is for. Only a directory's ACL has entries that new files inherit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FileKind {
    Regular,
    Directory,
}

/// Memory that a Win32 function has allocated for its result, and that the caller must free with `LocalFree`.
struct LocalMemory(*mut c_void);

/// The owner of a file, and the access rights that the file's ACL grants to other users.
struct Grants {
    owner: UserId,
    others: BTreeMap<UserId, u32>,
}

impl Drop for LocalMemory {
    fn drop(&mut self) {
        // SAFETY: the pointer is null, or this value owns an allocation that must be freed with `LocalFree`.
        unsafe { LocalFree(self.0) };
    }
}

/// Calls `create` with the security attributes for a new file or directory. If `mode` lets other users read,
/// the attributes are null, so that the file inherits its directory's ACL.
pub(super) fn with_attributes<T>(
    mode: u32,
    kind: FileKind,
    create: impl FnOnce(*const SECURITY_ATTRIBUTES) -> io::Result<T>,
) -> io::Result<T> {
    if mode & OTHERS_READ != 0 {
        return create(null());
    }

    let descriptor = security_descriptor(mode, kind)?;
    let length = size_of::<SECURITY_ATTRIBUTES>() as u32;
    create(&SECURITY_ATTRIBUTES { nLength: length, lpSecurityDescriptor: descriptor.0, bInheritHandle: 0 })
}

/// Creates the security descriptor that corresponds to `mode`.
fn security_descriptor(mode: u32, kind: FileKind) -> io::Result<LocalMemory> {
    let sddl = wide(sddl_for_mode(mode, kind));
    let mut descriptor = LocalMemory(null_mut());

    // SAFETY: `wide` terminates `sddl`, `descriptor.0` is valid for the write of the result, and the pointer
    // for the size may be null.
    check(unsafe {
        ConvertStringSecurityDescriptorToSecurityDescriptorW(
            sddl.as_ptr(),
            SDDL_REVISION_1,
            &raw mut descriptor.0,
            null_mut(),
        )
    })?;
    Ok(descriptor)
}

/// Translates `mode` to SDDL. The ACL inherits nothing from the parent directory. Files that are later
/// created in a directory with this ACL are private, unless other users may read the directory.
fn sddl_for_mode(mode: u32, kind: FileKind) -> String {
    let user = current_user();
    // An entry with `OICI` is inherited by new files and subdirectories.
    let inheritance = if kind == FileKind::Directory { "OICI" } else { "" };

    // The user is the owner (`O:`), and the ACL is protected from inheriting entries (`D:P`). The user,
    // `SYSTEM` (`SY`) and the administrators (`BA`) are allowed (`A`) full access (`FA`).
    let mut sddl = format!("O:{user}D:P");
    for trustee in [&user, "SY", "BA"] {
        sddl += &format!("(A;{inheritance};FA;;;{trustee})");
    }

    // Everyone (`WD`) gets the rights that the mode grants to others.
    let rights: String = [(OTHERS_READ, "FR"), (0o002, "FW"), (0o001, "FX")]
        .into_iter()
        .filter(|(bit, _)| mode & bit != 0)
        .map(|(_, right)| right)
        .collect();
    if !rights.is_empty() {
        let inheritance = if mode & OTHERS_READ == 0 { "" } else { inheritance };
        sddl += &format!("(A;{inheritance};{rights};;;WD)");
    }
    sddl
}

pub(in crate::files) fn set_mode_of(_: &File, path: &Path, mode: u32) -> io::Result<()> {
    // The open handle doesn't have the right to change the ACL, so the file is opened again by its path.
    set_mode(path, mode)
}

pub(in crate::files) fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    let file = open(path, READ_CONTROL | WRITE_DAC)?;
    let kind = if path.is_dir() { FileKind::Directory } else { FileKind::Regular };
    let descriptor = security_descriptor(mode, kind)?;
    let parts = DACL_SECURITY_INFORMATION | PROTECTED_DACL_SECURITY_INFORMATION;

    // Like `chmod`, `SetKernelObjectSecurity` doesn't change the files in a directory.
    // SAFETY: `file` keeps its handle open, and `descriptor` owns a valid security descriptor.
    check(unsafe { SetKernelObjectSecurity(file.as_raw_handle(), parts, descriptor.0) })
}

pub(in crate::files) fn access(path: &Path) -> io::Result<Access> {
    let Grants { owner, others } = read_grants(path)?;
    let granted = others.values().fold(0, |all, rights| all | rights);

    // Only a directory gets execute bits.
    let (mut mode, traverse_rights) =
        if path.is_dir() { (PRIVATE_DIRECTORY, TRAVERSE_RIGHTS) } else { (PRIVATE, 0) };
    for (rights, bits) in [(READ_RIGHTS, 0o044), (WRITE_RIGHTS, 0o022), (traverse_rights, 0o011)] {
        if granted & rights != 0 {
            mode |= bits;
        }
    }
    Ok(Access { owner: User(owner), mode })
}

/// Reads the owner and the ACL of a file or directory.
fn read_grants(path: &Path) -> io::Result<Grants> {
    let file = open(path, READ_CONTROL)?;
    let mut owner_sid: PSID = null_mut();
    let mut acl: *mut ACL = null_mut();
    let mut descriptor = LocalMemory(null_mut());
    // SAFETY: `file` keeps its handle open, and each output pointer is null or valid for a write.
    check_code(unsafe {
        GetSecurityInfo(
            file.as_raw_handle(),
            SE_FILE_OBJECT,
            OWNER_SECURITY_INFORMATION | DACL_SECURITY_INFORMATION,
            &raw mut owner_sid,
            null_mut(),
            &raw mut acl,
            null_mut(),
            &raw mut descriptor.0,
        )
    })?;

    // A FAT file system has neither owners nor ACLs, so everyone owns its files and has full access.
    let owner = if owner_sid.is_null() {
        EVERYONE.to_owned()
    } else {
        // SAFETY: `owner_sid` points to a SID inside `descriptor`, which lives until this function returns.
        unsafe { sid_to_string(owner_sid) }?
    };
    if acl.is_null() {
        return Ok(Grants { owner, others: [(EVERYONE.to_owned(), GENERIC_ALL)].into() });
    }

    // SAFETY: `acl` points to an ACL inside `descriptor`, which lives until this function returns.
    let mut others = unsafe { allowed_rights(acl) }?;
    others.remove(&current_user());
    if owner != EVERYONE {
        others.remove(&owner);
    }
    others.retain(|user, _| !TRUSTED_SIDS.contains(&user.as_str()));
    Ok(Grants { owner, others })
}

/// Returns the access rights that an ACL allows for each SID. Inherit-only entries are included, and entries
/// that deny access are ignored.
///
/// # Safety
///
/// `acl` must point to a valid ACL.
unsafe fn allowed_rights(acl: *const ACL) -> io::Result<BTreeMap<UserId, u32>> {
    let mut rights = BTreeMap::new();

    // SAFETY: the caller guarantees that `acl` is valid, so `GetAce` returns pointers to its entries. Every
    // entry starts with an `ACE_HEADER`. An entry of one of the `ALLOW_ACE_TYPES` has the layout of
    // `ACCESS_ALLOWED_ACE`, with a SID that starts at `SidStart`.
    unsafe {
        for index in 0..(*acl).AceCount {
            let mut entry = null_mut();
            check(GetAce(acl, index.into(), &raw mut entry))?;
            if !ALLOW_ACE_TYPES.contains(&(*entry.cast::<ACE_HEADER>()).AceType) {
                continue;
            }

            let entry = entry.cast::<ACCESS_ALLOWED_ACE>();
            let sid = sid_to_string((&raw mut (*entry).SidStart).cast())?;
            *rights.entry(sid).or_default() |= (*entry).Mask;
        }
    }
    Ok(rights)
}

pub(in crate::files) fn current_user() -> UserId {
    read_token_user().expect("a process can read its own token")
}

/// Returns the user in the access token of this process.
fn read_token_user() -> io::Result<UserId> {
    let mut token = null_mut();
    // SAFETY: the pseudo handle of the current process is always valid. If `OpenProcessToken` succeeds,
    // `token` is a new handle that nothing else owns.
    let token = unsafe {
        check(OpenProcessToken(GetCurrentProcess(), TOKEN_QUERY, &raw mut token))?;
        OwnedHandle::from_raw_handle(token)
    };

    // The buffer is aligned for a `TOKEN_USER`, and is large enough for it and the longest SID (68 bytes).
    let mut buffer = [0u64; 16];
    let size = size_of_val(&buffer) as u32;
    let info = buffer.as_mut_ptr();
    let mut len = 0;

    // SAFETY: `token` is open, and `info` is valid for writes of `size` bytes. If `GetTokenInformation`
    // succeeds, the buffer starts with a `TOKEN_USER` whose SID points into the same buffer.
    unsafe {
        check(GetTokenInformation(token.as_raw_handle(), TokenUser, info.cast(), size, &raw mut len))?;
        sid_to_string((*info.cast::<TOKEN_USER>()).User.Sid)
    }
}

pub(in crate::files) fn is_current_user(user: &UserId) -> bool {
    *user == current_user() || (user == ADMINISTRATORS && is_member_of(user))
}

/// Returns whether a group is enabled in the access token of the calling thread.
fn is_member_of(group: &UserId) -> bool {
    let Ok(sid) = parse_sid(group) else { return false };
    let mut is_member = 0;
    // SAFETY: `sid` owns a valid SID, `is_member` is valid for a write, and a null handle selects the calling
    // thread's token.
    unsafe { CheckTokenMembership(null_mut(), sid.0, &raw mut is_member) != 0 && is_member != 0 }
}

pub(in crate::files) fn user_name(user: &UserId) -> String {
    // The lookup fails for an account of another machine, which is then shown by its SID.
    look_up_account(user).unwrap_or_else(|_| user.clone())
}

/// Returns the name of an account as `DOMAIN\name`, or as `name` if the account has no domain.
fn look_up_account(user: &UserId) -> io::Result<String> {
    /// `UNLEN`, the maximum length of a user name, plus the terminator.
    const NAME_CAPACITY: usize = 257;

    let sid = parse_sid(user)?;
    let mut name = [0; NAME_CAPACITY];
    let mut domain = [0; NAME_CAPACITY];
    let mut name_len = name.len() as u32;
    let mut domain_len = domain.len() as u32;
    let mut account_type = 0;

    // SAFETY: `sid` owns a valid SID, `name` has `name_len` elements, and `domain` has `domain_len` elements.
    check(unsafe {
        LookupAccountSidW(
            null(),
            sid.0,
            name.as_mut_ptr(),
            &raw mut name_len,
            domain.as_mut_ptr(),
            &raw mut domain_len,
            &raw mut account_type,
        )
    })?;

    let parts = [&domain[..domain_len as usize], &name[..name_len as usize]].map(String::from_utf16_lossy);
    Ok(parts.join("\\").trim_start_matches('\\').to_owned())
}

pub(in crate::files) fn describe_mode(_: u32) -> String {
    "its access control list allows that".to_owned()
}

pub(in crate::files) fn command_to_restrict(paths: &[&Path], _: u32) -> String {
    paths.iter().map(|path| icacls_command(path)).collect::<Vec<_>>().join("; ")
}

/// Returns a command that grants the current user full access to `path`, and revokes the access of other
/// users.
fn icacls_command(path: &Path) -> String {
    let inheritance = if path.is_dir() { "(OI)(CI)" } else { "" };
    let others = read_grants(path).map(|grants| grants.others).unwrap_or_default();
    let removals: String = others.keys().map(|user| format!(" /remove:g \"*{user}\"")).collect();

    format!(
        "icacls {} /inheritance:r /grant:r \"*{}:{inheritance}F\"{removals}",
        quoted_path(path),
        current_user()
    )
}

pub(in crate::files) fn command_to_take_ownership(paths: &[&Path]) -> String {
    let takeown: String = paths.iter().map(|path| format!("takeown /f {}; ", quoted_path(path))).collect();
    takeown + &command_to_restrict(paths, PRIVATE)
}

/// Converts a SID from its string form to its binary form.
fn parse_sid(text: &str) -> io::Result<LocalMemory> {
    let text = wide(text);
    let mut sid = LocalMemory(null_mut());
    // SAFETY: `wide` terminates `text`, and `sid.0` is valid for the write of the result.
    check(unsafe { ConvertStringSidToSidW(text.as_ptr(), &raw mut sid.0) })?;
    Ok(sid)
}

/// Converts a SID from its binary form to its string form.
///
/// # Safety
///
/// `sid` must point to a valid SID.
unsafe fn sid_to_string(sid: PSID) -> io::Result<String> {
    let mut text = null_mut();
    // SAFETY: the caller guarantees that `sid` is valid. If `ConvertSidToStringSidW` succeeds, `text` is a
    // null-terminated UTF-16 string, which `_allocation` frees only after the string has been copied.
    unsafe {
        check(ConvertSidToStringSidW(sid, &raw mut text))?;
        let _allocation = LocalMemory(text.cast());
        let len = (0..).take_while(|index| *text.add(*index) != 0).count();
        Ok(String::from_utf16_lossy(slice::from_raw_parts(text, len)))
    }
}

/// Checks the result of a Win32 function that returns an error code instead of a `BOOL`.
fn check_code(code: u32) -> io::Result<()> {
    if code == 0 { Ok(()) } else { Err(io::Error::from_raw_os_error(code.cast_signed())) }
}
