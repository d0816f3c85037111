//! Verifies and changes the PINs of a token that SoftHSM wrote. Changed PINs are saved in the token's
//! overlay, the separate file with Strongroom's changes.
//!
//! A role (the SO or the user) uses the PIN in SoftHSM's files unless the overlay has a PIN record for that
//! role. A PIN is *retired* once it has been replaced. Its record is then removed, so that the old PIN can't
//! decrypt the keys. While a record is *tentative*, both its PIN and SoftHSM's PIN are valid.

use std::io;

use strongroom_model::Role;
use strongroom_store::Write;

use super::file::{OFFICER_PIN_PREFIX, USER_PIN_PREFIX, is_pin_key};
use super::{Keys, ObjectId, Overlay, Pin, ROLES, pins};

/// What the overlay has done to the PIN that SoftHSM's files define for a role.
enum PinState {
    /// The overlay has no record for the role, so SoftHSM's PIN applies.
    Unchanged,
    /// The role has no PIN, because its record is empty or can't be decoded.
    Removed,
    /// The role's PIN was set through Strongroom.
    Replaced(Pin),
}

impl Overlay {
    /// Returns a role's login epoch, or `None` if the role has no PIN. The epoch changes with the PIN, which
    /// ends the logins that used the old PIN.
    pub fn epoch(&self, role: Role) -> Option<u64> {
        match self.pin_state(role) {
            // SoftHSM has no epochs, so use a hash of the encrypted token key, which changes with the PIN.
            PinState::Unchanged => self.token.sealed_key(role).map(|key| ObjectId::from_content(&[&key.0]).0),
            PinState::Removed => None,
            PinState::Replaced(pin) => Some(pin.epoch),
        }
    }

    /// Decrypts the token's keys with a role's PIN. Returns `None` if the PIN is wrong.
    ///
    /// If the role's PIN record is tentative, a successful call also saves which of the two PINs was used.
    pub fn unlock(&mut self, role: Role, pin: &[u8]) -> Option<Keys> {
        match self.pin_state(role) {
            PinState::Unchanged => self.unlock_with_softhsm_pin(role, pin),
            PinState::Removed => None,
            PinState::Replaced(record) if record.is_tentative => {
                self.resolve_tentative_pin(role, record, pin)
            }
            PinState::Replaced(record) => record.open(pin),
        }
    }

    /// Encrypts `keys` for a role's new PIN, given the PIN's password hash. Returns `None` if the hash is
    /// malformed.
    pub fn seal_pin(&self, role: Role, keys: &Keys, hash: &str, epoch: u64) -> Option<Pin> {
        if self.token.sealed_key(role).is_some() {
            return Pin::seal(keys, hash, epoch);
        }

        // SoftHSM's files have no user PIN. A PIN record is normally encrypted under a value that SoftHSM
        // overwrites when it changes that PIN, which revokes the record. This record can never be revoked
        // that way, so leave SoftHSM's token key out of it. That key isn't needed, because a token without a
        // user PIN has no private objects.
        Pin::seal(&keys.without_token_key(), hash, epoch)
    }

    /// Removes the records of retired PINs. Also seals the PIN records that format 1 of the overlay stored
    /// unsealed.
    ///
    /// Does nothing if the token is read-only.
    pub fn remove_retired_pins(&mut self) {
        let mut writes = Vec::new();
        for (key, record) in self.file.records.iter().filter(|(key, _)| is_pin_key(key)) {
            // A record that belongs to a role's current PIN is kept, and sealed if it's still in format 1.
            if let Some(role) = ROLES.into_iter().find(|role| self.pin_record_key(*role) == *key) {
                if let Some(pin) = pins::decode_format_1(record) {
                    writes.push(self.pin_write(role, Some(&pin)));
                }
                continue;
            }

            // SoftHSM has changed the PIN since this record was written, so delete the record. The exception
            // is a record with a generated overlay key, because that key exists nowhere else.
            if !pins::has_generated_key(record) {
                writes.push(Write { key: key.clone(), value: None });
            }
        }

        if !writes.is_empty() || self.file.has_retired_pins {
            // The error is ignored. If the token is read-only, for example, a later login tries again.
            let _ = self.file.commit(writes);
        }
    }

    /// Returns whether the overlay's file still has a record that a replaced PIN can decrypt. Unsealed
    /// records of format 1 count too, because they would stay decryptable after SoftHSM changes the PIN.
    pub fn keeps_retired_pins(&self) -> bool {
        if self.file.has_retired_pins {
            return true;
        }

        let mut records = self.file.records.iter();
        records.any(|(key, record)| is_pin_key(key) && pins::decode_format_1(record).is_some())
    }

    /// Returns the error that kept the last commit from removing a retired PIN's record from the file.
    pub const fn compaction_error(&self) -> Option<&io::Error> {
        self.file.compaction_error.as_ref()
    }

    /// Returns whether the overlay has removed or replaced a role's PIN, so that SoftHSM's PIN is invalid.
    pub(super) fn overrides_pin(&self, role: Role) -> bool {
        match self.pin_state(role) {
            PinState::Unchanged => false,
            PinState::Removed => true,
            PinState::Replaced(pin) => !pin.is_tentative,
        }
    }

    /// Returns the write that sets a role's PIN, or that leaves the role without a PIN if `pin` is `None`.
    pub(super) fn pin_write(&self, role: Role, pin: Option<&Pin>) -> Write {
        let record = pin.map(|pin| pin.encode(self.token.sealed_key(role)));
        Write { key: self.pin_record_key(role), value: Some(record.unwrap_or_default()) }
    }

    fn unlock_with_softhsm_pin(&self, role: Role, pin: &[u8]) -> Option<Keys> {
        // Nodes trim line endings from PINs. To protect a PIN such as one that ends with a newline, the
        // PKCS#11 module wraps it in zero bytes (`crates/client/src/pin.rs`). Remove those, because SoftHSM's
        // key was derived from the original PIN.
        let original_pin = if let [0, inner @ .., 0] = pin { inner } else { pin };

        let token_key = self.token.sealed_key(role)?.open(original_pin)?;
        Some(Keys::from_token_key(&token_key))
    }

    /// Unlocks a role for which both SoftHSM's PIN and a tentative `record` are valid. Whichever of the two
    /// matches `pin` becomes the role's only PIN.
    fn resolve_tentative_pin(&mut self, role: Role, mut record: Pin, pin: &[u8]) -> Option<Keys> {
        let (keys, write) = match self.unlock_with_softhsm_pin(role, pin) {
            // `pin` is SoftHSM's PIN. Delete the tentative record only if the keys from SoftHSM's PIN decrypt
            // the overlay's objects, which would otherwise be lost.
            Some(keys) if self.is_readable_with(&keys) => {
                (keys, Write { key: self.pin_record_key(role), value: None })
            }
            _ => {
                record.is_tentative = false;
                (record.open(pin)?, self.pin_write(role, Some(&record)))
            }
        };

        // The error is ignored, so that a login to a read-only token succeeds. Both PINs then stay valid.
        let _ = self.file.commit(vec![write]);
        Some(keys)
    }

    fn pin_state(&self, role: Role) -> PinState {
        let Some(record) = self.file.records.get(&self.pin_record_key(role)) else {
            return PinState::Unchanged;
        };

        match Pin::decode(record, self.token.sealed_key(role)) {
            Some(pin) => PinState::Replaced(pin),
            None => PinState::Removed,
        }
    }

    /// Returns the key of a role's PIN record. The key contains a hash of SoftHSM's encrypted token key, so
    /// the record stops applying as soon as SoftHSM changes the role's PIN.
    fn pin_record_key(&self, role: Role) -> Vec<u8> {
        let prefix = if role == Role::Admin { OFFICER_PIN_PREFIX } else { USER_PIN_PREFIX };
        let sealed_key_hash = ObjectId::from_content(&[self.token.sealed_key_bytes(role)]);
        [&[prefix], self.token.serial().as_bytes(), &sealed_key_hash.0.to_be_bytes()].concat()
    }
}
