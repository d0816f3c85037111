//! Audit records in the format of AWS CloudHSM.

use std::fmt::Write;

use strongroom_daemon_audit::Record;
use strongroom_model::DateTime;

use crate::output::visible;

/// Returns the lines of a record and an empty line, as in the AWS CloudHSM User Guide, "Interpreting HSM Audit Logs":
/// <https://github.com/awsdocs/aws-cloudhsm-user-guide>
pub(super) fn text(record: &Record) -> String {
    let mut text = format!("Time: {}, usecs:{}\n", time(record.time_usecs), record.time_usecs);
    let mut field = |name: &str, value: &str| {
        let _ = writeln!(text, "{name} : {}", visible(value));
    };
    field("Version No", &record.version);
    field("Sequence No", &format!("{:#x}", record.sequence));
    field("Reboot counter", &format!("{:#x}", record.reboot_counter));
    field("Command Type(hex)", &record.command_type);
    field("Opcode", &record.opcode);
    if let Some(id) = record.user_id {
        field("User id", &id.to_string());
    }
    field("Session Handle", &format!("{:#x}", record.session_handle));
    field("Response", &record.response);
    field("Log type", &record.log_type);
    if let Some(name) = &record.user_name {
        field("User Name", name);
    }
    if let Some(kind) = &record.user_type {
        field("User Type", kind);
    }
    if let Some(handle) = record.secret_key_handle {
        field("Priv/Secret Key Handle", &handle.to_string());
    }
    if let Some(handle) = record.public_key_handle {
        field("Public Key Handle", &handle.to_string());
    }
    if let Some(note) = &record.note {
        field("Note", note);
    }
    text.push('\n');
    text
}

/// Formats a time as `MM/DD/YY HH:MM:SS.ffffff`, in UTC.
fn time(usecs: u64) -> String {
    let DateTime { year, month, day, hour, minute, second } = DateTime::from_unix(usecs / 1_000_000);
    let (year, fraction) = (year % 100, usecs % 1_000_000);
    format!("{month:02}/{day:02}/{year:02} {hour:02}:{minute:02}:{second:02}.{fraction:06}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_as_in_the_user_guide() {
        assert_eq!(time(1_513_717_277_140_812), "12/19/17 21:01:17.140812");
        assert_eq!(time(0), "01/01/70 00:00:00.000000");
        assert_eq!(time(951_782_399_000_001), "02/28/00 23:59:59.000001");
        assert_eq!(time(951_782_400_000_000), "02/29/00 00:00:00.000000");
        assert_eq!(time(4_107_542_400_000_000), "03/01/00 00:00:00.000000");
    }

    #[test]
    fn a_record_has_the_lines_of_the_user_guide() {
        let record = Record {
            hsm: "0123456789abcdef-0".into(),
            time_usecs: 1_513_717_277_140_812,
            version: "1.0".into(),
            sequence: 28,
            reboot_counter: 232,
            command_type: "CN_MGMT_CMD (0x0)".into(),
            opcode: "CN_LOGIN (0xd)".into(),
            user_id: Some(1),
            session_user: Some("admin:admin".into()),
            session_handle: 0x0100_4002,
            response: "0:HSM Return: SUCCESS".into(),
            log_type: "MGMT_USER_DETAILS_LOG (2)".into(),
            user_name: Some("admin".into()),
            user_type: Some("CN_CRYPTO_OFFICER (2)".into()),
            secret_key_handle: None,
            public_key_handle: None,
            note: None,
            previous: String::new(),
        };
        let expected = "\
Time: 12/19/17 21:01:17.140812, usecs:1513717277140812
Version No : 1.0
Sequence No : 0x1c
Reboot counter : 0xe8
Command Type(hex) : CN_MGMT_CMD (0x0)
Opcode : CN_LOGIN (0xd)
User id : 1
Session Handle : 0x1004002
Response : 0:HSM Return: SUCCESS
Log type : MGMT_USER_DETAILS_LOG (2)
User Name : admin
User Type : CN_CRYPTO_OFFICER (2)

";
        assert_eq!(text(&record), expected);
    }
}
