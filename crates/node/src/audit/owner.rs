//! The events for what the daemon's owner does to a cluster without a login.

use std::fmt;

use strongroom_model::{Profile, ReturnCode, Role, UserName};

use super::{Event, HsmReturn, opcode};

/// An action over the daemon's control socket, or an injected fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnerAction {
    /// A user got a new password.
    ResetPassword {
        /// The user's role.
        role: Role,
        /// The user's name.
        user: UserName,
        /// Whether the user's second factor was removed, too.
        removed_mfa: bool,
    },
    /// A backup was created.
    CreateBackup {
        /// The backup's id.
        id: String,
    },
    /// A backup was copied out of the home directory.
    ExportBackup {
        /// The backup's id.
        id: String,
    },
    /// A backup was deleted.
    DeleteBackup {
        /// The backup's id.
        id: String,
    },
    /// The cluster was restored.
    RestoreBackup {
        /// The backup's id.
        id: String,
    },
    /// The cluster got a new certificate.
    RenewCertificate,
    /// The home directory got new root keys.
    RotateRootKeys,
    /// The cluster got a new masking key.
    ReplaceMaskingKey,
    /// The cluster is deleted.
    DeleteCluster,
    /// A fault was injected or ended. The text says which, and by whom.
    InjectFault(String),
    /// Something else was requested and done. The text is its infinitive, such as "invite a machine".
    Other(String),
    /// Something was requested, but not done. The text is as for [`Self::Other`].
    Failed(String),
}

impl OwnerAction {
    /// Returns the action's event.
    pub fn event(&self) -> Event {
        let event = |opcode| Event { note: Some(self.to_string()), ..Event::by_node(opcode) };
        match self {
            Self::ResetPassword { role, user, .. } => event(opcode::RESET_PASSWORD).about_user(*role, user),
            Self::CreateBackup { .. } => event(opcode::CREATE_BACKUP),
            Self::ExportBackup { .. } => event(opcode::EXPORT_BACKUP),
            Self::DeleteBackup { .. } => event(opcode::DELETE_BACKUP),
            Self::RestoreBackup { .. } => event(opcode::RESTORE_BACKUP),
            Self::RenewCertificate => event(opcode::RENEW_CERTIFICATE),
            Self::RotateRootKeys => event(opcode::ROTATE_ROOT_KEYS),
            Self::ReplaceMaskingKey => event(opcode::REPLACE_MASKING_KEY),
            Self::DeleteCluster => event(opcode::DELETE_CLUSTER),
            Self::InjectFault(_) => event(opcode::INJECT_FAULT),
            Self::Other(_) => event(opcode::OWNER_ACTION),
            Self::Failed(_) => Event {
                outcome: HsmReturn::from_error(&ReturnCode::FUNCTION_FAILED.into(), false, Profile::Standard),
                ..event(opcode::OWNER_ACTION_FAILED)
            },
        }
    }
}

impl fmt::Display for OwnerAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !matches!(self, Self::InjectFault(_)) {
            f.write_str("the daemon's owner ")?;
        }
        match self {
            Self::ResetPassword { role, user, removed_mfa } => {
                let also = if *removed_mfa { " and the second factor" } else { "" };
                write!(f, "reset the password{also} of {role}:{user} without a login")
            }
            Self::CreateBackup { id } => write!(f, "created {id}"),
            Self::ExportBackup { id } => write!(f, "exported {id}"),
            Self::DeleteBackup { id } => write!(f, "deleted {id}"),
            Self::RestoreBackup { id } => write!(f, "restored {id}"),
            Self::RenewCertificate => f.write_str("renewed the cluster's certificate"),
            Self::RotateRootKeys => f.write_str("rotated the root keys"),
            Self::ReplaceMaskingKey => f.write_str("replaced the masking key"),
            Self::DeleteCluster => f.write_str("deleted the cluster"),
            Self::InjectFault(text) => f.write_str(text),
            Self::Other(what) => write!(f, "had the daemon {what}"),
            Self::Failed(what) => write!(f, "tried to {what}"),
        }
    }
}
