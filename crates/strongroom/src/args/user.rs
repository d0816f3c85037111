//! The arguments of `strongroom user`, which manages the users of a cluster.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use strongroom_model::{Role, UserName};

use super::access::login_help;
use super::{Access, ApprovalOption, ClusterSelector, parse};
use crate::input::password::PasswordArg;

pub(super) const HELP: &str = concat!(
    "\
Examples:
  strongroom user create --username bob --role crypto-user      prompt for the new user's password
  strongroom user change-password --username bob --role crypto-user --password - < file
  strongroom user list
  strongroom user delete --username bob --role crypto-user
  strongroom user change-quorum token-sign register --public-key mine.pem --signed-token register.json
  strongroom user change-mfa token-sign --username bob --role crypto-user --token mfa.json
  strongroom user replicate --username bob --role crypto-user   update nodes that missed a change

",
    login_help!()
);

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Create a user
    Create(UserWithPassword),
    /// Delete a user who owns no keys
    Delete {
        #[command(flatten)]
        user: User,
        #[command(flatten)]
        approval: ApprovalOption,
    },
    /// List the users; needs no login
    List {
        #[command(flatten)]
        access: Access,
    },
    /// Change a user's password, and unlock the user
    ///
    /// If the old password is saved in secrets.json, the command saves the new password there too.
    ChangePassword {
        #[command(flatten)]
        user: UserWithPassword,
        /// Also remove the user's second factor
        #[arg(long)]
        deregister_mfa: bool,
        /// Also remove the user's quorum approval key
        #[arg(long)]
        deregister_quorum: bool,
    },
    /// Reset a user's password and unlock the user, without logging in
    ///
    /// Only the daemon's owner can do this, and the audit log records it. A cluster denies the reset while it
    /// has a quorum, or if it was created with --password-reset forbid, which is the default with the
    /// `cloudhsm` and `strict` profiles.
    ResetPassword(ResetPassword),
    /// Set up or remove a second factor (MFA)
    #[command(subcommand)]
    ChangeMfa(ChangeMfa),
    /// Register your quorum approval key
    #[command(subcommand)]
    ChangeQuorum(ChangeQuorum),
    /// Update a user on all nodes, or copy the user to a cloned cluster
    ///
    /// Only officers can do this. To copy the user, pass --source-cluster-id and --destination-cluster-id.
    /// The clusters must be clones: one was restored from a backup of the other, or both from the same
    /// backup. The copy has the same password, approval key and second factor.
    ///
    /// The command logs in to both clusters. To use a different login for the destination, set
    /// DESTINATION_STRONGROOM_ROLE and DESTINATION_STRONGROOM_PIN (user:password).
    Replicate {
        #[command(flatten)]
        user: User,
        #[command(flatten)]
        clusters: ReplicationClusters,
        #[command(flatten)]
        approval: ApprovalOption,
    },
}

#[derive(Debug, Args)]
pub(crate) struct User {
    #[command(flatten)]
    pub(crate) access: Access,
    /// Name of the user
    #[arg(long, value_name = "NAME", value_parser = parse::<UserName>)]
    pub(crate) username: UserName,
    /// Role of the user: admin (an officer) or crypto-user
    #[arg(long, value_name = "ROLE", value_parser = parse::<Role>)]
    pub(crate) role: Role,
}

#[derive(Debug, Args)]
pub(crate) struct UserWithPassword {
    #[command(flatten)]
    pub(crate) user: User,
    /// New password, or - to read it from standard input [default: prompt]
    #[arg(long, value_name = "P")]
    pub(crate) password: Option<PasswordArg>,
    #[command(flatten)]
    pub(crate) approval: ApprovalOption,
}

#[derive(Debug, Args)]
pub(crate) struct ResetPassword {
    #[command(flatten)]
    pub(crate) selector: ClusterSelector,
    /// Name of the user
    #[arg(long, value_name = "NAME", value_parser = parse::<UserName>)]
    pub(crate) username: UserName,
    /// Role of the user: admin (an officer) or crypto-user
    #[arg(long, value_name = "ROLE", value_parser = parse::<Role>)]
    pub(crate) role: Role,
    /// New password, or - to read it from standard input [default: prompt]
    #[arg(long, value_name = "P")]
    pub(crate) password: Option<PasswordArg>,
    /// Also remove the user's second factor
    #[arg(long)]
    pub(crate) deregister_mfa: bool,
}

/// The options that select two clusters.
#[derive(Debug, Args)]
pub(crate) struct ReplicationClusters {
    /// Cluster to copy from [default: --cluster]
    #[arg(long, value_name = "NAME")]
    pub(crate) source_cluster_id: Option<String>,
    /// Cluster to copy to [default: --cluster]
    #[arg(long, value_name = "NAME")]
    pub(crate) destination_cluster_id: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ChangeMfa {
    /// Use an RSA-2048 key as the second factor
    ///
    /// The command writes a challenge from each node to the file in --token. Sign that file with your private
    /// key. The command then prompts for the signed file and for your public key.
    ///
    /// The same key also becomes the user's quorum approval key, so removing the second factor removes the
    /// approval key too.
    TokenSign {
        #[command(flatten)]
        user: User,
        /// File to write the challenges to; it must not exist yet
        #[arg(long, value_name = "FILE", required_unless_present = "deregister")]
        token: Option<PathBuf>,
        /// Also set a new password
        #[arg(long, conflicts_with = "deregister")]
        change_password: bool,
        /// Replace the user's quorum approval key
        #[arg(long, conflicts_with = "deregister")]
        change_quorum: bool,
        /// Remove the second factor; officers can do this for any user
        #[arg(long, conflicts_with = "token")]
        deregister: bool,
        #[command(flatten)]
        approval: ApprovalOption,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ChangeQuorum {
    /// Manage the key that you sign quorum tokens with
    #[command(subcommand)]
    TokenSign(ChangeQuorumTokenSign),
}

#[derive(Debug, Subcommand)]
pub(crate) enum ChangeQuorumTokenSign {
    /// Register your quorum approval key
    Register {
        #[command(flatten)]
        access: Access,
        /// File with your RSA-2048 public key, in PEM
        #[arg(long, value_name = "FILE")]
        public_key: PathBuf,
        /// File from `quorum token-sign generate --service registration`, signed with your private key
        #[arg(long, value_name = "FILE")]
        signed_token: PathBuf,
    },
}
