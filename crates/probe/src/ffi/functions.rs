//! Deliberately invalid PKCS#11 calls, which are made without an active operation or a valid object.
//!
//! These calls change nothing on the device. They reveal whether the module implements a function, and which
//! code it returns for such a mistake.

use std::ptr::null_mut;

use cryptoki_sys::{
    CK_ATTRIBUTE, CK_INVALID_HANDLE, CK_ULONG, CKF_DIGEST, CKF_DONT_BLOCK, CKS_LAST_VALIDATION_OK,
};
use strongroom_model::{AttributeType, Attributes, Function, MechanismType as M};

use super::memory::Arena;
use super::{CkResult, Session};

/// A PKCS#11 function, together with code that calls it in a session.
pub(crate) type FunctionCall = (Function, fn(&Session<'_>) -> CkResult<()>);

/// The handle for all object arguments. The handle of a deleted object would be unsafe, because the device
/// may have reused it for another application's new key.
const NO_OBJECT: CK_ULONG = CK_INVALID_HANDLE;
/// The length in bytes of every buffer that these calls pass.
const BUFFER_LEN: CK_ULONG = 32;

/// Builds a list of [`FunctionCall`]s. The arguments of each call can use the two names between the bars,
/// which stand for the session's handle and an [`Arena`] that owns the call's buffers.
macro_rules! calls {
    (|$session:ident, $arena:ident| $($function:ident $arguments:tt;)*) => {
        &[$((Function::$function, |session| {
            #[allow(unused_variables, reason = "not each function needs a session")]
            let $session = session.handle;
            #[allow(unused_variables, reason = "not each function needs an arena")]
            let $arena = &mut Arena::default();
            call!(session.module, $function $arguments)
        })),*]
    };
}

/// Calls that continue an operation or a search, although none is active.
pub(crate) const NEEDING_AN_OPERATION: &[FunctionCall] = calls! { |session, arena|
    C_Sign(session, arena.buffer(), BUFFER_LEN, arena.buffer(), arena.number());
    C_Encrypt(session, arena.buffer(), BUFFER_LEN, arena.buffer(), arena.number());
    C_Decrypt(session, arena.buffer(), BUFFER_LEN, arena.buffer(), arena.number());
    C_Digest(session, arena.buffer(), BUFFER_LEN, arena.buffer(), arena.number());
    C_DigestEncryptUpdate(session, arena.buffer(), BUFFER_LEN, arena.buffer(), arena.number());
    C_DecryptDigestUpdate(session, arena.buffer(), BUFFER_LEN, arena.buffer(), arena.number());
    C_SignEncryptUpdate(session, arena.buffer(), BUFFER_LEN, arena.buffer(), arena.number());
    C_DecryptVerifyUpdate(session, arena.buffer(), BUFFER_LEN, arena.buffer(), arena.number());
    C_FindObjects(session, arena.number(), 1, arena.number());
    C_FindObjectsFinal(session);
};

/// Calls that read an object through an invalid handle.
pub(crate) const NEEDING_AN_OBJECT: &[FunctionCall] = calls! { |session, arena|
    C_GetAttributeValue(session, NO_OBJECT, arena.attribute(), 1);
    C_GetObjectSize(session, NO_OBJECT, arena.number());
};

/// Calls of other functions that modules often don't implement, such as those of PKCS#11 3.x.
pub(crate) const OPTIONAL: &[FunctionCall] = calls! { |session, arena|
    C_WaitForSlotEvent(CKF_DONT_BLOCK, arena.number(), null_mut());
    C_DigestKey(session, NO_OBJECT);
    C_SessionCancel(session, CKF_DIGEST);
    C_MessageEncryptInit(session, arena.plain(M::AES_GCM), NO_OBJECT);
    C_MessageDecryptInit(session, arena.plain(M::AES_GCM), NO_OBJECT);
    C_MessageSignInit(session, arena.plain(M::ECDSA), NO_OBJECT);
    C_MessageVerifyInit(session, arena.plain(M::ECDSA), NO_OBJECT);
    C_VerifySignatureInit(session, arena.plain(M::ECDSA), NO_OBJECT, arena.buffer(), BUFFER_LEN);
    C_GetSessionValidationFlags(session, CKS_LAST_VALIDATION_OK, arena.number());
    C_EncapsulateKey(
        session, arena.plain(M::ML_KEM), NO_OBJECT, arena.attribute(), 1, arena.buffer(), arena.number(),
        arena.number()
    );
    C_DecapsulateKey(
        session, arena.plain(M::ML_KEM), NO_OBJECT, arena.attribute(), 1, arena.buffer(), BUFFER_LEN,
        arena.number()
    );
    C_WrapKeyAuthenticated(
        session, arena.plain(M::AES_GCM), NO_OBJECT, NO_OBJECT, arena.buffer(), BUFFER_LEN, arena.buffer(),
        arena.number()
    );
    C_UnwrapKeyAuthenticated(
        session, arena.plain(M::AES_GCM), NO_OBJECT, arena.buffer(), BUFFER_LEN, arena.attribute(), 1,
        arena.buffer(), BUFFER_LEN, arena.number()
    );
};

impl Arena {
    /// Allocates a buffer of [`BUFFER_LEN`] zero bytes.
    fn buffer(&mut self) -> *mut u8 {
        self.bytes(&[0; BUFFER_LEN as usize])
    }

    /// Allocates a `CK_ULONG` for an output length or handle. It starts as [`BUFFER_LEN`], so that as a
    /// length it matches [`Self::buffer`].
    fn number(&mut self) -> *mut CK_ULONG {
        self.array(vec![BUFFER_LEN])
    }

    /// Allocates a template with one attribute.
    fn attribute(&mut self) -> *mut CK_ATTRIBUTE {
        self.template(&Attributes::new().with(AttributeType::TOKEN, false))
    }
}
