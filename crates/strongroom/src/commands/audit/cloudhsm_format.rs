//! Formats audit records as AWS CloudHSM does.
//!
//! See the AWS CloudHSM User Guide, "Interpreting HSM Audit Logs":
//! <https://github.com/awsdocs/aws-cloudhsm-user-guide>

use std::fmt::Write;

use strongroom_daemon_audit::Record;
use strongroom_model::DateTime;

use crate::output::visible;

/// Formats a record with one line for each of its fields, followed by a blank line.
pub(super) fn format_record(record: &Record) -> String {
    let mut text = format!("Time: {}, usecs:{}\n", format_timestamp(record.time_usecs), record.time_usecs);
    for (name, value) in fields(record) {
        if let Some(value) = value {
            let _ = writeln!(text, "{name} : {}", visible(&value));
        }
    }

    text.push('\n');
    text
}

/// Returns the names and values of a record's fields, in CloudHSM's order. The value is `None` if the record
/// doesn't have the field.
fn fields(record: &Record) -> [(&'static str, Option<String>); 14] {
    [
        ("Version No", Some(record.version.clone())),
        ("Sequence No", Some(format!("{:#x}", record.sequence))),
        ("Reboot counter", Some(format!("{:#x}", record.reboot_counter))),
        ("Command Type(hex)", Some(record.command_type.clone())),
        ("Opcode", Some(record.opcode.clone())),
        ("User id", record.user_id.map(|id| id.to_string())),
        ("Session Handle", Some(format!("{:#x}", record.session_handle))),
        ("Response", Some(record.response.clone())),
        ("Log type", Some(record.log_type.clone())),
        ("User Name", record.user_name.clone()),
        ("User Type", record.user_type.clone()),
        ("Priv/Secret Key Handle", record.secret_key_handle.map(|handle| handle.to_string())),
        ("Public Key Handle", record.public_key_handle.map(|handle| handle.to_string())),
        ("Note", record.note.clone()),
    ]
}

/// Formats microseconds since the Unix epoch as `MM/DD/YY HH:MM:SS.ffffff`, in UTC.
fn format_timestamp(usecs: u64) -> String {
    let DateTime { year, month, day, hour, minute, second } = DateTime::from_unix(usecs / 1_000_000);
    let year = year % 100;
    let fraction = usecs % 1_000_000;
    format!("{month:02}/{day:02}/{year:02} {hour:02}:{minute:02}:{second:02}.{fraction:06}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_as_in_the_user_guide() {
        assert_eq!(format_timestamp(1_513_717_277_140_812), "12/19/17 21:01:17.140812");
        assert_eq!(format_timestamp(0), "01/01/70 00:00:00.000000");
        assert_eq!(format_timestamp(951_782_399_000_001), "02/28/00 23:59:59.000001");
        assert_eq!(format_timestamp(951_782_400_000_000), "02/29/00 00:00:00.000000");
        assert_eq!(format_timestamp(4_107_542_400_000_000), "03/01/00 00:00:00.000000");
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
        assert_eq!(format_record(&record), expected);
    }
}
