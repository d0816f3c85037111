//! Describes each request in an operator's terms: the function or command behind it, its key and its user.

use strongroom_model::{Function, Handle, UserName};

use crate::{Request, StreamKind};

/// The description of a request in the daemon's lists of calls and in error messages.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// The name of the PKCS#11 function that sends the request. If no single function does, this is usually
    /// the name of a `strongroom` command.
    pub function: &'static str,
    /// The key or object that the request uses.
    pub handle: Option<Handle>,
    /// The user as whom the request tries to authenticate.
    pub login: Option<&'a UserName>,
    /// Whether the request isn't a call in its own right. Such a request only prepares or continues a call,
    /// or a library sends it on its own initiative.
    pub is_auxiliary: bool,
}

impl Request {
    /// Returns the function or command that sends this request, and the key and user involved.
    #[rustfmt::skip]
    #[expect(clippy::too_many_lines, reason = "a table with one row for each kind of request")]
    pub fn subject(&self) -> Subject<'_> {
        use Function::*;

        match self {
            Self::Info | Self::Ping                   => call(C_GetTokenInfo).auxiliary(),
            Self::Mechanisms                          => call(C_GetMechanismList).auxiliary(),
            Self::Login(login)
            | Self::LoginWithKey { login, .. }        => call(C_Login).with_login(login.user.as_ref()),
            Self::Logout                              => call(C_Logout),
            Self::Renew                               => call(C_Login).auxiliary(),
            Self::CloseSession                        => call(C_CloseSession).auxiliary(),
            Self::Confirm { key, .. }                 => call(C_Login).with_handle(*key),
            Self::Notify(_) | Self::Record(_)         => named("trace record").auxiliary(),
            Self::ReportFailure(_)                    => named("trace errors").auxiliary(),
            Self::LastRemoval                         => call(C_GetSlotInfo).auxiliary(),
            Self::InitToken { .. }                    => call(C_InitToken),
            Self::InitPin { .. }                      => call(C_InitPIN),
            Self::SetPin { login, .. }                => call(C_SetPIN).with_login(login.user.as_ref()),

            Self::Find { .. }                         => call(C_FindObjects),
            Self::FindDuplicates { .. }               => named("key list").auxiliary(),
            Self::Object { handle }                   => call(C_GetAttributeValue).with_handle(*handle).auxiliary(),
            Self::GetAttributes { handle, .. }        => call(C_GetAttributeValue).with_handle(*handle),
            Self::SetAttributes { handle, .. }        => call(C_SetAttributeValue).with_handle(*handle),
            Self::ObjectSize { handle }               => call(C_GetObjectSize).with_handle(*handle),
            Self::Create { .. }                       => call(C_CreateObject),
            Self::Copy { handle, .. }                 => call(C_CopyObject).with_handle(*handle),
            Self::Destroy { handle }                  => call(C_DestroyObject).with_handle(*handle),
            Self::Persist { handle }                  => named("key set-attribute").with_handle(*handle),
            Self::Share { handle, shared: true, .. }  => named("key share").with_handle(*handle),
            Self::Share { handle, shared: false, .. } => named("key unshare").with_handle(*handle),
            Self::Ownership { handle }                => named("key list").with_handle(*handle).auxiliary(),
            Self::ExtractMasked { handle, .. }        => named("key replicate").with_handle(*handle),
            Self::InsertMasked { .. }                 => named("key replicate"),

            Self::Random { .. }                       => call(C_GenerateRandom),
            Self::Sign { operation, .. }              => call(C_Sign).with_handle(operation.key),
            Self::Verify { operation, .. }            => call(C_Verify).with_handle(operation.key),
            Self::SignRecover(operation)              => call(C_SignRecover).with_handle(operation.key),
            Self::VerifyRecover(operation)            => call(C_VerifyRecover).with_handle(operation.key),
            Self::Encrypt(operation)                  => call(C_Encrypt).with_handle(operation.key),
            Self::Decrypt(operation)                  => call(C_Decrypt).with_handle(operation.key),
            Self::Open { kind, operation }            => call(kind.update_function()).with_handle(operation.key),
            Self::Update { .. }
            | Self::Finish { .. }
            | Self::Abandon { .. }                    => named("multi-part operation").auxiliary(),

            Self::GenerateKey { .. }                  => call(C_GenerateKey),
            Self::GeneratePair { .. }                 => call(C_GenerateKeyPair),
            Self::Wrap { key, .. }                    => call(C_WrapKey).with_handle(*key),
            Self::Unwrap { unwrapping, .. }           => call(C_UnwrapKey).with_handle(*unwrapping),
            Self::Derive { base, .. }                 => call(C_DeriveKey).with_handle(*base),
            Self::Encapsulate { public, .. }          => call(C_EncapsulateKey).with_handle(*public),
            Self::Decapsulate { private, .. }         => call(C_DecapsulateKey).with_handle(*private),

            Self::ListUsers                           => named("user list"),
            Self::CreateUser(_)                       => named("user create"),
            Self::DeleteUser { .. }                   => named("user delete"),
            Self::ChangePassword(_)
            | Self::ChangePasswordAndDeregister(_)    => named("user change-password"),
            Self::Activate { .. }                     => named("cluster activate"),
            Self::ReplicateUser { .. }
            | Self::ExtractMaskedUser { .. }
            | Self::InsertMaskedUser { .. }           => named("user replicate"),

            Self::Challenge { user, .. }              => named("login mfa-token-sign").with_login(Some(user)).auxiliary(),
            Self::RegisterQuorumKey(_)                => named("user change-quorum"),
            Self::ChangeMfa { .. }                    => named("user change-mfa"),
            Self::QuorumToken { key, .. }             => Subject { handle: *key, ..named("quorum token-sign generate") },
            Self::DetachedQuorumToken { key, .. }     => Subject { handle: *key, ..named("quorum request") },
            Self::ListQuorumTokens                    => named("quorum token-sign list"),
            Self::DeleteQuorumTokens { .. }           => named("quorum token-sign delete"),
            Self::QuorumSettings                      => named("quorum token-sign list-quorum-values").auxiliary(),
            Self::SetQuorumValue { .. }               => named("quorum token-sign set-quorum-value"),
            Self::SetQuorumTimeouts { .. }            => named("quorum token-sign set-timeout"),

            Self::TrustAnchors                        => named("cluster mtls list-trust-anchors"),
            Self::RegisterTrustAnchor { .. }          => named("cluster mtls register-trust-anchor"),
            Self::DeregisterTrustAnchor { .. }        => named("cluster mtls deregister-trust-anchor"),
            Self::MtlsEnforcement                     => named("cluster mtls get-enforcement"),
            Self::SetMtlsEnforcement { .. }           => named("cluster mtls set-enforcement"),
        }
    }
}

impl<'a> Subject<'a> {
    const fn with_handle(self, handle: Handle) -> Self {
        Self { handle: Some(handle), ..self }
    }

    const fn with_login(self, login: Option<&'a UserName>) -> Self {
        Self { login, ..self }
    }

    const fn auxiliary(self) -> Self {
        Self { is_auxiliary: true, ..self }
    }
}

impl StreamKind {
    const fn update_function(self) -> Function {
        match self {
            Self::Encrypt => Function::C_EncryptUpdate,
            Self::Decrypt => Function::C_DecryptUpdate,
            Self::Sign => Function::C_SignUpdate,
            Self::Verify => Function::C_VerifyUpdate,
        }
    }
}

/// Returns the subject of a request that a PKCS#11 function sends.
const fn call(function: Function) -> Subject<'static> {
    named(function.name())
}

/// Returns the subject of a request that belongs to no single PKCS#11 function. `name` is typically a
/// `strongroom` command.
const fn named(name: &'static str) -> Subject<'static> {
    Subject { function: name, handle: None, login: None, is_auxiliary: false }
}
