//! The entry points for messages, which PKCS#11 3.0 added.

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
    /// PKCS#11 3.2, section 5.9.
    with_session fn C_MessageEncryptInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |s| run_unparsed_init(s, Operations::message_encrypt, mechanism, |nodes, mechanism| {
        MessageCipher::new(nodes, Direction::Encrypt, mechanism, nodes.resolve_handle(key))
    });
    /// PKCS#11 3.2, section 5.9.
    with_session fn C_EncryptMessage(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, associated: *mut CK_BYTE,
        associated_len: AadLength, data: *mut CK_BYTE, data_len: DataLength, output: *mut CK_BYTE, output_len: *mut CK_ULONG,
    ) |s| run_message_step(s, Operations::message_encrypt, |messages, nodes| {
        let input = [InBytes::new(associated, associated_len), InBytes::new(data, data_len)];
        messages.single_part(nodes, ParamBlock::new(parameter, parameter_len), input, &OutBytes::new(output, output_len))
    });
    /// PKCS#11 3.2, section 5.9.
    with_session fn C_EncryptMessageBegin(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, associated: *mut CK_BYTE,
        associated_len: AadLength,
    ) |s| run_message_step(s, Operations::message_encrypt, |messages, nodes| {
        messages.begin(nodes, ParamBlock::new(parameter, parameter_len), InBytes::new(associated, associated_len))
    });
    /// PKCS#11 3.2, section 5.9.
    with_session fn C_EncryptMessageNext(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, part: *mut CK_BYTE,
        part_len: CK_ULONG, output: *mut CK_BYTE, output_len: *mut CK_ULONG, flags: CK_FLAGS,
    ) |s| run_message_step(s, Operations::message_encrypt, |messages, nodes| {
        let (parameter, last) = (ParamBlock::new(parameter, parameter_len), flags & CKF_END_OF_MESSAGE != 0);
        messages.next(nodes, parameter, InBytes::new(part, part_len), &OutBytes::new(output, output_len), last)
    });
    /// PKCS#11 3.2, section 5.9.
    with_session fn C_MessageEncryptFinal(session: CK_SESSION_HANDLE)
        |s| run_message_final(s, Operations::message_encrypt, MessageCipher::finalize);

    /// PKCS#11 3.2, section 5.11.
    with_session fn C_MessageDecryptInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |s| run_unparsed_init(s, Operations::message_decrypt, mechanism, |nodes, mechanism| {
        MessageCipher::new(nodes, Direction::Decrypt, mechanism, nodes.resolve_handle(key))
    });
    /// PKCS#11 3.2, section 5.11.
    with_session fn C_DecryptMessage(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, associated: *mut CK_BYTE,
        associated_len: AadLength, data: *mut CK_BYTE, data_len: DataLength, output: *mut CK_BYTE, output_len: *mut CK_ULONG,
    ) |s| run_message_step(s, Operations::message_decrypt, |messages, nodes| {
        let input = [InBytes::new(associated, associated_len), InBytes::new(data, data_len)];
        messages.single_part(nodes, ParamBlock::new(parameter, parameter_len), input, &OutBytes::new(output, output_len))
    });
    /// PKCS#11 3.2, section 5.11.
    with_session fn C_DecryptMessageBegin(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, associated: *mut CK_BYTE,
        associated_len: AadLength,
    ) |s| run_message_step(s, Operations::message_decrypt, |messages, nodes| {
        messages.begin(nodes, ParamBlock::new(parameter, parameter_len), InBytes::new(associated, associated_len))
    });
    /// PKCS#11 3.2, section 5.11.
    with_session fn C_DecryptMessageNext(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, part: *mut CK_BYTE,
        part_len: CK_ULONG, output: *mut CK_BYTE, output_len: *mut CK_ULONG, flags: CK_FLAGS,
    ) |s| run_message_step(s, Operations::message_decrypt, |messages, nodes| {
        let (parameter, last) = (ParamBlock::new(parameter, parameter_len), flags & CKF_END_OF_MESSAGE != 0);
        messages.next(nodes, parameter, InBytes::new(part, part_len), &OutBytes::new(output, output_len), last)
    });
    /// PKCS#11 3.2, section 5.11.
    with_session fn C_MessageDecryptFinal(session: CK_SESSION_HANDLE)
        |s| run_message_final(s, Operations::message_decrypt, MessageCipher::finalize);

    /// PKCS#11 3.2, section 5.14.
    with_session fn C_MessageSignInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |s| run_init(s, Operations::message_sign, mechanism, |nodes, parsed| {
        MessageSigner::new(nodes, StreamKind::Sign, parsed, nodes.resolve_handle(key))
    });
    /// PKCS#11 3.2, section 5.14.
    with_session fn C_SignMessage(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, data: *mut CK_BYTE,
        data_len: DataLength, signature: *mut CK_BYTE, signature_len: *mut CK_ULONG,
    ) |s| run_message_step(s, Operations::message_sign, |signers, nodes| {
        let parameter = ParamBlock::new(parameter, parameter_len);
        signers.sign(nodes, parameter, InBytes::new(data, data_len), &OutBytes::new(signature, signature_len))
    });
    /// PKCS#11 3.2, section 5.14.
    with_session fn C_SignMessageBegin(session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG)
        |s| run_message_step(s, Operations::message_sign, |signers, _| {
            signers.begin(ParamBlock::new(parameter, parameter_len))
        });
    /// PKCS#11 3.2, section 5.14.
    with_session fn C_SignMessageNext(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, part: *mut CK_BYTE,
        part_len: CK_ULONG, signature: *mut CK_BYTE, signature_len: *mut CK_ULONG,
    ) |s| run_message_step(s, Operations::message_sign, |signers, nodes| {
        let parameter = ParamBlock::new(parameter, parameter_len);
        signers.sign_next(nodes, parameter, InBytes::new(part, part_len), &OutBytes::new(signature, signature_len))
    });
    /// PKCS#11 3.2, section 5.14.
    with_session fn C_MessageSignFinal(session: CK_SESSION_HANDLE)
        |s| run_message_final(s, Operations::message_sign, MessageSigner::finalize);

    /// PKCS#11 3.2, section 5.16.
    with_session fn C_MessageVerifyInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |s| run_init(s, Operations::message_verify, mechanism, |nodes, parsed| {
        MessageSigner::new(nodes, StreamKind::Verify, parsed, nodes.resolve_handle(key))
    });
    /// PKCS#11 3.2, section 5.16.
    with_session fn C_VerifyMessage(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, data: *mut CK_BYTE,
        data_len: DataLength, signature: *mut CK_BYTE, signature_len: CK_ULONG,
    ) |s| run_message_step(s, Operations::message_verify, |signers, nodes| {
        let parameter = ParamBlock::new(parameter, parameter_len);
        signers.verify(nodes, parameter, InBytes::new(data, data_len), InBytes::new(signature, signature_len))
    });
    /// PKCS#11 3.2, section 5.16.
    with_session fn C_VerifyMessageBegin(session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG)
        |s| run_message_step(s, Operations::message_verify, |signers, _| {
            signers.begin(ParamBlock::new(parameter, parameter_len))
        });
    /// PKCS#11 3.2, section 5.16. Without a signature it isn't the last part.
    with_session fn C_VerifyMessageNext(
        session: CK_SESSION_HANDLE, parameter: *mut c_void, parameter_len: CK_ULONG, part: *mut CK_BYTE,
        part_len: CK_ULONG, signature: *mut CK_BYTE, signature_len: CK_ULONG,
    ) |s| run_message_step(s, Operations::message_verify, |signers, nodes| {
        let parameter = ParamBlock::new(parameter, parameter_len);
        signers.verify_next(nodes, parameter, InBytes::new(part, part_len), InBytes::new(signature, signature_len))
    });
    /// PKCS#11 3.2, section 5.16.
    with_session fn C_MessageVerifyFinal(session: CK_SESSION_HANDLE)
        |s| run_message_final(s, Operations::message_verify, MessageSigner::finalize);
}
