//! Safe wrappers for the PKCS#11 functions that take a session.

use std::collections::BTreeSet;
use std::ptr::null_mut;

use cryptoki_sys::{
    CK_ATTRIBUTE, CK_SESSION_HANDLE, CK_ULONG, CK_UNAVAILABLE_INFORMATION, CKS_RO_USER_FUNCTIONS,
    CKS_RW_USER_FUNCTIONS, CKU_USER,
};
use strongroom_model::{AttributeType, Attributes, Blob, MechanismType, ReturnCode, Shape};
use strongroom_twin::Operation;

use super::memory::Arena;
use super::{CkResult, Module, Parameters, narrow, read_array, read_value, widen, widen_value};

/// The size of an output buffer, in addition to the length of the input. The longest SLH-DSA signature fits.
const OUTPUT_CAPACITY: usize = 50_000;
/// The maximum number of bytes to read from an attribute, whatever length the module reports.
const MAX_ATTRIBUTE_LEN: usize = 50_000;
/// The size of the buffer for a label, an ID or a flag, in bytes.
const SHORT_ATTRIBUTE_LEN: usize = 256;
/// The number of handles that each `C_FindObjects` call requests.
const SEARCH_BATCH_SIZE: usize = 256;

/// Calls a function of a [`Session`] whose last two arguments are an output buffer and its length, and
/// returns the output. The macro supplies the session's handle and a buffer of `$capacity` bytes.
macro_rules! call_with_output {
    ($session:expr, $capacity:expr, $function:ident($($argument:expr),*)) => {
        read_array($capacity, |output, output_len| {
            call!($session.module, $function($session.handle, $($argument,)* output, output_len))
        })
    };
}

/// An open session, which is closed when it's dropped.
pub(crate) struct Session<'m> {
    pub(super) module: &'m Module,
    pub(super) handle: CK_SESSION_HANDLE,
}

/// A call that creates objects, with all its arguments except for the templates.
#[derive(Clone)]
pub(crate) enum Creation {
    /// `C_CreateObject`.
    Create,
    /// `C_CopyObject`, with the object to copy.
    Copy(u64),
    /// `C_GenerateKey`, or `C_GenerateKeyPair` if there are two templates.
    Generate(Parameters),
    /// `C_DeriveKey`, with the base key.
    Derive(Parameters, u64),
    /// `C_UnwrapKey`, with the unwrapping key and the wrapped key.
    Unwrap(Parameters, u64, Vec<u8>),
    /// `C_EncapsulateKey`, with the public key.
    Encapsulate(Parameters, u64),
    /// `C_DecapsulateKey`, with the private key and the ciphertext.
    Decapsulate(Parameters, u64, Vec<u8>),
}

/// The input of a cryptographic operation.
pub(crate) struct Input<'a> {
    pub(crate) data: &'a [u8],
    /// The signature to check. Only [`Operation::Verify`] uses it.
    pub(crate) signature: &'a [u8],
    /// Whether to use the `Update` and `Final` functions instead of the single-part function.
    pub(crate) is_multi_part: bool,
}

impl Session<'_> {
    /// Logs the user in. With an empty PIN, the device uses its PIN pad.
    pub(crate) fn login(&self, pin: &[u8]) -> CkResult<()> {
        // The NUL isn't part of the PIN's length. It protects a module that reads the PIN as a C string.
        let mut terminated_pin = Blob::from(pin);
        terminated_pin.extend(&[0]);

        let pointer = if pin.is_empty() { null_mut() } else { terminated_pin.as_mut_ptr() };
        call!(self.module, C_Login(self.handle, CKU_USER, pointer, ck_len(pin)))
    }

    pub(crate) fn is_logged_in(&self) -> CkResult<bool> {
        let info = read_value(|info| call!(self.module, C_GetSessionInfo(self.handle, info)))?;
        Ok(matches!(info.state, CKS_RO_USER_FUNCTIONS | CKS_RW_USER_FUNCTIONS))
    }

    pub(crate) fn logout(&self) -> CkResult<()> {
        call!(self.module, C_Logout(self.handle))
    }

    /// Creates an object for each template. Returns their handles and, for an encapsulation, the ciphertext.
    pub(crate) fn create(
        &self,
        creation: &Creation,
        templates: &[Attributes],
    ) -> CkResult<(Vec<u64>, Vec<u8>)> {
        if let Creation::Generate(parameters) = creation
            && let [public, private] = templates
        {
            return Ok((self.generate_pair(parameters, public, private)?, Vec::new()));
        }

        let (handle, ciphertext) = self.create_one(creation, &templates[0])?;
        Ok((vec![handle], ciphertext))
    }

    pub(crate) fn destroy(&self, object: u64) -> CkResult<()> {
        match call!(self.module, C_DestroyObject(self.handle, narrow(object))) {
            // Some devices delete both halves of a key pair at once, so the object may already be gone.
            Err(ReturnCode::OBJECT_HANDLE_INVALID) => Ok(()),
            result => result,
        }
    }

    /// Reads an attribute. A `CK_ULONG` is returned as 8 bytes on every system. For a nested template, only
    /// the length is queried, and the result is that many zeros.
    pub(crate) fn get(&self, object: u64, attribute: AttributeType) -> CkResult<Vec<u8>> {
        let reported_len = self.read_attribute(object, attribute, None)?;
        let mut value = vec![0; reported_len.min(MAX_ATTRIBUTE_LEN)];
        if !value.is_empty() && attribute.shape() != Some(Shape::Template) {
            let length = self.read_attribute(object, attribute, Some(&mut value))?;
            value.truncate(length);
        }

        if attribute.shape() == Some(Shape::Ulong)
            && let Ok(bytes) = value[..].try_into()
        {
            let number = widen_value(CK_ULONG::from_ne_bytes(bytes));
            return Ok(number.to_ne_bytes().to_vec());
        }
        Ok(value)
    }

    /// Reads a short attribute, such as a label, with a single call.
    pub(crate) fn get_short(&self, object: u64, attribute: AttributeType) -> CkResult<Vec<u8>> {
        let mut value = vec![0; SHORT_ATTRIBUTE_LEN];
        let length = self.read_attribute(object, attribute, Some(&mut value))?;
        value.truncate(length);
        Ok(value)
    }

    pub(crate) fn set(&self, object: u64, template: &Attributes) -> CkResult<()> {
        let mut arena = Arena::default();
        let attributes = arena.template(template);
        let count = template.len() as CK_ULONG;
        call!(self.module, C_SetAttributeValue(self.handle, narrow(object), attributes, count))
    }

    /// Starts a search, and leaves it active.
    pub(crate) fn start_search(&self, template: &Attributes) -> CkResult<()> {
        self.start_search_in(&mut Arena::default(), template)
    }

    /// Returns the handles of all objects that match a template.
    pub(crate) fn find(&self, template: &Attributes) -> CkResult<BTreeSet<u64>> {
        let mut arena = Arena::default();
        self.start_search_in(&mut arena, template)?;

        // The search must be finished even if reading its results fails.
        let result = self.read_search_results();
        call!(self.module, C_FindObjectsFinal(self.handle))?;
        result
    }

    /// Starts a SHA-256 digest, and leaves it active.
    pub(crate) fn start_digest(&self) -> CkResult<()> {
        let mut arena = Arena::default();
        call!(self.module, C_DigestInit(self.handle, arena.plain(MechanismType::SHA256)))
    }

    /// Calls `C_GetOperationState`, and discards the state.
    pub(crate) fn get_operation_state(&self) -> CkResult<()> {
        call_with_output!(self, OUTPUT_CAPACITY, C_GetOperationState())?;
        Ok(())
    }

    /// Calls `C_GenerateRandom`, and discards the bytes.
    pub(crate) fn generate_random(&self) -> CkResult<()> {
        let mut buffer = [0; 16];
        call!(self.module, C_GenerateRandom(self.handle, buffer.as_mut_ptr(), ck_len(&buffer)))
    }

    pub(crate) fn seed_random(&self, seed: &mut [u8]) -> CkResult<()> {
        call!(self.module, C_SeedRandom(self.handle, seed.as_mut_ptr(), ck_len(seed)))
    }

    /// Wraps `target` with `key`. If the device generates an IV, it's stored in `parameters`.
    pub(crate) fn wrap(&self, parameters: &mut Parameters, key: u64, target: u64) -> CkResult<Vec<u8>> {
        let mut arena = Arena::default();
        let mechanism = arena.mechanism(parameters);

        let wrapped =
            call_with_output!(self, OUTPUT_CAPACITY, C_WrapKey(mechanism, narrow(key), narrow(target)))?;
        arena.read_iv(parameters);
        Ok(wrapped)
    }

    /// Runs an operation, or only its `Init` function if `input` is `None`. If the device generates an IV,
    /// it's stored in `parameters`.
    ///
    /// The outer result is that of the `Init` function, and the inner result is that of the remaining calls.
    pub(crate) fn run(
        &self,
        operation: Operation,
        parameters: &mut Parameters,
        key: u64,
        input: Option<&Input<'_>>,
    ) -> CkResult<CkResult<Vec<u8>>> {
        let mut arena = Arena::default();
        self.init_operation(&mut arena, operation, parameters, key)?;

        let output = match input {
            None => Ok(Vec::new()),
            Some(input) if input.is_multi_part => self.run_multi_part(&mut arena, operation, input),
            Some(input) => self.run_single_part(&mut arena, operation, input),
        };

        arena.read_iv(parameters);
        Ok(output)
    }

    /// Creates a single object. Returns its handle and, for an encapsulation, the ciphertext.
    fn create_one(&self, creation: &Creation, template: &Attributes) -> CkResult<(u64, Vec<u8>)> {
        let Self { module, handle: session } = *self;
        let mut arena = Arena::default();
        let count = template.len() as CK_ULONG;
        let template = arena.template(template);

        let mut handle = 0;
        let out = &raw mut handle;
        let mut ciphertext = Vec::new();

        match creation {
            Creation::Create => call!(module, C_CreateObject(session, template, count, out))?,
            Creation::Copy(source) => {
                call!(module, C_CopyObject(session, narrow(*source), template, count, out))?
            }
            Creation::Generate(parameters) => {
                let mechanism = arena.mechanism(parameters);
                call!(module, C_GenerateKey(session, mechanism, template, count, out))?;
            }
            Creation::Derive(parameters, key) => {
                let mechanism = arena.mechanism(parameters);
                call!(module, C_DeriveKey(session, mechanism, narrow(*key), template, count, out))?;
            }
            Creation::Unwrap(parameters, key, input) => {
                let mechanism = arena.mechanism(parameters);
                let key = narrow(*key);
                let data = arena.bytes(input);
                call!(
                    module,
                    C_UnwrapKey(session, mechanism, key, data, ck_len(input), template, count, out)
                )?;
            }
            Creation::Decapsulate(parameters, key, input) => {
                let mechanism = arena.mechanism(parameters);
                let key = narrow(*key);
                let data = arena.bytes(input);
                call!(
                    module,
                    C_DecapsulateKey(session, mechanism, key, template, count, data, ck_len(input), out)
                )?;
            }
            Creation::Encapsulate(parameters, key) => {
                let mechanism = arena.mechanism(parameters);
                let key = narrow(*key);
                ciphertext = read_array(OUTPUT_CAPACITY, |data, len| {
                    call!(module, C_EncapsulateKey(session, mechanism, key, template, count, data, len, out))
                })?;
            }
        }

        Ok((widen(handle), ciphertext))
    }

    /// Generates a key pair, and returns the handles of the public and the private key.
    fn generate_pair(
        &self,
        parameters: &Parameters,
        public: &Attributes,
        private: &Attributes,
    ) -> CkResult<Vec<u64>> {
        let mut arena = Arena::default();
        let mechanism = arena.mechanism(parameters);
        let public_template = arena.template(public);
        let private_template = arena.template(private);

        let mut public_key = 0;
        let mut private_key = 0;
        call!(
            self.module,
            C_GenerateKeyPair(
                self.handle,
                mechanism,
                public_template,
                public.len() as CK_ULONG,
                private_template,
                private.len() as CK_ULONG,
                &raw mut public_key,
                &raw mut private_key
            )
        )?;
        Ok(vec![widen(public_key), widen(private_key)])
    }

    /// Reads an attribute into `buffer`, and returns the length of its value. Without a buffer, it only
    /// queries the length.
    fn read_attribute(
        &self,
        object: u64,
        attribute: AttributeType,
        buffer: Option<&mut [u8]>,
    ) -> CkResult<usize> {
        let mut entry = CK_ATTRIBUTE { type_: narrow(attribute.0), pValue: null_mut(), ulValueLen: 0 };
        if let Some(buffer) = buffer {
            entry.ulValueLen = ck_len(buffer);
            entry.pValue = buffer.as_mut_ptr().cast();
        }

        call!(self.module, C_GetAttributeValue(self.handle, narrow(object), &raw mut entry, 1))?;
        // The module may mark an attribute as unavailable without returning an error.
        if entry.ulValueLen == CK_UNAVAILABLE_INFORMATION {
            return Err(ReturnCode::ATTRIBUTE_TYPE_INVALID);
        }
        Ok(entry.ulValueLen as usize)
    }

    /// Calls `C_FindObjectsInit`. The C template is allocated in `arena`, so the caller decides how long it
    /// remains valid.
    fn start_search_in(&self, arena: &mut Arena, template: &Attributes) -> CkResult<()> {
        let attributes = arena.template(template);
        call!(self.module, C_FindObjectsInit(self.handle, attributes, template.len() as CK_ULONG))
    }

    /// Calls `C_FindObjects` until it returns no new handle. Waiting for an empty batch would never end if a
    /// module kept repeating its results.
    fn read_search_results(&self) -> CkResult<BTreeSet<u64>> {
        let mut found = BTreeSet::new();

        loop {
            let batch = read_array(SEARCH_BATCH_SIZE, |handles, count| {
                call!(self.module, C_FindObjects(self.handle, handles, SEARCH_BATCH_SIZE as CK_ULONG, count))
            })?;

            let count_before = found.len();
            found.extend(batch.into_iter().map(widen));
            if found.len() == count_before {
                return Ok(found);
            }
        }
    }

    fn init_operation(
        &self,
        arena: &mut Arena,
        operation: Operation,
        parameters: &Parameters,
        key: u64,
    ) -> CkResult<()> {
        let Self { module, handle: session } = *self;
        let mechanism = arena.mechanism(parameters);
        let key = narrow(key);

        match operation {
            Operation::Digest => call!(module, C_DigestInit(session, mechanism)),
            Operation::Sign => call!(module, C_SignInit(session, mechanism, key)),
            Operation::Verify => call!(module, C_VerifyInit(session, mechanism, key)),
            Operation::SignRecover => call!(module, C_SignRecoverInit(session, mechanism, key)),
            Operation::VerifyRecover => call!(module, C_VerifyRecoverInit(session, mechanism, key)),
            Operation::Encrypt => call!(module, C_EncryptInit(session, mechanism, key)),
            Operation::Decrypt => call!(module, C_DecryptInit(session, mechanism, key)),
            _ => unreachable!("{operation} has no Init function"),
        }
    }

    /// Completes an initialized operation with one call.
    fn run_single_part(
        &self,
        arena: &mut Arena,
        operation: Operation,
        input: &Input<'_>,
    ) -> CkResult<Vec<u8>> {
        let data = arena.bytes(input.data);
        let len = ck_len(input.data);
        let capacity = input.data.len() + OUTPUT_CAPACITY;

        match operation {
            Operation::Digest => call_with_output!(self, capacity, C_Digest(data, len)),
            Operation::Sign => call_with_output!(self, capacity, C_Sign(data, len)),
            Operation::Verify => {
                let signature = arena.bytes(input.signature);
                call!(self.module, C_Verify(self.handle, data, len, signature, ck_len(input.signature)))?;
                Ok(Vec::new())
            }
            Operation::Encrypt => call_with_output!(self, capacity, C_Encrypt(data, len)),
            Operation::Decrypt => call_with_output!(self, capacity, C_Decrypt(data, len)),
            Operation::SignRecover => call_with_output!(self, capacity, C_SignRecover(data, len)),
            Operation::VerifyRecover => call_with_output!(self, capacity, C_VerifyRecover(data, len)),
            _ => unreachable!("{operation} has no Init function"),
        }
    }

    /// Completes an initialized operation with one `Update` call and the `Final` call.
    fn run_multi_part(
        &self,
        arena: &mut Arena,
        operation: Operation,
        input: &Input<'_>,
    ) -> CkResult<Vec<u8>> {
        let data = arena.bytes(input.data);
        let len = ck_len(input.data);
        let capacity = input.data.len() + OUTPUT_CAPACITY;

        match operation {
            Operation::Digest => {
                call!(self.module, C_DigestUpdate(self.handle, data, len))?;
                call_with_output!(self, capacity, C_DigestFinal())
            }
            Operation::Sign => {
                call!(self.module, C_SignUpdate(self.handle, data, len))?;
                call_with_output!(self, capacity, C_SignFinal())
            }
            Operation::Verify => {
                let signature = arena.bytes(input.signature);
                call!(self.module, C_VerifyUpdate(self.handle, data, len))?;
                call!(self.module, C_VerifyFinal(self.handle, signature, ck_len(input.signature)))?;
                Ok(Vec::new())
            }
            Operation::Encrypt => {
                let first_part = call_with_output!(self, capacity, C_EncryptUpdate(data, len))?;
                let last_part = call_with_output!(self, capacity, C_EncryptFinal())?;
                Ok([first_part, last_part].concat())
            }
            Operation::Decrypt => {
                let first_part = call_with_output!(self, capacity, C_DecryptUpdate(data, len))?;
                let last_part = call_with_output!(self, capacity, C_DecryptFinal())?;
                Ok([first_part, last_part].concat())
            }
            // Operations with recovery have no multi-part functions.
            _ => self.run_single_part(arena, operation, input),
        }
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        // If closing fails because the device has lost its sessions, the probe's next call detects that.
        let _ = call!(self.module, C_CloseSession(self.handle));
    }
}

fn ck_len(bytes: &[u8]) -> CK_ULONG {
    bytes.len() as CK_ULONG
}
