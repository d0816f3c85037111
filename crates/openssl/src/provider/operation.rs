//! The state of a signature or a cipher, and the functions that all operations share.

use std::ffi::{CString, c_char, c_int};

use strongroom_model::Blob;

use super::Provider;
use super::abi::{NO_PARAMS, Param, Params};
use super::keys::Key;
use super::message_signature::MessageOptions;
use super::software::{Digest, Purpose, SoftwareKey, SoftwareOperation};
use crate::error::{Error, Reason, Result};
use crate::hsm::Reference;
use crate::libcrypto::{Opaque, bytes, put};

/// The state of an operation.
pub(crate) struct Operation {
    pub(super) provider: &'static Provider,
    key: Option<Key>,
    /// The same operation with the public key. It has the parameters.
    software: Option<SoftwareOperation>,
    purpose: Purpose,
    /// The name of the hash, and the digest of the data so far.
    pub(super) digest: Option<(CString, Digest)>,
    pub(super) options: MessageOptions,
}

impl Operation {
    /// Begins the operation, with its former key if `key` is `None`. `prepare` runs before the parameters are
    /// set.
    pub(super) fn begin(
        &mut self,
        key: Option<&Key>,
        purpose: Purpose,
        params: Params<'_>,
        prepare: impl FnOnce(&mut Self) -> Result<()>,
    ) -> c_int {
        let begun = self.provider.errors.status(|| {
            *self = Self { key: key.cloned().or(self.key.take()), purpose, ..Self::new(self.provider) };
            self.software = Some(SoftwareOperation::begin(self.public()?, purpose)?);
            prepare(self)
        });
        if begun == 1 { set_params(self, params) } else { 0 }
    }

    fn new(provider: &'static Provider) -> Self {
        Self {
            provider,
            key: None,
            software: None,
            purpose: Purpose::Sign,
            digest: None,
            options: MessageOptions::default(),
        }
    }

    pub(super) fn key(&self) -> Result<&Key> {
        self.key.as_ref().ok_or_else(not_begun)
    }

    pub(super) fn public(&self) -> Result<&SoftwareKey> {
        self.key()?.public.as_ref().ok_or_else(not_begun)
    }

    pub(super) fn private(&self) -> Result<&Reference> {
        self.key()?
            .private
            .as_deref()
            .ok_or_else(|| Reason::Unsupported.because("the key is only a public key"))
    }

    pub(super) fn software(&self) -> Result<&SoftwareOperation> {
        self.software.as_ref().ok_or_else(not_begun)
    }

    pub(super) fn software_mut(&mut self) -> Result<&mut SoftwareOperation> {
        self.software.as_mut().ok_or_else(not_begun)
    }

    /// Puts the result of `compute` into `output`. If that is null, it only tells the most bytes of a result.
    ///
    /// # Safety
    ///
    /// `output` is null or has room for `room` bytes, and `len` is the place for a length.
    pub(super) unsafe fn answer(
        &mut self,
        output: *mut u8,
        len: *mut usize,
        room: usize,
        compute: impl FnOnce(&mut Self) -> Result<Blob>,
    ) -> c_int {
        self.provider.errors.status(|| {
            // SAFETY: the caller guarantees what this function's section on safety requires.
            unsafe {
                len.write(if output.is_null() {
                    self.public()?.max_result()
                } else {
                    put(&compute(self)?, output, room)?
                })
            };
            Ok(())
        })
    }
}

pub(super) fn not_begun() -> Error {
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
    let Operation { provider, key, software, purpose, digest, options } = operation;
    provider.errors.guard(None, || {
        Ok(Some(Box::new(Operation {
            provider,
            key: key.clone(),
            software: software.as_ref().map(SoftwareOperation::duplicate).transpose()?,
            purpose: *purpose,
            digest: digest
                .as_ref()
                .map(|(name, digest)| digest.duplicate().map(|copy| (name.clone(), copy)))
                .transpose()?,
            options: options.clone(),
        })))
    })
}

pub(super) fn get_params(operation: &Operation, params: Params<'_>) -> c_int {
    operation.software.as_ref().map_or(0, |software| software.get_params(params))
}

pub(super) fn set_params(operation: &mut Operation, params: Params<'_>) -> c_int {
    if !operation.software.as_mut().is_some_and(|software| software.set_params(params)) {
        return 0;
    }
    operation.provider.errors.status(|| params.iter().try_for_each(|param| operation.options.note(param)))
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
pub(super) unsafe fn verify(
    operation: &mut Operation,
    signature: *const u8,
    signature_len: usize,
    data: *const u8,
    len: usize,
) -> c_int {
    // SAFETY: OpenSSL passes both with their lengths.
    let (signature, data) = unsafe { (bytes(signature, signature_len), bytes(data, len)) };
    operation.software.as_mut().is_some_and(|software| software.verifies(signature, data)).into()
}

/// Encrypts, or recovers signed data, in software.
pub(super) unsafe fn transform(
    operation: &mut Operation,
    output: *mut u8,
    output_len: *mut usize,
    room: usize,
    input: *const u8,
    len: usize,
) -> c_int {
    let Some(software) = &mut operation.software else { return 0 };
    // SAFETY: OpenSSL passes both buffers with their lengths, and the place for a length.
    unsafe {
        // The program may pass one buffer for both, and OpenSSL must not write to the memory of a slice.
        let input = Blob::from(bytes(input, len));
        output_len.write(room);
        software.transform(operation.purpose, &input, output, &mut *output_len).into()
    }
}
