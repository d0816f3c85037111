//! The attributes of a token itself (`src/lib/object_store/OSAttributes.h` in SoftHSM's source).

use strongroom_model::{AttributeType as A, Attributes};

/// The label.
pub const LABEL: A = A(0x8000_5349);
/// The serial number.
pub const SERIAL: A = A(0x8000_534a);
const FLAGS: A = A(0x8000_534b);
/// The token's key, encrypted with the SO PIN. Only tokens that SoftHSM wrote have it.
pub const OFFICER_KEY: A = A(0x8000_534c);
/// The token's key, encrypted with the user PIN.
pub const USER_KEY: A = A(0x8000_534d);

/// What `C_GetTokenInfo` needs, so that listing tokens starts no daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The label, with the padding that the application gave it.
    pub label: [u8; 32],
    /// The serial number, in hexadecimal digits.
    pub serial: [u8; 16],
    /// The flags of `CK_TOKEN_INFO`.
    pub flags: u64,
}

impl Header {
    pub(crate) fn of(attributes: &Attributes) -> Option<Self> {
        let header = Self {
            label: attributes.bytes(LABEL)?.try_into().ok()?,
            serial: attributes.bytes(SERIAL)?.try_into().ok()?,
            flags: attributes.ulong(FLAGS)?,
        };
        Some(header.with_label(&header.label))
    }

    pub(crate) fn attributes(&self) -> Attributes {
        Attributes::new().with(LABEL, &self.label[..]).with(SERIAL, &self.serial[..]).with(FLAGS, self.flags)
    }

    pub(crate) fn identity(&self) -> Vec<u8> {
        [&self.label[..], &self.serial].concat()
    }

    /// Sets the label as SoftHSM reports it: all bytes after a zero byte are zero.
    #[must_use]
    pub fn with_label(mut self, label: &[u8]) -> Self {
        let mut text = label.iter().copied().take_while(|byte| *byte != 0);
        self.label.fill_with(|| text.next().unwrap_or(0));
        self
    }

    /// Returns the label without its padding, as text of at most 32 bytes.
    pub fn name(&self) -> String {
        text(&self.label).trim_end_matches([' ', '\0']).to_owned()
    }

    /// Returns the token's slot.
    pub fn slot(&self) -> u64 {
        slot_of(&text(&self.serial))
    }
}

/// Returns the slot that SoftHSM gives a token: the last 31 bits of its serial number.
pub fn slot_of(serial: &str) -> u64 {
    u64::from_str_radix(serial, 16).unwrap_or(0) & 0x7fff_ffff
}

/// Returns a field as text without the spaces at its end. Each byte that isn't text becomes one character, so
/// that a label doesn't get longer.
pub fn text(bytes: &[u8]) -> String {
    let plain = |byte: &u8| if byte.is_ascii() { char::from(*byte) } else { '?' };
    let text = str::from_utf8(bytes).map_or_else(|_| bytes.iter().map(plain).collect(), str::to_owned);
    text.trim_end_matches(' ').to_owned()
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
            assert_eq!(
                Header::of(&object_file::decode(&object_file::encode(&header.attributes())).unwrap()),
                Some(header)
            );
        }
    }
}
