//! The formats of ciphertexts of symmetric keys.
//!
//! Both have the ID of the key material, and the output of the cluster's AES-256-GCM: IV (12 bytes),
//! encrypted data, and tag (16 bytes). The additional data is authenticated, and isn't in the ciphertext: the
//! format, the material's ID, the key's ID, and the encryption context.
//!
//! [`Format::Cms`] has the length and the outline of AWS's ciphertexts, on which programs rely:
//!
//! | bytes | content |
//! |---|---|
//! | 5 | `01 02`, the [`Content`], `00 78` |
//! | 32 | the material's ID |
//! | 17 | `01`, and filler |
//! | 4 | the length of the rest |
//! | | EncryptedData (RFC 5652 section 8) with the IV, 11 bytes of filler, the data and the tag |
//!
//! The filler is a digest of the IV. The reader accepts only the bytes that [`write()`] gives, so a change of
//! any bit is noticed.

use der::asn1::AnyRef;
use der::{Decode, Encode, Reader, SliceReader, Tag, TagNumber};
use sha2::{Digest, Sha256};
use strongroom_model::{hex, parse_hex};

use crate::access::Context;
use crate::call::ApiCall;

const ID_LEN: usize = 32;
const IV_LEN: usize = 12;
const HEADER_FILLER_LEN: usize = 16;
const CONTENT_FILLER_LEN: usize = 11;
/// The number of bytes between the material's ID and the DER.
const HEADER_REST_LEN: usize = 1 + HEADER_FILLER_LEN + 4;

/// The constant elements of the DER: three object identifiers, the version, and the length of GCM's tag.
const ENCRYPTED_DATA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x06";
const DATA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01";
const AES_256_GCM: &[u8] = b"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x01\x2e";
const VERSION: &[u8] = &[2, 1, 0];
const TAG_LEN: &[u8] = &[2, 1, 16];

/// The parts of a ciphertext.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Ciphertext {
    pub(crate) format: Format,
    /// The id of the key material, in hexadecimal.
    pub(crate) material: String,
    /// The cluster's output.
    pub(crate) sealed: Vec<u8>,
}

/// The format of a ciphertext.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// The byte 1, the material's ID, and the cluster's output. Released versions wrote it.
    Compact,
    Cms(Content),
}

/// What a ciphertext has, as AWS's third byte tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    DataKeyOfLength = 1,
    Plaintext = 2,
    DataKeyOfSpec = 3,
}

impl Ciphertext {
    /// Splits a ciphertext. Returns `None` if it has another format, such as that of an RSA key.
    pub(crate) fn read(blob: &[u8]) -> Option<Self> {
        Self::read_cms(blob).or_else(|| Self::read_compact(blob))
    }

    /// Returns whether it begins as [`Format::Cms`], but isn't valid as such. One in a billion IDs of key
    /// material makes compact ciphertexts begin so, too.
    pub(crate) fn may_be_damaged_cms(&self) -> bool {
        self.format == Format::Compact
            && Content::ALL.iter().any(|content| self.material.starts_with(&hex(&content.prefix()[1..])))
    }

    fn read_cms(blob: &[u8]) -> Option<Self> {
        let (content, rest) = Content::ALL
            .into_iter()
            .find_map(|content| Some((content, blob.strip_prefix(&content.prefix())?)))?;
        let (material, rest) = rest.split_at_checked(ID_LEN)?;
        let material = hex(material);

        let info = descend(rest.get(HEADER_REST_LEN..)?, &[0, 1, 0, 1])?;
        let iv = descend(info, &[1, 1, 0])?;
        let sealed = [iv, descend(info, &[2])?.get(CONTENT_FILLER_LEN..)?].concat();

        (write(content, &material, &sealed) == blob).then_some(Self {
            format: Format::Cms(content),
            material,
            sealed,
        })
    }

    fn read_compact(blob: &[u8]) -> Option<Self> {
        let (material, sealed) = blob.strip_prefix(&[1])?.split_at_checked(ID_LEN)?;
        Some(Self { format: Format::Compact, material: hex(material), sealed: sealed.to_vec() })
    }
}

impl Format {
    /// Returns the additional data for the cluster. Each text follows its length, so that no two contexts
    /// have the same bytes.
    pub(crate) fn additional_data(self, material: &str, key_id: &str, context: &Context) -> Vec<u8> {
        let mut data = match self {
            Self::Compact => vec![1],
            Self::Cms(content) => vec![2, content as u8],
        };
        data.extend(parse_hex(material).unwrap_or_default());

        let pairs = context.iter().flat_map(|(key, value)| [key.as_str(), value]);
        for text in std::iter::once(key_id).chain(pairs) {
            data.extend(length(text.as_bytes()));
            data.extend(text.as_bytes());
        }
        data
    }
}

impl Content {
    const ALL: [Self; 3] = [Self::DataKeyOfLength, Self::Plaintext, Self::DataKeyOfSpec];

    /// Returns what a call encrypts.
    pub(crate) fn of(call: &ApiCall<'_>) -> Self {
        if !call.operation.starts_with("GenerateDataKey") {
            return Self::Plaintext;
        }
        if call.input["NumberOfBytes"].is_null() { Self::DataKeyOfSpec } else { Self::DataKeyOfLength }
    }

    fn prefix(self) -> [u8; 5] {
        [1, 2, self as u8, 0, 0x78]
    }
}

/// Returns a ciphertext. The output of an XKS proxy begins with other bytes than an IV, which take its place.
pub(crate) fn write(content: Content, material: &str, sealed: &[u8]) -> Vec<u8> {
    let (iv, encrypted) = sealed.split_at(IV_LEN.min(sealed.len()));
    let filler = Sha256::digest(iv);
    let (header_filler, content_filler) = filler.split_at(HEADER_FILLER_LEN);

    let sequence = |parts: &[&[u8]]| element(Tag::Sequence, parts);
    let first_field = |constructed| Tag::ContextSpecific { constructed, number: TagNumber(0) };
    let algorithm = sequence(&[AES_256_GCM, &sequence(&[&element(Tag::OctetString, &[iv]), TAG_LEN])]);
    let encrypted = element(first_field(false), &[&content_filler[..CONTENT_FILLER_LEN], encrypted]);
    let data = sequence(&[VERSION, &sequence(&[DATA, &algorithm, &encrypted])]);
    let der = sequence(&[ENCRYPTED_DATA, &element(first_field(true), &[&data])]);

    let material = parse_hex(material).unwrap_or_default();
    [&content.prefix()[..], &material, &[1], header_filler, &length(&der), &der].concat()
}

fn element(tag: Tag, parts: &[&[u8]]) -> Vec<u8> {
    AnyRef::new(tag, &parts.concat())
        .and_then(|element| element.to_der())
        .expect("requests are shorter than DER's limit")
}

/// Returns the content of a nested element. `path` has its position on each level, from 0.
fn descend<'a>(der: &'a [u8], path: &[usize]) -> Option<&'a [u8]> {
    path.iter().try_fold(der, |elements, position| {
        let mut reader = SliceReader::new(elements).ok()?;
        for _ in 0..*position {
            reader.tlv_bytes().ok()?;
        }
        Some(AnyRef::decode(&mut reader).ok()?.value())
    })
}

fn length(bytes: &[u8]) -> [u8; 4] {
    u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What the cluster adds to a plaintext.
    const IV_AND_TAG: usize = 28;

    #[test]
    fn ciphertexts_have_the_lengths_of_aws() {
        for (plaintext, ciphertext) in [(7, 159), (20, 172), (32, 184), (108, 265), (512, 674)] {
            let material = "0123456789abcdef".repeat(4);
            let sealed = vec![7; plaintext + IV_AND_TAG];
            let blob = write(Content::Plaintext, &material, &sealed);

            assert_eq!(blob.len(), ciphertext);
            assert_eq!(
                Ciphertext::read(&blob),
                Some(Ciphertext { format: Format::Cms(Content::Plaintext), material, sealed })
            );
        }
    }

    #[test]
    fn each_changed_bit_changes_what_is_authenticated() {
        let authenticated = |blob: &[u8]| {
            let Ciphertext { format, material, sealed } = Ciphertext::read(blob)?;
            Some((format.additional_data(&material, "key", &Context::new()), sealed))
        };
        let blob = write(Content::DataKeyOfSpec, &"ab".repeat(ID_LEN), &[7; 32 + IV_AND_TAG]);

        for bit in 0..8 * blob.len() {
            let mut changed = blob.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert_ne!(authenticated(&changed), authenticated(&blob), "{bit}");
            assert_ne!(authenticated(&blob[..bit / 8]), authenticated(&blob), "{bit}");
        }
    }

    #[test]
    fn compact_ciphertext_is_read_even_if_it_begins_as_cms() {
        let material = "02030078".repeat(8);
        let blob = [&[1], &parse_hex(&material).unwrap()[..], &[7; 151]].concat();

        assert_eq!(
            Ciphertext::read(&blob),
            Some(Ciphertext { format: Format::Compact, material, sealed: vec![7; 151] })
        );
        assert_eq!(Ciphertext::read(&blob[..ID_LEN]), None);
        assert_eq!(Ciphertext::read(&[2; 100]), None);
    }

    #[test]
    fn no_two_contexts_have_the_same_bytes() {
        let context = |pairs: &[(&str, &str)]| {
            let pairs = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            Format::Compact.additional_data("00", "key", &pairs.collect())
        };
        let all = [
            context(&[]),
            context(&[("ab", "c")]),
            context(&[("a", "bc")]),
            context(&[("a", "b"), ("c", "")]),
            context(&[("", "")]),
        ];
        for (at, one) in all.iter().enumerate() {
            assert!(!all[at + 1..].contains(one), "{at}");
        }
        assert_eq!(context(&[("b", "1"), ("a", "2")]), context(&[("a", "2"), ("b", "1")]));
    }
}
