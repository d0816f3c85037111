//! The flags that the provider's functions accept, with their values from `ncrypt.h`.

use crate::error::{KspError, Result};

/// The empty set of flags.
pub const NONE: u32 = 0;
/// `NCRYPT_PAD_PKCS1_FLAG`: an RSA signature uses PKCS#1 v1.5 padding.
pub const PAD_PKCS1: u32 = 0x2;
/// `NCRYPT_PAD_PSS_FLAG`: an RSA signature uses PSS padding.
pub const PAD_PSS: u32 = 0x8;
/// `NCRYPT_NO_KEY_VALIDATION`, which the provider accepts and ignores.
pub const NO_KEY_VALIDATION: u32 = 0x8;
/// `NCRYPT_MACHINE_KEY_FLAG`: the key belongs to the machine instead of the user. The provider shows the same
/// keys with and without this flag.
pub const MACHINE_KEY: u32 = 0x20;
/// `NCRYPT_SILENT_FLAG`, which has no effect because the provider never shows a dialog.
pub const SILENT: u32 = 0x40;
/// `NCRYPT_OVERWRITE_KEY_FLAG`: a new key replaces an existing key with the same name.
pub const OVERWRITE_KEY: u32 = 0x80;
/// `NCRYPT_WRITE_KEY_TO_LEGACY_STORE_FLAG`, which the provider accepts and ignores.
pub const WRITE_KEY_TO_LEGACY_STORE: u32 = 0x200;
/// `NCRYPT_PERSIST_ONLY_FLAG`: the property is defined by the application, not by the provider.
pub const PERSIST_ONLY: u32 = 0x4000_0000;
/// `NCRYPT_PERSIST_FLAG`, which the provider accepts and ignores when a property is set.
pub const PERSIST: u32 = 0x8000_0000;
/// The mask of the `SECURITY_INFORMATION` flags, which select parts of a security descriptor.
pub const SECURITY_INFORMATION: u32 = 0x1f;

/// Fails with [`KspError::BadFlags`] if `flags` contains anything other than `allowed` and [`SILENT`].
pub fn check(flags: u32, allowed: u32) -> Result<()> {
    if flags & !(allowed | SILENT) == 0 { Ok(()) } else { Err(KspError::BadFlags) }
}
