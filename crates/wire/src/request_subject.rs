//! What a request is about, in the words of those who operate a cluster.

use strongroom_model::{Handle, UserName};

use crate::{Request, StreamKind};

/// What a request is about.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// The PKCS#11 function that sends it, or else the command.
    pub function: &'static str,
    /// The key or object that it uses.
    pub handle: Option<Handle>,
    /// The user whose password it tries.
    pub login: Option<&'a UserName>,
    /// Whether it only prepares or continues a call, or is one that libraries send by themselves.
    pub is_auxiliary: bool,
}

impl Request {
    /// Returns what the request is about.
    #[rustfmt::skip]
    pub fn subject(&self) -> Subject<'_> {
        let call = |function| Subject { function, handle: None, login: None, is_auxiliary: false };
        let with = |function, handle: &Handle| Subject { handle: Some(*handle), ..call(function) };
        let auxiliary = |subject| Subject { is_auxiliary: true, ..subject };
        match self {
            Self::Info | Self::Ping                   => auxiliary(call("C_GetTokenInfo")),
            Self::Mechanisms                          => auxiliary(call("C_GetMechanismList")),
            Self::Login(login)
            | Self::LoginWithKey { login, .. }        => Subject { login: login.user.as_ref(), ..call("C_Login") },
            Self::Logout                              => call("C_Logout"),
            Self::Renew                               => auxiliary(call("C_Login")),
            Self::CloseSession                        => auxiliary(call("C_CloseSession")),
            Self::Confirm { key, .. }                 => with("C_Login", key),
            Self::Announce(_) | Self::Record(_)       => auxiliary(call("trace record")),
            Self::ReportFailure(_)                    => auxiliary(call("trace errors")),
            Self::LastRemoval                         => auxiliary(call("C_GetSlotInfo")),
            Self::InitToken { .. }                    => call("C_InitToken"),
            Self::InitPin { .. }                      => call("C_InitPIN"),
            Self::SetPin { login, .. }                => Subject { login: login.user.as_ref(), ..call("C_SetPIN") },

            Self::Find { .. }                         => call("C_FindObjects"),
            Self::FindNamesakes { .. }                => auxiliary(call("key list")),
            Self::Object { handle }                   => auxiliary(with("C_GetAttributeValue", handle)),
            Self::GetAttributes { handle, .. }        => with("C_GetAttributeValue", handle),
            Self::SetAttributes { handle, .. }        => with("C_SetAttributeValue", handle),
            Self::ObjectSize { handle }               => with("C_GetObjectSize", handle),
            Self::Create { .. }                       => call("C_CreateObject"),
            Self::Copy { handle, .. }                 => with("C_CopyObject", handle),
            Self::Destroy { handle }                  => with("C_DestroyObject", handle),
            Self::Persist { handle }                  => with("key set-attribute", handle),
            Self::Share { handle, shared: true, .. }  => with("key share", handle),
            Self::Share { handle, shared: false, .. } => with("key unshare", handle),
            Self::Ownership { handle }                => auxiliary(with("key list", handle)),
            Self::ExtractMasked { handle, .. }        => with("key replicate", handle),
            Self::InsertMasked { .. }                 => call("key replicate"),

            Self::Random { .. }                       => call("C_GenerateRandom"),
            Self::Sign { operation, .. }              => with("C_Sign", &operation.key),
            Self::Verify { operation, .. }            => with("C_Verify", &operation.key),
            Self::SignRecover(operation)              => with("C_SignRecover", &operation.key),
            Self::VerifyRecover(operation)            => with("C_VerifyRecover", &operation.key),
            Self::Encrypt(operation)                  => with("C_Encrypt", &operation.key),
            Self::Decrypt(operation)                  => with("C_Decrypt", &operation.key),
            Self::Open { kind, operation }            => with(kind.update_function(), &operation.key),
            Self::Update { .. }
            | Self::Finish { .. }
            | Self::Abandon { .. }                    => auxiliary(call("multi-part operation")),

            Self::GenerateKey { .. }                  => call("C_GenerateKey"),
            Self::GeneratePair { .. }                 => call("C_GenerateKeyPair"),
            Self::Wrap { key, .. }                    => with("C_WrapKey", key),
            Self::Unwrap { unwrapping, .. }           => with("C_UnwrapKey", unwrapping),
            Self::Derive { base, .. }                 => with("C_DeriveKey", base),
            Self::Encapsulate { public, .. }          => with("C_EncapsulateKey", public),
            Self::Decapsulate { private, .. }         => with("C_DecapsulateKey", private),

            Self::ListUsers                           => call("user list"),
            Self::CreateUser(_)                       => call("user create"),
            Self::DeleteUser { .. }                   => call("user delete"),
            Self::ChangePassword(_)
            | Self::ChangePasswordAndDeregister(_)    => call("user change-password"),
            Self::Activate { .. }                     => call("cluster activate"),
            Self::ReplicateUser { .. }
            | Self::ExtractMaskedUser { .. }
            | Self::InsertMaskedUser { .. }           => call("user replicate"),

            Self::Challenge { user, .. }              => auxiliary(Subject { login: Some(user), ..call("login mfa-token-sign") }),
            Self::RegisterQuorumKey(_)                => call("user change-quorum"),
            Self::ChangeMfa { .. }                    => call("user change-mfa"),
            Self::QuorumToken { key, .. }             => Subject { handle: *key, ..call("quorum token-sign generate") },
            Self::DetachedQuorumToken { key, .. }     => Subject { handle: *key, ..call("quorum request") },
            Self::ListQuorumTokens                    => call("quorum token-sign list"),
            Self::DeleteQuorumTokens { .. }           => call("quorum token-sign delete"),
            Self::QuorumSettings                      => auxiliary(call("quorum token-sign list-quorum-values")),
            Self::SetQuorumValue { .. }               => call("quorum token-sign set-quorum-value"),
            Self::SetQuorumTimeouts { .. }            => call("quorum token-sign set-timeout"),

            Self::TrustAnchors                        => call("cluster mtls list-trust-anchors"),
            Self::RegisterTrustAnchor { .. }          => call("cluster mtls register-trust-anchor"),
            Self::DeregisterTrustAnchor { .. }        => call("cluster mtls deregister-trust-anchor"),
            Self::MtlsEnforcement                     => call("cluster mtls get-enforcement"),
            Self::SetMtlsEnforcement { .. }           => call("cluster mtls set-enforcement"),
        }
    }
}

impl StreamKind {
    const fn update_function(self) -> &'static str {
        match self {
            Self::Encrypt => "C_EncryptUpdate",
            Self::Decrypt => "C_DecryptUpdate",
            Self::Sign => "C_SignUpdate",
            Self::Verify => "C_VerifyUpdate",
        }
    }
}
