//! The header of a token: the attributes that describe the token itself rather than one of its objects.
//!
//! SoftHSM defines these vendor attributes in `src/lib/object_store/OSAttributes.h`.

use strongroom_model::{AttributeType as A, Attributes};

/// The name of the object file that holds the attributes of the token itself.
pub const TOKEN_FILE: &str = "token.object";

/// The attribute with the token's label.
pub const LABEL: A = A(0x8000_5349);
/// The attribute with the token's serial number.
pub const SERIAL: A = A(0x8000_534a);
/// The attribute with the token's flags.
const FLAGS: A = A(0x8000_534b);
/// The attribute with the token key (the key for its private objects), encrypted with the SO PIN. Only tokens
/// that SoftHSM wrote have this attribute.
pub const OFFICER_KEY: A = A(0x8000_534c);
/// The attribute with the token key, encrypted with the user PIN.
pub const USER_KEY: A = A(0x8000_534d);

/// The fields that `C_GetTokenInfo` needs. Strongroom's PKCS#11 module reads them from disk, so that it can
/// list tokens without starting a daemon for each of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The label, padded as the application passed it.
    pub label: [u8; 32],
    /// The serial number, as hexadecimal digits.
    pub serial: [u8; 16],
    /// The flags of `CK_TOKEN_INFO`.
    pub flags: u64,
}

impl Header {
    /// Extracts the header from a token's attributes. Returns `None` if a field is missing or malformed.
    pub(crate) fn from_attributes(attributes: &Attributes) -> Option<Self> {
        let header = Self {
            label: attributes.bytes(LABEL)?.try_into().ok()?,
            serial: attributes.bytes(SERIAL)?.try_into().ok()?,
            flags: attributes.ulong(FLAGS)?,
        };
        // Normalize the label, which may have leftover bytes after a NUL.
        Some(header.with_label(&header.label))
    }

    pub(crate) fn to_attributes(self) -> Attributes {
        Attributes::new().with(LABEL, &self.label[..]).with(SERIAL, &self.serial[..]).with(FLAGS, self.flags)
    }

    /// Returns the label followed by the serial number, which together identify the token.
    pub(crate) fn identity(&self) -> Vec<u8> {
        [&self.label[..], &self.serial].concat()
    }

    /// Sets the label in the form that SoftHSM reports: everything after the first NUL byte is zeroed.
    #[must_use]
    pub fn with_label(mut self, label: &[u8]) -> Self {
        let mut bytes = label.iter().copied().take_while(|byte| *byte != 0);
        self.label.fill_with(|| bytes.next().unwrap_or(0));
        self
    }

    /// Returns the label without its padding, as a string of at most 32 bytes.
    pub fn name(&self) -> String {
        text(&self.label).trim_end_matches([' ', '\0']).to_owned()
    }

    /// Returns the slot ID that SoftHSM assigns to the token.
    pub fn slot(&self) -> u64 {
        slot_from_serial(&text(&self.serial))
    }
}

/// Returns the slot ID that SoftHSM assigns to a token: the lowest 31 bits of its hexadecimal serial number.
/// A malformed serial number yields 0.
pub fn slot_from_serial(serial: &str) -> u64 {
    u64::from_str_radix(serial, 16).unwrap_or(0) & 0x7fff_ffff
}

/// Converts a space-padded field of the header to a string without trailing spaces.
///
/// If the field isn't valid UTF-8, each non-ASCII byte becomes `?`. The replacement character U+FFFD takes
/// three bytes, and would make a label longer than its field.
pub fn text(field: &[u8]) -> String {
    let padded = match str::from_utf8(field) {
        Ok(text) => text.to_owned(),
        Err(_) => field.iter().map(|&byte| if byte.is_ascii() { char::from(byte) } else { '?' }).collect(),
    };
    padded.trim_end_matches(' ').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object_file;

    #[test]
    fn header_keeps_the_padding_of_its_label() {
        let blank = Header { label: [b' '; 32], serial: *b"01234567f9abcdef", flags: 0x42d };
        let header = blank.with_label(b"\xe4b \0garbage");
        assert_eq!(header.label[..], [&b"\xe4b "[..], &[0; 29]].concat());
        assert_eq!((header.name().as_str(), header.slot()), ("?b", 0x79ab_cdef));
        for header in [blank, header] {
            let decoded = object_file::decode(&object_file::encode(&header.to_attributes())).unwrap();
            assert_eq!(Header::from_attributes(&decoded), Some(header));
        }
    }
}
