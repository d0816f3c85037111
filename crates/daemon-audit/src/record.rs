//! The stored form of an audit record.

use serde::{Deserialize, Serialize};

/// An event, with the same fields as in AWS CloudHSM's audit logs, and in the same order.
///
/// Adding a member changes the stored format, even if the member is an `Option`. Because of
/// `deny_unknown_fields`, earlier versions couldn't parse such a record, and would report the log as altered.
/// `docs/reference/audit-log.md` promises that all versions read the format, so put further information into
/// `note`. The daemon serializes these members in `line.rs`, not through this struct.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Record {
    /// The name of the node's log (its *stream*): the cluster's serial number, a dash, and the node's number.
    pub hsm: String,
    /// The time, in microseconds since 1970.
    pub time_usecs: u64,
    /// The version of the record's fields, which is always `1.0`.
    pub version: String,
    /// The number of the record in its stream, starting at 0.
    pub sequence: u64,
    /// How many times the node had been started before.
    pub reboot_counter: u64,
    /// The command type with its number, such as `CN_MGMT_CMD (0x0)`.
    pub command_type: String,
    /// The opcode with its number, such as `CN_LOGIN (0xd)`.
    pub opcode: String,
    /// The ID of the logged-in user: 1 is the first officer, and 2 is the appliance user. The IDs of other
    /// users are derived from their roles and names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_id: Option<u32>,
    /// The role and the name of the logged-in user, such as `crypto-user:app`. CloudHSM doesn't have this
    /// field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session_user: Option<String>,
    /// The number that identifies the client. The numbering starts over each time the node starts.
    pub session_handle: u32,
    /// The result, such as `0:HSM Return: SUCCESS`.
    pub response: String,
    /// The type of the record, which determines whether the user fields or the key fields are present.
    pub log_type: String,
    /// The user that the event is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_name: Option<String>,
    /// The type of the user that the event is about, such as `CN_CRYPTO_USER (1)`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_type: Option<String>,
    /// The handle of the private or secret key that the event is about; 0 for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_key_handle: Option<u64>,
    /// The handle of the public key that the event is about; 0 for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_key_handle: Option<u64>,
    /// Details that fit no other field, such as the address from which a login failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The hexadecimal hash of the previous record.
    pub previous: String,
}

impl Record {
    /// Returns whether this record reports that the daemon's owner reset a password. Such a record should be
    /// highlighted, so that readers of the log don't overlook it.
    pub fn is_password_reset(&self) -> bool {
        self.opcode_name() == strongroom_node::audit::opcode::RESET_PASSWORD.name
    }

    /// Returns the name of the opcode, without its number.
    pub fn opcode_name(&self) -> &str {
        self.opcode.split(' ').next().unwrap_or_default()
    }
}

/// Parses a line for display, without checking its MAC. Returns `None` if the line isn't a record.
pub fn parse_unverified(line: &str) -> Option<Record> {
    let mut fields: serde_json::Map<String, serde_json::Value> = serde_json::from_str(line).ok()?;
    // `Record` has no field for the MAC, and rejects unknown fields.
    fields.remove("mac")?;
    serde_json::from_value(fields.into()).ok()
}
