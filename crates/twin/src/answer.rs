//! The answers that a device can give to the probe's questions, and their spelling in a twin file.

use std::fmt;

use strongroom_model::ReturnCode;

use crate::Operation;
use crate::names::{self, short_name};

/// The length of the longest text field in `CK_TOKEN_INFO`.
const MAX_TEXT: usize = 32;

/// The answer to a [`Question`](crate::Question).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The call succeeds.
    Ok,
    /// The call succeeds, but the object doesn't get the attribute's value.
    Ignored,
    /// The call fails with this code, which is never `CKR_OK`.
    Rejected(ReturnCode),
    /// The `Init` function succeeds, and the next call of the operation fails with this code.
    Later(ReturnCode),
    /// The value of a flag or a boolean attribute.
    Bool(bool),
    /// The value of a limit or a numeric attribute.
    Number(u64),
    /// The attribute exists, and its value is empty.
    Empty,
    /// The attribute exists, and its value depends on the object.
    Present,
    /// `CKA_EC_POINT` is wrapped in a DER OCTET STRING.
    Der,
    /// `CKA_EC_POINT` is a raw point, without a DER OCTET STRING around it.
    Raw,
    /// The major and minor number of a `CK_VERSION`.
    Version(u8, u8),
    /// A name, such as the manufacturer's. Create this variant with [`Self::text`].
    Text(Box<str>),
    /// The device lists the mechanism, with these key sizes and flags.
    Mechanism(Box<MechanismInfo>),
}

/// The content of a `CK_MECHANISM_INFO`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MechanismInfo {
    /// The minimum key size, in the mechanism's unit.
    pub min_key: u64,
    /// The maximum key size, in the mechanism's unit.
    pub max_key: u64,
    /// The `CKF_*` flags of the supported operations.
    pub flags: u64,
}

impl Answer {
    /// Creates the answer for a padded text field. Characters that would need an escape in the file become
    /// `?`.
    pub fn text(field: &[u8]) -> Self {
        let bytes = field.iter().copied().take(MAX_TEXT).take_while(|byte| *byte != 0);
        let text: String = bytes.map(sanitize).collect();
        Self::Text(text.trim().into())
    }

    /// Converts the result of a call to an answer.
    pub fn from_result<T>(result: &Result<T, ReturnCode>) -> Self {
        match result {
            Ok(_) => Self::Ok,
            Err(code) => Self::Rejected(*code),
        }
    }

    /// Returns the return code if the answer is a rejection.
    pub fn code(&self) -> Option<ReturnCode> {
        match self {
            Self::Rejected(code) | Self::Later(code) => Some(*code),
            _ => None,
        }
    }

    /// Parses an answer in the form that [`fmt::Display`] writes.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let answer = match text.split_once(' ').unwrap_or((text, "")) {
            ("ok" | "OK" | "CKR_OK", "") => Self::Ok,
            ("ignored", "") => Self::Ignored,
            ("true" | "false", "") => Self::Bool(text == "true"),
            ("empty", "") => Self::Empty,
            ("present", "") => Self::Present,
            ("der", "") => Self::Der,
            ("raw", "") => Self::Raw,
            ("number", number) => Self::Number(number.parse().ok()?),
            ("text", text) => Self::text(text.as_bytes()),
            ("version", version) => {
                let (major, minor) = version.split_once('.')?;
                Self::Version(major.parse().ok()?, minor.parse().ok()?)
            }
            (sizes, flags) if is_size_range(sizes) => {
                Self::Mechanism(Box::new(MechanismInfo::parse(sizes, flags)?))
            }
            (code, "") => Self::Rejected(parse_error_code(code)?),
            (code, "later") => Self::Later(parse_error_code(code)?),
            _ => return None,
        };

        Some(answer)
    }
}

impl MechanismInfo {
    /// Parses the two parts of an answer such as `16..32 encrypt wrap`.
    fn parse(sizes: &str, flag_names: &str) -> Option<Self> {
        let (min_key, max_key) = sizes.split_once("..")?;

        let mut flags = 0;
        for name in flag_names.split_whitespace() {
            flags |= match Operation::parse(name) {
                Some(operation) => operation.flag(),
                None => names::parse_hex_number(name)?,
            };
        }

        Some(Self { min_key: min_key.parse().ok()?, max_key: max_key.parse().ok()?, flags })
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ok => f.write_str("ok"),
            Self::Ignored => f.write_str("ignored"),
            Self::Rejected(code) => short_name(code).fmt(f),
            Self::Later(code) => write!(f, "{} later", short_name(code)),
            Self::Bool(value) => value.fmt(f),
            Self::Number(number) => write!(f, "number {number}"),
            Self::Empty => f.write_str("empty"),
            Self::Present => f.write_str("present"),
            Self::Der => f.write_str("der"),
            Self::Raw => f.write_str("raw"),
            Self::Version(major, minor) => write!(f, "version {major}.{minor}"),
            Self::Text(text) => write!(f, "text {text}"),
            Self::Mechanism(info) => info.fmt(f),
        }
    }
}

impl fmt::Display for MechanismInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}..{}", self.min_key, self.max_key)?;

        let mut unnamed_flags = self.flags;
        for operation in Operation::ALL {
            if self.flags & operation.flag() != 0 {
                write!(f, " {operation}")?;
                unnamed_flags &= !operation.flag();
            }
        }

        if unnamed_flags != 0 {
            write!(f, " {unnamed_flags:#x}")?;
        }
        Ok(())
    }
}

/// Returns a byte as a character, or `?` if it's a quote, a backslash or not printable ASCII.
fn sanitize(byte: u8) -> char {
    match byte {
        b'"' | b'\\' => '?',
        b' '..=b'~' => char::from(byte),
        _ => '?',
    }
}

/// Returns whether text looks like a range of key sizes, such as `16..32`.
fn is_size_range(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_digit()) && text.contains("..")
}

/// Parses any return code other than `CKR_OK`.
fn parse_error_code(name: &str) -> Option<ReturnCode> {
    names::parse_return_code(name).filter(|code| *code != ReturnCode::OK)
}
