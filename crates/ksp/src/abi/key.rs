//! The functions of the table that take the handle of a key. They ignore that of the provider, which may be
//! freed.

use std::ffi::c_void;

use windows_sys::Win32::Security::Cryptography::{
    BCRYPT_PKCS1_PADDING_INFO, BCRYPT_PSS_PADDING_INFO, BCryptBufferDesc,
};
use windows_sys::core::{HRESULT, PCWSTR};

use super::memory::{Output, bytes, optional_text, text};
use super::{KEYS, guard};
use crate::error::{KspError, Result};
use crate::flags::{PAD_PKCS1, PAD_PSS, SILENT};
use crate::padding::Padding;

pub(super) unsafe extern "system" fn get_property(
    _provider: usize,
    key: usize,
    name: PCWSTR,
    output: *mut u8,
    capacity: u32,
    len: *mut u32,
    flags: u32,
) -> HRESULT {
    guard("GetKeyProperty", || {
        // SAFETY: the caller passes a text.
        let name = unsafe { text(name) }?;
        // SAFETY: the caller passes a buffer of this capacity, and a variable for the length.
        let output = unsafe { Output::new(output, capacity, len) }?;
        output.write(&KEYS.get(key)?.property(&name, flags)?)
    })
}

pub(super) unsafe extern "system" fn set_property(
    _provider: usize,
    key: usize,
    name: PCWSTR,
    value: *const u8,
    len: u32,
    flags: u32,
) -> HRESULT {
    guard("SetKeyProperty", || {
        // SAFETY: the caller passes a text.
        let name = unsafe { text(name) }?;
        // SAFETY: the caller passes a value of this length.
        let value = unsafe { bytes(value, len) }?;
        KEYS.get(key)?.set_property(&name, value, flags)
    })
}

pub(super) extern "system" fn finalize(_provider: usize, key: usize, flags: u32) -> HRESULT {
    guard("FinalizeKey", || KEYS.get(key)?.finalize(flags))
}

/// Frees the handle, too, unless it fails.
pub(super) extern "system" fn delete(_provider: usize, key: usize, flags: u32) -> HRESULT {
    guard("DeleteKey", || {
        KEYS.get(key)?.delete(flags)?;
        KEYS.remove(key).map(drop)
    })
}

pub(super) extern "system" fn free(_provider: usize, key: usize) -> HRESULT {
    guard("FreeKey", || KEYS.remove(key).map(drop))
}

pub(super) unsafe extern "system" fn export(
    _provider: usize,
    key: usize,
    wrapping_key: usize,
    kind: PCWSTR,
    _parameters: *const BCryptBufferDesc,
    output: *mut u8,
    capacity: u32,
    len: *mut u32,
    flags: u32,
) -> HRESULT {
    guard("ExportKey", || {
        // SAFETY: the caller passes a text.
        let kind = unsafe { text(kind) }?;
        // SAFETY: the caller passes a buffer of this capacity, and a variable for the length.
        let output = unsafe { Output::new(output, capacity, len) }?;
        let key = KEYS.get(key)?;
        if wrapping_key != 0 {
            return Err(KspError::NotSupported);
        }
        output.write(&key.export(&kind, flags)?)
    })
}

pub(super) unsafe extern "system" fn sign(
    _provider: usize,
    key: usize,
    padding_info: *const c_void,
    digest: *const u8,
    digest_len: u32,
    output: *mut u8,
    capacity: u32,
    len: *mut u32,
    flags: u32,
) -> HRESULT {
    guard("SignHash", || {
        let key = KEYS.get(key)?;
        // SAFETY: the caller passes a buffer of this capacity, and a variable for the length.
        let mut output = unsafe { Output::new(output, capacity, len) }?;
        if !output.reserve(key.signature_len()?)? {
            return Ok(());
        }
        // SAFETY: the caller passes the structure that the flags name, and a digest of this length.
        let signature = unsafe { key.sign(&padding(padding_info, flags)?, bytes(digest, digest_len)?) }?;
        output.write(&signature)
    })
}

pub(super) unsafe extern "system" fn verify(
    _provider: usize,
    key: usize,
    padding_info: *const c_void,
    digest: *const u8,
    digest_len: u32,
    signature: *const u8,
    signature_len: u32,
    flags: u32,
) -> HRESULT {
    guard("VerifySignature", || {
        // SAFETY: the caller passes the structure that the flags name.
        let padding = unsafe { padding(padding_info, flags) }?;
        // SAFETY: the caller passes a digest of this length.
        let digest = unsafe { bytes(digest, digest_len) }?;
        // SAFETY: the caller passes a signature of this length.
        let signature = unsafe { bytes(signature, signature_len) }?;
        KEYS.get(key)?.verify(&padding, digest, signature)
    })
}

/// Reads the structure that the flags name. `info` must be null, or such a structure with a valid text.
unsafe fn padding(info: *const c_void, flags: u32) -> Result<Padding> {
    match flags & !SILENT {
        0 => Ok(Padding::None),
        PAD_PKCS1 | PAD_PSS if info.is_null() => Ok(Padding::None),
        // SAFETY: this flag names this structure.
        PAD_PKCS1 => unsafe {
            let info = info.cast::<BCRYPT_PKCS1_PADDING_INFO>().read_unaligned();
            Ok(Padding::Pkcs1 { hash: optional_text(info.pszAlgId)? })
        },
        // SAFETY: this flag names this structure.
        PAD_PSS => unsafe {
            let info = info.cast::<BCRYPT_PSS_PADDING_INFO>().read_unaligned();
            Ok(Padding::Pss { hash: text(info.pszAlgId)?, salt: info.cbSalt })
        },
        _ => Err(KspError::BadFlags),
    }
}
