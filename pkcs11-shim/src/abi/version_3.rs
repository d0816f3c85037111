//! The other entry points that PKCS#11 3.0 and 3.2 added.

use cryptoki_sys::*;

use super::call::{AadLength, DataLength, PinLength};
use super::{InBytes, InPtr, OutBytes, OutPtr, entry_points};
use crate::abi::template::Template;
use crate::operations::{self, Operations, SignatureVerifier, run_init, run_step};
use crate::{login, session};

entry_points! {
    /// PKCS#11 3.2, section 5.6.
    with_session fn C_LoginUser(
        session: CK_SESSION_HANDLE, user: CK_USER_TYPE, pin: *mut CK_UTF8CHAR, pin_len: PinLength,
        name: *mut CK_UTF8CHAR, name_len: CK_ULONG,
    ) |s| login::login_user(s, user, InBytes::new(pin, pin_len), InBytes::new(name, name_len));
    /// PKCS#11 3.2, section 5.6.
    with_session fn C_SessionCancel(session: CK_SESSION_HANDLE, flags: CK_FLAGS)
        |s| operations::cancel(s, flags);
    /// PKCS#11 3.2, section 5.6.
    with_session fn C_GetSessionValidationFlags(
        session: CK_SESSION_HANDLE, kind: CK_SESSION_VALIDATION_FLAGS_TYPE, flags: *mut CK_FLAGS,
    ) |_| session::validation_flags(kind, OutPtr::new(flags));

    /// PKCS#11 3.2, section 5.15.
    with_session fn C_VerifySignatureInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE, signature: *mut CK_BYTE,
        signature_len: CK_ULONG,
    ) |s| run_init(s, Operations::verify_signature, mechanism, |nodes, parsed| {
        SignatureVerifier::new(nodes, parsed, nodes.resolve_handle(key), InBytes::new(signature, signature_len))
    });
    /// PKCS#11 3.2, section 5.15.
    with_session fn C_VerifySignature(session: CK_SESSION_HANDLE, data: *mut CK_BYTE, data_len: DataLength)
        |s| run_step(s, Operations::verify_signature, |verifier, nodes| {
            verifier.single_part(nodes, InBytes::new(data, data_len))
        });
    /// PKCS#11 3.2, section 5.15.
    with_session fn C_VerifySignatureUpdate(session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG)
        |s| run_step(s, Operations::verify_signature, |verifier, nodes| {
            verifier.update(nodes, InBytes::new(part, part_len))
        });
    /// PKCS#11 3.2, section 5.15.
    with_session fn C_VerifySignatureFinal(session: CK_SESSION_HANDLE)
        |s| run_step(s, Operations::verify_signature, SignatureVerifier::finalize);

    /// PKCS#11 3.2, section 5.18.
    with_session fn C_WrapKeyAuthenticated(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, wrapping: CK_OBJECT_HANDLE, key: CK_OBJECT_HANDLE,
        associated: *mut CK_BYTE, associated_len: AadLength, wrapped: *mut CK_BYTE, wrapped_len: *mut CK_ULONG,
    ) |s| operations::wrap_authenticated(
        s, mechanism, (wrapping, key), InBytes::new(associated, associated_len),
        OutBytes::new(wrapped, wrapped_len),
    );
    /// PKCS#11 3.2, section 5.18.
    with_session fn C_UnwrapKeyAuthenticated(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, unwrapping: CK_OBJECT_HANDLE, wrapped: *mut CK_BYTE,
        wrapped_len: CK_ULONG, template: *mut CK_ATTRIBUTE, count: CK_ULONG, associated: *mut CK_BYTE,
        associated_len: AadLength, key: *mut CK_OBJECT_HANDLE,
    ) |s| operations::unwrap_authenticated(
        s, mechanism, unwrapping, [InBytes::new(wrapped, wrapped_len), InBytes::new(associated, associated_len)],
        Template::new(template, count), OutPtr::new(key),
    );
    /// PKCS#11 3.2, section 5.18.
    with_session fn C_EncapsulateKey(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, public: CK_OBJECT_HANDLE,
        template: *mut CK_ATTRIBUTE, count: CK_ULONG, ciphertext: *mut CK_BYTE, ciphertext_len: *mut CK_ULONG,
        key: *mut CK_OBJECT_HANDLE,
    ) |s| operations::encapsulate(
        s, mechanism, public, Template::new(template, count), OutBytes::new(ciphertext, ciphertext_len),
        OutPtr::new(key),
    );
    /// PKCS#11 3.2, section 5.18.
    with_session fn C_DecapsulateKey(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, private: CK_OBJECT_HANDLE,
        template: *mut CK_ATTRIBUTE, count: CK_ULONG, ciphertext: *mut CK_BYTE, ciphertext_len: CK_ULONG,
        key: *mut CK_OBJECT_HANDLE,
    ) |s| operations::decapsulate(
        s, mechanism, private, Template::new(template, count), InBytes::new(ciphertext, ciphertext_len),
        OutPtr::new(key),
    );

    /// PKCS#11 3.2, section 5.21.
    with_session fn C_AsyncComplete(session: CK_SESSION_HANDLE, function: *mut CK_UTF8CHAR, _result: *mut CK_ASYNC_DATA)
        |_| operations::async_complete(InPtr::new(function));
    /// PKCS#11 3.2, section 5.21.
    with_session fn C_AsyncGetID(session: CK_SESSION_HANDLE, function: *mut CK_UTF8CHAR, id: *mut CK_ULONG)
        |_| operations::async_id(InPtr::new(function), &OutPtr::new(id));
    /// PKCS#11 3.2, section 5.21.
    with_session fn C_AsyncJoin(
        session: CK_SESSION_HANDLE, function: *mut CK_UTF8CHAR, _id: CK_ULONG, _data: *mut CK_BYTE, _data_len: CK_ULONG,
    ) |_| operations::async_join(InPtr::new(function));
}
