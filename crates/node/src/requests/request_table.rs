//! The table of requests: who may send each kind of request, which state the request needs, and how the audit
//! log records it.
//!
//! The table is an exhaustive `match`, so the crate doesn't compile until a new kind of request has a row.

use strongroom_model::{Algorithm, Mechanism, Role, UserName};
use strongroom_wire::{ChallengeKind, Request};

use crate::audit::{AuditRule, Opcode, Target, opcode};
use crate::users::permissions::Permission;
use crate::users::ticket::Principal;

/// The properties of one kind of request, which form a row of the table.
#[derive(Clone, Debug)]
pub(crate) struct RequestProperties {
    /// The permission that the caller needs.
    pub(crate) permission: Permission,
    /// The part of the cluster's state that must be up to date on the node.
    pub(crate) state: RequiredState,
    /// How the audit log records the request, or `None` if the request isn't logged.
    pub(crate) audit: Option<AuditRule>,
}

/// The part of the cluster's state that a request depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequiredState {
    /// The request depends on no state, not even on the validity of the caller's login.
    Nothing,
    /// The request depends on the login, and on the token objects that it names. A disconnected node can
    /// serve the request if it names only session objects.
    NamedObjects,
    /// The request depends on users, on the cluster's settings, or on token objects that it doesn't name.
    WholeCluster,
}

impl RequestProperties {
    /// Returns a request's row. `principal` is the caller's login. It's needed because some requests require
    /// another permission if they concern the caller's own user.
    #[expect(clippy::too_many_lines, reason = "a flat table, with one row for each kind of request")]
    #[rustfmt::skip]
    pub(crate) fn for_request(request: &Request, principal: Option<&Principal>) -> Self {
        use Permission as P;
        use RequiredState::{NamedObjects, Nothing, WholeCluster};

        let (permission, state, audit) = match request {
            // The connection and its operations.
            Request::Info => (P::ReadClusterInfo, Nothing, None),
            Request::Mechanisms => (P::ReadClusterInfo, Nothing, None),
            Request::CloseSession => (P::ReadClusterInfo, Nothing, None),
            Request::Notify(_) => (P::ReadClusterInfo, Nothing, None),
            Request::Ping => (P::ReadClusterInfo, Nothing, None),
            Request::Record(_) => (P::ReadClusterInfo, Nothing, None),
            Request::ReportFailure(_) => (P::ReadClusterInfo, Nothing, None),
            Request::LastRemoval => (P::ReadClusterInfo, Nothing, None),
            Request::Random { .. } => (P::ReadClusterInfo, NamedObjects, None),
            Request::Abandon { .. } => (P::ReadClusterInfo, NamedObjects, None),

            // Logins and passwords.
            Request::Login(login) | Request::LoginWithKey { login, .. } =>
                (P::Authenticate, WholeCluster, log(opcode::LOGIN, Target::User(login.role, login.user.clone()))),
            Request::Confirm { .. } => (P::UseKeys, WholeCluster, log(opcode::LOGIN, Target::Caller)),
            Request::Renew => (P::ManageOwnLogin, WholeCluster, None),
            Request::Logout => (P::ManageOwnLogin, WholeCluster, log(opcode::LOGOUT, Target::Caller)),
            Request::SetPin { login, .. } =>
                (P::Authenticate, WholeCluster, log(opcode::CHANGE_PSWD, Target::User(login.role, login.user.clone()))),
            Request::ChangePassword(login) | Request::ChangePasswordAndDeregister(login) => match &login.user {
                None => (P::ChangeOwnPassword, WholeCluster, log(opcode::CHANGE_PSWD, Target::Caller)),
                Some(name) => {
                    let permission = if is_own_user(principal, login.role, name) { P::ChangeOwnPassword } else { P::ManageUsers };
                    (permission, WholeCluster, log(opcode::CHANGE_PSWD, user(login.role, name)))
                }
            },

            // Users. If `InitPin` finds that the default user exists, `AuditedRequest::new` replaces its
            // opcode with `CHANGE_PSWD`.
            Request::ListUsers => (P::ReadClusterInfo, WholeCluster, None),
            Request::Activate { .. } => {
                let admin = Target::User(Role::UnactivatedAdmin, Some(UserName::first_officer()));
                (P::InitializeCluster, WholeCluster, log(opcode::CHANGE_PSWD, admin))
            }
            Request::InitToken { .. } => (P::InitializeCluster, WholeCluster, log(opcode::INIT_TOKEN, Target::None)),
            Request::InitPin { user, .. } =>
                (P::ManageUsers, WholeCluster, log(opcode::CREATE_USER, Target::User(Role::CryptoUser, user.clone()))),
            Request::CreateUser(login) => {
                let target = Target::User(login.role, login.user.clone());
                (P::ManageUsers, WholeCluster, log(opcode::user_creation(login.role), target))
            }
            Request::DeleteUser { role, user: name } =>
                (P::ManageUsers, WholeCluster, log(opcode::DELETE_USER, user(*role, name))),
            Request::ReplicateUser { role, user: name } =>
                (P::ManageUsers, WholeCluster, log(opcode::REPLICATE_USER, user(*role, name))),
            Request::ExtractMaskedUser { role, user: name, .. } =>
                (P::ManageUsers, WholeCluster, log(opcode::EXTRACT_MASKED_USER, user(*role, name))),
            Request::InsertMaskedUser { role, user: name, .. } =>
                (P::ManageUsers, WholeCluster, log(opcode::user_creation(*role), user(*role, name))),

            // Users' own public keys, which verify second factors and approvals.
            Request::Challenge { kind: ChallengeKind::Login, .. } => (P::Authenticate, WholeCluster, None),
            Request::Challenge { kind: ChallengeKind::Registration, role, user } => {
                let permission = if is_own_user(principal, *role, user) { P::RegisterOwnKey } else { P::RegisterOthersKey };
                (permission, WholeCluster, None)
            }
            Request::RegisterQuorumKey(_) =>
                (P::RegisterOwnKey, WholeCluster, log(opcode::REGISTER_APPROVER, Target::Caller)),
            Request::ChangeMfa { role, user: name, key } => {
                let permission = match key {
                    _ if is_own_user(principal, *role, name) => P::RegisterOwnKey,
                    Some(_) => P::RegisterOthersKey,
                    None => P::ManageUsers,
                };
                (permission, WholeCluster, log(opcode::CHANGE_MFA, user(*role, name)))
            }

            // Quorums.
            Request::QuorumSettings => (P::ReadClusterInfo, WholeCluster, None),
            Request::SetQuorumValue { .. } => (P::SetQuorum, WholeCluster, log(opcode::SET_M_VALUE, Target::None)),
            Request::SetQuorumTimeouts { .. } =>
                (P::SetQuorum, WholeCluster, log(opcode::SET_TOKEN_TIMEOUT, Target::None)),
            Request::QuorumToken { service, .. } | Request::DetachedQuorumToken { service, .. } => {
                let permission = if service.is_for_a_key() { P::RequestKeyToken } else { P::RequestOfficerToken };
                (permission, WholeCluster, log(opcode::GET_TOKEN, Target::None))
            }
            Request::ListQuorumTokens => (P::ManageOwnTokens, WholeCluster, None),
            Request::DeleteQuorumTokens { all } => {
                let permission = if *all { P::ManageAllTokens } else { P::ManageOwnTokens };
                (permission, WholeCluster, log(opcode::DELETE_TOKEN, Target::None))
            }

            // Client certificates.
            Request::TrustAnchors => (P::ReadClusterInfo, WholeCluster, None),
            Request::MtlsEnforcement => (P::ReadMtlsEnforcement, WholeCluster, None),
            Request::RegisterTrustAnchor { .. } =>
                (P::SetClientTrust, WholeCluster, log(opcode::REGISTER_TRUST_ANCHOR, Target::None)),
            Request::DeregisterTrustAnchor { .. } =>
                (P::SetClientTrust, WholeCluster, log(opcode::DEREGISTER_TRUST_ANCHOR, Target::None)),
            Request::SetMtlsEnforcement { .. } =>
                (P::SetClientTrust, WholeCluster, log(opcode::SET_MTLS_ENFORCEMENT, Target::None)),

            // Objects.
            Request::Find { .. } => (P::FindObjects, NamedObjects, None),
            Request::FindDuplicates { .. } => (P::FindObjects, NamedObjects, None),
            Request::Object { .. } => (P::FindObjects, NamedObjects, None),
            Request::GetAttributes { .. } => (P::FindObjects, NamedObjects, None),
            Request::ObjectSize { .. } => (P::FindObjects, NamedObjects, None),
            Request::Ownership { .. } => (P::FindObjects, NamedObjects, None),
            Request::SetAttributes { handle, .. } =>
                (P::ChangeObjects, NamedObjects, log(opcode::MODIFY_OBJECT, Target::Object(*handle))),
            Request::Create { .. } => (P::CreateObjects, NamedObjects, log(opcode::CREATE_OBJECT, Target::Created)),
            Request::Copy { .. } => (P::CreateObjects, NamedObjects, log(opcode::COPY_OBJECT, Target::Created)),
            Request::GenerateKey { .. } =>
                (P::CreateObjects, NamedObjects, log(opcode::GENERATE_KEY, Target::Created)),
            Request::GeneratePair { .. } =>
                (P::CreateObjects, NamedObjects, log(opcode::GENERATE_KEY_PAIR, Target::Created)),
            Request::Persist { .. } => (P::CreateObjects, WholeCluster, log(opcode::MODIFY_OBJECT, Target::Created)),
            Request::Destroy { handle } =>
                (P::CreateObjects, NamedObjects, log(opcode::DESTROY_OBJECT, Target::Object(*handle))),
            Request::Share { handle, user, .. } =>
                (P::ShareKeys, WholeCluster, log(opcode::SHARE_OBJECT, Target::Shared(*handle, user.clone()))),
            Request::ExtractMasked { handle, .. } =>
                (P::TransferObjects, NamedObjects, log(opcode::EXTRACT_MASKED_OBJECT_USER, Target::Object(*handle))),
            Request::InsertMasked { .. } =>
                (P::TransferObjects, WholeCluster, log(opcode::INSERT_MASKED_OBJECT_USER, Target::Created)),

            // Uses of keys. The log records only the uses that create a key, or export a key from the
            // cluster.
            Request::Sign { .. } => (P::UseKeys, NamedObjects, None),
            Request::Verify { .. } => (P::UseKeys, NamedObjects, None),
            Request::SignRecover(_) => (P::UseKeys, NamedObjects, None),
            Request::VerifyRecover(_) => (P::UseKeys, NamedObjects, None),
            Request::Encrypt(_) => (P::UseKeys, NamedObjects, None),
            Request::Decrypt(_) => (P::UseKeys, NamedObjects, None),
            Request::Open { .. } => (P::UseKeys, NamedObjects, None),
            Request::Update { .. } => (P::UseKeys, NamedObjects, None),
            Request::Finish { .. } => (P::UseKeys, NamedObjects, None),
            Request::Derive { .. } => (P::UseKeys, NamedObjects, log(opcode::DERIVE_KEY, Target::Created)),
            Request::Encapsulate { .. } => (P::UseKeys, NamedObjects, log(opcode::DERIVE_KEY, Target::Created)),
            Request::Decapsulate { .. } => (P::UseKeys, NamedObjects, log(opcode::DERIVE_KEY, Target::Created)),
            Request::Wrap { mechanism, wrapping, key } => {
                let symmetric = is_symmetric(mechanism);
                let target = Target::Wrapped { key: *key, wrapping_key: *wrapping, symmetric };
                (P::UseKeys, NamedObjects, log(opcode::WRAP_KEY, target))
            }
            Request::Unwrap { mechanism, unwrapping, .. } => {
                let target = Target::Unwrapped { unwrapping_key: *unwrapping, symmetric: is_symmetric(mechanism) };
                (P::UseKeys, NamedObjects, log(opcode::UNWRAP_KEY, target))
            }
        };
        Self { permission, state, audit }
    }
}

/// Returns whether the caller is logged in as the given user.
fn is_own_user(principal: Option<&Principal>, role: Role, name: &UserName) -> bool {
    principal.is_some_and(|principal| principal.is_user(role, name))
}

/// Returns the audit column of a request that is logged.
fn log(opcode: Opcode, target: Target) -> Option<AuditRule> {
    Some(AuditRule { opcode, target })
}

/// Returns the audit target of a request that names a user.
fn user(role: Role, name: &UserName) -> Target {
    Target::User(role, Some(name.clone()))
}

/// Returns whether the log treats a mechanism as wrapping with a secret key, which it does for all but plain
/// RSA. The log records a secret wrapping key in a separate event, and an RSA key in a field of the request's
/// event.
fn is_symmetric(mechanism: &Mechanism) -> bool {
    mechanism.kind.spec().is_none_or(|spec| {
        !matches!(spec.algorithm, Algorithm::RsaPkcs | Algorithm::RsaOaep | Algorithm::RsaX509)
    })
}
