//! A device's answers to the probe's [questions](crate::Question), and their spelling in a twin file.
//!
//! `strongroom probe` tests how a PKCS#11 device behaves, and saves the results in a twin file. There, an
//! answer is a TOML key that lists its questions, as in `ok = ["plain", "multi-part"]`.

use std::fmt;

use strongroom_model::ReturnCode;

use crate::Operation;
use crate::names::{self, short_name};

/// The length in bytes of the longest text field in `CK_TOKEN_INFO`.
const MAX_TEXT_LEN: usize = 32;

/// The answer to a [`Question`](crate::Question). Each variant shows an example of its spelling in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// `ok`: the call succeeds.
    Ok,
    /// `ignored`: the call succeeds, but the device silently ignores the attribute.
    Ignored,
    /// `MECHANISM_INVALID`: the call fails with this code, which is never `CKR_OK`.
    Rejected(ReturnCode),
    /// `DATA_LEN_RANGE later`: the operation's `Init` function succeeds, and its next call fails with this
    /// code.
    RejectedAfterInit(ReturnCode),
    /// `true`: the value of a flag or a boolean attribute.
    Bool(bool),
    /// `number 16`: the value of a limit or a numeric attribute.
    Number(u64),
    /// `empty`: the attribute exists, and its value is empty.
    Empty,
    /// `present`: the attribute exists, and its value depends on the object.
    Present,
    /// `der`: `CKA_EC_POINT` is wrapped in a DER OCTET STRING.
    Der,
    /// `raw`: `CKA_EC_POINT` is a raw point, without a DER OCTET STRING around it.
    Raw,
    /// `version 2.40`: the major and minor number of a `CK_VERSION`.
    Version(u8, u8),
    /// `text Acme`: a name, such as the manufacturer's. Create this variant with [`Self::text`].
    Text(Box<str>),
    /// `16..32 encrypt wrap`: the device lists the mechanism, with these key sizes and flags.
    Mechanism(Box<MechanismInfo>),
}

/// The content of a `CK_MECHANISM_INFO`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MechanismInfo {
    /// `ulMinKeySize`, in bits or bytes depending on the mechanism.
    pub min_key: u64,
    /// `ulMaxKeySize`, in the same unit.
    pub max_key: u64,
    /// The `CKF_*` flags of the supported operations.
    pub flags: u64,
}

impl Answer {
    /// Creates the answer for a padded text field. Characters that would need an escape in the file become
    /// `?`.
    pub fn text(field: &[u8]) -> Self {
        let bytes = field.iter().copied().take(MAX_TEXT_LEN).take_while(|byte| *byte != 0);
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
            Self::Rejected(code) | Self::RejectedAfterInit(code) => Some(*code),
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
            (code, "later") => Self::RejectedAfterInit(parse_error_code(code)?),
            _ => return None,
        };

        Some(answer)
    }
}

impl MechanismInfo {
    /// Parses an answer such as `16..32 encrypt wrap`, which the caller has split at its first space.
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
            Self::RejectedAfterInit(code) => write!(f, "{} later", short_name(code)),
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

        // Flags that aren't operations, such as `CKF_HW`, have no name in a file and are written as a number.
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

/// Parses a return code. Returns `None` for `CKR_OK`, which can't be the code of a rejection.
fn parse_error_code(name: &str) -> Option<ReturnCode> {
    names::parse_return_code(name).filter(|code| *code != ReturnCode::OK)
}
