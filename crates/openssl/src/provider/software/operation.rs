//! An operation of another provider with a public key. For a private operation it only checks and keeps the
//! parameters.

use std::ffi::{CStr, CString, c_int};
use std::ptr;

use super::{BeginMessage, Digest, SoftwareKey, created, succeeded};
use crate::error::{Error, Result};
use crate::libcrypto::{Opaque, bytes};
use crate::provider::Provider;
use crate::provider::abi::{Kind, Param, Params};

/// More than the bytes of any name of an algorithm.
const MAX_NAME: usize = 80;

/// What an operation does.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    Sign,
    Verify,
    Recover,
    Encrypt,
    Decrypt,
    SignMessage,
    VerifyMessage,
}

/// An `EVP_PKEY_CTX`.
pub(crate) struct SoftwareOperation {
    provider: &'static Provider,
    context: Opaque,
    /// The owner of the context, if the operation takes a whole message. OpenSSL 3.0 has no other interface
    /// for these.
    owner: Option<Digest>,
}

impl SoftwareOperation {
    pub(crate) fn begin(key: &SoftwareKey, purpose: Purpose) -> Result<Self> {
        let (provider, evp) = (key.provider, &key.provider.evp);
        let begin = match purpose {
            Purpose::Sign => evp.EVP_PKEY_sign_init,
            Purpose::Verify => evp.EVP_PKEY_verify_init,
            Purpose::Recover => evp.EVP_PKEY_verify_recover_init,
            Purpose::Encrypt => evp.EVP_PKEY_encrypt_init,
            Purpose::Decrypt => evp.EVP_PKEY_decrypt_init,
            Purpose::SignMessage => return Self::for_message(key, evp.EVP_DigestSignInit_ex),
            Purpose::VerifyMessage => return Self::for_message(key, evp.EVP_DigestVerifyInit_ex),
        };
        // SAFETY: it's a key, and the context isn't null where it's used.
        unsafe {
            let context = created(
                (evp.EVP_PKEY_CTX_new_from_pkey)(provider.context, key.key, ptr::null()),
                "EVP_PKEY_CTX_new_from_pkey",
            )?;
            let operation = Self { provider, context, owner: None };
            succeeded(begin(context), "operation with the public key").map(|()| operation)
        }
    }

    fn for_message(key: &SoftwareKey, begin: BeginMessage) -> Result<Self> {
        let (provider, mut context) = (key.provider, ptr::null_mut());
        let owner = Digest::empty(provider)?;
        // SAFETY: both pointers are valid objects that OpenSSL created.
        let status = unsafe {
            begin(
                owner.context,
                &mut context,
                ptr::null(),
                provider.context,
                ptr::null(),
                key.key,
                ptr::null(),
            )
        };
        succeeded(status, "operation with the public key").map(|()| Self {
            provider,
            context,
            owner: Some(owner),
        })
    }

    pub(crate) fn duplicate(&self) -> Result<Self> {
        let evp = &self.provider.evp;
        let owner = self.owner.as_ref().map(Digest::duplicate).transpose()?;
        // SAFETY: both pointers are valid contexts that OpenSSL created.
        let context = unsafe {
            owner.as_ref().map_or_else(
                || (evp.EVP_PKEY_CTX_dup)(self.context),
                |owner| (evp.EVP_MD_CTX_get_pkey_ctx)(owner.context),
            )
        };
        Ok(Self { provider: self.provider, context: created(context, "EVP_PKEY_CTX_dup")?, owner })
    }

    /// Reports whether a signature is right.
    pub(crate) fn verifies(&mut self, signature: &[u8], data: &[u8]) -> bool {
        let evp = &self.provider.evp;
        let (verify, context) = self
            .owner
            .as_ref()
            .map_or((evp.EVP_PKEY_verify, self.context), |owner| (evp.EVP_DigestVerify, owner.context));
        // SAFETY: the bytes are there, and the context fits the function.
        unsafe { verify(context, signature.as_ptr(), signature.len(), data.as_ptr(), data.len()) == 1 }
    }

    /// Encrypts, or recovers signed data, as `purpose` says.
    ///
    /// # Safety
    ///
    /// `output` is null or has room for `len` bytes.
    pub(crate) unsafe fn transform(
        &mut self,
        purpose: Purpose,
        input: &[u8],
        output: *mut u8,
        len: &mut usize,
    ) -> bool {
        let evp = &self.provider.evp;
        let transform = if matches!(purpose, Purpose::Encrypt) {
            evp.EVP_PKEY_encrypt
        } else {
            evp.EVP_PKEY_verify_recover
        };
        // SAFETY: the caller guarantees what this function's section on safety requires.
        unsafe { transform(self.context, output, len, input.as_ptr(), input.len()) > 0 }
    }

    pub(crate) fn set_params(&mut self, params: Params<'_>) -> bool {
        // SAFETY: the list of parameters comes from OpenSSL, and is valid during this call.
        params.iter().next().is_none()
            || unsafe { (self.provider.evp.EVP_PKEY_CTX_set_params)(self.context, params.as_ptr()) > 0 }
    }

    pub(crate) fn set_text(&mut self, name: &'static CStr, text: &CStr) -> Result<()> {
        let params = [Param::text(name, text), Param::END];
        // SAFETY: the list of parameters ends with the terminator that OpenSSL expects.
        succeeded(
            unsafe { (self.provider.evp.EVP_PKEY_CTX_set_params)(self.context, params.as_ptr()) },
            "EVP_PKEY_CTX_set_params",
        )
    }

    pub(crate) fn get_params(&self, params: Params<'_>) -> c_int {
        // SAFETY: the list of parameters comes from OpenSSL, and is valid during this call.
        unsafe { (self.provider.evp.EVP_PKEY_CTX_get_params)(self.context, params.as_ptr()) }
    }

    pub(crate) fn gettable_params(&self) -> *const Param<'static> {
        // SAFETY: `self.context` is a valid `EVP_PKEY_CTX`, which this value owns.
        unsafe { (self.provider.evp.EVP_PKEY_CTX_gettable_params)(self.context) }
    }

    pub(crate) fn settable_params(&self) -> *const Param<'static> {
        // SAFETY: `self.context` is a valid `EVP_PKEY_CTX`, which this value owns.
        unsafe { (self.provider.evp.EVP_PKEY_CTX_settable_params)(self.context) }
    }

    pub(crate) fn integer(&self, name: &'static CStr) -> Result<c_int> {
        let mut value = 0;
        self.get(Param::at(name, Kind::Integer, &mut value))?;
        Ok(value)
    }

    /// Returns a parameter that names an algorithm, or `None` if it has no value.
    pub(crate) fn name(&self, name: &'static CStr) -> Result<Option<CString>> {
        let mut text = [0; MAX_NAME];
        self.get(Param::at(name, Kind::Text, &mut text))?;
        let text =
            CStr::from_bytes_until_nul(&text).map_err(|_| Error::of_openssl("EVP_PKEY_CTX_get_params"))?;
        Ok((!text.is_empty()).then(|| text.to_owned()))
    }

    pub(crate) fn bytes(&self, name: &'static CStr) -> Result<&[u8]> {
        let mut data: *const u8 = ptr::null();
        let len = self.get(Param::at(name, Kind::BytesPointer, &mut data))?;
        // SAFETY: the pointer has stayed null, or points to bytes of the context.
        Ok(unsafe { bytes(data, len) })
    }

    /// Fills a parameter, and returns the length of its value.
    fn get(&self, param: Param<'_>) -> Result<usize> {
        let mut params = [param, Param::END];
        // SAFETY: the list of parameters ends with the terminator that OpenSSL expects.
        let status =
            unsafe { (self.provider.evp.EVP_PKEY_CTX_get_params)(self.context, params.as_mut_ptr()) };
        succeeded(status, "EVP_PKEY_CTX_get_params")?;
        Ok(params[0].returned_len)
    }
}

impl Drop for SoftwareOperation {
    fn drop(&mut self) {
        if self.owner.is_none() {
            // SAFETY: this value owns the context.
            unsafe { (self.provider.evp.EVP_PKEY_CTX_free)(self.context) }
        }
    }
}
