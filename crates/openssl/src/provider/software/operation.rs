//! Operations that another OpenSSL provider performs with a public key. For signing and decrypting, which
//! happen in the cluster, the software operation only validates and stores the parameters.

use std::ffi::{CStr, CString, c_int};
use std::ptr;

use strongroom_model::Hash;

use super::{Digest, MessageInit, SoftwareKey, check_pointer, check_status};
use crate::error::{Error, Result};
use crate::libcrypto::{Opaque, slice_or_empty};
use crate::provider::Provider;
use crate::provider::abi::{Param, ParamType, Params};

/// The size of the buffer for an algorithm's name, which is enough for any name.
const MAX_NAME_LEN: usize = 80;

/// The kind of an operation, which selects the OpenSSL function that initializes it.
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

/// An `EVP_PKEY_CTX` that is initialized for an operation.
pub(crate) struct SoftwareOperation {
    provider: &'static Provider,
    context: Opaque,
    /// For an operation on a whole message, the `EVP_MD_CTX` that owns `context`. OpenSSL 3.0 offers those
    /// operations only through `EVP_DigestSign` and `EVP_DigestVerify`, which take an `EVP_MD_CTX`. If
    /// `None`, this value owns `context`.
    owner: Option<Digest>,
}

impl SoftwareOperation {
    pub(crate) fn new(key: &SoftwareKey, purpose: Purpose) -> Result<Self> {
        let provider = key.provider;
        let evp = &provider.evp;
        let init = match purpose {
            Purpose::Sign => evp.EVP_PKEY_sign_init,
            Purpose::Verify => evp.EVP_PKEY_verify_init,
            Purpose::Recover => evp.EVP_PKEY_verify_recover_init,
            Purpose::Encrypt => evp.EVP_PKEY_encrypt_init,
            Purpose::Decrypt => evp.EVP_PKEY_decrypt_init,
            Purpose::SignMessage => return Self::for_message(key, evp.EVP_DigestSignInit_ex),
            Purpose::VerifyMessage => return Self::for_message(key, evp.EVP_DigestVerifyInit_ex),
        };

        // SAFETY: `key` holds a valid `EVP_PKEY`, the library context outlives the provider, and the property
        // query may be null.
        let context = unsafe { (evp.EVP_PKEY_CTX_new_from_pkey)(provider.context, key.key, ptr::null()) };
        let context = check_pointer(context, "EVP_PKEY_CTX_new_from_pkey")?;
        let operation = Self { provider, context, owner: None };

        // SAFETY: `context` is the new `EVP_PKEY_CTX`, which `check_pointer` has checked for null.
        check_status(unsafe { init(context) }, "operation with the public key")?;
        Ok(operation)
    }

    fn for_message(key: &SoftwareKey, init: MessageInit) -> Result<Self> {
        let provider = key.provider;
        let owner = Digest::uninitialized(provider)?;
        let mut context = ptr::null_mut();

        // SAFETY: `owner` holds a valid `EVP_MD_CTX`, and `key` a valid `EVP_PKEY`. The hash's name, the
        // property query and the parameters may be null.
        let status = unsafe {
            init(
                owner.context,
                &mut context,
                ptr::null(),
                provider.context,
                ptr::null(),
                key.key,
                ptr::null(),
            )
        };
        check_status(status, "operation with the public key")?;
        Ok(Self { provider, context, owner: Some(owner) })
    }

    pub(crate) fn try_clone(&self) -> Result<Self> {
        let evp = &self.provider.evp;
        let owner = self.owner.as_ref().map(Digest::try_clone).transpose()?;

        let context = match &owner {
            // SAFETY: `owner` holds a valid `EVP_MD_CTX`, which keeps ownership of the returned context.
            Some(owner) => unsafe { (evp.EVP_MD_CTX_get_pkey_ctx)(owner.context) },
            // SAFETY: `self.context` is a valid `EVP_PKEY_CTX` as long as `self` exists.
            None => unsafe { (evp.EVP_PKEY_CTX_dup)(self.context) },
        };
        Ok(Self { provider: self.provider, context: check_pointer(context, "EVP_PKEY_CTX_dup")?, owner })
    }

    /// Returns whether `signature` is valid for `data`.
    pub(crate) fn verify(&mut self, signature: &[u8], data: &[u8]) -> bool {
        let evp = &self.provider.evp;
        let (verify, context) = match &self.owner {
            Some(owner) => (evp.EVP_DigestVerify, owner.context),
            None => (evp.EVP_PKEY_verify, self.context),
        };

        // SAFETY: `context` is valid and has the type that `verify` expects, and OpenSSL reads only the bytes
        // of the two slices.
        unsafe { verify(context, signature.as_ptr(), signature.len(), data.as_ptr(), data.len()) == 1 }
    }

    /// Encrypts `input` if `purpose` is `Encrypt`, and otherwise recovers the signed data from it. Returns
    /// whether that succeeded, and sets `len` to the length of the output.
    ///
    /// # Safety
    ///
    /// `output` must be null, or valid for writes of `*len` bytes.
    pub(crate) unsafe fn transform(
        &mut self,
        purpose: Purpose,
        input: &[u8],
        output: *mut u8,
        len: &mut usize,
    ) -> bool {
        let evp = &self.provider.evp;
        let transform = match purpose {
            Purpose::Encrypt => evp.EVP_PKEY_encrypt,
            _ => evp.EVP_PKEY_verify_recover,
        };

        // SAFETY: `self.context` is valid, and the caller guarantees that `output` is null or holds `*len`
        // bytes.
        unsafe { transform(self.context, output, len, input.as_ptr(), input.len()) > 0 }
    }

    /// Sets parameters, and returns whether OpenSSL has accepted them.
    pub(crate) fn set_params(&mut self, params: Params<'_>) -> bool {
        if params.iter().next().is_none() {
            return true;
        }
        // SAFETY: `self.context` is a valid `EVP_PKEY_CTX`, and `params` is a list from OpenSSL.
        unsafe { (self.provider.evp.EVP_PKEY_CTX_set_params)(self.context, params.as_ptr()) > 0 }
    }

    pub(crate) fn set_string_param(&mut self, name: &'static CStr, value: &CStr) -> Result<()> {
        let params = [Param::string(name, value), Param::END];
        // SAFETY: `self.context` is a valid `EVP_PKEY_CTX`, and `params` is terminated.
        let status = unsafe { (self.provider.evp.EVP_PKEY_CTX_set_params)(self.context, params.as_ptr()) };
        check_status(status, "EVP_PKEY_CTX_set_params")
    }

    pub(crate) fn get_params(&self, params: Params<'_>) -> c_int {
        // SAFETY: `self.context` is a valid `EVP_PKEY_CTX`, and `params` is a list from OpenSSL.
        unsafe { (self.provider.evp.EVP_PKEY_CTX_get_params)(self.context, params.as_ptr()) }
    }

    pub(crate) fn gettable_params(&self) -> *const Param<'static> {
        // SAFETY: `self.context` is a valid `EVP_PKEY_CTX` as long as `self` exists.
        unsafe { (self.provider.evp.EVP_PKEY_CTX_gettable_params)(self.context) }
    }

    pub(crate) fn settable_params(&self) -> *const Param<'static> {
        // SAFETY: `self.context` is a valid `EVP_PKEY_CTX` as long as `self` exists.
        unsafe { (self.provider.evp.EVP_PKEY_CTX_settable_params)(self.context) }
    }

    /// Returns the value of an integer parameter, or 0 if the parameter isn't set.
    pub(crate) fn integer_param(&self, name: &'static CStr) -> Result<c_int> {
        let mut value = 0;
        self.get_param(Param::new(name, ParamType::Integer, &mut value))?;
        Ok(value)
    }

    /// Returns the value of a parameter that names an algorithm, or `None` if the parameter isn't set.
    pub(crate) fn name_param(&self, name: &'static CStr) -> Result<Option<CString>> {
        let mut buffer = [0; MAX_NAME_LEN];
        self.get_param(Param::new(name, ParamType::Utf8String, &mut buffer))?;

        let value = CStr::from_bytes_until_nul(&buffer)
            .map_err(|_| Error::from_openssl("EVP_PKEY_CTX_get_params"))?;
        if value.is_empty() { Ok(None) } else { Ok(Some(value.to_owned())) }
    }

    /// Returns the hash that a parameter names, or `None` if the parameter isn't set.
    pub(crate) fn hash_param(&self, name: &'static CStr) -> Result<Option<Hash>> {
        self.name_param(name)?.map(|hash| self.provider.hash(&hash)).transpose()
    }

    /// Returns the value of an octet string parameter, or no bytes if the parameter isn't set.
    pub(crate) fn bytes_param(&self, name: &'static CStr) -> Result<&[u8]> {
        let mut data: *const u8 = ptr::null();
        let len = self.get_param(Param::new(name, ParamType::OctetPointer, &mut data))?;
        // SAFETY: `data` is still null, or points to `len` bytes that the context owns. The slice borrows
        // `self`, so the context can't be changed or freed while the slice exists.
        Ok(unsafe { slice_or_empty(data, len) })
    }

    /// Makes OpenSSL fill in one parameter, and returns the length of the parameter's value.
    fn get_param(&self, param: Param<'_>) -> Result<usize> {
        let mut params = [param, Param::END];
        // SAFETY: `self.context` is a valid `EVP_PKEY_CTX`, and `params` is terminated.
        let status =
            unsafe { (self.provider.evp.EVP_PKEY_CTX_get_params)(self.context, params.as_mut_ptr()) };
        check_status(status, "EVP_PKEY_CTX_get_params")?;
        Ok(params[0].return_size)
    }
}

impl Drop for SoftwareOperation {
    fn drop(&mut self) {
        if self.owner.is_none() {
            // SAFETY: without an `owner`, this value owns the context, which isn't used after this call.
            unsafe { (self.provider.evp.EVP_PKEY_CTX_free)(self.context) }
        }
    }
}
