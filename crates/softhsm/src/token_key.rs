//! What SoftHSM encrypts: the token's key with each PIN, and the values of private objects with that key.
//!
//! Both have a random initialisation vector before the ciphertext, which is AES-256 in CBC mode with padding.

use strongroom_crypto::aes;
use strongroom_crypto::digest::digest;
use strongroom_model::{Blob, Hash, MechanismType, Params};

/// The length of [`SealedKey`]: a salt, an initialisation vector, and three blocks.
const SEALED_LEN: usize = SALT + BLOCK + 3 * BLOCK;
const SALT: usize = 8;
const BLOCK: usize = 16;
/// The number of hashes that derive a key from a PIN. The last byte of the salt is added to it.
const ROUNDS: usize = 1500;
/// What stands before the token's key, so that a wrong PIN is noticed.
const MAGIC: &[u8] = b"RJR";

/// The token's key, encrypted with a PIN.
pub(crate) struct SealedKey(pub(crate) Blob);

/// The key that encrypts the values of private objects.
pub(crate) struct TokenKey(pub(crate) Blob);

impl SealedKey {
    /// Returns `None` for bytes of another length than SoftHSM writes.
    pub(crate) fn new(bytes: &[u8]) -> Option<Self> {
        (bytes.len() == SEALED_LEN).then(|| Self(Blob::from(bytes)))
    }

    /// Decrypts the token's key. Returns `None` if the PIN is wrong.
    pub(crate) fn open(&self, pin: &[u8]) -> Option<TokenKey> {
        let (salt, sealed) = self.0.split_at_checked(SALT)?;
        let content = decrypt(&derive(pin, salt), sealed)?;
        let key = content.strip_prefix(MAGIC)?;
        (key.len() == 32).then(|| TokenKey(Blob::from(key)))
    }
}

impl TokenKey {
    /// Decrypts a value. Returns `None` if it's damaged.
    pub(crate) fn open(&self, sealed: &[u8]) -> Option<Blob> {
        decrypt(&self.0, sealed)
    }
}

/// Derives a key from a PIN, by repeated SHA-256.
pub(crate) fn derive(pin: &[u8], salt: &[u8]) -> Blob {
    let rounds = ROUNDS + salt.last().map_or(0, |last| usize::from(*last));
    let first = Blob::from(digest(Hash::Sha256, &[salt, pin]));
    (1..rounds).fold(first, |hash, _| Blob::from(digest(Hash::Sha256, &[&hash])))
}

fn decrypt(key: &[u8], sealed: &[u8]) -> Option<Blob> {
    let (iv, ciphertext) = sealed.split_at_checked(BLOCK)?;
    aes::decrypt(key, MechanismType::AES_CBC_PAD.spec()?, &Params::Iv(Blob::from(iv)), ciphertext).ok()
}

#[cfg(test)]
pub(crate) mod tests {
    use strongroom_model::unhex;

    use super::*;

    /// Encrypts as SoftHSM does, with a fixed initialisation vector.
    pub(crate) fn encrypt(key: &[u8], plain: &[u8]) -> Vec<u8> {
        let iv = [7; BLOCK];
        let spec = MechanismType::AES_CBC_PAD.spec().unwrap();
        let ciphertext = aes::encrypt(key, spec, &Params::Iv(Blob::from(iv)), plain).unwrap();
        [&iv[..], &ciphertext].concat()
    }

    /// Encrypts a token's key with a PIN.
    pub(crate) fn seal(pin: &[u8], key: &[u8; 32]) -> Vec<u8> {
        let salt = [1, 2, 3, 4, 5, 6, 7, 250];
        [&salt[..], &encrypt(&derive(pin, &salt), &[MAGIC, key].concat())].concat()
    }

    #[test]
    fn only_the_right_pin_opens_the_key() {
        let sealed = SealedKey::new(&seal(b"1234", &[9; 32])).unwrap();
        assert_eq!(*sealed.open(b"1234").unwrap().0, [9; 32]);
        for wrong in [&b"1235"[..], b"", b"1234 "] {
            assert!(sealed.open(wrong).is_none(), "{wrong:?}");
        }
        assert!(SealedKey::new(&[0; SEALED_LEN - 1]).is_none());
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
