//! What a device can answer.

use std::fmt;

use strongroom_model::ReturnCode;

use crate::Operation;
use crate::names::{self, short};

/// The longest text in `CK_TOKEN_INFO`.
const MAX_TEXT: usize = 32;

/// The answer to a [`Question`](crate::Question).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The call succeeds.
    Ok,
    /// The call succeeds, but the object doesn't show the attribute's value.
    Ignored,
    /// The call fails. The code is never `CKR_OK`.
    Refused(ReturnCode),
    /// The `Init` function succeeds, and the next call fails.
    Later(ReturnCode),
    /// A truth value.
    Bool(bool),
    /// A number.
    Number(u64),
    /// A value of length 0.
    Empty,
    /// A value that depends on the object.
    Present,
    /// A point in a DER OCTET STRING.
    Der,
    /// A point without it.
    Raw,
    /// A `CK_VERSION`.
    Version(u8, u8),
    /// A name. [`Self::text`] creates it.
    Text(Box<str>),
    /// A listed mechanism.
    Mechanism(Box<MechanismInfo>),
}

/// A `CK_MECHANISM_INFO`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MechanismInfo {
    /// The smallest key, in the mechanism's unit.
    pub min_key: u64,
    /// The largest key.
    pub max_key: u64,
    /// `CKF_*`.
    pub flags: u64,
}

impl Answer {
    /// Returns the answer for a padded text field. It replaces what would need an escape in the file.
    pub fn text(field: &[u8]) -> Self {
        let is_plain = |byte: u8| (b' '..=b'~').contains(&byte) && !b"\"\\".contains(&byte);
        let bytes = field.iter().take(MAX_TEXT).take_while(|byte| **byte != 0);
        let text: String = bytes.map(|byte| if is_plain(*byte) { char::from(*byte) } else { '?' }).collect();
        Self::Text(text.trim().into())
    }

    /// Returns the answer for a call's result.
    pub fn of<T>(result: &Result<T, ReturnCode>) -> Self {
        result.as_ref().map_or_else(|code| Self::Refused(*code), |_| Self::Ok)
    }

    /// Returns the code of a refusal.
    pub fn code(&self) -> Option<ReturnCode> {
        match self {
            Self::Refused(code) | Self::Later(code) => Some(*code),
            _ => None,
        }
    }

    /// Reads an answer as [`fmt::Display`] writes it.
    pub fn parse(text: &str) -> Option<Self> {
        let refusal = |name| names::return_code(name).filter(|code| *code != ReturnCode::OK);
        let text = text.trim();
        Some(match text.split_once(' ').unwrap_or((text, "")) {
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
            (sizes, flags)
                if sizes.starts_with(|first: char| first.is_ascii_digit()) && sizes.contains("..") =>
            {
                Self::Mechanism(Box::new(MechanismInfo::parse(sizes, flags)?))
            }
            (code, "") => Self::Refused(refusal(code)?),
            (code, "later") => Self::Later(refusal(code)?),
            _ => return None,
        })
    }
}

impl MechanismInfo {
    fn parse(sizes: &str, flags: &str) -> Option<Self> {
        let (min_key, max_key) = sizes.split_once("..")?;
        let flag = |word| Operation::parse(word).map(Operation::flag).or_else(|| names::hexadecimal(word));
        let flags = flags.split_whitespace().try_fold(0, |all, word| Some(all | flag(word)?))?;
        Some(Self { min_key: min_key.parse().ok()?, max_key: max_key.parse().ok()?, flags })
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ok => f.write_str("ok"),
            Self::Ignored => f.write_str("ignored"),
            Self::Refused(code) => short(code).fmt(f),
            Self::Later(code) => write!(f, "{} later", short(code)),
            Self::Bool(value) => value.fmt(f),
            Self::Number(number) => write!(f, "number {number}"),
            Self::Empty => f.write_str("empty"),
            Self::Present => f.write_str("present"),
            Self::Der => f.write_str("der"),
            Self::Raw => f.write_str("raw"),
            Self::Version(major, minor) => write!(f, "version {major}.{minor}"),
            Self::Text(text) => write!(f, "text {text}"),
            Self::Mechanism(info) => {
                write!(f, "{}..{}", info.min_key, info.max_key)?;
                let mut rest = info.flags;
                for operation in Operation::ALL.iter().filter(|operation| info.flags & operation.flag() != 0)
                {
                    write!(f, " {operation}")?;
                    rest &= !operation.flag();
                }
                if rest == 0 { Ok(()) } else { write!(f, " {rest:#x}") }
            }
        }
    }
}
