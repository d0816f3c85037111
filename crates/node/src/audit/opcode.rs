//! The opcodes of the audit log.
//!
//! Names that start with `CN_` are AWS CloudHSM's (AWS CloudHSM User Guide, "HSM audit log reference":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/cloudhsm-audit-log-reference.html>).
//!
//! | name | number | assigned by |
//! |---|---|---|
//! | `CN_…` | below 0x5000, and 0xffff | AWS |
//! | `CN_…` | from 0x5000 | Strongroom, because AWS doesn't publish these numbers |
//! | `SR_…` | from 0x5100 | Strongroom, for commands that CloudHSM doesn't have |
//!
//! A *masked* object or user is encrypted under the cluster's masking key, for the transfer to another node
//! or to a clone. A *clone* is a cluster that has the same masking key, because it was restored from a
//! backup.

use strongroom_model::Role;

/// Identifies the command that an event records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Opcode {
    /// The command's name in the log, such as `CN_LOGIN`.
    pub name: &'static str,
    /// The command's number in the log.
    pub number: u16,
    /// The category of the command.
    pub command: CommandType,
    /// The additional fields that the command's events have.
    pub log: LogType,
}

/// The category of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CommandType {
    /// `CN_MGMT_CMD`: management of users and keys.
    Management,
    /// `CN_CERT_AUTH_CMD`: nodes authenticate each other before they copy state.
    CertificateAuthentication,
}

impl CommandType {
    /// Returns AWS CloudHSM's name and number.
    pub const fn label(self) -> (&'static str, u8) {
        match self {
            Self::Management => ("CN_MGMT_CMD", 0x0),
            Self::CertificateAuthentication => ("CN_CERT_AUTH_CMD", 0x9),
        }
    }
}

/// The fields of an event beyond those that all events have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LogType {
    /// No additional fields.
    Minimal,
    /// The handles of the affected keys.
    Keys,
    /// The name and type of the affected user.
    User,
    /// Free text, for events about the log itself and about the daemon's owner.
    Generic,
    /// The handle of a shared key, and the name and type of the user with whom it's shared. AWS CloudHSM logs
    /// this command without a log type.
    Unknown,
}

impl LogType {
    /// Returns AWS CloudHSM's name and number. AWS doesn't publish the number of `GENERIC_LOG`, so Strongroom
    /// uses 3.
    pub const fn label(self) -> (&'static str, u8) {
        match self {
            Self::Minimal => ("MINIMAL_LOG_ENTRY", 0),
            Self::Keys => ("MGMT_KEY_DETAILS_LOG", 1),
            Self::User => ("MGMT_USER_DETAILS_LOG", 2),
            Self::Generic => ("GENERIC_LOG", 3),
            Self::Unknown => ("UNKNOWN_LOG_TYPE", 5),
        }
    }
}

/// Defines the opcodes and [`ALL`] from rows of the form `CONSTANT = NAME_IN_THE_LOG number LogType;`.
macro_rules! opcodes {
    ($($(#[$doc:meta])* $constant:ident = $name:ident $number:literal $log:ident;)*) => {
        $(
            $(#[$doc])*
            pub const $constant: Opcode = Opcode {
                name: stringify!($name),
                number: $number,
                command: CommandType::Management,
                log: LogType::$log,
            };
        )*

        /// Every opcode, in the order of their definitions.
        pub const ALL: &[Opcode] = &[$($constant),*];
    };
}

opcodes! {
    /// A cluster's first node is initialized, or `C_InitToken` deletes everything on the token.
    INIT_TOKEN = CN_INIT_TOKEN 0x1 Minimal;
    /// A crypto user is created.
    CREATE_USER = CN_CREATE_USER 0x3 User;
    /// A crypto officer is created.
    CREATE_CO = CN_CREATE_CO 0x4 User;
    /// A password is changed.
    CHANGE_PSWD = CN_CHANGE_PSWD 0x9 User;
    /// A user logs in, or a client proves to this node that it has logged in on another node.
    LOGIN = CN_LOGIN 0xd User;
    /// A user logs out on this node.
    LOGOUT = CN_LOGOUT 0xe User;
    /// An object is destroyed.
    DESTROY_OBJECT = CN_DESTROY_OBJECT 0x11 Keys;
    /// A key is shared or unshared.
    SHARE_OBJECT = CN_SHARE_OBJECT 0x12 Unknown;
    /// A secret key is generated.
    GENERATE_KEY = CN_GENERATE_KEY 0x17 Keys;
    /// A key pair is generated.
    GENERATE_KEY_PAIR = CN_GENERATE_KEY_PAIR 0x19 Keys;
    /// A key is wrapped.
    WRAP_KEY = CN_WRAP_KEY 0x1a Keys;
    /// A key is unwrapped.
    UNWRAP_KEY = CN_UNWRAP_KEY 0x1b Keys;
    /// The first node generates the key that encrypts passwords.
    GEN_PSWD_ENC_KEY = CN_GEN_PSWD_ENC_KEY 0x1d Minimal;
    /// An AES key is used to wrap or unwrap another key.
    NIST_AES_WRAP = CN_NIST_AES_WRAP 0x1e Keys;
    /// The first node is initialized.
    INIT_DONE = CN_INIT_DONE 0x95 Minimal;
    /// A user is deleted.
    DELETE_USER = CN_DELETE_USER 0xa1 User;
    /// A masked token object leaves this node. Either a new object is copied to the other nodes, or an object
    /// is extracted for a clone of the cluster.
    EXTRACT_MASKED_OBJECT_USER = CN_EXTRACT_MASKED_OBJECT_USER 0xf0 Keys;
    /// A masked token object arrives from another node, or from a clone of this cluster.
    INSERT_MASKED_OBJECT_USER = CN_INSERT_MASKED_OBJECT_USER 0xf1 Keys;
    /// The first node creates the appliance user.
    CREATE_APPLIANCE_USER = CN_CREATE_APPLIANCE_USER 0xfc User;
    /// The node is removed from its cluster. This is the last event of a log.
    END_MARKER_OPCODE = CN_END_MARKER_OPCODE 0xffff Minimal;

    /// An application exited without logging out.
    APP_FINALIZE = CN_APP_FINALIZE 0x5000 User;
    /// A forked child process exited without logging out.
    CLOSE_SESSION = CN_CLOSE_SESSION 0x5001 User;
    /// The number of approvals that a service needs is set.
    SET_M_VALUE = CN_SET_M_VALUE 0x5002 Minimal;
    /// A user requests a quorum token.
    GET_TOKEN = CN_GET_TOKEN 0x5003 Minimal;
    /// A user presents an approver's signature, which applies to the next event of the same session.
    APPROVE_TOKEN = CN_APPROVE_TOKEN 0x5004 User;
    /// Quorum tokens are deleted.
    DELETE_TOKEN = CN_DELETE_TOKEN 0x5005 Minimal;
    /// An object is created from unencrypted values.
    CREATE_OBJECT = CN_CREATE_OBJECT 0x5006 Keys;
    /// Attributes are changed, or a session object becomes a token object.
    MODIFY_OBJECT = CN_MODIFY_OBJECT 0x5007 Keys;
    /// A key is derived.
    DERIVE_KEY = CN_DERIVE_KEY 0x5008 Keys;
    /// A new node starts to copy its cluster's state.
    RESTORE_BEGIN = CN_RESTORE_BEGIN 0x5009 Minimal;
    /// A new node has copied its cluster's state.
    RESTORE_END = CN_RESTORE_END 0x500a Minimal;
    /// Another node deleted all objects and users of the cluster.
    ZEROIZE = CN_ZEROIZE 0x500b Minimal;

    /// An object is copied.
    COPY_OBJECT = SR_COPY_OBJECT 0x5100 Keys;
    /// A user registers a key for signing approvals.
    REGISTER_APPROVER = SR_REGISTER_APPROVER 0x5101 User;
    /// A second factor is set or removed.
    CHANGE_MFA = SR_CHANGE_MFA 0x5102 User;
    /// The lifetimes of quorum tokens are set.
    SET_TOKEN_TIMEOUT = SR_SET_TOKEN_TIMEOUT 0x5103 Minimal;
    /// A user's record is copied to the nodes that missed a change of the record.
    REPLICATE_USER = SR_REPLICATE_USER 0x5104 User;
    /// A CA for client certificates is registered.
    REGISTER_TRUST_ANCHOR = SR_REGISTER_TRUST_ANCHOR 0x5105 Minimal;
    /// A CA for client certificates is removed.
    DEREGISTER_TRUST_ANCHOR = SR_DEREGISTER_TRUST_ANCHOR 0x5106 Minimal;
    /// Client certificates become mandatory or optional.
    SET_MTLS_ENFORCEMENT = SR_SET_MTLS_ENFORCEMENT 0x5107 Minimal;
    /// A masked user is extracted for a clone of the cluster.
    EXTRACT_MASKED_USER = SR_EXTRACT_MASKED_USER 0x5108 User;
    /// The daemon's owner sets a user's password without a login.
    RESET_PASSWORD = SR_RESET_PASSWORD 0x5110 User;
    /// The daemon's owner creates a backup.
    CREATE_BACKUP = SR_CREATE_BACKUP 0x5111 Generic;
    /// The daemon's owner copies a backup out of the data directory.
    EXPORT_BACKUP = SR_EXPORT_BACKUP 0x5112 Generic;
    /// The daemon's owner restores the cluster from a backup.
    RESTORE_BACKUP = SR_RESTORE_BACKUP 0x5113 Generic;
    /// The daemon's owner renews the cluster's certificate.
    RENEW_CERTIFICATE = SR_RENEW_CERTIFICATE 0x5114 Generic;
    /// The daemon's owner rotates the root keys.
    ROTATE_ROOT_KEYS = SR_ROTATE_ROOT_KEYS 0x5115 Generic;
    /// The daemon's owner replaces the cluster's masking key.
    REPLACE_MASKING_KEY = SR_REPLACE_MASKING_KEY 0x5116 Generic;
    /// The daemon's owner deletes the cluster.
    DELETE_CLUSTER = SR_DELETE_CLUSTER 0x5117 Generic;
    /// The daemon's owner deletes a backup.
    DELETE_BACKUP = SR_DELETE_BACKUP 0x5118 Generic;
    /// A fault is injected or removed, or a fault plan is loaded or cleared.
    INJECT_FAULT = SR_INJECT_FAULT 0x5119 Generic;
    /// The daemon's owner performs an action that has no opcode of its own.
    OWNER_ACTION = SR_OWNER_ACTION 0x511a Generic;
    /// An action of the daemon's owner is rejected, or fails.
    OWNER_ACTION_FAILED = SR_OWNER_ACTION_FAILED 0x511b Generic;
    /// Audit records are deleted at the end of their retention period.
    LOG_EXPIRED = SR_LOG_EXPIRED 0x51fd Generic;
    /// Some failures of unauthenticated clients weren't logged, because there were too many.
    FAILURES_OMITTED = SR_FAILURES_OMITTED 0x51fe Generic;
    /// The node detected that its log was tampered with.
    LOG_DAMAGED = SR_LOG_DAMAGED 0x51ff Generic;
}

/// Returns the opcode for creating a user of a role.
pub(crate) fn user_creation(role: Role) -> Opcode {
    match role {
        Role::CryptoUser => CREATE_USER,
        _ => CREATE_CO,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn names_and_numbers_are_unique_and_ours_are_in_our_range() {
        let names: HashSet<_> = ALL.iter().map(|opcode| opcode.name).collect();
        let numbers: HashSet<_> = ALL.iter().map(|opcode| opcode.number).collect();
        assert_eq!((names.len(), numbers.len()), (ALL.len(), ALL.len()));
        for opcode in ALL {
            let ours = opcode.name.starts_with("SR_");
            assert!(ours || opcode.name.starts_with("CN_"), "{}", opcode.name);
            assert_eq!(ours, (0x5100..0x5200).contains(&opcode.number), "{}", opcode.name);
        }
    }
}
