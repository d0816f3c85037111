//! Object identifiers of any size, and the identifiers that this crate uses.
//!
//! The `der` crate's type isn't used, because certificates can contain identifiers that it can't represent:
//! those under 2.999, and those with arcs beyond 32 bits, such as the UUIDs under 2.25.

use std::borrow::Cow;
use std::fmt;

use der::{DecodeValue, EncodeValue, FixedTag, Header, Length, Reader, Tag, Writer};
use strongroom_aws::quoted;

use crate::{PkiError, Result};

/// The maximum length of an identifier in bytes, both encoded and in dotted form. The limit exists because
/// formatting takes quadratic time.
const MAX_OID_LEN: usize = 128;

/// An object identifier, stored as the content bytes of its DER encoding.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Oid(pub(crate) Cow<'static, [u8]>);

/// Creates a constant [`Oid`] from its dotted form.
macro_rules! known {
    ($text:literal) => {{
        const PARSED: &der::asn1::ObjectIdentifier = &der::asn1::ObjectIdentifier::new_unwrap($text);
        $crate::oid::Oid(std::borrow::Cow::Borrowed(PARSED.as_bytes()))
    }};
}
pub(crate) use known;

// Algorithms (RFC 3279, RFC 4055).
pub(crate) const EC: Oid = known!("1.2.840.10045.2.1");
pub(crate) const RSA: Oid = known!("1.2.840.113549.1.1.1");
pub(crate) const MGF1: Oid = known!("1.2.840.113549.1.1.8");
pub(crate) const PSS: Oid = known!("1.2.840.113549.1.1.10");

// Attributes (RFC 2985, RFC 4519).
pub(crate) const EMAIL_ADDRESS: Oid = known!("1.2.840.113549.1.9.1");
pub(crate) const EXTENSION_REQUEST: Oid = known!("1.2.840.113549.1.9.14");
/// Microsoft's older equivalent of [`EXTENSION_REQUEST`], `szOID_CERT_EXTENSIONS`.
pub(crate) const MICROSOFT_EXTENSION_REQUEST: Oid = known!("1.3.6.1.4.1.311.2.1.14");
pub(crate) const DOMAIN_COMPONENT: Oid = known!("0.9.2342.19200300.100.1.25");
pub(crate) const COMMON_NAME: Oid = known!("2.5.4.3");
pub(crate) const SERIAL_NUMBER: Oid = known!("2.5.4.5");
pub(crate) const COUNTRY: Oid = known!("2.5.4.6");
pub(crate) const LOCALITY: Oid = known!("2.5.4.7");
pub(crate) const STATE: Oid = known!("2.5.4.8");
pub(crate) const ORGANIZATION: Oid = known!("2.5.4.10");
pub(crate) const ORGANIZATIONAL_UNIT: Oid = known!("2.5.4.11");
pub(crate) const DN_QUALIFIER: Oid = known!("2.5.4.46");

// Extensions (RFC 5280 sections 4.2, 5.2 and 5.3).
pub(crate) const DIRECTORY_ATTRIBUTES: Oid = known!("2.5.29.9");
pub(crate) const SUBJECT_KEY_ID: Oid = known!("2.5.29.14");
pub(crate) const KEY_USAGE: Oid = known!("2.5.29.15");
pub(crate) const SUBJECT_ALT_NAME: Oid = known!("2.5.29.17");
pub(crate) const ISSUER_ALT_NAME: Oid = known!("2.5.29.18");
pub(crate) const BASIC_CONSTRAINTS: Oid = known!("2.5.29.19");
pub(crate) const CRL_NUMBER: Oid = known!("2.5.29.20");
pub(crate) const CRL_REASON: Oid = known!("2.5.29.21");
pub(crate) const ISSUING_DISTRIBUTION_POINT: Oid = known!("2.5.29.28");
pub(crate) const NAME_CONSTRAINTS: Oid = known!("2.5.29.30");
pub(crate) const CRL_DISTRIBUTION_POINTS: Oid = known!("2.5.29.31");
pub(crate) const CERTIFICATE_POLICIES: Oid = known!("2.5.29.32");
pub(crate) const POLICY_MAPPINGS: Oid = known!("2.5.29.33");
pub(crate) const AUTHORITY_KEY_ID: Oid = known!("2.5.29.35");
pub(crate) const EXTENDED_KEY_USAGE: Oid = known!("2.5.29.37");
pub(crate) const INHIBIT_ANY_POLICY: Oid = known!("2.5.29.54");
pub(crate) const AUTHORITY_INFO_ACCESS: Oid = known!("1.3.6.1.5.5.7.1.1");
pub(crate) const SUBJECT_INFO_ACCESS: Oid = known!("1.3.6.1.5.5.7.1.11");

// Online Certificate Status Protocol (RFC 6960).
pub(crate) const OCSP: Oid = known!("1.3.6.1.5.5.7.48.1");
pub(crate) const OCSP_BASIC: Oid = known!("1.3.6.1.5.5.7.48.1.1");

impl Oid {
    /// Parses the dotted form of an identifier. `member` is its path in the request, for error messages.
    pub(crate) fn read(text: &str, member: &str) -> Result<Self> {
        Self::parse(text).ok_or_else(|| {
            PkiError::InvalidArgs(format!(
                "{member} must be an object identifier without leading zeros, such as 1.3.6.1.4.1.32473.1, and is {}.",
                quoted(text)
            ))
        })
    }

    fn parse(text: &str) -> Option<Self> {
        if text.len() > MAX_OID_LEN || !text.split('.').all(is_canonical_number) {
            return None;
        }

        let mut arcs = text.split('.');
        let first: u8 = arcs.next()?.parse().ok()?;
        let second: u8 = arcs.next()?.parse().ok()?;
        if first > 2 || second > 39 {
            return None;
        }

        // The first two arcs share a byte. Each further arc is written in base 128, with the high bit set in
        // all but its last byte.
        let mut bytes = vec![40 * first + second];
        for arc in arcs {
            let digits = convert_base(arc.bytes().map(|digit| digit - b'0'), 10, 128);
            let (last, leading) = digits.split_last()?;
            bytes.extend(leading.iter().map(|digit| digit | 0x80).chain([*last]));
        }
        Some(Self(bytes.into()))
    }

    /// Returns the encoded bytes of each arc. The first item holds the first two arcs.
    fn arcs(&self) -> impl Iterator<Item = &[u8]> {
        self.0.split_inclusive(|byte| *byte < 0x80)
    }
}

impl FixedTag for Oid {
    const TAG: Tag = Tag::ObjectIdentifier;
}

impl<'a> DecodeValue<'a> for Oid {
    type Error = der::Error;

    fn decode_value<R: Reader<'a>>(reader: &mut R, header: Header) -> der::Result<Self> {
        let oid = Self(reader.read_slice(header.length())?.to_vec().into());
        let is_complete = oid.0.last().is_some_and(|last| *last < 0x80);

        // Reject leading zeros, which would give one identifier two encodings. A CSR could use the second
        // encoding to pass through an extension that the certificate template is supposed to control.
        let has_leading_zeros = oid.arcs().any(|arc| arc.starts_with(&[0x80]));
        if oid.0.len() > MAX_OID_LEN || !is_complete || has_leading_zeros {
            return Err(reader.error(Self::TAG.value_error()));
        }
        Ok(oid)
    }
}

impl EncodeValue for Oid {
    fn value_len(&self) -> der::Result<Length> {
        self.0.len().try_into()
    }

    fn encode_value(&self, writer: &mut impl Writer) -> der::Result<()> {
        writer.write(&self.0)
    }
}

impl fmt::Display for Oid {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, arc) in self.arcs().enumerate() {
            let number = decimal(arc.iter().map(|byte| byte & 0x7f), 128);

            // The first number is 40 times the first arc, which is at most 2, plus the second arc (X.690
            // section 8.19.4).
            match number.parse::<u128>() {
                Ok(both @ ..80) if index == 0 => write!(out, "{}.{}", both / 40, both % 40)?,
                Ok(both) if index == 0 => write!(out, "2.{}", both - 80)?,
                _ => write!(out, ".{number}")?,
            }
        }
        Ok(())
    }
}

impl fmt::Debug for Oid {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, out)
    }
}

/// Returns whether a string is a decimal number without leading zeros.
fn is_canonical_number(arc: &str) -> bool {
    arc == "0" || (!arc.is_empty() && !arc.starts_with('0') && arc.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Formats a number of any length in decimal. `digits` are its big-endian digits in a `base` of at most 256.
pub(crate) fn decimal(digits: impl Iterator<Item = u8>, base: u32) -> String {
    convert_base(digits, base, 10).into_iter().map(|digit| char::from(b'0' + digit)).collect()
}

/// Converts a number of any length to another base. Both input and output start with the most significant
/// digit.
fn convert_base(digits: impl Iterator<Item = u8>, from: u32, to: u32) -> Vec<u8> {
    // For each input digit, compute `result * from + digit`. The result is little-endian until the end.
    let mut result = vec![0];
    for digit in digits {
        let mut carry = u32::from(digit);
        for result_digit in &mut result {
            carry += u32::from(*result_digit) * from;
            *result_digit = (carry % to) as u8;
            carry /= to;
        }
        while carry > 0 {
            result.push((carry % to) as u8);
            carry /= to;
        }
    }

    result.reverse();
    result
}
