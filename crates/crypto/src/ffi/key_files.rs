//! Decrypts password-protected key files: PKCS#12 (RFC 7292) and encrypted PKCS#8 (RFC 5958).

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
use super::{AwsLcError, check, non_null, take_error};

/// The reason why a password-protected file can't be decrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecryptError {
    /// The MAC of a PKCS#12 file doesn't match.
    WrongPassword,
    /// A PKCS#12 file has more than one private key.
    SeveralKeys,
    /// The file is corrupt, or uses an unsupported algorithm. PKCS#8 has no MAC, so a wrong password for a
    /// PKCS#8 file also causes this error.
    Unreadable,
}

/// Decrypts an EncryptedPrivateKeyInfo, and returns the key in PKCS#8.
///
/// # Errors
///
/// [`DecryptError::Unreadable`] for a wrong password, a corrupt file or an unsupported algorithm.
pub fn decrypt_pkcs8(der: &[u8], password: &CStr) -> Result<Blob, DecryptError> {
    let mut input = CBS { data: der.as_ptr(), len: der.len() };
    // SAFETY: `input` describes `der`, the length comes from `password`, and both outlive the call. AWS-LC
    // returns null or a new key, whose only reference passes to the `Pkey`.
    let key = unsafe {
        let key =
            PKCS8_parse_encrypted_private_key(&raw mut input, password.as_ptr(), password.count_bytes());
        Pkey::from_raw(key)?
    };
    Ok(to_pkcs8(&key)?)
}

/// Decrypts a PKCS#12 file, and returns its contents: first the private key in PKCS#8, if the file has one,
/// and then the certificates in DER.
///
/// # Errors
///
/// Any variant of [`DecryptError`].
pub fn decrypt_pkcs12(file: &[u8], password: &CStr) -> Result<Vec<Blob>, DecryptError> {
    // SAFETY: `OPENSSL_sk_new_null` has no preconditions.
    let certificates = Certificates(non_null(unsafe { OPENSSL_sk_new_null() })?);
    let mut input = CBS { data: file.as_ptr(), len: file.len() };
    let mut key = ptr::null_mut();

    // SAFETY: `input` describes `file`, and `certificates` owns a valid stack. On success, this function owns
    // the key, and the stack owns the certificates. On failure, AWS-LC has freed both.
    let code = unsafe {
        PKCS12_get_key_and_certs(
            &raw mut key,
            certificates.0.as_ptr().cast(),
            &raw mut input,
            password.as_ptr(),
        )
    };
    if code != 1 {
        return Err(take_pkcs12_error());
    }

    let mut objects = Vec::new();
    if !key.is_null() {
        // SAFETY: `PKCS12_get_key_and_certs` has returned a new key, whose only reference passes to the
        // `Pkey`.
        let key = unsafe { Pkey::from_raw(key) }?;
        objects.push(to_pkcs8(&key)?);
    }

    for certificate in certificates.iter() {
        let mut der = ptr::null_mut();
        // SAFETY: The stack keeps the certificate alive. `der` is null, so AWS-LC allocates the buffer.
        let len =
            usize::try_from(unsafe { i2d_X509(certificate, &raw mut der) }).map_err(|_| take_error())?;
        let der = non_null(der)?.as_ptr();

        // SAFETY: `i2d_X509` has written `len` bytes to `der`. The bytes are copied before the buffer is
        // freed.
        unsafe {
            objects.push(Blob::from(slice::from_raw_parts(der, len)));
            OPENSSL_free(der.cast());
        }
    }
    Ok(objects)
}

impl From<AwsLcError> for DecryptError {
    fn from(_: AwsLcError) -> Self {
        Self::Unreadable
    }
}

/// A `STACK_OF(X509)` that owns its certificates.
struct Certificates(NonNull<OPENSSL_STACK>);

impl Certificates {
    fn iter(&self) -> impl Iterator<Item = *mut X509> {
        // SAFETY: `self` owns a valid stack.
        let count = unsafe { OPENSSL_sk_num(self.0.as_ptr()) };
        // SAFETY: The iterator borrows `self`, which keeps the stack alive, and `index` is below `count`.
        (0..count).map(|index| unsafe { OPENSSL_sk_value(self.0.as_ptr(), index) }.cast())
    }
}

impl Drop for Certificates {
    fn drop(&mut self) {
        for certificate in self.iter() {
            // SAFETY: The stack owns each certificate, and no other code holds a pointer to a certificate.
            unsafe { X509_free(certificate) };
        }
        // SAFETY: `self` is the only owner of the stack. `OPENSSL_sk_free` doesn't touch the freed elements.
        unsafe { OPENSSL_sk_free(self.0.as_ptr()) };
    }
}

/// Returns the reason why `PKCS12_get_key_and_certs` failed, and clears the error queue.
fn take_pkcs12_error() -> DecryptError {
    // SAFETY: `ERR_peek_error` has no preconditions, and only reads the calling thread's error queue.
    let reason = ERR_GET_REASON(unsafe { ERR_peek_error() });
    take_error();

    match reason {
        PKCS8_R_INCORRECT_PASSWORD => DecryptError::WrongPassword,
        PKCS8_R_MULTIPLE_PRIVATE_KEYS_IN_PKCS12 => DecryptError::SeveralKeys,
        _ => DecryptError::Unreadable,
    }
}

/// Encodes a private key as an unencrypted PKCS#8 PrivateKeyInfo.
fn to_pkcs8(key: &Pkey) -> Result<Blob, AwsLcError> {
    // The builder is a `CBB`, AWS-LC's growable buffer, so any initial capacity works.
    let initial_capacity = 1;
    let mut output = MaybeUninit::<CBB>::uninit();
    let output = output.as_mut_ptr();

    // SAFETY: `CBB_init` initializes the builder, which isn't moved until `CBB_cleanup` wipes and frees its
    // buffer. After a successful encoding, `CBB_data` points to `CBB_len` initialized bytes.
    unsafe {
        check(CBB_init(output, initial_capacity))?;
        let encoded = check(EVP_marshal_private_key(output, key.as_ptr()))
            .map(|()| Blob::from(slice::from_raw_parts(CBB_data(output), CBB_len(output))));
        CBB_cleanup(output);
        encoded
    }
}
