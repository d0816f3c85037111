//! The calls of a session.

use std::collections::BTreeSet;
use std::ptr::null_mut;

use cryptoki_sys::{
    CK_ATTRIBUTE, CK_SESSION_HANDLE, CK_ULONG, CK_UNAVAILABLE_INFORMATION, CKS_RO_USER_FUNCTIONS,
    CKS_RW_USER_FUNCTIONS, CKU_USER,
};
use strongroom_model::{AttributeType, Attributes, MechanismType, ReturnCode, Shape};
use strongroom_twin::Operation;

use super::memory::Arena;
use super::{Module, Parameters, Rv, filled, narrow, widen, widen_value, written};

/// The room for an output beyond the length of its input. The longest signatures of SLH-DSA fit.
const OUTPUT_ROOM: usize = 50_000;
/// The most bytes that are read of an attribute's value, whatever length the module states.
const MAX_ATTRIBUTE_LEN: usize = 50_000;
/// The room for a label, an ID or a flag.
const SHORT_ATTRIBUTE_LEN: usize = 256;
/// The handles that one call of a search returns.
const BATCH: usize = 256;

/// An open session. Dropping it closes it.
pub(crate) struct Session<'m> {
    pub(super) module: &'m Module,
    pub(super) handle: CK_SESSION_HANDLE,
}

/// A function that creates objects, with all arguments but its templates.
#[derive(Clone)]
pub(crate) enum Creation {
    Create,
    Copy(u64),
    /// A key pair if there are two templates.
    Generate(Parameters),
    Derive(Parameters, u64),
    Unwrap(Parameters, u64, Vec<u8>),
    Encapsulate(Parameters, u64),
    Decapsulate(Parameters, u64, Vec<u8>),
}

/// The data of an operation.
pub(crate) struct Input<'a> {
    pub(crate) data: &'a [u8],
    /// Only for [`Operation::Verify`].
    pub(crate) signature: &'a [u8],
    pub(crate) is_multi_part: bool,
}

impl Session<'_> {
    /// Logs in the user. An empty PIN asks for the PIN pad.
    pub(crate) fn login(&self, pin: &[u8]) -> Rv<()> {
        let mut copy = strongroom_model::Blob::from(pin);
        copy.extend(&[0]);
        let start = if pin.is_empty() { null_mut() } else { copy.as_mut_ptr() };
        call!(self.module, C_Login(self.handle, CKU_USER, start, length(pin)))
    }

    pub(crate) fn is_logged_in(&self) -> Rv<bool> {
        let info = filled(|info| call!(self.module, C_GetSessionInfo(self.handle, info)))?;
        Ok([CKS_RO_USER_FUNCTIONS, CKS_RW_USER_FUNCTIONS].contains(&{ info.state }))
    }

    pub(crate) fn logout(&self) -> Rv<()> {
        call!(self.module, C_Logout(self.handle))
    }

    /// Returns a handle for each template, and the ciphertext of an encapsulation.
    pub(crate) fn create(&self, creation: &Creation, templates: &[Attributes]) -> Rv<(Vec<u64>, Vec<u8>)> {
        let Self { module, handle: session } = self;
        let mut arena = Arena::default();
        let template = arena.template(&templates[0]);
        let count = templates[0].len() as CK_ULONG;
        let mut first = 0;
        let mut second = 0;
        let mut ciphertext = Vec::new();
        let new = &raw mut first;
        match (creation, templates.get(1)) {
            (Creation::Create, _) => call!(module, C_CreateObject(*session, template, count, new)),
            (Creation::Copy(source), _) => {
                call!(module, C_CopyObject(*session, narrow(*source), template, count, new))
            }
            (Creation::Generate(with), None) => {
                call!(module, C_GenerateKey(*session, arena.mechanism(with), template, count, new))
            }
            (Creation::Generate(with), Some(private)) => {
                let with = arena.mechanism(with);
                let other = arena.template(private);
                let others = private.len() as CK_ULONG;
                call!(
                    module,
                    C_GenerateKeyPair(*session, with, template, count, other, others, new, &raw mut second)
                )
            }
            (Creation::Derive(with, key), _) => {
                call!(
                    module,
                    C_DeriveKey(*session, arena.mechanism(with), narrow(*key), template, count, new)
                )
            }
            (Creation::Unwrap(with, key, data), _) => {
                let with = arena.mechanism(with);
                let start = arena.bytes(data);
                call!(
                    module,
                    C_UnwrapKey(*session, with, narrow(*key), start, length(data), template, count, new)
                )
            }
            (Creation::Decapsulate(with, key, data), _) => {
                let with = arena.mechanism(with);
                let start = arena.bytes(data);
                call!(
                    module,
                    C_DecapsulateKey(*session, with, narrow(*key), template, count, start, length(data), new)
                )
            }
            (Creation::Encapsulate(with, key), _) => {
                let with = arena.mechanism(with);
                written(OUTPUT_ROOM, |out, room| {
                    call!(
                        module,
                        C_EncapsulateKey(*session, with, narrow(*key), template, count, out, room, new)
                    )
                })
                .map(|output| ciphertext = output)
            }
        }?;
        Ok(([first, second].map(widen)[..templates.len()].to_vec(), ciphertext))
    }

    pub(crate) fn destroy(&self, object: u64) -> Rv<()> {
        match call!(self.module, C_DestroyObject(self.handle, narrow(object))) {
            // Some devices delete both halves of a pair at once.
            Err(ReturnCode::OBJECT_HANDLE_INVALID) => Ok(()),
            result => result,
        }
    }

    /// Reads an attribute. A number has 64 bits on every system. Of a nested template, only the length is
    /// real.
    pub(crate) fn get(&self, object: u64, attribute: AttributeType) -> Rv<Vec<u8>> {
        let read = |start: *mut u8, room: usize| {
            let mut entry = CK_ATTRIBUTE {
                type_: narrow(attribute.0),
                pValue: start.cast(),
                ulValueLen: room as CK_ULONG,
            };
            call!(self.module, C_GetAttributeValue(self.handle, narrow(object), &raw mut entry, 1))?;
            if entry.ulValueLen == CK_UNAVAILABLE_INFORMATION {
                Err(ReturnCode::ATTRIBUTE_TYPE_INVALID)
            } else {
                Ok(entry.ulValueLen as usize)
            }
        };
        let mut value = vec![0; read(null_mut(), 0)?.min(MAX_ATTRIBUTE_LEN)];
        if !value.is_empty() && attribute.shape() != Some(Shape::Template) {
            let length = read(value.as_mut_ptr(), value.len())?;
            value.truncate(length);
        }
        Ok(match (attribute.shape(), value[..].try_into().map(CK_ULONG::from_ne_bytes)) {
            (Some(Shape::Ulong), Ok(number)) => widen_value(number).to_ne_bytes().to_vec(),
            _ => value,
        })
    }

    /// Reads an attribute of a few bytes in one call.
    pub(crate) fn get_short(&self, object: u64, attribute: AttributeType) -> Rv<Vec<u8>> {
        let mut value = vec![0u8; SHORT_ATTRIBUTE_LEN];
        let mut entry = CK_ATTRIBUTE {
            type_: narrow(attribute.0),
            pValue: value.as_mut_ptr().cast(),
            ulValueLen: length(&value),
        };
        call!(self.module, C_GetAttributeValue(self.handle, narrow(object), &raw mut entry, 1))?;
        if entry.ulValueLen == CK_UNAVAILABLE_INFORMATION {
            return Err(ReturnCode::ATTRIBUTE_TYPE_INVALID);
        }
        value.truncate(entry.ulValueLen as usize);
        Ok(value)
    }

    pub(crate) fn set(&self, object: u64, template: &Attributes) -> Rv<()> {
        let mut arena = Arena::default();
        call!(
            self.module,
            C_SetAttributeValue(
                self.handle,
                narrow(object),
                arena.template(template),
                template.len() as CK_ULONG
            )
        )
    }

    pub(crate) fn begin_search(&self, template: &Attributes) -> Rv<()> {
        self.begin_search_in(&mut Arena::default(), template)
    }

    pub(crate) fn find(&self, template: &Attributes) -> Rv<BTreeSet<u64>> {
        let mut arena = Arena::default();
        let mut found = BTreeSet::new();
        self.begin_search_in(&mut arena, template)?;
        let result = loop {
            match written(BATCH, |handles, count| {
                call!(self.module, C_FindObjects(self.handle, handles, BATCH as CK_ULONG, count))
            })
            .map(|batch| batch.into_iter().map(widen).collect::<Vec<_>>())
            {
                Ok(batch) if batch.iter().any(|handle| !found.contains(handle)) => found.extend(batch),
                last => break last.map(|_| found),
            }
        };
        call!(self.module, C_FindObjectsFinal(self.handle)).and(result)
    }

    pub(crate) fn begin_digest(&self) -> Rv<()> {
        let mut arena = Arena::default();
        call!(self.module, C_DigestInit(self.handle, arena.plain(MechanismType::SHA256)))
    }

    pub(crate) fn operation_state(&self) -> Rv<()> {
        written(OUTPUT_ROOM, |out, room| call!(self.module, C_GetOperationState(self.handle, out, room)))
            .map(drop)
    }

    pub(crate) fn generate_random(&self) -> Rv<()> {
        written(16, |out, _| call!(self.module, C_GenerateRandom(self.handle, out, 16))).map(drop)
    }

    pub(crate) fn seed_random(&self, seed: &mut [u8]) -> Rv<()> {
        call!(self.module, C_SeedRandom(self.handle, seed.as_mut_ptr(), length(seed)))
    }

    pub(crate) fn wrap(&self, parameters: &mut Parameters, key: u64, target: u64) -> Rv<Vec<u8>> {
        let mut arena = Arena::default();
        let mechanism = arena.mechanism(parameters);
        let wrapped = written(OUTPUT_ROOM, |out, room| {
            call!(self.module, C_WrapKey(self.handle, mechanism, narrow(key), narrow(target), out, room))
        })?;
        arena.read_iv(parameters);
        Ok(wrapped)
    }

    /// Runs an operation, or without input only its `Init` function. The outer result is that function's.
    pub(crate) fn run(
        &self,
        operation: Operation,
        parameters: &mut Parameters,
        key: u64,
        input: Option<&Input<'_>>,
    ) -> Rv<Rv<Vec<u8>>> {
        let module = self.module;
        let session = self.handle;
        let mut arena = Arena::default();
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
        }?;
        let output = input.map_or(Ok(Vec::new()), |input| self.finish(operation, input, &mut arena));
        arena.read_iv(parameters);
        Ok(output)
    }

    fn finish(&self, operation: Operation, input: &Input<'_>, arena: &mut Arena) -> Rv<Vec<u8>> {
        let module = self.module;
        let session = self.handle;
        let data = arena.bytes(input.data);
        let len = length(input.data);
        let signature = arena.bytes(input.signature);
        let signature_len = length(input.signature);
        macro_rules! output {
            ($function:ident($($argument:expr),*)) => {
                written(input.data.len() + OUTPUT_ROOM, |out, room| {
                    call!(module, $function(session, $($argument,)* out, room))
                })
            };
        }
        match (operation, input.is_multi_part) {
            (Operation::Digest, false) => output!(C_Digest(data, len)),
            (Operation::Digest, true) => {
                call!(module, C_DigestUpdate(session, data, len)).and_then(|()| output!(C_DigestFinal()))
            }
            (Operation::Sign, false) => output!(C_Sign(data, len)),
            (Operation::Sign, true) => {
                call!(module, C_SignUpdate(session, data, len)).and_then(|()| output!(C_SignFinal()))
            }
            (Operation::Verify, false) => {
                call!(module, C_Verify(session, data, len, signature, signature_len)).map(|()| Vec::new())
            }
            (Operation::Verify, true) => {
                call!(module, C_VerifyUpdate(session, data, len))?;
                call!(module, C_VerifyFinal(session, signature, signature_len)).map(|()| Vec::new())
            }
            (Operation::Encrypt, false) => output!(C_Encrypt(data, len)),
            (Operation::Encrypt, true) => {
                Ok([output!(C_EncryptUpdate(data, len))?, output!(C_EncryptFinal())?].concat())
            }
            (Operation::Decrypt, false) => output!(C_Decrypt(data, len)),
            (Operation::Decrypt, true) => {
                Ok([output!(C_DecryptUpdate(data, len))?, output!(C_DecryptFinal())?].concat())
            }
            (Operation::SignRecover, _) => output!(C_SignRecover(data, len)),
            _ => output!(C_VerifyRecover(data, len)),
        }
    }

    fn begin_search_in(&self, arena: &mut Arena, template: &Attributes) -> Rv<()> {
        call!(
            self.module,
            C_FindObjectsInit(self.handle, arena.template(template), template.len() as CK_ULONG)
        )
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        // If the device has lost the session, the next call shows that.
        let _ = call!(self.module, C_CloseSession(self.handle));
    }
}

fn length(bytes: &[u8]) -> CK_ULONG {
    bytes.len() as CK_ULONG
}
