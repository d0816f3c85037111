//! The events of the audit log, and the trait that stores them.

use strongroom_model::{FIRST_OFFICER, Handle, Result, Role, UserName};

use super::hsm_return::HsmReturn;
use super::opcode::{self, Opcode};
use crate::state::Replica;
use crate::users::appliance_user;

/// The session handle of events that no client caused, such as the arrival of an object from another node.
/// The session handles of clients are higher.
pub const NODE_SESSION: u32 = 0x0100_4001;

/// The handle that [`Event::keys`] has in place of a missing key.
pub(super) const NO_KEY: u64 = 0;

/// One entry of the audit log. An event never contains key material or passwords.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The command that was executed.
    pub opcode: Opcode,
    /// The session handle that the node assigned to the client, or [`NODE_SESSION`].
    pub session: u32,
    /// The user who was logged in.
    pub actor: Option<(Role, UserName)>,
    /// The result of the command.
    pub outcome: HsmReturn,
    /// The handles of the affected keys: first the private or secret key, then the public key. A missing key
    /// is logged as the handle 0.
    pub keys: Option<(u64, u64)>,
    /// The affected user. The name is `None` if the request named no user, and the role has no default user
    /// who is assumed in that case.
    pub user: Option<(Role, Option<UserName>)>,
    /// Free text for details that don't fit into the other fields.
    pub note: Option<String>,
}

/// The storage for a node's audit events.
pub trait AuditSink: Send + Sync {
    /// Checks that there's space for the events of one more request. If this check fails, the node rejects
    /// requests that it would have to record.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_MEMORY` if the space is used up, `CKR_DEVICE_ERROR` if the log can't be written.
    fn reserve(&self) -> Result<()>;

    /// Stores events durably and in order. The node calls this method before it responds to the request.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_ERROR` if writing failed. The sink then keeps the events, and retries them in its next
    /// write.
    fn write(&self, events: &[Event]) -> Result<()>;
}

/// How a node joined its cluster, which determines the first events of the node's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Beginning {
    /// The node is the first node of a new cluster.
    First,
    /// The node was added later, and has copied the cluster's state.
    Later,
}

impl Event {
    /// Creates a successful event that no client caused.
    pub(crate) fn by_node(opcode: Opcode) -> Self {
        Self {
            opcode,
            session: NODE_SESSION,
            actor: None,
            outcome: HsmReturn::SUCCESS,
            keys: None,
            user: None,
            note: None,
        }
    }

    pub(crate) fn about_user(self, role: Role, name: &UserName) -> Self {
        Self { user: Some((role, Some(name.clone()))), ..self }
    }

    pub(crate) fn about_key(self, handle: Handle) -> Self {
        Self { keys: Some((handle.0, NO_KEY)), ..self }
    }
}

/// Returns the first events of a new log (AWS CloudHSM User Guide, "Interpreting HSM Audit Logs":
/// <https://github.com/awsdocs/aws-cloudhsm-user-guide>).
pub fn beginning(kind: Beginning, replica: &Replica) -> Vec<Event> {
    if kind == Beginning::Later {
        return vec![Event::by_node(opcode::RESTORE_BEGIN), Event::by_node(opcode::RESTORE_END)];
    }

    let mut events = vec![
        Event::by_node(opcode::INIT_TOKEN),
        Event::by_node(opcode::GEN_PSWD_ENC_KEY),
        Event::by_node(opcode::CREATE_APPLIANCE_USER).about_user(Role::Appliance, &appliance_user()),
        Event::by_node(opcode::INIT_DONE),
    ];

    // If the cluster was created with users, no request will activate it or create these users. The log
    // therefore starts with the events that those requests would have caused.
    for (role, name, _) in replica.users() {
        events.push(match role {
            Role::Admin if name.as_str() == FIRST_OFFICER => {
                Event::by_node(opcode::CHANGE_PSWD).about_user(Role::UnactivatedAdmin, name)
            }
            Role::Admin => Event::by_node(opcode::CREATE_CO).about_user(role, name),
            _ => Event::by_node(opcode::CREATE_USER).about_user(role, name),
        });
    }
    events
}

/// Returns the last event in the log of a node that is removed from its cluster.
pub fn end() -> Event {
    Event::by_node(opcode::END_MARKER_OPCODE)
}

/// Returns the event that reports tampering with the log. `note` describes the damage.
pub fn log_damaged(note: String) -> Event {
    Event { note: Some(note), ..Event::by_node(opcode::LOG_DAMAGED) }
}

/// Returns the event that reports the deletion of audit records at the end of their retention period. `note`
/// becomes the event's free text.
pub fn log_expired(note: String) -> Event {
    Event { note: Some(note), ..Event::by_node(opcode::LOG_EXPIRED) }
}

/// Returns AWS CloudHSM's name and number for a role.
pub const fn user_type(role: Role) -> (&'static str, u8) {
    match role {
        Role::CryptoUser => ("CN_CRYPTO_USER", 1),
        Role::Admin => ("CN_CRYPTO_OFFICER", 2),
        Role::Appliance => ("CN_APPLIANCE_USER", 5),
        Role::UnactivatedAdmin => ("CN_CRYPTO_PRE_OFFICER", 6),
    }
}
