//! The table of PKCS#11's functions.
//!
//! Each row starts with the function's scope (`MODULE`, `SLOT` or `SESSION`) or with its step in an
//! operation, and adds flags. `mod.rs` defines these building blocks, and [`Function`](super::Function)
//! documents each property on the method that returns it. For example, `RESULT` marks a call that delivers an
//! output, and `LOCAL` one that the module handles without the daemon.

/// Invokes `$macro` with one entry of the form `NAME: ROW;` for each function of PKCS#11 3.2.
#[macro_export]
macro_rules! functions {
    ($macro:ident) => {
        $macro! {
            C_Initialize: MODULE;
            C_Finalize: MODULE.with(LOCAL | CLOSES);
            C_GetInfo: MODULE.with(READS);
            C_GetFunctionList: MODULE.with(LOCAL | READS);
            C_GetInterfaceList: MODULE.with(LOCAL | READS);
            C_GetInterface: MODULE.with(LOCAL | READS);
            C_GetSlotList: MODULE.with(READS);
            C_WaitForSlotEvent: MODULE.with(LOCAL);
            C_GetFunctionStatus: SESSION.with(LOCAL | READS);
            C_CancelFunction: SESSION.with(LOCAL);

            C_GetSlotInfo: SLOT.with(READS);
            C_GetTokenInfo: SLOT.with(READS);
            C_GetMechanismList: SLOT.with(READS);
            C_GetMechanismInfo: SLOT.with(READS);
            C_InitToken: SLOT.with(PIN | CHANGES);
            C_InitPIN: SESSION.with(PIN | CHANGES);
            C_SetPIN: SESSION.with(PIN | CHANGES);

            C_OpenSession: SLOT;
            C_CloseSession: SESSION.with(CLOSES);
            C_CloseAllSessions: SLOT.with(CLOSES);
            C_GetSessionInfo: SESSION.with(READS);
            C_SessionCancel: SESSION.with(CLOSES);
            C_GetSessionValidationFlags: SESSION.with(READS);
            C_GetOperationState: SESSION.with(READS);
            C_SetOperationState: SESSION;
            C_Login: SESSION.with(PIN);
            C_LoginUser: SESSION.with(PIN);
            C_Logout: SESSION.with(CLOSES);

            C_CreateObject: SESSION.with(CREATES);
            C_CopyObject: SESSION.with(OBJECT | CREATES);
            C_DestroyObject: SESSION.with(OBJECT | CHANGES | CLOSES);
            C_GetObjectSize: SESSION.with(OBJECT | READS);
            C_GetAttributeValue: SESSION.with(OBJECT | READS);
            C_SetAttributeValue: SESSION.with(OBJECT | CHANGES | RESULT);
            C_FindObjectsInit: search(Init);
            C_FindObjects: search(Update);
            C_FindObjectsFinal: search(Final).with(CLOSES);

            C_EncryptInit: init(Encrypt);
            C_Encrypt: step(Encrypt, Single, &[C_EncryptInit]).with(RESULT);
            C_EncryptUpdate: step(Encrypt, Update, &[C_EncryptInit]);
            C_EncryptFinal: step(Encrypt, Final, &[C_EncryptInit]).with(RESULT);
            C_MessageEncryptInit: init(Encrypt).with(MESSAGE);
            C_EncryptMessage: step(Encrypt, Single, &[C_MessageEncryptInit]).with(MESSAGE | RESULT);
            C_EncryptMessageBegin: step(Encrypt, Begin, &[C_MessageEncryptInit]).with(MESSAGE);
            C_EncryptMessageNext: step(Encrypt, Update, &[C_MessageEncryptInit]).with(MESSAGE | RESULT);
            C_MessageEncryptFinal: step(Encrypt, Final, &[C_MessageEncryptInit]).with(MESSAGE);

            C_DecryptInit: init(Decrypt);
            C_Decrypt: step(Decrypt, Single, &[C_DecryptInit]).with(RESULT);
            C_DecryptUpdate: step(Decrypt, Update, &[C_DecryptInit]);
            C_DecryptFinal: step(Decrypt, Final, &[C_DecryptInit]).with(RESULT);
            C_MessageDecryptInit: init(Decrypt).with(MESSAGE);
            C_DecryptMessage: step(Decrypt, Single, &[C_MessageDecryptInit]).with(MESSAGE | RESULT);
            C_DecryptMessageBegin: step(Decrypt, Begin, &[C_MessageDecryptInit]).with(MESSAGE);
            C_DecryptMessageNext: step(Decrypt, Update, &[C_MessageDecryptInit]).with(MESSAGE | RESULT);
            C_MessageDecryptFinal: step(Decrypt, Final, &[C_MessageDecryptInit]).with(MESSAGE);

            C_DigestInit: init(Digest);
            C_Digest: step(Digest, Single, &[C_DigestInit]).with(RESULT);
            C_DigestUpdate: step(Digest, Update, &[C_DigestInit]);
            C_DigestKey: step(Digest, Update, &[C_DigestInit]).with(KEY);
            C_DigestFinal: step(Digest, Final, &[C_DigestInit]).with(RESULT);

            C_SignInit: init(Sign);
            C_Sign: step(Sign, Single, &[C_SignInit]).with(RESULT);
            C_SignUpdate: step(Sign, Update, &[C_SignInit]);
            C_SignFinal: step(Sign, Final, &[C_SignInit]).with(RESULT);
            C_SignRecoverInit: init(SignRecover);
            C_SignRecover: step(SignRecover, Single, &[C_SignRecoverInit]).with(RESULT);
            C_MessageSignInit: init(Sign).with(MESSAGE);
            C_SignMessage: step(Sign, Single, &[C_MessageSignInit]).with(MESSAGE | RESULT);
            C_SignMessageBegin: step(Sign, Begin, &[C_MessageSignInit]).with(MESSAGE);
            C_SignMessageNext: step(Sign, Update, &[C_MessageSignInit]).with(MESSAGE | RESULT);
            C_MessageSignFinal: step(Sign, Final, &[C_MessageSignInit]).with(MESSAGE);

            C_VerifyInit: init(Verify);
            C_Verify: step(Verify, Single, &[C_VerifyInit]).with(RESULT);
            C_VerifyUpdate: step(Verify, Update, &[C_VerifyInit]);
            C_VerifyFinal: step(Verify, Final, &[C_VerifyInit]).with(RESULT);
            C_VerifyRecoverInit: init(VerifyRecover);
            C_VerifyRecover: step(VerifyRecover, Single, &[C_VerifyRecoverInit]).with(RESULT);
            C_VerifySignatureInit: init(Verify);
            C_VerifySignature: step(Verify, Single, &[C_VerifySignatureInit]).with(RESULT);
            C_VerifySignatureUpdate: step(Verify, Update, &[C_VerifySignatureInit]);
            C_VerifySignatureFinal: step(Verify, Final, &[C_VerifySignatureInit]).with(RESULT);
            C_MessageVerifyInit: init(Verify).with(MESSAGE);
            C_VerifyMessage: step(Verify, Single, &[C_MessageVerifyInit]).with(MESSAGE | RESULT);
            C_VerifyMessageBegin: step(Verify, Begin, &[C_MessageVerifyInit]).with(MESSAGE);
            C_VerifyMessageNext: step(Verify, Update, &[C_MessageVerifyInit]).with(MESSAGE | RESULT);
            C_MessageVerifyFinal: step(Verify, Final, &[C_MessageVerifyInit]).with(MESSAGE);

            C_DigestEncryptUpdate: step(Encrypt, Update, &[C_EncryptInit, C_DigestInit]);
            C_DecryptDigestUpdate: step(Decrypt, Update, &[C_DecryptInit, C_DigestInit]);
            C_SignEncryptUpdate: step(Encrypt, Update, &[C_EncryptInit, C_SignInit]);
            C_DecryptVerifyUpdate: step(Decrypt, Update, &[C_DecryptInit, C_VerifyInit]);

            C_GenerateKey: complete(Generate).with(CREATES);
            C_GenerateKeyPair: complete(GeneratePair).with(CREATES);
            C_WrapKey: complete(Wrap).with(RESULT);
            C_UnwrapKey: complete(Unwrap).with(CREATES);
            C_WrapKeyAuthenticated: complete(Wrap).with(MESSAGE | RESULT);
            C_UnwrapKeyAuthenticated: complete(Unwrap).with(MESSAGE | CREATES);
            C_DeriveKey: complete(Derive).with(CREATES);
            C_EncapsulateKey: complete(Encapsulate).with(CREATES);
            C_DecapsulateKey: complete(Decapsulate).with(CREATES);

            C_SeedRandom: SESSION;
            C_GenerateRandom: SESSION.with(RESULT);
            C_AsyncComplete: SESSION;
            C_AsyncGetID: SESSION;
            C_AsyncJoin: SESSION;
        }
    };
}
