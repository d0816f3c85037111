//! Reads the Credential Manager.

use strongroom_model::{Blob, wipe};
use windows_sys::Win32::Security::Credentials::{CRED_TYPE_GENERIC, CredFree, CredReadW};

use super::memory::{optional_text, wide};
use crate::credentials::GenericCredential;

/// Returns the generic credential with this name, of the account that runs the thread.
pub(super) fn read(target: &str) -> Option<GenericCredential> {
    let mut found = std::ptr::null_mut();
    // SAFETY: the name ends with NUL, and `found` is a variable for the result.
    if unsafe { CredReadW(wide(target).as_ptr(), CRED_TYPE_GENERIC, 0, &raw mut found) } == 0 {
        return None;
    }
    // SAFETY: after a success, `found` is a credential in our own memory, whose pointers are null or valid
    // until `CredFree`.
    unsafe {
        let credential = found.read();
        let user = optional_text(credential.UserName).ok().flatten().unwrap_or_default();
        let mut password = Blob::new();
        if !credential.CredentialBlob.is_null() {
            let len = credential.CredentialBlobSize as usize;
            let stored = std::slice::from_raw_parts_mut(credential.CredentialBlob, len);
            password.extend(stored);
            wipe(stored);
        }
        CredFree(found.cast());
        Some(GenericCredential { user, password })
    }
}
