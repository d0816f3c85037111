//! Decrypts files with a password: PKCS#12 (RFC 7292), and encrypted PKCS#8 (RFC 5958).

use std::ffi::CStr;
use std::mem::MaybeUninit;
use std::ptr::{self, NonNull};
use std::slice;

use aws_lc_sys::{
    CBB, CBB_cleanup, CBB_data, CBB_init, CBB_len, CBS, ERR_GET_REASON, ERR_peek_error,
    EVP_marshal_private_key, OPENSSL_STACK, OPENSSL_free, OPENSSL_sk_free, OPENSSL_sk_new_null,
    OPENSSL_sk_num, OPENSSL_sk_value, PKCS8_R_INCORRECT_PASSWORD, PKCS8_R_MULTIPLE_PRIVATE_KEYS_IN_PKCS12,
    PKCS8_parse_encrypted_private_key, PKCS12_get_key_and_certs, X509, X509_free, i2d_X509,
};
use strongroom_model::Blob;

use super::pkey::Pkey;
use super::{Failed, check, failed, non_null};

/// The reason why a file with a password can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecryptError {
    /// The MAC of a PKCS#12 file doesn't match.
    WrongPassword,
    /// A PKCS#12 file has more than one private key.
    SeveralKeys,
    /// The file is damaged, or has an unsupported algorithm. PKCS#8 has no MAC, so a wrong password looks the
    /// same there.
    Unreadable,
}

/// Decrypts an EncryptedPrivateKeyInfo, and returns the key in PKCS#8.
///
/// # Errors
///
/// [`DecryptError::Unreadable`].
pub fn decrypt_pkcs8(der: &[u8], password: &CStr) -> Result<Blob, DecryptError> {
    let mut input = CBS { data: der.as_ptr(), len: der.len() };
    // SAFETY: `input` describes `der`, and the length is that of `password`. Both outlive the call.
    let key = unsafe {
        PKCS8_parse_encrypted_private_key(&raw mut input, password.as_ptr(), password.count_bytes())
    };
    Ok(to_pkcs8(&Pkey::owning(key)?)?)
}

/// Decrypts a PKCS#12 file. Returns its private key in PKCS#8, if it has one, and its certificates in DER.
///
/// # Errors
///
/// [`DecryptError`].
pub fn decrypt_pkcs12(file: &[u8], password: &CStr) -> Result<Vec<Blob>, DecryptError> {
    // SAFETY: the function has no preconditions.
    let certificates = Certificates(non_null(unsafe { OPENSSL_sk_new_null() })?);
    let mut input = CBS { data: file.as_ptr(), len: file.len() };
    let mut key = ptr::null_mut();

    // SAFETY: `input` describes `file`, and the stack is live. After a success, the caller owns the key and
    // the certificates. After a failure, AWS-LC has freed them.
    let code = unsafe {
        PKCS12_get_key_and_certs(
            &raw mut key,
            certificates.0.as_ptr().cast(),
            &raw mut input,
            password.as_ptr(),
        )
    };
    if code != 1 {
        return Err(take_reason());
    }

    let mut objects = Vec::new();
    if !key.is_null() {
        objects.push(to_pkcs8(&Pkey::owning(key)?)?);
    }
    for certificate in certificates.iter() {
        let mut der = ptr::null_mut();
        // SAFETY: the stack keeps the certificate alive. With a null output, AWS-LC allocates the buffer.
        let len = usize::try_from(unsafe { i2d_X509(certificate, &raw mut der) }).map_err(|_| failed())?;
        let der = non_null(der)?.as_ptr();
        // SAFETY: AWS-LC has written `len` bytes to the buffer, which nothing uses after it's freed.
        unsafe {
            objects.push(Blob::from(slice::from_raw_parts(der, len)));
            OPENSSL_free(der.cast());
        }
    }
    Ok(objects)
}

impl From<Failed> for DecryptError {
    fn from(_: Failed) -> Self {
        Self::Unreadable
    }
}

/// A stack that owns its certificates.
struct Certificates(NonNull<OPENSSL_STACK>);

impl Certificates {
    fn iter(&self) -> impl Iterator<Item = *mut X509> {
        // SAFETY: the stack is live.
        let count = unsafe { OPENSSL_sk_num(self.0.as_ptr()) };
        // SAFETY: the stack is live while the iterator borrows it, and each index is below its count.
        (0..count).map(|index| unsafe { OPENSSL_sk_value(self.0.as_ptr(), index) }.cast())
    }
}

impl Drop for Certificates {
    fn drop(&mut self) {
        for certificate in self.iter() {
            // SAFETY: the stack owns each certificate, and no other code has a pointer to one.
            unsafe { X509_free(certificate) };
        }
        // SAFETY: this value owns the stack. The function doesn't touch the freed elements.
        unsafe { OPENSSL_sk_free(self.0.as_ptr()) };
    }
}

/// Returns the reason for the failure of `PKCS12_get_key_and_certs`, and empties the error queue.
fn take_reason() -> DecryptError {
    // SAFETY: the function only reads this thread's error queue.
    let reason = ERR_GET_REASON(unsafe { ERR_peek_error() });
    failed();

    match reason {
        PKCS8_R_INCORRECT_PASSWORD => DecryptError::WrongPassword,
        PKCS8_R_MULTIPLE_PRIVATE_KEYS_IN_PKCS12 => DecryptError::SeveralKeys,
        _ => DecryptError::Unreadable,
    }
}

fn to_pkcs8(key: &Pkey) -> Result<Blob, Failed> {
    let mut output = MaybeUninit::<CBB>::uninit();
    let output = output.as_mut_ptr();

    // SAFETY: `CBB_init` initializes the builder, which stays in its place until `CBB_cleanup` wipes and
    // frees its buffer. After a successful encoding, that buffer has `CBB_len` bytes.
    unsafe {
        check(CBB_init(output, 1))?;
        let encoded = check(EVP_marshal_private_key(output, key.as_ptr()))
            .map(|()| Blob::from(slice::from_raw_parts(CBB_data(output), CBB_len(output))));
        CBB_cleanup(output);
        encoded
    }
}
