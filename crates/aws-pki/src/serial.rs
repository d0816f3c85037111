//! The serial numbers of issued certificates, and their text forms.

use std::fmt;

use der::asn1::Int;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The serial number of a certificate that a CA has issued: a big-endian number of 128 bits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Serial(pub [u8; 16]);

impl Serial {
    /// Parses hexadecimal digits in upper or lower case, with or without colons and leading zeros. Returns
    /// `None` if there are no digits, if a character is invalid, or if the number exceeds 128 bits.
    pub fn read(text: &str) -> Option<Self> {
        if text.chars().all(|character| character == ':') {
            return None;
        }

        let mut number: u128 = 0;
        for digit in text.chars().filter(|character| *character != ':') {
            number = number.checked_mul(16)? + u128::from(digit.to_digit(16)?);
        }
        Some(Self(number.to_be_bytes()))
    }

    /// Returns 32 hexadecimal digits in lower case, as in the certificate's ARN.
    pub fn to_hex(self) -> String {
        format!("{:032x}", self.number())
    }

    /// Returns the hexadecimal digits with a colon between the bytes, as in audit reports.
    pub fn with_colons(self) -> String {
        self.0.map(|byte| format!("{byte:02x}")).join(":")
    }

    /// Converts an ASN.1 INTEGER. Returns `None` if the number is negative or needs more than 128 bits.
    pub(crate) fn from_integer(integer: &Int) -> Option<Self> {
        // A set top bit means a negative number. A leading zero byte only keeps a number positive.
        let bytes = match integer.as_bytes() {
            [0x80..=0xff, ..] => return None,
            [0, rest @ ..] | rest => rest,
        };

        let mut serial = [0; 16];
        let padding = serial.len().checked_sub(bytes.len())?;
        serial[padding..].copy_from_slice(bytes);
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
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.to_hex())
    }
}

impl<'de> Deserialize<'de> for Serial {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::read(&String::deserialize(deserializer)?)
            .ok_or_else(|| de::Error::custom("a serial number has up to 32 hexadecimal digits"))
    }
}
