//! The two ciphertext formats of symmetric keys: [`Format::Cms`], and the older [`Format::Compact`].
//!
//! Both formats contain the ID of the key material, and the output of the HSM cluster's AES-256-GCM: the IV
//! (12 bytes), the encrypted data, and the tag (16 bytes). The additional authenticated data isn't part of
//! the ciphertext. It consists of the format, the material's ID, the key's ID, and the encryption context.
//!
//! [`Format::Cms`] has the same length and outer structure as AWS's ciphertexts, because programs rely on
//! that length and structure:
//!
//! | bytes | content |
//! |---|---|
//! | 5 | `01 02`, the [`ContentKind`], `00 78` |
//! | 32 | the material's ID |
//! | 17 | `01`, and padding |
//! | 4 | the length of the rest |
//! | rest | EncryptedData (RFC 5652 section 8) with the IV, 11 bytes of padding, the data and the tag |
//!
//! The padding is a digest of the IV. The parser accepts only the exact bytes that [`encode`] produces, so a
//! change to any bit is detected.

use der::asn1::AnyRef;
use der::{Decode, Reader, SliceReader};
use sha2::{Digest, Sha256};
use strongroom_model::{hex, parse_hex};

use super::asn1::{ID_DATA, explicit, implicit_octets, octet_string, sequence};
use crate::access::EncryptionContext;
use crate::call::ApiCall;

/// The length of a key material ID in a ciphertext, in bytes.
const ID_LEN: usize = 32;
const IV_LEN: usize = 12;
const HEADER_PADDING_LEN: usize = 16;
const CONTENT_PADDING_LEN: usize = 11;
/// The number of bytes between the material's ID and the DER: `01`, the padding, and the length field.
const HEADER_TAIL_LEN: usize = 1 + HEADER_PADDING_LEN + 4;

/// The object identifier id-encryptedData (1.2.840.113549.1.7.6), in DER.
const ID_ENCRYPTED_DATA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x06";
/// The object identifier id-aes256-GCM (2.16.840.1.101.3.4.1.46), in DER.
const ID_AES256_GCM: &[u8] = b"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x01\x2e";
/// The version of the EncryptedData: `INTEGER 0`, in DER.
const VERSION_0: &[u8] = &[2, 1, 0];
/// The length of GCM's tag: `INTEGER 16`, in DER.
const ENCODED_TAG_LEN: &[u8] = &[2, 1, 16];

/// A parsed ciphertext of a symmetric key.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Ciphertext {
    pub(crate) format: Format,
    /// The ID of the key material that encrypted the data, in hexadecimal.
    pub(crate) material_id: String,
    /// The IV, the encrypted data and the tag. For a key in an external key store, this is instead the output
    /// of the second encryption, by the external key manager.
    pub(crate) sealed: Vec<u8>,
}

/// The layout of a ciphertext.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// The byte `01`, the material's ID, and the cluster's output. Earlier releases wrote this format, so it
    /// must stay readable.
    Compact,
    /// The format of new ciphertexts, which imitates AWS's.
    Cms(ContentKind),
}

/// The kind of data in a ciphertext, which AWS encodes in the third byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ContentKind {
    /// A data key that was requested with `NumberOfBytes`.
    DataKeyOfLength = 1,
    /// Data from `Encrypt` or `ReEncrypt`.
    Plaintext = 2,
    /// A data key that was requested with `KeySpec`, or the private key of a data key pair.
    DataKeyOfSpec = 3,
}

impl Ciphertext {
    /// Parses a ciphertext. Returns `None` if it has neither format, as is the case for an RSA ciphertext.
    pub(crate) fn parse(blob: &[u8]) -> Option<Self> {
        Self::parse_cms(blob).or_else(|| Self::parse_compact(blob))
    }

    /// Returns whether the ciphertext starts like [`Format::Cms`] but parsed only as [`Format::Compact`].
    ///
    /// Such a ciphertext is almost certainly corrupt. However, one in a billion material IDs makes a valid
    /// compact ciphertext start the same way.
    pub(crate) fn may_be_corrupt_cms(&self) -> bool {
        // Both formats start with `01`. The compact parser has read the other four bytes of a CMS prefix as
        // the start of the material's ID, so that is where to look for them.
        self.format == Format::Compact
            && ContentKind::ALL.iter().any(|kind| self.material_id.starts_with(&hex(&kind.prefix()[1..])))
    }

    fn parse_cms(blob: &[u8]) -> Option<Self> {
        let (kind, rest) =
            ContentKind::ALL.into_iter().find_map(|kind| Some((kind, blob.strip_prefix(&kind.prefix())?)))?;
        let (material_id, rest) = rest.split_at_checked(ID_LEN)?;
        let material_id = hex(material_id);

        // The indexes select the ContentInfo, its `content`, the EncryptedData, and its EncryptedContentInfo.
        let encrypted_content_info = nested_content(rest.get(HEADER_TAIL_LEN..)?, &[0, 1, 0, 1])?;
        // The IV is the first parameter of `contentEncryptionAlgorithm`. `encryptedContent` is the third
        // field.
        let iv = nested_content(encrypted_content_info, &[1, 1, 0])?;
        let encrypted = nested_content(encrypted_content_info, &[2])?.get(CONTENT_PADDING_LEN..)?;
        let sealed = [iv, encrypted].concat();

        // The parser has skipped many bytes. Encoding the result again and comparing it verifies those too.
        if encode(kind, &material_id, &sealed) != blob {
            return None;
        }
        Some(Self { format: Format::Cms(kind), material_id, sealed })
    }

    fn parse_compact(blob: &[u8]) -> Option<Self> {
        let (material_id, sealed) = blob.strip_prefix(&[1])?.split_at_checked(ID_LEN)?;
        Some(Self { format: Format::Compact, material_id: hex(material_id), sealed: sealed.to_vec() })
    }
}

impl Format {
    /// Returns the additional authenticated data for AES-GCM. Each string is prefixed with its length, so
    /// that different encryption contexts never have the same encoding.
    pub(crate) fn additional_data(
        self,
        material_id: &str,
        key_id: &str,
        context: &EncryptionContext,
    ) -> Vec<u8> {
        // This data is authenticated. Starting it with the format makes decryption fail if someone rewrites a
        // ciphertext in the other format.
        let mut data = match self {
            Self::Compact => vec![1],
            Self::Cms(kind) => vec![2, kind as u8],
        };
        data.extend(parse_hex(material_id).unwrap_or_default());

        let context_strings = context.iter().flat_map(|(key, value)| [key.as_str(), value]);
        for string in std::iter::once(key_id).chain(context_strings) {
            data.extend(length_prefix(string.as_bytes()));
            data.extend(string.as_bytes());
        }
        data
    }
}

impl ContentKind {
    const ALL: [Self; 3] = [Self::DataKeyOfLength, Self::Plaintext, Self::DataKeyOfSpec];

    /// Returns the kind of data that a call encrypts.
    pub(crate) fn for_call(call: &ApiCall<'_>) -> Self {
        if !call.operation.starts_with("GenerateDataKey") {
            return Self::Plaintext;
        }
        if call.input["NumberOfBytes"].is_null() { Self::DataKeyOfSpec } else { Self::DataKeyOfLength }
    }

    /// Returns the first five bytes of a ciphertext in [`Format::Cms`].
    fn prefix(self) -> [u8; 5] {
        [1, 2, self as u8, 0, 0x78]
    }
}

/// Encodes a ciphertext in [`Format::Cms`].
///
/// The first 12 bytes of `sealed` go into the field for the IV. For a key in an external key store, those
/// bytes aren't an IV, but they are stored and restored in the same way.
pub(crate) fn encode(kind: ContentKind, material_id: &str, sealed: &[u8]) -> Vec<u8> {
    let (iv, encrypted) = sealed.split_at(IV_LEN.min(sealed.len()));
    let padding = Sha256::digest(iv);
    let (header_padding, content_padding) = padding.split_at(HEADER_PADDING_LEN);

    let gcm_params = sequence(&[&octet_string(iv), ENCODED_TAG_LEN]);
    let algorithm = sequence(&[ID_AES256_GCM, &gcm_params]);
    let content = implicit_octets(0, &[&content_padding[..CONTENT_PADDING_LEN], encrypted]);
    let encrypted_data = sequence(&[VERSION_0, &sequence(&[ID_DATA, &algorithm, &content])]);
    let der = sequence(&[ID_ENCRYPTED_DATA, &explicit(0, &encrypted_data)]);

    let material_id = parse_hex(material_id).unwrap_or_default();
    [&kind.prefix()[..], &material_id, &[1], header_padding, &length_prefix(&der), &der].concat()
}

/// Returns the content of a nested DER element. `path` has the element's zero-based index at each level.
fn nested_content<'a>(der: &'a [u8], path: &[usize]) -> Option<&'a [u8]> {
    let mut content = der;
    for &index in path {
        let mut reader = SliceReader::new(content).ok()?;
        for _ in 0..index {
            reader.tlv_bytes().ok()?;
        }
        content = AnyRef::decode(&mut reader).ok()?.value();
    }
    Some(content)
}

/// Returns the length of `bytes` as a big-endian 32-bit number.
fn length_prefix(bytes: &[u8]) -> [u8; 4] {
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
            let material_id = "0123456789abcdef".repeat(4);
            let sealed = vec![7; plaintext + IV_AND_TAG];
            let blob = encode(ContentKind::Plaintext, &material_id, &sealed);

            assert_eq!(blob.len(), ciphertext);
            assert_eq!(
                Ciphertext::parse(&blob),
                Some(Ciphertext { format: Format::Cms(ContentKind::Plaintext), material_id, sealed })
            );
        }
    }

    #[test]
    fn each_changed_bit_changes_what_is_authenticated() {
        let authenticated = |blob: &[u8]| {
            let Ciphertext { format, material_id, sealed } = Ciphertext::parse(blob)?;
            Some((format.additional_data(&material_id, "key", &EncryptionContext::new()), sealed))
        };
        let blob = encode(ContentKind::DataKeyOfSpec, &"ab".repeat(ID_LEN), &[7; 32 + IV_AND_TAG]);

        for bit in 0..8 * blob.len() {
            let mut changed = blob.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert_ne!(authenticated(&changed), authenticated(&blob), "{bit}");
            assert_ne!(authenticated(&blob[..bit / 8]), authenticated(&blob), "{bit}");
        }
    }

    #[test]
    fn compact_ciphertext_is_read_even_if_it_begins_as_cms() {
        let material_id = "02030078".repeat(8);
        let blob = [&[1], &parse_hex(&material_id).unwrap()[..], &[7; 151]].concat();

        assert_eq!(
            Ciphertext::parse(&blob),
            Some(Ciphertext { format: Format::Compact, material_id, sealed: vec![7; 151] })
        );
        assert_eq!(Ciphertext::parse(&blob[..ID_LEN]), None);
        assert_eq!(Ciphertext::parse(&[2; 100]), None);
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
