//! The flags of the functions, with the values of `ncrypt.h`.

use crate::error::{KspError, Result};

/// `NCRYPT_PAD_PKCS1_FLAG`.
pub const PAD_PKCS1: u32 = 0x2;
/// `NCRYPT_PAD_PSS_FLAG`.
pub const PAD_PSS: u32 = 0x8;
/// `NCRYPT_NO_KEY_VALIDATION`, which has no effect.
pub const NO_KEY_VALIDATION: u32 = 0x8;
/// `NCRYPT_MACHINE_KEY_FLAG`. Keys of the machine and of the user are the same.
pub const MACHINE_KEY: u32 = 0x20;
/// `NCRYPT_SILENT_FLAG`, which has no effect, since the provider has no windows.
pub const SILENT: u32 = 0x40;
/// `NCRYPT_OVERWRITE_KEY_FLAG`.
pub const OVERWRITE_KEY: u32 = 0x80;
/// `NCRYPT_WRITE_KEY_TO_LEGACY_STORE_FLAG`, which has no effect.
pub const WRITE_KEY_TO_LEGACY_STORE: u32 = 0x200;
/// `NCRYPT_PERSIST_ONLY_FLAG`, which marks a property of the application.
pub const PERSIST_ONLY: u32 = 0x4000_0000;
/// `NCRYPT_PERSIST_FLAG`.
pub const PERSIST: u32 = 0x8000_0000;
/// The `SECURITY_INFORMATION` that selects parts of a security descriptor.
pub const SECURITY_INFORMATION: u32 = 0x1f;

/// Fails with [`KspError::BadFlags`] if there are other flags than [`SILENT`] and those in `allowed`.
pub fn check(flags: u32, allowed: u32) -> Result<()> {
    if flags & !(allowed | SILENT) == 0 { Ok(()) } else { Err(KspError::BadFlags) }
}
