//! The context of a signature or cipher operation, and the entry points that all operations share.

use std::ffi::{CString, c_char, c_int};

use strongroom_model::Blob;

use super::Provider;
use super::abi::{NO_PARAMS, Param, Params};
use super::keys::Key;
use super::message_signature::MessageOptions;
use super::software::{Digest, Purpose, SoftwareKey, SoftwareOperation};
use crate::error::{Error, Reason, Result};
use crate::hsm::Reference;
use crate::libcrypto::{Opaque, copy_result, slice_or_empty};

/// The provider's context for a signature or cipher operation.
pub(crate) struct Operation {
    pub(super) provider: &'static Provider,
    key: Option<Key>,
    /// The same operation in another provider, which has only the public key. That provider validates and
    /// stores the parameters, and performs the public-key operations.
    software: Option<SoftwareOperation>,
    purpose: Purpose,
    /// The name of the hash and the running digest, if the provider hashes the data.
    pub(super) digest: Option<(CString, Digest)>,
    pub(super) options: MessageOptions,
}

impl Operation {
    /// Resets the context, and starts an operation. If `key` is `None`, the previous key is used again.
    /// `prepare` runs before `params` are applied.
    pub(super) fn init(
        &mut self,
        key: Option<&Key>,
        purpose: Purpose,
        params: Params<'_>,
        prepare: impl FnOnce(&mut Self) -> Result<()>,
    ) -> c_int {
        let status = self.provider.errors.guard_status(|| {
            let key = key.cloned().or(self.key.take());
            *self = Self { key, purpose, ..Self::new(self.provider) };

            self.software = Some(SoftwareOperation::new(self.public()?, purpose)?);
            prepare(self)
        });
        if status == 1 { set_params(self, params) } else { 0 }
    }

    fn new(provider: &'static Provider) -> Self {
        Self {
            provider,
            key: None,
            software: None,
            purpose: Purpose::Sign, // Arbitrary, because `init` replaces it.
            digest: None,
            options: MessageOptions::default(),
        }
    }

    pub(super) fn key(&self) -> Result<&Key> {
        self.key.as_ref().ok_or_else(uninitialized_error)
    }

    pub(super) fn public(&self) -> Result<&SoftwareKey> {
        self.key()?.public.as_ref().ok_or_else(uninitialized_error)
    }

    pub(super) fn private(&self) -> Result<&Reference> {
        let private = self.key()?.private.as_deref();
        private.ok_or_else(|| Reason::Unsupported.because("the key is only a public key"))
    }

    pub(super) fn software(&self) -> Result<&SoftwareOperation> {
        self.software.as_ref().ok_or_else(uninitialized_error)
    }

    pub(super) fn software_mut(&mut self) -> Result<&mut SoftwareOperation> {
        self.software.as_mut().ok_or_else(uninitialized_error)
    }

    /// Calls `compute`, copies its result to `output`, and writes the result's length to `len`. By OpenSSL's
    /// convention, a null `output` queries the maximum length of a result, so `compute` isn't called then.
    ///
    /// # Safety
    ///
    /// `output` must be null or valid for writes of `capacity` bytes, and `len` must be valid for a write.
    pub(super) unsafe fn write_output(
        &mut self,
        output: *mut u8,
        len: *mut usize,
        capacity: usize,
        compute: impl FnOnce(&mut Self) -> Result<Blob>,
    ) -> c_int {
        self.provider.errors.guard_status(|| {
            let output_len = if output.is_null() {
                self.public()?.max_output_len()
            } else {
                let result = compute(self)?;
                // SAFETY: the caller guarantees that `output` holds `capacity` bytes, and `result` is a
                // separate allocation.
                unsafe { copy_result(&result, output, capacity) }?
            };

            // SAFETY: the caller guarantees that `len` is valid for a write.
            unsafe { len.write(output_len) };
            Ok(())
        })
    }

    fn try_clone(&self) -> Result<Self> {
        let Self { provider, key, software, purpose, digest, options } = self;

        let software = software.as_ref().map(SoftwareOperation::try_clone).transpose()?;
        let digest = match digest {
            Some((name, digest)) => Some((name.clone(), digest.try_clone()?)),
            None => None,
        };
        Ok(Self { provider, key: key.clone(), software, purpose: *purpose, digest, options: options.clone() })
    }
}

pub(super) fn uninitialized_error() -> Error {
    Reason::Unsupported.because("the program uses an operation that it hasn't begun")
}

pub(super) fn create_signature(
    provider: &'static Provider,
    _properties: *const c_char,
) -> Option<Box<Operation>> {
    create(provider)
}

pub(super) fn create(provider: &'static Provider) -> Option<Box<Operation>> {
    Some(Box::new(Operation::new(provider)))
}

pub(super) fn free(_operation: Option<Box<Operation>>) {}

pub(super) fn duplicate(operation: &Operation) -> Option<Box<Operation>> {
    operation.provider.errors.guard(None, || Ok(Some(Box::new(operation.try_clone()?))))
}

pub(super) fn get_params(operation: &Operation, params: Params<'_>) -> c_int {
    operation.software.as_ref().map_or(0, |software| software.get_params(params))
}

/// Passes the parameters to the software operation, which validates and stores them. Parameters that can't be
/// read back from that operation are also recorded in [`MessageOptions`].
pub(super) fn set_params(operation: &mut Operation, params: Params<'_>) -> c_int {
    let Some(software) = &mut operation.software else { return 0 };
    if !software.set_params(params) {
        return 0;
    }

    operation.provider.errors.guard_status(|| {
        for param in params.iter() {
            operation.options.record(param)?;
        }
        Ok(())
    })
}

pub(super) fn gettable_params(operation: Option<&Operation>, _provider: Opaque) -> *const Param<'static> {
    operation
        .and_then(|operation| operation.software.as_ref())
        .map_or(NO_PARAMS.as_ptr(), SoftwareOperation::gettable_params)
}

pub(super) fn settable_params(operation: Option<&Operation>, _provider: Opaque) -> *const Param<'static> {
    operation
        .and_then(|operation| operation.software.as_ref())
        .map_or(NO_PARAMS.as_ptr(), SoftwareOperation::settable_params)
}

/// Verifies a signature in software.
///
/// # Safety
///
/// `signature` must be null or point to `signature_len` bytes, and `data` must be null or point to `len`
/// bytes.
pub(super) unsafe fn verify(
    operation: &mut Operation,
    signature: *const u8,
    signature_len: usize,
    data: *const u8,
    len: usize,
) -> c_int {
    let Some(software) = &mut operation.software else { return 0 };

    // SAFETY: the caller guarantees that `signature` is null or points to `signature_len` bytes.
    let signature = unsafe { slice_or_empty(signature, signature_len) };
    // SAFETY: the caller guarantees that `data` is null or points to `len` bytes.
    let data = unsafe { slice_or_empty(data, len) };
    software.verify(signature, data).into()
}

/// Encrypts data, or recovers the data from a signature, in software.
///
/// # Safety
///
/// `input` must be null or point to `len` bytes, `output` must be null or valid for writes of `capacity`
/// bytes, and `output_len` must be valid for a write.
pub(super) unsafe fn transform(
    operation: &mut Operation,
    output: *mut u8,
    output_len: *mut usize,
    capacity: usize,
    input: *const u8,
    len: usize,
) -> c_int {
    let Some(software) = &mut operation.software else { return 0 };

    // The input is copied, because the program may pass the same buffer for input and output, and OpenSSL
    // must not write to memory that a Rust slice refers to.
    // SAFETY: the caller guarantees that `input` is null or points to `len` bytes.
    let input = Blob::from(unsafe { slice_or_empty(input, len) });

    // SAFETY: the caller guarantees that `output_len` is valid for a write. It's set to `capacity`, which is
    // the size of `output`, before `transform` reads it.
    unsafe {
        output_len.write(capacity);
        software.transform(operation.purpose, &input, output, &mut *output_len).into()
    }
}
