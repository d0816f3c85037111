//! The entry points that PKCS#11 3.0 and 3.2 added, except those in `messages.rs` and `interfaces.rs`.
//!
//! Each entry is a C signature followed by a closure (see [`entry_points`]), which wraps the raw pointers and
//! passes them to a safe function.

use cryptoki_sys::*;

use super::call::{AadLength, DataLength, PinLength};
use super::{InBytes, InPtr, OutBytes, OutPtr, entry_points};
use crate::abi::template::Template;
use crate::operations::{self, Operations, SignatureVerifier, run_init, run_step};
use crate::{login, session};

entry_points! {
    /// Logs a user in by name (PKCS#11 3.2, section 5.6).
    with_session fn C_LoginUser(
        session: CK_SESSION_HANDLE, user: CK_USER_TYPE, pin: *mut CK_UTF8CHAR, pin_len: PinLength,
        name: *mut CK_UTF8CHAR, name_len: CK_ULONG,
    ) |session| login::login_user(session, user, InBytes::new(pin, pin_len), InBytes::new(name, name_len));

    /// Cancels the session's operations that `flags` selects (PKCS#11 3.2, section 5.6).
    with_session fn C_SessionCancel(session: CK_SESSION_HANDLE, flags: CK_FLAGS)
        |session| operations::cancel(session, flags);

    /// Returns the validation flags of the session's last operation (PKCS#11 3.2, section 5.6).
    with_session fn C_GetSessionValidationFlags(
        session: CK_SESSION_HANDLE, kind: CK_SESSION_VALIDATION_FLAGS_TYPE, flags: *mut CK_FLAGS,
    ) |_| session::validation_flags(kind, OutPtr::new(flags));

    /// Starts a verification that takes the signature before the data (PKCS#11 3.2, section 5.15).
    with_session fn C_VerifySignatureInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
        signature: *mut CK_BYTE, signature_len: CK_ULONG,
    ) |session| {
        run_init(session, Operations::verify_signature, mechanism, |nodes, parsed| {
            SignatureVerifier::new(
                nodes,
                parsed,
                nodes.resolve_handle(key),
                InBytes::new(signature, signature_len),
            )
        })
    };

    /// Verifies the signature against data in a single part (PKCS#11 3.2, section 5.15).
    with_session fn C_VerifySignature(session: CK_SESSION_HANDLE, data: *mut CK_BYTE, data_len: DataLength)
        |session| {
            run_step(session, Operations::verify_signature, |operation, nodes| {
                operation.single_part(nodes, InBytes::new(data, data_len))
            })
        };

    /// Adds a part to the data that the signature is verified against (PKCS#11 3.2, section 5.15).
    with_session fn C_VerifySignatureUpdate(
        session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG,
    ) |session| {
        run_step(session, Operations::verify_signature, |operation, nodes| {
            operation.update(nodes, InBytes::new(part, part_len))
        })
    };

    /// Verifies the signature against all parts (PKCS#11 3.2, section 5.15).
    with_session fn C_VerifySignatureFinal(session: CK_SESSION_HANDLE)
        |session| run_step(session, Operations::verify_signature, SignatureVerifier::finalize);

    /// Wraps a key with an AEAD cipher and associated data (PKCS#11 3.2, section 5.18).
    with_session fn C_WrapKeyAuthenticated(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, wrapping: CK_OBJECT_HANDLE,
        key: CK_OBJECT_HANDLE, associated: *mut CK_BYTE, associated_len: AadLength, wrapped: *mut CK_BYTE,
        wrapped_len: *mut CK_ULONG,
    ) |session| {
        operations::wrap_authenticated(
            session,
            mechanism,
            wrapping,
            key,
            InBytes::new(associated, associated_len),
            OutBytes::new(wrapped, wrapped_len),
        )
    };

    /// Unwraps a key with an AEAD cipher and associated data (PKCS#11 3.2, section 5.18).
    with_session fn C_UnwrapKeyAuthenticated(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, unwrapping: CK_OBJECT_HANDLE,
        wrapped: *mut CK_BYTE, wrapped_len: CK_ULONG, template: *mut CK_ATTRIBUTE, count: CK_ULONG,
        associated: *mut CK_BYTE, associated_len: AadLength, key: *mut CK_OBJECT_HANDLE,
    ) |session| {
        operations::unwrap_authenticated(
            session,
            mechanism,
            unwrapping,
            InBytes::new(wrapped, wrapped_len),
            InBytes::new(associated, associated_len),
            Template::new(template, count),
            OutPtr::new(key),
        )
    };

    /// Creates a secret key, and encapsulates it for a public key (PKCS#11 3.2, section 5.18).
    with_session fn C_EncapsulateKey(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, public: CK_OBJECT_HANDLE,
        template: *mut CK_ATTRIBUTE, count: CK_ULONG, ciphertext: *mut CK_BYTE, ciphertext_len: *mut CK_ULONG,
        key: *mut CK_OBJECT_HANDLE,
    ) |session| {
        operations::encapsulate(
            session,
            mechanism,
            public,
            Template::new(template, count),
            OutBytes::new(ciphertext, ciphertext_len),
            OutPtr::new(key),
        )
    };

    /// Recovers a secret key from a KEM ciphertext (PKCS#11 3.2, section 5.18).
    with_session fn C_DecapsulateKey(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, private: CK_OBJECT_HANDLE,
        template: *mut CK_ATTRIBUTE, count: CK_ULONG, ciphertext: *mut CK_BYTE, ciphertext_len: CK_ULONG,
        key: *mut CK_OBJECT_HANDLE,
    ) |session| {
        operations::decapsulate(
            session,
            mechanism,
            private,
            Template::new(template, count),
            InBytes::new(ciphertext, ciphertext_len),
            OutPtr::new(key),
        )
    };

    /// Always fails, because no session is asynchronous (PKCS#11 3.2, section 5.21).
    with_session fn C_AsyncComplete(
        session: CK_SESSION_HANDLE, function: *mut CK_UTF8CHAR, _result: *mut CK_ASYNC_DATA,
    ) |_| operations::async_complete(InPtr::new(function));

    /// Always fails, because no session is asynchronous (PKCS#11 3.2, section 5.21).
    with_session fn C_AsyncGetID(session: CK_SESSION_HANDLE, function: *mut CK_UTF8CHAR, id: *mut CK_ULONG)
        |_| operations::async_get_id(InPtr::new(function), &OutPtr::new(id));

    /// Always fails, because no session is asynchronous (PKCS#11 3.2, section 5.21).
    with_session fn C_AsyncJoin(
        session: CK_SESSION_HANDLE, function: *mut CK_UTF8CHAR, _id: CK_ULONG, _data: *mut CK_BYTE,
        _data_len: CK_ULONG,
    ) |_| operations::async_join(InPtr::new(function));
}
