//! The entry points of PKCS#11 2.40 that encrypt, decrypt, digest, sign and verify.

use cryptoki_sys::*;
use strongroom_wire::StreamKind;

use super::call::DataLength;
use super::{InBytes, OutBytes, entry_points};
use crate::operations::{
    self, CipherOperation, Direction, Operations, Purpose, RecoveryOperation, SignatureOperation, run_dual,
    run_init, run_step,
};

entry_points! {
    /// PKCS#11 2.40, section 5.8.
    with_session fn C_EncryptInit(session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE)
        |s| operations::encrypt_init(s, mechanism, key);
    /// PKCS#11 2.40, section 5.8.
    with_session fn C_Encrypt(
        session: CK_SESSION_HANDLE, data: *mut CK_BYTE, data_len: DataLength, output: *mut CK_BYTE, output_len: *mut CK_ULONG,
    ) |s| run_step(s, Operations::encrypt, |cipher, nodes| {
        cipher.single_part(nodes, InBytes::new(data, data_len), &OutBytes::new(output, output_len))
    });
    /// PKCS#11 2.40, section 5.8.
    with_session fn C_EncryptUpdate(
        session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG, output: *mut CK_BYTE, output_len: *mut CK_ULONG,
    ) |s| run_step(s, Operations::encrypt, |cipher, nodes| {
        cipher.update(nodes, InBytes::new(part, part_len), &OutBytes::new(output, output_len))
    });
    /// PKCS#11 2.40, section 5.8.
    with_session fn C_EncryptFinal(session: CK_SESSION_HANDLE, output: *mut CK_BYTE, output_len: *mut CK_ULONG)
        |s| run_step(s, Operations::encrypt, |cipher, nodes| {
            cipher.finalize(nodes, &OutBytes::new(output, output_len))
        });
    /// PKCS#11 2.40, section 5.9.
    with_session fn C_DecryptInit(session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE)
        |s| run_init(s, Operations::decrypt, mechanism, |nodes, parsed| {
            CipherOperation::new(nodes, Direction::Decrypt, parsed, nodes.resolve_handle(key))
        });
    /// PKCS#11 2.40, section 5.9.
    with_session fn C_Decrypt(
        session: CK_SESSION_HANDLE, data: *mut CK_BYTE, data_len: DataLength, output: *mut CK_BYTE, output_len: *mut CK_ULONG,
    ) |s| run_step(s, Operations::decrypt, |cipher, nodes| {
        cipher.single_part(nodes, InBytes::new(data, data_len), &OutBytes::new(output, output_len))
    });
    /// PKCS#11 2.40, section 5.9.
    with_session fn C_DecryptUpdate(
        session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG, output: *mut CK_BYTE, output_len: *mut CK_ULONG,
    ) |s| run_step(s, Operations::decrypt, |cipher, nodes| {
        cipher.update(nodes, InBytes::new(part, part_len), &OutBytes::new(output, output_len))
    });
    /// PKCS#11 2.40, section 5.9.
    with_session fn C_DecryptFinal(session: CK_SESSION_HANDLE, output: *mut CK_BYTE, output_len: *mut CK_ULONG)
        |s| run_step(s, Operations::decrypt, |cipher, nodes| {
            cipher.finalize(nodes, &OutBytes::new(output, output_len))
        });

    /// PKCS#11 2.40, section 5.10.
    with_session fn C_DigestInit(session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM)
        |s| operations::digest_init(s, mechanism);
    /// PKCS#11 2.40, section 5.10.
    with_session fn C_Digest(
        session: CK_SESSION_HANDLE, data: *mut CK_BYTE, data_len: DataLength, digest: *mut CK_BYTE, digest_len: *mut CK_ULONG,
    ) |s| run_step(s, Operations::digest, |digesting, _| {
        digesting.single_part(InBytes::new(data, data_len), &OutBytes::new(digest, digest_len))
    });
    /// PKCS#11 2.40, section 5.10.
    with_session fn C_DigestUpdate(session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG)
        |s| run_step(s, Operations::digest, |digesting, _| {
            digesting.update(InBytes::new(part, part_len))
        });
    /// PKCS#11 2.40, section 5.10.
    with_session fn C_DigestKey(session: CK_SESSION_HANDLE, key: CK_OBJECT_HANDLE)
        |s| run_step(s, Operations::digest, |digesting, nodes| {
            digesting.key(nodes, nodes.resolve_handle(key))
        });
    /// PKCS#11 2.40, section 5.10.
    with_session fn C_DigestFinal(session: CK_SESSION_HANDLE, digest: *mut CK_BYTE, digest_len: *mut CK_ULONG)
        |s| run_step(s, Operations::digest, |digesting, _| {
            digesting.finalize(&OutBytes::new(digest, digest_len))
        });

    /// PKCS#11 2.40, section 5.11.
    with_session fn C_SignInit(session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE)
        |s| run_init(s, Operations::sign, mechanism, |nodes, parsed| {
            SignatureOperation::new(nodes, StreamKind::Sign, parsed, nodes.resolve_handle(key))
        });
    /// PKCS#11 2.40, section 5.11.
    with_session fn C_Sign(
        session: CK_SESSION_HANDLE, data: *mut CK_BYTE, data_len: DataLength, signature: *mut CK_BYTE,
        signature_len: *mut CK_ULONG,
    ) |s| run_step(s, Operations::sign, |signing, nodes| {
        signing.sign(nodes, InBytes::new(data, data_len), &OutBytes::new(signature, signature_len))
    });
    /// PKCS#11 2.40, section 5.11.
    with_session fn C_SignUpdate(session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG)
        |s| run_step(s, Operations::sign, |signing, nodes| {
            signing.update(nodes, InBytes::new(part, part_len))
        });
    /// PKCS#11 2.40, section 5.11.
    with_session fn C_SignFinal(session: CK_SESSION_HANDLE, signature: *mut CK_BYTE, signature_len: *mut CK_ULONG)
        |s| run_step(s, Operations::sign, |signing, nodes| {
            signing.sign_final(nodes, &OutBytes::new(signature, signature_len))
        });
    /// PKCS#11 2.40, section 5.11.
    with_session fn C_SignRecoverInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |s| run_init(s, Operations::sign_recover, mechanism, |nodes, parsed| {
        RecoveryOperation::new(nodes, Purpose::SignRecover, parsed, nodes.resolve_handle(key))
    });
    /// PKCS#11 2.40, section 5.11.
    with_session fn C_SignRecover(
        session: CK_SESSION_HANDLE, data: *mut CK_BYTE, data_len: DataLength, signature: *mut CK_BYTE,
        signature_len: *mut CK_ULONG,
    ) |s| run_step(s, Operations::sign_recover, |recovering, nodes| {
        recovering.sign(nodes, InBytes::new(data, data_len), &OutBytes::new(signature, signature_len))
    });

    /// PKCS#11 2.40, section 5.12.
    with_session fn C_VerifyInit(session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE)
        |s| run_init(s, Operations::verify, mechanism, |nodes, parsed| {
            SignatureOperation::new(nodes, StreamKind::Verify, parsed, nodes.resolve_handle(key))
        });
    /// PKCS#11 2.40, section 5.12.
    with_session fn C_Verify(
        session: CK_SESSION_HANDLE, data: *mut CK_BYTE, data_len: DataLength, signature: *mut CK_BYTE, signature_len: CK_ULONG,
    ) |s| run_step(s, Operations::verify, |signing, nodes| {
        signing.verify(nodes, InBytes::new(data, data_len), InBytes::new(signature, signature_len))
    });
    /// PKCS#11 2.40, section 5.12.
    with_session fn C_VerifyUpdate(session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG)
        |s| run_step(s, Operations::verify, |signing, nodes| {
            signing.update(nodes, InBytes::new(part, part_len))
        });
    /// PKCS#11 2.40, section 5.12.
    with_session fn C_VerifyFinal(session: CK_SESSION_HANDLE, signature: *mut CK_BYTE, signature_len: CK_ULONG)
        |s| run_step(s, Operations::verify, |signing, nodes| {
            signing.verify_final(nodes, InBytes::new(signature, signature_len))
        });
    /// PKCS#11 2.40, section 5.12.
    with_session fn C_VerifyRecoverInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |s| run_init(s, Operations::verify_recover, mechanism, |nodes, parsed| {
        RecoveryOperation::new(nodes, Purpose::VerifyRecover, parsed, nodes.resolve_handle(key))
    });
    /// PKCS#11 2.40, section 5.12.
    with_session fn C_VerifyRecover(
        session: CK_SESSION_HANDLE, signature: *mut CK_BYTE, signature_len: DataLength, data: *mut CK_BYTE,
        data_len: *mut CK_ULONG,
    ) |s| run_step(s, Operations::verify_recover, |recovering, nodes| {
        recovering.verify(nodes, InBytes::new(signature, signature_len), &OutBytes::new(data, data_len))
    });

    /// PKCS#11 2.40, section 5.13.
    with_session fn C_DigestEncryptUpdate(
        session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG, output: *mut CK_BYTE, output_len: *mut CK_ULONG,
    ) |s| run_dual(
        s, Direction::Encrypt, InBytes::new(part, part_len), OutBytes::new(output, output_len),
        Operations::digest, |digesting, _, plain| digesting.update(plain),
    );
    /// PKCS#11 2.40, section 5.13.
    with_session fn C_DecryptDigestUpdate(
        session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG, output: *mut CK_BYTE, output_len: *mut CK_ULONG,
    ) |s| run_dual(
        s, Direction::Decrypt, InBytes::new(part, part_len), OutBytes::new(output, output_len),
        Operations::digest, |digesting, _, plain| digesting.update(plain),
    );
    /// PKCS#11 2.40, section 5.13.
    with_session fn C_SignEncryptUpdate(
        session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG, output: *mut CK_BYTE, output_len: *mut CK_ULONG,
    ) |s| run_dual(
        s, Direction::Encrypt, InBytes::new(part, part_len), OutBytes::new(output, output_len),
        Operations::sign, SignatureOperation::update,
    );
    /// PKCS#11 2.40, section 5.13.
    with_session fn C_DecryptVerifyUpdate(
        session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG, output: *mut CK_BYTE, output_len: *mut CK_ULONG,
    ) |s| run_dual(
        s, Direction::Decrypt, InBytes::new(part, part_len), OutBytes::new(output, output_len),
        Operations::verify, SignatureOperation::update,
    );
}
