//! The parsers for option values that clap has no built-in parser for.

use std::str::FromStr;
use std::time::Duration;

use strongroom_daemon_home::Setting;
use strongroom_model::Error;

/// The maximum value of an option that takes a duration.
const MAX_DURATION: Duration = Duration::from_hours(7 * 24);

/// Why the value of an option is invalid. Clap prints the message after the option's name and the value.
#[derive(Debug, thiserror::Error)]
pub(super) enum ValueError {
    /// The `FromStr` implementation of the value's type has failed. The message omits the error's PKCS#11
    /// return code, because no PKCS#11 call was made.
    #[error("{}", .0.message)]
    Rejected(Error),
    /// Holds the text that isn't a valid sequence number.
    #[error("{0} isn't a record number, such as 28 or 0x1c")]
    SequenceNumber(String),
    #[error("write a duration such as 90s, 10m or 2h, of at most 7 days")]
    Duration,
    #[error("write K/N with K from 1 to N, such as 1/4")]
    Shard,
    #[error("write {{}} where the name of the test belongs, as in 'pytest {{}}'")]
    TestCommand,
    #[error("write NAME=VALUE, such as retry=off")]
    Setting,
    #[error("write a version such as 5.16.2")]
    Version,
}

/// Parses a type whose `FromStr` implementation fails with a PKCS#11 error, such as a user name or a role.
pub(super) fn parse<T: FromStr<Err = Error>>(text: &str) -> Result<T, ValueError> {
    text.parse().map_err(ValueError::Rejected)
}

/// Parses the sequence number of an audit record, in decimal or in hexadecimal with a `0x` prefix.
pub(super) fn parse_sequence_number(text: &str) -> Result<u64, ValueError> {
    let number = match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.parse(),
    };
    number.map_err(|_| ValueError::SequenceNumber(text.to_owned()))
}

/// Parses a positive duration of at most 7 days, such as `90s` or `2h`. A number without a unit is in
/// seconds.
pub(super) fn parse_duration(text: &str) -> Result<Duration, ValueError> {
    let text = text.to_ascii_lowercase();
    strongroom_faults::parse_duration(&text)
        .or_else(|| strongroom_faults::parse_duration(&format!("{text}s")))
        .filter(|duration| !duration.is_zero() && *duration <= MAX_DURATION)
        .ok_or(ValueError::Duration)
}

/// Parses `K/N`, which selects shard K of N, and returns `(K, N)`. Shards are numbered from 1.
pub(super) fn parse_shard(text: &str) -> Result<(usize, usize), ValueError> {
    if let Some((number, count)) = text.split_once('/')
        && let Ok(number) = number.trim().parse()
        && let Ok(count) = count.trim().parse()
        && (1..=count).contains(&number)
    {
        return Ok((number, count));
    }
    Err(ValueError::Shard)
}

/// Checks that the shell command for a single test has the placeholder `{}` for the test's name.
pub(super) fn parse_test_command(text: &str) -> Result<String, ValueError> {
    if !text.contains("{}") {
        return Err(ValueError::TestCommand);
    }
    Ok(text.to_owned())
}

/// Parses `NAME=VALUE` as a setting of `client.toml`. A value that isn't valid TOML is treated as a string.
pub(super) fn parse_setting(text: &str) -> Result<(String, Setting), ValueError> {
    let (name, value) = text.split_once('=').ok_or(ValueError::Setting)?;
    Ok((name.trim().to_owned(), value.trim().parse().unwrap_or_else(|_| value.into())))
}

/// Checks a version that becomes part of a file name. It must start with a digit, and may contain only ASCII
/// letters, digits, dots and hyphens.
pub(super) fn parse_version(text: &str) -> Result<String, ValueError> {
    let has_only_allowed_bytes =
        text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte));
    if !has_only_allowed_bytes || !text.starts_with(|first: char| first.is_ascii_digit()) {
        return Err(ValueError::Version);
    }
    Ok(text.to_owned())
}
