//! Serializes an event directly to the JSON of a [`Record`](super::Record), without building that struct.
//!
//! Each new session key causes two records. Building them as structs would allocate many small strings, which
//! would take longer than generating the key.

use std::fmt::Arguments;
use std::io::Write;

use serde::Serialize;
use strongroom_crypto::digest;
use strongroom_model::{Hash as HashAlgorithm, Role, UserName, hex};
use strongroom_node::audit::{Event, user_type};

use super::chain::Hash;

/// The version of the record's fields, as CloudHSM's logs state it.
const VERSION: &str = "1.0";
/// The initial capacity of a [`Description`] in bytes, which is enough for nearly every event.
const DESCRIPTION_CAPACITY: usize = 384;

/// The user ID of the first officer, `admin`.
const FIRST_OFFICER_ID: u32 = 1;
const APPLIANCE_USER_ID: u32 = 2;
/// The lowest ID that is derived from a user's role and name.
const MIN_DERIVED_USER_ID: u32 = 3;

/// The JSON members of a record that depend only on its event, each preceded by a comma. They don't depend on
/// the record's position, so a node can serialize them before it locks its log.
pub(super) struct Description(Vec<u8>);

/// The members of a record that state its position in the node's log. [`Record`](super::Record) describes
/// each of them.
pub(super) struct RecordPosition<'a> {
    pub(super) hsm: &'a str,
    pub(super) time_usecs: u64,
    pub(super) sequence: u64,
    pub(super) reboot_counter: u64,
    pub(super) previous: &'a Hash,
}

impl Description {
    pub(super) fn new(event: &Event) -> Self {
        let Event { opcode, session, actor, outcome, keys, user, note } = event;
        let mut json = Vec::with_capacity(DESCRIPTION_CAPACITY);
        let mut members = MemberWriter(&mut json);

        let (command, command_number) = opcode.command.label();
        members.add_unescaped("command_type", format_args!("{command} ({command_number:#x})"));
        members.add_unescaped("opcode", format_args!("{} ({:#x})", opcode.name, opcode.number));

        if let Some((role, name)) = actor {
            members.add("user_id", user_id(*role, name));
            members.add("session_user", format_args!("{role}:{name}"));
        }
        members.add("session_handle", session);
        members.add("response", format_args!("{}:{}", outcome.code, outcome.text));

        let (log_type, log_type_number) = opcode.log.label();
        members.add_unescaped("log_type", format_args!("{log_type} ({log_type_number})"));
        if let Some((role, name)) = user {
            members.add("user_name", name.as_ref().map_or("", UserName::as_str));
            let (type_name, type_number) = user_type(*role);
            members.add_unescaped("user_type", format_args!("{type_name} ({type_number})"));
        }
        if let Some((secret_handle, public_handle)) = keys {
            members.add("secret_key_handle", secret_handle);
            members.add("public_key_handle", public_handle);
        }
        if let Some(note) = note {
            members.add("note", note);
        }

        Self(json)
    }

    /// Appends the JSON object of the whole record to `json`, without the closing brace.
    pub(super) fn write_record(&self, position: &RecordPosition<'_>, json: &mut Vec<u8>) {
        let start = json.len();

        let mut members = MemberWriter(json);
        members.add("hsm", position.hsm);
        members.add("time_usecs", position.time_usecs);
        members.add("version", VERSION);
        members.add("sequence", position.sequence);
        members.add("reboot_counter", position.reboot_counter);
        members.0.extend_from_slice(&self.0);
        members.add_unescaped("previous", format_args!("{}", hex(position.previous)));

        // Replace the comma before the first member with the opening brace.
        json[start] = b'{';
    }
}

/// Appends the members of a JSON object to a buffer, each preceded by a comma.
struct MemberWriter<'a>(&'a mut Vec<u8>);

impl MemberWriter<'_> {
    fn add(&mut self, name: &str, value: impl Serialize) {
        self.write_name(name);
        serde_json::to_writer(&mut *self.0, &value).expect("strings and numbers can be written as JSON");
    }

    /// Adds a string member without escaping its value. Use this only for text that Strongroom itself
    /// produces. Text from clients must go through [`Self::add`].
    fn add_unescaped(&mut self, name: &str, text: Arguments<'_>) {
        self.write_name(name);
        self.0.push(b'"');
        self.0.write_fmt(text).expect("a `Vec` takes all bytes");
        self.0.push(b'"');
    }

    #[inline]
    fn write_name(&mut self, name: &str) {
        self.0.extend_from_slice(b",\"");
        self.0.extend_from_slice(name.as_bytes());
        self.0.extend_from_slice(b"\":");
    }
}

/// Derives a user's numeric ID from the role and the name. CloudHSM numbers users in the order of their
/// creation, but that would require Strongroom's nodes to agree on a counter.
fn user_id(role: Role, name: &UserName) -> u32 {
    match (role, name.as_str()) {
        (Role::Admin | Role::UnactivatedAdmin, "admin") => FIRST_OFFICER_ID,
        (Role::Appliance, _) => APPLIANCE_USER_ID,
        (_, name) => {
            let qualified_name = [role.name(), "/", name].concat();
            let digest = digest::digest(HashAlgorithm::Sha256, &[qualified_name.as_bytes()]);
            MIN_DERIVED_USER_ID + u32::from_be_bytes([0, digest[0], digest[1], digest[2]])
        }
    }
}

#[cfg(test)]
mod tests {
    use strongroom_node::audit::{HsmReturn, opcode};

    use super::super::Record;
    use super::*;

    #[test]
    fn a_line_is_the_json_of_its_record_whatever_its_texts_contain() {
        const TEXT: &str = "\",\"mac\":\"\\ \n\u{1} é";
        let position =
            RecordPosition { hsm: TEXT, time_usecs: 1, sequence: 2, reboot_counter: 3, previous: &[4; 32] };
        for opcode in opcode::ALL {
            let event = Event {
                opcode: *opcode,
                session: 5,
                actor: Some((Role::Admin, UserName::first_officer())),
                outcome: HsmReturn { code: 6, text: TEXT.into() },
                keys: Some((7, 8)),
                user: Some((Role::CryptoUser, None)),
                note: Some(TEXT.to_owned()),
            };
            let mut line = Vec::new();
            Description::new(&event).write_record(&position, &mut line);
            line.push(b'}');
            let record: Record = serde_json::from_slice(&line).unwrap();
            assert_eq!(serde_json::to_vec(&record).unwrap(), line);
            assert_eq!((record.note.as_deref(), record.response), (Some(TEXT), format!("6:{TEXT}")));
        }
    }
}
