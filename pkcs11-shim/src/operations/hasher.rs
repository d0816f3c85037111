//! The hash functions. They need no key, so the module computes them itself instead of sending the data to a
//! node.

use sha2::digest::Digest;
use sha2::digest::common::hazmat::{SerializableState, SerializedState};
use strongroom_model::{Blob, Hash};

/// The shortest message that is hashed with *ring*, in bytes. For a shorter one, wiping the stack afterward
/// costs more time than *ring* saves.
const MIN_LEN_FOR_RING: usize = 256;
/// An upper bound on the stack that *ring* uses for a digest, in bytes.
const RING_STACK_SIZE: usize = 4096;

/// Defines [`Hasher`] from a table with a row for each hash: its variant in [`Hash`], and its implementation.
macro_rules! hashers {
    ($($hash:ident = $state:ty;)*) => {
        /// The state of a hash computation.
        #[derive(Clone)]
        pub(super) enum Hasher {
            $($hash($state),)*
        }

        impl Hasher {
            pub(super) fn new(hash: Hash) -> Self {
                match hash {
                    $(Hash::$hash => Self::$hash(Digest::new()),)*
                }
            }

            pub(super) fn update(&mut self, bytes: &[u8]) {
                match self {
                    $(Self::$hash(state) => state.update(bytes),)*
                }
            }

            pub(super) fn finish(self) -> Blob {
                match self {
                    $(Self::$hash(state) => Blob::from(&state.finalize()[..]),)*
                }
            }

            /// Returns the digest's length in bytes.
            pub(super) fn len(&self) -> usize {
                match self {
                    $(Self::$hash(_) => Hash::$hash.len(),)*
                }
            }

            /// Serializes the state for `C_GetOperationState`.
            pub(super) fn save(&self) -> Blob {
                match self {
                    $(Self::$hash(state) => Blob::from(&state.serialize()[..]),)*
                }
            }

            /// Deserializes a state from [`Self::save`]. Returns `None` if `saved` isn't a valid state for
            /// `hash`.
            pub(super) fn restore(hash: Hash, saved: &[u8]) -> Option<Self> {
                match hash {
                    $(Hash::$hash => {
                        let saved = SerializedState::<$state>::try_from(saved).ok()?;
                        <$state>::deserialize(&saved).ok().map(Self::$hash)
                    })*
                }
            }
        }
    };
}

hashers! {
    Sha1 = sha1::Sha1;
    Sha224 = sha2::Sha224;
    Sha256 = sha2::Sha256;
    Sha384 = sha2::Sha384;
    Sha512 = sha2::Sha512;
    Sha512_224 = sha2::Sha512_224;
    Sha512_256 = sha2::Sha512_256;
    Sha3_224 = sha3::Sha3_224;
    Sha3_256 = sha3::Sha3_256;
    Sha3_384 = sha3::Sha3_384;
    Sha3_512 = sha3::Sha3_512;
    Md5 = md5::Md5;
}

impl Hasher {
    /// Returns the digest of a whole message. The hasher must not have received any data.
    pub(super) fn digest(&self, message: &[u8]) -> Blob {
        // On CPUs without SHA instructions, *ring* is faster than `sha2`. It's used only for whole messages,
        // because `C_GetOperationState` couldn't save its state. *ring* also leaves that state on the stack,
        // so the stack is wiped here.
        if matches!(self, Self::Sha256(_)) && message.len() >= MIN_LEN_FOR_RING {
            let digest = ring_sha256(message);
            zeroize::zeroize_stack::<RING_STACK_SIZE>();
            return digest;
        }

        let mut hasher = self.clone();
        hasher.update(message);
        hasher.finish()
    }
}

/// Computes SHA-256 with *ring*. It's never inlined, so that the caller can wipe its stack frame.
#[inline(never)]
fn ring_sha256(message: &[u8]) -> Blob {
    Blob::from(ring::digest::digest(&ring::digest::SHA256, message).as_ref())
}

#[cfg(test)]
mod tests {
    use strongroom_model::hex;

    use super::*;

    /// The first bytes of the digests of "abc" (examples of FIPS 180-4 and FIPS 202; RFC 1321).
    #[test]
    fn digests_of_abc() {
        let expected = [
            "a9993e364706816a",
            "23097d223405d822",
            "ba7816bf8f01cfea",
            "cb00753f45a35e8b",
            "ddaf35a193617aba",
            "4634270f707b6a54",
            "53048e2681941ef9",
            "e642824c3f8cf24a",
            "3a985da74fe225b2",
            "ec01498288516fc9",
            "b751850b1a57168a",
            "900150983cd24fb0",
        ];
        for (hash, start) in Hash::ALL.into_iter().zip(expected) {
            let mut hasher = Hasher::new(hash);
            hasher.update(b"a");
            hasher.update(b"bc");
            assert_eq!(hasher.len(), hash.len());
            let digest = hasher.finish();
            assert_eq!((digest.len(), &hex(&digest[..8])[..]), (hash.len(), start));
        }
    }

    #[test]
    fn whole_message_has_the_digest_of_its_parts() {
        for hash in Hash::ALL {
            for len in [0, MIN_LEN_FOR_RING - 1, MIN_LEN_FOR_RING, 1000] {
                let mut hasher = Hasher::new(hash);
                let whole = hasher.digest(&vec![7; len]);
                hasher.update(&vec![7; len]);
                assert_eq!(whole, hasher.finish(), "{hash:?} of {len} bytes");
            }
        }
    }

    #[test]
    fn a_saved_state_can_be_continued() {
        for hash in Hash::ALL {
            for len in [0, 1, 63, 64, 200] {
                let mut hasher = Hasher::new(hash);
                hasher.update(&vec![7; len]);
                let mut restored = Hasher::restore(hash, &hasher.save()).unwrap();
                hasher.update(b"more");
                restored.update(b"more");
                assert_eq!(hasher.finish(), restored.finish(), "{hash:?} after {len} bytes");
            }
            assert!(Hasher::restore(hash, b"").is_none());
            assert!(Hasher::restore(hash, &[0xff; 300]).is_none());
        }
    }
}
