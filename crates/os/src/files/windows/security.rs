//! Translates between modes and access control lists. Lists are written in the Security Descriptor Definition
//! Language (<https://learn.microsoft.com/windows/win32/secauthz/security-descriptor-string-format>).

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
use crate::files::{Access, PRIVATE, PRIVATE_FOLDER, User};
use crate::terminal::quoted;
use crate::windows::check;

/// A security identifier (SID) as text.
pub(in crate::files) type UserId = String;

pub(in crate::files) const BEFORE_USER_NAME: &str = "the user";

const EVERYONE: &str = "S-1-1-0";
const ADMINISTRATORS: &str = "S-1-5-32-544";
/// Who doesn't count as another user: the system, the administrators, and two placeholders for the owner.
const TRUSTED: [&str; 4] = ["S-1-5-18", ADMINISTRATORS, "S-1-3-0", "S-1-3-4"];
/// `ACCESS_ALLOWED_ACE_TYPE` and `ACCESS_ALLOWED_CALLBACK_ACE_TYPE`, which begin alike.
const ALLOWING: [u8; 2] = [0, 9];
const READING: u32 = FILE_READ_DATA | GENERIC_READ | GENERIC_ALL;
const WRITING: u32 = FILE_WRITE_DATA
    | FILE_APPEND_DATA
    | FILE_DELETE_CHILD
    | DELETE
    | WRITE_DAC
    | WRITE_OWNER
    | GENERIC_WRITE
    | GENERIC_ALL;
const PASSING: u32 = FILE_TRAVERSE | GENERIC_EXECUTE | GENERIC_ALL;

/// Memory that the system has allocated for a result.
struct Local(*mut c_void);

/// The owner of a file, and the rights that its list grants to others.
struct Grants {
    owner: UserId,
    others: BTreeMap<UserId, u32>,
}

impl Drop for Local {
    fn drop(&mut self) {
        // SAFETY: the pointer is null, or from a call that asks for `LocalFree`.
        unsafe { LocalFree(self.0) };
    }
}

/// Calls `create` with the attributes of a new file or folder. They are null if others may read it, so that
/// it inherits.
pub(super) fn with_attributes<T>(
    mode: u32,
    is_folder: bool,
    create: impl FnOnce(*const SECURITY_ATTRIBUTES) -> io::Result<T>,
) -> io::Result<T> {
    if mode & 0o004 != 0 {
        return create(null());
    }
    let descriptor = descriptor(mode, is_folder)?;
    let length = size_of::<SECURITY_ATTRIBUTES>() as u32;
    create(&SECURITY_ATTRIBUTES { nLength: length, lpSecurityDescriptor: descriptor.0, bInheritHandle: 0 })
}

/// Returns a security descriptor that inherits nothing. What is created in a folder is private, unless others
/// may read the folder.
fn descriptor(mode: u32, is_folder: bool) -> io::Result<Local> {
    let user = current_user();
    let passed_on = if is_folder { "OICI" } else { "" };
    let mut text = format!("O:{user}D:P");
    text.extend([&user, "SY", "BA"].map(|trustee| format!("(A;{passed_on};FA;;;{trustee})")));
    let rights = [(0o004, "FR"), (0o002, "FW"), (0o001, "FX")];
    let rights: String = rights.iter().filter(|(bit, _)| mode & bit != 0).map(|(_, right)| *right).collect();
    if !rights.is_empty() {
        text += &format!("(A;{};{rights};;;WD)", if mode & 0o004 == 0 { "" } else { passed_on });
    }
    let text = wide(text);
    let mut made = Local(null_mut());
    // SAFETY: the text ends with a zero, and the size is optional.
    check(unsafe {
        ConvertStringSecurityDescriptorToSecurityDescriptorW(
            text.as_ptr(),
            SDDL_REVISION_1,
            &raw mut made.0,
            null_mut(),
        )
    })?;
    Ok(made)
}

pub(in crate::files) fn set_mode_of(_: &File, path: &Path, mode: u32) -> io::Result<()> {
    // The open handle lacks the right to change the list.
    set_mode(path, mode)
}

pub(in crate::files) fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    let file = open(path, READ_CONTROL | WRITE_DAC)?;
    let descriptor = descriptor(mode, path.is_dir())?;
    let parts = DACL_SECURITY_INFORMATION | PROTECTED_DACL_SECURITY_INFORMATION;
    // SAFETY: the handle is open, and the descriptor is valid. Like `chmod`, the call leaves a folder's files
    // as they are.
    check(unsafe { SetKernelObjectSecurity(file.as_raw_handle(), parts, descriptor.0) })
}

pub(in crate::files) fn access(path: &Path) -> io::Result<Access> {
    let Grants { owner, others } = grants(path)?;
    let granted = others.values().fold(0, |all, rights| all | rights);
    let (own, passing) = if path.is_dir() { (PRIVATE_FOLDER, PASSING) } else { (PRIVATE, 0) };
    let bits = [(READING, 0o044), (WRITING, 0o022), (passing, 0o011)];
    let mode =
        bits.iter().filter(|(rights, _)| granted & rights != 0).fold(own, |mode, (_, bits)| mode | bits);
    Ok(Access { owner: User(owner), mode })
}

/// Reads the list of a file. Entries that a folder only passes on count, too, and entries that deny don't.
fn grants(path: &Path) -> io::Result<Grants> {
    let file = open(path, READ_CONTROL)?;
    let mut owner: PSID = null_mut();
    let mut list: *mut ACL = null_mut();
    let mut descriptor = Local(null_mut());
    let parts = OWNER_SECURITY_INFORMATION | DACL_SECURITY_INFORMATION;
    // SAFETY: the handle is open. The owner and the list are null or point into the descriptor, which
    // outlives them. An entry of an allowing type has a SID from `SidStart` on.
    unsafe {
        check_code(GetSecurityInfo(
            file.as_raw_handle(),
            SE_FILE_OBJECT,
            parts,
            &raw mut owner,
            null_mut(),
            &raw mut list,
            null_mut(),
            &raw mut descriptor.0,
        ))?;
        // FAT has neither owners nor lists.
        let owner = if owner.is_null() { EVERYONE.to_owned() } else { sid_text(owner)? };
        if list.is_null() {
            return Ok(Grants { owner, others: [(EVERYONE.to_owned(), GENERIC_ALL)].into() });
        }
        let mut others = BTreeMap::new();
        for index in 0..(*list).AceCount {
            let mut entry = null_mut();
            check(GetAce(list, index.into(), &raw mut entry))?;
            if ALLOWING.contains(&(*entry.cast::<ACE_HEADER>()).AceType) {
                let entry = entry.cast::<ACCESS_ALLOWED_ACE>();
                *others.entry(sid_text((&raw mut (*entry).SidStart).cast())?).or_default() |= (*entry).Mask;
            }
        }
        let own = current_user();
        let is_owner = |user: &UserId| *user == owner && owner != EVERYONE;
        others.retain(|user, _| *user != own && !is_owner(user) && !TRUSTED.contains(&user.as_str()));
        Ok(Grants { owner, others })
    }
}

pub(in crate::files) fn current_user() -> UserId {
    let read = || {
        let mut token = null_mut();
        // This is aligned for a pointer, and has room for the longest SID, of 68 bytes.
        let mut buffer = [0u64; 16];
        let mut len = 0;
        let size = size_of_val(&buffer) as u32;
        let found = buffer.as_mut_ptr();
        // SAFETY: the token is a new handle. The buffer has the given size, and gets the structure and its
        // SID.
        unsafe {
            check(OpenProcessToken(GetCurrentProcess(), TOKEN_QUERY, &raw mut token))?;
            let token = OwnedHandle::from_raw_handle(token);
            check(GetTokenInformation(token.as_raw_handle(), TokenUser, found.cast(), size, &raw mut len))?;
            sid_text((*found.cast::<TOKEN_USER>()).User.Sid)
        }
    };
    read().expect("a process can read its own token")
}

pub(in crate::files) fn is_current_user(user: &UserId) -> bool {
    let is_member = |group: Local| {
        let mut is_member = 0;
        // SAFETY: the SID is valid, and a null handle means the token of this thread.
        unsafe { CheckTokenMembership(null_mut(), group.0, &raw mut is_member) != 0 && is_member != 0 }
    };
    *user == current_user() || (user == ADMINISTRATORS && parse_sid(user).is_ok_and(is_member))
}

pub(in crate::files) fn user_name(user: &UserId) -> String {
    let look_up = |sid: Local| {
        let mut name = [0; 257];
        let mut domain = [0; 257];
        let mut kind = 0;
        let mut name_len = name.len() as u32;
        let mut domain_len = domain.len() as u32;
        // SAFETY: the SID is valid, and both buffers have the given lengths.
        check(unsafe {
            let name = name.as_mut_ptr();
            let domain = domain.as_mut_ptr();
            LookupAccountSidW(
                null(),
                sid.0,
                name,
                &raw mut name_len,
                domain,
                &raw mut domain_len,
                &raw mut kind,
            )
        })?;
        let parts =
            [&domain[..domain_len as usize], &name[..name_len as usize]].map(String::from_utf16_lossy);
        Ok(parts.join("\\").trim_start_matches('\\').to_owned())
    };
    // An account of another machine has no name here.
    parse_sid(user).and_then(look_up).unwrap_or_else(|_| user.clone())
}

pub(in crate::files) fn describe_mode(_: u32) -> String {
    "its access control list allows that".to_owned()
}

pub(in crate::files) fn command_to_restrict(paths: &[&Path], _: u32) -> String {
    let restrict = |path: &&Path| {
        let passed_on = if path.is_dir() { "(OI)(CI)" } else { "" };
        let others = grants(path).map(|grants| grants.others).unwrap_or_default();
        let removals: String = others.keys().map(|other| format!(" /remove:g \"*{other}\"")).collect();
        format!(
            "icacls {} /inheritance:r /grant:r \"*{}:{passed_on}F\"{removals}",
            argument(path),
            current_user()
        )
    };
    paths.iter().map(restrict).collect::<Vec<_>>().join("; ")
}

pub(in crate::files) fn command_to_take(paths: &[&Path]) -> String {
    let takings: String = paths.iter().map(|path| format!("takeown /f {}; ", argument(path))).collect();
    takings + &command_to_restrict(paths, PRIVATE)
}

fn argument(path: &Path) -> String {
    quoted(&path.display().to_string())
}

fn parse_sid(text: &str) -> io::Result<Local> {
    let text = wide(text);
    let mut sid = Local(null_mut());
    // SAFETY: the text ends with a zero.
    check(unsafe { ConvertStringSidToSidW(text.as_ptr(), &raw mut sid.0) })?;
    Ok(sid)
}

/// Returns a SID as text.
///
/// # Safety
///
/// The pointer must lead to a valid SID.
unsafe fn sid_text(sid: PSID) -> io::Result<String> {
    let mut text = null_mut();
    // SAFETY: the caller promises the SID. The call returns a text that ends with a zero.
    unsafe {
        check(ConvertSidToStringSidW(sid, &raw mut text))?;
        let _freed = Local(text.cast());
        let len = (0..).take_while(|at| *text.add(*at) != 0).count();
        Ok(String::from_utf16_lossy(slice::from_raw_parts(text, len)))
    }
}

fn check_code(code: u32) -> io::Result<()> {
    if code == 0 { Ok(()) } else { Err(io::Error::from_raw_os_error(code.cast_signed())) }
}
