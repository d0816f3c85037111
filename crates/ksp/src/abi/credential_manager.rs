//! Reads credentials from the Windows Credential Manager.

use strongroom_model::{Blob, wipe};
use windows_sys::Win32::Security::Credentials::{CRED_TYPE_GENERIC, CredFree, CredReadW};

use super::memory::{read_optional_string, wide};
use crate::credentials::GenericCredential;

/// Returns the generic credential named `target` that belongs to the account of the calling thread.
pub(super) fn read(target: &str) -> Option<GenericCredential> {
    let mut pointer = std::ptr::null_mut();
    // SAFETY: `wide` terminates the name, and `pointer` is valid for the write of the result.
    if unsafe { CredReadW(wide(target).as_ptr(), CRED_TYPE_GENERIC, 0, &raw mut pointer) } == 0 {
        return None;
    }

    // SAFETY: `CredReadW` has succeeded, so `pointer` leads to a `CREDENTIALW` that this function owns. Until
    // `CredFree`, its `UserName` is null or a terminated string, and its `CredentialBlob` is null or writable
    // for `CredentialBlobSize` bytes.
    unsafe {
        let credential = pointer.read();
        let user = read_optional_string(credential.UserName).ok().flatten().unwrap_or_default();

        let mut password = Blob::new();
        if !credential.CredentialBlob.is_null() {
            let len = credential.CredentialBlobSize as usize;
            let stored = std::slice::from_raw_parts_mut(credential.CredentialBlob, len);
            password.extend(stored);
            // Wipe Windows' copy of the password before it's freed.
            wipe(stored);
        }

        CredFree(pointer.cast());
        Some(GenericCredential { user, password })
    }
}
