//! The message-based entry points of PKCS#11 3.0, which process several messages with one key.
//!
//! Each entry is a C signature followed by a closure (see [`entry_points`]), which wraps the raw pointers and
//! passes them to [`crate::operations`]. A selector such as `Operations::message_sign` picks one of the
//! session's operations, and `nodes` sends that operation's requests to the cluster.

use std::ffi::c_void;

use cryptoki_sys::*;
use strongroom_wire::StreamKind;

use super::call::{AadLength, DataLength};
use super::{InBytes, OutBytes, ParamBlock, entry_points};
use crate::operations::{
    Direction, MessageCipher, MessageSigner, Operations, run_init, run_message_final, run_message_step,
    run_unparsed_init,
};

entry_points! {
    /// Prepares a key for encrypting several messages (PKCS#11 3.2, section 5.9).
    with_session fn C_MessageEncryptInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |session| {
        run_unparsed_init(session, Operations::message_encrypt, mechanism, |nodes, mechanism| {
            MessageCipher::new(nodes, Direction::Encrypt, mechanism, nodes.resolve_handle(key))
        })
    };

    /// Encrypts one message in a single part (PKCS#11 3.2, section 5.9).
    with_session fn C_EncryptMessage(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, associated: *mut CK_BYTE,
        associated_len: AadLength, data: *mut CK_BYTE, data_len: DataLength, output: *mut CK_BYTE,
        output_len: *mut CK_ULONG,
    ) |session| {
        run_message_step(session, Operations::message_encrypt, |operation, nodes| {
            operation.single_part(
                nodes,
                ParamBlock::new(parameter, parameter_len),
                InBytes::new(associated, associated_len),
                InBytes::new(data, data_len),
                &OutBytes::new(output, output_len),
            )
        })
    };

    /// Starts encrypting a multi-part message (PKCS#11 3.2, section 5.9).
    with_session fn C_EncryptMessageBegin(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, associated: *mut CK_BYTE,
        associated_len: AadLength,
    ) |session| {
        run_message_step(session, Operations::message_encrypt, |operation, nodes| {
            operation.start_message(
                nodes,
                ParamBlock::new(parameter, parameter_len),
                InBytes::new(associated, associated_len),
            )
        })
    };

    /// Encrypts the next part of a message (PKCS#11 3.2, section 5.9).
    with_session fn C_EncryptMessageNext(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, part: *mut CK_BYTE,
        part_len: CK_ULONG, output: *mut CK_BYTE, output_len: *mut CK_ULONG, flags: CK_FLAGS,
    ) |session| {
        run_message_step(session, Operations::message_encrypt, |operation, nodes| {
            let parameter = ParamBlock::new(parameter, parameter_len);
            let is_last = flags & CKF_END_OF_MESSAGE != 0;
            operation.update(
                nodes,
                parameter,
                InBytes::new(part, part_len),
                &OutBytes::new(output, output_len),
                is_last,
            )
        })
    };

    /// Ends the message-based encryption operation (PKCS#11 3.2, section 5.9).
    with_session fn C_MessageEncryptFinal(session: CK_SESSION_HANDLE)
        |session| run_message_final(session, Operations::message_encrypt, MessageCipher::finalize);

    /// Prepares a key for decrypting several messages (PKCS#11 3.2, section 5.11).
    with_session fn C_MessageDecryptInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |session| {
        run_unparsed_init(session, Operations::message_decrypt, mechanism, |nodes, mechanism| {
            MessageCipher::new(nodes, Direction::Decrypt, mechanism, nodes.resolve_handle(key))
        })
    };

    /// Decrypts one message in a single part (PKCS#11 3.2, section 5.11).
    with_session fn C_DecryptMessage(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, associated: *mut CK_BYTE,
        associated_len: AadLength, data: *mut CK_BYTE, data_len: DataLength, output: *mut CK_BYTE,
        output_len: *mut CK_ULONG,
    ) |session| {
        run_message_step(session, Operations::message_decrypt, |operation, nodes| {
            operation.single_part(
                nodes,
                ParamBlock::new(parameter, parameter_len),
                InBytes::new(associated, associated_len),
                InBytes::new(data, data_len),
                &OutBytes::new(output, output_len),
            )
        })
    };

    /// Starts decrypting a multi-part message (PKCS#11 3.2, section 5.11).
    with_session fn C_DecryptMessageBegin(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, associated: *mut CK_BYTE,
        associated_len: AadLength,
    ) |session| {
        run_message_step(session, Operations::message_decrypt, |operation, nodes| {
            operation.start_message(
                nodes,
                ParamBlock::new(parameter, parameter_len),
                InBytes::new(associated, associated_len),
            )
        })
    };

    /// Decrypts the next part of a message (PKCS#11 3.2, section 5.11).
    with_session fn C_DecryptMessageNext(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, part: *mut CK_BYTE,
        part_len: CK_ULONG, output: *mut CK_BYTE, output_len: *mut CK_ULONG, flags: CK_FLAGS,
    ) |session| {
        run_message_step(session, Operations::message_decrypt, |operation, nodes| {
            let parameter = ParamBlock::new(parameter, parameter_len);
            let is_last = flags & CKF_END_OF_MESSAGE != 0;
            operation.update(
                nodes,
                parameter,
                InBytes::new(part, part_len),
                &OutBytes::new(output, output_len),
                is_last,
            )
        })
    };

    /// Ends the message-based decryption operation (PKCS#11 3.2, section 5.11).
    with_session fn C_MessageDecryptFinal(session: CK_SESSION_HANDLE)
        |session| run_message_final(session, Operations::message_decrypt, MessageCipher::finalize);

    /// Prepares a key for signing several messages (PKCS#11 3.2, section 5.14).
    with_session fn C_MessageSignInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |session| {
        run_init(session, Operations::message_sign, mechanism, |nodes, parsed| {
            MessageSigner::new(nodes, StreamKind::Sign, parsed, nodes.resolve_handle(key))
        })
    };

    /// Signs one message in a single part (PKCS#11 3.2, section 5.14).
    with_session fn C_SignMessage(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, data: *mut CK_BYTE,
        data_len: DataLength, signature: *mut CK_BYTE, signature_len: *mut CK_ULONG,
    ) |session| {
        run_message_step(session, Operations::message_sign, |operation, nodes| {
            let parameter = ParamBlock::new(parameter, parameter_len);
            operation.sign(
                nodes,
                parameter,
                InBytes::new(data, data_len),
                &OutBytes::new(signature, signature_len),
            )
        })
    };

    /// Starts signing a multi-part message (PKCS#11 3.2, section 5.14).
    with_session fn C_SignMessageBegin(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG,
    ) |session| {
        run_message_step(session, Operations::message_sign, |operation, _| {
            operation.start_message(ParamBlock::new(parameter, parameter_len))
        })
    };

    /// Adds the next part of a message, and signs the message after its last part (PKCS#11 3.2,
    /// section 5.14).
    with_session fn C_SignMessageNext(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, part: *mut CK_BYTE,
        part_len: CK_ULONG, signature: *mut CK_BYTE, signature_len: *mut CK_ULONG,
    ) |session| {
        run_message_step(session, Operations::message_sign, |operation, nodes| {
            let parameter = ParamBlock::new(parameter, parameter_len);
            operation.sign_next(
                nodes,
                parameter,
                InBytes::new(part, part_len),
                &OutBytes::new(signature, signature_len),
            )
        })
    };

    /// Ends the message-based signature operation (PKCS#11 3.2, section 5.14).
    with_session fn C_MessageSignFinal(session: CK_SESSION_HANDLE)
        |session| run_message_final(session, Operations::message_sign, MessageSigner::finalize);

    /// Prepares a key for verifying several messages (PKCS#11 3.2, section 5.16).
    with_session fn C_MessageVerifyInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |session| {
        run_init(session, Operations::message_verify, mechanism, |nodes, parsed| {
            MessageSigner::new(nodes, StreamKind::Verify, parsed, nodes.resolve_handle(key))
        })
    };

    /// Verifies the signature of one message in a single part (PKCS#11 3.2, section 5.16).
    with_session fn C_VerifyMessage(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, data: *mut CK_BYTE,
        data_len: DataLength, signature: *mut CK_BYTE, signature_len: CK_ULONG,
    ) |session| {
        run_message_step(session, Operations::message_verify, |operation, nodes| {
            let parameter = ParamBlock::new(parameter, parameter_len);
            operation.verify(
                nodes,
                parameter,
                InBytes::new(data, data_len),
                InBytes::new(signature, signature_len),
            )
        })
    };

    /// Starts verifying a multi-part message (PKCS#11 3.2, section 5.16).
    with_session fn C_VerifyMessageBegin(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG,
    ) |session| {
        run_message_step(session, Operations::message_verify, |operation, _| {
            operation.start_message(ParamBlock::new(parameter, parameter_len))
        })
    };

    /// Adds the next part of a message, and verifies the signature after the last part (PKCS#11 3.2,
    /// section 5.16).
    with_session fn C_VerifyMessageNext(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, part: *mut CK_BYTE,
        part_len: CK_ULONG, signature: *mut CK_BYTE, signature_len: CK_ULONG,
    ) |session| {
        run_message_step(session, Operations::message_verify, |operation, nodes| {
            let parameter = ParamBlock::new(parameter, parameter_len);
            operation.verify_next(
                nodes,
                parameter,
                InBytes::new(part, part_len),
                InBytes::new(signature, signature_len),
            )
        })
    };

    /// Ends the message-based verification operation (PKCS#11 3.2, section 5.16).
    with_session fn C_MessageVerifyFinal(session: CK_SESSION_HANDLE)
        |session| run_message_final(session, Operations::message_verify, MessageSigner::finalize);
}
