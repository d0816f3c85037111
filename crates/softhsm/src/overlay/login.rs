//! Checks and changes the PINs of an overlay, and removes the records of retired PINs.

use std::io;

use strongroom_model::Role;
use strongroom_store::Write;

use super::file::{OFFICER_PIN, USER_PIN, is_pin_key};
use super::{Keys, ObjectId, Overlay, Pin, ROLES, pins};

impl Overlay {
    /// Returns a number that changes with a role's PIN; `None` if it has no PIN.
    pub fn epoch(&self, role: Role) -> Option<u64> {
        match self.own_pin(role) {
            Some(own) => own.map(|pin| pin.epoch),
            None => self.token.sealed_key(role).map(|key| ObjectId::of(&[&key.0]).0),
        }
    }

    /// Returns what a PIN decrypts; `None` if it's wrong.
    pub fn unlock(&mut self, role: Role, pin: &[u8]) -> Option<Keys> {
        // The module puts a PIN with a line end between two zeros.
        let raw = if let [0, raw @ .., 0] = pin { raw } else { pin };
        let of_softhsm = || self.token.sealed_key(role)?.open(raw).map(|key| Keys::of_softhsm(&key));

        let Some(own) = self.own_pin(role) else { return of_softhsm() };
        let mut own = own?;
        if !own.is_tentative {
            return own.open(pin);
        }

        own.is_tentative = false;
        let (keys, write) = match of_softhsm().filter(|keys| self.is_readable_with(keys)) {
            Some(keys) => (keys, Write { key: self.pin_key(role), value: None }),
            None => (own.open(pin)?, self.pin_write(role, Some(&own))),
        };
        // On a read-only token, both PINs stay valid.
        let _ = self.file.commit(vec![write]);
        Some(keys)
    }

    /// Encrypts keys for a role's new PIN, which has this hash. Returns `None` if the hash is malformed.
    pub fn seal_pin(&self, role: Role, keys: &Keys, hash: &str, epoch: u64) -> Option<Pin> {
        if self.token.sealed_key(role).is_some() {
            return Pin::seal(keys, hash, epoch);
        }

        // SoftHSM's files have nothing whose change could end this record. Without a user PIN they have no
        // private objects either, so the record does without SoftHSM's key.
        Pin::seal(&keys.without_softhsm(), hash, epoch)
    }

    /// Seals the PIN records of format 1, and removes those of retired PINs, if the token is writable.
    pub fn remove_retired_pins(&mut self) {
        let mut writes = Vec::new();
        for (key, record) in self.file.records.iter().filter(|(key, _)| is_pin_key(key)) {
            match ROLES.into_iter().find(|role| self.pin_key(*role) == *key) {
                Some(role) => {
                    writes.extend(pins::unsealed(record).map(|pin| self.pin_write(role, Some(&pin))))
                }
                None if pins::has_generated_key(record) => {}
                None => writes.push(Write { key: key.clone(), value: None }),
            }
        }

        if !writes.is_empty() || self.file.has_retired_pins {
            // If the token is read-only, a later login does this.
            let _ = self.file.commit(writes);
        }
    }

    /// Returns whether the file has PIN records that a change of the PIN didn't or wouldn't make useless.
    pub fn keeps_retired_pins(&self) -> bool {
        let mut records = self.file.records.iter();
        self.file.has_retired_pins
            || records.any(|(key, record)| is_pin_key(key) && pins::unsealed(record).is_some())
    }

    /// Returns why the record of a retired PIN couldn't be removed from the file.
    pub const fn compaction_error(&self) -> Option<&io::Error> {
        self.file.compaction_error.as_ref()
    }

    pub(super) fn has_own_pin(&self, role: Role) -> bool {
        self.own_pin(role).is_some_and(|own| own.is_none_or(|pin| !pin.is_tentative))
    }

    /// Returns the write that gives a role another PIN, or none.
    pub(super) fn pin_write(&self, role: Role, pin: Option<&Pin>) -> Write {
        let record = pin.map(|pin| pin.encode(self.token.sealed_key(role)));
        Write { key: self.pin_key(role), value: Some(record.unwrap_or_default()) }
    }

    /// Returns `None` if SoftHSM's PIN applies, and `Some(None)` if the overlay has removed the role's PIN.
    fn own_pin(&self, role: Role) -> Option<Option<Pin>> {
        let record = self.file.records.get(&self.pin_key(role))?;
        Some(Pin::decode(record, self.token.sealed_key(role)))
    }

    fn pin_key(&self, role: Role) -> Vec<u8> {
        let replaced = ObjectId::of(&[self.token.sealed_key(role).map_or(&[], |key| &key.0)]);
        let kind = if role == Role::Admin { OFFICER_PIN } else { USER_PIN };
        [&[kind], self.token.serial().as_bytes(), &replaced.0.to_be_bytes()].concat()
    }
}
