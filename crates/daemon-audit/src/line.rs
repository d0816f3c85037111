//! Writes the JSON of a [`Record`](super::Record) without building one. Each new session key has two records,
//! and their many small strings would take longer than the key.

use std::fmt::Arguments;
use std::io::Write;

use serde::Serialize;
use strongroom_crypto::digest;
use strongroom_model::{Hash as Function, Role, UserName};
use strongroom_node::audit::{Event, user_type};

use super::chain::{Hash, hex};

/// CloudHSM's version of the fields.
const VERSION: &str = "1.0";
/// Enough bytes for nearly every description.
const DESCRIPTION: usize = 384;

/// The members of a record that depend only on its event, each after a comma. A node writes them before it
/// locks the stream.
pub(super) struct Description(Vec<u8>);

/// The position of a record in its stream.
pub(super) struct RecordPosition<'a> {
    pub(super) hsm: &'a str,
    pub(super) time_usecs: u64,
    pub(super) sequence: u64,
    pub(super) reboot_counter: u64,
    pub(super) previous: &'a Hash,
}

impl Description {
    pub(super) fn of(event: &Event) -> Self {
        let Event { opcode, session, actor, outcome, keys, user, note } = event;
        let mut json = Vec::with_capacity(DESCRIPTION);
        let mut members = Members(&mut json);
        let (command, log) = (opcode.command.label(), opcode.log.label());
        members.label("command_type", format_args!("{} ({:#x})", command.0, command.1));
        members.label("opcode", format_args!("{} ({:#x})", opcode.name, opcode.number));
        if let Some((role, name)) = actor {
            members.add("user_id", user_id(*role, name));
            members.add("session_user", format_args!("{role}:{name}"));
        }
        members.add("session_handle", session);
        members.add("response", format_args!("{}:{}", outcome.code, outcome.text));
        members.label("log_type", format_args!("{} ({})", log.0, log.1));
        if let Some((role, name)) = user {
            members.add("user_name", name.as_ref().map_or("", UserName::as_str));
            let (name, number) = user_type(*role);
            members.label("user_type", format_args!("{name} ({number})"));
        }
        if let Some((secret, public)) = keys {
            members.add("secret_key_handle", secret);
            members.add("public_key_handle", public);
        }
        if let Some(note) = note {
            members.add("note", note);
        }
        Self(json)
    }

    /// Appends the record, without the brace that closes it.
    pub(super) fn write_record(&self, position: &RecordPosition<'_>, json: &mut Vec<u8>) {
        let start = json.len();
        let mut members = Members(json);
        members.add("hsm", position.hsm);
        members.add("time_usecs", position.time_usecs);
        members.add("version", VERSION);
        members.add("sequence", position.sequence);
        members.add("reboot_counter", position.reboot_counter);
        members.0.extend_from_slice(&self.0);
        members.label("previous", format_args!("{}", hex(position.previous)));
        // The first member has a brace before it instead of a comma.
        json[start] = b'{';
    }
}

/// Appends members of a JSON object, each after a comma.
struct Members<'a>(&'a mut Vec<u8>);

impl Members<'_> {
    fn add(&mut self, name: &str, value: impl Serialize) {
        self.name(name);
        serde_json::to_writer(&mut *self.0, &value).expect("strings and numbers can be written as JSON");
    }

    /// Adds a string of this program, which needs no escaping. Text from clients must go through
    /// [`Self::add`].
    fn label(&mut self, name: &str, text: Arguments<'_>) {
        self.name(name);
        self.0.push(b'"');
        self.0.write_fmt(text).expect("a `Vec` takes all bytes");
        self.0.push(b'"');
    }

    #[inline]
    fn name(&mut self, name: &str) {
        self.0.extend_from_slice(b",\"");
        self.0.extend_from_slice(name.as_bytes());
        self.0.extend_from_slice(b"\":");
    }
}

/// Derives the number of a user. CloudHSM counts users when they are created, but these nodes would have to
/// agree on a count.
fn user_id(role: Role, name: &UserName) -> u32 {
    match (role, name.as_str()) {
        (Role::Admin | Role::UnactivatedAdmin, "admin") => 1,
        (Role::Appliance, _) => 2,
        (_, name) => {
            let digest = digest::digest(Function::Sha256, &[[role.name(), "/", name].concat().as_bytes()]);
            3 + (u32::from_be_bytes([0, digest[0], digest[1], digest[2]]))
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
            Description::of(&event).write_record(&position, &mut line);
            line.push(b'}');
            let record: Record = serde_json::from_slice(&line).unwrap();
            assert_eq!(serde_json::to_vec(&record).unwrap(), line);
            assert_eq!((record.note.as_deref(), record.response), (Some(TEXT), format!("6:{TEXT}")));
        }
    }
}
