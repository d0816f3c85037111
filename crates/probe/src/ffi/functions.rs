//! Calls without an operation or an object. They change nothing, but show whether a function exists, and its
//! code.

use std::ptr::null_mut;

use cryptoki_sys::{
    CK_ATTRIBUTE, CK_INVALID_HANDLE, CK_ULONG, CKF_DIGEST, CKF_DONT_BLOCK, CKS_LAST_VALIDATION_OK,
};
use strongroom_model::{AttributeType, Attributes, Function, MechanismType as M};

use super::memory::Arena;
use super::{Rv, Session};

/// A function, and a call of it.
pub(crate) type FunctionCall = (Function, fn(&Session<'_>) -> Rv<()>);

/// The handle of a deleted object won't do here: by now, it could be that of another application's new key.
const NONE: CK_ULONG = CK_INVALID_HANDLE;
/// The length of each buffer.
const LEN: CK_ULONG = 32;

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

/// Functions that continue an operation.
pub(crate) const NEEDING_AN_OPERATION: &[FunctionCall] = calls! { |session, a|
    C_Sign(session, a.buffer(), LEN, a.buffer(), a.number());
    C_Encrypt(session, a.buffer(), LEN, a.buffer(), a.number());
    C_Decrypt(session, a.buffer(), LEN, a.buffer(), a.number());
    C_Digest(session, a.buffer(), LEN, a.buffer(), a.number());
    C_DigestEncryptUpdate(session, a.buffer(), LEN, a.buffer(), a.number());
    C_DecryptDigestUpdate(session, a.buffer(), LEN, a.buffer(), a.number());
    C_SignEncryptUpdate(session, a.buffer(), LEN, a.buffer(), a.number());
    C_DecryptVerifyUpdate(session, a.buffer(), LEN, a.buffer(), a.number());
    C_FindObjects(session, a.number(), 1, a.number());
    C_FindObjectsFinal(session);
};

/// Functions that read an object.
pub(crate) const NEEDING_AN_OBJECT: &[FunctionCall] = calls! { |session, a|
    C_GetAttributeValue(session, NONE, a.attribute(), 1);
    C_GetObjectSize(session, NONE, a.number());
};

/// Other functions that modules often lack, such as those of PKCS#11 3.x.
pub(crate) const OPTIONAL: &[FunctionCall] = calls! { |session, a|
    C_WaitForSlotEvent(CKF_DONT_BLOCK, a.number(), null_mut());
    C_DigestKey(session, NONE);
    C_SessionCancel(session, CKF_DIGEST);
    C_MessageEncryptInit(session, a.plain(M::AES_GCM), NONE);
    C_MessageDecryptInit(session, a.plain(M::AES_GCM), NONE);
    C_MessageSignInit(session, a.plain(M::ECDSA), NONE);
    C_MessageVerifyInit(session, a.plain(M::ECDSA), NONE);
    C_VerifySignatureInit(session, a.plain(M::ECDSA), NONE, a.buffer(), LEN);
    C_GetSessionValidationFlags(session, CKS_LAST_VALIDATION_OK, a.number());
    C_EncapsulateKey(session, a.plain(M::ML_KEM), NONE, a.attribute(), 1, a.buffer(), a.number(), a.number());
    C_DecapsulateKey(session, a.plain(M::ML_KEM), NONE, a.attribute(), 1, a.buffer(), LEN, a.number());
    C_WrapKeyAuthenticated(session, a.plain(M::AES_GCM), NONE, NONE, a.buffer(), LEN, a.buffer(), a.number());
    C_UnwrapKeyAuthenticated(
        session, a.plain(M::AES_GCM), NONE, a.buffer(), LEN, a.attribute(), 1, a.buffer(), LEN, a.number()
    );
};

impl Arena {
    fn buffer(&mut self) -> *mut u8 {
        self.bytes(&[0; LEN as usize])
    }

    fn number(&mut self) -> *mut CK_ULONG {
        self.array(vec![LEN])
    }

    fn attribute(&mut self) -> *mut CK_ATTRIBUTE {
        self.template(&Attributes::new().with(AttributeType::TOKEN, false))
    }
}
