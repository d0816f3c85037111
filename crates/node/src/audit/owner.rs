//! The audit events for actions that the daemon's owner performs on a cluster without a login. The owner is
//! the operating system user who runs the daemon.

use std::fmt;

use strongroom_model::{ReturnCode, Role, UserName};

use super::{Event, HsmReturn, Opcode, opcode};

/// An action that was requested over the daemon's control socket, or an injected fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnerAction {
    /// A user's password was reset.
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
        /// The ID of the new backup.
        id: String,
    },
    /// A backup was copied out of the data directory.
    ExportBackup {
        /// The ID of the exported backup.
        id: String,
    },
    /// A backup was deleted.
    DeleteBackup {
        /// The ID of the deleted backup.
        id: String,
    },
    /// The cluster was restored from a backup.
    RestoreBackup {
        /// The ID of the restored backup.
        id: String,
    },
    /// The cluster's certificate was renewed.
    RenewCertificate,
    /// The root keys of the data directory were replaced.
    RotateRootKeys,
    /// The cluster's masking key was replaced.
    ReplaceMaskingKey,
    /// The cluster was deleted.
    DeleteCluster,
    /// A fault was injected or removed. The string is the complete note for the log, including the fault and
    /// who injected it.
    InjectFault(String),
    /// Another action succeeded. The string describes the action in the infinitive, such as "invite a
    /// machine".
    Other(String),
    /// An action was rejected or failed. The string describes the action in the infinitive, such as "invite a
    /// machine".
    Failed(String),
}

impl OwnerAction {
    /// Returns the audit event that records the action.
    pub fn event(&self) -> Event {
        let event = Event { note: Some(self.to_string()), ..Event::by_node(self.opcode()) };
        match self {
            Self::ResetPassword { role, user, .. } => event.about_user(*role, user),
            Self::Failed(_) => {
                Event { outcome: HsmReturn::from_pkcs11_code(ReturnCode::FUNCTION_FAILED), ..event }
            }
            _ => event,
        }
    }

    const fn opcode(&self) -> Opcode {
        match self {
            Self::ResetPassword { .. } => opcode::RESET_PASSWORD,
            Self::CreateBackup { .. } => opcode::CREATE_BACKUP,
            Self::ExportBackup { .. } => opcode::EXPORT_BACKUP,
            Self::DeleteBackup { .. } => opcode::DELETE_BACKUP,
            Self::RestoreBackup { .. } => opcode::RESTORE_BACKUP,
            Self::RenewCertificate => opcode::RENEW_CERTIFICATE,
            Self::RotateRootKeys => opcode::ROTATE_ROOT_KEYS,
            Self::ReplaceMaskingKey => opcode::REPLACE_MASKING_KEY,
            Self::DeleteCluster => opcode::DELETE_CLUSTER,
            Self::InjectFault(_) => opcode::INJECT_FAULT,
            Self::Other(_) => opcode::OWNER_ACTION,
            Self::Failed(_) => opcode::OWNER_ACTION_FAILED,
        }
    }
}

/// Formats the note of the action's event, such as "the daemon's owner deleted the cluster".
impl fmt::Display for OwnerAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let has_complete_note = matches!(self, Self::InjectFault(_));
        if !has_complete_note {
            f.write_str("the daemon's owner ")?;
        }

        match self {
            Self::ResetPassword { role, user, removed_mfa } => {
                let second_factor = if *removed_mfa { " and the second factor" } else { "" };
                write!(f, "reset the password{second_factor} of {role}:{user} without a login")
            }
            Self::CreateBackup { id } => write!(f, "created {id}"),
            Self::ExportBackup { id } => write!(f, "exported {id}"),
            Self::DeleteBackup { id } => write!(f, "deleted {id}"),
            Self::RestoreBackup { id } => write!(f, "restored {id}"),
            Self::RenewCertificate => f.write_str("renewed the cluster's certificate"),
            Self::RotateRootKeys => f.write_str("rotated the root keys"),
            Self::ReplaceMaskingKey => f.write_str("replaced the masking key"),
            Self::DeleteCluster => f.write_str("deleted the cluster"),
            Self::InjectFault(message) => f.write_str(message),
            Self::Other(action) => write!(f, "had the daemon {action}"),
            Self::Failed(action) => write!(f, "tried to {action}"),
        }
    }
}
