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
  strongroom user create --username bob --role crypto-user      ask for a password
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
    /// Set the password of a user, and unlock the user
    ///
    /// If secrets.json has the user's password, the command saves the new one there.
    ChangePassword {
        #[command(flatten)]
        user: UserWithPassword,
        /// Also remove the second factor of the user
        #[arg(long)]
        deregister_mfa: bool,
        /// Also remove the user's quorum approval key
        #[arg(long)]
        deregister_quorum: bool,
    },
    /// Set a password and unlock the user as the daemon's owner; needs no login
    ///
    /// The audit log records it. A cluster refuses it while it has a quorum, or if it was created with
    /// --password-reset forbid, which is the default under the profiles cloudhsm and strict.
    ResetPassword(ResetPassword),
    /// Set up or remove a second factor
    #[command(subcommand)]
    ChangeMfa(ChangeMfa),
    /// Register your quorum approval key
    #[command(subcommand)]
    ChangeQuorum(ChangeQuorum),
    /// Update a user on all nodes, or copy the user to a cloned cluster
    ///
    /// Only officers can do this. To copy the user, name both clusters. One must be restored from a backup of the other,
    /// or both from the same backup. The user keeps the password, the approver's key and the second factor.
    ///
    /// The officer logs in to both clusters. DESTINATION_STRONGROOM_ROLE and DESTINATION_STRONGROOM_PIN (user:password)
    /// set another login for the destination.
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
    /// Role of the user: admin or crypto-user
    #[arg(long, value_name = "ROLE", value_parser = parse::<Role>)]
    pub(crate) role: Role,
}

#[derive(Debug, Args)]
pub(crate) struct UserWithPassword {
    #[command(flatten)]
    pub(crate) user: User,
    /// New password; - reads it from standard input [default: ask for it]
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
    /// Role of the user: admin or crypto-user
    #[arg(long, value_name = "ROLE", value_parser = parse::<Role>)]
    pub(crate) role: Role,
    /// New password; - reads it from standard input [default: ask for it]
    #[arg(long, value_name = "P")]
    pub(crate) password: Option<PasswordArg>,
    /// Also remove the second factor of the user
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
    /// Sign a challenge of each node with an RSA-2048 key
    ///
    /// The command writes the challenges to --token, then asks for the file with the signatures and for the public key.
    /// The user also approves with this key, and removing the second factor removes it.
    TokenSign {
        #[command(flatten)]
        user: User,
        /// File for the challenges to sign; it must not exist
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
    /// Manage approvals by signed tokens
    #[command(subcommand)]
    TokenSign(ChangeQuorumTokenSign),
}

#[derive(Debug, Subcommand)]
pub(crate) enum ChangeQuorumTokenSign {
    /// Register your quorum approval key
    Register {
        #[command(flatten)]
        access: Access,
        /// Public key, RSA-2048, in PEM
        #[arg(long, value_name = "FILE")]
        public_key: PathBuf,
        /// Signed file of `quorum token-sign generate --service registration`
        #[arg(long, value_name = "FILE")]
        signed_token: PathBuf,
    },
}
