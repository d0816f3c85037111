//! The entry points of PKCS#11 2.40 that encrypt, decrypt, digest, sign and verify.
//!
//! Each entry is a C signature followed by a closure (see [`entry_points`]), which wraps the raw pointers and
//! passes them to [`operations`]. A selector such as `Operations::sign` picks one of the session's
//! operations, and `nodes` sends that operation's requests to the cluster.

use cryptoki_sys::*;
use strongroom_wire::StreamKind;

use super::call::DataLength;
use super::{InBytes, OutBytes, entry_points};
use crate::operations::{
    self, CipherOperation, Direction, Operations, Purpose, RecoveryOperation, SignatureOperation, run_dual,
    run_init, run_step,
};

entry_points! {
    /// Starts an encryption (PKCS#11 2.40, section 5.8).
    with_session fn C_EncryptInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |session| operations::encrypt_init(session, mechanism, key);

    /// Encrypts data in a single part (PKCS#11 2.40, section 5.8).
    with_session fn C_Encrypt(
        session: CK_SESSION_HANDLE, data: *mut CK_BYTE, data_len: DataLength, output: *mut CK_BYTE,
        output_len: *mut CK_ULONG,
    ) |session| {
        run_step(session, Operations::encrypt, |operation, nodes| {
            operation.single_part(nodes, InBytes::new(data, data_len), &OutBytes::new(output, output_len))
        })
    };

    /// Adds the next part to a multi-part encryption (PKCS#11 2.40, section 5.8).
    with_session fn C_EncryptUpdate(
        session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG, output: *mut CK_BYTE,
        output_len: *mut CK_ULONG,
    ) |session| {
        run_step(session, Operations::encrypt, |operation, nodes| {
            operation.update(nodes, InBytes::new(part, part_len), &OutBytes::new(output, output_len))
        })
    };

    /// Finishes a multi-part encryption (PKCS#11 2.40, section 5.8).
    with_session fn C_EncryptFinal(
        session: CK_SESSION_HANDLE, output: *mut CK_BYTE, output_len: *mut CK_ULONG,
    ) |session| {
        run_step(session, Operations::encrypt, |operation, nodes| {
            operation.finalize(nodes, &OutBytes::new(output, output_len))
        })
    };

    /// Starts a decryption (PKCS#11 2.40, section 5.9).
    with_session fn C_DecryptInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |session| {
        run_init(session, Operations::decrypt, mechanism, |nodes, parsed| {
            CipherOperation::new(nodes, Direction::Decrypt, parsed, nodes.resolve_handle(key))
        })
    };

    /// Decrypts data in a single part (PKCS#11 2.40, section 5.9).
    with_session fn C_Decrypt(
        session: CK_SESSION_HANDLE, data: *mut CK_BYTE, data_len: DataLength, output: *mut CK_BYTE,
        output_len: *mut CK_ULONG,
    ) |session| {
        run_step(session, Operations::decrypt, |operation, nodes| {
            operation.single_part(nodes, InBytes::new(data, data_len), &OutBytes::new(output, output_len))
        })
    };

    /// Adds the next part to a multi-part decryption (PKCS#11 2.40, section 5.9).
    with_session fn C_DecryptUpdate(
        session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG, output: *mut CK_BYTE,
        output_len: *mut CK_ULONG,
    ) |session| {
        run_step(session, Operations::decrypt, |operation, nodes| {
            operation.update(nodes, InBytes::new(part, part_len), &OutBytes::new(output, output_len))
        })
    };

    /// Finishes a multi-part decryption (PKCS#11 2.40, section 5.9).
    with_session fn C_DecryptFinal(
        session: CK_SESSION_HANDLE, output: *mut CK_BYTE, output_len: *mut CK_ULONG,
    ) |session| {
        run_step(session, Operations::decrypt, |operation, nodes| {
            operation.finalize(nodes, &OutBytes::new(output, output_len))
        })
    };

    /// Starts a digest (PKCS#11 2.40, section 5.10).
    with_session fn C_DigestInit(session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM)
        |session| operations::digest_init(session, mechanism);

    /// Digests data in a single part (PKCS#11 2.40, section 5.10).
    with_session fn C_Digest(
        session: CK_SESSION_HANDLE, data: *mut CK_BYTE, data_len: DataLength, digest: *mut CK_BYTE,
        digest_len: *mut CK_ULONG,
    ) |session| {
        run_step(session, Operations::digest, |operation, _| {
            operation.single_part(InBytes::new(data, data_len), &OutBytes::new(digest, digest_len))
        })
    };

    /// Adds the next part to a multi-part digest (PKCS#11 2.40, section 5.10).
    with_session fn C_DigestUpdate(session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG)
        |session| {
            run_step(session, Operations::digest, |operation, _| {
                operation.update(InBytes::new(part, part_len))
            })
        };

    /// Adds a secret key's value to a multi-part digest (PKCS#11 2.40, section 5.10).
    with_session fn C_DigestKey(session: CK_SESSION_HANDLE, key: CK_OBJECT_HANDLE)
        |session| {
            run_step(session, Operations::digest, |operation, nodes| {
                operation.update_with_key(nodes, nodes.resolve_handle(key))
            })
        };

    /// Finishes a multi-part digest (PKCS#11 2.40, section 5.10).
    with_session fn C_DigestFinal(session: CK_SESSION_HANDLE, digest: *mut CK_BYTE, digest_len: *mut CK_ULONG)
        |session| {
            run_step(session, Operations::digest, |operation, _| {
                operation.finalize(&OutBytes::new(digest, digest_len))
            })
        };

    /// Starts a signature (PKCS#11 2.40, section 5.11).
    with_session fn C_SignInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |session| {
        run_init(session, Operations::sign, mechanism, |nodes, parsed| {
            SignatureOperation::new(nodes, StreamKind::Sign, parsed, nodes.resolve_handle(key))
        })
    };

    /// Signs data in a single part (PKCS#11 2.40, section 5.11).
    with_session fn C_Sign(
        session: CK_SESSION_HANDLE, data: *mut CK_BYTE, data_len: DataLength, signature: *mut CK_BYTE,
        signature_len: *mut CK_ULONG,
    ) |session| {
        run_step(session, Operations::sign, |operation, nodes| {
            operation.sign(nodes, InBytes::new(data, data_len), &OutBytes::new(signature, signature_len))
        })
    };

    /// Adds the next part to a multi-part signature (PKCS#11 2.40, section 5.11).
    with_session fn C_SignUpdate(session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG)
        |session| {
            run_step(session, Operations::sign, |operation, nodes| {
                operation.update(nodes, InBytes::new(part, part_len))
            })
        };

    /// Finishes a multi-part signature (PKCS#11 2.40, section 5.11).
    with_session fn C_SignFinal(
        session: CK_SESSION_HANDLE, signature: *mut CK_BYTE, signature_len: *mut CK_ULONG,
    ) |session| {
        run_step(session, Operations::sign, |operation, nodes| {
            operation.sign_final(nodes, &OutBytes::new(signature, signature_len))
        })
    };

    /// Starts a signature from which the data can be recovered (PKCS#11 2.40, section 5.11).
    with_session fn C_SignRecoverInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |session| {
        run_init(session, Operations::sign_recover, mechanism, |nodes, parsed| {
            RecoveryOperation::new(nodes, Purpose::SignRecover, parsed, nodes.resolve_handle(key))
        })
    };

    /// Signs data so that it can be recovered from the signature (PKCS#11 2.40, section 5.11).
    with_session fn C_SignRecover(
        session: CK_SESSION_HANDLE, data: *mut CK_BYTE, data_len: DataLength, signature: *mut CK_BYTE,
        signature_len: *mut CK_ULONG,
    ) |session| {
        run_step(session, Operations::sign_recover, |operation, nodes| {
            operation.sign(nodes, InBytes::new(data, data_len), &OutBytes::new(signature, signature_len))
        })
    };

    /// Starts a verification (PKCS#11 2.40, section 5.12).
    with_session fn C_VerifyInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |session| {
        run_init(session, Operations::verify, mechanism, |nodes, parsed| {
            SignatureOperation::new(nodes, StreamKind::Verify, parsed, nodes.resolve_handle(key))
        })
    };

    /// Verifies the signature of data in a single part (PKCS#11 2.40, section 5.12).
    with_session fn C_Verify(
        session: CK_SESSION_HANDLE, data: *mut CK_BYTE, data_len: DataLength, signature: *mut CK_BYTE,
        signature_len: CK_ULONG,
    ) |session| {
        run_step(session, Operations::verify, |operation, nodes| {
            operation.verify(nodes, InBytes::new(data, data_len), InBytes::new(signature, signature_len))
        })
    };

    /// Adds the next part to a multi-part verification (PKCS#11 2.40, section 5.12).
    with_session fn C_VerifyUpdate(session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG)
        |session| {
            run_step(session, Operations::verify, |operation, nodes| {
                operation.update(nodes, InBytes::new(part, part_len))
            })
        };

    /// Finishes a multi-part verification (PKCS#11 2.40, section 5.12).
    with_session fn C_VerifyFinal(
        session: CK_SESSION_HANDLE, signature: *mut CK_BYTE, signature_len: CK_ULONG,
    ) |session| {
        run_step(session, Operations::verify, |operation, nodes| {
            operation.verify_final(nodes, InBytes::new(signature, signature_len))
        })
    };

    /// Starts a verification that recovers the signed data (PKCS#11 2.40, section 5.12).
    with_session fn C_VerifyRecoverInit(
        session: CK_SESSION_HANDLE, mechanism: *mut CK_MECHANISM, key: CK_OBJECT_HANDLE,
    ) |session| {
        run_init(session, Operations::verify_recover, mechanism, |nodes, parsed| {
            RecoveryOperation::new(nodes, Purpose::VerifyRecover, parsed, nodes.resolve_handle(key))
        })
    };

    /// Verifies a signature and returns the data in it (PKCS#11 2.40, section 5.12).
    with_session fn C_VerifyRecover(
        session: CK_SESSION_HANDLE, signature: *mut CK_BYTE, signature_len: DataLength, data: *mut CK_BYTE,
        data_len: *mut CK_ULONG,
    ) |session| {
        run_step(session, Operations::verify_recover, |operation, nodes| {
            operation.verify(nodes, InBytes::new(signature, signature_len), &OutBytes::new(data, data_len))
        })
    };

    /// Digests and encrypts the next part (PKCS#11 2.40, section 5.13).
    with_session fn C_DigestEncryptUpdate(
        session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG, output: *mut CK_BYTE,
        output_len: *mut CK_ULONG,
    ) |session| {
        run_dual(
            session,
            Direction::Encrypt,
            InBytes::new(part, part_len),
            OutBytes::new(output, output_len),
            Operations::digest,
            |operation, _, plaintext| operation.update(plaintext),
        )
    };

    /// Decrypts the next part and digests its plaintext (PKCS#11 2.40, section 5.13).
    with_session fn C_DecryptDigestUpdate(
        session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG, output: *mut CK_BYTE,
        output_len: *mut CK_ULONG,
    ) |session| {
        run_dual(
            session,
            Direction::Decrypt,
            InBytes::new(part, part_len),
            OutBytes::new(output, output_len),
            Operations::digest,
            |operation, _, plaintext| operation.update(plaintext),
        )
    };

    /// Signs and encrypts the next part (PKCS#11 2.40, section 5.13).
    with_session fn C_SignEncryptUpdate(
        session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG, output: *mut CK_BYTE,
        output_len: *mut CK_ULONG,
    ) |session| {
        run_dual(
            session,
            Direction::Encrypt,
            InBytes::new(part, part_len),
            OutBytes::new(output, output_len),
            Operations::sign,
            SignatureOperation::update,
        )
    };

    /// Decrypts the next part and verifies its plaintext (PKCS#11 2.40, section 5.13).
    with_session fn C_DecryptVerifyUpdate(
        session: CK_SESSION_HANDLE, part: *mut CK_BYTE, part_len: CK_ULONG, output: *mut CK_BYTE,
        output_len: *mut CK_ULONG,
    ) |session| {
        run_dual(
            session,
            Direction::Decrypt,
            InBytes::new(part, part_len),
            OutBytes::new(output, output_len),
            Operations::verify,
            SignatureOperation::update,
        )
    };
}
