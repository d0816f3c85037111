//! The permission table, which defines what each role may do. The node consults the table before it executes
//! a request (AWS CloudHSM User Guide, "HSM user permissions table for AWS CloudHSM Management Utility":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/user-permissions-table-cmu.html>).
//!
//! `request_table.rs` lists the permission that each request needs, and handlers query further permissions
//! with `Caller::may`. No other code grants or rejects anything because of the caller's role. The following
//! rules don't depend on the caller's role, so they are defined elsewhere:
//!
//! - who owns an object, and with whom the object is shared (`access.rs`);
//! - whose approvals count for a service (`quorum/approval.rs`);
//! - which roles can have users and logins (`users/manage.rs`, `users/login.rs`);
//! - only the officer with the name `admin` sets the enforcement of mutual TLS (`client_trust.rs`).

use strongroom_model::{Error, Profile, Result, ReturnCode, Role};

use super::ticket::Principal;

/// An action that the permission table grants or denies to each role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Permission {
    /// Read the public information about the cluster, its users, quorum values and trust anchors. This
    /// permission also covers getting random bytes, and abandoning one's own operations.
    ReadClusterInfo,
    /// Prove one's identity with a password.
    Authenticate,
    /// Create the first officer.
    InitializeCluster,
    /// Renew or end one's own login.
    ManageOwnLogin,
    /// Change one's own password.
    ChangeOwnPassword,
    /// Register or remove one's own public key, which verifies approvals and can be a second factor.
    RegisterOwnKey,
    /// Register a public key for another user. No role has this permission. It exists so that such a request
    /// gets a specific error message.
    RegisterOthersKey,
    /// Create, change, unlock, delete and replicate users.
    ManageUsers,
    /// Set the numbers of approvals that officers' operations need, and the lifetimes of quorum tokens.
    SetQuorum,
    /// Read whether clients must have certificates.
    ReadMtlsEnforcement,
    /// Set which clients the cluster accepts.
    SetClientTrust,
    /// Request a quorum token, which approvers sign, for an officer's operation.
    RequestOfficerToken,
    /// Request a quorum token for an operation on a key.
    RequestKeyToken,
    /// List and delete one's own quorum tokens.
    ManageOwnTokens,
    /// List and delete the quorum tokens of all users.
    ManageAllTokens,
    /// Find objects and read their attributes.
    FindObjects,
    /// See the private objects of all users, except data objects. An officer must find a key to mark it as
    /// trusted.
    SeeOthersObjects,
    /// Own objects: create private objects, and see the objects that one owns or that are shared with one.
    /// With the `cloudhsm` profile, every new object needs an owner.
    OwnObjects,
    /// Change the mutable attributes (`rules/table.rs`) of one's own objects, and of objects without an
    /// owner.
    ChangeObjects,
    /// Change an object's `CKA_TRUSTED` without the consent of its owner or its quorum, and create trusted
    /// certificates. A role with this permission can't change any other attribute.
    MarkTrusted,
    /// Create, copy and destroy objects. Without [`Self::OwnObjects`], this applies only to public objects.
    CreateObjects,
    /// Use keys. Without a login, this applies only to public objects.
    UseKeys,
    /// Share keys, and create shared or quorum-protected keys.
    ShareKeys,
    /// Transfer one's own keys, in encrypted form, to a cluster that was restored from a backup of this one,
    /// or vice versa.
    TransferObjects,
    /// Like [`Self::TransferObjects`], but for other users' keys.
    TransferOthersKeys,
}

/// The profiles in which a role has a permission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Granted {
    /// Granted in all profiles.
    Always,
    /// Granted in no profile.
    Never,
    /// Granted in the `standard` and `strict` profiles, because PKCS#11 has public objects, which need no
    /// login.
    ExceptCloudHsm,
    /// Granted only in the `standard` profile, because PKCS#11 lets the security officer create public
    /// objects.
    OnlyStandard,
}

impl Permission {
    /// Returns the permission's row of the table. The columns are for an unauthenticated client, an officer
    /// and a crypto user.
    #[rustfmt::skip]
    const fn row(self) -> [Granted; 3] {
        use Granted::{Always, ExceptCloudHsm, Never, OnlyStandard};
        match self {
            //                           no login        officer       crypto user
            Self::ReadClusterInfo     => [Always,         Always,       Always],
            Self::Authenticate        => [Always,         Always,       Always],
            Self::InitializeCluster   => [Always,         Always,       Always],
            Self::ManageOwnLogin      => [Never,          Always,       Always],
            Self::ChangeOwnPassword   => [Never,          Always,       Always],
            Self::RegisterOwnKey      => [Never,          Always,       Always],
            Self::RegisterOthersKey   => [Never,          Never,        Never],
            Self::ManageUsers         => [Never,          Always,       Never],
            Self::SetQuorum           => [Never,          Always,       Never],
            Self::ReadMtlsEnforcement => [Never,          Always,       Always],
            Self::SetClientTrust      => [Never,          Always,       Never],
            Self::RequestOfficerToken => [Never,          Always,       Never],
            Self::RequestKeyToken     => [Never,          Never,        Always],
            Self::ManageOwnTokens     => [Never,          Always,       Always],
            Self::ManageAllTokens     => [Never,          Always,       Never],
            Self::FindObjects         => [ExceptCloudHsm, Always,       Always],
            Self::SeeOthersObjects    => [Never,          Always,       Never],
            Self::OwnObjects          => [Never,          Never,        Always],
            Self::ChangeObjects       => [ExceptCloudHsm, Always,       Always],
            Self::MarkTrusted         => [Never,          Always,       Never],
            Self::CreateObjects       => [ExceptCloudHsm, OnlyStandard, Always],
            Self::UseKeys             => [ExceptCloudHsm, Never,        Always],
            Self::ShareKeys           => [Never,          Never,        Always],
            Self::TransferObjects     => [Never,          Always,       Always],
            Self::TransferOthersKeys  => [Never,          Always,       Never],
        }
    }

    /// Returns whether a role has the permission; `None` stands for a caller without a login.
    pub(crate) const fn is_granted(self, role: Option<Role>, profile: Profile) -> bool {
        let [no_login, officer, crypto_user] = self.row();
        let granted = match role {
            Some(Role::CryptoUser) => crypto_user,
            Some(Role::Admin) => officer,
            // The unactivated admin and the appliance user are placeholders that can't log in, so they have
            // no columns.
            None | Some(Role::UnactivatedAdmin | Role::Appliance) => no_login,
        };
        granted.includes(profile)
    }

    /// Checks that a caller has the permission.
    ///
    /// # Errors
    ///
    /// `CKR_USER_NOT_LOGGED_IN`, with a message that names the role that has the permission.
    pub(crate) fn check(self, principal: Option<&Principal>, profile: Profile) -> Result<()> {
        let role = principal.map(|principal| principal.role);
        if self.is_granted(role, profile) {
            return Ok(());
        }

        let message = match role {
            Some(_) if self == Self::RegisterOthersKey => {
                "users register their own keys: log in as that user"
            }
            Some(Role::CryptoUser) => "only a crypto officer can do this: log in as one",
            Some(Role::Admin) => "a crypto officer can't create or use keys: log in as a crypto user",
            None | Some(Role::UnactivatedAdmin | Role::Appliance) => "not logged in: log in first",
        };
        Err(Error::new(ReturnCode::USER_NOT_LOGGED_IN, message))
    }
}

impl Granted {
    const fn includes(self, profile: Profile) -> bool {
        match self {
            Self::Always => true,
            Self::Never => false,
            Self::ExceptCloudHsm => !matches!(profile, Profile::CloudHsm),
            Self::OnlyStandard => matches!(profile, Profile::Standard),
        }
    }
}
