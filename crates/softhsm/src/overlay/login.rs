//! Verifies and changes the PINs of a token that has an overlay.
//!
//! A role uses the PIN in SoftHSM's files unless the overlay has a PIN record for that role. A PIN is
//! *retired* once it has been replaced. Its record is then removed, so that the old PIN can't decrypt the
//! keys.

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
    /// The role has a PIN that was set in SoftHSM mode.
    Replaced(Pin),
}

impl Overlay {
    /// Returns a role's login epoch, a number that changes with its PIN, or `None` if the role has no PIN.
    pub fn epoch(&self, role: Role) -> Option<u64> {
        match self.pin_state(role) {
            PinState::Unchanged => self.token.sealed_key(role).map(|key| ObjectId::from_content(&[&key.0]).0),
            PinState::Removed => None,
            PinState::Replaced(pin) => Some(pin.epoch),
        }
    }

    /// Decrypts the token's keys with a role's PIN. Returns `None` if the PIN is wrong.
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

        // SoftHSM's files have no user PIN, so no later change to them could make this record undecryptable.
        // The record therefore omits SoftHSM's token key. The key isn't needed, because a token without a
        // user PIN has no private objects.
        Pin::seal(&keys.without_token_key(), hash, epoch)
    }

    /// Removes the records of retired PINs, and seals the plain PIN records of overlay format 1.
    ///
    /// Does nothing if the token is read-only.
    pub fn remove_retired_pins(&mut self) {
        let mut writes = Vec::new();
        for (key, record) in self.file.records.iter().filter(|(key, _)| is_pin_key(key)) {
            if let Some(role) = ROLES.into_iter().find(|role| self.pin_key(*role) == *key) {
                if let Some(pin) = pins::decode_format_1(record) {
                    writes.push(self.pin_write(role, Some(&pin)));
                }
                continue;
            }

            // The record is outdated, because its key matches neither role's current PIN in SoftHSM's files.
            // A record with a generated key must stay, because that key exists nowhere else.
            if !pins::has_generated_key(record) {
                writes.push(Write { key: key.clone(), value: None });
            }
        }

        if !writes.is_empty() || self.file.has_retired_pins {
            // If the token is read-only, the commit fails, and a later login tries again.
            let _ = self.file.commit(writes);
        }
    }

    /// Returns whether a replaced PIN can still decrypt a record in the overlay's file, or could do so after
    /// SoftHSM changes a PIN.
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
        Write { key: self.pin_key(role), value: Some(record.unwrap_or_default()) }
    }

    fn unlock_with_softhsm_pin(&self, role: Role, pin: &[u8]) -> Option<Keys> {
        // The module puts a zero byte on each side of a PIN that nodes would otherwise trim, such as a PIN
        // that ends with a newline (`crates/client/src/pin.rs`). SoftHSM's key needs the original PIN.
        let original_pin = if let [0, inner @ .., 0] = pin { inner } else { pin };

        let token_key = self.token.sealed_key(role)?.open(original_pin)?;
        Some(Keys::from_token_key(&token_key))
    }

    /// Unlocks a role for which both SoftHSM's PIN and a tentative `record` are valid. Whichever of the two
    /// matches `pin` becomes the role's only PIN.
    fn resolve_tentative_pin(&mut self, role: Role, mut record: Pin, pin: &[u8]) -> Option<Keys> {
        let (keys, write) = match self.unlock_with_softhsm_pin(role, pin) {
            Some(keys) if self.is_readable_with(&keys) => {
                (keys, Write { key: self.pin_key(role), value: None })
            }
            _ => {
                record.is_tentative = false;
                (record.open(pin)?, self.pin_write(role, Some(&record)))
            }
        };

        // If the token is read-only, the commit fails, and both PINs stay valid.
        let _ = self.file.commit(vec![write]);
        Some(keys)
    }

    fn pin_state(&self, role: Role) -> PinState {
        let Some(record) = self.file.records.get(&self.pin_key(role)) else { return PinState::Unchanged };

        match Pin::decode(record, self.token.sealed_key(role)) {
            Some(pin) => PinState::Replaced(pin),
            None => PinState::Removed,
        }
    }

    /// Returns the key of a role's PIN record. The key contains a hash of SoftHSM's encrypted token key, so
    /// the record stops applying as soon as SoftHSM changes the role's PIN.
    fn pin_key(&self, role: Role) -> Vec<u8> {
        let prefix = if role == Role::Admin { OFFICER_PIN_PREFIX } else { USER_PIN_PREFIX };
        let sealed_key_hash = ObjectId::from_content(&[self.token.sealed_key_bytes(role)]);
        [&[prefix], self.token.serial().as_bytes(), &sealed_key_hash.0.to_be_bytes()].concat()
    }
}
