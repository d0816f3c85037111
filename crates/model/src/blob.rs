//! A byte buffer for secrets, which wipes itself and can't be printed.

use std::fmt;
use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use zeroize::{Zeroize, ZeroizeOnDrop};

/// Bytes that are wiped when dropped and whose content is never printed.
///
/// All key material, passwords and plaintexts are kept in a `Blob`, so that code never has to decide which of
/// them to wipe.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Blob(Vec<u8>);

/// Overwrites bytes with zeros, in a way that the compiler can't optimize away.
///
/// This doesn't use `Zeroize`, which writes one volatile byte at a time. Wiping a mebibyte that way takes
/// longer than encrypting it.
pub fn wipe(bytes: &mut [u8]) {
    bytes.fill(0);
    zeroize::optimization_barrier(bytes);
}

impl Zeroize for Blob {
    fn zeroize(&mut self) {
        // The blob may once have been longer, so its spare capacity is wiped, too.
        self.0.resize(self.0.capacity(), 0);
        wipe(&mut self.0);
        self.0.clear();
    }
}

impl Drop for Blob {
    fn drop(&mut self) {
        self.zeroize();
    }
}

impl ZeroizeOnDrop for Blob {}

impl Blob {
    /// Creates an empty blob.
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// Creates a blob of `len` zero bytes.
    pub fn zeroed(len: usize) -> Self {
        Self(vec![0; len])
    }

    /// Returns the bytes.
    pub fn as_slice(&self) -> &[u8] {
        &self.0
    }

    /// Returns how many bytes can be appended without reallocating.
    pub const fn spare_capacity(&self) -> usize {
        self.0.capacity() - self.0.len()
    }

    /// Appends bytes. If the blob has to grow, its old buffer is wiped before it's freed.
    pub fn extend(&mut self, bytes: &[u8]) {
        let needed = self.0.len() + bytes.len();
        // `Vec` would free its old buffer without wiping it, so the blob reallocates by hand.
        if needed > self.0.capacity() {
            let mut grown = Vec::with_capacity(needed.max(self.0.capacity() * 2));
            grown.extend_from_slice(&self.0);
            wipe(&mut self.0);
            self.0 = grown;
        }

        self.0.extend_from_slice(bytes);
    }

    /// Shortens the blob to `len` bytes and wipes the rest.
    pub fn truncate(&mut self, len: usize) {
        if len < self.0.len() {
            wipe(&mut self.0[len..]);
            self.0.truncate(len);
        }
    }
}

impl Deref for Blob {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl DerefMut for Blob {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.0
    }
}

impl From<Vec<u8>> for Blob {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }
}

impl From<&[u8]> for Blob {
    fn from(bytes: &[u8]) -> Self {
        Self(bytes.to_vec())
    }
}

impl<const N: usize> From<[u8; N]> for Blob {
    fn from(mut bytes: [u8; N]) -> Self {
        let blob = Self(bytes.to_vec());
        bytes.zeroize();
        blob
    }
}

impl fmt::Debug for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{} bytes]", self.0.len())
    }
}

impl Serialize for Blob {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;

        impl de::Visitor<'_> for Visitor {
            type Value = Blob;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Blob, E> {
                Ok(Blob::from(bytes))
            }
        }

        deserializer.deserialize_bytes(Visitor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_shows_no_content() {
        assert_eq!(format!("{:?}", Blob::from(*b"hunter2")), "[7 bytes]");
    }

    #[test]
    fn extend_keeps_what_was_there() {
        let mut blob = Blob::from(*b"abc");
        for _ in 0..100 {
            blob.extend(b"def");
        }
        assert_eq!(blob.len(), 303);
        assert_eq!(&blob[..6], b"abcdef");
        blob.truncate(3);
        assert_eq!(blob.as_slice(), b"abc");
    }

    #[test]
    fn wiping_leaves_zeros_of_any_length() {
        for len in [0, 1, 17, 100_000] {
            let mut bytes = vec![0xa5; len];
            wipe(&mut bytes);
            assert!(bytes.iter().all(|byte| *byte == 0));
        }
    }
}
