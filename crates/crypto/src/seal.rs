//! Seals records, which means encrypting and authenticating them. A record is any byte string that is stored
//! on disk or sent to another node.
//!
//! ```text
//! version (1 byte) | nonce (24 bytes) | ciphertext | tag (16 bytes)
//! ```
//!
//! The algorithm is XAES-256-GCM (<https://c2sp.org/XAES-256-GCM>), with a random nonce for each record. CMAC
//! derives a per-record key from the sealing key and the first half of the nonce (NIST SP 800-108r1 section
//! 4.1). AES-256-GCM (NIST SP 800-38D) then encrypts the record with that key and the second half.
//!
//! Plain AES-GCM with random 12-byte nonces allows only 2^32 records per key (SP 800-38D section 8.3), which
//! a busy cluster can reach. XAES-256-GCM allows 2^80 records at the same risk, so records needn't be
//! counted. The extra cost per record is two AES block encryptions and one key expansion.

use std::fmt;

use aes_gcm::aead::inout::InOutBuf;
use aes_gcm::aes::Aes256;
use aes_gcm::aes::cipher::BlockCipherEncrypt;
use aes_gcm::{AeadInOut, Aes256Gcm, KeyInit};
use strongroom_model::{Blob, Error, Hash, Result, ReturnCode};
use zeroize::{Zeroizing, zeroize_stack};

use crate::{mac, random};

/// The first byte of a sealed record: the version of the format.
const VERSION: u8 = 1;
const NONCE_LEN: usize = 24;
const TAG_LEN: usize = 16;
const KEY_LEN: usize = 32;
/// An upper bound for the stack space that sealing or opening a record uses, in bytes. This much of the stack
/// is wiped afterward.
const MAX_CIPHER_STACK_LEN: usize = 16 * 1024;
/// The label for [`expand`] if the purpose alone identifies the derived key.
const NO_LABEL: &str = "";

/// A key that seals and opens records. Its key material is wiped on drop.
pub struct SealingKey {
    /// The secret from which all working keys are derived. It's never used for encryption directly.
    secret: Blob,
    /// The cipher for records, whose key is derived from `secret`.
    xaes: Xaes,
}

impl SealingKey {
    /// The number of bytes that [`Self::seal`] adds.
    pub const OVERHEAD: usize = 1 + NONCE_LEN + TAG_LEN;

    /// Generates a new random sealing key.
    pub fn generate() -> Self {
        Self::new(random::blob(KEY_LEN))
    }

    /// Restores a key from the result of [`Self::to_bytes`].
    ///
    /// # Errors
    ///
    /// `DEVICE_ERROR` unless `bytes` has a length of 32.
    pub fn from_bytes(bytes: Blob) -> Result<Self> {
        if bytes.len() != KEY_LEN {
            let message = format!(
                "a sealing key must have {KEY_LEN} bytes, not {}: restore its file from a backup",
                bytes.len()
            );
            return Err(Error::new(ReturnCode::DEVICE_ERROR, message));
        }
        Ok(Self::new(bytes))
    }

    /// Returns the secret bytes of the key. The caller must store them where only their owner can read them.
    pub fn to_bytes(&self) -> Blob {
        self.secret.clone()
    }

    /// Derives a key for the purpose that `label` names, with HKDF-Expand (RFC 5869 section 2.3). Derived
    /// keys reveal nothing about each other or about their parent.
    pub fn derive(&self, label: &str) -> Self {
        Self::new(expand(&self.secret, "subkey", label))
    }

    /// Seals a record. The result consists of the format version, the nonce, the ciphertext and the tag, and
    /// is [`Self::OVERHEAD`] bytes longer than `plain`.
    ///
    /// `aad` is additional authenticated data, such as the record's name, which prevents the record from
    /// being used in another place. It isn't part of the result, and [`Self::open`] needs the same value.
    pub fn seal(&self, aad: &[u8], plain: &[u8]) -> Vec<u8> {
        self.seal_with_nonce(random::bytes(), aad, plain)
    }

    /// Seals a name deterministically, so that the result can serve as a lookup key. Sealed names reveal only
    /// which names are equal. [`Self::open`] opens the result with an empty `aad`.
    ///
    /// As in SIV modes (RFC 5297), the nonce is a MAC of the name, so different names get different nonces.
    pub fn seal_name(&self, name: &[u8]) -> Vec<u8> {
        let mac = mac::hmac(Hash::Sha256, &expand(&self.secret, "name", NO_LABEL), &[name]);
        let mut nonce = [0; NONCE_LEN];
        nonce.copy_from_slice(&mac[..NONCE_LEN]);
        self.seal_with_nonce(nonce, &[], name)
    }

    fn seal_with_nonce(&self, nonce: [u8; NONCE_LEN], aad: &[u8], plain: &[u8]) -> Vec<u8> {
        let mut sealed = Vec::with_capacity(Self::OVERHEAD + plain.len());
        sealed.push(VERSION);
        sealed.extend_from_slice(&nonce);

        let start = sealed.len();
        sealed.resize(start + plain.len(), 0);
        let body = InOutBuf::new(plain, &mut sealed[start..]).expect("both have the same length");
        let tag = self
            .xaes
            .with_cipher(&nonce, |cipher| cipher.encrypt_inout_detached(gcm_nonce(&nonce).into(), aad, body))
            .expect("records are far below GCM's limit of 64 GiB");

        sealed.extend_from_slice(&tag);
        sealed
    }

    /// Verifies and decrypts a sealed record. Never panics, even on malicious input.
    ///
    /// # Errors
    ///
    /// `DEVICE_ERROR` if the record was modified or truncated, or was sealed with another key or another
    /// `aad`.
    pub fn open(&self, aad: &[u8], sealed: &[u8]) -> Result<Blob> {
        let Some((&VERSION, rest)) = sealed.split_first() else {
            return Err(unreadable("has an unknown format"));
        };
        let (nonce, rest) =
            rest.split_first_chunk::<NONCE_LEN>().ok_or_else(|| unreadable("is truncated"))?;
        let (ciphertext, tag) =
            rest.split_last_chunk::<TAG_LEN>().ok_or_else(|| unreadable("is truncated"))?;

        let mut plain = Blob::zeroed(ciphertext.len());
        let body = InOutBuf::new(ciphertext, &mut plain).expect("both have the same length");
        self.xaes
            .with_cipher(nonce, |cipher| {
                cipher.decrypt_inout_detached(gcm_nonce(nonce).into(), aad, body, tag.into())
            })
            .map_err(|_| unreadable("was changed, moved, or sealed with another key"))?;
        Ok(plain)
    }

    fn new(secret: Blob) -> Self {
        let xaes = Xaes::new(&expand(&secret, "seal", NO_LABEL));
        Self { secret, xaes }
    }
}

impl fmt::Debug for SealingKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SealingKey")
    }
}

/// Derives a 32-byte key with HKDF-Expand. One block of output suffices, so that is a single HMAC of the info
/// string and the block counter 1.
///
/// In the info string, a zero byte separates the purpose from the label. The split is unambiguous, because no
/// purpose contains a zero byte.
fn expand(secret: &[u8], purpose: &str, label: &str) -> Blob {
    let mut key = Blob::zeroed(KEY_LEN);
    let parts: [&[u8]; 5] = [b"strongroom sealing v1 ", purpose.as_bytes(), &[0], label.as_bytes(), &[1]];
    mac::hmac_into(Hash::Sha256, secret, &parts, &mut key);
    key
}

fn unreadable(problem: &str) -> Error {
    let message = format!("a sealed record {problem}: restore it from a backup");
    Error::new(ReturnCode::DEVICE_ERROR, message)
}

/// Returns the second half of a record's nonce, which GCM uses. The first half determines the record's key.
fn gcm_nonce(nonce: &[u8; NONCE_LEN]) -> &[u8; 12] {
    nonce.last_chunk().expect("24 bytes end in 12")
}

/// The part of XAES-256-GCM's key derivation that doesn't depend on the nonce.
struct Xaes {
    cipher: Aes256,
    /// CMAC's first subkey (NIST SP 800-38B section 6.1).
    k1: Zeroizing<[u8; 16]>,
}

impl Xaes {
    fn new(key: &[u8]) -> Self {
        let cipher = Aes256::new_from_slice(key).expect("32 bytes");

        // The subkey is the encrypted zero block L, doubled in GF(2^128): shift L left, and XOR it with 0x87
        // if its top bit was set. `carry` is computed with a mask, because a branch would leak that bit.
        let mut block = [0; 16];
        cipher.encrypt_block((&mut block).into());
        let l = Zeroizing::new(u128::from_be_bytes(block));
        let carry = 0u128.wrapping_sub(*l >> 127) & 0x87;
        Self { cipher, k1: Zeroizing::new(((*l << 1) ^ carry).to_be_bytes()) }
    }

    /// Runs `work` with the cipher for one nonce, and then wipes the stack space that `work` has used. The
    /// compiled cipher leaves blocks of plaintext and key stream on the stack.
    fn with_cipher<T>(&self, nonce: &[u8; NONCE_LEN], work: impl FnOnce(&Aes256Gcm) -> T) -> T {
        // `zeroize_stack` reaches only the stack below this frame. If `work` were inlined into this frame,
        // its data would survive, so it's forced into a frame of its own.
        #[inline(never)]
        fn in_new_frame<T>(work: impl FnOnce() -> T) -> T {
            work()
        }

        let result = in_new_frame(|| work(&self.for_nonce(nonce)));
        zeroize_stack::<MAX_CIPHER_STACK_LEN>();
        result
    }

    /// Derives the key of one record from the first half of its nonce, and returns AES-256-GCM with that key.
    fn for_nonce(&self, nonce: &[u8; NONCE_LEN]) -> Aes256Gcm {
        // Each half of the key is the CMAC of a single block: a 16-bit counter, the label "X", a zero byte,
        // and the first half of the nonce. The CMAC of one block is the encryption of that block XOR `k1`.
        let mut key = Zeroizing::new([0; KEY_LEN]);
        for (counter, block) in (1u8..).zip(key.as_chunks_mut::<16>().0) {
            block[..4].copy_from_slice(&[0, counter, b'X', 0]);
            block[4..].copy_from_slice(&nonce[..12]);
            for (byte, mask) in block.iter_mut().zip(self.k1.iter()) {
                *byte ^= mask;
            }
            self.cipher.encrypt_block(block.into());
        }

        Aes256Gcm::new((&*key).into())
    }
}

#[cfg(test)]
mod tests {
    use strongroom_model::{hex, unhex};

    use super::*;

    /// The vectors of c2sp.org/XAES-256-GCM: the most significant bit of CMAC's L is 0, then 1.
    #[test]
    fn known_answers() {
        let cases = [
            (1, "", "ce546ef63c9cc60765923609b33a9a1974e96e52daf2fcf7075e2271"),
            (3, "c2sp.org/XAES-256-GCM", "986ec1832593df5443a179437fd083bf3fdb41abd740a21f71eb769d"),
        ];
        let nonce = b"ABCDEFGHIJKLMNOPQRSTUVWX";
        for (byte, aad, expected) in cases {
            let mut text = b"XAES-256-GCM".to_vec();
            let tag = Xaes::new(&[byte; 32])
                .for_nonce(nonce)
                .encrypt_inout_detached(gcm_nonce(nonce).into(), aad.as_bytes(), text.as_mut_slice().into())
                .unwrap();
            assert_eq!(hex(&[text.as_slice(), &tag].concat()), expected);
        }
    }

    /// The format must not change by accident: this was sealed by the first version of this file.
    #[test]
    fn opens_what_was_sealed_before() {
        let key = SealingKey::from_bytes(Blob::from([7; 32])).unwrap();
        let sealed = unhex(SEALED_BEFORE);
        assert_eq!(key.open(b"aad", &sealed).unwrap().as_slice(), b"record");
        assert_eq!(hex(&key.derive("label").to_bytes()), DERIVED_BEFORE);
    }

    const SEALED_BEFORE: &str = "0180362576d102f4f52a13ae301e6b36c595e5d4fb4dbd92b85ce47211571b55\
                                 7f836141a5701c5bb96a19468ff8e1";
    const DERIVED_BEFORE: &str = "2bcf57c348cdbae54559b826f9d165e1935262c303fb9c336ff253421f224cc5";

    #[test]
    fn opens_what_it_sealed_and_nothing_else() {
        let key = SealingKey::generate();
        for len in [0, 1, 15, 16, 17, 1000, 300_000] {
            let plain = random::blob(len);
            let sealed = key.seal(b"place", &plain);
            assert_eq!(sealed.len(), len + SealingKey::OVERHEAD);
            assert_eq!(key.open(b"place", &sealed).unwrap(), plain);
            assert_eq!(key.open(b"other", &sealed).unwrap_err().code, ReturnCode::DEVICE_ERROR);
            assert!(SealingKey::generate().open(b"place", &sealed).is_err());
            assert!(key.derive("").open(b"place", &sealed).is_err());
            let copy = SealingKey::from_bytes(key.to_bytes()).unwrap();
            assert_eq!(copy.open(b"place", &sealed).unwrap(), plain);
        }
    }

    #[test]
    fn every_changed_bit_and_every_cut_is_noticed() {
        let key = SealingKey::generate();
        let sealed = key.seal(b"", b"a record");
        for bit in 0..sealed.len() * 8 {
            let mut bad = sealed.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(key.open(b"", &bad).unwrap_err().code, ReturnCode::DEVICE_ERROR);
        }
        for len in 0..sealed.len() {
            assert_eq!(key.open(b"", &sealed[..len]).unwrap_err().code, ReturnCode::DEVICE_ERROR);
        }
        assert!(key.open(b"", &[sealed, vec![0]].concat()).is_err());
    }

    #[test]
    fn derived_keys_hang_on_the_label() {
        let key = SealingKey::generate();
        assert_eq!(key.derive("a").to_bytes(), key.derive("a").to_bytes());
        assert_ne!(key.derive("a").to_bytes(), key.derive("b").to_bytes());
        assert_ne!(key.derive("").to_bytes(), key.to_bytes());
        let sealed = key.derive("a").seal(b"", b"x");
        assert!(key.derive("a").open(b"", &sealed).is_ok());
        assert!(key.derive("b").open(b"", &sealed).is_err());
    }

    #[test]
    fn two_seals_of_one_record_differ_and_those_of_one_name_dont() {
        let key = SealingKey::generate();
        assert_ne!(key.seal(b"", b"x"), key.seal(b"", b"x"));
        assert_eq!(key.seal_name(b"x"), key.seal_name(b"x"));
        assert_ne!(key.seal_name(b"x"), key.derive("").seal_name(b"x"));
        let names: std::collections::BTreeSet<_> =
            (0..1000u32).map(|n| key.seal_name(&n.to_le_bytes())[..1 + NONCE_LEN].to_vec()).collect();
        assert_eq!(names.len(), 1000);
        assert_eq!(key.open(&[], &key.seal_name(b"name")).unwrap().as_slice(), b"name");
    }

    #[test]
    fn keys_of_other_lengths_are_refused() {
        for len in [0, 31, 33] {
            let error = SealingKey::from_bytes(Blob::zeroed(len)).unwrap_err();
            assert_eq!(error.code, ReturnCode::DEVICE_ERROR);
        }
    }

    #[test]
    fn debug_shows_nothing() {
        assert_eq!(format!("{:?}", SealingKey::generate()), "SealingKey");
    }
}
