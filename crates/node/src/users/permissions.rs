//! The permission table: which role may do what. The node asks it before it carries out a request
//! (AWS CloudHSM User Guide, "HSM user permissions table for AWS CloudHSM Management Utility":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/user-permissions-table-cmu.html>).
//!
//! `request_table.rs` says which permission a request needs. Rules within a request ask `Caller::may`. No other code grants or
//! refuses anything by the caller's role. These rules aren't about that role, and so they aren't here:
//!
//! - who owns an object, and whom it's shared with (`access.rs`);
//! - whose approvals count for a service (`quorum/approval.rs`);
//! - which roles can have users and logins (`users/manage.rs`, `users/login.rs`);
//! - only the officer with the name `admin` sets the enforcement of mutual TLS (`client_trust.rs`).

use strongroom_model::{Error, Profile, Result, ReturnCode, Role};

use crate::users::ticket::Principal;

/// Something that a role may do or not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Permission {
    /// Read what is public about the cluster, its users, quorum values and trust anchors; get random bytes; end one's own
    /// operations.
    ReadClusterInfo,
    /// Prove one's identity with a password.
    Authenticate,
    /// Create the first officer.
    InitializeCluster,
    /// Renew or end one's login.
    KeepLogin,
    /// Change one's own password.
    ChangeOwnPassword,
    /// Register or remove one's own key as approver or second factor.
    RegisterOwnKey,
    /// Register a key for another user.
    RegisterOthersKey,
    /// Create, change, unlock, delete and replicate users.
    ManageUsers,
    /// Set quorum values and the lifetimes of quorum tokens.
    SetQuorum,
    /// Read whether clients must have certificates.
    ReadMtlsEnforcement,
    /// Set which clients the cluster accepts.
    SetClientTrust,
    /// Request a quorum token for an operation of officers.
    RequestOfficerToken,
    /// Request a quorum token for a key.
    RequestKeyToken,
    /// List and delete one's own quorum tokens.
    ManageOwnTokens,
    /// List and delete the quorum tokens of all users.
    ManageAllTokens,
    /// Find objects and read their attributes.
    FindObjects,
    /// See the private objects of all users, except data objects. An officer must find a key to mark it as trusted.
    SeeOthersObjects,
    /// Own objects: create private ones, and see one's own and shared ones. Under `cloudhsm` every new object needs an owner.
    OwnObjects,
    /// Change the attributes that `rules/table.rs` lets change, of one's own objects and of those without an owner.
    ChangeObjects,
    /// Change `CKA_TRUSTED` of an object without its owner and its quorum, and create trusted certificates. A role with this
    /// permission changes no other attribute.
    MarkTrusted,
    /// Create, copy and destroy objects. Without [`Self::OwnObjects`] only public ones.
    CreateObjects,
    /// Use keys. Without a login only public ones.
    UseKeys,
    /// Share keys, and create shared or quorum-protected ones.
    ShareKeys,
    /// Transfer one's own masked keys to a clone of the cluster.
    TransferObjects,
    /// Also transfer the keys of other users.
    TransferOthersKeys,
}

/// The profiles under which a role has a permission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Granted {
    /// All.
    Always,
    /// None.
    Never,
    /// `standard` and `strict`, because PKCS#11 has public objects, which need no login.
    ExceptCloudHsm,
    /// `standard`, because PKCS#11 lets the security officer create public objects.
    OnlyStandard,
}

impl Permission {
    /// Returns the row of the table: without a login, officer, crypto user. Nobody logs in as the appliance user.
    #[rustfmt::skip]
    const fn row(self) -> [Granted; 3] {
        use Granted::{Always, ExceptCloudHsm, Never, OnlyStandard};
        match self {
            //                           no login        officer       crypto user
            Self::ReadClusterInfo     => [Always,         Always,       Always],
            Self::Authenticate        => [Always,         Always,       Always],
            Self::InitializeCluster   => [Always,         Always,       Always],
            Self::KeepLogin           => [Never,          Always,       Always],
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
            // Nobody logs in as these two.
            None | Some(Role::UnactivatedAdmin | Role::Appliance) => no_login,
        };
        granted.under(profile)
    }

    /// Checks that a caller has the permission.
    ///
    /// # Errors
    ///
    /// `CKR_USER_NOT_LOGGED_IN`, with the role to log in as.
    pub(crate) fn check(self, principal: Option<&Principal>, profile: Profile) -> Result<()> {
        let role = principal.map(|principal| principal.role);
        if self.is_granted(role, profile) {
            return Ok(());
        }
        let refusal = match role {
            Some(_) if self == Self::RegisterOthersKey => {
                "users register their own keys: log in as that user"
            }
            Some(Role::CryptoUser) => "only a crypto officer can do this: log in as one",
            Some(Role::Admin) => "a crypto officer can't create or use keys: log in as a crypto user",
            None | Some(Role::UnactivatedAdmin | Role::Appliance) => "not logged in: log in first",
        };
        Err(Error::new(ReturnCode::USER_NOT_LOGGED_IN, refusal))
    }
}

impl Granted {
    const fn under(self, profile: Profile) -> bool {
        match self {
            Self::Always => true,
            Self::Never => false,
            Self::ExceptCloudHsm => !matches!(profile, Profile::CloudHsm),
            Self::OnlyStandard => matches!(profile, Profile::Standard),
        }
    }
}
