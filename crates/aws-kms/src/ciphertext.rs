//! The format of ciphertexts of symmetric keys.
//!
//! A ciphertext has the byte 1, the id of the key material (32 bytes), and the output of the cluster's
//! AES-256-GCM: initialisation vector (12 bytes), encrypted data, and tag (16 bytes). The additional data is
//! authenticated, and isn't in the ciphertext: the byte and the id, the key's id, and the encryption context.

use crate::access::Context;

const FORMAT: u8 = 1;
const ID: usize = 32;
/// The number of bytes before the cluster's output.
const HEADER: usize = 1 + ID;

/// The parts of a ciphertext.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Ciphertext<'a> {
    /// The id of the key material, in hexadecimal.
    pub(crate) material: String,
    /// The cluster's output.
    pub(crate) sealed: &'a [u8],
}

impl<'a> Ciphertext<'a> {
    /// Splits a ciphertext. Returns `None` if it has another format, such as that of an RSA key.
    pub(crate) fn read(blob: &'a [u8]) -> Option<Self> {
        let (header, sealed) = blob.split_at_checked(HEADER)?;
        (header[0] == FORMAT).then(|| Self { material: strongroom_model::hex(&header[1..]), sealed })
    }
}

/// Returns a ciphertext.
pub(crate) fn write(material: &str, sealed: &[u8]) -> Vec<u8> {
    [&header(material)[..], sealed].concat()
}

/// Returns the additional data for the cluster. Each text follows its length, so that no two contexts have
/// the same bytes.
pub(crate) fn additional_data(material: &str, key_id: &str, context: &Context) -> Vec<u8> {
    let mut data = header(material);
    let mut add = |text: &str| {
        data.extend_from_slice(&u32::try_from(text.len()).unwrap_or(u32::MAX).to_be_bytes());
        data.extend_from_slice(text.as_bytes());
    };
    add(key_id);
    for (key, value) in context {
        add(key);
        add(value);
    }
    data
}

fn header(material: &str) -> Vec<u8> {
    let digit =
        |digit: u8| char::from(digit).to_digit(16).and_then(|digit| u8::try_from(digit).ok()).unwrap_or(0);
    let id =
        material.as_bytes().chunks(2).map(|pair| pair.iter().fold(0, |byte, next| byte << 4 | digit(*next)));
    std::iter::once(FORMAT).chain(id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ciphertext_names_its_key_material() {
        let material = "0123456789abcdef".repeat(4);
        let blob = write(&material, b"sealed");
        assert_eq!(blob.len(), HEADER + 6);
        assert_eq!(Ciphertext::read(&blob), Some(Ciphertext { material, sealed: b"sealed" }));
        assert_eq!(Ciphertext::read(&blob[..HEADER - 1]), None);
        assert_eq!(Ciphertext::read(&[2; 100]), None);
    }

    #[test]
    fn no_two_contexts_have_the_same_bytes() {
        let context = |pairs: &[(&str, &str)]| {
            let pairs = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            additional_data("00", "key", &pairs.collect())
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
