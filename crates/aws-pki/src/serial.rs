//! The serial numbers of issued certificates.

use std::fmt;

use der::asn1::Int;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The serial number of a certificate that an authority has issued: 128 bits, the highest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Serial(pub [u8; 16]);

impl Serial {
    /// Reads hexadecimal digits in any case, with or without colons and leading zeros.
    pub fn read(text: &str) -> Option<Self> {
        let mut digits = text.chars().filter(|character| *character != ':').peekable();
        digits.peek()?;
        let add = |sum: u128, digit: char| Some(sum.checked_mul(16)? + u128::from(digit.to_digit(16)?));
        digits.try_fold(0, add).map(|number| Self(number.to_be_bytes()))
    }

    /// Returns 32 digits in lower case, as in the certificate's ARN.
    pub fn to_hex(self) -> String {
        format!("{:032x}", u128::from_be_bytes(self.0))
    }

    /// Returns the digits with a colon between the bytes, as in audit reports.
    pub fn with_colons(self) -> String {
        self.0.map(|byte| format!("{byte:02x}")).join(":")
    }

    /// Returns `None` for a number that is negative or too long.
    pub(crate) fn from_integer(integer: &Int) -> Option<Self> {
        let bytes = match integer.as_bytes() {
            [0x80..=0xff, ..] => return None,
            [0, rest @ ..] | rest => rest,
        };
        let mut serial = [0; 16];
        serial[16_usize.checked_sub(bytes.len())?..].copy_from_slice(bytes);
        Some(Self(serial))
    }

    pub(crate) fn number(self) -> u128 {
        u128::from_be_bytes(self.0)
    }
}

impl fmt::Debug for Serial {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.to_hex())
    }
}

impl Serialize for Serial {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&self.to_hex())
    }
}

impl<'de> Deserialize<'de> for Serial {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Self::read(&String::deserialize(from)?)
            .ok_or_else(|| de::Error::custom("a serial number has up to 32 hexadecimal digits"))
    }
}
