//! Public-key encryption of a message for one recipient, with ECIES on P-256 (SEC 1 section 5.1).
//!
//! An encrypted message consists of the sender's ephemeral public key, followed by the ciphertext. The
//! ciphertext is in the authenticated format of [`SealingKey`], whose key is derived from the ECDH secret.

use p256::ecdh::diffie_hellman;
use p256::{PublicKey, SecretKey};
use strongroom_model::{Blob, Error, Hash, Result, ReturnCode};

use crate::seal::SealingKey;
use crate::{mac, random};

/// The length of an uncompressed P-256 point in bytes.
const POINT_LEN: usize = 65;
/// The length of a P-256 private key in bytes.
const SCALAR_LEN: usize = 32;

/// The private key with which a recipient opens messages. It's wiped on drop.
pub struct RecipientKey(SecretKey);

impl RecipientKey {
    /// Generates a new random key.
    pub fn generate() -> Self {
        loop {
            // About one random value in four billion is out of range for a P-256 scalar, so the loop retries.
            if let Ok(key) = SecretKey::from_slice(&random::blob(SCALAR_LEN)) {
                return Self(key);
            }
        }
    }

    /// Returns the public key that senders pass to [`seal_for`], as an uncompressed point.
    pub fn public(&self) -> Vec<u8> {
        self.0.public_key().to_sec1_bytes().to_vec()
    }

    /// Decrypts a message that [`seal_for`] has created.
    ///
    /// # Errors
    ///
    /// `DEVICE_ERROR` if the message was modified, or was encrypted for another key.
    pub fn open(&self, message: &[u8]) -> Result<Blob> {
        let (sender, sealed) = message.split_at_checked(POINT_LEN).ok_or_else(unreadable)?;
        let sender = PublicKey::from_sec1_bytes(sender).map_err(|_| unreadable())?;

        let key =
            shared_key(&self.0, &sender, &Parties { sender: &sender, recipient: &self.0.public_key() })?;
        key.open(&[], sealed)
    }
}

/// Encrypts a message for the owner of the public key `recipient`.
///
/// # Errors
///
/// `DEVICE_ERROR` if `recipient` isn't a valid P-256 point.
pub fn seal_for(recipient: &[u8], plain: &[u8]) -> Result<Vec<u8>> {
    let recipient = PublicKey::from_sec1_bytes(recipient).map_err(|_| unreadable())?;

    // The sender's ephemeral key is an ordinary P-256 key, so it's generated like a recipient's key.
    let ephemeral = RecipientKey::generate();
    let parties = Parties { sender: &ephemeral.0.public_key(), recipient: &recipient };
    let key = shared_key(&ephemeral.0, &recipient, &parties)?;
    Ok([ephemeral.public(), key.seal(&[], plain)].concat())
}

/// The public keys of both sides of a message.
struct Parties<'a> {
    sender: &'a PublicKey,
    recipient: &'a PublicKey,
}

/// Derives a message's key from the ECDH secret of one side's `private` key and the other side's public key,
/// `peer`. The key is also bound to the public keys of both `parties`.
fn shared_key(private: &SecretKey, peer: &PublicKey, parties: &Parties<'_>) -> Result<SealingKey> {
    let Parties { sender, recipient } = parties;
    let secret = diffie_hellman(private.to_nonzero_scalar(), peer.as_affine());
    let context: [&[u8]; 3] =
        [b"strongroom sealed box 1", &sender.to_sec1_bytes(), &recipient.to_sec1_bytes()];
    SealingKey::from_bytes(Blob::from(mac::hmac(Hash::Sha256, secret.raw_secret_bytes(), &context)))
}

fn unreadable() -> Error {
    Error::new(ReturnCode::DEVICE_ERROR, "a message was changed, or is for another recipient")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_recipient_opens_a_message() {
        let key = RecipientKey::generate();
        let message = seal_for(&key.public(), b"secret").unwrap();
        assert_eq!(key.open(&message).unwrap().as_slice(), b"secret");
        assert!(RecipientKey::generate().open(&message).is_err());
        assert_ne!(message, seal_for(&key.public(), b"secret").unwrap());
        for at in 0..message.len() {
            let mut changed = message.clone();
            changed[at] ^= 1;
            assert!(key.open(&changed).is_err(), "byte {at}");
            assert!(key.open(&message[..at]).is_err());
        }
        assert!(seal_for(&[4; POINT_LEN], b"secret").is_err());
    }
}
