//! The entry points that operate on a key. They ignore the provider's handle, because the caller may already
//! have freed the provider.

use std::ffi::c_void;

use windows_sys::Win32::Security::Cryptography::{
    BCRYPT_PKCS1_PADDING_INFO, BCRYPT_PSS_PADDING_INFO, BCryptBufferDesc,
};
use windows_sys::core::{HRESULT, PCWSTR};

use super::memory::{Output, read_bytes, read_optional_string, read_string};
use super::{KEYS, guard};
use crate::error::{KspError, Result};
use crate::flags::{PAD_PKCS1, PAD_PSS, SILENT};
use crate::padding::Padding;

/// Implements `NCryptGetProperty` for a key.
///
/// # Safety
///
/// `name` must be null or a terminated string, and `output`, `capacity` and `len` must satisfy
/// [`Output::new`].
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
        // SAFETY: the caller guarantees that `name` is null or a terminated string.
        let name = unsafe { read_string(name) }?;
        // SAFETY: the caller guarantees that `output` is null or holds `capacity` bytes, and that `len` is
        // null or writable.
        let output = unsafe { Output::new(output, capacity, len) }?;

        output.write(&KEYS.get(key)?.property(&name, flags)?)
    })
}

/// Implements `NCryptSetProperty` for a key.
///
/// # Safety
///
/// `name` must be null or a terminated string, and `value` must be null or point to `len` bytes.
pub(super) unsafe extern "system" fn set_property(
    _provider: usize,
    key: usize,
    name: PCWSTR,
    value: *const u8,
    len: u32,
    flags: u32,
) -> HRESULT {
    guard("SetKeyProperty", || {
        // SAFETY: the caller guarantees that `name` is null or a terminated string.
        let name = unsafe { read_string(name) }?;
        // SAFETY: the caller guarantees that `value` is null or points to `len` bytes.
        let value = unsafe { read_bytes(value, len) }?;

        KEYS.get(key)?.set_property(&name, value, flags)
    })
}

/// Implements `NCryptFinalizeKey`, which generates the key in the cluster.
pub(super) extern "system" fn finalize(_provider: usize, key: usize, flags: u32) -> HRESULT {
    guard("FinalizeKey", || KEYS.get(key)?.finalize(flags))
}

/// Implements `NCryptDeleteKey`. If the deletion succeeds, the key's handle is freed too.
pub(super) extern "system" fn delete(_provider: usize, key: usize, flags: u32) -> HRESULT {
    guard("DeleteKey", || {
        KEYS.get(key)?.delete(flags)?;
        KEYS.remove(key).map(drop)
    })
}

/// Implements `NCryptFreeObject` for a key.
pub(super) extern "system" fn free(_provider: usize, key: usize) -> HRESULT {
    guard("FreeKey", || KEYS.remove(key).map(drop))
}

/// Implements `NCryptExportKey`. Only the public key can be exported, and never wrapped.
///
/// # Safety
///
/// `blob_type` must be null or a terminated string, and `output`, `capacity` and `len` must satisfy
/// [`Output::new`].
pub(super) unsafe extern "system" fn export(
    _provider: usize,
    key: usize,
    wrapping_key: usize,
    blob_type: PCWSTR,
    _parameters: *const BCryptBufferDesc,
    output: *mut u8,
    capacity: u32,
    len: *mut u32,
    flags: u32,
) -> HRESULT {
    guard("ExportKey", || {
        // SAFETY: the caller guarantees that `blob_type` is null or a terminated string.
        let blob_type = unsafe { read_string(blob_type) }?;
        // SAFETY: the caller guarantees that `output` is null or holds `capacity` bytes, and that `len` is
        // null or writable.
        let output = unsafe { Output::new(output, capacity, len) }?;

        let key = KEYS.get(key)?;
        if wrapping_key != 0 {
            return Err(KspError::NotSupported);
        }
        output.write(&key.export(&blob_type, flags)?)
    })
}

/// Implements `NCryptSignHash`. If `output` is null, only returns the length of a signature.
///
/// # Safety
///
/// `padding_info` and `flags` must satisfy [`read_padding`], `digest` must be null or point to `digest_len`
/// bytes, and `output`, `capacity` and `len` must satisfy [`Output::new`].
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

        // SAFETY: the caller guarantees that `output` is null or holds `capacity` bytes, and that `len` is
        // null or writable.
        let mut output = unsafe { Output::new(output, capacity, len) }?;
        output.report_len(key.signature_len()?)?;
        if output.is_length_query() {
            return Ok(());
        }

        // SAFETY: the caller guarantees that `padding_info` is null or the structure that `flags` selects.
        let padding = unsafe { read_padding(padding_info, flags) }?;
        // SAFETY: the caller guarantees that `digest` is null or points to `digest_len` bytes.
        let digest = unsafe { read_bytes(digest, digest_len) }?;

        output.write(&key.sign(&padding, digest)?)
    })
}

/// Implements `NCryptVerifySignature`.
///
/// # Safety
///
/// `padding_info` and `flags` must satisfy [`read_padding`]. `digest` and `signature` must each be null or
/// point to as many bytes as their lengths state.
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
        // SAFETY: the caller guarantees that `padding_info` is null or the structure that `flags` selects.
        let padding = unsafe { read_padding(padding_info, flags) }?;
        // SAFETY: the caller guarantees that `digest` is null or points to `digest_len` bytes.
        let digest = unsafe { read_bytes(digest, digest_len) }?;
        // SAFETY: the caller guarantees that `signature` is null or points to `signature_len` bytes.
        let signature = unsafe { read_bytes(signature, signature_len) }?;

        KEYS.get(key)?.verify(&padding, digest, signature)
    })
}

/// Reads the padding information of a signature.
///
/// # Safety
///
/// `info` must be null, or point to a `BCRYPT_PKCS1_PADDING_INFO` if `flags` has `PAD_PKCS1`, or to a
/// `BCRYPT_PSS_PADDING_INFO` if `flags` has `PAD_PSS`. The structure's `pszAlgId` must be null or a
/// terminated string.
unsafe fn read_padding(info: *const c_void, flags: u32) -> Result<Padding> {
    match flags & !SILENT {
        0 => Ok(Padding::None),
        PAD_PKCS1 | PAD_PSS if info.is_null() => Ok(Padding::None),
        // SAFETY: `info` isn't null, so with `PAD_PKCS1` the caller guarantees a `BCRYPT_PKCS1_PADDING_INFO`
        // whose string is null or terminated.
        PAD_PKCS1 => unsafe {
            let info = info.cast::<BCRYPT_PKCS1_PADDING_INFO>().read_unaligned();
            Ok(Padding::Pkcs1 { hash: read_optional_string(info.pszAlgId)? })
        },
        // SAFETY: `info` isn't null, so with `PAD_PSS` the caller guarantees a `BCRYPT_PSS_PADDING_INFO`
        // whose string is null or terminated.
        PAD_PSS => unsafe {
            let info = info.cast::<BCRYPT_PSS_PADDING_INFO>().read_unaligned();
            Ok(Padding::Pss { hash: read_string(info.pszAlgId)?, salt: info.cbSalt })
        },
        _ => Err(KspError::BadFlags),
    }
}
