//! The records of a stream.

use serde::{Deserialize, Serialize};
use strongroom_crypto::digest;
use strongroom_model::{Hash as Function, Role, UserName};
use strongroom_node::audit::{Event, user_type};

use super::chain::{self, Hash};

/// An event with the fields of AWS CloudHSM's audit logs, in their order.
///
/// A new member changes the format, even as an `Option`. Because of `deny_unknown_fields`, earlier versions can't read a record
/// that has it, and report the log as changed. `docs/audit-log.md` promises that all versions read the format, so put further
/// information into `note`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Record {
    /// The name of the stream: the cluster's serial number, a dash, and the node's number.
    pub hsm: String,
    /// The time, in microseconds since 1970.
    pub time_usecs: u64,
    /// The version of the fields.
    pub version: String,
    /// The number of the record in its stream, from 0.
    pub sequence: u64,
    /// The number of earlier starts of the node.
    pub reboot_counter: u64,
    /// `CN_MGMT_CMD (0x0)`.
    pub command_type: String,
    /// The opcode with its number, such as `CN_LOGIN (0xd)`.
    pub opcode: String,
    /// The user who was logged in: 1 is the first officer, 2 the appliance user. For others, the number is derived from
    /// role and name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_id: Option<u32>,
    /// The role and the name of that user, such as `crypto-user:app`. CloudHSM doesn't have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session_user: Option<String>,
    /// The number of the client since the start of the node.
    pub session_handle: u32,
    /// The result, such as `0:HSM Return: SUCCESS`.
    pub response: String,
    /// The type of the record, which determines the following fields.
    pub log_type: String,
    /// The user that the event is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_name: Option<String>,
    /// That user's type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_type: Option<String>,
    /// The private or secret key that the event is about; 0 for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_key_handle: Option<u64>,
    /// The public key that the event is about; 0 for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_key_handle: Option<u64>,
    /// Information about the log itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The hexadecimal hash of the previous record.
    pub previous: String,
}

/// CloudHSM's version of the fields.
const VERSION: &str = "1.0";

/// The position of a record in its stream.
pub(super) struct RecordPosition<'a> {
    pub(super) hsm: &'a str,
    pub(super) time_usecs: u64,
    pub(super) sequence: u64,
    pub(super) reboot_counter: u64,
    pub(super) previous: &'a Hash,
}

impl Record {
    pub(super) fn new(event: &Event, place: &RecordPosition<'_>) -> Self {
        let command = event.opcode.command.label();
        let log = event.opcode.log.label();
        let user = event.user.as_ref();
        Self {
            hsm: place.hsm.to_owned(),
            time_usecs: place.time_usecs,
            version: VERSION.to_owned(),
            sequence: place.sequence,
            reboot_counter: place.reboot_counter,
            command_type: format!("{} ({:#x})", command.0, command.1),
            opcode: format!("{} ({:#x})", event.opcode.name, event.opcode.number),
            user_id: event.actor.as_ref().map(|(role, name)| user_id(*role, name)),
            session_user: event.actor.as_ref().map(|(role, name)| format!("{role}:{name}")),
            session_handle: event.session,
            response: format!("{}:{}", event.outcome.code, event.outcome.text),
            log_type: format!("{} ({})", log.0, log.1),
            user_name: user.map(|(_, name)| name.as_ref().map_or_else(String::new, UserName::to_string)),
            user_type: user.map(|(role, _)| {
                let (name, number) = user_type(*role);
                format!("{name} ({number})")
            }),
            secret_key_handle: event.keys.map(|keys| keys.0),
            public_key_handle: event.keys.map(|keys| keys.1),
            note: event.note.clone(),
            previous: chain::hex(place.previous),
        }
    }

    /// Returns the name of the opcode, without its number.
    pub fn opcode_name(&self) -> &str {
        self.opcode.split(' ').next().unwrap_or_default()
    }
}

/// Reads a line without checking its MAC, to display it. Returns `None` if it isn't a record.
pub fn stored(line: &str) -> Option<Record> {
    let mut fields: serde_json::Map<String, serde_json::Value> = serde_json::from_str(line).ok()?;
    fields.remove("mac")?;
    serde_json::from_value(fields.into()).ok()
}

/// Derives the number of a user. CloudHSM counts users when they are created, but these nodes would have to agree on a
/// count.
fn user_id(role: Role, name: &UserName) -> u32 {
    match (role, name.as_str()) {
        (Role::Admin | Role::UnactivatedAdmin, "admin") => 1,
        (Role::Appliance, _) => 2,
        _ => {
            let digest = digest::digest(
                Function::Sha256,
                &[role.to_string().as_bytes(), b"/", name.as_str().as_bytes()],
            );
            3 + (u32::from_be_bytes([0, digest[0], digest[1], digest[2]]))
        }
    }
}
