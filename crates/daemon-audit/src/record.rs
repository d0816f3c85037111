//! The records of a stream.

use serde::{Deserialize, Serialize};

/// An event with the fields of AWS CloudHSM's audit logs, in their order.
///
/// A new member changes the format, even as an `Option`. Because of `deny_unknown_fields`, earlier versions
/// can't read a record that has it, and report the log as changed. `docs/reference/audit-log.md` promises that all
/// versions read the format, so put further information into `note`. `line.rs` writes these members.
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
    /// The user who was logged in: 1 is the first officer, 2 the appliance user. For others, the number is
    /// derived from role and name.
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
    /// What the other members have no place for, such as the address of a failed login.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The hexadecimal hash of the previous record.
    pub previous: String,
}

impl Record {
    /// Returns whether the daemon's owner has reset a password, which readers must not overlook.
    pub fn is_password_reset(&self) -> bool {
        self.opcode_name() == strongroom_node::audit::opcode::RESET_PASSWORD.name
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
