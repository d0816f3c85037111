//! Decrypts SoftHSM's token key, and the attribute values of private objects, which that key encrypts.
//!
//! Each PIN encrypts its own copy of the token key. The copies and the attribute values both use AES-256 in
//! CBC mode with padding, and store a random IV before the ciphertext.

use strongroom_crypto::aes;
use strongroom_crypto::digest::digest;
use strongroom_model::{Blob, Hash, MechanismType, Params};

/// The length of a [`TokenKey`], in bytes.
pub(crate) const TOKEN_KEY_LEN: usize = 32;
const SALT_LEN: usize = 8;
const BLOCK_LEN: usize = 16;
/// The length of a [`SealedKey`]: a salt, an IV, and three blocks for [`MAGIC`], the key and the padding.
const SEALED_KEY_LEN: usize = SALT_LEN + BLOCK_LEN + 3 * BLOCK_LEN;
/// The minimum number of hash rounds that derive a key from a PIN. The salt's last byte adds up to 255 more.
const MIN_ROUNDS: usize = 1500;
/// The prefix that SoftHSM encrypts together with the token key, so that a wrong PIN can be detected.
const MAGIC: &[u8] = b"RJR";

/// The token key as SoftHSM stores it: encrypted with a key that is derived from a PIN.
pub(crate) struct SealedKey(pub(crate) Blob);

/// The AES key that encrypts the attribute values of a token's private objects.
pub(crate) struct TokenKey(pub(crate) Blob);

impl SealedKey {
    /// Wraps the stored bytes. Returns `None` if they don't have the length that SoftHSM writes.
    pub(crate) fn new(bytes: &[u8]) -> Option<Self> {
        if bytes.len() != SEALED_KEY_LEN {
            return None;
        }
        Some(Self(Blob::from(bytes)))
    }

    /// Decrypts the token key. Returns `None` if the PIN is wrong.
    pub(crate) fn open(&self, pin: &[u8]) -> Option<TokenKey> {
        let (salt, encrypted) = self.0.split_at_checked(SALT_LEN)?;
        let plaintext = decrypt(&derive_key(pin, salt), encrypted)?;

        let key = plaintext.strip_prefix(MAGIC)?;
        if key.len() != TOKEN_KEY_LEN {
            return None;
        }
        Some(TokenKey(Blob::from(key)))
    }
}

impl TokenKey {
    /// Decrypts an attribute value. Returns `None` if the value is corrupt.
    pub(crate) fn open(&self, encrypted: &[u8]) -> Option<Blob> {
        decrypt(&self.0, encrypted)
    }
}

/// Derives an AES key from a PIN as SoftHSM does, by iterating SHA-256.
pub(crate) fn derive_key(pin: &[u8], salt: &[u8]) -> Blob {
    let rounds = MIN_ROUNDS + salt.last().map_or(0, |last| usize::from(*last));

    let mut hash = Blob::from(digest(Hash::Sha256, &[salt, pin]));
    for _ in 1..rounds {
        hash = Blob::from(digest(Hash::Sha256, &[&hash]));
    }
    hash
}

/// Decrypts a value that consists of an IV and a ciphertext.
fn decrypt(key: &[u8], encrypted: &[u8]) -> Option<Blob> {
    let (iv, ciphertext) = encrypted.split_at_checked(BLOCK_LEN)?;
    aes::decrypt(key, MechanismType::AES_CBC_PAD.spec()?, &Params::Iv(Blob::from(iv)), ciphertext).ok()
}

#[cfg(test)]
pub(crate) mod tests {
    use strongroom_model::unhex;

    use super::*;

    /// Encrypts a value as SoftHSM does, but with a fixed IV.
    pub(crate) fn encrypt(key: &[u8], plain: &[u8]) -> Vec<u8> {
        let iv = [7; BLOCK_LEN];
        let spec = MechanismType::AES_CBC_PAD.spec().unwrap();
        let ciphertext = aes::encrypt(key, spec, &Params::Iv(Blob::from(iv)), plain).unwrap();
        [&iv[..], &ciphertext].concat()
    }

    /// Encrypts a token's key with a PIN.
    pub(crate) fn seal(pin: &[u8], key: &[u8; 32]) -> Vec<u8> {
        let salt = [1, 2, 3, 4, 5, 6, 7, 250];
        [&salt[..], &encrypt(&derive_key(pin, &salt), &[MAGIC, key].concat())].concat()
    }

    #[test]
    fn only_the_right_pin_opens_the_key() {
        let sealed = SealedKey::new(&seal(b"1234", &[9; 32])).unwrap();
        assert_eq!(*sealed.open(b"1234").unwrap().0, [9; 32]);
        for wrong in [&b"1235"[..], b"", b"1234 "] {
            assert!(sealed.open(wrong).is_none(), "{wrong:?}");
        }
        assert!(SealedKey::new(&[0; SEALED_KEY_LEN - 1]).is_none());
    }

    /// A key that SoftHSM 2.6.1 sealed with the PIN `1234`, and the encrypted label of an object.
    #[test]
    fn value_encrypted_by_softhsm_is_decrypted() {
        let sealed = unhex(KEY_OF_SOFTHSM);
        let key = SealedKey::new(&sealed).unwrap().open(b"1234").expect("the right PIN");
        assert_eq!(*key.open(&unhex(LABEL_OF_SOFTHSM)).unwrap(), *"schl\u{fc}ssel".as_bytes());
        assert!(key.open(&unhex(LABEL_OF_SOFTHSM)[1..]).is_none());
    }

    const KEY_OF_SOFTHSM: &str = "84976b8d4395d05e41c61b4c99926d533132a3d929e56c3e5aadb42107dca495\
        40671af16f3798f5eb0ea8d71807bb789db59f4f9f92da3fe993fff637f81bdde4acef975f2c7d44";
    const LABEL_OF_SOFTHSM: &str = "f07447897d302bacf2b050a6f8ff370a42750d190aba2760baa2f25883ad0ccb";
}
