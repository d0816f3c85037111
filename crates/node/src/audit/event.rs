//! Events, and the trait for storing them.

use strongroom_model::{FIRST_OFFICER, Handle, Result, Role, UserName};

use super::hsm_return::HsmReturn;
use super::opcode::{self, Opcode};
use crate::state::Replica;
use crate::users::appliance_user;

/// The session handle of events that no client caused, such as copying an object from another node. Clients have higher ones.
pub const NODE_SESSION: u32 = 0x0100_4001;

/// An event. It never contains key material or passwords.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The command.
    pub opcode: Opcode,
    /// [`NODE_SESSION`], or the number that the node gave to a client.
    pub session: u32,
    /// The user who was logged in.
    pub actor: Option<(Role, UserName)>,
    /// The result.
    pub outcome: HsmReturn,
    /// The handles of the private or secret key and of the public key that it concerns; 0 for none.
    pub keys: Option<(u64, u64)>,
    /// The user that it concerns. The name is missing if the request had none and the role has no default user.
    pub user: Option<(Role, Option<UserName>)>,
    /// What the other fields have no place for.
    pub note: Option<String>,
}

/// Storage for the events of a node.
pub trait AuditSink: Send + Sync {
    /// Checks that there's space for the events of one more request. If this fails, the node doesn't carry out a request
    /// that it would have to record.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_MEMORY` if the space is used up, `CKR_DEVICE_ERROR` if the log can't be written.
    fn reserve(&self) -> Result<()>;

    /// Stores events durably and in order. The node calls this before it answers the request.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_ERROR` if writing failed. The sink keeps the events and writes them together with the next ones.
    fn write(&self, events: &[Event]) -> Result<()>;
}

/// The kinds of nodes, which differ in the first events of their logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Beginning {
    /// The first node of a new cluster.
    First,
    /// A later node, which copied the cluster's state.
    Later,
}

impl Event {
    /// Creates an event of the node itself, with success as its result.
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
        Self { keys: Some((handle.0, 0)), ..self }
    }
}

/// Returns the first events of a log (AWS CloudHSM User Guide, "Interpreting HSM Audit Logs":
/// <https://github.com/awsdocs/aws-cloudhsm-user-guide>).
pub fn beginning(how: Beginning, state: &Replica) -> Vec<Event> {
    if how == Beginning::Later {
        return vec![Event::by_node(opcode::RESTORE_BEGIN), Event::by_node(opcode::RESTORE_END)];
    }
    let mut events = vec![Event::by_node(opcode::INIT_TOKEN), Event::by_node(opcode::GEN_PSWD_ENC_KEY)];
    events.push(Event::by_node(opcode::CREATE_APPLIANCE_USER).about_user(Role::Appliance, &appliance_user()));
    events.push(Event::by_node(opcode::INIT_DONE));
    // A cluster that is created with users needs no activation.
    for (role, name, _) in state.users() {
        let made = match role {
            Role::Admin if name.as_str() == FIRST_OFFICER => {
                Event::by_node(opcode::CHANGE_PSWD).about_user(Role::UnactivatedAdmin, name)
            }
            Role::Admin => Event::by_node(opcode::CREATE_CO).about_user(role, name),
            _ => Event::by_node(opcode::CREATE_USER).about_user(role, name),
        };
        events.push(made);
    }
    events
}

/// Returns the last event of a log, for a node that is removed from its cluster.
pub fn end() -> Event {
    Event::by_node(opcode::END_MARKER_OPCODE)
}

/// Returns the event for a log that somebody has changed.
pub fn log_damaged(note: String) -> Event {
    Event { note: Some(note), ..Event::by_node(opcode::LOG_DAMAGED) }
}

/// Returns the event for records that are deleted at the end of their retention.
pub fn log_expired(note: String) -> Event {
    Event { note: Some(note), ..Event::by_node(opcode::LOG_EXPIRED) }
}

/// Returns AWS CloudHSM's name and number of a role.
pub const fn user_type(role: Role) -> (&'static str, u8) {
    match role {
        Role::CryptoUser => ("CN_CRYPTO_USER", 1),
        Role::Admin => ("CN_CRYPTO_OFFICER", 2),
        Role::Appliance => ("CN_APPLIANCE_USER", 5),
        Role::UnactivatedAdmin => ("CN_CRYPTO_PRE_OFFICER", 6),
    }
}
